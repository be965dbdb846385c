//! A snapshot: the files of a state database at one log id, with their checksums.
//!
//! The files are hard links to the tables of the database, so making a snapshot takes milliseconds. Its log id is read from
//! its own files, because the state may change while it is made.

use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use quorate_proto::raft::v1 as pb;

use super::super::Options;
use super::super::volume::{Database, File, Volume};
use super::LoadError;
use super::database::{self, Meta};
use super::folders::Scratch;
use super::memory::Memory;
use crate::codec::raft as codec;
use crate::types::SnapshotMeta;

/// A snapshot on this disk. Clones share its folder. Dropping the last one deletes it.
#[derive(Clone, Debug)]
pub struct Snapshot {
    meta: SnapshotMeta,
    manifest: Arc<pb::SnapshotManifest>,
    folder: Arc<Scratch>,
    /// The state that was loaded when the snapshot was checked, so that installing it does not load it again.
    loaded: Arc<Mutex<Option<Box<Memory>>>>,
}

impl Snapshot {
    /// The snapshot in that folder.
    pub(super) fn of_folder(folder: Scratch, options: &Options) -> Result<Snapshot, LoadError> {
        let Meta { applied, membership, .. } = database::meta_read_only(&folder, options)?;
        let meta = SnapshotMeta { last_log_id: applied, last_membership: membership };
        let files = list(&folder)?;
        let manifest = pb::SnapshotManifest { meta: Some(codec::snapshot_meta(&meta)), files };
        Ok(Snapshot {
            meta,
            manifest: Arc::new(manifest),
            folder: Arc::new(folder),
            loaded: Arc::default(),
        })
    }

    /// A snapshot that was received from another replica, and loaded in order to check it.
    pub(super) fn received(
        meta: SnapshotMeta,
        manifest: pb::SnapshotManifest,
        folder: Scratch,
        loaded: Memory,
    ) -> Snapshot {
        Snapshot {
            meta,
            manifest: Arc::new(manifest),
            folder: Arc::new(folder),
            loaded: Arc::new(Mutex::new(Some(Box::new(loaded)))),
        }
    }

    /// The part of the log that it covers.
    pub fn meta(&self) -> &SnapshotMeta {
        &self.meta
    }

    /// Its files, in the order in which they are sent.
    pub fn manifest(&self) -> &pb::SnapshotManifest {
        &self.manifest
    }

    /// Its folder.
    pub fn path(&self) -> &Path {
        self.folder.path()
    }

    /// Size of all files together, in bytes.
    pub fn length(&self) -> u64 {
        self.manifest.files.iter().map(|file| file.length).sum()
    }

    /// Reads its files one after the other. The reader keeps the snapshot from being deleted.
    pub fn reader(&self) -> Reader {
        Reader { snapshot: self.clone(), next: 0, open: None }
    }

    /// Opens its database read-only.
    pub(super) fn open(&self) -> Result<Box<dyn Database>, LoadError> {
        database::open_read_only(&self.folder, &Options::default())
    }

    /// Loads its state.
    pub(super) fn load(&self, options: &Options) -> Result<Memory, LoadError> {
        match self.loaded.lock().take() {
            Some(loaded) => Ok(*loaded),
            None => database::load_read_only(&self.folder, options),
        }
    }

    /// Loads its state now, so that its installation cannot fail on that.
    pub(super) fn checked(self, options: &Options) -> Result<Snapshot, LoadError> {
        let loaded = self.load(options)?;
        *self.loaded.lock() = Some(Box::new(loaded));
        Ok(self)
    }

    /// Durably creates a folder with its files. Tables are linked. Other files are copied, because the new database will
    /// change them.
    pub(super) fn link_into(&self, folder: &Path) -> io::Result<()> {
        let volume = self.folder.volume();
        volume.make(folder)?;
        for file in &self.manifest.files {
            let (from, to) = (self.path().join(&file.name), folder.join(&file.name));
            if file.name.ends_with(".sst") {
                volume.link(&from, &to)?;
            } else {
                copy(volume, &from, &to)?;
            }
        }
        volume.sync_folder(folder)
    }
}

/// Copies a file and syncs it. The folder has to be synced by the caller.
fn copy(volume: &dyn Volume, from: &Path, to: &Path) -> io::Result<()> {
    let from = opened(volume, from)?;
    let to = volume.create(to)?;
    let mut at = 0;
    let mut buffer = vec![0; 1 << 18];
    loop {
        let read = from.read_at(&mut buffer, at)?;
        if read == 0 {
            return to.sync();
        }
        to.write_at(&buffer[..read], at)?;
        at += read as u64;
    }
}

/// Opens a file that must exist.
fn opened(volume: &dyn Volume, path: &Path) -> io::Result<Box<dyn File>> {
    let missing =
        || io::Error::new(io::ErrorKind::NotFound, format!("{} is missing", path.display()));
    volume.open(path)?.ok_or_else(missing)
}

/// Reads the files of a snapshot in the order of its manifest.
#[derive(Debug)]
pub struct Reader {
    snapshot: Snapshot,
    next: usize,
    /// The current file, and the offset of the next byte.
    open: Option<(Box<dyn File>, u64)>,
}

impl Reader {
    /// The next bytes: at most `most`, and never from two files. `None` at the end. Blocks.
    pub fn next_chunk(&mut self, most: usize) -> io::Result<Option<Bytes>> {
        loop {
            let (file, at) = match &mut self.open {
                Some(open) => open,
                None => match self.snapshot.manifest.files.get(self.next) {
                    Some(file) => {
                        self.next += 1;
                        let path = self.snapshot.path().join(&file.name);
                        let file = opened(self.snapshot.folder.volume(), &path)?;
                        self.open.insert((file, 0))
                    }
                    None => return Ok(None),
                },
            };
            let mut chunk = vec![0; most];
            let read = file.read_at(&mut chunk, *at)?;
            *at += read as u64;
            if read > 0 {
                chunk.truncate(read);
                return Ok(Some(Bytes::from(chunk)));
            }
            self.open = None;
        }
    }
}

/// Whether a file belongs in a snapshot: only names that RocksDB needs for opening a database. This also excludes names that
/// lead out of the folder.
pub(super) fn is_file_name(name: &str) -> bool {
    let number = |digits: &str| {
        (1..=20).contains(&digits.len()) && digits.bytes().all(|b| b.is_ascii_digit())
    };
    name == "CURRENT"
        || name.strip_prefix("MANIFEST-").is_some_and(number)
        || name.strip_suffix(".sst").is_some_and(number)
}

fn list(folder: &Scratch) -> io::Result<Vec<pb::SnapshotFile>> {
    let volume = folder.volume();
    // Skip files that the database does not need, such as RocksDB's own log.
    let files = volume.files(folder.path())?.into_iter().filter(|(name, _)| is_file_name(name));
    files
        .map(|(name, _)| {
            let (length, crc32) = measure(volume, &folder.path().join(&name))?;
            Ok(pb::SnapshotFile { name, length, crc32 })
        })
        .collect()
}

fn measure(volume: &dyn Volume, path: &Path) -> io::Result<(u64, u32)> {
    let file = opened(volume, path)?;
    let mut hasher = crc32fast::Hasher::new();
    let mut buffer = vec![0; 1 << 18];
    let mut length = 0;
    loop {
        let read = file.read_at(&mut buffer, length)?;
        if read == 0 {
            return Ok((length, hasher.finalize()));
        }
        hasher.update(&buffer[..read]);
        length += read as u64;
    }
}
