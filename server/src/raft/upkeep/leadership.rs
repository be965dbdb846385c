//! What happens when a leader is elected: the cluster clock starts to run, and the log says who leads.

use std::time::Duration;

use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver as _;
use parking_lot::Mutex;

use crate::raft::replica::{Leading, Replica};
use crate::runtime::Runtime;
use crate::types::Moment;

/// The last election that a replica has seen, if any.
pub(crate) type Elections<RT> = Mutex<Option<Election<RT>>>;

pub(crate) struct Election<RT: Runtime> {
    term: u64,
    at: Moment<RT>,
    /// Number of elections that the replica saw before this one.
    earlier: u64,
}

/// How long a replica has led.
#[derive(Clone, Copy, Debug)]
pub struct Tenure {
    /// The term in which it leads.
    pub term: u64,
    /// Time since its election.
    pub elapsed: Duration,
}

impl<RT: Runtime> Replica<RT> {
    /// Number of new leaders that this replica has seen after the first.
    pub fn leader_changes(&self) -> u64 {
        self.elections.lock().as_ref().map_or(0, |last| last.earlier)
    }

    /// How long the present leader has led.
    pub fn tenure(&self) -> Tenure {
        let term = self.term();
        let last = self.elections.lock();
        let elapsed = last.as_ref().filter(|last| last.term == term).map(|last| last.at.elapsed());
        Tenure { term, elapsed: elapsed.unwrap_or_default() }
    }
}

/// Reacts to each new leader for as long as the replica runs.
pub async fn run<RT: Runtime>(replica: Replica<RT>) {
    let mut raft = replica.raft.metrics();
    let mut logged = (0, String::new());
    while raft.changed().await.is_ok() {
        let (term, vote, state, applied) = {
            let now = raft.borrow_watched();
            (now.current_term, now.vote, now.state, now.last_applied)
        };
        // Reading the clock starts it, if this replica has just become the leader. Left to the first write, it would
        // start too late: the cool-down of released addresses would not progress while nobody writes.
        replica.cluster_time();
        let leader = match replica.leading() {
            Leading::Here if state.is_leader() => replica.identity.name.clone(),
            Leading::There(member) => member.name,
            // After a restart the disk may still name this replica as the leader.
            Leading::Here | Leading::Unknown => continue,
        };
        let now = (term, leader);
        if now != logged {
            tracing::info!(term, leader = now.1, "new leader");
            logged = now;
            let mut last = replica.elections.lock();
            let earlier = last.as_ref().map_or(0, |last| last.earlier + 1);
            *last = Some(Election { term, at: Moment::<RT>::now(), earlier });
        }
        // The clock is set for good once an entry of this term is applied. The full metrics change with every message.
        if applied.is_some_and(|applied| applied.leader_id.term == term) {
            drop(
                replica
                    .raft
                    .server_metrics()
                    .wait_until(|now| (now.vote, now.state) != (vote, state))
                    .await,
            );
        }
    }
}
