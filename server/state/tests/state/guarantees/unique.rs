//! G1: in one address space an address has at most one owner at a time. The launcher pods of one
//! virtual machine count as one.

use proptest::prelude::*;
use quorate_state::command::{Allocate, Command, Release};
use quorate_state::types::AttachmentKey;
use quorate_state::{Done, State};

use super::{CASES, Owned, Scene, allocations, has_same_interface, judge_each, owned};
use crate::properties::config;
use crate::sequence::names::are_one_vm;
use crate::sequence::{in_order, sequences};

fn assert_one_owner_each(state: &State) {
    let all = allocations(state);
    for (at, (key, one)) in all.iter().enumerate() {
        for (other_key, other) in &all[..at] {
            let common = one.addresses.iter().find(|a| {
                other
                    .addresses
                    .iter()
                    .any(|b| a.pool.space == b.pool.space && a.address.addr() == b.address.addr())
            });
            let is_one = are_one_vm((key, &one.pod), (other_key, &other.pod));
            assert!(common.is_none() || is_one, "{key} and {other_key} have {common:?}");
        }
    }
}

/// Whether a newer ADD ends this older sandbox of its pod interface.
fn replaces(before: &State, ask: &Allocate, owner: &AttachmentKey) -> bool {
    let wanted = &ask.attachment;
    let is_news =
        before.allocation(wanted).is_none_or(|own| in_order(own.latest) < in_order(ask.stamp));
    is_news
        && owner != wanted
        && before.allocation(owner).is_some_and(|old| {
            has_same_interface(ask, &old) && in_order(old.latest) < in_order(ask.stamp)
        })
}

/// Whether a DEL concerns this attachment: its own, or, if that does not exist, one of the same
/// interface in another network.
fn speaks_of(before: &State, ask: &Release, owner: &AttachmentKey) -> bool {
    let asked = &ask.attachment;
    let same_interface = (&owner.node, &owner.container_id, &owner.ifname)
        == (&asked.node, &asked.container_id, &asked.ifname);
    let in_time =
        before.allocation(owner).is_some_and(|old| in_order(old.latest) <= in_order(ask.stamp));
    in_time && same_interface && (owner == asked || before.allocation(asked).is_none())
}

/// Tracks the owners by the responses to the callers, and compares them with the state.
fn judge(by_responses: &mut Owned, scene: &Scene<'_>) {
    assert_one_owner_each(scene.after);
    // No response tells a launcher pod that it has come to keep an address.
    let mut stored = owned(scene.after);
    stored.retain(|(space, address, key)| {
        let held = scene.after.allocation(key).expect("it is an owner");
        held.own().any(|one| one.is(space, *address))
    });
    match (scene.command, scene.outcome) {
        (Command::Allocate(ask), Ok(Done::Allocated { allocation, .. })) => {
            by_responses.retain(|(_, _, owner)| !replaces(scene.before, ask, owner));
            for assigned in allocation.own() {
                let (space, address) = (assigned.pool.space.clone(), assigned.address.addr());
                by_responses.insert((space, address, ask.attachment.clone()));
            }
        }
        (Command::Release(ask) | Command::Abort(ask), Ok(Done::Released(freed))) => {
            by_responses.retain(|(_, address, owner)| {
                !freed.contains(address) || !speaks_of(scene.before, ask, owner)
            });
        }
        (Command::ReleaseAddress { attachment, .. }, Ok(Done::Released(freed))) => {
            by_responses
                .retain(|(_, address, owner)| owner != attachment || !freed.contains(address));
        }
        (_, Ok(Done::Collected(gone) | Done::Retired(gone))) => {
            by_responses.retain(|(_, _, owner)| !gone.contains(owner))
        }
        _ => {}
    }
    assert_eq!(*by_responses, stored, "owners by the responses differ from the stored ones");
}

proptest! {
    #![proptest_config(config(CASES))]

    #[test]
    fn g1_unique_an_address_has_one_owner_in_a_space(steps in sequences(20..60_usize)) {
        let mut by_responses = Owned::new();
        judge_each(&steps, |scene| judge(&mut by_responses, scene))?;
    }
}
