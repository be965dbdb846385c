//! Why a replica had to stop in order to protect its data.
//!
//! Only the first reason is kept, because later failures are consequences of it. Failed writes are not retried: after a
//! failed fsync the kernel may drop the data and report success the next time.

use std::io;
use std::sync::Arc;

use tokio::sync::{oneshot, watch};

use super::state::LoadError;
use super::volume::DatabaseError;
use crate::codec::batch::BatchError;
use crate::types::Durable;
use crate::types::LogId;

/// What went wrong, and what the operator has to do.
#[derive(Debug, thiserror::Error)]
pub enum StopReason {
    /// The log could not be written or synced.
    #[error(
        "cannot write the log ({error}). This replica has stopped; {remedy}",
        error = .0, remedy = remedy(.0)
    )]
    Log(#[source] DatabaseError),
    /// The ack file could not be written or synced.
    #[error(
        "cannot write the file `acknowledged` ({0}). This replica has stopped; free space on the disk or replace it, then \
         start the replica again"
    )]
    Acknowledged(#[source] io::Error),
    /// A checkpoint could not be written.
    #[error(
        "cannot write a checkpoint of the state ({error}). This replica has stopped; {remedy}",
        error = .0, remedy = remedy(.0)
    )]
    Checkpoint(#[source] DatabaseError),
    /// A folder of the state could not be created or changed.
    #[error(
        "cannot write to the folder of the state ({0}). This replica has stopped; free space on the disk or replace it, \
         then start the replica again"
    )]
    Folder(#[source] io::Error),
    /// A snapshot could not be loaded for installation.
    #[error(
        "cannot load the snapshot ({0}). The old state is kept; start the replica again, and it will get another snapshot"
    )]
    Snapshot(#[source] Box<LoadError>),
    /// This build cannot apply an entry.
    #[error(
        "cannot apply log entry {index} ({source}), and must not skip it. Start a newer build of this replica"
    )]
    Apply {
        /// Log index of the entry.
        index: u64,
        /// The reason.
        #[source]
        source: BatchError,
    },
    /// openraft wanted to apply an entry that does not follow the last applied one.
    #[error(
        "tried to apply log entry {index}, but the next one is {expected}. This is a bug; please report it. The entry was \
         not applied; start the replica again"
    )]
    OutOfOrder {
        /// Index of the entry.
        index: u64,
        /// Index after that of the last applied entry.
        expected: u64,
    },
    /// openraft wanted to purge entries that the state on disk still lacks.
    #[error(
        "tried to purge the log up to {upto} although the checkpoint is only at {checkpoint:?}. This is a bug; please \
         report it. Nothing was purged; start the replica again"
    )]
    PurgeAboveCheckpoint {
        /// Last entry to be purged.
        upto: LogId,
        /// Last entry in the checkpoint.
        checkpoint: Option<LogId>,
    },
    /// openraft appended entries that do not follow the last one.
    #[error(
        "tried to write log entry {index} after {last:?}, which leaves a gap. This is a bug; please report it. Nothing was \
         written; start the replica again"
    )]
    Hole {
        /// Index of the entry.
        index: u64,
        /// Last entry of the log.
        last: Option<LogId>,
    },
    /// The leader wants to truncate committed entries. It, or a replica that voted for it, runs on an old copy of its disk.
    #[error(
        "the leader's log lacks entries after {after:?}, but entries up to {committed:?} are committed. Another replica \
         runs on an old copy of its disk. Nothing was deleted here. Stop all replicas, keep the disk of this one, and find \
         out which disk was restored from a copy"
    )]
    TruncateBelowCommitted {
        /// Last entry that would remain.
        after: Option<LogId>,
        /// Last entry that is known to be committed.
        committed: Option<LogId>,
    },
    /// This replica is no longer a member.
    #[error(
        "this replica was removed from the cluster. If you start it again, it sets its data aside and asks to join as a \
         new replica"
    )]
    Removed,
    /// Its cluster is lost or was replaced. The program starts again by itself.
    #[error(
        "the cluster of this replica is lost or was replaced. It starts again, and sets its data aside"
    )]
    ClusterLost,
    /// Other replicas have committed entries that can only have come from this one, and its disk lacks them.
    #[error(
        "other replicas have committed entries that this disk lacks: it is an older copy of the volume. If a majority of \
         the other voters runs, wipe the data folder and start the replica again; it will rejoin on its own. If not, wipe \
         nothing, and see `quorate-server recover --help`"
    )]
    OldCopy,
    /// This replica has acknowledged more than its disk has.
    #[error(
        "this replica's disk has {held}, but it had acknowledged {seen}: an older copy of the volume, or an older snapshot \
         of the machine, was restored. If a majority of the other voters runs, wipe the data folder and start the replica \
         again; it will rejoin on its own. If not, wipe nothing, and see `quorate-server recover --help`"
    )]
    Older {
        /// What it had acknowledged.
        seen: Durable,
        /// What its disk has.
        held: Durable,
    },
    /// A majority of the replicas has another state.
    #[error(
        "this replica's state differs from the majority's at log index {index} (bad memory, bad disk, or a different \
         build). It has stopped serving. Wipe its data folder and start it again; it will rejoin on its own"
    )]
    Diverged {
        /// Log index at which the states were compared.
        index: u64,
    },
    /// The storage was closed, or one of its threads has ended.
    #[error("the storage is closed")]
    Closed,
}

/// What helps against a database error: a damaged disk has to be wiped, a full or failing one needs space or a replacement.
fn remedy(error: &DatabaseError) -> &'static str {
    if error.is_damage() {
        "its data is damaged: wipe the data folder and start the replica again; it will rejoin on its own"
    } else {
        "free space on the disk or replace it, then start the replica again"
    }
}

/// The reason why the storage has stopped, if it has. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct Health(Arc<watch::Sender<Option<Arc<StopReason>>>>);

impl Health {
    pub(super) fn new() -> Health {
        Health(Arc::new(watch::Sender::new(None)))
    }

    /// Records a failure, unless there was one before. Returns the first one.
    pub(super) fn fail(&self, failure: StopReason) -> Arc<StopReason> {
        let failure = Arc::new(failure);
        self.0.send_if_modified(|first| {
            if first.is_some() {
                return false;
            }
            match *failure {
                StopReason::Removed | StopReason::ClusterLost => {
                    tracing::warn!(%failure, "this replica has to stop")
                }
                _ => tracing::error!(%failure, "this replica has to stop"),
            }
            *first = Some(failure.clone());
            true
        });
        self.get().unwrap_or(failure)
    }

    pub(super) fn get(&self) -> Option<Arc<StopReason>> {
        self.0.borrow().clone()
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<Option<Arc<StopReason>>> {
        self.0.subscribe()
    }
}

/// Sends a result to the caller, who may have given up.
pub(super) fn reply<T>(caller: oneshot::Sender<T>, result: T) {
    if caller.send(result).is_err() {
        tracing::debug!("the caller of a storage operation has given up");
    }
}

/// The reason as an error for openraft.
pub(super) fn to_io(failure: Arc<StopReason>) -> io::Error {
    io::Error::other(failure)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_remedy_depends_on_the_kind_of_error() {
        let failure = |kind| StopReason::Log(DatabaseError(io::Error::from(kind))).to_string();
        let damaged = failure(io::ErrorKind::InvalidData);
        assert!(damaged.contains("wipe the data folder"), "{damaged}");
        let full = failure(io::ErrorKind::Other);
        assert!(full.contains("free space on the disk"), "{full}");
    }
}
