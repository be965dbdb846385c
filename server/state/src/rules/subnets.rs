//! Subnets that the cluster takes from a node, or gives back to it
//! (docs/develop/semantics.md#subnets). `allocate::subnet` finds the one that an ADD creates.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;
use quorate_bugs::planted;

use crate::index::division::Division;
use crate::index::pools::PoolEntry;
use crate::index::space::kept_out;
use crate::index::state::State;
use crate::model::command::PoolSpec;
use crate::model::number::Span;
use crate::model::outcome::{Done, EventKind, Outcome, Refusal};
use crate::model::placement::Placement;
use crate::model::record::{Allocation, Pool};
use crate::model::types::{NodeKey, PoolKey};
use crate::rules::apply::Apply;
use crate::rules::recovery::certainty::Certainty;

impl Apply<'_> {
    /// Takes the subnets that were not declared from a retired node.
    pub(crate) fn take_subnets_of(&mut self, node: &NodeKey) {
        let made: Vec<_> =
            self.state.subnets_of(node).filter(|pool| pool.inline).cloned().collect();
        made.iter().for_each(|pool| self.give_up(pool.spec.clone()));
    }

    /// Deletes the idle subnets of a node that Kubernetes no longer has. If the node returns, it gets others.
    pub(crate) fn release_subnets(&mut self, node: &NodeKey) -> Outcome {
        if self.state.cluster.recovering.is_some() {
            return Err(Refusal::Recovering);
        }
        let idle = Vec::from_iter(self.state.idle_subnets_of(node).map(|pool| pool.spec.clone()));
        let keys = idle.iter().map(|spec| spec.key.clone()).collect();
        idle.into_iter().for_each(|spec| self.give_up(spec));
        Ok(Done::SubnetsReleased(keys))
    }

    /// Deletes a subnet. While addresses in it have owners, it stays without a node, so that no other
    /// node gets it.
    pub(crate) fn give_up(&mut self, mut spec: PoolSpec) {
        if self.state.has_owners(&spec.key) {
            spec.placement.nodes.clear();
            self.put_pool(spec, Some(true));
        } else {
            self.remove_pool(&spec.key);
            self.update_cool_downs(&spec);
        }
    }

    /// The last step of each command: deletes the subnets without a node whose last address it has
    /// released.
    pub(crate) fn remove_unassigned_subnets(&mut self) {
        if self.state.unassigned.is_empty() {
            return;
        }
        let released = self.events.iter().filter(|event| event.kind != EventKind::Allocated);
        let around =
            released.flat_map(|event| self.state.pools_of_address(&event.space, event.address));
        let unused: BTreeSet<_> = around
            .filter(|key| self.state.unassigned.contains(key) && !self.state.has_owners(key))
            .collect();
        // Their addresses cool down as long as before: by the cool-down of the parent.
        unused.iter().for_each(|key| self.remove_pool(key));
    }

    /// Gives each network with the size of a subnet to the node whose pods use it. These are the pools
    /// that ranges or reports have made inside a parent, and if subnets `may_move`, those too: a backup
    /// may have them for another node.
    pub(crate) fn settle_subnets(&mut self, parent: &PoolSpec, may_move: bool) {
        let Some(parent) = Division::of(parent) else { return };
        planted!(KeepsSubnetsOfBackup => let may_move = false);
        let state = &*self.state;
        // The nodes whose subnet is decided, and the pools that are not.
        let (mut served, mut open) = (BTreeSet::new(), Vec::new());
        for entry in state.sized_like_subnets(parent) {
            let placement = &entry.pool.spec.placement;
            if entry.is_subnet && !may_move {
                served.extend(placement.nodes.first().cloned());
                continue;
            }
            let users = state.users_by_right(parent, &entry.pool);
            // Nodes can share a network by imports. Only a recovery has to choose one.
            if users.len() > 1 && state.cluster.recovering.is_none() {
                continue;
            }
            match placement.nodes.first().filter(|node| users.first() == Some(node)) {
                Some(node) => served.extend([node.clone()]),
                None => open.push((Arc::clone(&entry.pool), users)),
            }
        }
        // Unused subnets come last: their nodes may turn out to use another.
        open.sort_by_key(|(_, users)| users.is_empty());
        for (pool, users) in open {
            let user = users.iter().find(|node| !served.contains(*node));
            let owner = pool.spec.placement.nodes.first();
            if let Some(spec) = user.and_then(|node| self.state.for_node(parent, &pool, node)) {
                served.extend(user.cloned());
                self.put_pool(spec, None);
            } else if !users.is_empty() || owner.is_none_or(|node| served.contains(node)) {
                self.give_up(as_subnet(parent, &pool, None));
            }
        }
    }
}

/// The definition of a pool as a subnet. One that is a subnet already keeps its other settings.
fn as_subnet(parent: Division<'_>, pool: &Pool, node: Option<&NodeKey>) -> PoolSpec {
    let made = parent.subnet(pool.spec.cidr, node);
    if pool.spec.placement.group.is_empty() {
        return made;
    }
    parent.complete(PoolSpec { placement: made.placement, ..pool.spec.clone() })
}

impl State {
    /// The subnets of a node that no operator has declared, and that are known to be empty.
    pub fn idle_subnets_of(&self, node: &NodeKey) -> impl Iterator<Item = &Arc<Pool>> {
        self.subnets_of(node).filter(|pool| {
            let is_empty =
                !self.has_owners(&pool.spec.key) && !self.may_have_lost_pods_in(pool, node);
            planted!(ReleasesUsedSubnet => let is_empty = true);
            pool.inline && is_empty
        })
    }

    /// Whether a node may have pods in its subnet that the cluster has lost, because no recovery has heard it since.
    fn may_have_lost_pods_in(&self, subnet: &Pool, node: &NodeKey) -> bool {
        let reported = self.node(node).map(|it| it.reported).unwrap_or_default();
        self.is_unreported(node) || self.cluster.last_loss >= Some(subnet.created.max(reported))
    }

    /// Whether an address in the network of a pool has an owner.
    pub(crate) fn has_owners(&self, key: &PoolKey) -> bool {
        let Some(pool) = self.pool(key) else { return false };
        let Span { family, first, last } = Span::of_net(pool.spec.cidr);
        self.family_index(&key.space, family)
            .is_some_and(|index| index.owners.range(first..=last).next().is_some())
    }

    /// The nodes whose reported pods use the network of a pool, first the one that should have it as a
    /// subnet.
    fn users_by_right(&self, parent: Division<'_>, pool: &Pool) -> Vec<NodeKey> {
        let PoolSpec { key, cidr, placement, .. } = &pool.spec;
        let is_user = |owner: &Allocation| {
            self.certainty(owner) > Certainty::Awaited
                && owner.own().any(|held| held.address.trunc() == *cidr)
        };
        let mut users = Vec::from_iter(self.nodes_in(&key.space, *cidr, is_user));
        // If the backup's node and another use it, that one got it later: the pods of a skipped node
        // are only assumed to run. If the subnet has lost its node, a pod has that node's gateway.
        let is_of_backup = self.cluster.recovering.is_some_and(|since| pool.updated <= since);
        users.sort_by_cached_key(|user| {
            let has_no_gateway = self.for_node(parent, pool, user).is_none();
            (placement.nodes.contains(user) == is_of_backup, has_no_gateway)
        });
        users
    }

    /// A pool as the subnet of a node; `None` if a pod has the address of its gateway.
    pub(crate) fn for_node(
        &self,
        parent: Division<'_>,
        pool: &Pool,
        node: &NodeKey,
    ) -> Option<PoolSpec> {
        let mut spec = as_subnet(parent, pool, Some(node));
        let expected = spec.gateway.or(parent.spec.gateway);
        spec.gateway = self.reported_gateway(&spec, node, expected).or(spec.gateway);
        let new = Pool::of(spec);
        let owner =
            kept_out(&new).and_then(|it| self.owner_against_router(&new.spec.key.space, it));
        owner.is_none().then_some(new.spec)
    }

    /// In a recovery, and for an unreported node: the gateway that the reported pods of a node have in a subnet, unless some have the
    /// `expected` one. A declared subnet can have its own.
    pub(crate) fn reported_gateway(
        &self,
        subnet: &PoolSpec,
        node: &NodeKey,
        expected: Option<IpAddr>,
    ) -> Option<IpAddr> {
        if self.cluster.recovering.is_none() && !self.is_unreported(node) {
            return None;
        }
        planted!(ForgetsOwnGateway => return None);
        let gateways = self.gateways_in_use(&subnet.key.space, subnet.cidr, |it| it == node);
        gateways.first().copied().filter(|_| expected.is_none_or(|it| !gateways.contains(&it)))
    }

    /// The gateways that the reported pods of some nodes have in a network.
    pub(crate) fn gateways_in_use(
        &self,
        space: &str,
        net: IpNet,
        is_wanted: impl Fn(&NodeKey) -> bool,
    ) -> BTreeSet<IpAddr> {
        let counts = |it: &Allocation| {
            is_wanted(&it.attachment.node) && self.certainty(it) > Certainty::Awaited
        };
        let mut gateways = BTreeSet::new();
        for owner in self.owners_in(space, net).filter(|owner| counts(owner)) {
            let inside = owner.own().filter(|held| held.address.trunc() == net);
            gateways.extend(inside.filter_map(|held| held.gateway));
        }
        gateways.retain(|gateway| self.check_gateway(net, *gateway).is_ok());
        gateways
    }

    /// Whether a range or a report has made a pool where the parent would have a subnet.
    pub(crate) fn is_adoptable(&self, parent: Division<'_>, pool: &Pool) -> bool {
        let PoolSpec { cidr, placement, .. } = &pool.spec;
        pool.inline && *placement == Placement::default() && parent.has_place_for(*cidr)
    }

    /// The subnets of a parent, and the pools that can become one, by address.
    pub(crate) fn sized_like_subnets(
        &self,
        parent: Division<'_>,
    ) -> impl Iterator<Item = &PoolEntry> {
        let PoolSpec { key, cidr, .. } = parent.spec;
        let index = self.family_index(&key.space, Span::of_net(*cidr).family);
        let names = index
            .into_iter()
            .flat_map(|index| index.cidrs.overlapping(*cidr))
            .flat_map(|it| it.names());
        let entries = names.filter_map(|name| self.pools.get(&key.beside(name)));
        let wanted = entries.filter(|entry| {
            entry.pool.spec.placement.group == key.name || self.is_adoptable(parent, &entry.pool)
        });
        let by_address: BTreeMap<IpNet, _> =
            wanted.map(|entry| (entry.pool.spec.cidr, entry)).collect();
        by_address.into_values()
    }
}
