//! G14: while any launcher pod of a virtual machine lives, no other pod gets an address that the machine has had since
//! it started.

use super::Finding;
use super::history::{RunHistory, name};
use crate::event::{Event, RunEvent};

/// Finds pods that come up with an address which a guest may use.
pub(super) fn on_event(history: &RunHistory, event: &Event) -> Vec<Finding> {
    let RunEvent::InterfaceUp { attachment, addresses } = &event.kind else { return Vec::new() };
    let mut found = Vec::new();
    for address in addresses.iter().filter(|_| history.keeps_promises) {
        let others = history.guests.with(*address);
        let others = others.filter(|(_, launcher)| !history.may_share(launcher, attachment));
        found.extend(others.map(|(vm, launcher)| Finding {
            guarantee: "G14",
            at: event.at,
            calls: history.adds_of(attachment).map(|call| call.id).collect(),
            message: format!(
                "{} got {address}, which the virtual machine {vm} has had; it still runs in {}",
                name(attachment),
                name(launcher)
            ),
        }));
    }
    found
}
