//! The guarantees, tested on random sequences of commands.
//!
//! Each file tests one guarantee. It uses only commands and responses, as a caller sees them, and
//! shares no code with the model.

mod atomic;
mod availability;
mod cool_down;
mod declared;
mod determinism;
mod enrolled;
mod fenced;
mod guest;
mod handover;
mod history;
mod idempotent;
mod limited;
mod no_theft;
mod one_sandbox;
mod overlap_mode;
mod recorded;
mod recovering;
mod retired;
mod room;
mod settings;
mod steady;
mod twins;
mod unique;
mod watchful;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use proptest::test_runner::TestCaseResult;
use quorate_state::command::{Allocate, Command, InlineRange, PoolChoice, Slot};
use quorate_state::record::{Allocation, Assigned, Key};
use quorate_state::types::{AttachmentKey, Stamp};
use quorate_state::{At, Changes, Done, Outcome, Record, State};

pub(crate) use recovering::record;

use crate::recordings::OnTape as _;
use crate::sequence::names::{self, NETWORKS};
use crate::sequence::{Step, World, judged};

/// Number of sequences for each guarantee.
const CASES: u32 = 100;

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
            Ok(Done::Allocated { allocation, fresh, .. }) => Some((allocation, *fresh)),
            _ => None,
        }
    }

    /// The allocations that the command ended.
    fn ended(&self) -> impl Iterator<Item = (AttachmentKey, Arc<Allocation>)> {
        allocations(self.before).into_iter().filter(|(key, _)| self.after.allocation(key).is_none())
    }
}

/// Applies the steps, and passes each command to `judge`.
fn watch(steps: &[Step], mut judge: impl FnMut(&Scene<'_>)) -> State {
    let mut state = State::new();
    let mut world = World::new();
    for step in steps {
        let Some((command, at)) = world.next(step, &state) else { continue };
        let before = state.clone();
        let (outcome, changes) = state.apply_on_tape(&command, at);
        judge(&Scene {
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

/// Calls [`watch`], and fails the test case if `judge` panics.
fn judge_each(steps: &[Step], judge: impl FnMut(&Scene<'_>)) -> TestCaseResult {
    judged(|| drop(watch(steps, judge)))
}

/// Advances the clock of a state with a command that is refused.
fn pass_time(state: &mut State, at: At) {
    let address = IpAddr::from([192, 0, 2, 1]);
    let nothing =
        Command::DeleteReservation { space: "nowhere".into(), first: address, last: address };
    let (outcome, _) = state.apply_on_tape(&nothing, at);
    assert!(outcome.is_err(), "the reservation does not exist");
}

/// An ADD for a range that no other request uses.
fn add_elsewhere(attachment: AttachmentKey, stamp: Stamp, boot_id: String) -> Command {
    let range = InlineRange::of("172.16.0.0/16".parse().expect("a constant"));
    Command::Allocate(Box::new(Allocate {
        attachment,
        stamp,
        boot_id,
        space: "elsewhere".into(),
        slots: vec![Slot { choices: vec![PoolChoice::Inline(range)], ..Slot::default() }],
        ..Allocate::default()
    }))
}

/// Whether the allocation belongs to the requesting pod interface.
fn has_same_interface(ask: &Allocate, held: &Allocation) -> bool {
    let (new, old) = (&ask.attachment, &held.attachment);
    !ask.pod.uid.is_empty()
        && held.pod.uid == ask.pod.uid
        && (&new.node, &new.network, &new.ifname) == (&old.node, &old.network, &old.ifname)
}

/// Whether a pool has a group, limits or subnets.
fn has_placed_pools(state: &State) -> bool {
    state.pools(None, None).any(|pool| pool.spec.placement != Default::default())
}

/// All allocations.
fn allocations(state: &State) -> Vec<(AttachmentKey, Arc<Allocation>)> {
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
            && (held.gateway == Some(address)
                || held.routers.contains(&address)
                || held.routes.iter().any(|route| route.gw == text))
    })
}

/// Whether an address may be the first or the broadcast address of a pod's network, or that of the request's bridge.
fn may_belong_to_network(state: &State, ask: &Allocate, address: IpAddr) -> bool {
    let all = allocations(state);
    let mut used = all.iter().flat_map(|(_, held)| &held.addresses).map(|held| held.address);
    let mut networks = NETWORKS.iter().map(|text| text.parse().expect("a constant"));
    used.any(|net| [net.network(), net.broadcast()].contains(&address))
        || ask.bridge_is_gateway && networks.any(|net| names::address(net, 1) == address)
}

/// Whether the request, or any present or former pool, names an address as excluded, as a gateway or as a name server.
fn may_be_kept_back(state: &State, ask: &Allocate, address: IpAddr) -> bool {
    let excludes = |all: &[ipnet::IpNet]| all.iter().any(|net| net.contains(&address));
    let names_it = |(_, record)| match record {
        Record::Pool(pool) | Record::FormerPool(pool) => {
            let spec = &pool.spec;
            excludes(&spec.exclude)
                || spec.gateway == Some(address)
                || spec.dns.nameservers.contains(&address.to_string())
        }
        _ => false,
    };
    excludes(&ask.exclude)
        || !names::is_in_set(ask, address)
        || ask.name_servers.contains(&address)
        || state.records().any(names_it)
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
