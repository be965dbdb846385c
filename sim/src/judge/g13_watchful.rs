//! G13: an address that a running sandbox has from whereabouts, in a range that Quorate serves, is known to the cluster
//! within one round of its node's agent, and from then on no new pod gets it. A takeover has no such window, and neither has a
//! sandbox from before the first ADD in the range.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::Finding;
use super::history::{Call, RunHistory, name};
use crate::event::{Action, Attachment, Event, Moment, RunEvent};
use crate::whereabouts::NETWORK;

/// Finds addresses that both plugins have given, and addresses of whereabouts that the cluster does not know.
pub(super) fn on_event(history: &RunHistory, event: &Event) -> Vec<Finding> {
    let finding = |pod: Option<&Attachment>, message| {
        let calls = pod.into_iter().flat_map(|pod| history.adds_of(pod)).map(|call| call.id);
        Finding { guarantee: "G13", at: event.at, calls: calls.collect(), message }
    };
    match &event.kind {
        RunEvent::InterfaceUp { attachment, addresses } => {
            let began = history.adds_of(attachment).map(|call| call.began).min();
            let is_covered = |other: &Attachment| {
                !history.range.is_disturbed
                    || is_before_first_add(history, other)
                    || began.is_some_and(|at| is_known(history, other, at))
            };
            // A recovery passes a pod's or VM's own address on, although the other user's node may not have reported.
            let is_recovery = began.is_some_and(|at| history.was_recovering_since(at));
            let both = history.range.running.iter();
            both.filter(|(other, one)| addresses.contains(&one.address) && is_covered(other))
                .filter(|(other, _)| !history.may_share(other, attachment))
                .filter(|(_, one)| !(is_recovery && history.has_already(attachment, &one.address)))
                .map(|(other, one)| {
                    let (new, address, old) = (name(attachment), one.address, name(other));
                    let text = format!("{new} got {address}, which {old} has from whereabouts");
                    finding(Some(attachment), text)
                })
                .collect()
        }
        RunEvent::ForeignUp { attachment, address, .. } if !history.range.is_disturbed => {
            let users = history.users.get(address).into_iter().flatten();
            // The entry of an address that two launcher pods share ends with one of them.
            users
                .filter(|other| !history.asks_to_share(other))
                .map(|other| {
                    let (new, old) = (name(attachment), name(other));
                    let text = format!(
                        "whereabouts assigned {address} to {new} in a takeover, but {old} has it"
                    );
                    finding(Some(other), text)
                })
                .collect()
        }
        // Until a recovery ends, the reports of some nodes may be missing.
        RunEvent::AddressesListed { began, addresses, .. }
            if !history.was_recovering_since(*began) =>
        {
            unknown(history, *began, addresses)
                .map(|text| finding(None, text))
                .into_iter()
                .collect()
        }
        RunEvent::ImportIgnored { attachment, began } if is_known(history, attachment, *began) => {
            let text = format!(
                "the node of {} reported an imported address that the cluster has lost, but no recovery began",
                name(attachment)
            );
            vec![finding(None, text)]
        }
        _ => Vec::new(),
    }
}

/// Did a sandbox run before the first ADD in the range, so that the doubt about a new pool has covered it?
fn is_before_first_add(history: &RunHistory, sandbox: &Attachment) -> bool {
    let is_in_range = |call: &&Call| matches!(&call.action, Action::Add { attachment, .. } if attachment.network == NETWORK);
    let first_add = history.calls.values().find(is_in_range).map(|call| call.began);
    let since = history.range.running.get(sandbox).map(|one| one.since);
    !history.range.may_lack_doubt
        && since.zip(first_add).is_some_and(|(since, first_add)| since < first_add)
}

/// Had the window of a sandbox closed before that time?
fn is_known(history: &RunHistory, sandbox: &Attachment, before: Moment) -> bool {
    let known = history.range.running.get(sandbox).and_then(|one| one.known);
    known.is_some_and(|at| at <= before)
}

fn unknown(history: &RunHistory, began: Moment, listed: &BTreeSet<IpAddr>) -> Option<String> {
    let mut all = history.range.running.iter();
    let (attachment, sandbox) =
        all.find(|(of, one)| is_known(history, of, began) && !listed.contains(&one.address))?;
    Some(format!(
        "{} has {} from whereabouts and its window has closed, but the cluster does not know the address",
        name(attachment),
        sandbox.address
    ))
}
