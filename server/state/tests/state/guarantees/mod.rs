//! The guarantees, tested on random sequences of commands.
//!
//! Each file tests one guarantee. It uses only commands and responses, as a caller sees them, and
//! shares no code with the model.

mod atomic;
mod availability;
mod cool_down;
mod declared;
mod determinism;
mod fenced;
mod guest;
mod handover;
mod history;
mod idempotent;
mod no_theft;
mod one_sandbox;
mod overlap_mode;
mod recovering;
mod retired;
mod steady;
mod twins;
mod unique;
mod watchful;

use std::collections::BTreeSet;
use std::net::IpAddr;

use quorate_state::command::Command;
use quorate_state::record::{Allocation, Assigned, Key, Record};
use quorate_state::types::AttachmentKey;
use quorate_state::{At, Changes, Done, Outcome, State};

pub(crate) use recovering::claim;

use crate::sequence::{Step, World};

/// Number of sequences for each guarantee.
const CASES: u32 = 400;

/// A command, with the state before and after it.
struct Scene<'a> {
    before: &'a State,
    command: &'a Command,
    at: At,
    outcome: &'a Outcome,
    changes: &'a Changes,
    after: &'a State,
}

impl Scene<'_> {
    /// The allocation that the command created or repeated, and whether it is new.
    fn allocated(&self) -> Option<(&Allocation, bool)> {
        match self.outcome {
            Ok(Done::Allocated { allocation, fresh }) => Some((allocation, *fresh)),
            _ => None,
        }
    }
}

/// Applies the steps, and passes each command to `judge`.
fn watch(steps: &[Step], mut judge: impl FnMut(Scene<'_>)) -> State {
    let mut state = State::new();
    let mut world = World::new();
    for step in steps {
        let Some((command, at)) = world.next(step, &state) else { continue };
        let before = state.clone();
        let (outcome, changes) = state.apply(&command, at);
        judge(Scene {
            before: &before,
            command: &command,
            at,
            outcome: &outcome,
            changes: &changes,
            after: &state,
        });
    }
    state
}

/// All allocations.
fn allocations(state: &State) -> Vec<(AttachmentKey, std::sync::Arc<Allocation>)> {
    state
        .records()
        .filter_map(|record| match record {
            (Key::Allocation(key), Record::Allocation(allocation)) => {
                Some((key, allocation.unpack()))
            }
            _ => None,
        })
        .collect()
}

/// The addresses on the interface of an allocation.
fn own(allocation: &Allocation) -> Vec<Assigned> {
    allocation.own().cloned().collect()
}

/// Whether an allocation is unchanged, except that it may keep more addresses for a guest.
fn has_only_inherited(was: &Allocation, is: &Allocation) -> bool {
    is.addresses.starts_with(&was.addresses)
        && own(is) == own(was)
        && *was == Allocation { addresses: was.addresses.clone(), ..is.clone() }
}

/// Whether an address is the gateway or a next hop of an allocation.
fn is_router_in_use(state: &State, space: &str, address: IpAddr) -> bool {
    let text = address.to_string();
    allocations(state).iter().flat_map(|(_, held)| held.own()).any(|held| {
        held.pool.space == space
            && held.address.addr().is_ipv4() == address.is_ipv4()
            && (held.gateway == Some(address) || held.routes.iter().any(|route| route.gw == text))
    })
}

/// Space, address and owner of each address in use.
type Owned = BTreeSet<(String, IpAddr, AttachmentKey)>;

fn owned(state: &State) -> Owned {
    let mut owned = Owned::new();
    for (key, allocation) in allocations(state) {
        for assigned in &allocation.addresses {
            let is_new =
                owned.insert((assigned.pool.space.clone(), assigned.address.addr(), key.clone()));
            assert!(is_new, "{key} has {} twice", assigned.address);
        }
    }
    owned
}
