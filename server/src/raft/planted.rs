//! What the planted bugs of this folder do.

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use quorate_state::types::Revision;
use quorate_state::{At, Outcome, State};

use super::batcher::{self, Queue};
use crate::codec::batch;
use crate::runtime::Runtime;
use crate::storage::StateMachine;
use crate::types::{Applied, Batch};

/// `ReusesNodeId`: an id that stays the same after a lost disk.
pub(super) fn id_of(name: &str) -> u64 {
    name.bytes().fold(7, |id, byte| id % (1 << 48) * 131 + u64::from(byte))
}

/// `AcknowledgesBeforeCommit`: the leader applies each entry to a state of its own, and answers from it before a majority
/// has the entry.
pub(super) async fn answer_early<RT: Runtime>(mut queue: Queue<RT>) {
    let mut in_flight = FuturesUnordered::new();
    let mut belief: Option<Belief> = None;
    while let Some((term, entry, replies)) = queue.next_entry(&mut in_flight).await {
        let kept = belief.take().filter(|kept| kept.term == term && !in_flight.is_empty());
        let mut next = kept.unwrap_or_else(|| Belief::committed(term, &queue.machine));
        let Some(applied) = next.take(&entry) else { continue };
        belief = Some(next);
        batcher::answer(applied, replies);
        in_flight.push(batcher::propose(queue.raft.clone(), entry, Vec::new()));
    }
    while in_flight.next().await.is_some() {}
}

/// The state of a leader that treats every entry of its term as committed.
struct Belief {
    term: u64,
    index: u64,
    state: State,
}

impl Belief {
    /// Starts from what this replica has applied.
    fn committed(term: u64, machine: &StateMachine) -> Belief {
        machine.read_applied(|applied, state| Belief {
            term,
            index: applied.map_or(0, |id| id.index),
            state: state.clone(),
        })
    }

    /// Applies the next entry of the log.
    fn take(&mut self, entry: &Batch) -> Option<Applied> {
        let decoded = batch::decode(&entry.0, quorate_state::VERSION).ok()?;
        self.index += 1;
        let index = self.index;
        let mut outcome = |(position, command)| -> Outcome {
            let revision = Revision { index, position };
            let at = At { revision, clock: decoded.clock, wall_ms: decoded.wall_ms };
            self.state.apply(command, at).0
        };
        let outcomes = (0..).zip(&decoded.commands).map(&mut outcome).collect();
        Some(Applied { index, outcomes })
    }
}
