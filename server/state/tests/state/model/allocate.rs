//! ADD: the addresses of a request, or why there are none.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use quorate_state::command::{Allocate, Slot};
use quorate_state::record::Rank;
use quorate_state::types::{AttachmentKey, Kept, Order, Pod, PoolKey, Revision, Stamp};

use super::fit::usable;
use super::guest::is_namesake;
use super::range::Choice;
use super::subnet::is_place;
use super::{Expected, Given, Holding, Kind, Model, NANOS_A_MS, Pool, REUSE_AFTER_MS};
use crate::sequence::names::{are_one_vm, fits, is_in_set, returns_as};

/// A request in progress: what it may get, and what it has got so far.
pub(super) struct Request<'a> {
    ask: &'a Allocate,
    pub(super) slots: Vec<Vec<Choice>>,
    /// The address of each slot, and the choice that gave it.
    taken: Vec<Option<(IpAddr, usize)>>,
    cursors: BTreeMap<PoolKey, IpAddr>,
}

impl Model {
    pub(super) fn allocate(
        &mut self,
        ask: &Allocate,
        revision: Revision,
    ) -> Result<Expected, Kind> {
        self.refuse_the_late(ask)?;
        if self.nodes[&ask.attachment.node].dead.contains(&ask.machine_id) {
            return Err(Kind::Retired(ask.machine_id.clone()));
        }
        let other = self.other_sandbox(ask);
        if let Some((key, latest)) = &other
            && ask.stamp <= *latest
        {
            return Err(Kind::Superseded(key.container_id.clone()));
        }
        if let (Some((key, _)), Some(named)) = (&other, &ask.replaces)
            && key.container_id != *named
        {
            return Err(Kind::ReplacementUnnamed(key.container_id.clone()));
        }
        if let Some(own) = self.holdings.get(&ask.attachment) {
            if let Some(address) =
                self.shared_with_strangers(ask, &ask.attachment, own.given.iter())
            {
                return Err(Kind::AddressTaken(address));
            }
            return Ok(self.repeat(ask, other.map(|(key, _)| key), revision));
        }
        let mut request = self.request(ask)?;
        let moves = other.as_ref().is_some_and(|(key, _)| {
            let beyond_limits = self.beyond_limits(ask, key);
            self.moves(&mut request, key) || beyond_limits.map(|it| request = it).is_some()
        });
        let mut passed = None;
        if let Some((key, _)) = &other {
            if moves {
                passed = self.holdings.remove_entry(key);
            } else {
                self.end(key);
            }
            self.fence(key, ask.stamp);
            // That sandbox may have had the end of a network, or been the last pod in one.
            for choice in request.slots.iter_mut().flatten() {
                choice.ends = self.inner_ends(&choice.pool.space, choice.cidr);
            }
        }
        let launchers = if ask.live_migration { self.counterparts(ask) } else { Vec::new() };
        let moves = moves || launchers.iter().any(|key| self.shares(&mut request, key));
        if !moves {
            self.refuse_the_unfit(&request, &launchers)?;
            let all = || request.slots.iter().flatten();
            if let Some(kind) = all().find_map(|choice| self.other_way(&ask.space, choice, all())) {
                return Err(kind);
            }
            self.serve_requested(&mut request)?;
            self.serve_the_rest(&mut request)?;
            for ((_, choice), slot) in request.taken.iter().flatten().zip(&request.slots) {
                self.check_routers(ask, &slot[*choice])?;
            }
        }
        let expected = self.hand_over(request, moves, revision);
        self.note_start(ask, revision);
        if let Some((key, older)) = passed {
            self.holdings.get_mut(&ask.attachment).expect("just made").has_returned =
                older.has_returned;
            self.give_up(&key, &older);
        }
        Ok(expected)
    }

    /// A repeated request gets the same addresses. If it is newer, it replaces pod and network
    /// namespace; if an older sandbox has the same pod interface, that one ends.
    fn repeat(
        &mut self,
        ask: &Allocate,
        other: Option<AttachmentKey>,
        revision: Revision,
    ) -> Expected {
        let newer = self.holdings[&ask.attachment].latest < ask.stamp;
        if let (Some(other), true) = (other, newer) {
            self.end(&other);
            self.fence(&other, ask.stamp);
        }
        let holding = self.holdings.get_mut(&ask.attachment).expect("it is repeated");
        holding.revision = revision;
        if newer {
            holding.latest = ask.stamp;
            holding.pod = ask.pod.clone();
            holding.machine_id = ask.machine_id.clone();
            holding.boot_id = ask.boot_id.clone();
        }
        let addresses = holding.own().map(|given| given.address).collect();
        let is_own = vec![true; holding.own().count()];
        Expected::Allocated { addresses, fresh: false, sources: self.sources(ask, &is_own) }
    }

    fn refuse_the_late(&self, ask: &Allocate) -> Result<(), Kind> {
        let floor = self.nodes[&ask.attachment.node].floor;
        if floor != Stamp::default() && ask.stamp <= floor {
            return Err(Kind::Fenced(floor));
        }
        match self.fences.get(&ask.attachment) {
            Some((stamp, _)) if ask.stamp <= *stamp => Err(Kind::Fenced(*stamp)),
            _ => Ok(()),
        }
    }

    /// The other container that has addresses for this pod interface.
    fn other_sandbox(&self, ask: &Allocate) -> Option<(AttachmentKey, Stamp)> {
        let wanted = &ask.attachment;
        self.holdings
            .iter()
            .find(|(key, holding)| {
                !ask.pod.uid.is_empty()
                    && holding.pod.uid == ask.pod.uid
                    && key.node == wanted.node
                    && key.network == wanted.network
                    && key.ifname == wanted.ifname
                    && key.container_id != wanted.container_id
            })
            .map(|(key, holding)| (key.clone(), holding.latest))
    }

    pub(super) fn request<'a>(&self, ask: &'a Allocate) -> Result<Request<'a>, Kind> {
        let mut slots = Vec::new();
        for slot in &ask.slots {
            let offers = self
                .counted(ask, slot)
                .into_iter()
                .map(|it| self.offers(space_of(ask, slot), it, ask));
            slots.push(usable(offers.collect::<Result<Vec<_>, _>>()?.concat()));
        }
        for choice in slots.iter_mut().flatten().filter(|_| self.version >= 5) {
            choice.addresses.retain(|it| is_in_set(ask, *it));
        }
        Ok(Request::new(ask, slots))
    }

    /// The request with the addresses of another sandbox, if it could have them without any limits.
    fn beyond_limits<'a>(&self, ask: &'a Allocate, old: &AttachmentKey) -> Option<Request<'a>> {
        let is_of_another = |choice: &Choice| match self
            .pools
            .get(&choice.pool)
            .filter(|it| self.parent(&it.spec).is_some())
        {
            Some(subnet) => subnet.spec.placement.nodes != [old.node.clone()],
            None => self.specs(&choice.pool.space).iter().any(|it| is_place(it, choice.cidr)),
        };
        let of_slot = |(slot, given): (&Slot, &Given)| {
            slot.choices
                .iter()
                .flat_map(|it| self.around(space_of(ask, slot), it, given.address))
                .filter(|choice| choice.pool == given.pool || !is_of_another(choice))
                .collect()
        };
        let mut request = Request::new(
            ask,
            ask.slots.iter().zip(self.holdings[old].own()).map(of_slot).collect(),
        );
        (request.slots.len() == ask.slots.len() && self.moves(&mut request, old)).then_some(request)
    }

    /// Takes the addresses of another launcher pod, unless a pool closes one.
    fn shares(&self, request: &mut Request<'_>, launcher: &AttachmentKey) -> bool {
        let is_shared = self.moves(request, launcher)
            && request
                .taken
                .iter()
                .flatten()
                .zip(&request.slots)
                .all(|((address, choice), slot)| !slot[*choice].closed.contains(address));
        if !is_shared {
            request.taken.fill(None);
        }
        is_shared
    }

    fn refuse_the_unfit(
        &self,
        request: &Request<'_>,
        launchers: &[&AttachmentKey],
    ) -> Result<(), Kind> {
        for shared in launchers.iter().filter_map(|key| self.beyond_limits(request.ask, key)) {
            let mut slots = shared.taken.iter().flatten().zip(&request.slots);
            if let Some(slot) = slots.position(|((address, _), slot)| {
                !slot.iter().flat_map(Choice::open).any(|it| it == *address)
            }) {
                return Err(Kind::NoMigration { slot });
            }
        }
        let mut slots = request.slots.iter().zip(&request.ask.slots);
        let unfit = slots.position(|(found, asked)| found.is_empty() && !asked.choices.is_empty());
        unfit.map_or(Ok(()), |slot| Err(Kind::NoPoolFits { slot }))
    }

    /// The launcher pods of the same virtual machine, the last one changed first.
    pub(super) fn launchers(&self, of: &AttachmentKey, pod: &Pod) -> Vec<&AttachmentKey> {
        let mut all: Vec<_> = self.holdings.iter().collect();
        all.retain(|(key, held)| are_one_vm((of, pod), (key, &held.pod)));
        all.sort_by_key(|(_, held)| held.revision);
        all.into_iter().rev().map(|(key, _)| key).collect()
    }

    /// One of these addresses of an attachment that others have too, unless the pod is one of them.
    fn shared_with_strangers<'a>(
        &self,
        ask: &Allocate,
        key: &AttachmentKey,
        mut given: impl Iterator<Item = &'a Given>,
    ) -> Option<IpAddr> {
        let launchers = self.launchers(&ask.attachment, &ask.pod);
        let is_stranger = |owner: &&AttachmentKey| *owner != key && !launchers.contains(owner);
        let is_shared =
            |given: &&Given| self.owners(&given.pool.space, given.address).iter().any(is_stranger);
        given.find(is_shared).map(|given| given.address)
    }

    /// Takes the addresses of another sandbox, if they match the slots.
    fn moves(&self, request: &mut Request<'_>, old: &AttachmentKey) -> bool {
        let holding = &self.holdings[old];
        let addresses: Vec<IpAddr> = holding.own().map(|given| given.address).collect();
        let fits = addresses.len() == request.slots.len()
            && self.shared_with_strangers(request.ask, old, holding.own()).is_none()
            && request.ask.requested.iter().all(|wanted| addresses.contains(wanted));
        let choices: Option<Vec<usize>> = holding
            .own()
            .zip(&request.slots)
            .map(|(given, slot)| {
                let has_it = |choice: &Choice| {
                    choice.pool.space == given.pool.space
                        && choice.addresses.contains(&given.address)
                };
                let is_open = |it: &Choice| has_it(it) && !it.closed.contains(&given.address);
                slot.iter().position(is_open).or(slot.iter().position(has_it))
            })
            .collect();
        match choices {
            Some(choices) if fits && !addresses.iter().any(|a| request.is_own_gateway(*a)) => {
                request.taken = addresses.into_iter().zip(choices).map(Some).collect();
                true
            }
            _ => false,
        }
    }

    fn serve_requested(&self, request: &mut Request<'_>) -> Result<(), Kind> {
        for wanted in &request.ask.requested {
            let place = (0..request.slots.len())
                .filter(|slot| request.taken[*slot].is_none())
                .find_map(|slot| {
                    let holds = |choice: &Choice| choice.addresses.contains(wanted);
                    let gives = |choice: &Choice| holds(choice) && !choice.disabled;
                    let choices = || request.slots[slot].iter();
                    choices()
                        .position(gives)
                        .or(choices().position(holds))
                        .map(|choice| (slot, choice))
                });
            let Some((slot, choice)) = place else {
                return Err(Kind::AddressOutsidePools(*wanted));
            };
            if request.slots[slot][choice].disabled {
                return Err(Kind::PoolExhausted { slot });
            }
            let space = &request.slots[slot][choice].pool.space;
            if self.is_router(request, space, *wanted) {
                return Err(Kind::AddressIsGateway(*wanted));
            }
            if !self.could_have(request, space, *wanted)
                && !self.could_reuse(request, space, *wanted)
                || self.rank_for_another(request.ask, space, *wanted).is_some()
                || request.slots[slot][choice].closed.contains(wanted)
                || request.slots[slot][choice].ends.contains(wanted)
            {
                return Err(Kind::AddressTaken(*wanted));
            }
            request.take(slot, *wanted, choice);
        }
        Ok(())
    }

    fn serve_the_rest(&self, request: &mut Request<'_>) -> Result<(), Kind> {
        for slot in 0..request.slots.len() {
            if request.taken[slot].is_none() {
                self.wait_for_reserved(request, slot)?;
                let (address, choice) =
                    self.pick(request, slot).ok_or(Kind::PoolExhausted { slot })?;
                request.take(slot, address, choice);
            }
        }
        Ok(())
    }

    /// A pod takes no other address because another pod has its reserved one.
    fn wait_for_reserved(&self, request: &Request<'_>, slot: usize) -> Result<(), Kind> {
        let ask = request.ask;
        let is_another = |key: &AttachmentKey| {
            let pod = &self.holdings[key].pod;
            (ask.pod.uid.is_empty() || pod.uid != ask.pod.uid)
                && (&key.node, &key.container_id)
                    != (&ask.attachment.node, &ask.attachment.container_id)
                && (self.is_start(ask) || !are_one_vm((&ask.attachment, &ask.pod), (key, pod)))
        };
        let in_use = request.find(slot, |space, address| {
            self.is_reserved_for(ask, space, address)
                && self.owner(space, address).is_some_and(is_another)
                && self.allows(request, space, address)
        });
        match in_use.filter(|_| self.version >= 5 && self.pick_reserved(request, slot).is_none()) {
            Some((address, _)) => Err(Kind::AddressTaken(address)),
            None => Ok(()),
        }
    }

    fn is_reserved_for(&self, ask: &Allocate, space: &str, address: IpAddr) -> bool {
        self.reservation(space, address).is_some_and(|it| fits(it.identity.as_deref(), &ask.pod))
    }

    /// The rank of an address that waits for another pod, and is not reserved for this one.
    fn rank_for_another(&self, ask: &Allocate, space: &str, address: IpAddr) -> Option<Rank> {
        let rest = self.resting.get(&(space.to_owned(), address)).filter(|_| self.version >= 5)?;
        let is_anothers = rest.waits_for.is_some() && rest.waits_for != returns_as(&ask.pod);
        (is_anothers && !self.is_reserved_for(ask, space, address)).then_some(rest.rank)
    }

    /// Whether only a cool-down keeps the address from this request.
    fn could_have(&self, request: &Request<'_>, space: &str, address: IpAddr) -> bool {
        self.owner(space, address).is_none() && self.allows(request, space, address)
    }

    /// Whether the request may have an address that its virtual machine has on no interface.
    fn could_reuse(&self, request: &Request<'_>, space: &str, address: IpAddr) -> bool {
        self.is_only_kept(request.ask, space, address) && self.allows(request, space, address)
    }

    fn is_router(&self, request: &Request<'_>, space: &str, address: IpAddr) -> bool {
        self.is_gateway(space, address)
            || request.is_own_gateway(address)
            || request.names_router(address) && !self.may_be_router_pod(space, address)
    }

    /// Whether only an owner or a cool-down keeps the address from this request.
    fn allows(&self, request: &Request<'_>, space: &str, address: IpAddr) -> bool {
        let (kept, ask) = (self.reservation(space, address), request.ask);
        let is_named = ask.requested.contains(&address)
            || ask.among.iter().any(|(first, last)| (*first..=*last).contains(&address));
        let has_set = ask.among.iter().any(|(first, _)| first.is_ipv4() == address.is_ipv4());
        let opens = |identity: Option<&str>| {
            fits(identity, &ask.pod)
                || identity == Some("ns/*")
                    && ask.pod.namespace == "ns"
                    && is_named
                    && self.version >= 5
        };
        !self.is_router(request, space, address)
            && !request.taken.iter().flatten().any(|(taken, _)| *taken == address)
            && kept.is_none_or(|r| opens(r.identity.as_deref()))
            && self
                .rank_for_another(ask, space, address)
                .is_none_or(|it| it == Rank::Unproven && !has_set)
            && (kept.is_some()
                || request.ask.requested.contains(&address)
                || !self.is_only_on_request(request.ask, &request.slots, address))
    }

    fn is_free(&self, request: &Request<'_>, space: &str, address: IpAddr) -> bool {
        let rests = self.resting.contains_key(&(space.to_owned(), address));
        self.could_have(request, space, address) && !rests
    }

    pub(super) fn pick(&self, request: &Request<'_>, slot: usize) -> Option<(IpAddr, usize)> {
        let waiting = self.pick_waiting(request, slot);
        let is_reserved = |(address, choice): &(IpAddr, usize)| {
            self.reservation(&request.slots[slot][*choice].pool.space, *address).is_some()
        };
        waiting
            .filter(is_reserved)
            .or_else(|| self.pick_reserved(request, slot))
            .or_else(|| {
                self.pick_kept(request, slot, Kept::Guest)
                    .or(waiting)
                    .filter(|_| self.is_start(request.ask))
            })
            .or_else(|| self.pick_kept(request, slot, Kept::Spare))
            .or(waiting)
            .or_else(|| self.pick_own(request, slot))
            .or_else(|| self.pick_free(request, slot))
            .or_else(|| self.pick_oldest(request, slot))
            .or_else(|| self.pick_kept(request, slot, Kept::Guest))
    }

    fn pick_kept(&self, request: &Request<'_>, slot: usize, why: Kept) -> Option<(IpAddr, usize)> {
        let others = self.other_pods(&request.ask.attachment, &request.ask.pod);
        request.find(slot, |space, address| {
            let mut given = others.iter().flat_map(|key| &self.holdings[*key].given);
            given.any(|given| given.kept == Some(why) && given.is(space, address))
                && self.could_reuse(request, space, address)
        })
    }

    fn pick_reserved(&self, request: &Request<'_>, slot: usize) -> Option<(IpAddr, usize)> {
        request.find(slot, |space, address| {
            self.is_reserved_for(request.ask, space, address)
                && self.could_have(request, space, address)
        })
    }

    fn pick_waiting(&self, request: &Request<'_>, slot: usize) -> Option<(IpAddr, usize)> {
        let ask = request.ask;
        let identity = returns_as(&ask.pod)?;
        let launchers = self.launchers(&ask.attachment, &ask.pod);
        if !ask.live_migration
            && !self.is_start(ask)
            && launchers.iter().any(|key| is_namesake(key, &ask.attachment))
        {
            return None;
        }
        let times: BTreeSet<u64> = self.resting.values().map(|rest| rest.released).collect();
        times.into_iter().rev().find_map(|released| {
            request.find(slot, |space, address| {
                self.resting.get(&(space.to_owned(), address)).is_some_and(|rest| {
                    (rest.released, rest.waits_for) == (released, Some(identity))
                        && rest.attachment.ifname == ask.attachment.ifname
                        && self.could_have(request, space, address)
                })
            })
        })
    }

    fn pick_own(&self, request: &Request<'_>, slot: usize) -> Option<(IpAddr, usize)> {
        let ask = request.ask;
        request.find(slot, |space, address| {
            let Some(resting) = self.resting.get(&(space.to_owned(), address)) else {
                return false;
            };
            let own_pod = !ask.pod.uid.is_empty()
                && resting.pod_uid == ask.pod.uid
                && resting.attachment.ifname == ask.attachment.ifname;
            (own_pod || resting.attachment == ask.attachment && !resting.may_be_used)
                && self.could_have(request, space, address)
        })
    }

    fn pick_free(&self, request: &Request<'_>, slot: usize) -> Option<(IpAddr, usize)> {
        self.needed(request, slot).into_iter().find_map(|(index, choice)| {
            let is_free = |a: &IpAddr| self.is_free(request, &choice.pool.space, *a);
            let free: Vec<IpAddr> = choice.open().filter(is_free).collect();
            let after_cursor = match choice.order {
                Order::Lowest => None,
                Order::Sequential => request
                    .cursors
                    .get(&choice.pool)
                    .or(choice.cursor.as_ref())
                    .and_then(|cursor| free.iter().find(|address| *address > cursor)),
            };
            after_cursor.or(free.first()).map(|address| (*address, index))
        })
    }

    /// The choices that give new addresses, but no new subnet while an equal one of the node has room.
    fn needed<'a>(&self, request: &'a Request<'_>, slot: usize) -> Vec<(usize, &'a Choice)> {
        let has_room = |own: &Choice| {
            let space = &own.pool.space;
            let next = self
                .oldest_of(request, own)
                .map(|(.., address)| &self.resting[&(space.clone(), address)]);
            own.open().any(|it| self.is_free(request, space, it))
                || next.is_some_and(|it| it.waits_for.is_none())
        };
        let is_needed = |(_, new): &(usize, &Choice)| {
            !request.enabled(slot).any(|(_, own)| new.alike.contains(&own.pool) && has_room(own))
        };
        request.enabled(slot).filter(is_needed).collect()
    }

    /// The cooling address that a choice would give away first.
    fn oldest_of(&self, request: &Request<'_>, choice: &Choice) -> Option<(Rank, u64, IpAddr)> {
        let space = &choice.pool.space;
        let available = choice.open().filter(|it| self.could_have(request, space, *it));
        available
            .filter_map(|it| {
                self.resting.get(&(space.clone(), it)).map(|rest| (rest.rank, rest.released, it))
            })
            .min()
    }

    fn pick_oldest(&self, request: &Request<'_>, slot: usize) -> Option<(IpAddr, usize)> {
        let each = self.needed(request, slot).into_iter();
        let ((_, released, address), index) =
            each.filter_map(|(index, it)| Some((self.oldest_of(request, it)?, index))).min()?;
        (released + REUSE_AFTER_MS * NANOS_A_MS <= self.clock).then_some((address, index))
    }

    /// Creates missing pools, and stores the addresses of all slots.
    fn hand_over(&mut self, request: Request<'_>, moved: bool, revision: Revision) -> Expected {
        let ask = request.ask;
        let mut routers = ask.routers.clone();
        let (mut given, mut is_own, mut has_returned) = (Vec::new(), Vec::new(), false);
        for (slot, taken) in request.taken.iter().enumerate() {
            let (address, index) = taken.expect("every slot is served");
            let choice = &request.slots[slot][index];
            // An earlier slot may have made the subnet that has the network of a range.
            let made = choice.to_make.as_ref().and(self.pools.get(&choice.pool));
            let late = made
                .filter(|_| choice.routers.is_empty())
                .and_then(|it| it.spec.gateway.or(self.parent(&it.spec)?.gateway));
            routers.extend(choice.bridge().filter(|_| ask.bridge_is_gateway && late.is_none()));
            given.push(Given {
                address,
                prefix_len: choice.cidr.prefix_len(),
                pool: choice.pool.clone(),
                routers: (choice.routers.iter().copied().chain(late))
                    .filter(|router| router.is_ipv4() == address.is_ipv4())
                    .collect(),
                kept: None,
            });
            is_own.push(moved || self.is_meant_for(ask, &choice.pool.space, address));
            let rest = self.resting.remove(&(choice.pool.space.clone(), address));
            has_returned |= ask.pod.name == "web-0"
                && rest.is_some_and(|rest| rest.waits_for == Some("c/ns/web-0"));
            if let Some(spec) = choice.to_make.clone()
                && (self.parent(&spec).is_some() || !self.pools.contains_key(&spec.key))
            {
                let pool = Pool { spec, updated: revision, cursor: None, is_made: true };
                self.pools.insert(choice.pool.clone(), pool);
            }
        }
        // The last slot of a pool counts, even if its address was requested and so taken first.
        for (choices, taken) in request.slots.iter().zip(&request.taken).filter(|_| !moved) {
            let (address, index) = taken.expect("each slot has an address");
            if choices[index].order == Order::Sequential {
                self.pools.get_mut(&choices[index].pool).expect("it gave one").cursor =
                    Some(address);
            }
        }
        for router in &routers {
            if let Some(near) = given.iter_mut().find(|given| given.subnet().contains(router)) {
                near.routers.insert(*router);
            }
        }
        let addresses = given.iter().map(|given| given.address).collect();
        self.add_kept_addresses(ask, &mut given);
        self.holdings.insert(
            ask.attachment.clone(),
            Holding {
                pod: ask.pod.clone(),
                machine_id: ask.machine_id.clone(),
                boot_id: ask.boot_id.clone(),
                made: ask.stamp,
                latest: ask.stamp,
                revision,
                born: revision.index,
                given,
                has_returned,
            },
        );
        Expected::Allocated { addresses, fresh: true, sources: self.sources(ask, &is_own) }
    }
}

/// The space of a slot: its own, or that of the request.
pub(super) fn space_of<'a>(ask: &'a Allocate, slot: &'a Slot) -> &'a str {
    match &slot.space {
        Some(space) => space,
        None => &ask.space,
    }
}

impl<'a> Request<'a> {
    pub(super) fn new(ask: &'a Allocate, slots: Vec<Vec<Choice>>) -> Request<'a> {
        Request { ask, taken: vec![None; slots.len()], slots, cursors: BTreeMap::new() }
    }

    fn names_router(&self, address: IpAddr) -> bool {
        let mut choices = self.slots.iter().flatten();
        self.ask.routers.contains(&address)
            || self.ask.bridge_is_gateway && choices.any(|choice| choice.bridge() == Some(address))
    }

    /// Whether an address is the gateway of one of the request's inline ranges.
    fn is_own_gateway(&self, address: IpAddr) -> bool {
        self.slots.iter().flatten().any(|choice| choice.gateway == Some(address))
    }

    /// The choices of a slot that give new addresses, with their positions.
    fn enabled(&self, slot: usize) -> impl Iterator<Item = (usize, &Choice)> {
        self.slots[slot].iter().enumerate().filter(|(_, choice)| !choice.disabled)
    }

    /// The first suitable address, choice by choice.
    fn find(&self, slot: usize, will_do: impl Fn(&str, IpAddr) -> bool) -> Option<(IpAddr, usize)> {
        self.enabled(slot).find_map(|(index, choice)| {
            let will_do = |address: &IpAddr| will_do(&choice.pool.space, *address);
            let found = choice.open().find(will_do);
            found.map(|address| (address, index))
        })
    }

    pub(super) fn take(&mut self, slot: usize, address: IpAddr, choice: usize) {
        self.taken[slot] = Some((address, choice));
        let choice = &self.slots[slot][choice];
        if choice.order == Order::Sequential {
            self.cursors.insert(choice.pool.clone(), address);
        }
    }
}
