//! G14: while any launcher pod of a virtual machine lives, no other pod gets an address that the machine has had since
//! it started.

use super::Finding;
use super::guests::Had;
use super::history::{RunHistory, name};
use crate::event::{Event, RunEvent};

/// Finds pods that come up with an address which a guest may use, and listings in which no launcher pod has it.
pub(super) fn on_event(history: &RunHistory, event: &Event) -> Vec<Finding> {
    let finding = |Had { address, vm, launcher, .. }, calls, what: &str| Finding {
        guarantee: "G14",
        at: event.at,
        calls,
        message: format!(
            "{what} {address}, which the virtual machine {vm} has had; it still runs in {}",
            name(launcher)
        ),
    };
    let all = history.guests.addresses();
    match &event.kind {
        RunEvent::InterfaceUp { attachment, addresses } => {
            let calls = || history.adds_of(attachment).map(|call| call.id).collect();
            all.filter(|had| addresses.contains(&had.address))
                .filter(|had| !history.may_share(had.launcher, attachment))
                .map(|had| finding(had, calls(), &format!("{} got", name(attachment))))
                .collect()
        }
        RunEvent::AddressesListed { began, of_guests, .. } if history.is_whole_since(*began) => all
            .filter(|had| had.since <= *began && !of_guests.contains(&had.address))
            .map(|had| finding(had, Vec::new(), "no launcher pod owns"))
            .collect(),
        _ => Vec::new(),
    }
}
