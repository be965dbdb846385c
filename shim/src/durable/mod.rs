//! Files that survive a power cut. They are written under a temporary name, synced and renamed, and then the folder
//! is synced. Where time matters and there is no file to replace, the name is made durable first and the content
//! later ([`Begun`]).

mod format;
mod locked;

use std::ffi::OsStr;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::Path;

use quorate_text::bounded;

use self::format::VERSION;
pub use self::format::{Damage, Kind, ReadError, decode, encode};
pub use self::locked::{Begun, begin, read_begun, remove_if, replace, replace_if};

/// Prefix of files that are being written. Listings of a folder skip them.
pub const TEMPORARY_PREFIX: &str = ".tmp-";
/// Most bytes of a file. Usual ones have a few hundred.
const MAX_BYTES: usize = 256 << 10;

/// Reads a file. `Ok(None)` if it does not exist.
///
/// # Errors
/// If it cannot be read, is damaged, or is of a newer format.
pub fn read<T: serde::de::DeserializeOwned>(
    path: &Path,
    kind: Kind,
) -> Result<Option<T>, ReadError> {
    match read_bytes(path)? {
        Some(bytes) => Ok(Some(decode(kind, &bytes)?)),
        None => Ok(None),
    }
}

fn read_bytes(path: &Path) -> Result<Option<Vec<u8>>, ReadError> {
    match bounded::read(path, MAX_BYTES) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) => match error.kind() {
            io::ErrorKind::NotFound => Ok(None),
            io::ErrorKind::FileTooLarge => Err(Damage::TooLong.into()),
            io::ErrorKind::InvalidInput => Err(Damage::NotAFile.into()),
            _ => Err(error.into()),
        },
    }
}

/// Writes a file durably and replaces an earlier one. Creates the folder if it is missing.
///
/// # Errors
/// If any step fails. The old file is still there then, unless only the last sync failed.
pub fn write<T: serde::Serialize>(
    folder: &Path,
    name: &str,
    kind: Kind,
    value: &T,
) -> io::Result<()> {
    write_bytes(folder, OsStr::new(name), &encode(kind, value)?)
}

/// Reads a file of which a folder has only one, such as `epoch`. If a newer release wrote it, this reads the file that
/// [`write_single`] keeps beside it.
///
/// # Errors
/// As [`read()`].
pub fn read_single<T: serde::de::DeserializeOwned>(
    folder: &Path,
    name: &str,
    kind: Kind,
) -> Result<Option<T>, ReadError> {
    match read(&folder.join(name), kind) {
        Err(ReadError::Newer(_)) => read(&folder.join(beside(name)), kind),
        other => other,
    }
}

/// Like [`write()`], but a file of a newer release stays. This release then has its own, such as `epoch.format-1`.
///
/// # Errors
/// As [`write()`].
pub fn write_single<T: serde::Serialize>(
    folder: &Path,
    name: &str,
    kind: Kind,
    value: &T,
) -> io::Result<()> {
    match is_newer(&folder.join(name), kind) {
        true => write(folder, &beside(name), kind, value),
        false => write(folder, name, kind, value),
    }
}

/// Whether a newer release wrote the file.
fn is_newer(path: &Path, kind: Kind) -> bool {
    matches!(read::<serde::de::IgnoredAny>(path, kind), Err(ReadError::Newer(_)))
}

fn beside(name: &str) -> String {
    format!("{name}.format-{VERSION}")
}

/// Like [`write()`], for any content.
///
/// # Errors
/// As [`write()`].
pub fn write_bytes(folder: &Path, name: &OsStr, bytes: &[u8]) -> io::Result<()> {
    let temporary = folder.join(temporary_name(&name.to_string_lossy()));
    let mut file = create_with_folder(folder, &temporary)?;
    let renamed = file
        .write_all(bytes)
        .and_then(|()| file.sync_all())
        .and_then(|()| fs::rename(&temporary, folder.join(name)));
    if let Err(error) = renamed {
        // Report the first error. If the temporary file cannot be removed, it is swept later.
        drop(fs::remove_file(&temporary));
        return Err(error);
    }
    sync_folder(folder)
}

/// Removes a file, and returns whether it was there. The removal is not synced.
///
/// # Errors
/// If it exists and cannot be removed.
pub fn remove(path: &Path) -> io::Result<bool> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        other => other.map(|()| true),
    }
}

/// Writes a file that need not survive a power cut. Readers never see it half-written.
///
/// # Errors
/// If it cannot be written.
pub fn write_hint(folder: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let temporary = folder.join(temporary_name(name));
    create_with_folder(folder, &temporary)?.write_all(bytes)?;
    fs::rename(&temporary, folder.join(name))
}

/// The name is cut, because with the prefix it could be too long for the file system.
fn temporary_name(name: &str) -> String {
    let tail = name.get(..name.len().min(160)).unwrap_or_default();
    format!("{TEMPORARY_PREFIX}{}-{tail}", std::process::id())
}

fn create_with_folder(folder: &Path, path: &Path) -> io::Result<File> {
    match create(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            make_folder(folder)?;
            create(path)
        }
        other => other,
    }
}

fn create(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(0o600);
    bounded::open(&mut options, path)
}

/// Creates a folder and its parents durably. Only the owner can read them.
///
/// # Errors
/// If one cannot be created or synced.
pub fn make_folder(folder: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    for made in folder.ancestors().skip(1).take(2).filter(|path| !path.as_os_str().is_empty()) {
        sync_folder(made)?;
    }
    Ok(())
}

/// Checks that files can be written in a folder. Creates the folder if it is missing.
///
/// # Errors
/// If they cannot.
pub fn probe(folder: &Path) -> io::Result<()> {
    let path = folder.join(temporary_name("probe"));
    let mut file = create_with_folder(folder, &path)?;
    file.write_all(b"probe")?;
    fs::remove_file(path)
}

/// Makes renames and removals in a folder durable.
///
/// # Errors
/// If it cannot be synced.
pub fn sync_folder(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::{Kind, read, write};
    use std::fs;

    #[test]
    fn files_can_be_read_back_and_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let inner = folder.path().join("a/b");
        for value in ["one", "two"] {
            write(&inner, "file", Kind::Ledger, &value).unwrap();
            let back: Option<String> = read(&inner.join("file"), Kind::Ledger).unwrap();
            assert_eq!(back.as_deref(), Some(value));
        }
        assert_eq!(fs::read_dir(&inner).unwrap().count(), 1);
        assert_eq!(read::<String>(&inner.join("none"), Kind::Ledger).unwrap(), None);
    }
}
