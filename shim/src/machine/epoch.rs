//! The node's epoch, a number that grows with every boot (`docs/develop/semantics.md`). It is in the file `epoch`.
//!
//! **Invariant:** the epoch never decreases within a boot, and changes only under the lock. Two runs that raise it
//! for the same reason raise it once.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::durable::{self, Kind, ReadError};
use crate::lock;
use crate::statedir::StateDir;

const FILE: &str = "epoch";
const LOCK: &str = "epoch.lock";
/// The lock is held for writing one small file. If that takes longer, the holder is frozen or its disk hangs.
const LOCK_WAIT: Duration = Duration::from_secs(1);

/// The content of the file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Epoch {
    epoch: u64,
    #[serde(rename = "bootId")]
    boot_id: String,
}

/// Why the epoch cannot be read or raised.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file cannot be read or written.
    #[error("cannot read or write {}: {source}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// Another run holds the lock for too long; its process id, if known.
    #[error("another run{} has held the lock {} for too long", of_process(*.1), .0.display())]
    Locked(PathBuf, Option<u32>),
}

/// The epoch and the boot id in the file; `None` if the file is missing or damaged.
///
/// # Errors
/// If the file cannot be read.
pub fn recorded(dir: &StateDir) -> Result<Option<(u64, String)>, Error> {
    Ok(read(dir)?.map(|found| (found.epoch, found.boot_id)))
}

impl Error {
    /// What to do about it.
    pub fn remedy(&self) -> &'static str {
        match self {
            Error::Io { .. } => "make the state folder writable",
            Error::Locked(..) => "end the plugin process that holds the lock",
        }
    }
}

/// The epoch of this boot. If the file is from another boot, the epoch is raised by one. If it is missing or damaged,
/// the epoch starts at 1, and the cluster's answers tell how far the node was. Waits for the lock at most `wait`, and
/// at most a second.
///
/// # Errors
/// If the file cannot be read, or has to be written and cannot.
pub fn current(dir: &StateDir, boot_id: &str, wait: Duration) -> Result<u64, Error> {
    // The file is replaced whole, so that reading it needs no lock.
    if let Some(found) = read(dir)?
        && found.boot_id == boot_id
    {
        return Ok(found.epoch);
    }
    raise(dir, boot_id, 0, wait)
}

/// Raises the epoch of this boot above `beyond`, the highest one that the cluster knows.
///
/// # Errors
/// As [`current`].
pub fn raise(dir: &StateDir, boot_id: &str, beyond: u64, wait: Duration) -> Result<u64, Error> {
    let lock = dir.path().join(LOCK);
    let io = |path: &Path| {
        let path = path.to_owned();
        move |source| Error::Io { path, source }
    };
    let wait = wait.min(LOCK_WAIT);
    let taken = match lock::take(&lock, wait) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            durable::make_folder(dir.path()).map_err(io(dir.path()))?;
            lock::take(&lock, wait)
        }
        other => other,
    };
    // Held until the epoch is written.
    let Some(_held) = taken.map_err(io(&lock))? else {
        let holder = lock::holder(&lock);
        return Err(Error::Locked(lock, holder));
    };
    // Read it again: the last holder of the lock may have raised it already.
    let found = read(dir)?.unwrap_or(Epoch { epoch: 0, boot_id: String::new() });
    if found.boot_id == boot_id && found.epoch > beyond {
        return Ok(found.epoch);
    }
    let epoch = found.epoch.max(beyond).saturating_add(1);
    let raised = Epoch { epoch, boot_id: boot_id.to_owned() };
    let path = dir.path().join(FILE);
    durable::write_single(dir.path(), FILE, Kind::Epoch, &raised).map_err(io(&path))?;
    tracing::info!(epoch, "epoch raised");
    Ok(epoch)
}

fn of_process(holder: Option<u32>) -> String {
    holder.map_or_else(String::new, |process| format!(" (process {process})"))
}

fn read(dir: &StateDir) -> Result<Option<Epoch>, Error> {
    let path = dir.path().join(FILE);
    match durable::read_single(dir.path(), FILE, Kind::Epoch) {
        Ok(found) => Ok(found),
        Err(error @ (ReadError::Damage(_) | ReadError::Newer(_))) => {
            tracing::warn!(
                path = %path.display(),
                %error,
                "the epoch file is damaged; creating a new one"
            );
            Ok(None)
        }
        Err(ReadError::Io(source)) => Err(Error::Io { path, source }),
    }
}

#[cfg(test)]
mod tests {
    use super::{LOCK_WAIT, StateDir, current, raise};
    use std::fs;

    #[test]
    fn it_grows_with_each_boot_and_above_the_clusters() {
        let folder = tempfile::tempdir().unwrap();
        let dir = StateDir::new(folder.path().join("state"));
        assert_eq!(current(&dir, "boot-a", LOCK_WAIT).unwrap(), 1);
        assert_eq!(current(&dir, "boot-a", LOCK_WAIT).unwrap(), 1);
        assert_eq!(current(&dir, "boot-b", LOCK_WAIT).unwrap(), 2);
        assert_eq!(raise(&dir, "boot-b", 7, LOCK_WAIT).unwrap(), 8);
        assert_eq!(
            raise(&dir, "boot-b", 7, LOCK_WAIT).unwrap(),
            8,
            "raised by another run already"
        );
        assert_eq!(current(&dir, "boot-b", LOCK_WAIT).unwrap(), 8);
        fs::write(dir.path().join("epoch"), "torn").unwrap();
        assert_eq!(
            current(&dir, "boot-b", LOCK_WAIT).unwrap(),
            1,
            "the cluster will say how far it was"
        );
        assert_eq!(raise(&dir, "boot-b", u64::MAX - 1, LOCK_WAIT).unwrap(), u64::MAX);
    }

    #[test]
    fn concurrent_runs_agree() {
        // In memory if possible: a slow sync would keep the lock for too long.
        let folder = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        let dir = StateDir::new(folder.path());
        let epochs: Vec<u64> = std::thread::scope(|scope| {
            let runs: Vec<_> =
                (0..16).map(|_| scope.spawn(|| raise(&dir, "boot", 5, LOCK_WAIT))).collect();
            runs.into_iter().map(|run| run.join().unwrap().unwrap()).collect()
        });
        assert_eq!(epochs, vec![6; 16]);
    }
}
