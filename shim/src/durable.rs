//! Files that survive a power cut. They are written under a temporary name, synced and renamed, and then the folder
//! is synced. Where time matters and there is no file to replace, the name is made durable first and the content
//! later ([`Begun`]).
//!
//! A file has a header line and a readable body:
//!
//! ```text
//! quorate-ledger 1 214 9f3c21aa
//! {"attachment": …
//! ```
//!
//! The header has the kind, the version, the length of the body in bytes, and its CRC-32 in hexadecimal. A file that
//! does not match is reported as [`Damage`].
//!
//! **Invariant:** a file with a higher version is not damaged ([`ReadError::Newer`]). A newer release wrote it before a
//! rollback, and it stays for that release. Only kind and version must keep their place in later formats.

use std::ffi::OsStr;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_text::bounded;

use crate::lock;

/// Prefix of files that are being written. Listings of a folder skip them.
pub const TEMPORARY_PREFIX: &str = ".tmp-";
const VERSION: u32 = 1;
/// Most bytes of a file. Usual ones have a few hundred.
const MAX_BYTES: usize = 256 << 10;
/// How long to wait for a file that another run has locked to write or remove it.
const HOLD_WAIT: Duration = Duration::from_millis(200);
/// How often a file may be replaced while it is being locked before that fails.
const MAX_REPLACED: usize = 16;

/// The kind of a file, which is the first word of its header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The key and the certificate that the agent has got by enrolment.
    Certificate,
    /// [`crate::epoch`].
    Epoch,
    /// [`crate::hardware`].
    Hardware,
    /// [`crate::ledger`].
    Ledger,
    /// [`crate::machine`].
    Machine,
    /// [`crate::seen`].
    Seen,
    /// [`crate::clusters`].
    Servers,
    /// [`crate::spool`].
    Spool,
}

impl Kind {
    const fn magic(self) -> &'static str {
        match self {
            Kind::Certificate => "quorate-certificate",
            Kind::Epoch => "quorate-epoch",
            Kind::Hardware => "quorate-hardware",
            Kind::Ledger => "quorate-ledger",
            Kind::Machine => "quorate-machine",
            Kind::Seen => "quorate-seen",
            Kind::Servers => "quorate-servers",
            Kind::Spool => "quorate-spool",
        }
    }
}

/// Why a file is not valid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Damage {
    /// The header is missing, malformed or of another kind.
    #[error("it does not begin with a valid {0} header")]
    Header(&'static str),
    /// The body is cut off or has extra bytes.
    #[error("it has {found} bytes instead of {expected}")]
    Length {
        /// Length in the header.
        expected: u64,
        /// Actual length.
        found: u64,
    },
    /// The body was changed.
    #[error("its checksum does not match")]
    Checksum,
    /// The body is not valid for its kind.
    #[error("its content is invalid: {0}")]
    Body(String),
    /// It is a pipe or a device.
    #[error("it is not a regular file")]
    NotAFile,
    /// It is longer than `MAX_BYTES`.
    #[error("it is longer than {MAX_BYTES} bytes")]
    TooLong,
}

/// Why a file could not be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The system refused.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The file is damaged.
    #[error("the file is damaged: {0}")]
    Damage(#[from] Damage),
    /// The file has this format, which only a newer release can read.
    #[error("the file was written by a newer release (format {0}), and is left for that release")]
    Newer(u32),
}

/// Encodes the content of a file.
///
/// # Errors
/// If the value cannot be written as JSON.
pub fn encode<T: serde::Serialize>(kind: Kind, value: &T) -> io::Result<Vec<u8>> {
    let body = serde_json::to_vec(value)?;
    let crc = crc32fast::hash(&body);
    let header = format!("{} {VERSION} {} {crc:08x}\n", kind.magic(), body.len());
    Ok([header.as_bytes(), &body, b"\n"].concat())
}

/// Decodes the content of a file.
///
/// # Errors
/// If it is damaged, or of a newer format.
pub fn decode<T: serde::de::DeserializeOwned>(kind: Kind, bytes: &[u8]) -> Result<T, ReadError> {
    let mut words = bytes.split(u8::is_ascii_whitespace).map(String::from_utf8_lossy);
    if words.next().is_some_and(|magic| magic == kind.magic())
        && let Some(Ok(version)) = words.next().map(|version| version.parse::<u32>())
        && version > VERSION
    {
        return Err(ReadError::Newer(version));
    }
    Ok(decode_current(kind, bytes)?)
}

fn decode_current<T: serde::de::DeserializeOwned>(kind: Kind, bytes: &[u8]) -> Result<T, Damage> {
    let bad_header = || Damage::Header(kind.magic());
    let line_end = bytes.iter().take(128).position(|b| *b == b'\n').ok_or_else(bad_header)?;
    let header = std::str::from_utf8(&bytes[..line_end]).map_err(|_not_text| bad_header())?;
    let words: Vec<&str> = header.split(' ').collect();
    let [magic, version, length, crc] = words[..] else { return Err(bad_header()) };
    if magic != kind.magic() || version.parse() != Ok(VERSION) {
        return Err(bad_header());
    }
    let expected: u64 = length.parse().map_err(|_not_a_number| bad_header())?;
    let crc = u32::from_str_radix(crc, 16).map_err(|_not_a_number| bad_header())?;
    let rest = &bytes[line_end + 1..];
    let found = (rest.len() as u64).saturating_sub(1);
    let Some((b'\n', body)) = rest.split_last().filter(|_| found == expected) else {
        return Err(Damage::Length { expected, found });
    };
    if crc32fast::hash(body) != crc {
        return Err(Damage::Checksum);
    }
    serde_json::from_slice(body).map_err(|error| Damage::Body(error.to_string()))
}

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
pub fn is_newer(path: &Path, kind: Kind) -> bool {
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
/// As [`read()`].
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

/// Like [`replace`], but only while the file has the content `old`.
///
/// # Errors
/// As [`replace`].
pub fn replace_if_unchanged<T: serde::Serialize + serde::de::DeserializeOwned + PartialEq>(
    folder: &Path,
    name: &str,
    kind: Kind,
    (old, new): (&T, &T),
) -> io::Result<()> {
    let path = folder.join(name);
    let _held = match hold(OpenOptions::new().read(true).write(true), &path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        other => other?,
    };
    let is_unchanged = read_begun::<T>(&path, kind).is_ok_and(|found| found.as_ref() == Some(old));
    if is_unchanged { write(folder, name, kind, new) } else { Ok(()) }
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
    use super::{Damage, Kind, ReadError, begin, decode, encode, read, read_begun, write};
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

    #[test]
    fn truncation_and_flipped_bits_are_detected() {
        let bytes = encode(Kind::Spool, &"value").unwrap();
        assert_eq!(decode::<String>(Kind::Spool, &bytes).unwrap(), "value");
        for end in 0..bytes.len() {
            assert!(decode::<String>(Kind::Spool, &bytes[..end]).is_err(), "cut at {end}");
        }
        for position in 0..bytes.len() * 8 {
            let mut flipped = bytes.clone();
            flipped[position / 8] ^= 1 << (position % 8);
            // A flipped bit may only change the case of a checksum digit.
            if let Ok(value) = decode::<String>(Kind::Spool, &flipped) {
                assert_eq!(value, "value", "bit {position}");
            }
        }
        let other = decode::<String>(Kind::Epoch, &bytes);
        assert!(matches!(other, Err(ReadError::Damage(Damage::Header("quorate-epoch")))));
    }

    #[test]
    fn a_newer_format_is_known_by_its_first_two_words() {
        let is_newer =
            |bytes| matches!(decode::<String>(Kind::Spool, bytes), Err(ReadError::Newer(2)));
        assert!(
            is_newer(b"quorate-spool 2 1 0 more words\n\xff") && is_newer(b"quorate-spool 2\n")
        );
        assert!(!is_newer(b"quorate-spool 0 1 0\n") && !is_newer(b"quorate-epoch 2 1 0\n"));
    }
}
