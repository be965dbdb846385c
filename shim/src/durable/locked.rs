//! Files that several runs write and remove at once. Each run locks the file first, so that none removes content that
//! it has not read.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_text::bounded;

use super::format::{Kind, ReadError, decode, encode};
use super::{make_folder, read_bytes, remove, sync_folder, write};
use crate::lock;

/// How long to wait for a file that another run has locked to write or remove it.
const HOLD_WAIT: Duration = Duration::from_millis(200);
/// How often a file may be replaced while it is being locked before that fails.
const MAX_REPLACED: usize = 16;

/// An empty file whose name is already durable, so that only one sync is left to do once its content is known. Until
/// then readers treat it as missing ([`read_begun`]). Dropping it removes the file.
#[derive(Debug)]
pub struct Begun {
    file: File,
    path: PathBuf,
}

/// Begins a file. `Ok(None)` if there is one already, or the folder is missing: use [`write()`] then.
///
/// # Errors
/// If the file cannot be created, or its name cannot be made durable.
pub fn begin(folder: &Path, name: &str) -> io::Result<Option<Begun>> {
    let path = folder.join(name);
    let mut options = OpenOptions::new();
    options.write(true).create_new(true).mode(0o600);
    let file = match options.open(&path) {
        Err(error) => match error.kind() {
            io::ErrorKind::AlreadyExists | io::ErrorKind::NotFound => return Ok(None),
            _ => return Err(error),
        },
        Ok(file) => file,
    };
    let begun = Begun { file, path };
    sync_folder(folder)?;
    Ok(Some(begun))
}

impl Begun {
    /// Writes the content durably, and locks the file meanwhile against [`remove_if`]. Returns false if the file was
    /// removed or replaced before. Its content is lost then.
    ///
    /// # Errors
    /// If any step fails.
    pub fn finish<T: serde::Serialize>(mut self, kind: Kind, value: &T) -> io::Result<bool> {
        if !lock::hold(&self.file, HOLD_WAIT)? {
            return Err(held_by_another());
        }
        self.file.write_all(&encode(kind, value)?)?;
        // Syncs content and length, but not the time stamps.
        self.file.sync_data()?;
        let is_there = self.is_there();
        if is_there {
            // Without a path, dropping this removes nothing.
            self.path.clear();
        }
        Ok(is_there)
    }

    fn is_there(&self) -> bool {
        is_at(&self.file, &self.path)
    }
}

impl Drop for Begun {
    fn drop(&mut self) {
        // A file that replaced this one stays. If another run has locked it, it is swept later.
        if !self.path.as_os_str().is_empty()
            && lock::hold(&self.file, HOLD_WAIT).unwrap_or(false)
            && self.is_there()
        {
            drop(fs::remove_file(&self.path));
        }
    }
}

/// Reads a file that may have been begun and not finished. `Ok(None)` if it has no content yet or does not exist.
///
/// # Errors
/// As [`read()`](super::read).
pub fn read_begun<T: serde::de::DeserializeOwned>(
    path: &Path,
    kind: Kind,
) -> Result<Option<T>, ReadError> {
    match read_bytes(path)? {
        Some(bytes) if !bytes.is_empty() => Ok(Some(decode(kind, &bytes)?)),
        _ => Ok(None),
    }
}

/// Like [`write()`], but locks the file that it replaces. A concurrent [`remove_if`] then either removes the old file
/// or sees the new one.
///
/// # Errors
/// As [`write()`]; also if another run locks the file for too long.
pub fn replace<T: serde::Serialize>(
    folder: &Path,
    name: &str,
    kind: Kind,
    value: &T,
) -> io::Result<()> {
    let path = folder.join(name);
    // If there is no file, an empty one is created to lock, so that two concurrent writers exclude each other.
    let mut options = OpenOptions::new();
    options.read(true).write(true).create(true).truncate(false).mode(0o600);
    let held = match hold(&mut options, &path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            make_folder(folder)?;
            Some(hold(&mut options, &path)?)
        }
        Err(error) if is_unlockable(&error) => None,
        other => Some(other?),
    };
    let written = write(folder, name, kind, value);
    if let (Err(_), Some(held)) = (&written, &held)
        && held.metadata().is_ok_and(|found| found.len() == 0)
        && is_at(held, &path)
    {
        drop(fs::remove_file(&path));
    }
    written
}

/// Like [`replace`], but only if the file exists, and `is_to_be` says so. That gets its content, as with [`remove_if`].
/// Returns whether it was replaced.
///
/// # Errors
/// As [`replace`].
pub fn replace_if<T: serde::Serialize + serde::de::DeserializeOwned>(
    folder: &Path,
    name: &str,
    kind: Kind,
    new: &T,
    is_to_be: impl FnOnce(Result<Option<T>, ReadError>) -> bool,
) -> io::Result<bool> {
    let path = folder.join(name);
    let _held = match hold(OpenOptions::new().read(true).write(true), &path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        other => other?,
    };
    if is_to_be(read_begun(&path, kind)) {
        write(folder, name, kind, new).map(|()| true)
    } else {
        Ok(false)
    }
}

/// Removes a file if `is_to_be` says so, which gets its content (`Ok(None)` if it is unfinished or missing). Returns
/// whether it was removed.
///
/// The file is locked from before it is read until it is removed, so that content which [`replace`] or
/// [`Begun::finish`] writes meanwhile is never removed unread. The removal is not synced.
///
/// # Errors
/// If another run locks the file for too long, or it cannot be removed.
pub fn remove_if<T: serde::de::DeserializeOwned>(
    path: &Path,
    kind: Kind,
    is_to_be: impl FnOnce(Result<Option<T>, ReadError>) -> bool,
) -> io::Result<bool> {
    let held = match hold(OpenOptions::new().read(true).write(true), path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            // A file that is created from here on is newer than this check.
            is_to_be(Ok(None));
            return Ok(false);
        }
        Err(error) if is_unlockable(&error) => None,
        other => Some(other?),
    };
    if !is_to_be(read_begun(path, kind)) {
        return Ok(false);
    }
    let removed = remove(path);
    drop(held);
    removed
}

/// Opens and locks the file at a path.
fn hold(options: &mut OpenOptions, path: &Path) -> io::Result<File> {
    for _file in 0..MAX_REPLACED {
        // A symbolic link is not followed: it is itself replaced or removed.
        if fs::symlink_metadata(path).is_ok_and(|found| found.is_symlink()) {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        let file = bounded::open(options, path)?;
        if !lock::hold(&file, HOLD_WAIT)? {
            return Err(held_by_another());
        }
        if is_at(&file, path) {
            return Ok(file);
        }
    }
    Err(held_by_another())
}

/// Whether a file cannot be opened at all. Other runs cannot write to it either, so no lock is needed.
fn is_unlockable(error: &io::Error) -> bool {
    use io::ErrorKind::{InvalidInput, IsADirectory, PermissionDenied};
    matches!(error.kind(), InvalidInput | IsADirectory | PermissionDenied)
}

fn held_by_another() -> io::Error {
    io::Error::new(io::ErrorKind::WouldBlock, "another run has locked the file for too long")
}

fn is_at(file: &File, path: &Path) -> bool {
    let (Ok(ours), Ok(there)) = (file.metadata(), fs::symlink_metadata(path)) else {
        return false;
    };
    (ours.dev(), ours.ino()) == (there.dev(), there.ino())
}

#[cfg(test)]
mod tests {
    use super::{Kind, begin, read_begun, write};
    use crate::durable::read;
    use std::fs;

    #[test]
    fn a_begun_file_has_no_content_until_it_is_finished() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file");
        let text = || read_begun::<String>(&path, Kind::Ledger).unwrap();
        let begun = begin(folder.path(), "file").unwrap().unwrap();
        assert!(path.exists() && text().is_none());
        assert!(begin(folder.path(), "file").unwrap().is_none(), "it exists already");
        assert!(begun.finish(Kind::Ledger, &"one").unwrap());
        assert_eq!(text().as_deref(), Some("one"));
        assert!(begin(folder.path(), "file").unwrap().is_none(), "there is something to replace");
        assert!(begin(&folder.path().join("none"), "file").unwrap().is_none());
    }

    #[test]
    fn a_begun_file_that_is_dropped_or_replaced_leaves_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file");
        drop(begin(folder.path(), "file").unwrap().unwrap());
        assert!(!path.exists());
        let begun = begin(folder.path(), "file").unwrap().unwrap();
        fs::remove_file(&path).unwrap();
        assert!(!begun.finish(Kind::Ledger, &"one").unwrap());
        assert!(!path.exists());
        for finish in [true, false] {
            let begun = begin(folder.path(), "file").unwrap().unwrap();
            write(folder.path(), "file", Kind::Ledger, &"another's").unwrap();
            match finish {
                true => assert!(!begun.finish(Kind::Ledger, &"one").unwrap()),
                false => drop(begun),
            }
            let text: Option<String> = read(&path, Kind::Ledger).unwrap();
            assert_eq!(text.as_deref(), Some("another's"));
            fs::remove_file(&path).unwrap();
        }
    }
}
