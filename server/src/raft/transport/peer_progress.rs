//! How far the log of each other replica is known to be durable.
//!
//! An older copy of a disk passes every local check. Only the other replicas know that the disk once had more
//! (docs/develop/replication.md#whether-a-disk-can-be-trusted). This knowledge is kept in memory, so it is lost when
//! all of them restart. Then only Raft's comparison of logs and the comparison of digests remain.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use crate::types::{Durable, LogId};

/// Most replicas that are remembered. A replica gets a new id only with a new disk, so there are few.
const MAX_REPLICAS: usize = 256;

/// What other replicas have acknowledged. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct PeerProgress(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    replicas: Mutex<BTreeMap<u64, Durable>>,
    /// The last snapshot that each has accepted.
    snapshots: Mutex<BTreeMap<u64, Durable>>,
    appends: AtomicU64,
}

fn raise(all: &Mutex<BTreeMap<u64, Durable>>, id: u64, acknowledged: Durable) {
    let mut all = all.lock();
    if let Some(known) = all.get_mut(&id) {
        *known = acknowledged.max(*known);
    } else if all.len() < MAX_REPLICAS {
        all.insert(id, acknowledged);
    }
}

impl PeerProgress {
    /// Records what a replica has acknowledged: a vote of that term, and the log up to `last`.
    pub fn note(&self, id: u64, term: u64, last: Option<LogId>) {
        raise(&self.0.replicas, id, Durable { term, last });
    }

    /// Records that a replica has accepted a snapshot up to `last` in that term. That counts as acknowledged only after
    /// a [conflict](PeerProgress::note_conflict). A replica accepts a repeated snapshot while it still installs the first,
    /// and would stop if the leader claimed that it had the entries already.
    pub(super) fn note_snapshot(&self, id: u64, term: u64, last: Option<LogId>) {
        raise(&self.0.snapshots, id, Durable { term, last });
    }

    /// Records that a replica lacks the entry at `index`. If it has acknowledged that entry in this term, returns the last
    /// one that it has acknowledged.
    pub(super) fn note_conflict(&self, id: u64, term: u64, index: u64) -> Option<LogId> {
        let covering = |known: Option<Durable>| {
            known.filter(|known| known.term == term)?.last.filter(|last| last.index >= index)
        };
        let snapshot = self.0.snapshots.lock().get(&id).copied();
        if let Some(last) = covering(snapshot) {
            self.note(id, term, Some(last));
        }
        covering(self.of(id))
    }

    /// The most that the replica with that id has acknowledged.
    pub fn of(&self, id: u64) -> Option<Durable> {
        self.0.replicas.lock().get(&id).copied()
    }

    /// Counts an append request that this replica received from a leader.
    pub fn count_append(&self) {
        self.0.appends.fetch_add(1, Ordering::Relaxed);
    }

    /// Number of append requests that this replica received.
    pub fn appends(&self) -> u64 {
        self.0.appends.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Vote;

    fn id(term: u64, index: u64) -> Option<LogId> {
        Some(LogId::new_term_index(term, index))
    }

    #[test]
    fn a_disk_holds_less_if_its_vote_is_older_or_of_the_same_term_with_a_shorter_log() {
        let seen = PeerProgress::default();
        assert_eq!(seen.of(7), None);
        seen.note(7, 3, id(3, 50));
        seen.note(7, 3, id(2, 40));
        seen.note(7, 2, id(2, 60));
        let known = seen.of(7).unwrap();
        assert_eq!(known, Durable { term: 3, last: id(3, 50) });
        let vote = |term| Some(Vote::new(term, 1));
        assert!(known > Durable::of(None, None));
        assert!(known > Durable::of(vote(2), id(2, 90)), "a vote was given that it lacks");
        assert!(known > Durable::of(vote(3), id(3, 49)));
        assert!(known <= Durable::of(vote(3), id(3, 50)));
        assert!(known <= Durable::of(vote(4), id(2, 10)), "a later leader may have cut it off");
    }

    #[test]
    fn a_snapshot_counts_as_acknowledged_once_the_replica_denies_it() {
        let seen = PeerProgress::default();
        seen.note_snapshot(7, 3, id(2, 50));
        assert_eq!(seen.note_conflict(7, 3, 51), None, "after the snapshot");
        assert_eq!(seen.note_conflict(7, 4, 50), None, "in another term");
        assert_eq!(seen.note_conflict(8, 3, 50), None, "of another replica");
        assert_eq!(seen.of(7), None);
        assert_eq!(seen.note_conflict(7, 3, 50), id(2, 50));
        assert_eq!(seen.of(7), Some(Durable { term: 3, last: id(2, 50) }));
        seen.note(7, 3, id(3, 60));
        assert_eq!(seen.note_conflict(7, 3, 55), id(3, 60));
    }

    #[test]
    fn the_number_of_replicas_is_limited() {
        let progress = PeerProgress::default();
        for replica in 0..10 * MAX_REPLICAS as u64 {
            progress.note(replica, 1, None);
            progress.note_snapshot(replica, 1, None);
        }
        assert_eq!(progress.0.snapshots.lock().len(), MAX_REPLICAS);
        assert_eq!(progress.0.replicas.lock().len(), MAX_REPLICAS);
    }
}
