//! `quoratectl backup …`

use std::fs::File;
use std::io::{BufReader, BufWriter, IsTerminal as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use quorate_proto::backup::{self, Reader};
use quorate_proto::v1::backup_part::Part;
use tonic::Streaming;

use super::print_note;
use crate::cli::{BackupArgs, BackupCommand};
use crate::error::{Error, Result};
use crate::output::{self, Output};
use crate::session::Session;
use crate::view::Backup;

/// Pause between two lines about the progress.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);

/// Runs a command that needs no cluster; false if the command needs one.
pub(super) fn offline(format: Output, arguments: &BackupArgs) -> Result<bool> {
    let Some(BackupCommand::Verify { file }) = &arguments.command else { return Ok(false) };
    output::write(format, &verified(file, file)?)?;
    Ok(true)
}

pub(super) async fn run(session: &Session, arguments: BackupArgs) -> Result<()> {
    let file = arguments.file.unwrap_or_default();
    // The backup replaces whatever is there, even a device.
    if file == Path::new("-") || (file.exists() && !file.is_file()) {
        return Err(Error::NotAFile(file));
    }
    if file.exists() && !arguments.force {
        return Err(Error::FileExists(file));
    }
    let parts = session.client.backup(session.budget()).await;
    let parts = parts.map_err(Error::call("no backup was made"))?;
    let partial = Partial(with_suffix(&file));
    receive(parts, &partial.0).await?;
    let backup = verified(&partial.0, &file)?;
    let failed = |source| Error::File { path: file.clone(), source };
    std::fs::rename(&partial.0, &file).map_err(failed)?;
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty());
    let folder = File::open(folder.unwrap_or(Path::new(".")));
    folder.and_then(|folder| folder.sync_all()).map_err(failed)?;
    output::write(session.output, &backup)
}

/// The file of an incomplete backup. It is deleted unless it was renamed.
struct Partial(PathBuf);

impl Drop for Partial {
    fn drop(&mut self) {
        // Fails if the file was renamed, as it should be.
        drop(std::fs::remove_file(&self.0));
    }
}

fn with_suffix(file: &Path) -> PathBuf {
    let mut name = file.as_os_str().to_owned();
    name.push(".partial");
    PathBuf::from(name)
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
    let file = file.into_inner().map_err(|error| failed(error.into_error()))?;
    file.sync_all().map_err(failed)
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
