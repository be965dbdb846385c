//! A subnet for each node (docs/develop/semantics.md#subnets). Changes nothing.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;

use crate::command::{INLINE_COOL_DOWN_MS, PoolSpec};
use crate::groups::Audience;
use crate::intervals::Intervals;
use crate::number::{Family, Span, number};
use crate::packed::Packed;
use crate::placement::{PerNode, Placement};
use crate::pools::PoolEntry;
use crate::record::{Allocation, Assigned, Pool};
use crate::space::{Side, kept_out};
use crate::state::State;
use crate::types::{NodeKey, PoolKey};
use crate::usage::without;
use crate::write::exclusions;
use quorate_bugs::planted;

/// The definition of a parent, and the arithmetic of its subnets.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Division<'a> {
    pub(crate) spec: &'a PoolSpec,
    pub(crate) per_node: &'a PerNode,
}

/// How many subnets a parent has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SubnetCounts {
    /// Those that its network has room for, without excluded ones. Saturates.
    pub capacity: u64,
    /// Those that exist.
    pub assigned: u64,
    /// Those of them that belong to no node.
    pub unclaimed: u64,
    /// Addresses that a subnet may hand out. Saturates.
    pub addresses: u64,
    /// Addresses in use in the fullest one.
    pub fullest: u64,
}

impl<'a> Division<'a> {
    /// `None` unless the pool is a parent.
    pub(crate) fn of(spec: &'a PoolSpec) -> Option<Division<'a>> {
        Some(Division { spec, per_node: spec.placement.per_node.as_ref()? })
    }

    fn family(self) -> Family {
        Family::of(self.spec.cidr.addr())
    }

    /// The highest index in a subnet.
    pub(crate) fn last_index(self) -> u128 {
        self.family().last_index(self.per_node.prefix)
    }

    /// The smallest subnets have only their all-zeros and all-ones addresses.
    pub(crate) fn uses_whole_prefix(self) -> bool {
        self.spec.whole_prefix || self.last_index() <= 1
    }

    /// Whether a network has the place and the size of a subnet.
    pub(crate) fn has_room_for(self, net: IpNet) -> bool {
        self.spec.cidr.contains(&net) && net.prefix_len() == self.per_node.prefix
    }

    /// Whether the parent excludes all of a network. Other pools may use it then.
    pub(crate) fn keeps_back(self, net: IpNet) -> bool {
        let Span { family, first, last } = Span::of_net(net);
        exclusions(family, &self.spec.exclude).last_of(first).is_some_and(|end| end >= last)
    }

    /// Whether a network is that of a subnet, which need not exist yet.
    pub(crate) fn has_place_for(self, net: IpNet) -> bool {
        self.has_room_for(net) && !self.keeps_back(net)
    }

    /// The gateway of a subnet, by its index.
    pub(crate) fn gateway_of(self, net: IpNet) -> Option<IpAddr> {
        let Span { family, first, .. } = Span::of_net(net);
        Some(family.address(first.checked_add(self.per_node.gateway_index?.into())?))
    }

    /// What the parent excludes of a subnet, by address and by index.
    pub(crate) fn exclusions_in(self, net: Span) -> impl Iterator<Item = Span> {
        let at = move |index: &u32| net.first.saturating_add(u128::from(*index));
        let by_index = self.per_node.exclude.iter().map(move |(first, last)| (at(first), at(last)));
        let by_address = self.spec.exclude.iter().map(|one| Span::of_net(*one));
        let all = by_address.map(|span| (span.first, span.last)).chain(by_index);
        all.filter_map(move |(first, last)| net.intersection(first, last))
    }

    /// The indexes that each subnet hands out, in order.
    pub(crate) fn indexes(self) -> Vec<Span> {
        let margin = u128::from(!self.uses_whole_prefix());
        let all = Span { family: self.family(), first: margin, last: self.last_index() - margin };
        let gateway = self.per_node.gateway_index.filter(|_| !self.spec.allocate_gateway);
        let mut holes = Intervals::default();
        for (first, last) in self.per_node.exclude.iter().copied().chain(gateway.zip(gateway)) {
            holes.insert(first.into(), last.max(first).into());
        }
        without(all, holes.iter())
    }

    /// Number of addresses in these parts that subnets hand out, or would. It goes by the indexes, so
    /// that it takes no time for each subnet.
    pub(crate) fn capacity_in(self, parts: &[Span]) -> u128 {
        let indexes = self.indexes();
        let between = |first, last| -> u128 {
            indexes.iter().filter_map(|it| it.intersection(first, last)).map(|it| it.size()).sum()
        };
        let (mask, each) = (self.last_index(), between(0, u128::MAX));
        let of = |Span { first, last, .. }: &Span| {
            let borders = (last >> mask.count_ones()) - (first >> mask.count_ones());
            match borders.checked_sub(1) {
                None => between(first & mask, last & mask),
                Some(whole) => (whole * each)
                    .saturating_add(between(first & mask, mask))
                    .saturating_add(between(0, last & mask)),
            }
        };
        parts.iter().map(of).fold(0, u128::saturating_add)
    }

    /// A subnet's definition with what it takes from its parent once. Everything else is read from the
    /// parent at each use.
    pub(crate) fn complete(self, spec: PoolSpec) -> PoolSpec {
        let is_claimed = !spec.placement.nodes.is_empty();
        PoolSpec {
            gateway: spec.gateway.or(self.gateway_of(spec.cidr).filter(|_| is_claimed)),
            allocate_gateway: spec.allocate_gateway || self.spec.allocate_gateway,
            whole_prefix: spec.whole_prefix || self.last_index() <= 1,
            // The longest cool-down over an address counts, and that is to be the parent's.
            cool_down_ms: if spec.cool_down_ms == INLINE_COOL_DOWN_MS {
                0
            } else {
                spec.cool_down_ms
            },
            ..spec
        }
    }

    /// The subnet that the cluster makes by itself.
    pub(crate) fn subnet(self, net: IpNet, node: Option<&NodeKey>) -> PoolSpec {
        let (group, nodes) = (self.spec.key.name.clone(), node.into_iter().cloned().collect());
        let placement = Placement { group, nodes, ..Placement::default() };
        self.complete(PoolSpec {
            placement,
            ..PoolSpec::of(self.spec.key.beside(&net.to_string()), net)
        })
    }
}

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
        let closing = indexes.side(family).closed.within(first, last);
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

    /// How many subnets a pool has; `None` unless it is a parent.
    pub fn subnet_counts(&self, key: &PoolKey) -> Option<SubnetCounts> {
        let entry = self.pools.get(key)?;
        let (parent, side) =
            (Division::of(&entry.pool.spec)?, self.side(&key.space, entry.span.family)?);
        let bits = parent.last_index().count_ones();
        let mut all = Intervals::default();
        entry.parts().iter().for_each(|part| all.insert(part.first >> bits, part.last >> bits));
        let members = self.group(key).map(|group| &group.members);
        let is_own = |one: &&PoolKey| {
            one.space == key.space && members.is_some_and(|it| it.contains(&one.name))
        };
        let networks = entry
            .parts()
            .into_iter()
            .flat_map(|part| side.cidrs.within(parent.per_node.prefix, part));
        let saturated = |count: u128| count.try_into().unwrap_or(u64::MAX);
        Some(SubnetCounts {
            capacity: saturated(all.covered(0, u128::MAX)),
            assigned: members.map_or(0, |members| members.len() as u64),
            unclaimed: self.unclaimed.iter().filter(is_own).count() as u64,
            addresses: saturated(parent.indexes().iter().map(Span::size).sum()),
            fullest: networks.map(|cidr| cidr.allocated).max().unwrap_or(0),
        })
    }

    /// The subnets of a parent that have a part of a block.
    pub fn subnets_in<'a>(
        &'a self,
        parent: &'a PoolKey,
        block: IpNet,
    ) -> impl Iterator<Item = &'a str> {
        let (net, members) = (Span::of_net(block), self.group(parent).map(|group| &group.members));
        let prefix = self
            .pool(parent)
            .and_then(|it| it.spec.placement.per_node.as_ref())
            .map(|it| it.prefix);
        let sides = self.side(&parent.space, net.family).zip(prefix).into_iter();
        let names = sides
            .flat_map(move |(side, prefix)| side.cidrs.within(prefix, net))
            .flat_map(|it| it.names());
        names.filter(move |name| members.is_some_and(|members| members.contains(*name)))
    }

    /// The names that a pool's address is also listed under: those of its parent, and of its group. The
    /// pool may be a subnet that has just been deleted.
    pub fn names_around(&self, space: &str, pool: &str, address: IpAddr) -> Vec<&str> {
        let indexes =
            self.spaces.get(space).filter(|it| !it.groups.is_empty() || !it.parents.is_empty());
        let Some(indexes) = indexes else { return Vec::new() };
        let closing =
            indexes.side(Family::of(address)).closed.within(number(address), number(address));
        let parent = closing.map(|(.., name)| name).find(|name| indexes.parents.contains(*name));
        let outer = self
            .pool(&PoolKey { space: space.to_owned(), name: parent.unwrap_or(pool).to_owned() });
        let group =
            outer.map(|it| it.spec.placement.group.as_str()).filter(|group| !group.is_empty());
        parent.filter(|parent| *parent != pool).into_iter().chain(group).collect()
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

    /// The owners of each address in a network.
    pub(crate) fn owners_in(
        &self,
        space: &str,
        net: IpNet,
    ) -> impl Iterator<Item = Arc<Allocation>> {
        let Span { family, first, last } = Span::of_net(net);
        let all = self.side(space, family).into_iter().flat_map(move |side| {
            side.owners.range(first..=last).flat_map(|(number, _)| side.all_owners(number))
        });
        all.map(Packed::unpack)
    }

    /// The subnet that a node would get: the lowest that nothing else has a part of, and that has an
    /// address to hand out.
    pub(crate) fn next_subnet(&self, parent: &PoolEntry, node: &NodeKey) -> Option<PoolEntry> {
        let division = Division::of(&parent.pool.spec)?;
        let Span { family, mut first, last } = parent.span;
        let side = self.side(&division.spec.key.space, family)?;
        let (prefix, mask) = (division.per_node.prefix, division.last_index());
        while first <= last {
            let net = Span { family, first, last: first | mask };
            let excluded = parent.exclude.last_of(first).filter(|end| *end >= net.last);
            // An exclusion may end inside a later subnet, whose other addresses can be used.
            let excluded =
                excluded.map(|end| if end & mask == mask { end } else { (end & !mask) - 1 });
            let used = excluded.or_else(|| used_up_to(side, division, net));
            planted!(AssignsIdleSubnet => let used = side.owners.range(first..=net.last).next().map(|_| first));
            if used.is_none() {
                let cidr = IpNet::new(family.address(first), prefix).ok()?;
                let entry = PoolEntry::of(division.subnet(cidr, Some(node)), Some(division));
                let mut exclude = Intervals::clone(&entry.exclude);
                kept_out(&entry.pool)
                    .into_iter()
                    .for_each(|it| exclude.insert(number(it), number(it)));
                if self.capacity(entry.span, &exclude, Some(side)) > 0 {
                    return Some(entry);
                }
            }
            first = (used.unwrap_or(first) | mask).checked_add(1)?;
        }
        None
    }
}

/// If a pool, an owner, a reservation or a handover has a part of a subnet: a number up to which all
/// subnets are in use. Pools that contain the whole parent do not count.
fn used_up_to(side: &Side, parent: Division<'_>, net: Span) -> Option<u128> {
    let Span { first, last, .. } = net;
    (side.cidrs.taken_up_to(net, parent.spec.cidr.prefix_len()))
        .or_else(|| side.owners.range(first..=last).next().map(|_| last))
        .or_else(|| side.reservation_in(first, last).map(|kept| number(kept.spec.last)))
        .or_else(|| {
            side.handovers
                .closing(first, last)
                .map(|_| side.handovers.closed_up_to(first).unwrap_or(last))
        })
}
