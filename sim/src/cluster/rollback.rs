//! Replicas that go back to an earlier state of their disk, and the operator who wipes such a disk.
//!
//! A virtual machine can be put back to a snapshot that includes its memory. A running process cannot be copied here,
//! so a new one starts from the disk of the snapshot. It would ask the other replicas whether its disk is up to date,
//! which the original process had done long ago: it gets the answers of that time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_proto::raft::v1::raft_client::RaftClient;
use quorate_proto::raft::v1::{ConsultRequest, ConsultResponse};
use quorate_server::types::Durable;

use super::operator::timed;
use super::{Cluster, Crash};
use crate::disk::DiskSnapshot;
use crate::runtime::world;

/// Time between two checks whether a replica has recovered.
const CHECK: Duration = Duration::from_millis(20);
/// Deadline of a question to another replica.
const PATIENCE: Duration = Duration::from_millis(500);

/// A snapshot of a replica.
#[derive(Debug)]
pub struct ReplicaSnapshot {
    disk: DiskSnapshot,
    durable: Durable,
    answers: Option<ConsultAnswers>,
}

/// Answers of the other replicas to questions about a disk, by their address.
pub(super) type ConsultAnswers = Arc<BTreeMap<String, ConsultResponse>>;

impl Cluster {
    /// The vote and the last log entry that a running replica has acknowledged.
    pub fn durable(&self, seat: usize) -> Option<Durable> {
        let (vote, last) = self.replica(seat)?.log.position();
        Some(Durable::of(vote, last))
    }

    /// A snapshot of a running replica's disk.
    pub fn snapshot(&self, seat: usize) -> Option<ReplicaSnapshot> {
        let durable = self.durable(seat)?;
        Some(ReplicaSnapshot { disk: self.disk(seat).snapshot(), durable, answers: None })
    }

    /// A snapshot of a running replica's disk and of what it remembers of the others.
    pub async fn snapshot_with_memory(&self, seat: usize) -> Option<ReplicaSnapshot> {
        let identity = self.replica(seat)?.identity.clone();
        let mut answers = BTreeMap::new();
        for other in (0..self.size()).filter(|other| *other != seat) {
            let address = self.address(other);
            let wire = self.net().channel(0, &self.address(seat), &address);
            let question = ConsultRequest {
                cluster_id: identity.cluster_id(),
                id: identity.id,
                name: identity.name.clone(),
            };
            let answer = RaftClient::new(wire).consult(timed(question, PATIENCE)).await.ok()?;
            answers.insert(address, answer.into_inner());
        }
        Some(ReplicaSnapshot { answers: Some(Arc::new(answers)), ..self.snapshot(seat)? })
    }

    /// Puts a running replica back to a snapshot. False if nothing has changed since, or if its vote has.
    pub fn roll_back(&self, seat: usize, to: ReplicaSnapshot) -> bool {
        let Some(lost) = self.durable(seat) else { return false };
        if lost.term != to.durable.term || lost.last <= to.durable.last {
            return false;
        }
        self.end(&[seat], Crash::Process, Duration::ZERO);
        self.disk(seat).restore(to.disk);
        let mut state = self.0.seats[seat].state.lock();
        state.lost = Some(lost);
        state.answers = to.answers;
        true
    }

    /// Waits until a replica that was put back has caught up or asks for its disk to be wiped, but at most this long.
    pub async fn wait_until_recovered(&self, seat: usize, patience: Duration) {
        let recovered = world::until(CHECK, || self.has_recovered(seat));
        // If it takes longer, the judge finds out at the end.
        world::timeout(patience, recovered).await.unwrap_or_default();
    }

    fn has_recovered(&self, seat: usize) -> bool {
        let durable = self.durable(seat);
        let state = self.0.seats[seat].state.lock();
        state.wants_wipe || state.lost.is_none_or(|lost| durable.is_some_and(|now| now >= lost))
    }

    /// Wipes the disks of replicas that were put back and have asked for it.
    pub fn replace_old_disks(&self) {
        for seat in 0..self.size() {
            if std::mem::take(&mut self.0.seats[seat].state.lock().wants_wipe) {
                self.end(&[seat], Crash::Process, Duration::ZERO);
                self.disk(seat).wipe();
            }
            if self.has_recovered(seat) {
                self.0.seats[seat].state.lock().lost = None;
            }
        }
    }
}
