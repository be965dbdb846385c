//! G4: a request for several addresses gets all or none, each from a pool of its slot.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::Finding;
use super::history::{RunHistory, Shows, name};
use crate::event::{Action, Answer, Attachment, Event, RunEvent};

/// Finds answers that do not have exactly one suitable address for each slot, and interfaces that a recovery has left
/// with fewer.
pub(super) fn on_event(history: &RunHistory, event: &Event) -> Vec<Finding> {
    if let RunEvent::InterfaceUp { attachment, addresses } = &event.kind
        && history.survivors.get(attachment).is_some_and(|had| addresses.len() < had.len())
        && history.releases_of(attachment).next().is_none()
    {
        let message = format!("{} is set up again with only {addresses:?}", name(attachment));
        return vec![Finding { guarantee: "G4", at: event.at, calls: Vec::new(), message }];
    }
    let RunEvent::CallEnded { call, answer: Answer::Allocated { addresses, .. } } = &event.kind
    else {
        return Vec::new();
    };
    let Some(Action::Add { slots, .. }) = history.calls.get(call).map(|it| &it.action) else {
        return Vec::new();
    };
    let message = if addresses.len() != slots.len() {
        format!("an ADD with {} slots got {} addresses", slots.len(), addresses.len())
    } else if addresses.iter().collect::<BTreeSet<_>>().len() != addresses.len() {
        format!("an ADD got the same address for two slots: {addresses:?}")
    } else if let Some((address, slot)) =
        addresses.iter().zip(slots).find(|(address, slot)| !is_of(history, address, slot))
    {
        format!("an ADD got {address}, which is in none of the pools of its slot: {slot:?}")
    } else {
        return Vec::new();
    };
    vec![Finding { guarantee: "G4", at: event.at, calls: vec![*call], message }]
}

/// Finds owners that have only some of the addresses that they asked for.
pub(super) fn in_revision_order(history: &RunHistory) -> Vec<Finding> {
    for observation in &history.observations {
        let Shows::All { rows, .. } = &observation.shows else { continue };
        let mut counts: BTreeMap<&Attachment, usize> = BTreeMap::new();
        for (_, owner) in rows {
            *counts.entry(owner).or_default() += 1;
        }
        for (owner, count) in counts {
            let mut asked = history.adds_of(owner).filter_map(|call| match &call.action {
                Action::Add { slots, .. } => Some(slots.len()),
                _ => None,
            });
            let Some(first) = asked.next() else { continue };
            if first != count && asked.all(|slots| slots != count) {
                let message =
                    format!("{} asked for {first} addresses and owns {count}", name(owner));
                let calls = observation.call.into_iter().collect();
                // Later listings would show the same again.
                return vec![Finding { guarantee: "G4", at: observation.at, calls, message }];
            }
        }
    }
    Vec::new()
}

fn is_of(history: &RunHistory, address: &IpAddr, slot: &[String]) -> bool {
    let mut pools = history.pools.iter().filter(|pool| slot.contains(&pool.name));
    pools.any(|pool| pool.addresses.contains(address))
}
