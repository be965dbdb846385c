//! Downloads a backup into a file, and checks it.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, IsTerminal as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use quorate_ctl_core::error::{Error, PartError, Result};
use quorate_ctl_core::output::print_note;
use quorate_ctl_core::session::Session;
use quorate_proto::backup::{self, BackupError, Reader};
use quorate_proto::v1;
use quorate_proto::v1::backup_part::Part;
use tempfile::TempPath;
use tonic::Streaming;

use super::view::Backup;

/// Pause between two lines about the progress.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);
/// Longest time between two parts of a backup.
const SILENCE: Duration = Duration::from_secs(120);

/// Why there is no good backup in a file.
#[derive(Debug, thiserror::Error)]
enum BackupFileError {
    #[error(
        "{} is not a regular file. The backup is written to a temporary file and renamed when complete, so the \
         destination must be a file name",
        .0.display()
    )]
    NotAFile(PathBuf),
    #[error("{}: {source}", path.display())]
    Backup { path: PathBuf, source: BackupError },
    #[error("the backup broke off and its file was deleted ({}): repeat the command", .0.message())]
    CutOff(#[source] tonic::Status),
}

impl PartError for BackupFileError {
    fn exit_code(&self) -> u8 {
        if matches!(self, BackupFileError::CutOff(_)) { 3 } else { 1 }
    }
}

/// What a backup is to have.
#[derive(Clone, Copy, Debug)]
pub(super) enum Content<'a> {
    Everything,
    /// The settings, unless they still have this fingerprint.
    Settings {
        known: &'a str,
    },
}

impl Content<'_> {
    pub(super) fn of(settings_only: bool) -> Content<'static> {
        if settings_only { Content::Settings { known: "" } } else { Content::Everything }
    }
}

/// Returns false, and writes no file, if the settings have not changed.
pub(super) async fn download(session: &Session, content: Content<'_>, path: &Path) -> Result<bool> {
    let parts = match content {
        Content::Everything => session.client.backup(session.budget()).await,
        Content::Settings { known } => {
            let request = v1::BackupSettingsRequest {
                known_fingerprint: known.to_owned(),
                ..Default::default()
            };
            session.client.backup_settings(request, session.budget()).await
        }
    };
    let mut parts = parts.map_err(Error::call("no backup was made"))?;
    let Some(first) = next_part(&mut parts).await? else { return Ok(false) };
    receive(first, parts, path).await.map(|()| true)
}

/// Without a limit, a leader that has lost its power would end all further backups of `rotate --follow`.
async fn next_part(parts: &mut Streaming<v1::BackupPart>) -> Result<Option<v1::BackupPart>> {
    let silent = |_| Err(tonic::Status::deadline_exceeded("the replica has stopped sending"));
    let part = tokio::time::timeout(SILENCE, parts.message()).await.unwrap_or_else(silent);
    Ok(part.map_err(BackupFileError::CutOff)?)
}

/// How the name of an incomplete backup begins.
pub(super) const PARTIAL: &str = "quorate-partial-";

/// The file of an incomplete backup. It is deleted unless it was renamed.
pub(super) struct Partial(pub(super) TempPath);

impl Partial {
    /// One that is to become `file`.
    pub(super) fn beside(file: &Path, force: bool) -> Result<Partial> {
        // The backup replaces whatever is there, even a device.
        if file == Path::new("-") || (file.exists() && !file.is_file()) {
            return Err(BackupFileError::NotAFile(file.to_owned()).into());
        }
        if file.exists() && !force {
            return Err(Error::FileExists(file.to_owned()));
        }
        check_folder(folder_of(file))?;
        // The file is made only when there is something to write, so an interrupted wait leaves none.
        TempPath::try_from_path(file.with_added_extension("partial"))
            .map(Partial)
            .map_err(failed(file))
    }

    /// An empty one, whose name begins with [`PARTIAL`].
    pub(super) fn in_folder(folder: &Path) -> Result<Partial> {
        let file = tempfile::Builder::new().prefix(PARTIAL).tempfile_in(folder);
        Ok(Partial(file.map_err(failed(folder))?.into_temp_path()))
    }

    /// Checks it, and gives it its name.
    pub(super) fn complete(self, file: &Path) -> Result<Backup> {
        let backup = verified(&self.0, file)?;
        self.rename(file)?;
        Ok(backup)
    }

    pub(super) fn rename(self, file: &Path) -> Result<()> {
        File::open(&self.0).and_then(|file| file.sync_all()).map_err(failed(file))?;
        self.0.persist(file).map_err(|error| failed(file)(error.error))?;
        File::open(folder_of(file)).and_then(|folder| folder.sync_all()).map_err(failed(file))
    }
}

/// Creates a file that only its owner can read.
pub(super) fn create(path: &Path) -> io::Result<File> {
    File::options().write(true).create(true).truncate(true).mode(0o600).open(path)
}

fn folder_of(file: &Path) -> &Path {
    file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

async fn receive(
    first: v1::BackupPart,
    mut parts: Streaming<v1::BackupPart>,
    path: &Path,
) -> Result<()> {
    let mut file = BufWriter::new(create(path).map_err(failed(path))?);
    file.write_all(&backup::opening()).map_err(failed(path))?;
    let (mut bytes, mut expected, mut printed) = (0, 0, Instant::now());
    let watched = io::stderr().is_terminal();
    let mut next = Some(first);
    while let Some(part) = next {
        if let Some(Part::Head(head)) = &part.part {
            expected = head.bytes;
        }
        let frame = backup::frame(&part);
        bytes += frame.len() as u64;
        file.write_all(&frame).map_err(failed(path))?;
        if watched && printed.elapsed() >= PROGRESS_INTERVAL {
            printed = Instant::now();
            print_note(&format!("{} of about {} MB", bytes >> 20, expected >> 20));
        }
        next = next_part(&mut parts).await?;
    }
    file.flush().map_err(failed(path))
}

/// Reads a backup from beginning to end. Messages call it `name`.
pub(super) fn verified(path: &Path, name: &Path) -> Result<Backup> {
    let bad = |source| BackupFileError::Backup { path: name.to_owned(), source };
    let file = File::open(path).map_err(failed(name))?;
    let bytes = file.metadata().map_err(failed(name))?.len();
    let mut reader = Reader::open(BufReader::new(file)).map_err(bad)?;
    while reader.next_records().map_err(bad)?.is_some() {}
    let end = reader.end().copied().unwrap_or_default();
    Ok(Backup::new(name, bytes, reader.head().clone(), end))
}

/// A missing folder is not created: it may be a mount that is missing.
pub(super) fn check_folder(path: &Path) -> Result<()> {
    if path.try_exists().is_ok_and(|exists| !exists) {
        let why = "no such folder: check its name, and that it was created or mounted";
        return Err(failed(path)(io::Error::new(io::ErrorKind::NotFound, why)));
    }
    Ok(())
}

pub(super) fn failed(path: &Path) -> impl Fn(io::Error) -> Error {
    move |source| Error::File { path: path.to_owned(), source }
}
