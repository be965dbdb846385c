//! Addresses for which another device answers (docs/develop/semantics.md#probes).

use std::net::IpAddr;
use std::sync::Arc;

use quorate_bugs::planted;
use quorate_proto::limits::{MAX_ANSWERS, MAX_ANSWERS_OF_MAC};

use crate::index::pools::PoolEntry;
use crate::index::state::State;
use crate::index::stored::Write;
use crate::model::command::{Allocate, ProbeAnswer, ReservationSpec};
use crate::model::number::{Family, Span, number};
use crate::model::outcome::AddressSource;
use crate::model::record::{Allocation, Cooling, Reservation, Responder};
use crate::model::types::{AddressKey, Pod};
use crate::rules::allocate::choice::Pick;
use crate::rules::apply::Apply;
use crate::rules::release::cooling::FORCED_REUSE_AFTER_MS;

impl State {
    /// The source of an address that an ADD has just picked, and that is not assigned yet.
    pub(crate) fn source_of(&self, request: &Allocate, pick: &Pick<'_>) -> AddressSource {
        let (space, address) = (&pick.choice.pool.space, pick.address);
        let index = self.family_index(space, Family::of(address));
        let had_it = index.and_then(|it| it.cooling.get(&number(address))).is_some_and(|cooling| {
            // The pod's predecessor has had time to end, so another device answers. But on an unreported node it may run on.
            let is_doubtful = cooling.may_be_used
                && !self.avoids_unreported()
                && cooling.released.plus_ms(FORCED_REUSE_AFTER_MS) <= self.clock();
            self.is_waiter(request, cooling) && !is_doubtful
                || cooling.attachment == request.attachment && !cooling.may_be_used
        });
        if had_it
            || request.requested.contains(&address)
            || self.reservation_of(space, address).is_some()
        {
            AddressSource::Own
        } else {
            AddressSource::New
        }
    }

    /// Whether a cooling address waits for the pod of a request, or for its identity.
    pub(crate) fn is_waiter(&self, request: &Allocate, cooling: &Cooling) -> bool {
        let (Allocate { attachment, pod, .. }, waiter) = (request, cooling.waiter.stored());
        Some(waiter) == self.returning_identity(attachment, pod).as_deref()
            || !waiter.is_empty() && waiter == self.usable_uid(pod)
    }

    /// The sources in the answer to an ADD. `picked` is empty if the pod had its addresses already.
    pub(crate) fn sources(
        &self,
        allocation: &Allocation,
        mut picked: Vec<AddressSource>,
    ) -> Vec<AddressSource> {
        picked.resize(allocation.own().count(), AddressSource::Own);
        if self.has_other_launcher(&allocation.attachment, &allocation.pod) {
            picked.fill(AddressSource::Migration);
        }
        picked
    }

    /// Whether probes may reserve one more address. The limits keep a router that answers for all addresses, or a node that
    /// lies, from using up a pool.
    fn may_keep_back(&self, answer: &ProbeAnswer) -> bool {
        let space = &answer.space;
        let Some(answered) = self.spaces.get(space).map(|it| &it.answered) else { return false };
        let leaves_half = |pool: &PoolEntry| {
            let (first, last) =
                (answer.first.map_or(0, number), answer.last.map_or(u128::MAX, number));
            let mut spans = pool.span.intersection(first, last).into_iter().chain([pool.span]);
            pool.withholds(number(answer.address)).is_some()
                || spans.all(|span| !span.contains(answer.address) || self.leaves_half(pool, span))
        };
        let keys = self.pools_of_address(space, answer.address);
        let pools = keys.iter().filter_map(|key| self.pools.get(key));
        answered.len() < MAX_ANSWERS
            && answered.values().filter(|mac| **mac == answer.mac).count() < MAX_ANSWERS_OF_MAC
            && pools.filter(|it| it.pool.spec.placement.per_node.is_none()).all(leaves_half)
    }

    /// Whether a part of a pool has at least as many addresses for pods as probes have reserved, also after one more.
    fn leaves_half(&self, pool: &PoolEntry, span: Span) -> bool {
        let Some(space) = self.spaces.get(&pool.pool.spec.key.space) else { return false };
        let index = space.family_index(span.family);
        let mut exclude = self.exclusions_of(pool);
        for Reservation { spec, .. } in index.reservations_in(span).map(Arc::as_ref) {
            exclude.insert(number(spec.first), number(spec.last));
        }
        space.answered_in(span, &pool.exclude)
            < self.capacity(span, &exclude, Some(index)).saturating_sub(1)
    }
}

impl Apply<'_> {
    /// Reserves an address of an allocation that has just been aborted, or else lets it cool down for long.
    pub(crate) fn record_answer(&mut self, aborted: &Allocation, answer: &ProbeAnswer) {
        planted!(IgnoresProbeAnswer => return);
        let (space, address) = (&answer.space, answer.address);
        let Some(held) = aborted.own().find(|held| held.is(space, address)) else { return };
        self.forget_vacated_address(space, address);
        if self.state.owners_of(space, address).next().is_some() {
            return;
        }
        let key = AddressKey { space: space.clone(), address };
        self.write(Write::Cooling(key.clone(), None));
        let has_identity =
            self.state.returning_identity(&aborted.attachment, &aborted.pod).is_some();
        if answer.is_new
            && self.state.reservation_of(space, address).is_none()
            && self.state.may_keep_back(answer)
        {
            self.keep_back(key, answer, aborted);
        } else if has_identity && !answer.is_new {
            // The pod's predecessor may have answered, so the address still waits for its name.
            self.cool_down(held, aborted, true);
        } else {
            self.cool_down(held, &Allocation { pod: Pod::default(), ..aborted.clone() }, true);
        }
    }

    fn keep_back(&mut self, key: AddressKey, answer: &ProbeAnswer, aborted: &Allocation) {
        let ProbeAnswer { address, mac, .. } = *answer;
        let spec = ReservationSpec {
            space: key.space.clone(),
            first: address,
            last: address,
            identity: None,
            note: format!("{mac} answered a probe; keep this until that device is gone"),
        };
        let found_by = aborted.attachment.node.clone();
        let responder = Some(Responder { mac, found_by, wall_ms: self.at.wall_ms });
        let reservation = Reservation { responder, ..Reservation::of(spec, self.at.revision) };
        self.write(Write::Reservation(key, Some(Arc::new(reservation))));
    }

    /// Ends the reservation of a probe, because the pod that answered is known now.
    pub(crate) fn forget_answer(&mut self, space: &str, address: IpAddr) {
        planted!(KeepsExplainedAnswer => return);
        if self.state.has_answered(space, address) {
            self.remove_reservation(space, address);
        }
    }
}
