//! ADD: assigns addresses to an attachment (docs/develop/semantics.md#stamps-and-fences,
//! docs/develop/semantics.md#one-pod-interface-one-address).

pub(crate) mod choice;
pub(crate) mod fit;
mod kept_back;
pub(crate) mod order;
pub(crate) mod overlap_mode;
pub(crate) mod pick;
mod ranges;
mod subnet;

use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;
use quorate_bugs::planted;
use quorate_proto::limits::MAX_LIST;

use crate::index::hold::Hold;
use crate::index::packed::Packed;
use crate::index::state::State;
use crate::index::stored::Write;
use crate::model::command::Allocate;
use crate::model::number::{Family, number};
use crate::model::outcome::{Done, EventKind, Outcome, Refusal};
use crate::model::placement::Misfit;
use crate::model::record::{Allocation, Assigned, Origin};
use crate::model::replay::Old;
use crate::model::types::{ClusterTime, Dns, Order};
use crate::rules::allocate::choice::{Choice, Pick, bridge_address, own_gateways};
use crate::rules::allocate::fit::{resolve, resolve_held};
use crate::rules::allocate::pick::pick;
use crate::rules::apply::Apply;
use crate::rules::recovery::adds as recovery;
use crate::rules::recovery::certainty::Certainty;

impl Apply<'_> {
    pub(crate) fn allocate(&mut self, request: &Allocate) -> Outcome {
        let stamp =
            self.place_stamp(&request.attachment.node, request.stamp, &request.boot_id, false)?;
        let placed = (stamp != request.stamp).then(|| Allocate { stamp, ..request.clone() });
        let request = placed.as_ref().unwrap_or(request);
        let Allocate { attachment, stamp, pod, .. } = request;
        self.check_fences(attachment, *stamp)?;
        self.state.check_machine(&attachment.node, &request.machine_id)?;
        let sandbox = self.state.allocations.of_pod(attachment, &pod.uid);
        let other = sandbox.filter(|sandbox| sandbox.attachment != *attachment);
        if let Some(other) = &other {
            check_replacement(request, other)?;
        }
        let own = self.state.allocations.get(attachment);
        recovery::check_is_current(self.state, request, own.as_deref(), other.as_deref())?;
        if let Some(own) = own.as_deref().filter(|own| !own.is_foreign()) {
            if let Some(address) = self.state.kept_by_vm(own, attachment, pod) {
                let holder =
                    self.state.returning_identity(attachment, &own.pod).unwrap_or_default();
                return Err(Refusal::AddressTaken { address, holder });
            }
            recovery::check_undisputed(self.state, request, own)?;
            return Ok(self.repeat(request, own, other.as_deref()));
        }
        let savepoint = self.savepoint();
        // The interface had addresses of another plugin, which got its DEL. This is not a repetition.
        if let Some(imported) = own {
            if *stamp <= imported.latest {
                return Err(Refusal::Fenced { fence: imported.latest });
            }
            self.end(&imported, EventKind::Replaced);
        }
        let outcome = self.take(request, other.as_deref());
        if outcome.is_err() {
            self.roll_back(&savepoint);
        }
        outcome
    }

    /// A repeated request gets the same addresses.
    ///
    /// If its stamp is newer, its pod and network namespace replace the stored ones. If an older
    /// sandbox has the same pod interface, that sandbox ends here: this attachment already has
    /// addresses of its own.
    fn repeat(&mut self, request: &Allocate, own: &Allocation, older: Option<&Allocation>) -> Done {
        if let Some(older) = older.filter(|_| request.stamp > own.latest) {
            self.end(older, EventKind::Replaced);
            self.fence(&older.attachment, request.stamp);
        }
        // It may have got the addresses of that sandbox.
        let stored = self.state.allocations.get(&own.attachment);
        let mut allocation = stored.map_or_else(|| own.clone(), Arc::unwrap_or_clone);
        allocation.revision = self.at.revision;
        allocation.is_only_in_ledger = false;
        if request.stamp > own.latest {
            allocation.latest = request.stamp;
            allocation.pod = request.pod.clone();
            allocation.netns = request.netns.clone();
            allocation.boot_id = request.boot_id.clone();
            allocation.machine_id = request.machine_id.clone();
        }
        let allocation = Arc::new(allocation);
        self.store(&allocation);
        let sources = self.state.sources(&allocation, Vec::new());
        let vacancy = self.state.vacancy(&allocation, self.state.doubts_any(&allocation));
        Done::Allocated { allocation, fresh: false, sources, vacancy }
    }

    /// Assigns the addresses of the pod interface's older sandbox, those of another launcher pod, or
    /// new ones. May fail half-way.
    fn take(&mut self, request: &Allocate, older: Option<&Allocation>) -> Outcome {
        let slots = resolve(self.state, request, self.state.clock())?;
        // Now, since the end of the older sandbox can make room for a subnet that the slots lack.
        let fits = fit::check(self.state, request, &slots);
        let attachment = &request.attachment;
        // A changed limit or label takes no address from a pod, whichever sandbox it has.
        let held = older.map(|older| resolve_held(self.state, request, older)).unwrap_or_default();
        let moved = older.and_then(|older| {
            [&slots, &held].into_iter().find_map(|slots| movable(self.state, request, slots, older))
        });
        let mut is_in_doubt =
            self.state.doubts_picks(request, moved.as_deref().unwrap_or_default());
        let mut passed = None;
        if let Some(older) = older {
            match moved {
                Some(_) => passed = Some(self.disown(older, EventKind::Replaced)),
                None => drop(self.end(older, EventKind::Replaced)),
            }
            self.fence(&older.attachment, request.stamp);
        }
        planted!(MovesByName => self.end_namesakes(attachment, &request.pod, false));
        let mut has_returned = passed.as_ref().is_some_and(|older| older.has_returned);
        let mut picked = Vec::new();
        let shared = || {
            let picks = of_other_launcher(self.state, request, &slots)?;
            is_in_doubt = self.state.doubts_picks(request, &picks);
            Some(picks)
        };
        let mut addresses: Vec<_> = match moved.or_else(shared) {
            Some(picks) => picks.iter().map(|pick| self.assign(pick)).collect(),
            None => {
                let picks = pick_new(self.state, request, &slots, fits, self.now())?;
                has_returned = picks.iter().any(|pick| returns_to(self.state, request, pick));
                picked.extend(picks.iter().map(|pick| self.state.source_of(request, pick)));
                is_in_doubt = self.state.doubts_picks(request, &picks);
                self.hand_out(request, &picks)
            }
        };
        add_routers(&mut addresses, &request.routers);
        add_bridges(&mut addresses, request);
        let mut allocation = Allocation {
            attachment: request.attachment.clone(),
            pod: request.pod.clone(),
            netns: request.netns.clone(),
            boot_id: request.boot_id.clone(),
            machine_id: request.machine_id.clone(),
            made: request.stamp,
            latest: request.stamp,
            revision: self.at.revision,
            made_wall_ms: self.at.wall_ms,
            addresses,
            origin: Origin::Given,
            has_returned,
            is_only_in_ledger: false,
            is_in_doubt,
        };
        self.add_kept_addresses(&mut allocation, request);
        let allocation = Arc::new(allocation);
        self.store(&allocation);
        self.record_ranges(&attachment.network, &slots);
        self.note_first_add(&allocation);
        self.note_start(&allocation, &request.requested);
        for assigned in &allocation.addresses {
            let address = assigned.address.addr();
            self.event(EventKind::Allocated, &assigned.pool, address, &allocation);
        }
        if let Some(older) = passed {
            self.cool_down_unowned(&older, None, false);
        }
        let sources = self.state.sources(&allocation, picked);
        let vacancy = self.state.vacancy(&allocation, allocation.is_in_doubt);
        Ok(Done::Allocated { allocation, fresh: true, sources, vacancy })
    }

    /// Assigns the picked addresses: ends their cool-down, and moves the cursors of sequential
    /// pools.
    fn hand_out(&mut self, request: &Allocate, picks: &[Pick<'_>]) -> Vec<Assigned> {
        let upper_halves = recovery::upper_halves(self.state, picks);
        for pick in picks {
            let owner = (&request.attachment, &request.pod);
            self.end_cool_down(&pick.choice.pool.space, pick.address, Some(owner));
        }
        let assigned = picks.iter().map(|pick| self.assign(pick)).collect();
        self.keep_upper_halves(upper_halves);
        for Pick { choice, address } in picks {
            if choice.order == Order::Sequential {
                self.write(Write::Cursor(choice.pool.clone(), Some(*address)));
            }
        }
        assigned
    }

    /// Creates the pool of an address if it does not exist, and returns the settings for the
    /// container.
    pub(crate) fn assign(&mut self, pick: &Pick<'_>) -> Assigned {
        let Pick { choice, address } = pick;
        let pool = self.pool_of(choice);
        let same_family = |gateway: &IpAddr| Family::of(*gateway) == Family::of(*address);
        let inline_gateway = choice.inline.as_ref().and_then(|inline| inline.gateway);
        // A subnet has the settings of its parent, unless it has its own.
        let own = &pool.spec;
        let outer = self.state.parent_of(own).map_or(own, |parent| &parent.spec);
        let (routes, dns) = match choice.inline {
            Some(_) => Default::default(),
            None => (
                self.state.routes_of(own).to_vec(),
                if own.dns == Dns::default() { outer } else { own }.dns.clone(),
            ),
        };
        Assigned {
            // The prefix length is that of a network of the same family, so it is valid.
            address: IpNet::new(*address, choice.cidr.prefix_len())
                .unwrap_or(IpNet::from(*address)),
            gateway: inline_gateway.or(own.gateway).or(outer.gateway).filter(same_family),
            pool: choice.pool.clone(),
            routes,
            routers: Vec::new(),
            dns,
            kept: None,
        }
    }
}

/// Records each router with the address in whose subnet it is, unless that names it already.
pub(crate) fn add_routers(addresses: &mut [Assigned], routers: &[IpAddr]) {
    for router in routers {
        let is_near = |held: &&mut Assigned| held.kept.is_none() && held.address.contains(router);
        let Some(held) = addresses.iter_mut().find(is_near) else { continue };
        let is_known = held.gateway == Some(*router)
            || held.routers.contains(router)
            || held.routes.iter().any(|route| route.gw.parse() == Ok(*router));
        if !is_known && held.routes.len() + held.routers.len() < 2 * MAX_LIST {
            held.routers.push(*router);
        }
    }
}

/// Records the address that a bridge takes in each network without a gateway.
fn add_bridges(addresses: &mut [Assigned], request: &Allocate) {
    let bridged =
        addresses.iter().filter(|held| request.bridge_is_gateway && held.gateway.is_none());
    let bridges = Vec::from_iter(bridged.filter_map(|held| bridge_address(held.address)));
    add_routers(addresses, &bridges);
}

/// Whether a numbered pod gets an address that waits for its name.
fn returns_to(state: &State, request: &Allocate, pick: &Pick<'_>) -> bool {
    let Allocate { attachment, pod, .. } = request;
    if state.replays(Old::NoRanks) || !state.is_numbered(pod) {
        return false;
    }
    let Some(Hold::Waiting { identity, .. }) = state.hold(&pick.choice.pool.space, pick.address)
    else {
        return false;
    };
    Some(identity) == state.returning_identity(attachment, pod)
}

/// Picks addresses that the pod has not got from another sandbox or launcher pod. `fits` is the
/// result of [`fit::check`].
pub(crate) fn pick_new<'a>(
    state: &State,
    request: &Allocate,
    slots: &'a [Vec<Choice>],
    fits: Result<(), Refusal>,
    now: ClusterTime,
) -> Result<Vec<Pick<'a>>, Refusal> {
    recovery::check_may_assign(state)?;
    check_migration(state, request, slots)?;
    fits?;
    overlap_mode::check(state, &request.space, slots)?;
    let picks = pick(state, request, slots, now)?;
    for pick in &picks {
        check_not_lost(state, pick.choice)?;
        check_routers(state, request, pick.choice)?;
    }
    Ok(picks)
}

/// Refuses the range of a lost pool. Only that pool knows its gateway and exclusions.
fn check_not_lost(state: &State, choice: &Choice) -> Result<(), Refusal> {
    planted!(TrustsStandIn => return Ok(()));
    let pool = choice.inline.as_ref().and_then(|_| state.pool(&choice.pool));
    let lost = pool.and_then(|pool| state.lost_pool_behind(pool)).filter(|_| state.has_version_5());
    lost.map_or(Ok(()), |key| Err(Refusal::PoolNotFound(key)))
}

/// Refuses a router that a network has just gained, if a pod has its address. A router that other pods already use may stay, so
/// that an old mistake does not stop the network.
fn check_routers(state: &State, request: &Allocate, choice: &Choice) -> Result<(), Refusal> {
    let space = &choice.pool.space;
    planted!(TakesPodAsRouter => return Ok(()));
    let index = state.family_index(space, choice.span.family).filter(|_| state.has_version_5());
    let Some(index) = index else { return Ok(()) };
    let gateway = choice.inline.as_ref().and_then(|inline| inline.gateway);
    for &address in gateway.iter().chain(&request.routers).filter(|it| choice.cidr.contains(*it)) {
        if let Some(owner) = index.owners.get(number(address))
            && !index.routers.contains_key(&number(address))
            && !index.may_be_router_pod(number(address))
        {
            return Err(Refusal::GatewayInUse { address, holder: owner.attachment().to_string() });
        }
    }
    Ok(())
}

/// The addresses of another launcher pod of the same virtual machine, if the request allows them.
pub(crate) fn of_other_launcher<'a>(
    state: &State,
    request: &Allocate,
    slots: &'a [Vec<Choice>],
) -> Option<Vec<Pick<'a>>> {
    find_in_launchers(state, request, |launcher| {
        movable(state, request, slots, launcher)
            .filter(|picks| picks.iter().all(|it| is_open(state, it)))
    })
}

/// Whether no other pool closes the address to the choice.
fn is_open(state: &State, Pick { choice, address }: &Pick<'_>) -> bool {
    let index = state.family_index(&choice.pool.space, choice.span.family);
    index.is_none_or(|index| choice.closed_in(index, number(*address), number(*address)).is_none())
}

/// Refuses the target of a migration if only limits keep it from the addresses of its virtual machine.
/// With others, the guest would go on using addresses that this pod does not have.
fn check_migration(
    state: &State,
    request: &Allocate,
    slots: &[Vec<Choice>],
) -> Result<(), Refusal> {
    let beyond_limits = |launcher: &Allocation| {
        let held = resolve_held(state, request, launcher);
        let picks = movable(state, request, &held, launcher)?;
        let may_have = |choices: &[Choice], address| {
            choices
                .iter()
                .any(|choice| choice.can_hold(address) && is_open(state, &Pick { choice, address }))
        };
        let mut all = picks.iter().zip(slots).enumerate();
        let (slot, (pick, _)) =
            all.find(|(_, (pick, choices))| !may_have(choices, pick.address))?;
        Some(fit::unfit(
            state,
            request,
            slot,
            pick.choice.pool.clone(),
            Misfit::Migration(pick.address),
        ))
    };
    find_in_launchers(state, request, beyond_limits).map_or(Ok(()), Err)
}

/// The first result for the launcher pods whose addresses the request may share, the best one first.
fn find_in_launchers<T>(
    state: &State,
    request: &Allocate,
    result: impl Fn(&Allocation) -> Option<T>,
) -> Option<T> {
    planted!(NeverShares => return None);
    if !request.live_migration {
        return None;
    }
    let Allocate { attachment, pod, .. } = request;
    let result = |launcher: &Allocation| {
        (state.certainty(launcher) > Certainty::Skipped).then(|| result(launcher))?
    };
    if !state.keeps_guest_addresses() {
        return state.launchers(attachment, pod).find_map(|launcher| result(&launcher));
    }
    let is_whole = |launcher: &&Allocation| recovery::has_all_kept(state, launcher);
    let launchers = state.launchers_around(attachment, pod);
    launchers.counterparts(attachment).into_iter().filter(is_whole).find_map(result)
}

/// Refuses an ADD that must not end the other sandbox of its pod interface.
///
/// The stamp alone does not prove that the ADD is the newer one: it may have been sent before its
/// node was restored from a snapshot. Such an ADD cannot name a sandbox that was made afterwards.
fn check_replacement(request: &Allocate, other: &Allocation) -> Result<(), Refusal> {
    let container_id = other.attachment.container_id.clone();
    if request.stamp <= other.latest {
        return Err(Refusal::Superseded { container_id });
    }
    if request.replaces.as_ref().is_some_and(|named| *named != container_id) {
        return Err(Refusal::ReplacementUnnamed { container_id });
    }
    Ok(())
}

/// Another sandbox's addresses as picks of this request, if each slot accepts the address at its
/// position. A choice to which a limited pool closes it comes last.
fn movable<'a>(
    state: &State,
    request: &Allocate,
    slots: &'a [Vec<Choice>],
    old: &Allocation,
) -> Option<Vec<Pick<'a>>> {
    let gateways = own_gateways(slots);
    let accept = |(choices, assigned): (&'a Vec<Choice>, &Assigned)| {
        let address = assigned.address.addr();
        let holding = choices.iter().filter(|choice| choice.can_hold(address));
        let choice = holding.min_by_key(|choice| !is_open(state, &Pick { choice, address }))?;
        let allowed = assigned.pool.space == choice.pool.space && !gateways.contains(&address);
        allowed.then_some(Pick { choice, address })
    };
    if request.slots.len() != old.own().count() {
        return None;
    }
    let picks: Vec<_> = slots.iter().zip(old.own()).map(accept).collect::<Option<_>>()?;
    let among = |wanted: &IpAddr| picks.iter().any(|pick| pick.address == *wanted);
    (request.requested.iter().all(among) && may_pass(state, request, old)).then_some(picks)
}

/// Whether no other pod has the addresses of a sandbox, or can get them from another plugin.
fn may_pass(state: &State, request: &Allocate, old: &Allocation) -> bool {
    let is_related = |owner: Arc<Allocation>| {
        owner.attachment == old.attachment
            || state.is_same_vm(&request.attachment, &request.pod, &owner)
    };
    recovery::may_pass_on(state, old)
        && old.own().all(|held| {
            let (space, address) = (&held.pool.space, held.address.addr());
            !state.is_closed(space, address)
                && state.owners_of(space, address).map(Packed::unpack).all(is_related)
        })
}
