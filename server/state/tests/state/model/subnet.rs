//! Parents and their subnets, and the rules between pools.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnet::IpNet;
use quorate_state::command::{Allocate, PoolSpec, ReservationSpec};
use quorate_state::placement::Placement;
use quorate_state::types::{NodeKey, Order, PoolKey, Revision};

use super::fit::has_limits;
use super::range::{Bounds, addresses_of};
use super::{Expected, Given, Kind, Model, Pool};
use crate::sequence::names::{fits, returns_as};

fn is_excluded(spec: &PoolSpec, address: IpAddr) -> bool {
    spec.exclude.iter().any(|net| net.contains(&address))
}

/// The addresses of a subnet that its parent lets it use, gateway included.
fn allowed_by(parent: &PoolSpec, net: IpNet) -> Vec<IpAddr> {
    let indexes = &parent.placement.per_node.as_ref().expect("a parent").exclude;
    let all = (0..).zip(addresses_of(net));
    all.filter(|(index, _)| !indexes.iter().any(|(first, last)| (first..=last).contains(&index)))
        .map(|(_, address)| address)
        .filter(|address| !is_excluded(parent, *address))
        .collect()
}

fn gateway_in(parent: &PoolSpec, net: IpNet) -> Option<IpAddr> {
    addresses_of(net).get(parent.placement.per_node.as_ref()?.gateway_index? as usize).copied()
}

fn completed(parent: &PoolSpec, mut spec: PoolSpec) -> PoolSpec {
    if spec.gateway.is_none() && !spec.placement.nodes.is_empty() {
        spec.gateway = gateway_in(parent, spec.cidr);
    }
    spec.allocate_gateway |= parent.allocate_gateway;
    spec.whole_prefix |= addresses_of(spec.cidr).len() <= 2;
    if spec.cool_down_ms == 30_000 {
        spec.cool_down_ms = 0;
    }
    spec
}

fn made(parent: &PoolSpec, net: IpNet, node: Option<&NodeKey>) -> PoolSpec {
    let key = PoolKey { space: parent.key.space.clone(), name: net.to_string() };
    let (group, nodes) = (parent.key.name.clone(), Vec::from_iter(node.cloned()));
    let placement = Placement { group, nodes, ..Placement::default() };
    completed(parent, PoolSpec { placement, ..PoolSpec::of(key, net) })
}

fn networks_of(parent: &PoolSpec) -> Vec<IpNet> {
    let prefix = parent.placement.per_node.iter().map(|per_node| per_node.prefix);
    prefix.filter_map(|prefix| parent.cidr.subnets(prefix).ok()).flatten().collect()
}

/// Whether a pool is a parent that could have this subnet.
pub(super) fn is_place(parent: &PoolSpec, net: IpNet) -> bool {
    networks_of(parent).contains(&net)
        && !addresses_of(net).iter().all(|it| is_excluded(parent, *it))
}

/// The addresses that the subnets of a parent would hand out if all existed.
pub(super) fn capacity_of_parent(parent: &PoolSpec) -> Vec<IpAddr> {
    capacity(parent, needs_own_gateways(parent))
}

/// Whether only the address at the index of the gateway is left for pods.
fn needs_own_gateways(parent: &PoolSpec) -> bool {
    capacity(&PoolSpec { exclude: Vec::new(), ..parent.clone() }, false).is_empty()
}

fn capacity(parent: &PoolSpec, with_gateways: bool) -> Vec<IpAddr> {
    let of = |net: IpNet| {
        let spec = made(parent, net, Some(&NodeKey::default()));
        let is_inner = |it: &IpAddr| ![net.network(), net.broadcast()].contains(it);
        let mut all = allowed_by(parent, net);
        all.retain(|it| spec.whole_prefix || parent.whole_prefix || is_inner(it));
        all.retain(|it| with_gateways || spec.allocate_gateway || spec.gateway != Some(*it));
        all
    };
    networks_of(parent).into_iter().flat_map(of).collect()
}

impl Model {
    pub(super) fn parent(&self, spec: &PoolSpec) -> Option<&PoolSpec> {
        let key = PoolKey { space: spec.key.space.clone(), name: spec.placement.group.clone() };
        Some(&self.pools.get(&key)?.spec).filter(|it| it.placement.per_node.is_some())
    }

    pub(super) fn members(&self, group: &PoolKey) -> Vec<&PoolSpec> {
        self.specs(&group.space).into_iter().filter(|it| it.placement.group == group.name).collect()
    }

    /// The addresses of a pool, gateways included.
    pub(super) fn offered(&self, spec: &PoolSpec) -> Vec<IpAddr> {
        let parent = self.parent(spec);
        let whole_prefix = spec.whole_prefix
            || spec.placement.per_node.is_some()
            || parent.is_some_and(|it| it.whole_prefix);
        let mut all = Bounds { whole_prefix, ..Bounds::of(spec) }.addresses().unwrap_or_default();
        all.retain(|address| parent.is_none_or(|it| allowed_by(it, spec.cidr).contains(address)));
        all
    }

    pub(super) fn is_excluded_by_parent(&self, spec: &PoolSpec, address: IpAddr) -> bool {
        self.parent(spec).is_some_and(|it| !allowed_by(it, spec.cidr).contains(&address))
    }

    pub(super) fn completed(&self, spec: &PoolSpec) -> PoolSpec {
        self.parent(spec).map_or(spec.clone(), |parent| completed(parent, spec.clone()))
    }

    pub(super) fn next_subnet(&self, parent: &PoolSpec, ask: &Allocate) -> Option<PoolSpec> {
        let space = &parent.key.space;
        let is_for_pod = |it: &ReservationSpec| fits(it.identity.as_deref(), &ask.pod);
        let is_used = |address: &IpAddr| {
            let in_pool =
                |it: &&PoolSpec| it.cidr.contains(address) && !it.cidr.contains(&parent.cidr);
            self.owner(space, *address).is_some() || self.specs(space).iter().any(in_pool)
        };
        let mut gives = capacity_of_parent(parent);
        gives.retain(|it| {
            !self.is_gateway(space, *it) && self.reservation(space, *it).is_none_or(is_for_pod)
        });
        let mut free = networks_of(parent);
        free.retain(|net| {
            !addresses_of(*net).iter().any(is_used) && gives.iter().any(|it| net.contains(it))
        });
        let is_kept = |address: &IpAddr| {
            self.resting.contains_key(&(space.clone(), *address))
                || self
                    .reservation(space, *address)
                    .is_some_and(|it| it.identity.is_some() && !is_for_pod(it))
        };
        free.sort_by_key(|net| addresses_of(*net).iter().any(is_kept));
        let wishes = self.wishes(parent, ask);
        let wished = |(first, last): &(IpAddr, IpAddr)| {
            free.iter().find(|net| *first <= net.broadcast() && net.network() <= *last)
        };
        let net = wishes.iter().find_map(wished).or(free.first())?;
        Some(made(parent, *net, Some(&ask.attachment.node)))
    }

    /// The ranges that are reserved for a pod, and then the address that it has released last.
    fn wishes(&self, parent: &PoolSpec, ask: &Allocate) -> Vec<(IpAddr, IpAddr)> {
        let space = &parent.key.space;
        let reserved = self
            .reservations
            .iter()
            .filter(|it| it.space == *space && fits(it.identity.as_deref(), &ask.pod));
        let mut wishes = Vec::from_iter(reserved.map(|it| (it.first, it.last)));
        wishes.sort_unstable();
        let identity = returns_as(&ask.pod);
        let waiting = self.resting.iter().filter(|((of, address), rest)| {
            of == space
                && address.is_ipv4() == parent.cidr.addr().is_ipv4()
                && identity.is_some()
                && (rest.waits_for, &rest.attachment.ifname) == (identity, &ask.attachment.ifname)
        });
        let last = waiting.min_by_key(|(_, rest)| Reverse(rest.released));
        wishes.extend(last.map(|((_, address), _)| (*address, *address)));
        wishes
    }

    pub(super) fn release_subnets(&mut self, node: &NodeKey) -> Expected {
        let idle = self.pools.values().filter(|Pool { spec, is_made, .. }| {
            *is_made
                && self.parent(spec).is_some()
                && spec.placement.nodes.contains(node)
                && self.counts(&spec.key.space, spec.cidr).0 == 0
        });
        let keys = Vec::from_iter(idle.map(|it| it.spec.key.clone()));
        self.pools.retain(|key, _| !keys.contains(key));
        Expected::SubnetsReleased(keys)
    }

    /// The nodes with an address of a network on an interface, and the prefix length of that address.
    fn users(&self, space: &str, net: IpNet) -> BTreeSet<(&NodeKey, u8)> {
        let all =
            self.holdings.iter().flat_map(|(key, held)| held.own().map(move |given| (key, given)));
        all.filter(|(_, given)| given.pool.space == space && net.contains(&given.address))
            .map(|(key, given)| (&key.node, given.prefix_len))
            .collect()
    }

    /// Deletes the subnets without a node that have no address in use.
    pub(super) fn drop_unassigned(&mut self) {
        let before = self.clone();
        self.pools.retain(|key, Pool { spec, .. }| {
            before.parent(spec).is_none()
                || !spec.placement.nodes.is_empty()
                || before.counts(&key.space, spec.cidr).0 > 0
        });
    }

    pub(super) fn take_subnets(&mut self, node: &NodeKey, revision: Revision) {
        let before = self.clone();
        for pool in
            self.pools.values_mut().filter(|it| it.is_made && before.parent(&it.spec).is_some())
        {
            if pool.spec.placement.nodes.contains(node) {
                (pool.spec.placement.nodes, pool.updated) = (Vec::new(), revision);
                pool.cursor.take_if(|_| pool.spec.order != Order::Sequential);
            }
        }
    }

    fn could_be_subnet(&self, parent: &PoolSpec, key: &PoolKey) -> bool {
        self.pools
            .get(key)
            .is_some_and(|pool| pool.is_made && networks_of(parent).contains(&pool.spec.cidr))
    }

    /// Turns the pools of ranges inside a parent into subnets.
    pub(super) fn adopt(&mut self, parent: &PoolSpec, revision: Revision) {
        for net in networks_of(parent) {
            let key = PoolKey { space: parent.key.space.clone(), name: net.to_string() };
            let subnets = self.members(&parent.key);
            if !self.could_be_subnet(parent, &key)
                || self.pools[&key].spec.placement != Placement::default()
                || !is_place(parent, net)
            {
                continue;
            }
            let has_none =
                |node: &&NodeKey| !subnets.iter().any(|it| it.placement.nodes.contains(node));
            let users = self.users(&key.space, net);
            let is_of_range = |node: &&NodeKey| users.contains(&(*node, net.prefix_len()));
            if users.iter().filter(|(_, prefix)| *prefix == net.prefix_len()).count() > 1 {
                continue;
            }
            let node = users.iter().map(|(node, _)| *node).filter(is_of_range).find(has_none);
            let is_blocked = !parent.allocate_gateway
                && gateway_in(parent, net).is_some_and(|it| self.owner(&key.space, it).is_some());
            let spec = made(parent, net, node.filter(|_| !is_blocked));
            self.pools.insert(key, Pool { spec, updated: revision, cursor: None, is_made: true });
        }
    }

    /// Refuses a definition that does not go with the other pools.
    pub(super) fn check_layout(&self, spec: &PoolSpec) -> Result<(), Kind> {
        let PoolSpec { key, placement, .. } = spec;
        let others = Vec::from_iter(self.specs(&key.space).into_iter().filter(|it| it.key != *key));
        let is_right = placement.group != key.name
            && placement.former_name != key.name
            && match others.iter().find(|it| it.key.name == placement.group) {
                Some(parent) => self.is_good_subnet(parent, spec),
                None => true,
            }
            && match placement.per_node {
                Some(_) => self.is_good_parent(spec),
                None => self.members(key).is_empty(),
            };
        if !is_right {
            return Err(Kind::BadRange);
        }
        if self.parent(spec).is_some() {
            return Ok(());
        }
        let own = self.offered(spec);
        let mut meeting = others;
        meeting.retain(|it| {
            let shares = self.offered(it).iter().any(|one| own.contains(one));
            self.parent(it).is_none()
                && (shares || is_place(spec, it.cidr) || is_place(it, spec.cidr))
        });
        meeting.sort_by_key(|other| !has_limits(other));
        meeting.into_iter().try_for_each(|other| match (has_limits(spec), has_limits(other)) {
            (true, true) => Err(Kind::BadRange),
            (true, false) => self.check_overlap(spec, other),
            (false, true) => self.check_overlap(other, spec),
            (false, false) => Ok(()),
        })
    }

    fn check_overlap(&self, limited: &PoolSpec, open: &PoolSpec) -> Result<(), Kind> {
        let (space, is_parent) = (&open.key.space, limited.placement.per_node.is_some());
        let was_closed = |old: &Pool| {
            let mut closers =
                self.offered(&old.spec).into_iter().filter_map(|it| self.closer(space, it));
            !has_limits(&old.spec)
                && closers.any(|it| {
                    it.key == limited.key
                        && it.placement.per_node.is_some() == is_parent
                        && is_place(it, open.cidr) == is_place(limited, open.cidr)
                })
        };
        if self.pools.get(&open.key).is_some_and(was_closed) {
            return Ok(());
        }
        let is_of_range =
            open.key.name == open.cidr.to_string() && open.placement == Placement::default();
        let is_wider = open.cidr.prefix_len() < limited.cidr.prefix_len()
            && self.pools.get(&open.key).is_some_and(|it| it.is_made);
        if is_of_range && (is_wider || !is_parent && open.cidr == limited.cidr) {
            return Ok(());
        }
        if !is_of_range || !self.could_be_subnet(limited, &open.key) {
            return Err(Kind::BadRange);
        }
        let gateway = gateway_in(limited, open.cidr).filter(|_| !limited.allocate_gateway);
        if let Some(used) = gateway.filter(|it| self.owner(space, *it).is_some()) {
            return Err(Kind::GatewayInUse(used));
        }
        let nodes: BTreeSet<_> = self.users(space, open.cidr).into_iter().map(|it| it.0).collect();
        if nodes.len() > 1 { Err(Kind::BadRange) } else { Ok(()) }
    }

    fn is_good_subnet(&self, parent: &PoolSpec, spec: &PoolSpec) -> bool {
        let Placement { group, nodes, .. } = spec.placement.clone();
        let is_as_before =
            self.pools.get(&spec.key).is_some_and(|old| old.spec.placement == spec.placement);
        let is_inside = |given: &Given| {
            given.pool.space == spec.key.space
                && spec.cidr.contains(&given.address)
                && (given.prefix_len == spec.cidr.prefix_len()
                    || !is_excluded(parent, given.address))
        };
        let is_for_one = matches!(&nodes[..], [node] if !node.cluster.is_empty())
            && self
                .holdings
                .iter()
                .all(|(key, held)| nodes.contains(&key.node) || !held.own().any(is_inside));
        let is_rival = |it: &&PoolSpec| !nodes.is_empty() && it.placement.nodes == nodes;
        is_place(parent, spec.cidr)
            && spec.key.name == spec.cidr.to_string()
            && spec.cool_down_ms == 0
            && !(needs_own_gateways(parent)
                && spec.gateway.is_some()
                && spec.gateway == gateway_in(parent, spec.cidr))
            && (is_as_before || is_for_one)
            && !self.members(&parent.key).iter().filter(|it| it.key != spec.key).any(is_rival)
            && spec.placement == Placement { group, nodes: nodes.clone(), ..Placement::default() }
    }

    fn is_good_parent(&self, spec: &PoolSpec) -> bool {
        let per_node = spec.placement.per_node.as_ref().expect("a parent");
        let Some(net) = networks_of(spec).first().copied().filter(|net| *net != spec.cidr) else {
            return false;
        };
        let size = u32::try_from(addresses_of(net).len()).expect("a small one");
        let usable = if spec.whole_prefix || size <= 2 { 0..size } else { 1..size - 1 };
        let fixed = |it: &PoolSpec| {
            (
                it.placement.per_node.as_ref().map(|it| (it.prefix, it.gateway_index)),
                it.allocate_gateway,
            )
        };
        spec.key.name != spec.cidr.to_string()
            && (spec.first, spec.last) == (None, None)
            && spec
                .gateway
                .is_none_or(|it| !spec.cidr.contains(&it) && per_node.gateway_index.is_none())
            && !spec
                .routes
                .iter()
                .any(|it| it.gw.parse().is_ok_and(|hop: IpAddr| spec.cidr.contains(&hop)))
            && per_node.gateway_index.is_none_or(|index| usable.contains(&index))
            && per_node.exclude.iter().all(|(first, last)| first <= last && *last < size)
            && !capacity_of_parent(&PoolSpec { exclude: Vec::new(), ..spec.clone() }).is_empty()
            && (!needs_own_gateways(spec) || !per_node.assign)
            && self.members(&spec.key).iter().all(|it| is_place(spec, it.cidr))
            && (self.members(&spec.key).is_empty()
                || self.pools.get(&spec.key).is_some_and(|old| fixed(&old.spec) == fixed(spec)))
    }
}
