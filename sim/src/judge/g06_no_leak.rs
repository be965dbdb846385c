//! G6: an address whose attachment is gone becomes available again without an operator.

use super::Finding;
use super::history::{RunHistory, name};
use crate::event::{Answer, Event, ReplicaState, RunEvent};

/// Finds pools that cannot give out all their addresses although no container has any.
pub(super) fn on_event(_: &RunHistory, event: &Event) -> Vec<Finding> {
    let RunEvent::Refilled { wanted, given } = event.kind else { return Vec::new() };
    if given == wanted {
        return Vec::new();
    }
    let message =
        format!("all containers are gone, but only {given} of {wanted} addresses are available");
    vec![Finding { guarantee: "G6", at: event.at, calls: Vec::new(), message }]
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
