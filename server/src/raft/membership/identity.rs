//! The identity of this replica, and which messages are addressed to it
//! (docs/develop/replication.md#identity).

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use parking_lot::RwLock;
use quorate_proto::raft::v1::Envelope;

/// Most replicas that are shut out. A later one takes the place of the first.
const MAX_SHUT_OUT: usize = 64;

/// Id, name, address and cluster of this replica.
///
/// **Invariant:** the cluster id and the replicas that are shut out are those in the identity file on the disk.
#[derive(Debug)]
pub struct Identity {
    /// Raft node id, drawn at random when the disk was first used.
    pub id: u64,
    /// Name, such as `quorate-1`.
    pub name: String,
    /// Address at which peers and clients reach it.
    pub address: String,
    cluster_id: RwLock<String>,
    /// The cluster id must not change any more. Set only while that is locked.
    is_pinned: AtomicBool,
    shut_out: RwLock<Vec<u64>>,
    /// See [`Identity::may_be_old`].
    may_be_old: AtomicBool,
}

/// A message that is not for this replica.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Misdirected {
    /// It is for another cluster, or this replica belongs to none yet.
    #[error("this replica belongs to cluster {own:?}, but the message is for {given:?}")]
    Cluster {
        /// Cluster id of this replica; empty if it has none.
        own: String,
        /// Cluster id in the message.
        given: String,
    },
    /// It is for another replica of this cluster.
    #[error("this replica has id {own}, but the message is for {given}")]
    Target {
        /// Raft id of this replica.
        own: u64,
        /// Raft id in the message.
        given: u64,
    },
    /// Its sender may have the log of a time that the cluster has lost.
    #[error("replica {0} was away when the cluster went back in time, and has to join again")]
    ShutOut(u64),
    /// It has no address at all.
    #[error("the message has no envelope")]
    Unaddressed,
}

impl Identity {
    /// `cluster_id` is empty as long as the replica belongs to no cluster.
    pub fn new(id: u64, name: String, address: String, cluster_id: String) -> Identity {
        Identity {
            id,
            name,
            address,
            cluster_id: RwLock::new(cluster_id),
            is_pinned: AtomicBool::new(false),
            shut_out: RwLock::default(),
            may_be_old: AtomicBool::new(true),
        }
    }

    /// The same identity, with the replicas that its disk has shut out.
    pub(crate) fn with_shut_out(self, ids: Vec<u64>) -> Identity {
        Identity { shut_out: RwLock::new(ids), ..self }
    }

    /// Whether this replica exchanges no messages with that one.
    pub(crate) fn is_shut_out(&self, id: u64) -> bool {
        self.shut_out.read().contains(&id)
    }

    /// Shuts out more replicas, after `persist` has written the whole list to the disk.
    pub(crate) fn shut_out<E>(
        &self,
        ids: &[u64],
        persist: impl FnOnce(&[u64]) -> Result<(), E>,
    ) -> Result<(), E> {
        let is_new = |id: &u64| *id != self.id && !self.is_shut_out(*id);
        let new = Vec::from_iter(ids.iter().copied().take(MAX_SHUT_OUT).filter(is_new));
        if new.is_empty() {
            return Ok(());
        }
        let mut own = self.shut_out.write();
        let mut all = [&own[..], &new].concat();
        all.drain(..all.len().saturating_sub(MAX_SHUT_OUT));
        persist(&all)?;
        tracing::warn!(ids = ?new, "these replicas were away when the cluster went back in time. They will join again with empty disks");
        *own = all;
        Ok(())
    }

    /// Id of its cluster; empty if it belongs to none yet.
    pub fn cluster_id(&self) -> String {
        self.cluster_id.read().clone()
    }

    /// Changes the cluster id from `replaces` to `cluster_id`, after `persist` has written it to the disk. Repeating a
    /// change is fine. Returns false, and changes nothing, if the present id is neither of the two.
    pub fn adopt<E>(
        &self,
        replaces: &str,
        cluster_id: &str,
        persist: impl FnOnce() -> Result<(), E>,
    ) -> Result<bool, E> {
        let mut own = self.cluster_id.write();
        if *own != cluster_id && (*own != replaces || self.is_pinned.load(Relaxed)) {
            return Ok(false);
        }
        persist()?;
        cluster_id.clone_into(&mut own);
        Ok(true)
    }

    /// Keeps the cluster id from changing again, if it is this one. Returns whether it is.
    pub(crate) fn pin(&self, cluster_id: &str) -> bool {
        let own = self.cluster_id.write();
        self.is_pinned.fetch_or(*own == cluster_id, Relaxed);
        *own == cluster_id
    }

    /// Whether its cluster may have started from old copies of the disks, or in place of an earlier cluster. That holds from the
    /// start of the process until the agents have reported to this replica, or it follows a leader that has no such doubt.
    pub fn may_be_old(&self) -> bool {
        self.may_be_old.load(Relaxed)
    }

    /// Ends that doubt.
    pub(crate) fn confirm(&self) {
        self.may_be_old.store(false, Relaxed);
    }

    /// The envelope of a message to that replica.
    pub fn envelope(&self, target: u64) -> Envelope {
        let shut_out = self.shut_out.read().clone();
        Envelope {
            cluster_id: self.cluster_id(),
            source: self.id,
            target,
            shut_out,
            may_be_old: self.may_be_old(),
        }
    }

    /// Checks that a message is for this replica. Any sender will do that is not shut out: Raft decides about it by
    /// comparing logs, by its lease and by pre-votes.
    pub fn accept(&self, envelope: Option<&Envelope>) -> Result<(), Misdirected> {
        let envelope = envelope.ok_or(Misdirected::Unaddressed)?;
        let own = self.cluster_id.read();
        if own.is_empty() || *own != envelope.cluster_id {
            return Err(Misdirected::Cluster {
                own: own.clone(),
                given: envelope.cluster_id.chars().take(100).collect(),
            });
        }
        if envelope.target != self.id {
            return Err(Misdirected::Target { own: self.id, given: envelope.target });
        }
        if self.is_shut_out(envelope.source) {
            return Err(Misdirected::ShutOut(envelope.source));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_messages_to_this_replica_of_this_cluster_are_accepted() {
        let us = Identity::new(7, "quorate-0".into(), "a:1".into(), String::new());
        let to = |cluster_id: &str, target| Envelope {
            may_be_old: false,
            cluster_id: cluster_id.into(),
            source: 1,
            target,
            shut_out: Vec::new(),
        };
        assert!(matches!(us.accept(Some(&to("", 7))), Err(Misdirected::Cluster { .. })));
        assert_eq!(us.adopt("", "c1", || Ok::<(), ()>(())), Ok(true));
        assert_eq!(us.accept(Some(&to("c1", 7))), Ok(()));
        assert!(matches!(us.accept(Some(&to("c2", 7))), Err(Misdirected::Cluster { .. })));
        assert!(matches!(us.accept(Some(&to("c1", 8))), Err(Misdirected::Target { .. })));
        assert_eq!(us.accept(None), Err(Misdirected::Unaddressed));
        assert_eq!(us.shut_out(&[1], |_| Err("disk full")), Err("disk full"));
        assert_eq!(us.accept(Some(&to("c1", 7))), Ok(()));
        assert_eq!(us.shut_out(&[1, 7], |_| Ok::<(), ()>(())), Ok(()));
        assert_eq!(us.accept(Some(&to("c1", 7))), Err(Misdirected::ShutOut(1)));
        assert_eq!(us.envelope(2).shut_out, [1]);
    }

    #[test]
    fn the_second_of_two_concurrent_initializations_is_refused() {
        let us = Identity::new(7, "quorate-0".into(), "a:1".into(), String::new());
        let persist = || Ok::<(), ()>(());
        assert_eq!(us.adopt("", "c1", persist), Ok(true));
        assert_eq!(us.adopt("", "c2", persist), Ok(false));
        assert_eq!(us.adopt("", "c1", persist), Ok(true));
        assert_eq!(us.adopt("c1", "c2", || Err("disk full")), Err("disk full"));
        assert_eq!(us.cluster_id(), "c1");
        assert!(!us.pin("c2") && us.pin("c1"));
        assert_eq!(us.adopt("c1", "c2", persist), Ok(false));
    }
}
