//! G7: an address in use is never reclaimed. Only its node can report it as gone, or an operator who names the node.

use std::net::IpAddr;

use super::Finding;
use super::causes::is_explained;
use super::history::{Call, RunHistory, name};
use super::ownership::OwnerChange;
use crate::event::{Action, Answer, Attachment, Event, Moment, RunEvent};

/// Finds agents that report an interface as gone or release a claim while it is up, and running containers that a recovery
/// has left out.
pub(super) fn on_event(history: &RunHistory, event: &Event) -> Vec<Finding> {
    if let RunEvent::CallEnded { call, answer: Answer::Listed { rows, .. } } = &event.kind {
        let listing = history.calls.get(call);
        return listing
            .and_then(|it| not_recovered(history, it, rows, event.at))
            .into_iter()
            .collect();
    }
    if let RunEvent::CallBegan {
        call,
        action: Action::Del { attachment, stamp, spooled: false },
        ..
    } = &event.kind
        && attachment.is_claim()
        && history.up.contains_key(attachment)
        && history
            .adds_of(attachment)
            .all(|add| matches!(add.action, Action::Add { stamp: own, .. } if own.ns < stamp.ns))
    {
        let message =
            format!("a DEL of {} is newer than its ADD, while it is up", name(attachment));
        return vec![Finding { guarantee: "G7", at: event.at, calls: vec![*call], message }];
    }
    let RunEvent::CallBegan { call, action: Action::Collect { victims, .. }, .. } = &event.kind
    else {
        return Vec::new();
    };
    let alive = victims.iter().filter(|(victim, revision)| {
        // A claim can be prepared again after the agent has decided. The release then does nothing.
        let last = history.adds_of(victim).filter_map(Call::answer).last();
        let is_outdated =
            matches!(last, Some(Answer::Allocated { revision: newer, .. }) if newer > revision);
        history.up.contains_key(victim) && !is_outdated
            || history.range.running.contains_key(victim)
    });
    alive
        .map(|(victim, _)| Finding {
            guarantee: "G7",
            at: event.at,
            calls: vec![*call],
            message: format!("the agent reports {} as gone while it is up", name(victim)),
        })
        .collect()
}

fn not_recovered(
    history: &RunHistory,
    listing: &Call,
    rows: &[(IpAddr, Attachment)],
    at: Moment,
) -> Option<Finding> {
    let is_recovered = history.recovered.is_some_and(|(_, at)| at <= listing.began);
    if !is_recovered || listing.action != (Action::List { node: None }) {
        return None;
    }
    let mut running = history.survivors.iter().filter(|(owner, _)| {
        history.up.contains_key(owner)
            && history.releases_of(owner).chain(history.rivals_of(owner)).next().is_none()
    });
    running.find_map(|(owner, addresses)| {
        // A claim that has passed to the next pod may have other addresses.
        let is_used = |address: &&IpAddr| {
            !owner.is_claim() || history.up.get(owner).is_some_and(|(_, now)| now.contains(address))
        };
        let is_owner =
            |it: &Attachment| it == owner || history.under_earlier_name(it) == Some(owner);
        let owns =
            |address: &IpAddr| rows.iter().any(|(listed, it)| listed == address && is_owner(it));
        let lost = addresses.iter().filter(is_used).find(|address| !owns(address))?;
        let message =
            format!("{} still uses {lost}, but does not own it after the recovery", name(owner));
        Some(Finding { guarantee: "G7", at, calls: vec![listing.id], message })
    })
}

/// Finds addresses that were released while their interface was up, without a request for it.
pub(super) fn in_revision_order(history: &RunHistory, changes: &[OwnerChange]) -> Vec<Finding> {
    let stolen = changes.iter().filter_map(|change| {
        let before =
            change.before.as_ref().filter(|_| change.after.is_none() && !change.source.by_add)?;
        let up = history.was_up(&before.owner, change.source.at);
        (up && !is_explained(history, change)).then(|| Finding {
            guarantee: "G7",
            at: change.source.at,
            calls: history.adds_of(&before.owner).map(|call| call.id).collect(),
            message: format!(
                "{} was taken away from {}, which still uses it: no request had released it",
                change.address,
                name(&before.owner)
            ),
        })
    });
    stolen.collect()
}
