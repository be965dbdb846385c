//! G12: a pod whose identity returns gets the addresses that it released last, and a virtual machine keeps its
//! addresses when it migrates in a network with `liveMigration`.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::Finding;
use super::cool_down::{FASTEST, FORCED_MS};
use super::history::{Observation, RunHistory, Shows, name};
use crate::event::{Action, Answer, Attachment, Event, Revision, RunEvent};
use crate::whereabouts;

/// Finds launcher pods that come up with other addresses than their virtual machine has.
pub(super) fn on_event(history: &RunHistory, event: &Event) -> Vec<Finding> {
    let RunEvent::InterfaceUp { attachment, addresses } = &event.kind else { return Vec::new() };
    // A handover can close the source's address, and whereabouts gives each launcher pod its own.
    let may_move = attachment.network == whereabouts::NETWORK;
    if !history.asks_to_share(attachment) || may_move {
        return Vec::new();
    }
    // A backup or a report may have brought back another owner of the source's address. The target only keeps it then.
    let may_be_disputed = |source, has: &BTreeSet<IpAddr>| {
        let had_it = |pod| history.addresses_given_to(pod).iter().any(|it| has.contains(it));
        let renamed = history.of_renamed_nodes().filter(|pod| !history.may_share(attachment, pod));
        history.may_return(source) || history.released_by_operator.iter().chain(renamed).any(had_it)
    };
    let only_keeps = |has| history.kept.get(attachment).is_some_and(|kept| kept.is_superset(has));
    let others = history
        .up
        .iter()
        .filter(|(other, (_, has))| history.may_share(attachment, other) && has != addresses)
        .filter(|(other, (_, has))| !(may_be_disputed(*other, has) && only_keeps(has)));
    others
        .map(|(other, (_, has))| Finding {
            guarantee: "G12",
            at: event.at,
            calls: history.adds_of(attachment).map(|call| call.id).collect(),
            message: format!(
                "{} got {addresses:?}, but its virtual machine has {has:?} in {}",
                name(attachment),
                name(other)
            ),
        })
        .collect()
}

/// Finds pods that did not get the addresses that certainly waited for them.
pub(super) fn in_revision_order(history: &RunHistory) -> Vec<Finding> {
    // A backup brings back pods that have ended.
    if history.cluster_began > 0 {
        return Vec::new();
    }
    history.observations.iter().filter_map(|seen| got_others(history, seen)).collect()
}

fn got_others(history: &RunHistory, add: &Observation) -> Option<Finding> {
    let Shows::Allocated { owner, addresses, fresh: true, .. } = &add.shows else { return None };
    // Without a cool-down nothing waits.
    let mut pools = history
        .pools
        .iter()
        .filter(|pool| addresses.iter().any(|one| pool.addresses.contains(one)));
    if pools.any(|pool| pool.cool_down_ms == 0) {
        return None;
    }
    let mut earlier = history.namesakes_of(owner);
    earlier.retain(|other| history.adds_of(other).any(|call| call.began <= add.at));
    // The last release is then that of the pod itself, of one for which nothing waits, or of one under its node's new name.
    let is_changed = |pod| {
        history.replugged.contains(pod)
            || history.nameless.contains(pod)
            || history.ended_under_earlier_name.contains(pod)
    };
    if is_changed(owner) || earlier.iter().copied().any(is_changed) {
        return None;
    }
    let releases = earlier.iter().flat_map(|other| {
        history.releases_of(other).filter_map(move |call| match call.answer()? {
            Answer::Released { addresses, revision }
                if !addresses.is_empty() && *revision < add.revision =>
            {
                Some((*revision, call, *other, addresses))
            }
            _ => None,
        })
    });
    let (revision, release, last, had) = releases.max_by_key(|(revision, ..)| *revision)?;
    // Then the guest's address waits, which the pod's DEL does not name.
    if history.kept.get(last).is_some_and(|kept| !kept.is_empty()) {
        return None;
    }
    // After that time a full pool may have given them to another pod.
    let are_kept = (add.at - release.began) * FASTEST < FORCED_MS * 1_000_000;
    let was_last =
        || earlier.iter().all(|other| *other == last || ended_before(history, other, revision));
    (had != addresses && last.ifname == owner.ifname && are_kept && was_last()).then(|| Finding {
        guarantee: "G12",
        at: add.at,
        calls: add.call.into_iter().chain([release.id]).collect(),
        message: format!(
            "{} got {addresses:?}, but {had:?} of {} waited for it",
            name(owner),
            name(last)
        ),
    })
}

/// Was a DEL of the attachment committed before that revision?
fn ended_before(history: &RunHistory, attachment: &Attachment, before: Revision) -> bool {
    history.releases_of(attachment).any(|call| match (&call.action, call.answer()) {
        (Action::Del { spooled: false, .. }, Some(Answer::Released { revision, .. })) => {
            *revision < before
        }
        _ => false,
    })
}
