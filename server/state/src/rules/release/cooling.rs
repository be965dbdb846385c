//! Released addresses cool down before they are assigned again
//! (docs/develop/semantics.md#cool-down).

use std::net::IpAddr;
use std::sync::Arc;

use quorate_bugs::planted;

use crate::index::state::State;
use crate::index::stored::Write;
use crate::index::vm::{is_of_unknown_vm, is_of_vm};
use crate::model::command::PoolSpec;
use crate::model::number::{Family, Span, number};
use crate::model::outcome::EventKind;
use crate::model::record::{Allocation, Assigned, Cooling, Rank, Waiter};
use crate::model::replay::Old;
use crate::model::types::{AddressKey, AttachmentKey, ClusterTime, Pod, PoolKey};
use crate::rules::apply::Apply;
use crate::rules::guests::is_of_guest;

/// Shortest cool-down in milliseconds of cluster time. If no other address is free, one that was
/// released this long ago is assigned before its pool's cool-down is over. Not earlier: the main
/// plugin may still have the old interface up.
pub const FORCED_REUSE_AFTER_MS: u64 = 5_000;

/// How long an address waits for an identity, in milliseconds of cluster time: 30 days.
pub const WAIT_MS: u64 = 30 * 24 * 3_600_000;

/// Most addresses of one network that cool down for longer than their cool-down. Pods such as `test-1`
/// may never return for their addresses, and an IPv6 network never runs out of new ones.
pub const MAX_COOLING: usize = 65_536;

impl Apply<'_> {
    /// Frees the addresses whose cool-down is over.
    pub(crate) fn end_due_cool_downs(&mut self) {
        while let Some((until, key)) = self.state.cooling_ends.first()
            && *until <= self.now()
        {
            let key = key.clone();
            self.write(Write::Cooling(key, None));
        }
    }

    /// Lets an address cool down that was just released. Of a launcher pod, only the address of the guest waits. But in a
    /// recovery, its virtual machine may have a launcher pod which is not known yet.
    pub(crate) fn cool_down(&mut self, held: &Assigned, owner: &Allocation, may_be_used: bool) {
        let (space, address) = (held.pool.space.as_str(), held.address.addr());
        let identity = self.state.returning_identity(&owner.attachment, &owner.pod);
        let is_still_needed = match self.state.has_version_5() {
            true if is_of_unknown_vm(&owner.pod) => self.state.may_have_migrated(owner),
            true => {
                owner.kept().next().is_none() && held.kept.is_none() || is_of_guest(owner, held)
            }
            false => held.kept.is_none(),
        };
        planted!(WaitsWithSpare => let is_still_needed = held.kept.is_none());
        let identity = identity.filter(|_| is_still_needed || self.state.is_recovering());
        let rank = if identity.is_some() && is_still_needed {
            self.state.rank(owner)
        } else {
            Rank::Unproven
        };
        let cool_down_ms = rank.lasts_ms(self.state.record_life_ms(
            space,
            address,
            identity.as_deref(),
            may_be_used,
        ));
        if self.now().plus_ms(cool_down_ms) <= self.now() {
            return;
        }
        let after =
            |name: &String| self.after_last_release(space, address, name, &owner.attachment);
        let released = identity.as_ref().and_then(after).unwrap_or_default().max(self.now());
        let cooling = Cooling {
            may_be_used,
            released,
            until: released.plus_ms(cool_down_ms),
            attachment: owner.attachment.clone(),
            rank,
            waiter: match identity {
                Some(identity) => Waiter::Identity(identity),
                None => Waiter::from_stored(self.state.usable_uid(&owner.pod)),
            },
        };
        let key = AddressKey { space: space.to_owned(), address };
        self.write(Write::Cooling(key, Some(Arc::new(cooling))));
        while let Some(oldest) = self.beyond_the_limit(space, address) {
            self.end_cool_down(space, oldest, None);
        }
    }

    /// The earliest time at which a release counts as the last one of its identity's interface.
    /// Cluster time alone cannot tell: it stands still within a log entry, and while the leader
    /// changes. The addresses of one attachment get the same time.
    fn after_last_release(
        &self,
        space: &str,
        address: IpAddr,
        identity: &str,
        by: &AttachmentKey,
    ) -> Option<ClusterTime> {
        let index = self.state.family_index(space, Family::of(address))?;
        let (_, newest) = index.cooling_for(identity, &by.ifname).next()?;
        let last = index.cooling.get(&newest)?;
        Some(ClusterTime(last.released.0.saturating_add(u64::from(last.attachment != *by))))
    }

    /// If more than [`MAX_COOLING`] addresses cool down in a network around this one: the oldest of the
    /// lowest rank whose cool-down is over. The number of workloads has its own limit.
    fn beyond_the_limit(&self, space: &str, address: IpAddr) -> Option<IpAddr> {
        let family = Family::of(address);
        let index = self
            .state
            .family_index(space, family)
            .filter(|_| !self.state.replays(Old::NoIdentities))?;
        let is_cool = |(released, oldest): &(ClusterTime, IpAddr)| {
            released.plus_ms(self.state.cool_down_ms(space, *oldest, None)) <= self.now()
        };
        let networks = index.cidrs.over(family, number(address));
        networks
            .filter(|cidr| cidr.cooling.len() > MAX_COOLING)
            .flat_map(|cidr| {
                Rank::ALL.map(|rank| cidr.cooling.range((rank, ClusterTime(0), 0)..).next())
            })
            .flatten()
            .filter(|(rank, ..)| *rank != Rank::Workload)
            .map(|(_, released, oldest)| (*released, family.address(*oldest)))
            .find(is_cool)
            .map(|(_, oldest)| oldest)
    }

    /// Recomputes the cool-downs in all pools.
    pub(crate) fn update_all_cool_downs(&mut self) {
        let pools: Vec<_> = self.state.pools(None, None).cloned().collect();
        pools.iter().for_each(|pool| self.update_cool_downs(&pool.spec));
    }

    /// Recomputes the cool-downs in a network after one of its pools has changed.
    pub(crate) fn update_cool_downs(&mut self, pool: &PoolSpec) {
        let (space, earlier) = (&pool.key.space, self.events.len());
        let Span { family, first, last } = Span::of_net(pool.cidr);
        let Some(index) = self.state.family_index(space, family) else { return };
        let cooling = index.cooling.range(first..=last);
        let cooling: Vec<_> = cooling.map(|(n, cooling)| (*n, Arc::clone(cooling))).collect();
        for (number, old) in cooling {
            let address = family.address(number);
            let cool_down_ms = self.state.life_ms(space, address, &old);
            let until = old.released.plus_ms(cool_down_ms);
            let key = AddressKey { space: space.to_owned(), address };
            if cool_down_ms == 0 || until <= self.now() {
                self.end_cool_down(space, address, None);
            } else if until != old.until {
                let new = Cooling { until, ..Cooling::clone(&old) };
                self.write(Write::Cooling(key, Some(Arc::new(new))));
            }
        }
        // The pool may have been deleted, so that `end_cool_down` could not find it.
        for lost in self.events.iter_mut().skip(earlier) {
            lost.pool.clone_from(&pool.key.name);
        }
    }

    /// Ends the cool-down of an address early. If it waited for another identity than that of its new
    /// owner, the history records the loss.
    pub(crate) fn end_cool_down(
        &mut self,
        space: &str,
        address: IpAddr,
        new_owner: Option<(&AttachmentKey, &Pod)>,
    ) {
        let index = self.state.family_index(space, Family::of(address));
        let Some(cooling) = index.and_then(|index| index.cooling.get(&number(address))).cloned()
        else {
            return;
        };
        self.write(Write::Cooling(AddressKey { space: space.to_owned(), address }, None));
        let new = new_owner.and_then(|(key, pod)| self.state.returning_identity(key, pod));
        if let Some(loser) =
            self.state.waits_for(&cooling).filter(|old| Some(*old) != new.as_deref())
        {
            let pod = Pod::of_identity(loser);
            let loser =
                Allocation { attachment: cooling.attachment.clone(), pod, ..Allocation::default() };
            let pool = self.state.pools_of_address(space, address).into_iter().next();
            let pool =
                pool.unwrap_or_else(|| PoolKey { space: space.to_owned(), name: String::new() });
            self.event(EventKind::Lost, &pool, address, &loser);
        }
    }
}

impl State {
    /// How long an address cools down: the longest cool-down of the pools that contain it, or longer if it
    /// waits for an identity. Without a cool-down nothing waits, except for a virtual machine in a recovery.
    pub(crate) fn cool_down_ms(&self, space: &str, address: IpAddr, identity: Option<&str>) -> u64 {
        let family = Family::of(address);
        let index = self.family_index(space, family);
        let cool_down_ms =
            index.map_or(0, |index| index.cidrs.cool_down_ms(family, number(address)));
        let may_pass = self.is_recovering() && self.keeps_guest_addresses();
        let waits = identity.is_some_and(|name| cool_down_ms > 0 || may_pass && is_of_vm(name));
        planted!(WaitsBriefly => let waits = false);
        if waits { cool_down_ms.max(WAIT_MS) } else { cool_down_ms }
    }

    /// How long this record stays, from the release.
    pub(crate) fn life_ms(&self, space: &str, address: IpAddr, cooling: &Cooling) -> u64 {
        let identity = self.waits_for(cooling);
        cooling.rank.lasts_ms(self.record_life_ms(space, address, identity, cooling.may_be_used))
    }

    /// How long the record of a cool-down stays. While a node is unreported that is longer than the cool-down, because
    /// the record is what tells a released address from a gap. It is also longer if something may still use the address,
    /// which would otherwise soon be the first free one again.
    fn record_life_ms(
        &self,
        space: &str,
        address: IpAddr,
        identity: Option<&str>,
        may_be_used: bool,
    ) -> u64 {
        let is_longer = (may_be_used || self.avoids_unreported())
            && !self.pools_of_address(space, address).is_empty();
        self.cool_down_ms(space, address, identity).max(if is_longer { WAIT_MS } else { 0 })
    }
}
