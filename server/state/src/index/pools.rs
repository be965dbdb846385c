//! A stored pool with what follows from its record, and from that of its parent.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::index::division::Division;
use crate::index::hashed::Hashed;
use crate::index::intervals::{Intervals, exclusions, without};
use crate::model::command::PoolSpec;
use crate::model::number::Span;
use crate::model::range::{Bounds, usable_span};
use crate::model::record::Pool;
use crate::model::types::PoolKey;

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

    /// Whether another pool of the same space and family has one of its addresses.
    pub(crate) fn shares_addresses_with(&self, other: &PoolEntry) -> bool {
        let own = self.parts();
        let meets =
            |part: &Span| own.iter().any(|it| it.intersection(part.first, part.last).is_some());
        other.parts().iter().any(meets)
    }

    /// Number of subnets that a parent has room for, without those that it excludes.
    pub(crate) fn subnet_capacity(&self) -> u128 {
        let Some(parent) = Division::of(&self.pool.spec) else { return 0 };
        let (bits, mut all) = (parent.last_index().count_ones(), Intervals::default());
        self.parts().iter().for_each(|part| all.insert(part.first >> bits, part.last >> bits));
        all.covered(0, u128::MAX)
    }

    /// Whether it is in the index of closed addresses.
    pub(crate) fn closes(&self) -> bool {
        !self.is_subnet && self.pool.spec.placement.is_limited()
    }

    /// Whether it is a subnet that the cluster has made, and no operator has declared.
    pub(crate) fn is_undeclared_subnet(&self) -> bool {
        self.is_subnet && self.pool.inline
    }

    /// Whether it is a subnet that belongs to no node.
    pub(crate) fn is_unassigned(&self) -> bool {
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
    pub(crate) fn insert(&mut self, key: &PoolKey, entry: PoolEntry) {
        self.hashed.get_or_insert(key, entry.clone());
        self.ordered.insert(key.clone(), entry);
    }

    pub(crate) fn remove(&mut self, key: &PoolKey) -> Option<PoolEntry> {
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
