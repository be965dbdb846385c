//! G1 on the wire: while addresses of a range are in use under one setting of whereabouts'
//! `enable_overlapping_ranges`, none are assigned under the other. Existing allocations are not
//! affected.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;
use proptest::prelude::*;
use quorate_state::command::{Allocate, Command};
use quorate_state::record::Allocation;
use quorate_state::types::{AttachmentKey, PoolKey};
use quorate_state::{Refusal, State};

use super::{CASES, Scene, allocations, has_same_interface, judge_each};
use crate::properties::config;
use crate::sequence::names::are_one_vm;
use crate::sequence::sequences;

/// The names that the plugin uses for a range's own space.
fn own_names(base: &str, cidr: IpNet) -> BTreeSet<String> {
    let mut names = BTreeSet::from([format!("own:{base}:{cidr}")]);
    if base == "default" {
        names.insert(format!("own::{cidr}"));
    }
    names
}

/// Whether two pools of a network belong to different settings.
fn differ_in_setting(one: &str, other: &str, cidr: IpNet) -> bool {
    own_names(one, cidr).contains(other) || own_names(other, cidr).contains(one)
}

/// The attachments with addresses of that pool's network under the other setting.
fn held_under_the_other_setting(state: &State, pool: &PoolKey, cidr: IpNet) -> Vec<AttachmentKey> {
    let of_pool = |given: &PoolKey| {
        let network = state.pool(given).expect("it gave an address").spec.cidr;
        network == cidr && differ_in_setting(&given.space, &pool.space, cidr)
    };
    allocations(state)
        .into_iter()
        .filter(|(_, held)| held.addresses.iter().any(|given| of_pool(&given.pool)))
        .map(|(key, _)| key)
        .collect()
}

/// The addresses that are not new: those of the older sandbox that an allocation replaces, and those
/// of the other launcher pods of its virtual machine.
fn had_before(scene: &Scene<'_>, new: &Allocation) -> BTreeSet<(String, IpAddr)> {
    let ours = (&new.attachment, &new.pod);
    allocations(scene.before)
        .into_iter()
        .filter(|(key, held)| {
            scene.after.allocation(key).is_none() || are_one_vm(ours, (key, &held.pod))
        })
        .flat_map(|(_, held)| held.addresses.clone())
        .map(|given| (given.pool.space, given.address.addr()))
        .collect()
}

fn new_addresses_need_the_same_setting(scene: &Scene<'_>) {
    let Some((allocation, true)) = scene.allocated() else { return };
    let had = had_before(scene, allocation);
    for given in allocation.own() {
        if had.contains(&(given.pool.space.clone(), given.address.addr())) {
            continue;
        }
        let cidr = scene.after.pool(&given.pool).expect("it gave an address").spec.cidr;
        let others = held_under_the_other_setting(scene.after, &given.pool, cidr);
        assert_eq!(others, [], "{given:?}");
    }
}

/// A request is refused for this reason only if another attachment has addresses under the other
/// setting.
fn refusal_has_a_reason(scene: &Scene<'_>, ask: &Allocate) {
    let Err(Refusal::RangeInUse { cidr, pool, allocated }) = scene.outcome else { return };
    let holders = allocations(scene.before).into_iter().map(|(_, held)| held);
    let (older, others): (Vec<_>, Vec<_>) = holders.partition(|held| has_same_interface(ask, held));
    let count = |all: &[Arc<Allocation>]| {
        let given = all.iter().flat_map(|held| &held.addresses);
        given.filter(|given| given.pool == *pool).map(|_| 1_u64).sum::<u64>()
    };
    // The addresses of an older sandbox may pass to another launcher pod.
    let may_pass = |held: &Arc<Allocation>| {
        let is_heir = |other: &Arc<Allocation>| {
            are_one_vm((&held.attachment, &held.pod), (&other.attachment, &other.pod))
        };
        others.iter().any(is_heir)
    };
    let passed = if older.iter().any(may_pass) { count(&older) } else { 0 };
    assert!((count(&others).max(1)..=count(&others) + passed).contains(allocated), "{pool}");
    assert_eq!(scene.before.pool(pool).map(|pool| pool.spec.cidr), Some(*cidr));
    assert!(
        scene.before.allocation(&ask.attachment).is_none(),
        "an existing allocation must be repeated"
    );
    let asked = |slot| differ_in_setting(ask.space_of(slot), &pool.space, *cidr);
    assert!(ask.slots.iter().any(asked), "{pool} does not conflict with {ask:?}");
}

fn judge(scene: &Scene<'_>) {
    let Command::Allocate(ask) = scene.command else { return };
    new_addresses_need_the_same_setting(scene);
    refusal_has_a_reason(scene, ask);
}

proptest! {
    #![proptest_config(config(CASES))]

    #[test]
    fn g1_a_range_is_used_under_one_overlap_setting_at_a_time(steps in sequences(20..60_usize)) {
        judge_each(&steps, judge)?;
    }
}
