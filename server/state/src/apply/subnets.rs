//! Subnets that the cluster takes from a node, or gives back to it
//! (docs/develop/semantics.md#subnets). An ADD creates one like the pool of an inline range.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;

use crate::apply::Apply;
use crate::command::PoolSpec;
use crate::number::{Span, number};
use crate::outcome::EventKind;
use crate::packed::Packed;
use crate::placement::Placement;
use crate::pools::PoolEntry;
use crate::record::{Allocation, Assigned, Pool};
use crate::space::kept_out;
use crate::state::State;
use crate::subnets::Division;
use crate::types::{NodeKey, PoolKey};
use quorate_bugs::planted;

impl Apply<'_> {
    /// Takes the subnets that were not declared from a retired node.
    pub(super) fn take_subnets_of(&mut self, node: &NodeKey) {
        let made: Vec<_> =
            self.state.subnets_of(node).filter(|pool| pool.inline).cloned().collect();
        made.iter().for_each(|pool| self.give_up(pool.spec.clone()));
    }

    /// Deletes a subnet. While addresses in it have owners, it stays without a node, so that no other
    /// node gets it.
    fn give_up(&mut self, mut spec: PoolSpec) {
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
    pub(super) fn remove_unclaimed_subnets(&mut self) {
        if self.state.unclaimed.is_empty() {
            return;
        }
        let released = self.events.iter().filter(|event| event.kind != EventKind::Allocated);
        let around =
            released.flat_map(|event| self.state.pools_of_address(&event.space, event.address));
        let unused: BTreeSet<_> = around
            .filter(|key| self.state.unclaimed.contains(key) && !self.state.has_owners(key))
            .collect();
        // Their addresses rest as long as before: by the cool-down of the parent.
        unused.iter().for_each(|key| self.remove_pool(key));
    }

    /// In a recovery: a pod that uses the address of a subnet's gateway proves that the subnet has
    /// changed since the backup. The reports then decide its node and gateway.
    pub(super) fn give_up_subnet_with_gateway(&mut self, space: &str, address: IpAddr) {
        let subnet = self.state.subnet_over(space, address);
        if let Some(outdated) = subnet.filter(|pool| kept_out(pool) == Some(address)) {
            self.give_up(PoolSpec { gateway: None, ..outdated.spec.clone() });
        }
    }

    /// In a recovery: makes the pool of a reported address the subnet of its node, unless that has
    /// one. Everything else waits for [`Apply::settle_all_subnets`].
    pub(super) fn adopt_reported(&mut self, held: &Assigned, node: &NodeKey) {
        let Some(pool) = self.state.pool(&held.pool).cloned() else { return };
        let around = self.state.pools_of_address(&held.pool.space, held.address.addr());
        let parents: Vec<_> =
            around.iter().filter_map(|key| self.state.pool(key)).cloned().collect();
        for parent in parents.iter().filter_map(|parent| Division::of(&parent.spec)) {
            if self.state.is_adoptable(parent, &pool)
                && self.state.subnet_entry(&parent.spec.key, node).is_none()
                && let Some(spec) = self.state.for_node(parent, &pool, node)
            {
                self.put_pool(spec, None);
            }
        }
    }

    /// When all nodes have reported: ends the allocations of the backup at gateways that the pods of
    /// subnets use. Their nodes have reported without them, so they yield as they would to a claim.
    pub(super) fn free_reported_gateways(&mut self) {
        planted!(KeepsPodAtGateway => return);
        let state = &*self.state;
        let parents = state.parents().filter_map(|parent| Division::of(&parent.spec));
        let subnets = parents
            .filter(|parent| !parent.spec.allocate_gateway)
            .flat_map(|parent| state.sized_like_subnets(parent));
        let mut ended = BTreeMap::new();
        for PoolSpec { key, cidr, .. } in subnets.map(|entry| &entry.pool.spec) {
            let gateways = state.gateways_in_use(&key.space, *cidr, |_| true);
            let owners = gateways.into_iter().flat_map(|it| state.owners_of(&key.space, it));
            // An imported owner may be alive without a ledger record.
            let outdated =
                owners.map(Packed::unpack).filter(|it| !state.is_confirmed(it) && !it.is_foreign());
            ended.extend(outdated.map(|owner| (owner.attachment.clone(), owner)));
        }
        for owner in ended.values() {
            self.end(owner, EventKind::Collected);
        }
    }

    /// The last step of a recovery, when all nodes have said which addresses they use.
    pub(super) fn settle_all_subnets(&mut self) {
        let parents: Vec<_> = self.state.parents().cloned().collect();
        parents.iter().for_each(|parent| self.settle_subnets(&parent.spec, true));
    }

    /// Gives each network with the size of a subnet to the node whose pods use it. These are the pools
    /// that ranges or reports have made inside a parent, and if subnets `may_move`, those too: a backup
    /// may have them for another node.
    pub(super) fn settle_subnets(&mut self, parent: &PoolSpec, may_move: bool) {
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
    /// Whether an address in the network of a pool has an owner.
    pub(crate) fn has_owners(&self, key: &PoolKey) -> bool {
        let Some(pool) = self.pool(key) else { return false };
        let Span { family, first, last } = Span::of_net(pool.spec.cidr);
        self.side(&key.space, family)
            .is_some_and(|side| side.owners.range(first..=last).next().is_some())
    }

    /// The nodes whose confirmed pods use the network of a pool, first the one that should have it as a
    /// subnet.
    fn users_by_right(&self, parent: Division<'_>, pool: &Pool) -> Vec<NodeKey> {
        let PoolSpec { key, cidr, placement, .. } = &pool.spec;
        let is_user = |owner: &Allocation| {
            self.is_confirmed(owner) && owner.own().any(|held| held.address.trunc() == *cidr)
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
    fn for_node(&self, parent: Division<'_>, pool: &Pool, node: &NodeKey) -> Option<PoolSpec> {
        let mut spec = as_subnet(parent, pool, Some(node));
        let expected = spec.gateway.or(parent.spec.gateway);
        spec.gateway = self.reported_gateway(&spec, node, expected).or(spec.gateway);
        let new = Pool::of(spec);
        let side = self.side(&pool.spec.key.space, Span::of_net(pool.spec.cidr).family)?;
        kept_out(&new).is_none_or(|it| side.owners.get(number(it)).is_none()).then_some(new.spec)
    }

    /// In a recovery: the gateway that the confirmed pods of a node have in a subnet, unless some have the
    /// `expected` one. A declared subnet can have its own.
    pub(crate) fn reported_gateway(
        &self,
        subnet: &PoolSpec,
        node: &NodeKey,
        expected: Option<IpAddr>,
    ) -> Option<IpAddr> {
        self.cluster.recovering.as_ref()?;
        planted!(ForgetsOwnGateway => return None);
        let gateways = self.gateways_in_use(&subnet.key.space, subnet.cidr, |it| it == node);
        gateways.first().copied().filter(|_| expected.is_none_or(|it| !gateways.contains(&it)))
    }

    /// The gateways that the confirmed pods of some nodes have in a network.
    fn gateways_in_use(
        &self,
        space: &str,
        net: IpNet,
        is_wanted: impl Fn(&NodeKey) -> bool,
    ) -> BTreeSet<IpAddr> {
        let counts = |it: &Allocation| is_wanted(&it.attachment.node) && self.is_confirmed(it);
        let mut gateways = BTreeSet::new();
        for owner in self.owners_in(space, net).filter(|owner| counts(owner)) {
            let inside = owner.own().filter(|held| held.address.trunc() == net);
            gateways.extend(inside.filter_map(|held| held.gateway));
        }
        gateways.retain(|gateway| self.check_gateway(net, *gateway).is_ok());
        gateways
    }

    /// Whether a range or a report has made a pool where the parent would have a subnet.
    fn is_adoptable(&self, parent: Division<'_>, pool: &Pool) -> bool {
        let PoolSpec { cidr, placement, .. } = &pool.spec;
        pool.inline && *placement == Placement::default() && parent.has_place_for(*cidr)
    }

    /// The subnets of a parent, and the pools that can become one, by address.
    fn sized_like_subnets(&self, parent: Division<'_>) -> impl Iterator<Item = &PoolEntry> {
        let PoolSpec { key, cidr, .. } = parent.spec;
        let side = self.side(&key.space, Span::of_net(*cidr).family);
        let names = side
            .into_iter()
            .flat_map(|side| side.cidrs.overlapping(*cidr))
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
