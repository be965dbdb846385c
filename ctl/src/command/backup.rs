//! `quoratectl backup …`

#[cfg(feature = "s3")]
mod bucket;
mod rotation;
mod store;

use std::fs::File;
use std::io::{BufReader, BufWriter, IsTerminal as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use quorate_proto::backup::{self, Reader};
use quorate_proto::v1::backup_part::Part;
use tonic::Streaming;

use self::store::Store;
use super::print_note;
use crate::cli::{BackupArgs, BackupCommand, Cli};
use crate::error::{Error, Result};
use crate::output::{self, List};
use crate::session::Session;
use crate::view::Backup;

/// Pause between two lines about the progress.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);

pub(super) async fn run(cli: &Cli, arguments: &BackupArgs) -> Result<()> {
    let is_url = |file: &Path| file.starts_with("s3:");
    match &arguments.command {
        None if arguments.file.as_deref().is_some_and(is_url) => {
            Err(Error::Usage("to store a backup in S3, use `quoratectl backup rotate`"))
        }
        Some(BackupCommand::Verify { file }) if is_url(file) => {
            Err(Error::Usage("to check a backup in S3, use `quoratectl backup fetch`"))
        }
        None => {
            let (session, file) =
                (Session::open(cli).await?, arguments.file.clone().unwrap_or_default());
            let partial = Partial::beside(&file, arguments.force)?;
            download(&session, &partial.0).await?;
            output::write(cli.output(), &partial.complete(&file)?)
        }
        Some(BackupCommand::Verify { file }) => output::write(cli.output(), &verified(file, file)?),
        Some(BackupCommand::Rotate { place, keep }) => {
            rotation::rotate(&Session::open(cli).await?, place, usize::from(*keep)).await
        }
        Some(BackupCommand::List { place }) => {
            List::new(cli.output()).write_all(&rotation::list(&Store::open(place)?).await?)
        }
        Some(BackupCommand::Fetch { place, file, name }) => {
            output::write(cli.output(), &rotation::fetch(place, name.as_deref(), file).await?)
        }
    }
}

async fn download(session: &Session, path: &Path) -> Result<()> {
    let parts = session.client.backup(session.budget()).await;
    receive(parts.map_err(Error::call("no backup was made"))?, path).await
}

/// The file of an incomplete backup. It is deleted unless it was renamed.
struct Partial(PathBuf);

impl Drop for Partial {
    fn drop(&mut self) {
        // Fails if the file was renamed, as it should be.
        drop(std::fs::remove_file(&self.0));
    }
}

impl Partial {
    /// One that is to become `file`.
    fn beside(file: &Path, force: bool) -> Result<Partial> {
        // The backup replaces whatever is there, even a device.
        if file == Path::new("-") || (file.exists() && !file.is_file()) {
            return Err(Error::NotAFile(file.to_owned()));
        }
        if file.exists() && !force {
            return Err(Error::FileExists(file.to_owned()));
        }
        store::check_folder(folder_of(file))?;
        let mut name = file.as_os_str().to_owned();
        name.push(".partial");
        Ok(Partial(PathBuf::from(name)))
    }

    /// Checks it, and gives it its name.
    fn complete(self, file: &Path) -> Result<Backup> {
        let backup = verified(&self.0, file)?;
        self.rename(file)?;
        Ok(backup)
    }

    fn rename(self, file: &Path) -> Result<()> {
        let failed = |source| Error::File { path: file.to_owned(), source };
        File::open(&self.0).and_then(|file| file.sync_all()).map_err(failed)?;
        std::fs::rename(&self.0, file).map_err(failed)?;
        File::open(folder_of(file)).and_then(|folder| folder.sync_all()).map_err(failed)
    }
}

fn folder_of(file: &Path) -> &Path {
    file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

async fn receive(mut parts: Streaming<quorate_proto::v1::BackupPart>, path: &Path) -> Result<()> {
    let failed = |source| Error::File { path: path.to_owned(), source };
    let mut file = BufWriter::new(File::create(path).map_err(failed)?);
    file.write_all(&backup::opening()).map_err(failed)?;
    let (mut bytes, mut expected, mut printed) = (0, 0, Instant::now());
    let watched = std::io::stderr().is_terminal();
    while let Some(part) = parts.message().await.map_err(Error::CutOff)? {
        if let Some(Part::Head(head)) = &part.part {
            expected = head.bytes;
        }
        let frame = backup::frame(&part);
        bytes += frame.len() as u64;
        file.write_all(&frame).map_err(failed)?;
        if watched && printed.elapsed() >= PROGRESS_INTERVAL {
            printed = Instant::now();
            print_note(&format!("{} of about {} MB", bytes >> 20, expected >> 20));
        }
    }
    file.flush().map_err(failed)
}

/// Reads a backup from beginning to end. Messages call it `name`.
fn verified(path: &Path, name: &Path) -> Result<Backup> {
    let bad = |source| Error::Backup { path: name.to_owned(), source };
    let failed = |source| Error::File { path: name.to_owned(), source };
    let file = File::open(path).map_err(failed)?;
    let bytes = file.metadata().map_err(failed)?.len();
    let mut reader = Reader::open(BufReader::new(file)).map_err(bad)?;
    while reader.next_records().map_err(bad)?.is_some() {}
    let end = reader.end().copied().unwrap_or_default();
    Ok(Backup::new(name, bytes, reader.head().clone(), end))
}
