//! Wakes a replica as seldom as possible: waking costs far more than a heartbeat or a small call.
//!
//! openraft looks at its timers five times for each heartbeat. Here these ticks are switched on only while an election
//! could be due, and the leader's heartbeats have their own timer. Calls that are in no hurry wait for that timer too.

use std::time::Duration;

use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::Fatal;

use crate::raft::replica::Replica;
use crate::runtime::Runtime;
use crate::settings::Settings;
use crate::types::{Moment, TypeConfig};

/// Longest wait of a call for others, even if heartbeats are rarer.
const MAX_WAIT: Duration = Duration::from_millis(50);

/// The moments at which a replica wakes.
#[derive(Debug)]
pub struct Pulse<RT: Runtime> {
    first: Moment<RT>,
    heartbeat: Duration,
    election_min: Duration,
    election_max: Duration,
}

impl<RT: Runtime> Clone for Pulse<RT> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<RT: Runtime> Copy for Pulse<RT> {}

impl<RT: Runtime> Pulse<RT> {
    pub(in crate::raft) fn new(settings: &Settings) -> Pulse<RT> {
        let [heartbeat, election_min] =
            [settings.heartbeat_ms, settings.election_min_ms].map(Duration::from_millis);
        Pulse {
            first: Moment::<RT>::now(),
            heartbeat,
            election_min,
            election_max: settings.election_max(),
        }
    }

    fn next(&self, every: Duration) -> Moment<RT> {
        let now = Moment::<RT>::now();
        let past =
            now.saturating_duration_since(self.first).as_nanos().checked_rem(every.as_nanos());
        now + (every - Duration::from_nanos_u128(past.unwrap_or(0)))
    }

    /// For how long after a heartbeat a follower starts no election, if that many others have a lower id.
    ///
    /// openraft starts one after `election_max` and a random timeout. Busy followers take so long to vote that two often
    /// stand at once, and neither wins. So the first gets all of that time, and the others follow one by one.
    fn patience(&self, ahead: usize) -> Duration {
        match ahead {
            0 => self.election_min,
            _ => 2 * self.election_max + self.election_min.mul_f64(ahead as f64 / 2.0),
        }
    }

    /// Waits for the next beat, unless the call has little time. Calls that go on together share one write to the leader,
    /// and there one round of heartbeats.
    pub async fn gather(&self, deadline: Moment<RT>) {
        let beat = self.next(self.heartbeat.min(MAX_WAIT));
        if beat + 10 * MAX_WAIT < deadline {
            RT::sleep_until(beat).await;
        }
    }
}

/// Runs until Raft stops.
pub async fn run<RT: Runtime>(replica: Replica<RT>) -> Result<(), Fatal<TypeConfig<RT>>> {
    let Replica { raft, pulse, identity, .. } = &replica;
    let (mut role, mut ticks) = (raft.server_metrics(), true);
    loop {
        let (leads, leader) = {
            let now = role.borrow_and_update();
            (now.state.is_leader(), now.current_leader)
        };
        let quiet_until = if leads {
            raft.trigger().heartbeat().await?;
            Some(pulse.next(pulse.heartbeat))
        } else {
            // openraft counts the time until an election from the same moment.
            let heard = raft.with_raft_state(|state| state.vote_last_modified()).await?;
            let follows = leader.is_some_and(|leader| leader != identity.id);
            let ahead =
                raft.voter_ids().filter(|id| *id < identity.id && Some(*id) != leader).count();
            heard
                .map(|heard| heard + pulse.patience(ahead))
                .filter(|due| follows && *due > Moment::<RT>::now())
        };
        if ticks != quiet_until.is_none() {
            ticks = !ticks;
            raft.runtime_config().tick(ticks);
        }
        let until = quiet_until.unwrap_or_else(|| pulse.next(pulse.election_min));
        if let Ok(Err(_stopped)) = RT::timeout_at(until, role.changed()).await {
            return Ok(());
        }
    }
}
