//! G7: an address in use is never reclaimed. Only its node can report it as gone, or an operator who names the node.

use super::Finding;
use super::causes::is_explained;
use super::history::{RunHistory, name};
use super::ownership::OwnerChange;
use crate::event::{Action, Event, RunEvent};

/// Finds agents that report an interface as gone while it is up.
pub(super) fn on_event(history: &RunHistory, event: &Event) -> Vec<Finding> {
    let RunEvent::CallBegan { call, action: Action::Collect { victims, .. }, .. } = &event.kind
    else {
        return Vec::new();
    };
    let alive = victims.iter().filter(|(victim, _)| {
        history.up.contains_key(victim) || history.range.running.contains_key(victim)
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
