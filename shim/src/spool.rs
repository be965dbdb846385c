//! The spool: releases and aborts that could not be delivered to the cluster yet. Each is one file, written durably.
//!
//! A file name begins with the stamp, so that names sort by time, and contains a tag of the attachment, so that the
//! entries of one attachment are found without opening any.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::attachment::{Attachment, Stamp};
use crate::durable::{self, Kind, ReadError};
use crate::statedir::StateDir;

/// Most entries in the spool: far more than a node has attachments, and too few to fill a disk.
pub const MAX_ENTRIES: usize = 10_000;
/// File extension of entries that can never be delivered.
const BAD: &str = "bad";

/// A call to the cluster that is still to be made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PendingCall {
    /// Release the addresses, for a DEL.
    Release,
    /// Undo an ADD whose outcome is unknown.
    Abort,
}

impl PendingCall {
    /// File extension of its entries.
    const fn extension(self) -> &'static str {
        match self {
            PendingCall::Release => "release",
            PendingCall::Abort => "abort",
        }
    }
}

/// One spooled call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Entry {
    /// The call to make.
    #[serde(rename = "errand")]
    pub call: PendingCall,
    /// The attachment. Its node is empty if the node file could not be read; the run that delivers the entry fills it
    /// in.
    pub attachment: Attachment,
    /// Stamp of the DEL, or of the ADD that is undone.
    pub stamp: Stamp,
    /// Kernel boot id at the time of the stamp. Empty in entries of older plugins.
    #[serde(default)]
    pub boot_id: String,
    /// Addresses in the `prevResult` of a DEL, without prefix length.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub previous: Vec<String>,
}

/// Why an entry could not be added.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The spool cannot be read or written.
    #[error("cannot write to the spool {}: {source}", path.display())]
    Io {
        /// The folder.
        path: PathBuf,
        /// What the system says.
        source: io::Error,
    },
    /// There are too many entries.
    #[error("the spool {} is full ({MAX_ENTRIES} entries)", .0.display())]
    Full(PathBuf),
}

/// Writes an entry durably, and returns its name.
///
/// # Errors
/// If the entry may not survive a power cut, or the spool is full.
pub fn put(dir: &StateDir, entry: &Entry) -> Result<String, Error> {
    let folder = dir.spool();
    let io = |source| Error::Io { path: folder.clone(), source };
    if pending(dir).map_err(io)?.len() >= MAX_ENTRIES {
        return Err(Error::Full(folder));
    }
    let name = format!(
        "{:020}-{:020}-{}-{}.{}",
        entry.stamp.epoch,
        entry.stamp.boot_ns,
        entry.attachment.tag(),
        std::process::id(),
        entry.call.extension()
    );
    durable::write(&folder, &name, Kind::Spool, entry).map_err(io)?;
    Ok(name)
}

/// Names of the entries, oldest first. A missing folder counts as empty.
///
/// # Errors
/// If the folder cannot be read.
pub fn pending(dir: &StateDir) -> io::Result<Vec<String>> {
    names(dir, |is_bad| !is_bad)
}

/// Names of the entries that were set aside.
///
/// # Errors
/// If the folder cannot be read.
pub fn aside(dir: &StateDir) -> io::Result<Vec<String>> {
    names(dir, |is_bad| is_bad)
}

fn names(dir: &StateDir, wanted: impl Fn(bool) -> bool) -> io::Result<Vec<String>> {
    let listing = match fs::read_dir(dir.spool()) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        other => other?,
    };
    let mut names = Vec::new();
    for entry in listing {
        let name = entry?.file_name();
        // The plugin writes no names that are not UTF-8.
        if let Ok(name) = name.into_string()
            && !name.starts_with('.')
            && wanted(Path::new(&name).extension().is_some_and(|extension| extension == BAD))
        {
            names.push(name);
        }
    }
    names.sort_unstable();
    Ok(names)
}

/// How many entries there are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Depth {
    /// Entries to deliver.
    pub pending: usize,
    /// Entries that were set aside.
    pub bad: usize,
    /// For how long the oldest entry waits, by the wall clock: for people.
    pub oldest: Option<Duration>,
}

/// Counts what is in the spool. A folder that is missing holds nothing.
///
/// # Errors
/// If the folder cannot be read.
pub fn depth(dir: &StateDir) -> io::Result<Depth> {
    let (pending, bad) = (pending(dir)?, aside(dir)?);
    let age = |name: &String| {
        let metadata = fs::symlink_metadata(dir.spool().join(name)).ok()?;
        metadata.modified().ok()?.elapsed().ok()
    };
    let oldest = pending.iter().filter_map(age).max();
    Ok(Depth { pending: pending.len(), bad: bad.len(), oldest })
}

/// Splits names into those of an attachment and the others.
pub fn first(names: Vec<String>, attachment: &Attachment) -> (Vec<String>, Vec<String>) {
    let tag = format!("-{}-", attachment.tag());
    names.into_iter().partition(|name| name.contains(&tag))
}

/// Whether one of these entries is the release of an attachment. An abort is not: it may be that of a repeated ADD.
pub fn has_release(names: Vec<String>, attachment: &Attachment) -> bool {
    first(names, attachment).0.iter().any(|name| name.ends_with(PendingCall::Release.extension()))
}

/// Reads an entry. `Ok(None)` if another run has delivered it meanwhile.
///
/// # Errors
/// If it cannot be read, is damaged, or is of a newer format.
pub fn read(dir: &StateDir, name: &str) -> Result<Option<Entry>, ReadError> {
    durable::read(&dir.spool().join(name), Kind::Spool)
}

/// Removes a delivered entry. Not synced, because delivering it twice does no harm.
pub fn remove(dir: &StateDir, name: &str) {
    if let Err(error) = durable::remove(&dir.spool().join(name)) {
        tracing::warn!(
            name,
            %error,
            "cannot remove a delivered spool entry; it will be delivered again"
        );
    }
}

/// Renames an entry that can never be delivered, so that it does not block others and an operator can look at it.
pub fn set_aside(dir: &StateDir, name: &str, reason: &dyn std::fmt::Display) {
    let path = dir.spool().join(name);
    let aside = dir.spool().join(format!("{name}.{BAD}"));
    tracing::error!(
        path = %aside.display(),
        %reason,
        "this spool entry can never be delivered; it was renamed for you to look at"
    );
    if let Err(error) = fs::rename(&path, &aside) {
        tracing::error!(name, %error, "cannot rename a spool entry that can never be delivered");
    }
}

#[cfg(test)]
mod tests {
    use super::{Attachment, Depth, Entry, PendingCall, Stamp, StateDir};
    use super::{aside, depth, first, pending, put, read, set_aside};

    fn entry(container: &str, epoch: u64, boot_ns: u64) -> Entry {
        Entry {
            call: PendingCall::Release,
            attachment: Attachment { container_id: container.into(), ..Attachment::default() },
            stamp: Stamp { epoch, boot_ns },
            boot_id: "boot".into(),
            previous: vec!["10.0.0.5".into()],
        }
    }

    #[test]
    fn entries_are_sorted_by_stamp_without_those_set_aside() {
        let folder = tempfile::tempdir().unwrap();
        let dir = StateDir::new(folder.path());
        assert!(pending(&dir).unwrap().is_empty());
        assert_eq!(depth(&dir).unwrap(), Depth::default());
        let entries = [entry("c", 2, 1), entry("b", 1, 10), entry("a", 1, 9)];
        for entry in &entries {
            put(&dir, entry).unwrap();
        }
        let names = pending(&dir).unwrap();
        let read: Vec<Entry> =
            names.iter().map(|name| read(&dir, name).unwrap().unwrap()).collect();
        assert_eq!(read, [entries[2].clone(), entries[1].clone(), entries[0].clone()]);
        let (own, others) = first(names.clone(), &entries[0].attachment);
        assert_eq!((own.len(), others.len()), (1, 2));
        set_aside(&dir, &names[0], &"test");
        assert_eq!(pending(&dir).unwrap(), names[1..]);
        let Depth { pending, bad, oldest } = depth(&dir).unwrap();
        assert_eq!((pending, bad), (2, 1));
        assert!(oldest.unwrap() < std::time::Duration::from_secs(3_600));
        assert_eq!(aside(&dir).unwrap(), [format!("{}.bad", names[0])]);
    }

    #[test]
    fn an_entry_of_an_older_plugin_has_no_boot() {
        let body = r#"{"errand":"abort","attachment":{"cluster":"","node":"","network":"n",
            "containerId":"c","ifname":"i"},"stamp":{"epoch":1,"bootNs":2}}"#;
        let entry: Entry = serde_json::from_str(body).unwrap();
        assert!(entry.boot_id.is_empty() && entry.previous.is_empty());
    }
}
