//! A circuit breaker: it remembers between runs that the cluster was unreachable, so that a pod with 16
//! interfaces does not wait for the full timeout 16 times. STATUS uses the same file.
//!
//! The file is only a hint. It is not synced, and a damaged one or one of another boot is ignored.

use std::io;
use std::time::Duration;

use quorate_text::bounded;
use serde::{Deserialize, Serialize};

use crate::statedir::StateDir;
use crate::{durable, kernel};

/// How long calls are cut short after one that failed.
pub const OPEN_FOR: Duration = Duration::from_secs(10);
/// Time limit of an ADD while the breaker is open.
pub const ADD_BUDGET: Duration = Duration::from_millis(800);
/// Time limit of a DEL while the breaker is open.
pub const DEL_BUDGET: Duration = Duration::from_millis(200);
/// How long the cluster must have been unreachable until STATUS fails.
pub const STATUS_AFTER: Duration = Duration::from_secs(60);
const FILE: &str = "breaker";
const MAX_BYTES: usize = 4096;

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Outage {
    boot_id: String,
    /// Boot time of the first failure since the last success, in nanoseconds.
    since_ns: u64,
    /// Boot time of the last failure of a call that had its full time, in nanoseconds; 0 if there was none. A call
    /// that was cut short proves too little to cut the next ones short as well.
    last_ns: u64,
}

/// The breaker file, read at the start of a run and after a failure.
#[derive(Debug)]
pub struct Breaker {
    dir: StateDir,
    boot_id: String,
    outage: Option<Outage>,
    file_exists: bool,
}

impl Breaker {
    /// Reads the file.
    pub fn load(dir: &StateDir, boot_id: &str) -> Breaker {
        let bytes = bounded::read(&dir.path().join(FILE), MAX_BYTES);
        let file_exists = !matches!(&bytes, Err(error) if error.kind() == io::ErrorKind::NotFound);
        let now = kernel::boot_ns();
        let outage = bytes
            .ok()
            .and_then(|bytes| serde_json::from_slice::<Outage>(&bytes).ok())
            .filter(|outage| outage.boot_id == boot_id)
            .filter(|outage| outage.since_ns <= now && outage.last_ns <= now);
        Breaker { dir: dir.clone(), boot_id: boot_id.to_owned(), outage, file_exists }
    }

    /// Whether calls should be cut short: one failed less than [`OPEN_FOR`] ago, and none has succeeded since.
    pub fn is_open(&self) -> bool {
        !self.closes_in().is_zero()
    }

    /// How long calls will still be cut short; zero if they have their full time.
    pub fn closes_in(&self) -> Duration {
        match self.outage.as_ref().map(|outage| outage.last_ns) {
            None | Some(0) => Duration::ZERO,
            Some(last_ns) => OPEN_FOR.saturating_sub(elapsed(last_ns)),
        }
    }

    /// How long the cluster has been unreachable, as far as this node has noticed.
    pub fn outage(&self) -> Duration {
        self.outage.as_ref().map_or(Duration::ZERO, |outage| elapsed(outage.since_ns))
    }

    /// Records that a majority answered.
    pub fn succeeded(&mut self) {
        if !self.file_exists {
            return;
        }
        match durable::remove(&self.dir.path().join(FILE)) {
            Err(error) => tracing::warn!(%error, "cannot remove the breaker file"),
            Ok(_) => {
                self.file_exists = false;
                self.outage = None;
            }
        }
    }

    /// Records that no majority answered. `had_full_time` is false if the call was cut short.
    pub fn failed(&mut self, had_full_time: bool) {
        // Another run may have opened it during this call.
        *self = Breaker::load(&self.dir, &self.boot_id);
        let now = kernel::boot_ns();
        let (since_ns, last_ns) =
            self.outage.as_ref().map_or((now, 0), |outage| (outage.since_ns, outage.last_ns));
        if self.outage.is_some() && !had_full_time {
            return;
        }
        let last_ns = if had_full_time { now } else { last_ns };
        let outage = Outage { boot_id: self.boot_id.clone(), since_ns, last_ns };
        if let Err(error) = self.write(&outage) {
            tracing::warn!(%error, "cannot write the breaker file");
        }
        self.outage = Some(outage);
        self.file_exists = true;
    }

    fn write(&self, outage: &Outage) -> io::Result<()> {
        durable::write_hint(self.dir.path(), FILE, &serde_json::to_vec(outage)?)
    }
}

fn elapsed(since_ns: u64) -> Duration {
    Duration::from_nanos(kernel::boot_ns().saturating_sub(since_ns))
}

#[cfg(test)]
mod tests {
    use super::{Breaker, Duration, FILE, OPEN_FOR, StateDir, kernel};
    use std::fs;

    #[test]
    fn it_opens_at_a_failure_and_closes_at_a_success_or_with_time() {
        let folder = tempfile::tempdir().unwrap();
        let dir = StateDir::new(folder.path().join("state"));
        let load = || Breaker::load(&dir, "boot");
        assert!(!load().is_open());
        let mut began_earlier = load();
        load().failed(true);
        began_earlier.failed(false);
        assert!(load().is_open());
        assert!(load().closes_in() > OPEN_FOR / 2 && load().closes_in() <= OPEN_FOR);
        assert!(!Breaker::load(&dir, "other boot").is_open());
        load().succeeded();
        assert!(!load().is_open() && !dir.path().join(FILE).exists());
        let ago = |time: Duration| kernel::boot_ns().saturating_sub(time.as_secs() * 1_000_000_000);
        let write = |since: Duration, last: Duration| {
            let text =
                format!(r#"{{"bootId":"boot","sinceNs":{},"lastNs":{}}}"#, ago(since), ago(last));
            fs::write(dir.path().join(FILE), text).unwrap();
        };
        write(Duration::from_secs(70), OPEN_FOR + Duration::from_secs(1));
        assert!(!load().is_open());
        assert!(load().outage() >= Duration::from_secs(69) || kernel::boot_ns() < 70_000_000_000);
        load().failed(true);
        assert!(load().outage() > Duration::from_secs(60), "the beginning is kept");
        load().succeeded();
        load().failed(false);
        assert!(!load().is_open(), "a short call keeps no other short");
        assert!(load().outage() > Duration::ZERO);
        for nonsense in ["", "{}", "torn", r#"{"bootId":"boot","sinceNs":9,"lastNs":-1}"#] {
            fs::write(dir.path().join(FILE), nonsense).unwrap();
            assert!(!load().is_open(), "{nonsense}");
        }
    }
}
