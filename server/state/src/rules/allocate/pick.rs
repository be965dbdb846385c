//! Picks the addresses for a request. Changes nothing; the caller assigns them.

mod rights;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use quorate_proto::limits::MAX_SLOTS;

use crate::index::cidrs::CoolingKey;
use crate::index::hold::Hold;
use crate::index::intervals::Intervals;
use crate::index::lookup::PoolCounters;
use crate::index::space::FamilyIndex;
use crate::index::state::State;
use crate::model::command::Allocate;
use crate::model::number::{Family, Span, number};
use crate::model::outcome::Refusal;
use crate::model::record::{Rank, Reservation};
use crate::model::types::{ClusterTime, Kept, Order, PoolKey};
use crate::rules::allocate::choice::{Choice, Pick, own_gateways};
use crate::rules::guests::Launchers;
use crate::rules::recovery::adds as recovery;
use crate::rules::release::cooling::FORCED_REUSE_AFTER_MS;

/// Picks one address for each slot.
pub(crate) fn pick<'a>(
    state: &State,
    request: &Allocate,
    slots: &'a [Vec<Choice>],
    now: ClusterTime,
) -> Result<Vec<Pick<'a>>, Refusal> {
    let mut picks: Vec<Option<Pick<'a>>> = vec![None; slots.len()];
    let mut search = Search::new(state, request, slots, now);
    for address in &request.requested {
        let served = |slot: usize| picks.get(slot).is_some_and(Option::is_some);
        let (slot, choice) = search.place_requested(slots, served, *address)?;
        if let Some(pick) = picks.get_mut(slot) {
            *pick = Some(search.take(choice, *address));
        }
    }
    for (slot, (choices, pick)) in slots.iter().zip(&mut picks).enumerate() {
        if pick.is_none() {
            search.check_reserved(choices)?;
            *pick = search.pick_free(choices);
        }
        if pick.is_none() {
            let is_kept = |choice: &Choice| state.doubts(&choice.pool) && search.has_free(choice);
            return Err(match choices.iter().any(is_kept) {
                true => Refusal::KeptForUnreported,
                false => search.exhausted(slot, choices),
            });
        }
    }
    Ok(picks.into_iter().flatten().collect())
}

/// The search for free addresses for one request.
pub(crate) struct Search<'s, 'a> {
    state: &'s State,
    request: &'s Allocate,
    now: ClusterTime,
    /// Addresses whose cool-down is over by `now` but has not been ended yet. Empty in a command,
    /// which ends them first.
    due: BTreeSet<(&'s str, Family, u128)>,
    /// Addresses that are reserved for one of these names are available.
    names: Vec<String>,
    /// `CLUSTER/NAMESPACE/NAME` of the pod, if it is expected to return.
    identity: Option<String>,
    gateways: BTreeSet<IpAddr>,
    /// The other routers of the request. A pod may get one if an operator has allowed that.
    routers: Vec<IpAddr>,
    /// Name servers, and the routers of former pools.
    only_on_request: BTreeSet<IpAddr>,
    /// The other launcher pods of the pod's virtual machine.
    launchers: Launchers,
    /// Addresses picked so far, in whatever space: an interface cannot use the same address twice.
    picked: BTreeSet<IpAddr>,
    /// Cursors of sequential pools after the picks so far.
    cursors: BTreeMap<&'a PoolKey, IpAddr>,
}

/// The next free number, and how many taken intervals the search skipped.
#[derive(Clone, Copy, Debug)]
struct NextFree {
    number: Option<u128>,
    #[cfg_attr(not(test), expect(dead_code, reason = "tests bound the work by it"))]
    jumps: usize,
}

impl<'s, 'a> Search<'s, 'a> {
    pub(crate) fn new(
        state: &'s State,
        request: &'s Allocate,
        slots: &[Vec<Choice>],
        now: ClusterTime,
    ) -> Search<'s, 'a> {
        Search {
            state,
            request,
            now,
            due: due(state, now),
            names: state.reservation_names(&request.attachment, &request.pod),
            identity: state.returning_identity(&request.attachment, &request.pod),
            gateways: own_gateways(slots),
            routers: state.routers_of(request, slots),
            only_on_request: state.only_on_request(request, slots),
            launchers: state.launchers_around(&request.attachment, &request.pod),
            picked: BTreeSet::new(),
            cursors: BTreeMap::new(),
        }
    }

    fn family_index(&self, choice: &Choice) -> Option<&'s FamilyIndex> {
        self.state.family_index(&choice.pool.space, choice.span.family)
    }

    fn take(&mut self, choice: &'a Choice, address: IpAddr) -> Pick<'a> {
        self.picked.insert(address);
        if choice.order == Order::Sequential {
            self.cursors.insert(&choice.pool, address);
        }
        Pick { choice, address }
    }

    /// The slot and choice for a requested address.
    fn place_requested(
        &self,
        slots: &'a [Vec<Choice>],
        served: impl Fn(usize) -> bool,
        address: IpAddr,
    ) -> Result<(usize, &'a Choice), Refusal> {
        let (slot, choice) = slots
            .iter()
            .enumerate()
            .filter(|(slot, _)| !served(*slot))
            .find_map(|(slot, choices)| {
                let holding = choices.iter().filter(|choice| choice.can_hold(address));
                Some((slot, holding.min_by_key(|choice| choice.disabled)?))
            })
            .ok_or_else(|| {
                // If its slot has an address already, the other ranges are not the reason.
                let is_second = slots.iter().flatten().any(|choice| choice.can_hold(address));
                let open =
                    slots.iter().enumerate().filter(|(slot, _)| !served(*slot) && !is_second);
                let open: Vec<&Choice> = open.flat_map(|(_, choices)| choices).collect();
                Refusal::AddressOutsidePools { address, ranges: describe_ranges(&open, address) }
            })?;
        if choice.disabled {
            return Err(self.exhausted(slot, std::slice::from_ref(choice)));
        }
        let index = self.family_index(choice);
        if self.is_router(index, address) {
            return Err(Refusal::AddressIsGateway(address));
        }
        if self.picked.contains(&address) {
            return Err(Refusal::AddressTaken {
                address,
                holder: self.request.attachment.to_string(),
            });
        }
        match self.hold(choice, address) {
            Some(Hold::Owned(owner)) if self.is_predecessor(&owner) => {
                Err(Refusal::ReservedInUse { address, holder: owner.attachment.to_string() })
            }
            Some(hold) => Err(Refusal::AddressTaken { address, holder: hold.to_string() }),
            None => Ok((slot, choice)),
        }
    }

    /// Whether an address is a gateway or next hop of this request, of a pool or of an allocation.
    fn is_router(&self, index: Option<&FamilyIndex>, address: IpAddr) -> bool {
        let may_be_pod = || index.is_some_and(|index| index.may_be_router_pod(number(address)));
        self.gateways.contains(&address)
            || index.is_some_and(|index| self.state.keeps_out(index, number(address)))
            || (self.routers.contains(&address) && !may_be_pod())
    }

    /// The owner, handover, pool, reservation or wait that keeps an address from this request.
    fn hold(&self, choice: &Choice, address: IpAddr) -> Option<Hold> {
        let index = self.family_index(choice)?;
        if let Some(owner) = index.owners.get(number(address))
            && !self.state.is_only_kept(self.request, &choice.pool.space, address)
        {
            return Some(Hold::Owned(owner.unpack()));
        }
        if self.state.is_inner_end(index, choice.cidr, number(address)) {
            return Some(Hold::network_end(number(address)));
        }
        if let Some(handover) = index.handovers.closing(number(address), number(address)) {
            return Some(Hold::Handover(Arc::clone(handover)));
        }
        if let Some((_, pool)) = choice.closed_in(index, number(address), number(address)) {
            return Some(Hold::Limited(pool.to_owned()));
        }
        if let Some(reservation) = index.reservation_over(number(address))
            && !self.is_ours(reservation)
            && !self.may_name(reservation)
        {
            return Some(Hold::reservation(reservation, address));
        }
        let waits = self.rank_for_another(index, number(address)).is_some();
        self.state.hold(&choice.pool.space, address).filter(|_| waits)
    }

    /// Picks the best available address of these choices.
    pub(crate) fn pick_free(&mut self, choices: &'a [Choice]) -> Option<Pick<'a>> {
        let waiting = self.waiting(choices);
        let is_reserved = |(choice, number): &(&Choice, u128)| {
            self.family_index(choice).is_some_and(|index| index.reservation_over(*number).is_some())
        };
        // Of several reserved addresses, the pod gets the one that it had.
        let (choice, number) = waiting
            .filter(is_reserved)
            .or_else(|| self.reserved(choices))
            .or_else(|| {
                self.state
                    .is_vm_start(self.request)
                    .then(|| self.kept(choices, Kept::Guest).or(waiting))?
            })
            .or_else(|| self.kept(choices, Kept::Spare))
            .or(waiting)
            .or_else(|| self.released_by_requester(choices))
            .or_else(|| self.next_in_order(choices))
            .or_else(|| self.longest_released(choices))
            .or_else(|| self.kept(choices, Kept::Guest))?;
        Some(self.take(choice, choice.span.family.address(number)))
    }

    /// The lowest free address that is reserved for this pod. It may still be cooling down: a pod
    /// that comes back under its name gets its address back at once
    /// (docs/develop/semantics.md#cool-down).
    fn reserved(&self, choices: &'a [Choice]) -> Option<(&'a Choice, u128)> {
        choices.iter().find_map(|choice| {
            let space = self.state.spaces.get(&choice.pool.space)?;
            let lowest = |name: &String| {
                space
                    .reservations_of(name)
                    .find_map(|reservation| self.lowest_in(choice, reservation))
            };
            Some((choice, self.names.iter().filter_map(lowest).min()?))
        })
    }

    /// The lowest address of a reservation that a choice can give.
    fn lowest_in(&self, choice: &Choice, reservation: &Reservation) -> Option<u128> {
        let part = part_of(choice, reservation)?;
        let free = self.next_free(choice, part.first, part.last).number;
        let cooling = self.family_index(choice)?.cooling.range(part.first..=part.last);
        let cooling =
            cooling.map(|(number, _)| *number).find(|number| self.allows(choice, *number));
        free.into_iter().chain(cooling).min()
    }

    /// The address that waits for this interface of the pod's identity; of several, the one released
    /// last.
    fn waiting(&self, choices: &'a [Choice]) -> Option<(&'a Choice, u128)> {
        let Allocate { attachment, pod, live_migration, .. } = self.request;
        let identity = self.identity.as_ref()?;
        // After an earlier migration the guest uses the address that waits. A target pod that got it
        // could reset the guest's connections, which this network has not agreed to.
        let may_have_it = *live_migration || self.state.is_vm_start(self.request);
        if !may_have_it && self.state.launchers(attachment, pod).next().is_some() {
            return None;
        }
        let newest = choices.iter().filter_map(|choice| {
            let mut cooling = self.family_index(choice)?.cooling_for(identity, &attachment.ifname);
            Some((choice, cooling.find(|(_, number)| self.allows(choice, *number))?))
        });
        newest
            .min_by_key(|(_, (released, _))| *released)
            .map(|(choice, (_, number))| (choice, number))
    }

    /// The lowest address that the pod's virtual machine keeps for this reason, and has on no
    /// interface. With spare ones, a machine needs three addresses however often it migrates.
    fn kept(&self, choices: &'a [Choice], why: Kept) -> Option<(&'a Choice, u128)> {
        choices.iter().find_map(|choice| {
            let space = &choice.pool.space;
            let fits = |address: &IpAddr| {
                choice.span.contains(*address)
                    && self.allows(choice, number(*address))
                    && self.state.is_only_kept(self.request, space, *address)
            };
            let kept = self.launchers.keeping(why).filter(|held| held.pool.space == *space);
            Some((choice, number(kept.map(|held| held.address.addr()).filter(fits).min()?)))
        })
    }

    /// An address that this attachment or pod interface released itself and that is still cooling
    /// down.
    fn released_by_requester(&self, choices: &'a [Choice]) -> Option<(&'a Choice, u128)> {
        let Allocate { attachment, pod, .. } = self.request;
        choices.iter().find_map(|choice| {
            let released =
                self.family_index(choice)?.released_by(attachment, self.state.usable_uid(pod));
            let number = released.into_iter().find(|number| self.allows(choice, *number))?;
            Some((choice, number))
        })
    }

    /// The next free address, by the pool's order, of the first choice that has one.
    fn next_in_order(&self, choices: &'a [Choice]) -> Option<(&'a Choice, u128)> {
        self.needed(choices).find_map(|choice| {
            let number = self.least_likely_in_use(choice);
            let lowest = || self.next_from(choice, choice.span.first);
            Some((
                choice,
                number.or_else(|| lowest().filter(|it| self.is_open_to_all(choice, *it)))?,
            ))
        })
    }

    /// The choices without the new subnets that the node does not need, because a subnet that it has will do.
    fn needed(&self, choices: &'a [Choice]) -> impl Iterator<Item = &'a Choice> {
        choices.iter().filter(move |choice| {
            let is_enough = |own: &Choice| choice.alike.contains(&own.pool) && self.has_room(own);
            choice.alike.is_empty() || !choices.iter().any(is_enough)
        })
    }

    /// Whether a choice has a free address, or will give one within seconds that waits for no pod.
    fn has_room(&self, choice: &Choice) -> bool {
        let next = || self.family_index(choice)?.cooling.get(&self.longest_released_of(choice)?.2);
        self.has_free(choice) || next().is_some_and(|it| self.state.waits_for(it).is_none())
    }

    /// The next free address, by the pool's order, from `first` to the end of the range.
    fn next_from(&self, choice: &Choice, first: u128) -> Option<u128> {
        let start = self.after_cursor(choice).unwrap_or(first).max(first);
        self.next_free(choice, start, choice.span.last).number.or_else(|| {
            let before = start.checked_sub(1).filter(|before| *before >= first)?;
            self.next_free(choice, first, before).number
        })
    }

    /// While a node is unreported: an address of the upper half, or else one that was released since the recovery.
    fn least_likely_in_use(&self, choice: &Choice) -> Option<u128> {
        let upper_half = recovery::upper_half(self.state, choice)?;
        self.next_from(choice, upper_half).or_else(|| {
            let mut released = recovery::released_since(self.state, choice, self.now);
            released.find(|number| self.is_open_to_all(choice, *number))
        })
    }

    /// The position after a sequential pool's cursor, if it is inside the range.
    fn after_cursor(&self, choice: &Choice) -> Option<u128> {
        if choice.order != Order::Sequential {
            return None;
        }
        let cursor =
            self.cursors.get(&choice.pool).or_else(|| self.state.cursors.get(&choice.pool))?;
        let next = number(*cursor).checked_add(1)?;
        (choice.span.first <= next && next <= choice.span.last).then_some(next)
    }

    /// Whether a choice's range has a free address.
    pub(crate) fn has_free(&self, choice: &Choice) -> bool {
        self.next_free(choice, choice.span.first, choice.span.last).number.is_some()
    }

    /// Whether one of the first `looked_at` cooling addresses of a choice will be available to this
    /// request.
    pub(crate) fn has_cooling(&self, choice: &Choice, looked_at: usize) -> bool {
        let cooling = self.family_index(choice).map(|index| &index.cooling);
        let cooling =
            cooling.into_iter().flat_map(|all| all.range(choice.span.first..=choice.span.last));
        cooling.take(looked_at).any(|(number, _)| self.allows(choice, *number))
    }

    /// The cooling address of the lowest rank that was released longest ago, if its shortest
    /// cool-down is over. To wait some seconds for it is better than to take one of a higher rank.
    fn longest_released(&self, choices: &'a [Choice]) -> Option<(&'a Choice, u128)> {
        let ((_, released, number), choice) = self
            .needed(choices)
            .filter_map(|choice| Some((self.longest_released_of(choice)?, choice)))
            .min_by_key(|((rank, released, number), choice)| {
                (*rank, *released, choice.span.family, *number)
            })?;
        (released.plus_ms(FORCED_REUSE_AFTER_MS) <= self.now).then_some((choice, number))
    }

    fn longest_released_of(&self, choice: &Choice) -> Option<CoolingKey> {
        let index = self.family_index(choice).filter(|_| !choice.disabled)?;
        let is_allowed = |(_, _, number): &CoolingKey| self.is_open_to_all(choice, *number);
        let net = Span::of_net(choice.cidr);
        if let Some(cidr) = index.cidrs.get(choice.cidr.prefix_len(), net) {
            let is_open =
                |(rank, ..): &CoolingKey| *rank == Rank::Unproven || !self.state.has_version_5();
            // Of the higher ranks, it can only have those of its other interfaces.
            let own = self.identity.iter().flat_map(|it| index.all_cooling_for(it));
            let own =
                own.filter_map(|at| index.cooling.get(&at).map(|it| (it.rank, it.released, at)));
            let open = cidr.cooling.iter().copied().take_while(is_open).find(is_allowed);
            return open.or_else(|| own.filter(is_allowed).min());
        }
        // No pool with this network exists yet, so there is no index.
        let cooling = index.cooling.range(choice.span.first..=choice.span.last);
        cooling.map(|(number, it)| (it.rank, it.released, *number)).filter(is_allowed).min()
    }

    /// Whether a choice may hand out a number. Ignores its present owner, and a wait of the lowest rank unless the pod names a set.
    fn allows(&self, choice: &Choice, number: u128) -> bool {
        let rank = || self.rank_for_another(self.family_index(choice)?, number);
        choice.span.first <= number
            && number <= choice.span.last
            && self.blocked_up_to(choice, number).is_none()
            && rank().is_none_or(|it| it == Rank::Unproven && !self.has_set(choice))
    }

    /// The same for a pod that has no claim to the number.
    fn is_open_to_all(&self, choice: &Choice, number: u128) -> bool {
        self.allows(choice, number) && !recovery::is_kept_for_unreported(self.state, choice, number)
    }

    /// If a number is excluded, a gateway, already picked, closed by a handover or another pool, or
    /// reserved for others: the last number that is blocked for the same reason. A disabled pool blocks all.
    fn blocked_up_to(&self, choice: &Choice, number: u128) -> Option<u128> {
        if choice.disabled {
            return Some(choice.span.last);
        }
        if let Some(last) = choice.exclude.last_of(number) {
            return Some(last);
        }
        let address = choice.span.family.address(number);
        let index = self.family_index(choice);
        if self.picked.contains(&address) || self.is_router(index, address) {
            return Some(number);
        }
        if self.only_on_request.contains(&address)
            && index.is_none_or(|it| it.reservation_over(number).is_none())
        {
            return Some(number);
        }
        let index = index?;
        if self.state.is_inner_end(index, choice.cidr, number) {
            return Some(number);
        }
        if let Some(last) = index.handovers.closed_up_to(number) {
            return Some(last);
        }
        if let Some((last, _)) = choice.closed_in(index, number, number) {
            return Some(last);
        }
        let reservation = index.reservation_over(number)?;
        // With a set, the choice excludes all that the pod does not name.
        let has_set = self.has_set(choice);
        let is_open = self.is_ours(reservation) || has_set && self.may_name(reservation);
        (!is_open).then(|| crate::model::number::number(reservation.spec.last))
    }

    /// The last number from `number` to `last` that comes before one whose cool-down is over.
    fn up_to_due(&self, choice: &Choice, number: u128, last: u128) -> Option<u128> {
        let place = |number| (choice.pool.space.as_str(), choice.span.family, number);
        match self.due.range(place(number)..=place(last)).next() {
            None => Some(last),
            Some((_, _, due)) => due.checked_sub(1).filter(|before| *before >= number),
        }
    }

    /// The lowest free number in a part of a choice's range.
    fn next_free(&self, choice: &Choice, first: u128, last: u128) -> NextFree {
        let index = self.family_index(choice);
        let mut next = Some(first);
        let mut jumps = 0;
        while let Some(number) = next.filter(|number| *number <= last) {
            let taken = index.and_then(|index| index.taken.last_of(number));
            let taken = taken.and_then(|last| self.up_to_due(choice, number, last));
            match taken.or_else(|| self.blocked_up_to(choice, number)) {
                None => return NextFree { number: Some(number), jumps },
                Some(end) => next = end.checked_add(1),
            }
            jumps += 1;
        }
        NextFree { number: None, jumps }
    }

    fn exhausted(&self, slot: usize, choices: &[Choice]) -> Refusal {
        let (pools, PoolCounters { capacity, allocated, cooling }) = self.holdings(choices);
        // A group can stand for more pools than the status of a call has room for.
        let more = (pools.len() > MAX_SLOTS).then(|| "...".to_owned());
        let pools = pools.into_iter().take(MAX_SLOTS).map(PoolKey::to_string);
        let pools: Vec<String> = pools.chain(more).collect();
        Refusal::PoolExhausted { slot, pools: pools.join(","), allocated, capacity, cooling }
    }

    /// The pools of a slot, and the counters of their ranges added up.
    pub(crate) fn holdings<'c>(&self, choices: &'c [Choice]) -> (Vec<&'c PoolKey>, PoolCounters) {
        let mut pools: Vec<&PoolKey> = Vec::new();
        let mut sum = PoolCounters::default();
        for choice in choices {
            let seen = pools.contains(&&choice.pool);
            if !seen {
                pools.push(&choice.pool);
            }
            if seen && choice.inline.is_none() {
                continue;
            }
            let counters = self.count(choice);
            sum.allocated = sum.allocated.saturating_add(counters.allocated);
            sum.capacity = sum.capacity.saturating_add(counters.capacity);
            sum.cooling = sum.cooling.saturating_add(counters.cooling);
        }
        (pools, sum)
    }

    fn count(&self, choice: &Choice) -> PoolCounters {
        let exclude = self.exclusions(choice);
        let (allocated, cooling) = self.state.taken_in(&choice.pool.space, choice.span, &exclude);
        let capacity = self.state.capacity(choice.span, &exclude, self.family_index(choice));
        PoolCounters { capacity, allocated, cooling }
    }

    /// The exclusions of a choice, with the gateways of the request, and what a pod must ask for.
    pub(crate) fn exclusions(&self, choice: &Choice) -> Intervals {
        let mut exclude =
            self.state.with_inner_ends(&choice.pool.space, choice.cidr, &choice.exclude);
        for kept in
            self.gateways.iter().chain(&self.only_on_request).filter(|it| choice.can_hold(**it))
        {
            exclude.insert(number(*kept), number(*kept));
        }
        exclude
    }
}

/// The addresses of a reservation that are in the range of a choice.
fn part_of(choice: &Choice, Reservation { spec, .. }: &Reservation) -> Option<Span> {
    let part = choice.span.intersection(number(spec.first), number(spec.last));
    part.filter(|_| Family::of(spec.first) == choice.span.family)
}

/// Addresses whose cool-down is over at the time `now`.
fn due(state: &State, now: ClusterTime) -> BTreeSet<(&str, Family, u128)> {
    let due = state.cooling_ends.iter().take_while(|(until, _)| *until <= now);
    due.map(|(_, key)| (key.space.as_str(), Family::of(key.address), number(key.address))).collect()
}

/// The addresses that these choices offer, as text. If `wanted` is inside a range, it is an
/// exclusion.
pub(crate) fn describe_ranges(choices: &[&Choice], wanted: IpAddr) -> String {
    const NAMED: usize = 4;
    let one = |choice: &&Choice| {
        let family: Family = choice.span.family;
        let (first, last) = (family.address(choice.span.first), family.address(choice.span.last));
        let is_excluded = choice.span.contains(wanted);
        format!("{first}-{last}{}", if is_excluded { " minus exclusions" } else { "" })
    };
    let mut ranges: Vec<String> = choices.iter().take(NAMED).map(one).collect();
    if choices.len() > NAMED {
        ranges.push("...".to_owned());
    }
    ranges.join(", ")
}

#[cfg(test)]
mod tests;
