//! G2: the plugin prints an address only after a majority has made its allocation durable.

use std::collections::BTreeSet;

use super::Finding;
use super::history::{RunHistory, name};
use super::ownership::OwnerChange;
use crate::event::{Action, Answer, Event, Revision, RunEvent};

/// Finds interfaces with addresses that no answer gave them, and answers without a revision: only a committed
/// allocation has one.
pub(super) fn on_event(history: &RunHistory, event: &Event) -> Vec<Finding> {
    match &event.kind {
        RunEvent::InterfaceUp { attachment, addresses } => {
            let answered = history.adds_of(attachment).any(|call| match call.answer() {
                Some(Answer::Allocated { addresses: given, revision, .. }) => {
                    *revision != Revision::default()
                        && given.iter().copied().collect::<BTreeSet<_>>() == *addresses
                }
                _ => false,
            });
            if answered {
                return Vec::new();
            }
            let calls = history.adds_of(attachment).map(|call| call.id).collect();
            let message = format!(
                "{} uses {addresses:?}, but no ADD was answered with these addresses",
                name(attachment)
            );
            vec![Finding { guarantee: "G2", at: event.at, calls, message }]
        }
        RunEvent::CallEnded { call, answer: Answer::Allocated { addresses, revision, .. } }
            if *revision == Revision::default() =>
        {
            let message = format!(
                "the plugin printed {addresses:?} without a revision: the allocation was not committed"
            );
            vec![Finding { guarantee: "G2", at: event.at, calls: vec![*call], message }]
        }
        _ => Vec::new(),
    }
}

/// Finds owners that never sent an ADD.
pub(super) fn in_revision_order(history: &RunHistory, changes: &[OwnerChange]) -> Vec<Finding> {
    let unasked = changes.iter().filter_map(|change| {
        let owner = change.after.as_ref()?;
        let asked =
            history.adds_of(history.under_earlier_name(owner).unwrap_or(owner)).any(|call| {
                matches!(call.action, Action::Add { .. }) && call.began <= change.source.at
            });
        (!asked).then(|| Finding {
            guarantee: "G2",
            at: change.source.at,
            calls: change.source.call.into_iter().collect(),
            message: format!("{} owns {}, but never sent an ADD", name(owner), change.address),
        })
    });
    unasked.collect()
}
