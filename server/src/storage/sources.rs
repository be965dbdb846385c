//! The backup files on a replica's disk from which a cluster can be formed: the state that the replica has kept of a lost
//! cluster, and uploads.

use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_proto::backup::{self, BackupError, Reader};
use quorate_proto::v1::BackupHead;

use super::volume::{File, Volume};
use super::{Disk, Export};

/// With more uploads, the earlier ones are deleted.
const MAX_UPLOADS: usize = 8;

/// A backup file that is being read.
pub type Source = Reader<BufReader<FileReader>>;

/// Reads a file of a volume from its beginning.
#[derive(Debug)]
pub struct FileReader {
    file: Box<dyn File>,
    offset: u64,
}

impl Read for FileReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.file.read_at(buffer, self.offset)?;
        self.offset += read as u64;
        Ok(read)
    }
}

/// The backup files of one disk. Clones share them.
#[derive(Clone, Debug)]
pub struct Sources {
    volume: Arc<dyn Volume>,
    kept_file: PathBuf,
    /// The head of that file, if it exists.
    kept: Arc<Mutex<Option<BackupHead>>>,
    /// The folder of the uploads, which each start deletes. It is locked while it is changed.
    uploads: Arc<Mutex<PathBuf>>,
}

impl Sources {
    /// Those of a disk. A kept state that cannot be read counts as none.
    pub fn of(disk: &Disk) -> Sources {
        let (volume, kept_file) = (disk.volume().clone(), disk.folder().join("survived.backup"));
        let kept = open(&*volume, &kept_file).unwrap_or_else(|error| {
            tracing::warn!(%error, file = %kept_file.display(), "ignoring the state that was kept of a lost cluster");
            None
        });
        let kept = Arc::new(Mutex::new(kept.map(|it| it.head().clone())));
        Sources {
            volume,
            kept_file,
            kept,
            uploads: Arc::new(Mutex::new(disk.state_dir().join("uploads"))),
        }
    }

    /// The head of the state that was kept, if there is one.
    pub fn kept(&self) -> Option<BackupHead> {
        self.kept.lock().clone()
    }

    /// Its file.
    pub fn kept_file(&self) -> &Path {
        &self.kept_file
    }

    /// Opens that file.
    pub fn open_kept(&self) -> Result<Option<Source>, BackupError> {
        if self.kept.lock().is_none() {
            return Ok(None);
        }
        open(&*self.volume, &self.kept_file)
    }

    /// Durably keeps a state in place of the last one. Blocks.
    pub fn keep(&self, mut state: Export) -> io::Result<()> {
        let partial = self.kept_file.with_extension("partial");
        let (file, mut length) = (self.volume.create(&partial)?, 0);
        let mut append =
            |bytes: Vec<u8>| file.write_at(&bytes, length).map(|()| length += bytes.len() as u64);
        append(backup::opening())?;
        while let Some(part) = state.next_part().map_err(io::Error::other)? {
            append(backup::frame(&part))?;
        }
        file.sync()?;
        self.volume.rename(&partial, &self.kept_file)?;
        self.volume.sync_folder(self.kept_file.parent().unwrap_or(Path::new(".")))
    }

    /// Deletes the kept state.
    pub fn forget_kept(&self) -> io::Result<()> {
        self.volume.remove(&self.kept_file)?;
        *self.kept.lock() = None;
        Ok(())
    }

    /// Writes a part of an upload. Returns false if an earlier part is missing. Blocks.
    pub fn upload(&self, name: &str, offset: u64, bytes: &[u8]) -> io::Result<bool> {
        let folder = self.uploads.lock();
        let file = match self.volume.open(&folder.join(name))? {
            Some(file) => file,
            None => {
                if self.volume.exists(&folder) && self.volume.files(&folder)?.len() >= MAX_UPLOADS {
                    self.volume.remove(&folder)?;
                }
                self.volume.make(&folder)?;
                self.volume.create(&folder.join(name))?
            }
        };
        if offset > file.length()? {
            return Ok(false);
        }
        file.write_at(bytes, offset).map(|()| true)
    }

    /// Opens an upload.
    pub fn open_upload(&self, name: &str) -> Result<Option<Source>, BackupError> {
        open(&*self.volume, &self.uploads.lock().join(name))
    }

    /// Deletes all uploads.
    pub fn forget_uploads(&self) -> io::Result<()> {
        self.volume.remove(&self.uploads.lock())
    }
}

fn open(volume: &dyn Volume, path: &Path) -> Result<Option<Source>, BackupError> {
    volume
        .open(path)?
        .map(|file| Reader::open(BufReader::new(FileReader { file, offset: 0 })))
        .transpose()
}
