//! G6: an address whose attachment is gone becomes available again without an operator.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::Finding;
use super::history::{RunHistory, name};
use crate::event::{Answer, Attachment, Event, ReplicaState, RunEvent};

/// Finds pools that cannot give out all their addresses although no container has any.
pub(super) fn on_event(history: &RunHistory, event: &Event) -> Vec<Finding> {
    let RunEvent::Refilled { wanted, given, ref reserved } = event.kind else { return Vec::new() };
    let (v4, v6): (Vec<IpAddr>, Vec<IpAddr>) =
        reserved.iter().filter(|it| may_be_reserved(history, **it)).partition(|it| it.is_ipv4());
    // A container gets one address of each family.
    let conflicts = v4.len().max(v6.len()) as u64;
    if given <= wanted && wanted - given <= conflicts + false_conflicts(history) {
        return Vec::new();
    }
    let message =
        format!("all containers are gone, but only {given} of {wanted} addresses are available");
    vec![Finding { guarantee: "G6", at: event.at, calls: Vec::new(), message }]
}

/// Below cluster version 4, a recovery reserves an address that two owners report. They may be two guests. Or one is a
/// claim without a pod, which its agent takes from the backup because nothing shows that it has ended.
fn may_be_reserved(history: &RunHistory, address: IpAddr) -> bool {
    let reported = history.survivors.iter().chain(&history.of_claims);
    let owners: BTreeSet<&Attachment> =
        reported.filter(|(_, has)| has.contains(&address)).map(|(owner, _)| owner).collect();
    let is_of_ended_claim = owners.len() > 1
        && owners
            .iter()
            .any(|it| history.is_claim_without_pod(it) && !history.survivors.contains_key(it));
    history.was_below_version_4
        && history.recovered.is_some()
        && (is_of_ended_claim || history.guests.is_of_two(address))
}

/// How many addresses a recovery has reserved for an operator, because its state was from before the upgrade. Such a
/// state takes launcher pods that share an address under different interface names for a duplicate.
fn false_conflicts(history: &RunHistory) -> u64 {
    let reported =
        || history.survivors.iter().chain(&history.of_launchers).filter(|_| history.was_older);
    let shared = reported().flat_map(|(one, addresses)| {
        let renamed = reported()
            .filter(move |(other, _)| other.ifname != one.ifname && history.may_share(one, other));
        renamed.flat_map(move |(_, theirs)| addresses.intersection(theirs))
    });
    let shared: BTreeSet<_> = shared.filter(|address| address.is_ipv4()).collect();
    shared.len() as u64
}

/// Finds addresses that are still allocated at the end although their interface is gone. Addresses of a dead node
/// stay allocated until an operator retires the node.
pub(super) fn at_end(history: &RunHistory) -> Vec<Finding> {
    let Some((at, holding)) = newest(history) else { return Vec::new() };
    let leaked = holding.rows.iter().filter(|(_, owner)| {
        let retired = history
            .retirements_of(&owner.node)
            .any(|call| matches!(call.answer(), Some(Answer::Done { .. })));
        let awaits_operator = history.dead.contains(&owner.node) && !retired;
        !awaits_operator && !history.up.contains_key(owner)
    });
    leaked
        .map(|(address, owner)| Finding {
            guarantee: "G6",
            at: *at,
            calls: history.adds_of(owner).map(|call| call.id).collect(),
            message: format!("{address} is still allocated to {}, which is gone", name(owner)),
        })
        .collect()
}

/// The state of the replica that has applied most, seen after all faults were over.
pub(super) fn newest(history: &RunHistory) -> Option<&(u64, ReplicaState)> {
    let faults_over = history.faults_over?;
    let since = history.holdings.values().filter(|(at, _)| *at >= faults_over);
    since.max_by_key(|(_, holding)| holding.applied)
}
