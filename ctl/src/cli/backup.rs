//! `quoratectl backup …`

use std::fmt;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand, value_parser};

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct BackupArgs {
    #[command(subcommand)]
    pub(crate) command: Option<BackupCommand>,
    /// File to write the backup to
    #[arg(value_name = "FILE", required = true)]
    pub(crate) file: Option<PathBuf>,
    /// Replace the file if it exists
    #[arg(long)]
    pub(crate) force: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Check that a backup is complete and undamaged; needs no cluster
    #[command(after_help = "Example:\n  quoratectl backup verify quorate-2026-12-21.backup")]
    Verify {
        /// The backup
        file: PathBuf,
    },
    /// Store a new backup in a folder or in S3, and delete the oldest
    ///
    /// The backup is read back and checked before any other is deleted. Backups of other clusters stay, also those
    /// from before a restore. Then the cluster notes the time, for doctor and an alert.
    ///
    /// For S3, set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION. A service other than Amazon's also needs
    /// AWS_ENDPOINT_URL. The backup passes through TMPDIR.
    #[command(after_help = "Example:\n  quoratectl backup rotate s3://backups/quorate --keep 28")]
    Rotate {
        /// A folder, or s3://BUCKET/PREFIX
        #[arg(value_parser = place)]
        place: Place,
        /// How many backups of this cluster stay
        #[arg(long, value_name = "COUNT", default_value_t = 28, value_parser = value_parser!(u16).range(1..=10_000))]
        keep: u16,
    },
    /// List the backups that rotate has stored, the newest first; needs no cluster
    #[command(after_help = "Example:\n  quoratectl backup list s3://backups/quorate")]
    List {
        /// A folder, or s3://BUCKET/PREFIX
        #[arg(value_parser = place)]
        place: Place,
    },
    /// Copy a stored backup to a new file, and check it; needs no cluster
    #[command(
        after_help = "Example:\n  quoratectl backup fetch s3://backups/quorate quorate.backup"
    )]
    Fetch {
        /// A folder, s3://BUCKET/PREFIX, or a backup in one of them
        #[arg(value_parser = place)]
        place: Place,
        /// The new file
        file: PathBuf,
        /// Its name in the list [default: the newest]
        #[arg(long)]
        name: Option<String>,
    },
}

/// Where backups are kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    Folder(PathBuf),
    /// The prefix may be empty, and has no slash at its ends.
    Bucket {
        name: String,
        prefix: String,
    },
}

impl Place {
    /// Splits off the name, if this is the path of a backup.
    pub(crate) fn and_name(&self) -> Option<(Place, &str)> {
        let (place, name) = match self {
            Place::Folder(path) if path.is_dir() => return None,
            Place::Folder(path) => {
                (Place::Folder(Path::new(".").join(path.parent()?)), path.file_name()?.to_str()?)
            }
            Place::Bucket { name, prefix } => {
                let (prefix, file) = prefix.rsplit_once('/').unwrap_or(("", prefix));
                (Place::Bucket { name: name.clone(), prefix: prefix.to_owned() }, file)
            }
        };
        (name.starts_with("quorate-") && name.ends_with(".backup")).then_some((place, name))
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Place::Folder(path) => path.display().fmt(f),
            Place::Bucket { name, prefix } if prefix.is_empty() => write!(f, "s3://{name}"),
            Place::Bucket { name, prefix } => write!(f, "s3://{name}/{prefix}"),
        }
    }
}

fn place(text: &str) -> Result<Place, &'static str> {
    const FORM: &str = "write a folder, or s3://BUCKET/PREFIX. The address of the service belongs in AWS_ENDPOINT_URL";
    match text.trim().split_once("://") {
        None if text.trim().is_empty() || text.starts_with("s3:") => Err(FORM),
        None => Ok(Place::Folder(Path::new(text).components().collect())),
        Some((scheme, rest)) => {
            let mut parts = rest.split('/').filter(|part| !part.is_empty());
            let is_bucket =
                |name: &&str| scheme.eq_ignore_ascii_case("s3") && !name.contains([':', '@']);
            let name = parts.next().filter(is_bucket).ok_or(FORM)?.to_owned();
            Ok(Place::Bucket { name, prefix: parts.collect::<Vec<_>>().join("/") })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::place;

    #[test]
    fn a_place_is_a_folder_or_a_bucket() {
        let read = |text| place(text).map(|place| place.to_string()).ok();
        assert_eq!(read(" S3://b//x/y/ ").as_deref(), Some("s3://b/x/y"));
        assert_eq!(read("s3://b/").as_deref(), Some("s3://b"));
        assert_eq!(read("/var/backups/").as_deref(), Some("/var/backups"));
        for wrong in
            ["", "s3://", "s3:/b", "https://minio/b", "s3://minio:9000/b", "s3://key:secret@b"]
        {
            assert_eq!(read(wrong), None, "{wrong}");
        }
    }
}
