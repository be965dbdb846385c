//! Delays the stop of a replica while the majority needs it (docs/develop/replication.md#stopping).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use quorate_proto::raft::v1::{Duty, IdentifyResponse};

use super::membership::join;
use super::replica::Replica;
use crate::runtime::Runtime;
use crate::settings::PeerAddress;

/// Time between two rounds of questions.
const INTERVAL: Duration = Duration::from_millis(100);

/// The duty of a replica that was asked to stop. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Departure(Arc<Mutex<Option<Duty>>>);

impl Departure {
    /// Sets the duty that other replicas see.
    fn announce(&self, duty: Duty) {
        *self.0.lock() = Some(duty);
    }
}

impl<RT: Runtime> Replica<RT> {
    /// Whether other replicas can rely on this one.
    pub fn duty(&self) -> Duty {
        let running = if self.can_work() { Duty::Working } else { Duty::Unable };
        self.departure.0.lock().unwrap_or(running)
    }

    fn can_work(&self) -> bool {
        self.trust.is_full() && !self.disk.is_disputed()
    }

    /// This leader and the voters that have answered it lately. Empty unless it leads a majority.
    pub fn answering(&self) -> Vec<u64> {
        if !self.has_majority() {
            return Vec::new();
        }
        self.successors().into_iter().chain([self.identity.id]).collect()
    }
}

/// Announces that this replica stops. Returns when the majority does not need it, after `limit`, or when `insist`
/// resolves.
pub async fn wait<RT: Runtime>(
    replica: &Replica<RT>,
    limit: Duration,
    insist: impl Future<Output = ()>,
) {
    // Announce first, then ask: of two replicas that stop together, at least one sees the other.
    replica.departure.announce(Duty::Stopping);
    if limit.is_zero() {
        return;
    }
    tokio::select! {
        biased;
        () = insist => tracing::warn!("asked to stop again: not waiting for other replicas"),
        () = RT::sleep(limit) => tracing::warn!("--stop-wait-s has passed: stopping although the majority needs this replica"),
        () = while_needed(replica, limit) => {}
    }
    replica.departure.announce(Duty::Stopping);
}

async fn while_needed<RT: Runtime>(replica: &Replica<RT>, limit: Duration) {
    let mut logged = None;
    // A single late answer must not end the wait, so every decision to leave takes two rounds. The second one also sees
    // a peer that has just left because this replica was staying.
    let mut may_leave = false;
    loop {
        match ask(replica).await {
            Need::None(why) if may_leave => return tracing::info!("this replica can stop: {why}"),
            Need::None(_) => {
                replica.departure.announce(Duty::Stopping);
                may_leave = true;
            }
            Need::InPlaceOf(missing) => {
                replica.departure.announce(Duty::Staying);
                may_leave = false;
                if logged.as_ref() != Some(&missing) {
                    let members = replica.membership();
                    let names = missing.iter().filter_map(|id| members.get_node(id));
                    let names: Vec<&str> = names.map(|member| member.name.as_str()).collect();
                    tracing::warn!(
                        missing = names.join(","),
                        limit_s = limit.as_secs(),
                        "not stopping yet: without this replica there is no majority. A second signal stops it now"
                    );
                    logged = Some(missing);
                }
                RT::sleep(INTERVAL).await;
            }
        }
    }
}

/// Whether the majority needs this replica.
#[derive(Debug, PartialEq, Eq)]
enum Need {
    /// No, for this reason.
    None(&'static str),
    /// Yes, because these voters are missing. Of only two voters, each is always needed.
    InPlaceOf(BTreeSet<u64>),
}

async fn ask<RT: Runtime>(replica: &Replica<RT>) -> Need {
    let (own, members) = (replica.identity.id, replica.membership());
    if !replica.can_work() || !members.voter_ids().any(|id| id == own) {
        return Need::None("it does not vote");
    }
    let others = members.voter_ids().filter(|id| *id != own).filter_map(|id| members.get_node(&id));
    let answers = join_all(others.map(|member| async {
        let peer = PeerAddress { name: member.name.clone(), address: member.address.clone() };
        join::identify(replica, &peer).await
    }));
    let cluster_id = replica.identity.cluster_id();
    let answers = answers.await.into_iter().flatten();
    let answers: Vec<_> =
        answers.filter(|who| who.has_data && who.cluster_id == cluster_id).collect();
    need(own, members.get_joint_config(), &answers, replica.answering())
}

/// `voters` has two sets during a change of members. `answering` is [`Replica::answering`] of this replica.
fn need(
    own: u64,
    voters: &[BTreeSet<u64>],
    peers: &[IdentifyResponse],
    mut answering: Vec<u64>,
) -> Need {
    let is_majority = |ids: &BTreeSet<u64>| {
        voters.iter().all(|set| 2 * set.intersection(ids).count() > set.len())
    };
    let others: BTreeSet<u64> = voters.iter().flatten().copied().filter(|id| *id != own).collect();
    if others.is_empty() {
        return Need::None("it is the only voter");
    }
    let works = |who: &&IdentifyResponse| who.duty() == Duty::Working;
    if !is_majority(&peers.iter().filter(works).map(|who| who.id).chain([own]).collect()) {
        return Need::None("there is no majority with it either");
    }
    // Two replicas must not wait for each other: the one with the lower id stays.
    let stays = |who: &IdentifyResponse| who.duty() == Duty::Staying && who.id < own;
    let remaining = peers.iter().filter(|who| works(who) || stays(who)).map(|who| who.id);
    // The leader may not reach a replica that answers here, for example at a new address.
    answering.extend(peers.iter().flat_map(|who| &who.answering));
    let remaining = remaining.filter(|id| answering.is_empty() || answering.contains(id)).collect();
    if is_majority(&remaining) {
        return Need::None("the others are a majority");
    }
    Need::InPlaceOf(&others - &remaining)
}

#[cfg(test)]
mod tests {
    use Duty::{Staying, Stopping, Unable, Working};

    use super::*;

    /// Whether replica 2 waits.
    fn waits(voters: &[&[u64]], peers: &[(u64, Duty)], answering: &[u64]) -> bool {
        let voters: Vec<_> = voters.iter().map(|set| set.iter().copied().collect()).collect();
        let answer = |&(id, duty): &(u64, Duty)| IdentifyResponse {
            id,
            duty: duty.into(),
            answering: answering.to_vec(),
            ..IdentifyResponse::default()
        };
        let peers: Vec<_> = peers.iter().map(answer).collect();
        matches!(need(2, &voters, &peers, Vec::new()), Need::InPlaceOf(_))
    }

    #[test]
    fn one_of_three_waits_only_if_it_makes_the_majority() {
        for (first, third, expected) in [
            (Working, Working, false),
            (Working, Unable, true),
            (Working, Stopping, true),
            (Unable, Unable, false),
            (Stopping, Staying, false),
            (Staying, Unable, false),
            (Staying, Working, false),
            (Working, Staying, true),
        ] {
            assert_eq!(
                waits(&[&[1, 2, 3]], &[(1, first), (3, third)], &[]),
                expected,
                "{first:?} {third:?}"
            );
        }
    }

    #[test]
    fn only_voters_that_the_leader_reaches_count() {
        let both = [(1, Working), (3, Working)];
        assert!(!waits(&[&[1, 2, 3]], &both, &[1, 2, 3]));
        assert!(waits(&[&[1, 2, 3]], &both, &[1, 2]));
        assert!(waits(&[&[1, 2, 9]], &both, &[]), "3 is 9 with a new disk");
        assert!(waits(&[&[1, 2, 9], &[1, 2, 3]], &both, &[]));
        assert!(waits(&[&[1, 2, 3, 4, 5]], &both, &[]));
        assert!(!waits(&[&[2]], &both, &[]));
    }
}
