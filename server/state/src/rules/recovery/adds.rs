//! What ADDs and DELs ask about a recovery. In a cluster that has never lost data, each check passes, and no pod is missing.

use std::net::IpAddr;

use quorate_bugs::planted;

use crate::index::hold::Hold;
use crate::index::packed::Packed;
use crate::index::pools::PoolEntry;
use crate::index::state::State;
use crate::model::command::Allocate;
use crate::model::number::{Family, Span, number};
use crate::model::outcome::Refusal;
use crate::model::record::{Allocation, Assigned};
use crate::model::replay::Old;
use crate::model::types::{ClusterTime, PoolKey};
use crate::rules::allocate::choice::{Choice, Pick};
use crate::rules::recovery::certainty::Certainty;
use crate::rules::recovery::status::ReportStatus;

/// Refuses new addresses until every node has reported those in use.
pub(crate) fn check_may_assign(state: &State) -> Result<(), Refusal> {
    state.cluster.recovering.map_or(Ok(()), |_| Err(Refusal::Recovering))
}

/// Refuses an ADD while a report may still change what its attachment has, or else the pod's `older` sandbox.
pub(crate) fn check_is_current(
    state: &State,
    request: &Allocate,
    own: Option<&Allocation>,
    older: Option<&Allocation>,
) -> Result<(), Refusal> {
    // A recovery that began in a replayed log can have left an attachment with only some of its addresses.
    let is_part = |own: &Allocation| !own.is_foreign() && own.own().count() < request.slots.len();
    if own.or(older).is_some_and(|known| state.certainty(known) <= Certainty::Skipped)
        || state.cluster.recovering.is_some() && own.is_some_and(is_part)
    {
        return Err(Refusal::Recovering);
    }
    Ok(())
}

/// Refuses a repeated ADD if an unrelated pod has one of its addresses too, unless the same container is known to have it already.
pub(crate) fn check_undisputed(
    state: &State,
    request: &Allocate,
    own: &Allocation,
) -> Result<(), Refusal> {
    let is_same_container = (&request.pod.uid, &request.netns, &request.boot_id)
        == (&own.pod.uid, &own.netns, &own.boot_id);
    let has_it_already = is_same_container && state.certainty(own) == Certainty::Running;
    planted!(GivesDisputedAddress => let has_it_already = true);
    let is_unrelated = |owner: &Allocation| {
        let is_same_pod = !request.pod.uid.is_empty()
            && (&owner.attachment.node, &owner.pod.uid) == (&own.attachment.node, &request.pod.uid);
        let is_under_earlier_name = !own.boot_id.is_empty()
            && (&owner.boot_id, &owner.attachment.container_id, &owner.pod.uid)
                == (&request.boot_id, &own.attachment.container_id, &request.pod.uid);
        owner.attachment != own.attachment
            && !is_same_pod
            && !is_under_earlier_name
            && !state.is_same_vm(&own.attachment, &request.pod, owner)
    };
    let is_disputed = |held: &&Assigned| {
        !state.replays(Old::ReportsOnlyInRecovery)
            && !has_it_already
            && state
                .owners_of(&held.pool.space, held.address.addr())
                .map(Packed::unpack)
                .any(|it| is_unrelated(&it))
    };
    let disputed = own.own().find(is_disputed).map(|held| held.address.addr());
    disputed
        .or_else(|| reserved_for_conflict(state, own))
        .map_or(Ok(()), |address| Err(Refusal::AddressDisputed(address)))
}

/// Whether the addresses of a sandbox may go to the next one, as far as reports are concerned.
pub(crate) fn may_pass_on(state: &State, old: &Allocation) -> bool {
    // A recovery accepts imported addresses without waiting for other nodes, which may report them.
    let is_disputable = old.is_foreign() && state.cluster.recovering.is_some();
    let is_gateway = |held: &Assigned| {
        let address = held.address.addr();
        let index = state.family_index(&held.pool.space, Family::of(address));
        index.is_some_and(|index| index.gateways.contains_key(&number(address)))
    };
    !is_disputable && !old.own().any(is_gateway) && reserved_for_conflict(state, old).is_none()
}

/// An address of a skipped node that an early release has reserved, because another pod has reported it. Only that pod may be
/// left with it, so an ADD that got it could begin a duplicate.
fn reserved_for_conflict(state: &State, allocation: &Allocation) -> Option<IpAddr> {
    if state.nodes.get(&allocation.attachment.node)?.skipped? <= allocation.revision {
        return None;
    }
    let is_reserved = |held: &&Assigned| {
        let address = held.address.addr();
        let over = state.reservation_of(&held.pool.space, address);
        matches!(over.map(|over| Hold::reservation(over, address)), Some(Hold::Conflict(_)))
    };
    allocation.own().find(is_reserved).map(|held| held.address.addr())
}

/// False while a launcher pod may not have got back yet what it keeps for the guest.
pub(crate) fn has_all_kept(state: &State, launcher: &Allocation) -> bool {
    state.report_status(&launcher.attachment.node) != Some(ReportStatus::Waiting)
}

/// Where the search for a free address begins; `None` unless a node is unreported.
pub(crate) fn upper_half(state: &State, choice: &Choice) -> Option<u128> {
    (state.avoids_unreported() && !state.is_known_subnet(&choice.pool))
        .then(|| state.upper_half_of_range(&choice.pool, choice.span))
}

/// Whether an address is kept from new pods, because an unreported node probably uses it.
pub(crate) fn is_kept_for_unreported(state: &State, choice: &Choice, number: u128) -> bool {
    planted!(AssignsLowerHalf => return false);
    state.doubts(&choice.pool)
        && Some(number) < upper_half(state, choice)
        && !state.is_vacated_address(&choice.pool.space, choice.span.family.address(number))
}

/// The addresses of a choice that were released while a node was unreported, and whose cool-down is over.
pub(crate) fn released_since<'a>(
    state: &'a State,
    choice: &'a Choice,
    now: ClusterTime,
) -> impl Iterator<Item = u128> + 'a {
    let (space, Span { family, first, last }) = (&choice.pool.space, choice.span);
    let index = state.family_index(space, family).filter(|_| first <= last);
    let cooling = index.into_iter().flat_map(move |index| index.cooling.range(first..=last));
    cooling.filter_map(move |(number, it)| {
        let cool_down_ms = state.cool_down_ms(space, family.address(*number), state.waits_for(it));
        (!it.may_be_used && it.released.plus_ms(cool_down_ms) <= now).then_some(*number)
    })
}

/// The parts of a parent in which to look for a new subnet first. There are none unless a node is unreported.
pub(crate) fn parts_for_subnets<'a>(
    state: &'a State,
    parent: &'a PoolEntry,
) -> impl Iterator<Item = Span> + 'a {
    let parts = state.avoids_unreported().then(|| state.parts_least_likely_in_use(parent));
    parts.into_iter().flatten().flatten()
}

/// The upper halves from which these addresses and their new subnets were picked. Call this before they are assigned.
pub(crate) fn upper_halves(state: &State, picks: &[Pick<'_>]) -> Vec<(PoolKey, IpAddr)> {
    let mut starts = Vec::new();
    for Pick { choice, .. } in picks {
        let Some(start) = upper_half(state, choice) else { continue };
        let family = choice.span.family;
        starts.push((choice.pool.clone(), family.address(start)));
        if let Some(subnet) = &choice.new_subnet
            && let Some(parent) = state.pools.get(&choice.pool.beside(&subnet.spec.placement.group))
            && let Some(start) = state.upper_half_of_parent(parent)
        {
            starts.push((parent.pool.spec.key.clone(), family.address(start)));
        }
    }
    starts
}
