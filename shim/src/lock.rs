//! File locks (flock) between runs of the plugin and the agent. Waiting for one always ends, even if its holder is
//! frozen or a pipe is at its path.

use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::time::{Duration, Instant};
use std::{io, thread};

use quorate_text::bounded;
use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;

const RETRY: Duration = Duration::from_millis(5);
const LOCKS: &str = "/proc/locks";
const MAX_LOCKS_BYTES: usize = 1 << 20;

/// Takes the lock, which is held until the returned file is dropped. `Ok(None)` if it did not become free within
/// `wait`; a `wait` of zero tries once.
///
/// # Errors
/// If the file cannot be opened or created, or is not a regular file.
pub fn take(path: &Path, wait: Duration) -> io::Result<Option<File>> {
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(false).mode(0o600);
    let file = bounded::open(&mut options, path)?;
    Ok(hold(&file, wait)?.then_some(file))
}

/// Locks an open file until it is closed. Returns false if the lock did not become free within `wait`. Locking a file
/// again through the same handle succeeds.
///
/// # Errors
/// If the file system has no locks.
pub fn hold(file: &File, wait: Duration) -> io::Result<bool> {
    // The clock is only read if the lock is taken, which is rare.
    let mut deadline = None;
    loop {
        match flock(file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => return Ok(true),
            Err(Errno::WOULDBLOCK | Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
        let deadline = *deadline.get_or_insert_with(|| Instant::now() + wait);
        let left = deadline.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Ok(false);
        }
        thread::sleep(RETRY.min(left));
    }
}

/// The process id of the lock's holder, for messages; `None` if the kernel does not show it.
pub fn holder(path: &Path) -> Option<u32> {
    let found = fs::metadata(path).ok()?;
    let (major, minor) = (rustix::fs::major(found.dev()), rustix::fs::minor(found.dev()));
    let file = format!("{major:02x}:{minor:02x}:{}", found.ino());
    let locks = bounded::read(Path::new(LOCKS), MAX_LOCKS_BYTES).ok()?;
    // A line reads `1: FLOCK  ADVISORY  WRITE 4711 fd:01:5767 0 EOF`; those of waiting processes have an arrow.
    let locks = String::from_utf8_lossy(&locks);
    let held = locks.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let mut held = held.filter(|words| words.get(1) == Some(&"FLOCK"));
    held.find(|words| words.get(5) == Some(&file.as_str()))?.get(4)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::{Duration, Instant, holder, take};

    #[test]
    fn waiting_for_a_lock_ends_in_time() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("lock");
        let held = take(&path, Duration::ZERO).unwrap();
        assert!(held.is_some());
        let began = Instant::now();
        assert!(take(&path, Duration::from_millis(50)).unwrap().is_none());
        assert!(began.elapsed() >= Duration::from_millis(50));
        // Not every file system has the same number for the kernel and for us.
        assert!([None, Some(std::process::id())].contains(&holder(&path)));
        drop(held);
        assert_eq!(holder(&path), None);
        assert!(take(&path, Duration::ZERO).unwrap().is_some());
    }

    #[test]
    fn a_pipe_cannot_be_locked() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("lock");
        assert!(std::process::Command::new("mkfifo").arg(&path).status().unwrap().success());
        assert!(take(&path, Duration::from_secs(60)).is_err());
        let both_ends = std::fs::OpenOptions::new().read(true).write(true).open(&path).unwrap();
        assert!(take(&path, Duration::from_secs(60)).is_err());
        drop(both_ends);
    }
}
