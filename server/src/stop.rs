//! Stops the replica that uses a data folder, and waits for its end.

use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, PidfdFlags, Signal, kill_process, pidfd_open};

use crate::storage::volume::Volume;
use crate::storage::volume::real::{LocalDisk, holder, holds};

/// How long a replica may take to stop. Twice the longest normal time.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How often to check whether it has stopped.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Why the replica was not stopped.
#[derive(Debug, thiserror::Error)]
pub enum StopError {
    /// The folder cannot be read, or its process cannot be signalled.
    #[error("cannot stop the replica of {}", folder.display())]
    Io {
        /// The data folder.
        folder: PathBuf,
        /// The error.
        #[source]
        source: io::Error,
    },
    /// The process id in its lock file belongs to another process here.
    #[error(
        "the replica of {} runs in another container, as process {pid}; run this command there",
        folder.display()
    )]
    Elsewhere {
        /// The data folder.
        folder: PathBuf,
        /// Its process id in that container.
        pid: i32,
    },
    /// It did not stop in time.
    #[error("process {pid} still uses {} {} s after it was asked to stop; check its log", folder.display(), waited.as_secs())]
    Late {
        /// The data folder.
        folder: PathBuf,
        /// The process id of the replica.
        pid: i32,
        /// How long it was given.
        waited: Duration,
    },
}

/// Sends SIGTERM to the replica, and returns once its process has ended. Returns at once if no replica uses the folder.
/// `delay` is its `--stop-wait-s`.
pub async fn stop(folder: &Path, delay: Duration) -> Result<(), StopError> {
    let failed = |source| StopError::Io { folder: folder.to_owned(), source };
    let is_free = || LocalDisk.lock(folder).map(|lock| lock.is_some()).map_err(failed);
    if is_free()? {
        return Ok(());
    }
    let pid = holder(folder).map_err(failed)?;
    if !holds(pid, folder).map_err(failed)? {
        return Err(StopError::Elsewhere { folder: folder.to_owned(), pid });
    }
    let process = Pid::from_raw(pid).ok_or_else(|| failed(io::ErrorKind::InvalidData.into()))?;
    // Kernels before 5.3 have no pidfd. Then only the lock of the folder is checked.
    let handle = pidfd_open(process, PidfdFlags::empty()).ok();
    kill_process(process, Signal::TERM).map_err(|errno| failed(errno.into()))?;
    let ended = async {
        // Wait for the process as well, not only for the lock: the caller may be a hook that is followed by a signal. If
        // that hit the process in its last moment, it would be reported as killed.
        while !is_free()? || handle.as_ref().is_some_and(|process| !has_ended(process)) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    };
    let waited = TIMEOUT + delay;
    let late = |_elapsed| Err(StopError::Late { folder: folder.to_owned(), pid, waited });
    tokio::time::timeout(waited, ended).await.unwrap_or_else(late)
}

fn has_ended(process: &OwnedFd) -> bool {
    let mut ended = [PollFd::new(process, PollFlags::IN)];
    poll(&mut ended, Some(&Timespec::default())).is_ok_and(|ready| ready > 0)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::fs;
    use std::process::Command;

    use super::*;

    /// The process id in the lock file is that inside the container of the replica. Outside it can belong to any process.
    #[tokio::test]
    async fn another_process_with_the_same_id_is_not_stopped() {
        let folder = tempfile::tempdir().unwrap();
        let lock = LocalDisk.lock(folder.path()).unwrap();
        let mut other = Command::new("sleep").arg("60").spawn().unwrap();
        fs::write(folder.path().join("LOCK"), other.id().to_string()).unwrap();
        let stopped = stop(folder.path(), Duration::ZERO).await;
        assert_matches!(stopped, Err(StopError::Elsewhere { .. }));
        assert!(other.try_wait().unwrap().is_none(), "the other process was stopped");
        other.kill().unwrap();
        other.wait().unwrap();
        drop(lock);
    }
}
