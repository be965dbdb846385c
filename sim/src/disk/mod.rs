//! Disks that keep synced data and may lose everything else in a power cut.
//!
//! A disk outlives the processes that use it. The power can fail after any single operation.
//!
//! - `names`: files and folders, and which changes of names a power cut can undo.
//! - `content`: the bytes of a file, and which writes a power cut can undo.
//! - `database`: ordered keys and values, and which batches a power cut can undo.
//! - `table`: a database as files, for snapshots.
//! - `volume`: the interface that the storage of a replica uses.

use std::fmt;
use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

mod content;
mod database;
mod names;
mod table;
#[cfg(test)]
mod tests;
mod volume;

use names::Names;

/// A disk, and the number of the process that uses this handle, if any. Clones share the disk.
#[derive(Clone)]
pub struct SimDisk(Arc<Mutex<Inner>>, Option<u64>);

struct Inner {
    name: String,
    names: Names,
    rng: SmallRng,
    locked: bool,
    faults: DiskFaults,
    counters: DiskCounters,
    /// Number of processes that have ended.
    processes: u64,
}

/// The content of a disk at some moment.
#[derive(Debug)]
pub struct DiskSnapshot(Names);

impl Clone for DiskSnapshot {
    fn clone(&self) -> DiskSnapshot {
        DiskSnapshot(self.0.copy())
    }
}

/// Faults of a disk.
#[derive(Debug)]
struct DiskFaults {
    latency: RangeInclusive<Duration>,
    syncs_fail: bool,
    full: bool,
    /// Operations until the power fails.
    operations_left: Option<u64>,
    /// The power has failed: nothing changes any more, and every operation fails.
    frozen: bool,
}

/// Counts of operations and of their failures.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskCounters {
    /// Writes to files and databases.
    pub writes: u64,
    /// Writes that a full disk refused.
    pub refused: u64,
    /// Syncs that failed.
    pub failed_syncs: u64,
    /// Writes, batches and changes of names that power cuts undid.
    pub lost: u64,
    /// Writes of which power cuts kept only a part.
    pub torn: u64,
    /// Power failures that were set by [`SimDisk::freeze_after`].
    pub frozen: u64,
}

impl DiskCounters {
    /// Number of changes that power cuts undid, wholly or in part.
    pub fn undone(&self) -> u64 {
        self.lost + self.torn
    }
}

impl fmt::Debug for SimDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SimDisk({})", self.0.lock().name)
    }
}

impl SimDisk {
    /// An empty disk. Its random choices follow from the seed.
    pub fn new(name: &str, seed: u64) -> SimDisk {
        let faults = DiskFaults {
            latency: Duration::ZERO..=Duration::ZERO,
            syncs_fail: false,
            full: false,
            operations_left: None,
            frozen: false,
        };
        let inner = Inner {
            name: name.to_owned(),
            names: Names::default(),
            rng: SmallRng::seed_from_u64(seed ^ 0xd15c),
            locked: false,
            faults,
            counters: DiskCounters::default(),
            processes: 0,
        };
        SimDisk(Arc::new(Mutex::new(inner)), None)
    }

    /// A handle for the next process. After that process has ended, the handle can no longer remove anything.
    pub fn of_process(&self) -> SimDisk {
        SimDisk(self.0.clone(), Some(self.0.lock().processes))
    }

    /// Sets how long a sync takes.
    pub fn set_latency(&self, latency: RangeInclusive<Duration>) {
        self.0.lock().faults.latency = latency;
    }

    /// Makes syncs fail, or succeed again. As on Linux, data whose sync failed never becomes durable.
    pub fn fail_syncs(&self, fail: bool) {
        self.0.lock().faults.syncs_fail = fail;
    }

    /// Makes the disk full, or frees space again.
    pub fn fill(&self, full: bool) {
        self.0.lock().faults.full = full;
    }

    /// Makes the power fail after this many operations.
    pub fn freeze_after(&self, operations: u64) {
        self.0.lock().faults.operations_left = Some(operations);
    }

    /// Has the power failed?
    pub fn frozen(&self) -> bool {
        self.0.lock().faults.frozen
    }

    /// Loses a random part of what was not synced, and restores the power. The process that used the disk must have
    /// ended.
    pub fn power_cut(&self) {
        let mut inner = self.0.lock();
        let Inner { names, rng, counters, faults, .. } = &mut *inner;
        names.cut_power(rng, counters);
        faults.operations_left = None;
        faults.frozen = false;
    }

    /// Loses all data, as if the disk were replaced. The process that used it must have ended.
    pub fn wipe(&self) {
        self.0.lock().names = Names::default();
    }

    /// The current content.
    pub fn snapshot(&self) -> DiskSnapshot {
        DiskSnapshot(self.0.lock().names.copy())
    }

    /// Replaces the content by that of a snapshot. The process that used the disk must have ended.
    pub fn restore(&self, snapshot: DiskSnapshot) {
        self.0.lock().names = snapshot.0;
    }

    /// Tells the disk that the process that used it has ended.
    pub fn release_lock(&self) {
        let mut inner = self.0.lock();
        inner.locked = false;
        inner.processes += 1;
    }

    /// Counts since the disk was created.
    pub fn counters(&self) -> DiskCounters {
        self.0.lock().counters
    }

    fn lock_inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock()
    }
}

fn no_power() -> io::Error {
    io::Error::other("the disk has lost its power")
}

impl Inner {
    /// Counts an operation that changes something. The power may fail at it.
    fn operate(&mut self) -> io::Result<()> {
        if let Some(operations_left) = &mut self.faults.operations_left {
            *operations_left = operations_left.saturating_sub(1);
            if *operations_left == 0 && !self.faults.frozen {
                self.faults.frozen = true;
                self.counters.frozen += 1;
            }
        }
        self.alive()
    }

    fn alive(&self) -> io::Result<()> {
        if self.faults.frozen { Err(no_power()) } else { Ok(()) }
    }

    /// Counts an operation that needs free space.
    fn write(&mut self) -> io::Result<()> {
        self.operate()?;
        self.counters.writes += 1;
        if self.faults.full {
            self.counters.refused += 1;
            return Err(io::Error::new(io::ErrorKind::StorageFull, "no space left on the disk"));
        }
        Ok(())
    }

    /// Counts a sync. True if it fails.
    fn sync(&mut self) -> io::Result<bool> {
        self.operate()?;
        self.counters.failed_syncs += u64::from(self.faults.syncs_fail);
        Ok(self.faults.syncs_fail)
    }

    fn latency(&mut self) -> Duration {
        let latency = self.faults.latency.clone();
        self.rng.random_range(latency)
    }
}

fn sync_failed() -> io::Error {
    io::Error::other("input/output error while syncing")
}
