//! The folders of the state.
//!
//! The file `CURRENT` names the database in use. It is replaced atomically, so that a crash during the installation of a
//! snapshot leaves either the old or the new state. All other folders can be deleted at the start: they are left over from
//! interrupted installations, or are old snapshots.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::super::durable::{self, Format};
use super::super::volume::Volume;
use super::LoadError;

const FORMAT: Format = Format { magic: *b"QUORSTAT", version: 1 };

/// The folder of the state.
#[derive(Debug)]
pub(super) struct Folders {
    volume: Arc<dyn Volume>,
    root: PathBuf,
    next: AtomicU64,
}

impl Folders {
    pub(super) fn new(volume: &Arc<dyn Volume>, root: &Path) -> io::Result<Folders> {
        volume.make(root)?;
        Ok(Folders { volume: volume.clone(), root: root.to_owned(), next: AtomicU64::new(1) })
    }

    /// The parent of all folders.
    #[cfg(feature = "planted-bugs")]
    pub(super) fn root(&self) -> &Path {
        &self.root
    }

    /// The volume of the folders.
    pub(super) fn volume(&self) -> &Arc<dyn Volume> {
        &self.volume
    }

    /// The database in use. `None` on a fresh disk; on any other it means damage.
    pub(super) fn current(&self) -> Result<Option<PathBuf>, LoadError> {
        let content =
            durable::read(&*self.volume, &self.pointer(), FORMAT).map_err(LoadError::Pointer)?;
        let Some(content) = content else { return Ok(None) };
        let number = <[u8; 8]>::try_from(content).map_err(|_bytes| LoadError::NoDatabase)?;
        let number = u64::from_le_bytes(number);
        self.next.store(number.saturating_add(1), Relaxed);
        Ok(Some(self.database(number)))
    }

    /// Durably switches to another database.
    pub(super) fn point_to(&self, number: u64) -> io::Result<()> {
        self.volume.sync_folder(&self.root)?;
        durable::write(&*self.volume, &self.pointer(), FORMAT, &number.to_le_bytes())
    }

    /// An unused database number with its folder, which does not exist yet.
    pub(super) fn next_database(&self) -> io::Result<(u64, PathBuf)> {
        let number = self.next.fetch_add(1, Relaxed);
        let folder = self.database(number);
        self.volume.remove(&folder)?;
        Ok((number, folder))
    }

    /// Path of a temporary folder below `kind`. The folder is not created; dropping the guard deletes it.
    pub(super) fn scratch(&self, kind: &str) -> io::Result<Scratch> {
        let parent = self.root.join(kind);
        self.volume.make(&parent)?;
        let folder = parent.join(self.next.fetch_add(1, Relaxed).to_string());
        self.volume.remove(&folder)?;
        Ok(Scratch { volume: self.volume.clone(), folder })
    }

    /// Durably deletes all folders but that database. It must be durable, because the next database may get the name of a
    /// deleted one, and a power cut must not bring the old one back.
    pub(super) fn clean(&self, keep: Option<&Path>) -> io::Result<()> {
        for path in self.volume.folders(&self.root)? {
            if Some(path.as_path()) != keep {
                self.volume.remove(&path)?;
            }
        }
        self.volume.sync_folder(&self.root)
    }

    fn pointer(&self) -> PathBuf {
        self.root.join("CURRENT")
    }

    fn database(&self, number: u64) -> PathBuf {
        self.root.join(format!("db-{number}"))
    }
}

/// A temporary folder, which is deleted when this is dropped.
#[derive(Debug)]
pub(super) struct Scratch {
    volume: Arc<dyn Volume>,
    folder: PathBuf,
}

impl Scratch {
    pub(super) fn path(&self) -> &Path {
        &self.folder
    }

    pub(super) fn volume(&self) -> &dyn Volume {
        &*self.volume
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Err(error) = self.volume.remove(&self.folder) {
            let folder = self.folder.display();
            tracing::warn!(%folder, %error, "cannot delete a temporary folder; the next start will");
        }
    }
}
