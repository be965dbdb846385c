//! How far this replica may trust its own disk.
//!
//! An older copy of the disk passes every local check, but it lacks entries that this replica has acknowledged, and
//! perhaps a vote that it gave. A replica that votes from it can elect a leader without those entries, whose addresses
//! would be assigned twice. So a replica that starts takes no part until other replicas have told it what they have.
//! `docs/develop/decisions/0012-members.md` explains which answers are enough.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use openraft::Instant as _;
use openraft::raft::VoteRequest;
use tokio::sync::watch;

use super::identity::Identity;
use super::startup_check::{self, PeerAnswers, PeerDisk};
use crate::raft::Raft;
use crate::raft::replica::Replica;
use crate::runtime::Runtime;
use crate::settings::PeerAddress;
use crate::storage::{Disk, LogStore, StopReason};
use crate::types::{Durable, LogId, Moment, StoredMembership, Vote};

/// Time between two rounds of questions.
const INTERVAL: Duration = Duration::from_millis(100);
/// Replicas that do not answer for this long count as dead. Then the answers of a majority are enough.
const SILENCE: Duration = Duration::from_secs(15);

/// How much this replica may do with the data on its disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trust {
    /// Too few other replicas have answered. It neither votes nor acknowledges anything.
    Unknown,
    /// The replicas whose answers are missing count as dead, or were replaced while this one was down. It follows and
    /// votes, but does not lead: a leader that is elected with its vote has everything that the living replicas know.
    Follower,
    /// Another replica has the log up to this entry, and this one may have acknowledged it. It follows a leader, and votes
    /// only for candidates that have the entry.
    Behind(LogId),
    /// The disk has everything that this replica ever acknowledged.
    Full,
}

/// The present [`Trust`]. Clones share it.
#[derive(Clone, Debug)]
pub struct DiskTrust(Arc<watch::Sender<Trust>>);

impl DiskTrust {
    pub(crate) fn new(trust: Trust) -> DiskTrust {
        DiskTrust(Arc::new(watch::Sender::new(trust)))
    }

    /// The present value.
    pub fn get(&self) -> Trust {
        *self.0.borrow()
    }

    /// Whether the disk has everything that this replica ever acknowledged.
    pub fn is_full(&self) -> bool {
        self.get() == Trust::Full
    }

    /// Whether this replica may acknowledge what a leader sends.
    pub fn may_follow(&self) -> bool {
        self.get() != Trust::Unknown
    }

    /// Whether this replica may vote for a candidate whose log ends with `last`.
    pub fn may_vote_for(&self, last: Option<LogId>) -> bool {
        match self.get() {
            Trust::Unknown => false,
            Trust::Follower => true,
            Trust::Behind(upto) => last >= Some(upto),
            Trust::Full => true,
        }
    }

    pub(super) fn set(&self, trust: Trust) {
        self.0.send_replace(trust);
    }
}

/// Names of the other voters. During a change of members there are two sets, and a majority of each must agree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Voters {
    others: Vec<BTreeSet<String>>,
    /// Raft ids of all voters; empty before there is a membership.
    ids: BTreeSet<u64>,
    /// Log id of the membership that they are from.
    membership: Option<LogId>,
}

impl Voters {
    /// The voters of a membership, or the configured replicas before there is one.
    pub(crate) fn new(
        identity: &Identity,
        configured: &[PeerAddress],
        stored: &StoredMembership,
    ) -> Voters {
        let membership = stored.membership();
        let name = |id: &u64| membership.get_node(id).map(|member| member.name.clone());
        let mut others: Vec<BTreeSet<String>> = membership
            .get_joint_config()
            .iter()
            .map(|voters| voters.iter().filter_map(name).collect())
            .collect();
        if others.is_empty() {
            others.push(configured.iter().map(|peer| peer.name.clone()).collect());
        }
        for names in &mut others {
            names.remove(&identity.name);
        }
        Voters { others, ids: membership.voter_ids().collect(), membership: *stored.log_id() }
    }

    /// Whether the disk is that of a voter. A replica that lost its disk has the name of a voter while it is still a learner.
    fn contains(&self, disk: &PeerDisk<'_>) -> bool {
        let is_rejoining = disk.cannot_lead && !self.ids.is_empty() && !self.ids.contains(&disk.id);
        !is_rejoining && self.others.iter().any(|names| names.contains(disk.name))
    }

    /// Voters that have not answered.
    fn silent(&self, answered: &BTreeSet<&str>) -> BTreeSet<&str> {
        let all = self.others.iter().flatten().map(String::as_str);
        all.filter(|name| !answered.contains(name)).collect()
    }

    /// Whether so many answered that every majority with this replica includes one of them: then one of them has each
    /// entry that was committed with this replica's help. If the others are `dead`, a majority is enough.
    fn are_enough(&self, answered: &BTreeSet<&str>, dead: bool) -> bool {
        self.others.iter().all(|others| {
            let voters = others.len() + 1;
            let majority = voters / 2 + 1;
            let needed = if dead { majority - 1 } else { voters - majority + 1 };
            let there = others.iter().filter(|name| answered.contains(name.as_str())).count();
            there >= needed.min(others.len())
        })
    }
}

/// The past of this replica, as its own log shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OwnLog {
    /// It holds a vote or entries.
    Used,
    /// It is empty, and the replica was chosen as a member when the cluster was initialized: the first leader may need
    /// its vote.
    Founder,
    /// It is empty, and the replica learned of the cluster from its peers: it is new, or its disk is a copy from before
    /// it was a member.
    New,
}

impl OwnLog {
    pub(crate) fn of(log: &LogStore, disk: &Disk) -> OwnLog {
        match (log.is_empty(), disk.is_learnt()) {
            (false, _) => OwnLog::Used,
            (true, false) => OwnLog::Founder,
            (true, true) => OwnLog::New,
        }
    }

    fn is_empty(self) -> bool {
        self != OwnLog::Used
    }
}

/// The latest vote and the longest log that may have been on this replica's disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Known {
    pub vote: Option<Vote>,
    pub last: Option<LogId>,
}

impl Known {
    /// Evaluates the answers. `None` if there are too few. With `dead`, those that do not answer count as dead.
    pub(crate) fn from(
        answers: &PeerAnswers,
        voters: &Voters,
        own_log: OwnLog,
        dead: bool,
    ) -> Option<Known> {
        // A majority without this replica has just confirmed this leader, so it has every committed entry.
        if let Some(known) = answers.of_leader(own_log.is_empty()) {
            return Some(known);
        }
        // It cannot vote before a leader has made it a member. If it took over a vote from the others, its log would no
        // longer be empty, and it would look like a member that was removed.
        if own_log == OwnLog::New {
            return None;
        }
        // The voters on this disk may be outdated.
        let changed = answers.latest_membership() > voters.membership;
        if !voters.are_enough(&answers.answered(), dead) || (changed && !dead) {
            return None;
        }
        // A learner can have entries that no voter has. It never leads, so they would never arrive.
        let disks = || answers.disks().filter(|disk| voters.contains(disk));
        let by_term = |vote: &Vote| (vote.leader_id.term, vote.committed);
        Some(Known {
            vote: disks().filter_map(|disk| disk.vote).max_by_key(by_term),
            last: disks().filter_map(|disk| disk.last).max(),
        })
    }

    /// The trust in a disk whose log ends with `last`.
    pub(crate) fn trust(self, last: Option<LogId>) -> Trust {
        match self.last {
            Some(known) if Some(known) > last => Trust::Behind(known),
            _ => Trust::Full,
        }
    }

    /// If another replica voted in a term that this disk does not know, votes for the same candidate: this replica may
    /// have voted in that term already, and must not vote for another one.
    pub(crate) async fn take_vote<RT: Runtime>(
        self,
        raft: &Raft<RT>,
        own: (Option<Vote>, Option<LogId>),
    ) -> bool {
        let term = |vote: Option<Vote>| vote.map_or(0, |vote| vote.leader_id.term);
        let Some(vote) = self.vote.filter(|_| term(self.vote) > term(own.0)) else { return true };
        let vote = Vote::new(vote.leader_id.term, vote.leader_id.voted_for);
        let last_log_id = self.last.max(own.1);
        // As if the present leader had handed over, so that its lease does not prevent the vote.
        let Ok(present) = raft.with_raft_state(|state| *state.vote_ref()).await else {
            return false;
        };
        let request = VoteRequest { vote, last_log_id, leadership_transfer_from: Some(present) };
        raft.vote(request).await.is_ok()
    }
}

/// Asks the others whenever the disk cannot be trusted, until it can.
pub async fn run<RT: Runtime>(replica: Replica<RT>) {
    let mut trust = replica.trust.0.subscribe();
    while trust.wait_for(|trust| *trust != Trust::Full).await.is_ok() {
        replica.set_may_lead(false);
        if let Err(failure) = settle(&replica).await {
            replica.log.fail(failure);
            return;
        }
        if replica.sole_voter.is_none() {
            replica.set_may_lead(true);
        }
    }
}

async fn settle<RT: Runtime>(replica: &Replica<RT>) -> Result<(), StopReason> {
    let mut synced = replica.log.synced();
    let mut answered = Moment::<RT>::now();
    loop {
        let stored = replica.stored_membership();
        let all = everybody(&replica.configured, &stored);
        let answers = startup_check::ask_peers::<RT>(&replica.identity, &all, &replica.peers).await;
        let (own, own_log) = (replica.log.position(), OwnLog::of(&replica.log, &replica.disk));
        let reason = super::lost_cluster::reason_to_leave(replica, &answers, &all);
        if let Some(reason) = reason.filter(|_| !own_log.is_empty()) {
            return Err(reason);
        }
        if let Some(seen) = answers.newer_than(replica.identity.id, own) {
            return Err(StopReason::Older { seen, held: Durable::of(own.0, own.1) });
        }
        let voters = Voters::new(&replica.identity, &replica.configured, &stored);
        let mut known = Known::from(&answers, &voters, own_log, false);
        let dead = known.is_none() && answered.elapsed() >= SILENCE;
        if dead {
            known = Known::from(&answers, &voters, own_log, true);
        }
        // A new replica waits for a leader without limit: its disk may be a copy from before a vote that it gave.
        let may_go_on = dead && own_log != OwnLog::New;
        if known.is_none() && may_go_on && replica.trust.get() == Trust::Unknown {
            replica.trust.set(Trust::Follower);
        }
        let unknown = matches!(replica.trust.get(), Trust::Unknown | Trust::Follower);
        if let Some(known) = known {
            answered = Moment::<RT>::now();
            // Later answers would only move the goal, since the leader's log grows.
            if (unknown || dead) && known.take_vote(&replica.raft, own).await {
                replica.trust.set(known.trust(own.1));
            }
            // A peer may have reported entries that it lost before they were synced. They will never arrive.
            if matches!(replica.trust.get(), Trust::Behind(upto) if known.last < Some(upto)) {
                replica.trust.set(known.trust(own.1));
            }
            if unknown && replica.is_settled() {
                replica.joining.set(None);
            }
        } else if replica.trust.get() == Trust::Unknown && !own_log.is_empty() {
            let silent: Vec<&str> = voters.silent(&answers.answered()).into_iter().collect();
            if !silent.is_empty() {
                replica.joining.set(Some(format!(
                    "answers from {}: this replica's disk may be an older copy, and they can tell. Start them. If they \
                     do not answer within {} s, this replica takes part without them, as soon as a majority of the \
                     replicas is running, itself included",
                    silent.join(", "),
                    SILENCE.as_secs()
                )));
            }
        }
        match replica.trust.get() {
            Trust::Full => return Ok(()),
            Trust::Unknown | Trust::Follower => RT::sleep(INTERVAL).await,
            Trust::Behind(upto) => {
                let caught_up = synced.wait_for(|synced| *synced >= Some(upto));
                if let Ok(Ok(_)) = RT::timeout(INTERVAL, caught_up).await {
                    replica.trust.set(Trust::Full);
                    return Ok(());
                }
            }
        }
    }
}

/// The configured replicas, and members that are not configured.
pub(super) fn everybody(configured: &[PeerAddress], stored: &StoredMembership) -> Vec<PeerAddress> {
    let mut all = configured.to_vec();
    for (_, member) in stored.membership().nodes() {
        if all.iter().all(|peer| peer.name != member.name) {
            let (name, address) = (member.name.clone(), member.address.clone());
            all.push(PeerAddress { name, address });
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use quorate_proto::raft::v1::{ConsultResponse, IdentifyResponse, Standing};

    use super::*;
    use crate::codec::raft as codec;

    fn at(term: u64, index: u64) -> LogId {
        LogId::new_term_index(term, index)
    }

    /// The answer of a replica with that vote's term and that end of its log.
    fn says(name: &str, term: u64, last: LogId) -> ConsultResponse {
        let who = IdentifyResponse {
            name: name.to_owned(),
            cluster_id: "a".to_owned(),
            has_data: true,
            ..IdentifyResponse::default()
        };
        ConsultResponse {
            who: Some(who),
            vote: Some(codec::vote(&Vote::new(term, 9))),
            last: Some(codec::log_id(&last)),
            ..ConsultResponse::default()
        }
    }

    fn voters(others: &[&str]) -> Voters {
        let others = others.iter().map(|name| (*name).to_owned()).collect();
        Voters { others: vec![others], ids: [0].into(), membership: None }
    }

    fn known(others: &[&str], answers: &[ConsultResponse], dead: bool) -> Option<Known> {
        let answers = PeerAnswers::new("q0", "a", answers.to_vec());
        Known::from(&answers, &voters(others), OwnLog::Used, dead)
    }

    /// It would look like a member that was removed once the leader answers.
    #[test]
    fn a_new_replica_takes_over_no_vote_and_waits_for_a_leader() {
        let known = |answers: &[ConsultResponse], own_log, dead| {
            let answers = PeerAnswers::new("q0", "a", answers.to_vec());
            Known::from(&answers, &voters(&["q1", "q2"]), own_log, dead)
        };
        let mut q1 = says("q1", 5, at(4, 9));
        let answers = [q1.clone(), says("q2", 5, at(4, 9))];
        for dead in [false, true] {
            assert_eq!(known(&answers, OwnLog::New, dead), None);
            assert!(known(&answers, OwnLog::Founder, dead).is_some(), "the first leader needs it");
        }
        q1.standing = Standing::Removed.into();
        assert_eq!(known(std::slice::from_ref(&q1), OwnLog::New, false), Some(Known::default()));
        q1.standing = Standing::Member.into();
        let member = known(&[q1], OwnLog::New, false).unwrap();
        assert_eq!(member.trust(None), Trust::Behind(at(4, 9)), "a copy from before it voted");
    }

    /// Whoever acknowledged an entry together with this replica must be among those that answer.
    #[test]
    fn enough_answer_if_they_meet_every_majority_that_this_replica_was_part_of() {
        for (others, needed, needed_if_dead) in [
            (&["q1"][..], 1, 1),
            (&["q1", "q2"], 2, 1),
            (&["q1", "q2", "q3"], 2, 2),
            (&["q1", "q2", "q3", "q4"], 3, 2),
        ] {
            for count in 0..=others.len() {
                let answers: Vec<_> =
                    others.iter().take(count).map(|name| says(name, 1, at(1, 5))).collect();
                let is_enough = |dead| known(others, &answers, dead).is_some();
                assert_eq!(is_enough(false), count >= needed, "{count} of {others:?}");
                assert_eq!(is_enough(true), count >= needed_if_dead, "{count} of {others:?}");
            }
        }
        assert_eq!(known(&[], &[], false), Some(Known::default()), "there is no other voter");
    }

    #[test]
    fn a_lost_disk_has_nothing_more_to_say_and_another_cluster_has_no_say() {
        let mut wiped = says("q2", 0, at(0, 0));
        wiped.who = Some(IdentifyResponse { name: "q2".to_owned(), ..IdentifyResponse::default() });
        let mut stranger = says("q2", 3, at(3, 9));
        stranger.who.get_or_insert_default().cluster_id = "b".to_owned();
        let q1 = says("q1", 1, at(1, 5));
        assert!(known(&["q1", "q2"], &[q1.clone(), wiped], false).is_some());
        assert_eq!(known(&["q1", "q2"], &[q1, stranger], false), None);
    }

    #[test]
    fn a_confirmed_leader_is_enough_by_itself_even_if_the_members_have_changed() {
        let mut leader = says("q1", 4, at(4, 50));
        leader.membership = Some(codec::log_id(&at(4, 40)));
        let all = [leader.clone(), says("q2", 4, at(4, 49))];
        assert_eq!(known(&["q1", "q2"], &all, false), None, "others may vote by now");
        assert!(known(&["q1", "q2"], &all, true).is_some());
        leader.standing = Standing::Member.into();
        let known = known(&["q1", "q2"], &[leader], false).unwrap();
        assert_eq!(known.trust(Some(at(4, 50))), Trust::Full);
        assert_eq!(known.trust(Some(at(4, 49))), Trust::Behind(at(4, 50)));
        assert_eq!(known.trust(Some(at(3, 60))), Trust::Behind(at(4, 50)));
    }

    #[test]
    fn it_knows_the_latest_vote_and_the_longest_log_of_voters() {
        let answers =
            [says("q1", 5, at(2, 9)), says("q2", 4, at(3, 7)), says("learner", 8, at(8, 8))];
        let known = known(&["q1", "q2"], &answers, false).unwrap();
        assert_eq!(known, Known { vote: Some(Vote::new(5, 9)), last: Some(at(3, 7)) });
    }

    #[test]
    fn the_log_of_a_replica_that_replaces_a_voter_counts_once_it_can_lead() {
        let last = |id, cannot_lead| {
            let mut q2 = ConsultResponse { cannot_lead, ..says("q2", 2, at(2, 28)) };
            q2.who.get_or_insert_default().id = id;
            known(&["q1", "q2"], &[says("q1", 2, at(2, 27)), q2], false).unwrap().last
        };
        assert_eq!(last(7, true), Some(at(2, 27)), "no leader would ever bring entry 28");
        assert_eq!(last(7, false), Some(at(2, 28)), "this disk does not know of its promotion");
        assert_eq!(last(0, true), Some(at(2, 28)), "a voter that is being removed");
    }

    #[test]
    fn a_replica_that_may_be_behind_votes_only_for_those_that_are_not() {
        let trust = DiskTrust::new(Trust::Unknown);
        assert!(!trust.may_follow() && !trust.may_vote_for(Some(at(9, 9))));
        trust.set(Trust::Behind(at(3, 7)));
        assert!(trust.may_follow() && !trust.is_full());
        assert!(!trust.may_vote_for(None) && !trust.may_vote_for(Some(at(3, 6))));
        assert!(trust.may_vote_for(Some(at(3, 7))) && trust.may_vote_for(Some(at(4, 1))));
        trust.set(Trust::Full);
        assert!(trust.may_vote_for(None));
    }
}
