//! G3: a repeated ADD of one attachment gets the same addresses; a repeated DEL succeeds.

use super::Finding;
use super::causes::is_explained;
use super::history::{RunHistory, name};
use super::ownership::OwnerChange;
use crate::event::{Action, Answer, Event, RunEvent};

/// The one reason for which a DEL may be refused: the node has lost its epoch file. The plugin then repeats the DEL
/// with a higher epoch.
const STALE_EPOCH: &str = "STALE_EPOCH";

/// Finds DELs that are refused, and ADDs after a rename that get other addresses or stay refused.
pub(super) fn on_event(history: &RunHistory, event: &Event) -> Vec<Finding> {
    let finding = |calls, message| vec![Finding { guarantee: "G3", at: event.at, calls, message }];
    match &event.kind {
        RunEvent::CallEnded { call, answer: Answer::Refused { reason } } => {
            match history.calls.get(call).map(|call| &call.action) {
                Some(Action::Del { attachment, .. }) if reason != STALE_EPOCH => finding(
                    vec![*call],
                    format!("the DEL of {} was refused with {reason}", name(attachment)),
                ),
                _ => Vec::new(),
            }
        }
        RunEvent::RepeatedAfterRename { attachment, addresses }
            if history.up.get(attachment).is_some_and(|(_, has)| has != addresses) =>
        {
            let message =
                format!("{} has got other addresses after its node was renamed", name(attachment));
            finding(history.adds_of(attachment).map(|call| call.id).collect(), message)
        }
        // A loss of data can have taken that report.
        RunEvent::RefusedAfterReport { attachment, since } if history.cluster_began < *since => {
            let message =
                format!("{} is still refused after its node has reported", name(attachment));
            finding(Vec::new(), message)
        }
        _ => Vec::new(),
    }
}

/// Finds repeated ADDs that get other addresses than before, although nothing had released those.
pub(super) fn in_revision_order(history: &RunHistory, changes: &[OwnerChange]) -> Vec<Finding> {
    let others = changes.iter().filter_map(|change| {
        let before = change.before.as_ref()?;
        let same = change.after.as_ref().is_none_or(|after| *after == before.owner);
        let changed = change.source.by_add && same && !is_explained(history, change);
        changed.then(|| {
            let (owner, address) = (name(&before.owner), change.address);
            let message = match change.after {
                Some(_) => format!(
                    "{owner} repeated its ADD and got {address} as a new address, although it already had it"
                ),
                None => format!("{owner} repeated its ADD and did not get {address} again"),
            };
            let calls = change.source.call.into_iter().collect();
            Finding { guarantee: "G3", at: change.source.at, calls, message }
        })
    });
    others.collect()
}
