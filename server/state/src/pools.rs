//! A stored pool with what follows from its record, and from that of its parent.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use crate::command::PoolSpec;
use crate::groups::Group;
use crate::hashed::Hashed;
use crate::intervals::Intervals;
use crate::number::{Family, Span};
use crate::range::{Bounds, usable_span};
use crate::record::Pool;
use crate::state::State;
use crate::subnets::Division;
use crate::types::PoolKey;
use crate::usage::without;
use crate::write::exclusions;

/// A pool, with its range computed in advance for allocations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PoolEntry {
    pub(crate) pool: Arc<Pool>,
    /// Addresses that may be handed out, exclusions included. Empty if the bounds are invalid. Of a
    /// parent, its whole network.
    pub(crate) span: Span,
    /// Those of a subnet include what its parent excludes.
    pub(crate) exclude: Arc<Intervals>,
    pub(crate) is_subnet: bool,
}

impl PoolEntry {
    pub(crate) fn new(pool: Arc<Pool>, parent: Option<Division<'_>>) -> PoolEntry {
        let (spec, net) = (&pool.spec, Span::of_net(pool.spec.cidr));
        let whole_prefix = spec.whole_prefix
            || spec.placement.per_node.is_some()
            || parent.is_some_and(|parent| parent.uses_whole_prefix());
        let span = usable_span(spec.cidr, Bounds { whole_prefix, ..Bounds::from(spec) });
        let span = span.unwrap_or(Span { first: 1, last: 0, ..net });
        let mut exclude = exclusions(net.family, &spec.exclude);
        for part in parent.iter().flat_map(|parent| parent.exclusions_in(net)) {
            exclude.insert(part.first, part.last);
        }
        PoolEntry { span, exclude: Arc::new(exclude), is_subnet: parent.is_some(), pool }
    }

    /// The entry of a pool that is not stored.
    pub(crate) fn of(spec: PoolSpec, parent: Option<Division<'_>>) -> PoolEntry {
        PoolEntry::new(Arc::new(Pool::of(spec)), parent)
    }

    /// Its addresses, gateways included.
    pub(crate) fn parts(&self) -> Vec<Span> {
        if self.span.size() == 0 { Vec::new() } else { without(self.span, self.exclude.iter()) }
    }

    /// Whether it is in the index of closed addresses.
    fn closes(&self) -> bool {
        !self.is_subnet && self.pool.spec.placement.is_limited()
    }

    /// Whether it is a subnet that the cluster has made, and no operator has declared.
    pub(crate) fn is_undeclared_subnet(&self) -> bool {
        self.is_subnet && self.pool.inline
    }

    /// Whether it is a subnet that belongs to no node.
    pub(crate) fn is_unclaimed(&self) -> bool {
        self.is_subnet && self.pool.spec.placement.nodes.is_empty()
    }
}

/// All pools, twice: by hash for an ADD, which looks up several among thousands of subnets, and in the
/// order of their keys for lists.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Pools {
    hashed: Hashed<PoolKey, PoolEntry>,
    ordered: BTreeMap<PoolKey, PoolEntry>,
}

impl Pools {
    pub(crate) fn get(&self, key: &PoolKey) -> Option<&PoolEntry> {
        self.hashed.get(key)
    }

    pub(crate) fn contains_key(&self, key: &PoolKey) -> bool {
        self.get(key).is_some()
    }

    pub(crate) fn ordered(&self) -> &BTreeMap<PoolKey, PoolEntry> {
        &self.ordered
    }

    /// The key must be new.
    fn insert(&mut self, key: &PoolKey, entry: PoolEntry) {
        self.hashed.get_or_insert(key, entry.clone());
        self.ordered.insert(key.clone(), entry);
    }

    fn remove(&mut self, key: &PoolKey) -> Option<PoolEntry> {
        self.hashed.remove(key);
        self.ordered.remove(key)
    }
}

impl PoolKey {
    /// The key of another pool in the same space.
    pub(crate) fn beside(&self, name: &str) -> PoolKey {
        PoolKey { space: self.space.clone(), name: name.to_owned() }
    }
}

impl State {
    /// Stores or deletes a pool, and returns the old one.
    pub(crate) fn write_pool(
        &mut self,
        key: &PoolKey,
        new: Option<Arc<Pool>>,
    ) -> Option<Arc<Pool>> {
        if let Some(new) = &new {
            self.change_space(&key.space, |space| space.add_pool(new));
        }
        let old = self.set_entry(key, new.clone());
        self.change_space(&key.space, |space| {
            space.regroup(old.as_deref(), new.as_deref());
            old.iter().for_each(|old| space.remove_pool(old, new.as_deref()));
        });
        let [before, after] = [&old, &new].map(|pool| {
            pool.as_ref().map(|pool| &pool.spec).filter(|spec| spec.placement.per_node.is_some())
        });
        if before != after {
            let members: Vec<_> = self.members(key, None).cloned().collect();
            for member in members {
                self.set_entry(&member.spec.key, Some(Arc::clone(&member)));
            }
        }
        old
    }

    /// Computes the entry of a pool, and updates the indexes that depend on it.
    fn set_entry(&mut self, key: &PoolKey, new: Option<Arc<Pool>>) -> Option<Arc<Pool>> {
        let family = |entry: &PoolEntry| Family::of(entry.pool.spec.cidr.addr());
        let old = self.pools.remove(key);
        if let Some(old) = old.as_ref().filter(|old| old.closes()) {
            self.change_side(&key.space, family(old), |side| {
                side.closed.remove(&key.name, &old.parts());
            });
        }
        self.unclaimed.remove(key);
        if let Some(pool) = new {
            let new = PoolEntry::new(Arc::clone(&pool), self.division_over(&pool.spec));
            if new.closes() {
                self.change_side(&key.space, family(&new), |side| {
                    side.closed.add(&key.name, &new.parts());
                });
            }
            self.unclaimed.extend(new.is_unclaimed().then(|| key.clone()));
            self.pools.insert(key, new);
        }
        old.map(|entry| entry.pool)
    }

    /// The pools of a group or the subnets of a parent, in the order of their names, after the name
    /// `after`.
    pub fn members<'a>(
        &'a self,
        group: &'a PoolKey,
        after: Option<&'a str>,
    ) -> impl Iterator<Item = &'a Arc<Pool>> {
        let from = (after.map_or(Unbounded, Excluded), Unbounded);
        let names =
            self.group(group).into_iter().flat_map(move |it| it.members.range::<str, _>(from));
        names.filter_map(|name| self.pool(&group.beside(name)))
    }

    /// Whether pools have this name as their group.
    pub fn is_group(&self, key: &PoolKey) -> bool {
        self.group(key).is_some()
    }

    pub(crate) fn group(&self, key: &PoolKey) -> Option<&Group> {
        self.spaces.get(&key.space)?.groups.get(&key.name)
    }
}
