//! How pools come back after a loss (docs/develop/semantics.md#pools-after-a-loss).
//!
//! A reported address whose pool the cluster lacks gets a *stand-in*, which is named after its network. The real pool takes its
//! place when it is declared. During a recovery, a declaration also takes the place of the backup's pools that are in its way.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::index::division::Division;
use crate::index::pools::PoolEntry;
use crate::index::state::State;
use crate::index::stored::Write;
use crate::model::command::{PoolSpec, ReportedAddress};
use crate::model::number::Span;
use crate::model::placement::Placement;
use crate::model::record::{Assigned, Pool};
use crate::model::replay::Old;
use crate::model::types::PoolKey;
use crate::rules::allocate::choice::Choice;
use crate::rules::apply::Apply;

impl State {
    /// The pools that reports have named, and that the cluster lacks.
    pub fn lost_pools(&self) -> BTreeSet<PoolKey> {
        self.pools(None, None).filter_map(|pool| self.lost_pool_behind(pool)).collect()
    }

    /// The pool that this one stands in for, if the cluster still lacks it.
    pub(crate) fn lost_pool_behind(&self, pool: &Pool) -> Option<PoolKey> {
        let key = pool.spec.key.beside(pool.stands_for.as_ref().filter(|it| !it.is_empty())?);
        (self.pool(&key).is_none() && !self.is_group(&key)).then_some(key)
    }

    /// The stand-ins whose place a pool takes.
    pub(crate) fn stand_ins_for<'a>(
        &'a self,
        spec: &'a PoolSpec,
    ) -> impl Iterator<Item = &'a Arc<Pool>> {
        self.overlapping(spec).map(|entry| &entry.pool).filter(|pool| {
            let is_meant = |name: &String| *name == spec.key.name || pool.spec.cidr == spec.cidr;
            pool.stands_for.as_ref().is_some_and(is_meant) && can_take(spec, pool.spec.cidr)
        })
    }

    /// Whether the pool of a network can become the stand-in for a name: it is missing, or this recovery has made it for an
    /// address whose report named no pool, as with one from another plugin.
    fn may_stand_in(&self, key: &PoolKey, name: &str) -> bool {
        self.pool(key).is_none_or(|pool| {
            self.has_version_5()
                && !name.is_empty()
                && pool.inline
                && pool.stands_for.as_ref().is_none_or(String::is_empty)
                && self.cluster.recovering.is_some_and(|since| pool.created > since)
        })
    }

    /// Whether a declaration wins over a stored pool: during a recovery, over all that no operator has changed in it.
    pub(crate) fn may_be_replaced(&self, pool: &Pool) -> bool {
        !self.replays(Old::ReportsOnlyInRecovery)
            && self.cluster.recovering.is_some_and(|since| pool.updated <= since || pool.inline)
    }

    /// The stored pools that have to go for these definitions, unless they are `declared` too. Subnets come before their parents.
    pub(crate) fn in_the_way<'a>(
        &'a self,
        changed: impl Iterator<Item = &'a PoolSpec>,
        is_declared: impl Fn(&PoolKey) -> bool,
    ) -> Vec<Arc<Pool>> {
        let may_go = |pool: &Arc<Pool>| !is_declared(&pool.spec.key) && self.may_be_replaced(pool);
        let mut found = Vec::new();
        for spec in changed {
            found.extend(self.stand_ins_for(spec).filter(|it| !is_declared(&it.spec.key)));
            if self.cluster.recovering.is_none() {
                continue;
            }
            found.extend(self.outdated_subnets(spec).filter(|it| may_go(it)));
            for other in self.rivals_of(spec) {
                let subnets = self.members(&other.spec.key, None);
                let whole = Vec::from_iter(subnets.chain([other]));
                if whole.iter().all(|it| may_go(it)) {
                    found.extend(whole);
                }
            }
        }
        let by_order =
            found.into_iter().map(|it| ((it.spec.placement.per_node.is_some(), &it.spec.key), it));
        BTreeMap::from_iter(by_order).into_values().cloned().collect()
    }

    /// The subnets that no longer fit a parent, or the other subnet of a subnet's node.
    fn outdated_subnets<'a>(&'a self, spec: &'a PoolSpec) -> impl Iterator<Item = &'a Arc<Pool>> {
        let old = self.pool(&spec.key).and_then(|old| Division::of(&old.spec));
        let fits = move |subnet: &Pool| {
            let both = old.zip(Division::of(spec));
            both.is_some_and(|(old, new)| {
                old.is_divided_like(new) && new.has_place_for(subnet.spec.cidr)
            })
        };
        let misfits = self.members(&spec.key, None).filter(move |it| old.is_some() && !fits(it));
        let parent = spec.key.beside(&spec.placement.group);
        let of_node =
            spec.placement.nodes.first().and_then(|node| self.subnet_entry(&parent, node));
        misfits.chain(of_node.map(|entry| &entry.pool))
    }

    /// The pools that share an address with a definition, although one of the two is limited. One that is named after its network
    /// may do that in a recovery.
    fn rivals_of<'a>(&'a self, spec: &'a PoolSpec) -> impl Iterator<Item = &'a Arc<Pool>> {
        let own = PoolEntry::of(spec.clone(), None);
        let is_rival = move |other: &&PoolEntry| {
            let theirs = &other.pool.spec;
            let is_open = theirs.key.name == theirs.cidr.to_string()
                && theirs.placement == Placement::default();
            (spec.placement.is_limited() || theirs.placement.is_limited())
                && !other.is_subnet
                && !is_open
                && theirs.key.name != spec.placement.group
                && own.shares_addresses_with(other)
        };
        self.overlapping(spec).filter(is_rival).map(|entry| &entry.pool)
    }

    /// The other stored pools whose networks overlap that of a definition.
    pub(crate) fn overlapping<'a>(
        &'a self,
        spec: &'a PoolSpec,
    ) -> impl Iterator<Item = &'a PoolEntry> {
        let index = self.family_index(&spec.key.space, Span::of_net(spec.cidr).family);
        let names = index
            .into_iter()
            .flat_map(|it| it.cidrs.overlapping(spec.cidr))
            .flat_map(|it| it.names());
        names
            .filter(|name| *name != spec.key.name)
            .filter_map(|name| self.pools.get(&spec.key.beside(name)))
    }
}

/// Whether a pool can stand as the giver of the addresses in a network.
fn can_take(pool: &PoolSpec, network: ipnet::IpNet) -> bool {
    pool.placement.per_node.is_none() && pool.cidr.contains(&network)
}

impl Apply<'_> {
    /// The pool of an address that a pod has from the pool `name`: that one, any other of its network, or a new stand-in.
    pub(super) fn pool_of_reported(
        &mut self,
        reported: &ReportedAddress,
        name: &str,
    ) -> Option<Choice> {
        let mut choice = self.state.network_around(reported)?;
        let named = choice.pool.beside(name);
        if self.state.pool(&named).is_some_and(|it| can_take(&it.spec, choice.cidr)) {
            choice.pool = named;
        } else if named != choice.pool && self.state.may_stand_in(&choice.pool, name) {
            let stand_in =
                Pool { stands_for: Some(name.to_owned()), ..Pool::clone(&self.pool_of(&choice)) };
            self.write(Write::Pool(choice.pool.clone(), Some(Arc::new(stand_in))));
        }
        Some(choice)
    }

    /// Finds another pool for the addresses of one that is deleted, or has another network now. Their pods keep them.
    pub(crate) fn rehouse(&mut self, old: &Pool) {
        let PoolSpec { key, cidr, placement, .. } = &old.spec;
        if self.state.pool(key).is_some_and(|it| it.spec.cidr.contains(cidr)) {
            return;
        }
        // A move lists its old pods by the pool's name. Without the pool, its group or parent is the nearest name.
        let has_moved = self.state.has_version_5() && self.state.pool(key).is_some();
        let own = if has_moved { &key.name } else { &placement.group };
        let name = old.stands_for.as_deref().unwrap_or(own);
        // After a move back, addresses in the new network have this name too, and keep it.
        let is_affected =
            |held: &&mut Assigned| held.pool == *key && cidr.contains(&held.address.addr());
        for mut owner in self.state.given_by(&old.spec) {
            for held in owner.addresses.iter_mut().filter(is_affected) {
                let reported = ReportedAddress { space: key.space.clone(), address: held.address };
                if let Some(choice) = self.pool_of_reported(&reported, name) {
                    held.pool.clone_from(&self.pool_of(&choice).spec.key);
                }
            }
            self.store(&owner);
        }
    }
}
