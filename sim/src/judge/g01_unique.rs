//! G1: in one address space an address has at most one owner at a time. The launcher pods of one virtual machine count
//! as one.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::Finding;
use super::causes::is_explained;
use super::history::{RunHistory, name};
use super::ownership::OwnerChange;
use crate::event::{Answer, Attachment, CallId, Event, RunEvent};

/// Finds addresses that two interfaces use at the same time, and addresses that are listed twice.
pub(super) fn on_event(history: &RunHistory, event: &Event) -> Vec<Finding> {
    let finding =
        |calls: Vec<CallId>, message| Finding { guarantee: "G1", at: event.at, calls, message };
    match &event.kind {
        RunEvent::InterfaceUp { attachment, .. }
            if attachment.is_claim() && history.up.contains_key(attachment) =>
        {
            vec![finding(Vec::new(), format!("two pods use {} at the same time", name(attachment)))]
        }
        RunEvent::InterfaceUp { attachment, addresses } => {
            let users = |address: &IpAddr| {
                let others = history.users.get(address).into_iter().flatten();
                let others = others
                    .filter(|other| *other != attachment && !history.may_share(other, attachment));
                others.map(|other| (*address, other.clone())).collect::<Vec<_>>()
            };
            let both = addresses.iter().flat_map(users);
            both.map(|(address, other)| {
                let calls = [&other, attachment].into_iter();
                let calls = calls.flat_map(|owner| history.adds_of(owner)).map(|call| call.id);
                let (one, two) = (name(&other), name(attachment));
                let message = format!("{one} and {two} use {address} at the same time");
                finding(calls.collect(), message)
            })
            .collect()
        }
        RunEvent::CallEnded { call, answer: Answer::Listed { rows, .. } } => {
            listed_twice(history, rows)
                .map(|message| finding(vec![*call], message))
                .into_iter()
                .collect()
        }
        RunEvent::ReplicaHolds(holding) => listed_twice(history, &holding.rows)
            .map(|message| finding(Vec::new(), message))
            .into_iter()
            .collect(),
        _ => Vec::new(),
    }
}

/// Finds addresses that got another owner although nothing had released them.
pub(super) fn in_revision_order(history: &RunHistory, changes: &[OwnerChange]) -> Vec<Finding> {
    let stolen = changes.iter().filter_map(|change| {
        let (before, after) = (change.before.as_ref()?, change.after.as_ref()?);
        let stolen = before.owner != *after && !is_explained(history, change);
        stolen.then(|| {
            let calls = [&before.owner, after].into_iter().flat_map(|owner| history.adds_of(owner));
            let (address, from, to) = (change.address, name(&before.owner), name(after));
            Finding {
                guarantee: "G1",
                at: change.source.at,
                calls: calls.map(|call| call.id).collect(),
                message: format!(
                    "{to} got {address}, which still belonged to {from}: no request had released it"
                ),
            }
        })
    });
    stolen.collect()
}

fn listed_twice(history: &RunHistory, rows: &[(IpAddr, Attachment)]) -> Option<String> {
    let mut owners = BTreeMap::new();
    rows.iter().find_map(|(address, owner)| {
        let other = owners
            .insert(address, owner)
            .filter(|other| !history.may_be_listed_together(other, owner))?;
        Some(format!("{address} is listed twice: for {} and for {}", name(other), name(owner)))
    })
}
