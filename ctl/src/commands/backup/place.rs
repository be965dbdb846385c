//! Where backups are kept.

use std::fmt;
use std::path::{Path, PathBuf};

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
    pub(crate) fn parse(text: &str) -> Result<Place, &'static str> {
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

#[cfg(test)]
mod tests {
    use super::Place;

    #[test]
    fn a_place_is_a_folder_or_a_bucket() {
        let read = |text| Place::parse(text).map(|place| place.to_string()).ok();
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
