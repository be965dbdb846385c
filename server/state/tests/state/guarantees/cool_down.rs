//! 5.7: a released address is assigned to others only after its cool-down. Exceptions: it was
//! requested, or the slot has no other address and five seconds have passed.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use proptest::prelude::*;
use quorate_state::command::{Allocate, Command, PoolChoice, Slot};
use quorate_state::record::{Allocation, Assigned};
use quorate_state::{Hold, State};

use super::{
    CASES, Scene, has_placed_pools, is_router_in_use, judge_each, may_be_kept_back,
    may_belong_to_network,
};
use crate::properties::config;
use crate::sequence::names::{UNIVERSE, are_one_vm, fits, returns_as};
use crate::sequence::{crowded, sequences};

const NANOS_A_MS: u64 = 1_000_000;
const NEVER_WITHIN_MS: u64 = 5_000;

/// When an address was released, and by whom.
struct Rest {
    released: u64,
    /// If launcher pods of one virtual machine end together, any of them can be its last owner.
    by: Vec<Arc<Allocation>>,
    identity: Option<&'static str>,
}

type Resting = BTreeMap<(String, IpAddr), Rest>;

/// The longest cool-down of the pools around an address.
fn cool_down_ms(state: &State, space: &str, address: IpAddr) -> u64 {
    state
        .pools(Some(space), None)
        .filter(|pool| pool.spec.cidr.contains(&address))
        .map(|pool| pool.spec.cool_down_ms)
        .max()
        .unwrap_or(0)
}

/// Removes the addresses whose cool-down is over, according to the pools in that state.
fn wake(resting: &mut Resting, state: &State, now: u64) {
    resting.retain(|(space, address), rest| {
        rest.released + cool_down_ms(state, space, *address) * NANOS_A_MS > now
    });
}

/// Adds the addresses that this command released.
fn lay_down(resting: &mut Resting, scene: &Scene<'_>) {
    let ended: Vec<_> = scene.ended().map(|(_, held)| held).collect();
    for allocation in &ended {
        let is_heir = |other: &&Arc<Allocation>| {
            let ours = (&allocation.attachment, &allocation.pod);
            *other == allocation || are_one_vm(ours, (&other.attachment, &other.pod))
        };
        for assigned in &allocation.addresses {
            let place = (assigned.pool.space.clone(), assigned.address.addr());
            // Another launcher pod keeps it.
            let mut owners = scene.after.owners_of(&place.0, place.1).map(|owner| owner.unpack());
            if owners.any(|owner| scene.before.allocation(&owner.attachment).is_some()) {
                continue;
            }
            let rest = Rest {
                released: scene.after.clock().0,
                by: ended.iter().filter(is_heir).cloned().collect(),
                identity: returns_as(&allocation.pod),
            };
            resting.insert(place, rest);
        }
    }
}

/// Whether a slot's bounds and exclusions allow an address.
fn inside(slot: &Slot, space: &str, state: &State, address: IpAddr) -> bool {
    let is_enabled = |choice: &&PoolChoice| {
        let pool = state.pool_of_choice(space, choice).and_then(|key| state.pool(&key));
        pool.is_none_or(|pool| !pool.spec.disabled)
    };
    slot.choices.iter().filter(is_enabled).any(|choice| {
        let (cidr, first, last, exclude, whole, lenient) = match choice {
            PoolChoice::Inline(r) => {
                (r.cidr, r.first, r.last, r.exclude.clone(), r.whole_prefix, r.lenient)
            }
            PoolChoice::Named(name) => {
                let named = |pool: &&Arc<quorate_state::record::Pool>| pool.spec.key.name == *name;
                // An ADD skips a missing pool.
                let Some(pool) = state.pools(Some(space), None).find(named) else { return false };
                let s = &pool.spec;
                (s.cidr, s.first, s.last, s.exclude.clone(), s.whole_prefix, false)
            }
        };
        let end = address == cidr.network() || address == cidr.broadcast();
        let usable = |a: IpAddr| {
            cidr.contains(&a) && (whole || (a != cidr.network() && a != cidr.broadcast()))
        };
        let from = first.filter(|f| !lenient || usable(*f));
        let to = last
            .filter(|l| !lenient || usable(*l))
            .filter(|l| !lenient || from.is_none_or(|f| *l >= f));
        cidr.contains(&address)
            && (whole || !end)
            && from.is_none_or(|f| address >= f)
            && to.is_none_or(|l| address <= l)
            && !exclude.iter().any(|net| net.contains(&address))
    })
}

/// A free address of the slot that was not reserved or a gateway, and that no other slot got.
fn alternative(
    scene: &Scene<'_>,
    ask: &Allocate,
    slot: &Slot,
    given: &[Assigned],
) -> Option<IpAddr> {
    let space = ask.space_of(slot);
    let own_gateways: Vec<IpAddr> = ask
        .slots
        .iter()
        .flat_map(|slot| &slot.choices)
        .filter_map(|choice| match choice {
            PoolChoice::Inline(range) => range.gateway,
            PoolChoice::Named(_) => None,
        })
        .collect();
    let hosts = UNIVERSE.iter().flat_map(|net| {
        let net: ipnet::IpNet = net.parse().expect("a constant");
        let count = 1_u8 << (net.max_prefix_len() - net.prefix_len());
        (0..count).map(move |offset| crate::sequence::names::address(net, offset))
    });
    hosts
        .filter(|address| {
            // The state before the command, without the cool-downs that have ended by its clock.
            let woken = match scene.before.hold(space, *address) {
                None => true,
                Some(Hold::Cooling(cooling) | Hold::Waiting { cooling, .. }) => {
                    cooling.until <= scene.after.clock()
                }
                _ => false,
            };
            woken
                && scene.before.reservation_of(space, *address).is_none()
                && !is_gateway(scene.before, space, *address)
        })
        .filter(|address| !own_gateways.contains(address) && !ask.routers.contains(address))
        .filter(|address| !may_be_kept_back(scene.before, ask, *address))
        .filter(|address| !may_belong_to_network(scene.before, ask, *address))
        .filter(|address| !given.iter().any(|assigned| assigned.address.addr() == *address))
        .find(|address| inside(slot, space, scene.before, *address))
}

fn is_gateway(state: &State, space: &str, address: IpAddr) -> bool {
    if is_router_in_use(state, space, address) {
        return true;
    }
    state.pools(Some(space), None).filter(|pool| !pool.spec.allocate_gateway).any(|pool| {
        let is_next_hop = pool.spec.routes.iter().any(|route| route.gw == address.to_string());
        pool.spec.gateway == Some(address) || is_next_hop
    })
}

/// Whether the address is reserved for the requesting pod.
fn kept_for(state: &State, ask: &Allocate, space: &str, address: IpAddr) -> bool {
    let kept = state.reservation_of(space, address).and_then(|kept| kept.spec.identity.as_deref());
    fits(kept, &ask.pod)
}

fn judge(resting: &mut Resting, scene: &Scene<'_>) {
    wake(resting, scene.before, scene.after.clock().0);
    let taken_over = scene.ended().next().is_some();
    let add = match (scene.command, scene.allocated()) {
        (Command::Allocate(ask), Some((allocation, true))) => Some((ask, allocation)),
        _ => None,
    };
    // The addresses that a newer sandbox does not inherit were the pod's own: it may get them
    // back at once.
    lay_down(resting, scene);
    let Some((ask, allocation)) = add else { return };
    for (slot, assigned) in ask.slots.iter().zip(allocation.own()) {
        let address = assigned.address.addr();
        let space = ask.space_of(slot);
        let Some(rest) = resting.remove(&(space.to_owned(), address)) else { continue };
        let identity = returns_as(&ask.pod);
        let own = rest.by.iter().any(|by| {
            let same_pod = !by.pod.uid.is_empty() && by.pod.uid == ask.pod.uid
                || identity.is_some() && identity == rest.identity;
            by.attachment == ask.attachment
                || same_pod && by.attachment.ifname == ask.attachment.ifname
        });
        if own || ask.requested.contains(&address) || kept_for(scene.before, ask, space, address) {
            continue;
        }
        assert!(
            rest.released + NEVER_WITHIN_MS * NANOS_A_MS <= scene.after.clock().0,
            "{address} was given to {} within five seconds",
            ask.attachment,
        );
        // Which pools fit a request is judged in `limited.rs` and by the model.
        if !taken_over && !has_placed_pools(scene.before) {
            let instead = alternative(scene, ask, slot, &allocation.addresses);
            assert_eq!(instead, None, "{address} rests, and this one was free");
        }
    }
}

proptest! {
    #![proptest_config(config(CASES))]

    #[test]
    fn cool_down_a_released_address_rests_before_another_has_it(steps in sequences(20..60_usize)) {
        let mut resting = Resting::new();
        judge_each(&steps, |scene| judge(&mut resting, scene))?;
    }

    #[test]
    fn cool_down_forced_reuse_waits_five_seconds_and_for_want_of_another(
        steps in crowded(30..80_usize),
    ) {
        let mut resting = Resting::new();
        judge_each(&steps, |scene| judge(&mut resting, scene))?;
    }
}
