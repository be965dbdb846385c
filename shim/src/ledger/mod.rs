//! The ledger: one file for each attachment of this node that holds addresses. It is written durably before the
//! plugin prints the addresses, and removed by DEL.
//!
//! The agent reports from it, and a cluster recovers from these reports. The container runtime could not tell,
//! because it does not know the addresses of secondary interfaces.

mod end;
mod namesake;
mod record;

use std::path::Path;
use std::{fs, io};

use quorate_proto::v1;

pub use self::end::{End, forget, forget_unanswered};
pub use self::namesake::other_netns;
pub(crate) use self::namesake::record_by_name;
pub use self::record::{Held, Kept, Record};
use crate::attachment::Attachment;
use crate::durable::{self, Begun, Kind, ReadError};
use crate::statedir::StateDir;
use crate::users;

/// Creates the (empty) record file while the request to the cluster is in flight. `Ok(None)` if there is one already.
///
/// # Errors
/// If its name cannot be made durable; the content could not be either.
pub fn begin(dir: &StateDir, attachment: &Attachment) -> io::Result<Option<Begun>> {
    durable::begin(&dir.ledger(), &attachment.file_name())
}

/// Whether the record file of the current ADD still exists. A DEL removes it. True if the folder is missing, because
/// then it proves nothing.
pub fn is_expected(dir: &StateDir, attachment: &Attachment) -> bool {
    let folder = dir.ledger();
    folder.join(attachment.file_name()).exists() || !folder.exists()
}

/// Writes a record durably, into the file that [`begin`] created if there is one. Returns false if a DEL or another ADD
/// of this attachment removed that file meanwhile. The record is written all the same.
///
/// # Errors
/// If the record may not survive a power cut. The addresses must not be printed then.
pub fn finish(dir: &StateDir, begun: Option<Begun>, record: &Record) -> io::Result<bool> {
    let Some(begun) = begun else { return write(dir, record).map(|()| true) };
    if begun.finish(Kind::Ledger, record)? {
        users::add(dir, record);
        return Ok(true);
    }
    write(dir, record).map(|()| false)
}

/// Reads the record in a file. `Ok(None)` if there is no file, or its ADD is still in progress.
///
/// # Errors
/// If it cannot be read, or is damaged.
pub fn read(path: &Path) -> Result<Option<Record>, ReadError> {
    durable::read_begun(path, Kind::Ledger)
}

/// Writes a record durably and replaces an earlier one.
///
/// # Errors
/// If the record may not survive a power cut. The addresses must not be printed then.
pub fn write(dir: &StateDir, record: &Record) -> io::Result<()> {
    durable::replace(&dir.ledger(), &record.attachment.file_name(), Kind::Ledger, record)?;
    users::add(dir, record);
    Ok(())
}

/// Whether this result of [`read`] means that the record of a running pod is lost: its file is missing, empty or damaged.
pub fn is_lost(found: &Result<Option<Record>, ReadError>) -> bool {
    matches!(found, Ok(None) | Err(ReadError::Damage(_)))
}

/// Writes the record of a running pod, if it [is still lost](is_lost). Returns whether it did.
///
/// # Errors
/// If the record may not survive a power cut.
pub fn write_if_lost(dir: &StateDir, record: &Record) -> io::Result<bool> {
    let (folder, name) = (dir.ledger(), record.attachment.file_name());
    durable::make_folder(&folder)?;
    let is_written = match begin(dir, &record.attachment)? {
        Some(begun) => begun.finish(Kind::Ledger, record)?,
        None => durable::replace_if(&folder, &name, Kind::Ledger, record, |found| is_lost(&found))?,
    };
    if is_written {
        users::add(dir, record);
    }
    Ok(is_written)
}

/// Gives a record the present name of its node, unless an ADD or DEL has changed it since it was read. It loses its
/// incarnation, which never knew it under this name: it would look like proof of a loss.
///
/// # Errors
/// If it cannot be written.
pub fn rename(dir: &StateDir, old: &Record, node: v1::Node) -> io::Result<()> {
    let attachment = old.attachment.clone().on(node);
    let new = Record { attachment, incarnation: String::new(), is_renamed: true, ..old.clone() };
    let is_unchanged =
        |found: Result<Option<Record>, _>| found.is_ok_and(|it| it.as_ref() == Some(old));
    durable::replace_if(
        &dir.ledger(),
        &old.attachment.file_name(),
        Kind::Ledger,
        &new,
        is_unchanged,
    )
    .map(drop)
}

/// Moves a record from the folder of what had looked like another cluster into the main ledger.
///
/// # Errors
/// If it cannot be moved.
pub fn move_to_node(from: &StateDir, record: &Record) -> io::Result<()> {
    let (to, name) = (from.of_node(), record.attachment.file_name());
    durable::make_folder(&to.ledger())?;
    fs::rename(from.ledger().join(&name), to.ledger().join(&name))?;
    users::remove(from, record);
    users::add(&to, record);
    Ok(())
}
