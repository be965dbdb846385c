//! What a replica asks the others before it votes from its disk
//! (docs/develop/replication.md#whether-a-disk-can-be-trusted).
//!
//! Three kinds of wrong disk pass every local check: that of another cluster, that of a replica that was removed from its
//! cluster meanwhile, and an older copy of the right one. Only the other replicas can tell. They are asked all at once,
//! before the log is opened. If too few respond, the replica starts without taking part, and goes on asking:
//! [`super::trust`].

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use openraft::Instant as _;
use quorate_proto::raft::v1::{ConsultRequest, ConsultResponse, IdentifyResponse, Standing};

use super::identity::Identity;
use super::sole_voter::{Objection, SoleVoter};
use super::trust::Known;
use crate::codec::raft as codec;
use crate::raft::replica::{Leading, Replica};
use crate::raft::transport::peers::{Peers, Purpose};
use crate::runtime::Runtime;
use crate::settings::PeerAddress;
use crate::types::{Durable, LogId, Moment, StoredMembership, Vote};

/// How long the other replicas may take to respond.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a leader that is asked may take to confirm that it still leads. Less than [`RESPONSE_TIMEOUT`].
const CONFIRM_TIMEOUT: Duration = Duration::from_millis(300);

/// The answers of the other replicas.
#[derive(Debug, Default)]
pub struct PeerAnswers {
    /// Name of the replica that asked.
    name: String,
    /// Id of its cluster.
    own: String,
    answers: Vec<ConsultResponse>,
}

/// The vote and the end of the log on another replica's disk.
pub(super) struct PeerDisk<'a> {
    pub name: &'a str,
    pub id: u64,
    pub cannot_lead: bool,
    pub vote: Option<Vote>,
    pub last: Option<LogId>,
}

/// Asks the configured replicas, and also their leader if it is not one of them. A replica without a cluster has nothing
/// to ask.
pub async fn ask_peers<RT: Runtime>(
    identity: &Identity,
    configured: &[PeerAddress],
    peers: &Peers,
) -> PeerAnswers {
    let own = identity.cluster_id();
    if own.is_empty() {
        return PeerAnswers::default();
    }
    let others = configured.iter().filter(|peer| peer.name != identity.name);
    let answers = join_all(others.map(|peer| ask_one::<RT>(identity, &own, peer, peers))).await;
    let mut answers: Vec<ConsultResponse> = answers.into_iter().flatten().collect();
    let is_known = |name: &str| {
        name.is_empty() || name == identity.name || configured.iter().any(|peer| peer.name == name)
    };
    if let Some(follower) = answers.iter().find(|answer| !is_known(&answer.leader_name)) {
        let (name, address) = (follower.leader_name.clone(), follower.leader_address.clone());
        let leader = PeerAddress { name, address };
        answers.extend(ask_one::<RT>(identity, &own, &leader, peers).await);
    }
    PeerAnswers { name: identity.name.clone(), own, answers }
}

async fn ask_one<RT: Runtime>(
    identity: &Identity,
    own: &str,
    peer: &PeerAddress,
    peers: &Peers,
) -> Option<ConsultResponse> {
    let mut client = peers.raft(&peer.name, &peer.address, Purpose::Control).ok()?;
    let request =
        ConsultRequest { cluster_id: own.to_owned(), id: identity.id, name: identity.name.clone() };
    let answer =
        RT::timeout(RESPONSE_TIMEOUT, client.consult(request)).await.ok()?.ok()?.into_inner();
    let is_shut_out = answer.who.as_ref().is_some_and(|who| identity.is_shut_out(who.id));
    Some(if is_shut_out { of_shut_out(answer) } else { answer })
}

/// A replica that is shut out counts like one with an empty disk. But if a majority follows it, this one is on the wrong side.
fn of_shut_out(mut answer: ConsultResponse) -> ConsultResponse {
    if answer.standing() != Standing::Unspecified {
        answer.set_standing(Standing::Removed);
        return answer;
    }
    let who = answer.who.map(|who| IdentifyResponse { has_data: false, founder: false, ..who });
    ConsultResponse { who, ..ConsultResponse::default() }
}

impl PeerAnswers {
    /// Answers to a replica of that name and cluster.
    #[cfg(test)]
    pub(super) fn new(name: &str, own: &str, answers: Vec<ConsultResponse>) -> PeerAnswers {
        PeerAnswers { name: name.to_owned(), own: own.to_owned(), answers }
    }

    /// The cluster that most replicas have data of, if it is not the one on this disk. `None` on a tie, because then this
    /// replica may be the one that is right.
    pub fn other_cluster(&self) -> Option<String> {
        let (mut ours, mut theirs) = (1, Vec::new());
        let who = self.answers.iter().filter_map(|answer| answer.who.as_ref());
        for who in who.filter(|who| who.has_data) {
            if who.cluster_id == self.own {
                ours += 1;
            } else {
                theirs.push(who.cluster_id.clone());
            }
        }
        if theirs.len() > ours { theirs.pop() } else { None }
    }

    /// Whether a majority of the `configured` replicas has data of a cluster that has taken the place of this one.
    pub fn is_replaced(&self, configured: &[PeerAddress]) -> bool {
        self.majority_has_data(configured, |who| who.replaced.contains(&self.own))
    }

    /// Whether a majority of the `configured` replicas has data of this cluster.
    pub(super) fn majority_is_in(&self, cluster_id: &str, configured: &[PeerAddress]) -> bool {
        self.majority_has_data(configured, |who| who.cluster_id == cluster_id)
    }

    fn majority_has_data(
        &self,
        configured: &[PeerAddress],
        counts: impl Fn(&IdentifyResponse) -> bool,
    ) -> bool {
        let who = self.answers.iter().filter_map(|answer| answer.who.as_ref());
        let others = configured.iter().filter(|peer| peer.name != self.name).count();
        2 * who.filter(|who| who.has_data && counts(who)).count() > others + 1
    }

    /// Whether so many of these voters have lost their disks that the rest is no majority. A voter that does not answer has
    /// not. `id` is that of the replica that asked, and `asked` are all replicas that it knows.
    pub(super) fn lack_majority(
        &self,
        id: u64,
        members: &StoredMembership,
        asked: &[PeerAddress],
    ) -> bool {
        // Its voters may have been replaced one by one.
        if self.latest_membership() > *members.log_id() {
            return false;
        }
        let is_gone = |voter: &&u64| {
            let Some(member) = members.membership().get_node(voter) else { return false };
            let who = self
                .answers
                .iter()
                .filter_map(|answer| answer.who.as_ref())
                .find(|who| who.name == member.name);
            let is_there = |who: &IdentifyResponse| {
                who.id == **voter && who.cluster_id == self.own && (who.has_data || who.founder)
            };
            if member.name == self.name {
                id != **voter
            } else {
                who.is_some_and(|who| !is_there(who))
            }
        };
        let sets = members.membership().get_joint_config();
        if sets.is_empty() {
            // It has only a vote, and those that have answered have no more. A silent one may be about to send its state.
            return self.answers.len()
                >= asked.iter().filter(|peer| peer.name != self.name).count();
        }
        sets.iter().any(|voters| 2 * voters.iter().filter(is_gone).count() >= voters.len())
    }

    /// Whether the leader of its cluster says that this replica is no longer a member.
    pub fn is_removed(&self) -> bool {
        self.of_the_cluster().any(|answer| answer.standing() == Standing::Removed)
    }

    /// What the others have seen on the disk of the replica with that id, if it is more than the given vote and log end.
    /// Then that disk is an older copy.
    pub fn newer_than(
        &self,
        id: u64,
        (vote, last): (Option<Vote>, Option<LogId>),
    ) -> Option<Durable> {
        let seen = self.of_the_cluster().map(|answer| Durable {
            term: answer.seen_term,
            last: answer.seen_last.as_ref().map(codec::parse_log_id),
        });
        // A vote for this replica on another disk counts as well: a candidate stores its own vote before it asks for
        // others. Unlike what was seen, it survives a restart of the other replica.
        let candidate = self.disks().filter_map(|disk| disk.vote);
        let candidate = candidate.filter(|vote| vote.leader_id.voted_for == id);
        let candidate = candidate.map(|vote| Durable { term: vote.leader_id.term, last: None });
        seen.chain(candidate).max().filter(|seen| *seen > Durable::of(vote, last))
    }

    /// What a leader has on its disk, if a majority has just confirmed that it leads. `is_empty` says that this replica's
    /// disk is empty: then it does not matter if the cluster does not know its id.
    pub(super) fn of_leader(&self, is_empty: bool) -> Option<Known> {
        self.of_the_cluster().find_map(|answer| match answer.standing() {
            Standing::Member => Some(Known {
                vote: answer.vote.as_ref().map(codec::parse_vote),
                last: answer.last.as_ref().map(codec::parse_log_id),
            }),
            Standing::Removed if is_empty => Some(Known::default()),
            Standing::Removed | Standing::Unspecified => None,
        })
    }

    /// Names of the replicas that responded, either with data of this cluster or with an empty disk. An empty disk means
    /// that its data is lost for good, so there is nothing more to wait for.
    pub(super) fn answered(&self) -> BTreeSet<&str> {
        let who = self.answers.iter().filter_map(|answer| answer.who.as_ref());
        let ours = who.filter(|who| who.cluster_id == self.own || !who.has_data);
        ours.map(|who| who.name.as_str()).collect()
    }

    /// Log id of the latest committed membership that any of them knows.
    pub(super) fn latest_membership(&self) -> Option<LogId> {
        let known = self.of_the_cluster().filter_map(|answer| answer.membership.as_ref());
        known.map(codec::parse_log_id).max()
    }

    /// Vote and log end of each replica of this cluster.
    pub(super) fn disks(&self) -> impl Iterator<Item = PeerDisk<'_>> {
        self.of_the_cluster().map(|answer| PeerDisk {
            name: answer.who.as_ref().map_or("", |who| &who.name),
            id: answer.who.as_ref().map_or(0, |who| who.id),
            cannot_lead: answer.cannot_lead,
            vote: answer.vote.as_ref().map(codec::parse_vote),
            last: answer.last.as_ref().map(codec::parse_log_id),
        })
    }

    /// How many of these voters have data of its cluster.
    pub fn with_data(&self, voters: &BTreeSet<u64>) -> usize {
        let who = self.of_the_cluster().filter_map(|answer| answer.who.as_ref());
        who.filter(|who| voters.contains(&who.id)).count()
    }

    /// Whether the answers allow a sole voter to lead.
    pub(super) fn check_sole_voter(
        &self,
        own: SoleVoter,
        configured: &[PeerAddress],
    ) -> Result<(), Objection> {
        let later = |answer: &ConsultResponse| {
            answer.membership.as_ref().map(codec::parse_log_id) > own.membership
                || answer.applied.as_ref().map(codec::parse_log_id) > own.last
        };
        if self.of_the_cluster().any(later) {
            return Err(Objection::OldCopy);
        }
        let who = || self.answers.iter().filter_map(|answer| answer.who.as_ref());
        if let Some(other) = who().find(|who| who.has_data && who.cluster_id != self.own) {
            return Err(Objection::WaitFor(format!(
                "an operator: {} has data of cluster {}, but this replica has data of cluster {}. Decide which one to \
                 keep, and wipe the data folder of the other",
                other.name, other.cluster_id, self.own
            )));
        }
        let answered: BTreeSet<&str> = who().map(|who| who.name.as_str()).collect();
        let others = configured.iter().map(|peer| peer.name.as_str());
        let others: BTreeSet<&str> = others.filter(|name| *name != self.name).collect();
        let silent: Vec<&str> = others.difference(&answered).copied().collect();
        let heard = 1 + others.len() - silent.len();
        if heard * 2 <= others.len() + 1 {
            return Err(Objection::WaitFor(format!(
                "{} to respond. This disk lists this replica as the only voter, which can mean that it is an outdated copy. \
                 Start one of them (with an empty data folder if its own is lost or damaged). If they are gone for good, \
                 restart this replica without their --peer flags",
                silent.join(", ")
            )));
        }
        Ok(())
    }

    fn of_the_cluster(&self) -> impl Iterator<Item = &ConsultResponse> {
        self.answers.iter().filter(|answer| {
            answer.who.as_ref().is_some_and(|who| who.cluster_id == self.own && who.has_data)
        })
    }
}

/// Whether that id belongs to a member, if this replica leads and so can tell.
pub async fn standing<RT: Runtime>(replica: &Replica<RT>, id: u64) -> Standing {
    if replica.leading() != Leading::Here {
        return Standing::Unspecified;
    }
    // A leader that was replaced does not know what was committed since.
    let deadline = Moment::<RT>::now() + CONFIRM_TIMEOUT;
    if replica.read_barrier(deadline).await.is_err() {
        return Standing::Unspecified;
    }
    // Uncommitted changes count too: a replica that is just being added has not been removed.
    let is_member =
        replica.membership().get_node(&id).is_some() && !replica.identity.is_shut_out(id);
    if is_member { Standing::Member } else { Standing::Removed }
}

/// Whether this replica is not a voter according to its own log.
pub fn cannot_lead<RT: Runtime>(replica: &Replica<RT>) -> bool {
    replica.stored_membership().membership().voter_ids().all(|id| id != replica.identity.id)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::types::Member;

    fn of(cluster_id: &str, has_data: bool) -> ConsultResponse {
        let who = IdentifyResponse {
            cluster_id: cluster_id.to_owned(),
            has_data,
            ..IdentifyResponse::default()
        };
        ConsultResponse { who: Some(who), ..ConsultResponse::default() }
    }

    fn from(answers: &[ConsultResponse]) -> PeerAnswers {
        PeerAnswers::new("q0", "a", answers.to_vec())
    }

    #[test]
    fn only_a_majority_with_data_of_another_cluster_outvotes() {
        let other = |answers: &[ConsultResponse]| from(answers).other_cluster();
        assert_eq!(other(&[of("b", true), of("b", true)]), Some("b".to_owned()));
        assert_eq!(other(&[of("b", true), of("a", true)]), None);
        assert_eq!(other(&[of("b", true)]), None, "either of the two may be right");
        assert_eq!(other(&[of("b", true), of("b", false)]), None, "only one has data");
    }

    #[test]
    fn a_sole_voter_leads_after_a_majority_has_responded_without_objecting() {
        let configured: Vec<PeerAddress> = ["q0", "q1", "q2"]
            .map(|name| PeerAddress { name: name.to_owned(), address: "x:1".to_owned() })
            .into();
        let at = |index| Some(LogId::new_term_index(1, index));
        let own = SoleVoter { membership: at(5), last: at(20) };
        let says = |name: &str, cluster: &str, has_data, membership: Option<LogId>| {
            let mut answer = of(cluster, has_data);
            answer.membership = membership.as_ref().map(codec::log_id);
            answer.who.get_or_insert_default().name = name.to_owned();
            answer
        };
        let judge = |answers: &[ConsultResponse]| from(answers).check_sole_voter(own, &configured);
        assert!(matches!(judge(&[]), Err(Objection::WaitFor(why)) if why.contains("q1, q2")));
        assert_eq!(judge(&[says("q2", "", false, None)]), Ok(()));
        assert_eq!(judge(&[says("q1", "a", true, at(5))]), Ok(()), "removed since");
        assert_eq!(judge(&[says("q1", "a", true, at(9))]), Err(Objection::OldCopy));
        let mut learner = says("q1", "a", true, at(5));
        learner.applied = at(20).as_ref().map(codec::log_id);
        assert_eq!(judge(&[learner.clone()]), Ok(()));
        learner.applied = at(21).as_ref().map(codec::log_id);
        assert_eq!(judge(&[learner]), Err(Objection::OldCopy));
        let other = judge(&[says("q1", "", false, None), says("q2", "b", true, at(9))]);
        assert!(
            matches!(other, Err(Objection::WaitFor(why)) if why.contains("q2 has data of cluster b"))
        );
    }

    #[test]
    fn a_cluster_is_lost_only_if_the_names_of_its_voters_answer_without_their_disks() {
        let names = ["q0", "q1", "q2"];
        let asked =
            names.map(|name| PeerAddress { name: name.to_owned(), address: "x:1".to_owned() });
        let nodes = (0..)
            .zip(names)
            .map(|(id, name)| (id, Member { name: name.to_owned(), address: "x:1".to_owned() }));
        let members =
            codec::Membership::new(vec![[0, 1, 2].into()], BTreeMap::from_iter(nodes)).unwrap();
        let members = StoredMembership::new(Some(LogId::new_term_index(1, 5)), members);
        let says = |name: &str, id, founder| {
            let who = IdentifyResponse {
                name: name.to_owned(),
                id,
                founder,
                cluster_id: "a".to_owned(),
                ..Default::default()
            };
            ConsultResponse { who: Some(who), ..ConsultResponse::default() }
        };
        let is_lost =
            |answers: &[ConsultResponse], members| from(answers).lack_majority(0, members, &asked);
        let wiped = [says("q1", 8, false), says("q2", 9, false)];
        assert!(is_lost(&wiped, &members));
        assert!(!is_lost(&wiped[..1], &members), "q2 is only silent");
        assert!(
            !is_lost(&[says("q1", 1, true), says("q2", 2, true)], &members),
            "they are about to vote"
        );
        assert!(
            is_lost(&[says("q1", 8, false), of_shut_out(says("q2", 2, true))], &members),
            "a founder that is shut out cannot vote"
        );

        let only_a_vote = StoredMembership::default();
        assert!(is_lost(&wiped, &only_a_vote));
        assert!(!is_lost(&wiped[..1], &only_a_vote), "q2 may have formed the cluster");
    }

    #[test]
    fn only_answers_from_the_same_cluster_count() {
        let says = |cluster: &str, standing: Standing, term| ConsultResponse {
            standing: standing.into(),
            seen_term: term,
            seen_last: Some(codec::log_id(&LogId::new_term_index(term, 9))),
            ..of(cluster, true)
        };
        let from_others = from(&[says("b", Standing::Removed, 5)]);
        assert!(!from_others.is_removed());
        assert_eq!(from_others.newer_than(7, (None, None)), None);
        let from_ours = from(&[of("a", true), says("a", Standing::Removed, 5)]);
        assert!(from_ours.is_removed());
        assert!(from_ours.newer_than(7, (Some(Vote::new(4, 1)), None)).is_some());
        assert!(from_ours.newer_than(7, (Some(Vote::new(6, 1)), None)).is_none());
        assert!(from(&[of("a", true)]).newer_than(7, (None, None)).is_none(), "nothing was seen");
        // The id of the replica that answers is 0.
        assert_eq!(from(&[of("a", true)]).with_data(&[0, 1].into()), 1);
        assert_eq!(from(&[of("a", true)]).with_data(&[1, 2].into()), 0);
    }
}
