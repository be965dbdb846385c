//! Finds the subnets of nodes, and their parents (docs/develop/semantics.md#subnets).

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;

use crate::index::division::Division;
use crate::index::groups::Audience;
use crate::index::packed::Packed;
use crate::index::pools::PoolEntry;
use crate::index::state::State;
use crate::model::command::PoolSpec;
use crate::model::number::Span;
use crate::model::record::{Allocation, Assigned, Pool};
use crate::model::types::{NodeKey, PoolKey};

impl State {
    /// The parent that a pool names as its group.
    pub(crate) fn division_over(&self, spec: &PoolSpec) -> Option<Division<'_>> {
        Division::of(&self.parent_of(spec)?.spec)
    }

    /// The parent of a pool; `None` unless it is a subnet.
    pub fn parent_of(&self, spec: &PoolSpec) -> Option<&Arc<Pool>> {
        let group = Some(&spec.placement.group).filter(|group| !group.is_empty())?;
        self.pool(&spec.key.beside(group)).filter(|pool| pool.spec.placement.per_node.is_some())
    }

    /// All parents, by space and name.
    pub(crate) fn parents(&self) -> impl Iterator<Item = &Arc<Pool>> {
        let keys = self.spaces.iter().flat_map(|(space, indexes)| {
            indexes.parents.iter().map(|name| PoolKey { space: space.clone(), name: name.clone() })
        });
        keys.filter_map(|key| self.pool(&key))
    }

    /// The subnet of a node in a parent.
    pub(crate) fn subnet_entry(&self, parent: &PoolKey, node: &NodeKey) -> Option<&PoolEntry> {
        let names = self.group(parent)?.of(&Audience::node(node));
        let mut entries = names.filter_map(|name| self.pools.get(&parent.beside(name)));
        entries.find(|entry| entry.pool.spec.placement.nodes.contains(node))
    }

    /// Whether a parent has a subnet with this network, or could have.
    pub(crate) fn is_place_of_subnet(&self, space: &str, net: IpNet) -> bool {
        let Some(indexes) = self.spaces.get(space).filter(|it| !it.parents.is_empty()) else {
            return false;
        };
        let key = |name: &String| PoolKey { space: space.to_owned(), name: name.clone() };
        let Span { family, first, last } = Span::of_net(net);
        // One that excludes all of it closes nothing there.
        let closing = indexes.family_index(family).closed.within(first, last);
        let mut parents =
            closing.filter_map(|(.., name)| self.pool(&key(indexes.parents.get(name)?)));
        parents.any(|pool| Division::of(&pool.spec).is_some_and(|it| it.has_room_for(net)))
    }

    /// The subnets of a node, by the spaces and names of their parents.
    pub fn subnets_of(&self, node: &NodeKey) -> impl Iterator<Item = &Arc<Pool>> {
        self.parents().filter_map(|parent| Some(&self.subnet_entry(&parent.spec.key, node)?.pool))
    }

    /// The subnet that contains an address.
    pub fn subnet_over(&self, space: &str, address: IpAddr) -> Option<&Arc<Pool>> {
        let keys = self.pools_of_address(space, address);
        let mut entries = keys.iter().filter_map(|key| self.pools.get(key));
        entries.find(|entry| entry.is_subnet).map(|entry| &entry.pool)
    }

    /// The nodes whose pods are `wanted` and have addresses of a network on their interfaces.
    pub(crate) fn nodes_in(
        &self,
        space: &str,
        net: IpNet,
        wanted: impl Fn(&Allocation) -> bool,
    ) -> BTreeSet<NodeKey> {
        let is_inside =
            |held: &Assigned| held.pool.space == space && net.contains(&held.address.addr());
        let users =
            self.owners_in(space, net).filter(|owner| wanted(owner) && owner.own().any(is_inside));
        users.map(|owner| owner.attachment.node.clone()).collect()
    }

    /// The allocations with an address in a pool's network that this pool has assigned, by attachment.
    pub(crate) fn given_by(&self, PoolSpec { key, cidr, .. }: &PoolSpec) -> Vec<Allocation> {
        if self.allocations.given(key) == 0 {
            return Vec::new();
        }
        let owners = self
            .owners_in(&key.space, *cidr)
            .filter(|it| it.addresses.iter().any(|held| held.pool == *key));
        let by_attachment = BTreeMap::from_iter(owners.map(|it| (it.attachment.clone(), it)));
        by_attachment.into_values().map(Arc::unwrap_or_clone).collect()
    }

    /// The owners of each address in a network.
    pub(crate) fn owners_in(
        &self,
        space: &str,
        net: IpNet,
    ) -> impl Iterator<Item = Arc<Allocation>> {
        let Span { family, first, last } = Span::of_net(net);
        let all = self.family_index(space, family).into_iter().flat_map(move |index| {
            index.owners.range(first..=last).flat_map(|(number, _)| index.all_owners(number))
        });
        all.map(Packed::unpack)
    }
}
