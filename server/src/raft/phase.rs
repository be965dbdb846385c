//! The phase that a replica is in: one answer for its status, its health, its metrics and the calls that it refuses.

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver as _;

use super::replica::Replica;
use crate::runtime::Runtime;

/// The phases in which a replica can be, in the order of its life.
#[derive(Clone, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum Phase {
    /// It belongs to no cluster, and its peers have none that it could join.
    #[strum(serialize = "unborn")]
    Uninitialized,
    /// It does not take part yet; the text says what it waits for.
    Joining(String),
    /// It receives the log, but has no vote.
    Learner,
    /// It has a vote, and follows the leader if there is one.
    Follower,
    /// It asks for votes.
    Candidate,
    /// It leads, and a majority has answered it lately.
    Leader,
    /// It was elected, but no majority has answered it lately.
    Isolated,
    /// Replicas hold different states and no majority agrees, so this one may be wrong.
    Disputed,
    /// Raft has stopped for this reason, and the process is about to end.
    Stopped(String),
}

impl Phase {
    /// The fixed word for it in `GetStatus` and `quoratectl cluster status`.
    pub fn role(&self) -> &'static str {
        self.into()
    }
}

impl<RT: Runtime> Replica<RT> {
    /// The phase that this replica is in now.
    pub fn phase(&self) -> Phase {
        let metrics = self.raft.metrics().borrow_watched().clone();
        if let Err(fatal) = metrics.running_state {
            return Phase::Stopped(fatal.to_string());
        }
        // `joining` is looked at once a second: a replica that has become a member since waits for nothing. A sole
        // voter is always a member, and waits all the same until its peers have answered.
        let is_member = self.is_settled() && self.sole_voter.is_none();
        if let Some(waits_for) = self.joining.waits_for().filter(|_| !is_member) {
            return Phase::Joining(match self.failed_lookups() {
                Some(failed) => format!("{waits_for}. Check DNS: {failed}"),
                None => waits_for,
            });
        }
        if self.identity.cluster_id().is_empty() {
            return Phase::Uninitialized;
        }
        if self.disk.is_disputed() {
            return Phase::Disputed;
        }
        if let Some(failed) = self.failed_lookups()
            && metrics.state != ServerState::Leader
            && !self.can_look_up_majority()
        {
            return Phase::Joining(format!(
                "DNS, without which it cannot reach a majority: {failed}. Repair DNS, or restart this replica with IP \
                 addresses in --peer and --advertise"
            ));
        }
        match metrics.state {
            ServerState::Learner => Phase::Learner,
            ServerState::Follower => Phase::Follower,
            ServerState::Candidate => Phase::Candidate,
            ServerState::Leader if self.has_majority() => Phase::Leader,
            ServerState::Leader => Phase::Isolated,
            ServerState::Shutdown => Phase::Stopped("it was shut down".to_owned()),
        }
    }

    /// The failed DNS lookups that keep this replica from reaching others, as text.
    fn failed_lookups(&self) -> Option<String> {
        let failed: Vec<String> = self.peers.failed_lookups().into_values().collect();
        (!failed.is_empty()).then(|| failed.join("; "))
    }

    /// Whether the voters are a majority without those that a failed DNS lookup hides.
    fn can_look_up_majority(&self) -> bool {
        let (membership, failed) = (self.membership(), self.peers.failed_lookups());
        let voters = || membership.voter_ids().filter_map(|id| membership.get_node(&id));
        2 * voters().filter(|voter| !failed.contains_key(&voter.name)).count() > voters().count()
    }
}
