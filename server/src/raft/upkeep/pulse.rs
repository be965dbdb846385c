//! Wakes a replica as seldom as possible: waking costs far more than a heartbeat or a small call.
//!
//! The leader's heartbeats are sent from here, so that an idle leader can send fewer. openraft's election timer runs only
//! once it is this follower's turn to stand. Calls that are in no hurry wait for each other.

use std::sync::Arc;
use std::time::Duration;

use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::Fatal;
use parking_lot::Mutex;

use crate::raft::replica::Replica;
use crate::runtime::Runtime;
use crate::settings::Settings;
use crate::types::{Moment, TypeConfig};

/// Longest wait of a call for others. It can wait on a follower and on the leader, and a client asks again after a second.
const MAX_WAIT: Duration = Duration::from_millis(200);
/// A call waits only if it has this much time left afterwards.
const LEAST_LEFT: Duration = Duration::from_millis(500);
/// A leader that writes nothing sends a heartbeat on one in this many beats. That is still at most a third of the time
/// after which a follower starts an election.
const IDLE_BEATS: u32 = 2;

/// The moments at which a replica wakes.
#[derive(Debug)]
pub struct Pulse<RT: Runtime> {
    first: Moment<RT>,
    heartbeat: Duration,
    election_min: Duration,
    election_max: Duration,
    calls: Arc<Mutex<CallRate>>,
    candidacy: Arc<Mutex<Candidacy>>,
}

/// The two conditions for starting an election. openraft has one switch for both.
#[derive(Debug)]
struct Candidacy {
    /// The replica's disk can be trusted.
    may_lead: bool,
    /// The leader has been silent for as long as this replica has to wait.
    is_due: bool,
}

impl<RT: Runtime> Replica<RT> {
    /// Allows or forbids this replica to start elections.
    pub(in crate::raft) fn set_may_lead(&self, may_lead: bool) {
        self.change_candidacy(|candidacy| candidacy.may_lead = may_lead);
    }

    fn change_candidacy(&self, change: impl FnOnce(&mut Candidacy)) {
        let mut candidacy = self.pulse.candidacy.lock();
        change(&mut candidacy);
        let (config, stands) = (self.raft.runtime_config(), candidacy.may_lead && candidacy.is_due);
        // Setting the switch wakes openraft.
        if config.is_elect_enabled() != stands {
            config.elect(stands);
        }
    }
}

/// Counts the calls that may wait, by seconds.
#[derive(Debug, Default)]
struct CallRate {
    second: u64,
    in_this_second: u32,
    in_last_second: u32,
}

impl CallRate {
    /// Counts a call, and returns the interval at which calls go on: a millisecond for each call of the last second. So
    /// calls hardly wait in a small cluster, where they would meet few others.
    fn count(&mut self, second: u64) -> Duration {
        if second > self.second {
            let in_last_second = if second == self.second + 1 { self.in_this_second } else { 0 };
            *self = CallRate { second, in_this_second: 0, in_last_second };
        }
        self.in_this_second = self.in_this_second.saturating_add(1);
        Duration::from_millis(self.in_last_second.into()).min(MAX_WAIT)
    }
}

impl<RT: Runtime> Clone for Pulse<RT> {
    fn clone(&self) -> Self {
        Pulse { calls: self.calls.clone(), candidacy: self.candidacy.clone(), ..*self }
    }
}

impl<RT: Runtime> Pulse<RT> {
    pub(in crate::raft) fn new(settings: &Settings, may_lead: bool) -> Pulse<RT> {
        let [heartbeat, election_min] =
            [settings.heartbeat_ms, settings.election_min_ms].map(Duration::from_millis);
        Pulse {
            first: Moment::<RT>::now(),
            heartbeat,
            election_min,
            election_max: settings.election_max(),
            calls: Arc::default(),
            candidacy: Arc::new(Mutex::new(Candidacy { may_lead, is_due: true })),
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

    /// Waits for other calls, unless this one has little time. Calls that go on together share one write to the leader, one
    /// round of heartbeats, and the processor's caches.
    pub async fn gather(&self, deadline: Moment<RT>) {
        let every = self.calls.lock().count(self.first.elapsed().as_secs());
        let beat = self.next(every);
        if !every.is_zero() && beat + LEAST_LEFT < deadline {
            RT::sleep_until(beat).await;
        }
    }
}

/// Runs until Raft stops.
pub async fn run<RT: Runtime>(replica: Replica<RT>) -> Result<(), Fatal<TypeConfig<RT>>> {
    let Replica { raft, pulse, identity, .. } = &replica;
    let (mut role, mut written) = (raft.server_metrics(), None);
    loop {
        let (leads, leader) = {
            let now = role.borrow_and_update();
            (now.state.is_leader(), now.current_leader)
        };
        let quiet_until = if leads {
            raft.trigger().heartbeat().await?;
            let last = replica.log.position().1;
            let is_idle = std::mem::replace(&mut written, last) == last;
            Some(pulse.next(if is_idle { IDLE_BEATS * pulse.heartbeat } else { pulse.heartbeat }))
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
        // A leader stands again only if it has handed over, and its successor has not taken the lead.
        replica.change_candidacy(|candidacy| candidacy.is_due = leads || quiet_until.is_none());
        let until = quiet_until.unwrap_or_else(|| pulse.next(pulse.election_min));
        if let Ok(Err(_stopped)) = RT::timeout_at(until, role.changed()).await {
            return Ok(());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_wait_longer_the_more_there_were_in_the_last_second() {
        let mut rate = CallRate::default();
        let mut waits = |second, calls| {
            let waits = Vec::from_iter((0..calls).map(|_| rate.count(second).as_millis()));
            assert!(waits.iter().all(|wait| *wait == waits[0]), "{waits:?}");
            waits[0]
        };
        assert_eq!([waits(0, 7), waits(1, 600), waits(2, 600), waits(4, 1)], [0, 7, 200, 0]);
    }
}
