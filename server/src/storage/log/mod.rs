//! The log database: entries, vote, and how far the log is committed and purged.
//!
//! A write is queued, and made visible to readers (`tail`), under one lock, so that both see the same order. One worker
//! (`writer`) takes all queued writes, writes them in one batch with one sync, updates the ack file, and only then
//! acknowledges them to openraft.
//!
//! What a restart finds after a crash:
//!
//! - Crash before the sync: RocksDB keeps the first batches, each complete. Nothing in the others was acknowledged.
//! - Crash between the sync and the ack file: the log has more than the ack file says. That is fine: to Raft it looks as if
//!   only the acknowledgement was lost.
//! - Crash between lowering the ack file and a truncation: the same.
//! - Purges and the committed index are written without a sync. If they are lost, the log is longer than needed, or openraft
//!   finds out again what is committed.
//!
//! RocksDB recovers up to the first invalid record (`PointInTime`) and drops the rest. The ack file then tells whether that
//! was an incomplete write or damage. The stricter mode `TolerateCorruptedTailRecords` would refuse sound disks: it accepts
//! only a last record that is too short, but after a power cut ext4 can also leave one of full length with zeros in it. WAL
//! files are not recycled, because a recycled file ends with old records.
//!
//! - `tail`: the bounds of the log, and its newest entries in memory.
//! - `queue`, `writer`: writing.
//! - `store`: openraft's storage traits.
//! - `open`: reading the log at the start, with all checks.
//! - `counters`: for metrics.
//! - `planted`: a planted bug.

use std::fmt;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use prost::Message;
use quorate_proto::raft::v1 as pb;
use tokio::sync::{Notify, Semaphore, oneshot, watch};

use super::Options;
use super::keys;
use super::stop_reason::{Health, StopReason, to_io};
use super::volume::{Database, Pairs};
use super::watermark::Watermark;
use crate::codec::raft as codec;
use crate::runtime::Worker;
use crate::types::{Entry, LogId, Vote};

mod counters;
mod open;
#[cfg(feature = "planted-bugs")]
mod planted;
mod queue;
mod store;
mod tail;
mod writer;

use counters::Meters;
pub use counters::{Counters, SYNC_BUCKETS_US};
pub use open::LogDamage;
pub(super) use open::{open_ack_file, open_database, start};

use queue::{Command, Queue};
use tail::Tail;

/// The log of a replica. Clones share it. Dropping the last one ends the writer.
#[derive(Clone)]
pub struct LogStore {
    shared: Arc<Shared>,
    /// Ends the writer when the last clone is dropped.
    _writer: Arc<RunningWriter>,
}

struct Shared {
    db: Box<dyn Database>,
    options: Options,
    tail: Mutex<Tail>,
    queue: Queue,
    /// Notified after each append.
    appended: Notify,
    /// Bytes that may still be queued.
    free_bytes: Arc<Semaphore>,
    /// The last log id that is durable on this disk.
    synced: Watermark,
    /// The last log id in the checkpoint of the state. Later entries must not be purged.
    checkpoint: Watermark,
    health: Health,
    meters: Meters,
}

struct RunningWriter {
    shared: Arc<Shared>,
    worker: Option<Worker>,
}

impl Drop for RunningWriter {
    fn drop(&mut self) {
        self.shared.close();
        if let Some(worker) = self.worker.take() {
            worker.join();
        }
    }
}

impl fmt::Debug for LogStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (vote, last) = self.position();
        f.debug_struct("LogStore").field("vote", &vote).field("last", &last).finish_non_exhaustive()
    }
}

impl Shared {
    fn close(&self) {
        self.queue.close();
        self.free_bytes.close();
    }

    /// The reason why the writer does not accept anything more.
    fn closed(&self) -> Arc<StopReason> {
        self.health.get().unwrap_or_else(|| Arc::new(StopReason::Closed))
    }
}

impl LogStore {
    /// Follows the last log id that is durable on this disk.
    pub fn synced(&self) -> watch::Receiver<Option<LogId>> {
        self.shared.synced.subscribe()
    }

    /// Returns once the log has another last entry than this one, durable or not.
    pub async fn grown_past(&self, last: Option<LogId>) {
        let appended = self.shared.appended.notified();
        if self.position().1 == last {
            appended.await;
        }
    }

    /// Follows the failure state of log and state machine. After the first failure the replica has to stop.
    pub fn failed(&self) -> watch::Receiver<Option<Arc<StopReason>>> {
        self.shared.health.subscribe()
    }

    /// Stops the replica for this reason, unless it has failed before.
    pub fn fail(&self, failure: StopReason) {
        self.shared.health.fail(failure);
    }

    /// Whether it has never contained a vote or an entry.
    pub fn is_empty(&self) -> bool {
        let tail = self.shared.tail.lock();
        tail.vote.is_none() && tail.last.is_none() && tail.purged.is_none()
    }

    /// The counters for metrics.
    pub fn counters(&self) -> Counters {
        self.shared.meters.read()
    }

    /// The vote, and the last log id.
    pub fn position(&self) -> (Option<Vote>, Option<LogId>) {
        let tail = self.shared.tail.lock();
        (tail.vote, tail.last)
    }

    /// Index of the first entry that is not purged.
    pub fn first_index(&self) -> u64 {
        self.shared.tail.lock().first
    }

    /// Returns once all earlier writes are synced.
    pub async fn barrier(&self) -> Result<(), Arc<StopReason>> {
        let (done, synced) = oneshot::channel();
        self.push(Command::Barrier { done })?;
        self.reply(synced).await
    }

    /// The watermark behind [`LogStore::synced`].
    pub(super) fn synced_mark(&self) -> Watermark {
        self.shared.synced.clone()
    }

    fn push(&self, command: Command) -> Result<(), Arc<StopReason>> {
        // The caller gets this error instead of a reply.
        self.shared.queue.push(command).map_err(|_command| self.shared.closed())
    }

    async fn reply(
        &self,
        done: oneshot::Receiver<Result<(), Arc<StopReason>>>,
    ) -> Result<(), Arc<StopReason>> {
        done.await.unwrap_or_else(|_gone| Err(self.shared.closed()))
    }

    /// Reads the existing entries of the range, up to `limit` bytes but at least one.
    fn read(&self, range: Range<u64>, limit: usize) -> io::Result<Vec<Entry>> {
        let tail = self.shared.tail.lock();
        let range = range.start.max(tail.first)..range.end.min(tail.end());
        if range.is_empty() {
            return Ok(Vec::new());
        }
        let cached_from = tail.cached_from().clamp(range.start, range.end);
        let cached = tail.cached(cached_from..range.end, limit);
        if cached_from == range.start {
            return Ok(cached);
        }
        // The scan starts under the lock, so that it does not see later truncations.
        let stored = self.shared.db.scan(&keys::entry(range.start));
        drop(tail);
        let stored = self.read_disk(stored, range.start..cached_from, limit);
        let (mut entries, full) = stored.map_err(io::Error::other)?;
        if !full {
            entries.extend(cached);
        }
        Ok(entries)
    }

    /// Reads all entries of the range from the disk, up to `limit` bytes. Also returns whether the limit was reached.
    fn read_disk(
        &self,
        mut stored: Pairs<'_>,
        range: Range<u64>,
        limit: usize,
    ) -> Result<(Vec<Entry>, bool), LogDamage> {
        self.shared.meters.read_disk();
        let mut entries = Vec::new();
        let mut bytes = 0;
        for index in range {
            if bytes >= limit {
                return Ok((entries, true));
            }
            let (key, value) = stored.next().ok_or(LogDamage::Missing { index })??;
            if keys::entry_index(&key) != Some(index) {
                return Err(LogDamage::Missing { index });
            }
            bytes += value.len();
            entries.push(decode(index, value)?);
        }
        Ok((entries, false))
    }
}

/// Decodes a stored entry, and checks its index.
fn decode(index: u64, value: Box<[u8]>) -> Result<Entry, LogDamage> {
    let message = pb::Entry::decode(bytes::Bytes::from(value))
        .map_err(|source| LogDamage::Undecodable { index, source })?;
    let entry =
        codec::parse_entry(message).map_err(|source| LogDamage::Malformed { index, source })?;
    if entry.log_id.index != index {
        return Err(LogDamage::Misplaced { index, found: entry.log_id });
    }
    Ok(entry)
}

/// The failure as an error for openraft.
fn io_error(failure: Arc<StopReason>) -> io::Error {
    to_io(failure)
}
