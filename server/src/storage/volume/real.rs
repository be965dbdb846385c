//! The disk of this machine: its file system, and RocksDB.

use std::any::Any;
use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};

use super::{Database, DatabaseError, DatabaseOptions, File, Mode, Volume};

mod rocks;

/// The file system of this machine.
#[derive(Clone, Copy, Debug, Default)]
pub struct LocalDisk;

/// The lock of a folder. Dropping it unlocks explicitly, because closing the file is not enough: a child process that is
/// just being started can hold a copy of the descriptor.
#[derive(Debug)]
struct Lock(fs::File);

impl Drop for Lock {
    fn drop(&mut self) {
        if let Err(error) = flock(&self.0, FlockOperation::Unlock) {
            tracing::warn!(%error, "cannot unlock the data folder");
        }
    }
}

/// The process id in the lock file of a folder.
pub fn holder(folder: &Path) -> io::Result<i32> {
    let text = fs::read_to_string(folder.join("LOCK"))?;
    text.parse().map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

/// Whether the process with that id has the lock file open. The id in the file can mean another process here, if the replica
/// runs in a container.
pub fn holds(pid: i32, folder: &Path) -> io::Result<bool> {
    let lock = fs::metadata(folder.join("LOCK"))?;
    let files = match fs::read_dir(format!("/proc/{pid}/fd")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        files => files?,
    };
    let is_lock = |file: fs::Metadata| (file.dev(), file.ino()) == (lock.dev(), lock.ino());
    Ok(files.flatten().any(|file| fs::metadata(file.path()).is_ok_and(is_lock)))
}

impl Volume for LocalDisk {
    fn lock(&self, folder: &Path) -> io::Result<Option<Box<dyn Any + Send + Sync>>> {
        let path = folder.join("LOCK");
        let mut file = OpenOptions::new().create(true).truncate(false).write(true).open(path)?;
        match flock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => {
                // The id is only needed by `holder`, so a replica starts without it if the disk is full.
                let written = file.set_len(0).and_then(|()| write!(file, "{}", std::process::id()));
                written.unwrap_or_default();
                Ok(Some(Box::new(Lock(file))))
            }
            Err(rustix::io::Errno::WOULDBLOCK) => Ok(None),
            Err(errno) => Err(errno.into()),
        }
    }

    fn free(&self, folder: &Path) -> io::Result<u64> {
        let volume = rustix::fs::statvfs(folder)?;
        Ok(volume.f_bavail.saturating_mul(volume.f_frsize))
    }

    fn make(&self, folder: &Path) -> io::Result<()> {
        // The data is as private as its backups.
        fs::DirBuilder::new().recursive(true).mode(0o700).create(folder)
    }

    fn exists(&self, path: &Path) -> bool {
        path.exists()
    }

    fn folders(&self, folder: &Path) -> io::Result<Vec<PathBuf>> {
        let mut folders = Vec::new();
        for entry in fs::read_dir(folder)? {
            let path = entry?.path();
            if path.is_dir() {
                folders.push(path);
            }
        }
        folders.sort();
        Ok(folders)
    }

    fn files(&self, folder: &Path) -> io::Result<Vec<(String, u64)>> {
        let mut files = Vec::new();
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let metadata = entry.metadata()?;
            if let Some(name) = entry.file_name().to_str().filter(|_| metadata.is_file()) {
                files.push((name.to_owned(), metadata.len()));
            }
        }
        files.sort();
        Ok(files)
    }

    fn remove(&self, folder: &Path) -> io::Result<()> {
        match fs::remove_dir_all(folder) {
            Err(error) if error.kind() == io::ErrorKind::NotADirectory => fs::remove_file(folder),
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    fn sync_folder(&self, folder: &Path) -> io::Result<()> {
        fs::File::open(folder)?.sync_all()
    }

    fn open(&self, path: &Path) -> io::Result<Option<Box<dyn File>>> {
        match OpenOptions::new().read(true).write(true).open(path) {
            Ok(file) => Ok(Some(Box::new(file))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn File>> {
        let mut options = OpenOptions::new();
        Ok(Box::new(options.create(true).truncate(true).read(true).write(true).open(path)?))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::hard_link(from, to)
    }

    fn database(
        &self,
        folder: &Path,
        mode: Mode,
        settings: DatabaseOptions,
    ) -> Result<Box<dyn Database>, DatabaseError> {
        rocks::open(folder, mode, settings)
    }
}

impl File for fs::File {
    fn length(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let mut read = 0;
        while read < buffer.len() {
            match FileExt::read_at(self, &mut buffer[read..], offset + read as u64) {
                Ok(0) => break,
                Ok(more) => read += more,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(read)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.write_all_at(bytes, offset)
    }

    fn sync(&self) -> io::Result<()> {
        self.sync_data()
    }
}
