//! A node completes allocations whose addresses another plugin has given
//! (docs/develop/semantics.md#imports).

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use quorate_proto::limits::MAX_SLOTS;

use crate::index::stored::Write;
use crate::model::command::{Confirm, Confirmation, Foreign, ReportedAddress};
use crate::model::outcome::{Done, EventKind, MAX_OWNERS, Outcome};
use crate::model::record::{Allocation, Assigned, Origin, is_same_address};
use crate::model::replay::Old;
use crate::model::types::Stamp;
use crate::rules::allocate::choice::Choice;
use crate::rules::apply::Apply;
use crate::rules::guests::has_room;
use crate::rules::imports::handover::Service;
use crate::rules::imports::unconfirmed;

impl Apply<'_> {
    pub(crate) fn confirm_imports(&mut self, confirm: &Confirm) -> Outcome {
        let stamp = self.place_stamp(&confirm.node, confirm.stamp, &confirm.boot_id, false)?;
        // A retired machine gets no new address, but it protects what it runs.
        if self.state.replays(Old::ReportsOnlyInRecovery) {
            self.state.check_machine(&confirm.node, &confirm.machine_id)?;
        }
        let written =
            confirm.confirmations.iter().filter_map(|one| self.confirm(confirm, stamp, one));
        Ok(Done::Confirmed(written.collect()))
    }

    fn confirm(&mut self, by: &Confirm, stamp: Stamp, one: &Confirmation) -> Option<Allocation> {
        let (state, foreign) = (&*self.state, &one.foreign);
        let may_change = |held: &Allocation| match held.origin {
            Origin::Given => false,
            Origin::Imported => true,
            Origin::Confirmed => held.machine_id == by.machine_id && held.latest <= stamp,
        };
        let mut replaced = BTreeMap::new();
        for (key, revision) in &one.replaces {
            let held = state.allocations.get(key);
            replaced
                .insert(key, held.filter(|held| held.revision == *revision && may_change(held))?);
        }
        let replaced: Vec<_> = replaced.into_values().collect();
        let has_ended =
            state.fences.get(&foreign.attachment).is_some_and(|fence| stamp <= fence.ended);
        if has_ended
            || state.allocations.get(&foreign.attachment).is_some_and(|own| !may_change(&own))
        {
            return None;
        }
        // An agent that was down may confirm after the handover has ended.
        let counts = |one: &&ReportedAddress| match state.service(one) {
            Service::Served => true,
            Service::Returned => false,
            Service::Unserved => {
                !replaced.is_empty()
                    && !state.pools_of_address(&one.space, one.address.addr()).is_empty()
            }
        };
        let addresses: Vec<_> = foreign.addresses.iter().filter(counts).collect();
        let new = confirmed(foreign, stamp, &by.boot_id, &by.machine_id);
        if replaced.is_empty() {
            return self.find(new, &addresses, &foreign.routers);
        }
        self.replace(new, &addresses, &replaced, &foreign.routers)
    }

    /// Records a container that no import has named.
    pub(crate) fn find(
        &mut self,
        new: Allocation,
        addresses: &[&ReportedAddress],
        routers: &[IpAddr],
    ) -> Option<Allocation> {
        if !self.state.replays(Old::WatchesHandoversOnly)
            && self.state.allocations.get(&new.attachment).is_none()
        {
            addresses.iter().for_each(|one| self.note_foreign_find(&one.space, one.address.addr()));
        }
        self.replace(new, addresses, &[], routers)
    }

    /// Gives addresses to an attachment, and ends the allocations that stood for it. Unless its own
    /// is among these, it also keeps what it has.
    pub(crate) fn replace(
        &mut self,
        mut new: Allocation,
        addresses: &[&ReportedAddress],
        replaced: &[Arc<Allocation>],
        routers: &[IpAddr],
    ) -> Option<Allocation> {
        let is_named = |held: &Assigned| addresses.iter().any(|one| is_same_address(held, one));
        if let Some(own) = self.state.allocations.get(&new.attachment) {
            let keeps_all = !replaced.contains(&own);
            // The node does not name what a launcher pod keeps for its guest.
            let stays = |held: &&Assigned| {
                keeps_all || is_named(held) || (held.kept.is_some() && !addresses.is_empty())
            };
            new.addresses.extend(own.addresses.iter().filter(stays).cloned());
            new.addresses
                .iter_mut()
                .filter(|held| is_named(held))
                .for_each(|held| held.kept = None);
        }
        let added = self.lacking(&new, addresses);
        let is_crowded = |(one, _): &(&ReportedAddress, Choice)| {
            let mut owners = self.state.owners_of(&one.space, one.address.addr());
            replaced.is_empty() && owners.nth(MAX_OWNERS - 1).is_some()
        };
        let size = new.own().count() + added.len();
        if size > MAX_SLOTS || added.iter().any(is_crowded) {
            return None;
        }
        let mut passed = Vec::new();
        for old in replaced {
            let is_own = old.attachment == new.attachment;
            if !is_own || size == 0 {
                self.write(Write::Allocation(old.attachment.clone(), None));
                self.fence_foreign(&old.attachment, new.latest);
            }
            for held in &old.addresses {
                if is_own
                    && size > 0
                    && new.addresses.iter().any(|one| one.is(&held.pool.space, held.address.addr()))
                {
                    continue;
                }
                let passes = size > 0 && held.kept.is_some() && !is_named(held);
                passed.extend(passes.then(|| held.clone()));
                let kind = if is_named(held) || passes {
                    EventKind::Replaced
                } else {
                    EventKind::Collected
                };
                self.event(kind, &held.pool, held.address.addr(), old);
            }
        }
        for held in passed {
            if has_room(&new, &held) {
                self.event(EventKind::Allocated, &held.pool, held.address.addr(), &new);
                new.addresses.push(held);
            }
        }
        let written = (size > 0).then(|| self.store_foreign(new, &added, routers));
        replaced.iter().for_each(|old| self.cool_down_unowned(old, None, false));
        let written = written?;
        self.take_from_spares(&written);
        self.keep_for_found(&written.attachment, &written.pod);
        self.state.allocations.get(&written.attachment).map(Arc::unwrap_or_clone)
    }

    /// The addresses that an allocation does not have yet and can get, each once, with their pools.
    fn lacking<'a>(
        &self,
        allocation: &Allocation,
        addresses: &[&'a ReportedAddress],
    ) -> Vec<(&'a ReportedAddress, Choice)> {
        let mut lacking: Vec<(&ReportedAddress, Choice)> = Vec::new();
        for &one in addresses {
            let is_it = |other: &ReportedAddress| {
                other.space == one.space && other.address.addr() == one.address.addr()
            };
            if !allocation.addresses.iter().any(|held| is_same_address(held, one))
                && !lacking.iter().any(|(other, _)| is_it(other))
            {
                lacking.extend(self.state.network_of(one).map(|choice| (one, choice)));
            }
        }
        lacking
    }
}

/// A confirmed allocation without addresses.
pub(crate) fn confirmed(
    foreign: &Foreign,
    stamp: Stamp,
    boot_id: &str,
    machine_id: &str,
) -> Allocation {
    Allocation {
        netns: foreign.netns.clone(),
        boot_id: boot_id.to_owned(),
        machine_id: machine_id.to_owned(),
        made: stamp,
        latest: stamp,
        origin: Origin::Confirmed,
        ..unconfirmed(foreign)
    }
}
