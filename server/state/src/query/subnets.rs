//! Lists and counts the subnets of a parent.

use std::net::IpAddr;

use ipnet::IpNet;

use crate::index::division::Division;
use crate::index::state::State;
use crate::model::number::{Family, Span, number};
use crate::model::types::PoolKey;

/// How many subnets a parent has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SubnetCounts {
    /// Those that its network has room for, without excluded ones. Saturates.
    pub capacity: u64,
    /// Those that exist.
    pub assigned: u64,
    /// Those of them that belong to no node.
    pub unassigned: u64,
    /// Addresses that a subnet may hand out. Saturates.
    pub addresses: u64,
    /// Addresses in use in the fullest one.
    pub fullest: u64,
}

impl State {
    /// How many subnets a pool has; `None` unless it is a parent.
    pub fn subnet_counts(&self, key: &PoolKey) -> Option<SubnetCounts> {
        let entry = self.pools.get(key)?;
        let (parent, index) =
            (Division::of(&entry.pool.spec)?, self.family_index(&key.space, entry.span.family)?);
        let members = self.group(key).map(|group| &group.members);
        let is_own = |one: &&PoolKey| {
            one.space == key.space && members.is_some_and(|it| it.contains(&one.name))
        };
        let networks = entry
            .parts()
            .into_iter()
            .flat_map(|part| index.cidrs.within(parent.per_node.prefix, part));
        let saturated = |count: u128| count.try_into().unwrap_or(u64::MAX);
        Some(SubnetCounts {
            capacity: saturated(entry.subnet_capacity()),
            assigned: members.map_or(0, |members| members.len() as u64),
            unassigned: self.unassigned.iter().filter(is_own).count() as u64,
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
        let indexes = self.family_index(&parent.space, net.family).zip(prefix).into_iter();
        let names = indexes
            .flat_map(move |(index, prefix)| index.cidrs.within(prefix, net))
            .flat_map(|it| it.names());
        names.filter(move |name| members.is_some_and(|members| members.contains(*name)))
    }

    /// The names that a pool's address is also listed under: those of its parent, and of its group. The
    /// pool may be a subnet that has just been deleted.
    pub fn names_around(&self, space: &str, pool: &str, address: IpAddr) -> Vec<&str> {
        let indexes =
            self.spaces.get(space).filter(|it| !it.groups.is_empty() || !it.parents.is_empty());
        let Some(indexes) = indexes else { return Vec::new() };
        let closing = indexes
            .family_index(Family::of(address))
            .closed
            .within(number(address), number(address));
        let parent = closing.map(|(.., name)| name).find(|name| indexes.parents.contains(*name));
        let outer = self
            .pool(&PoolKey { space: space.to_owned(), name: parent.unwrap_or(pool).to_owned() });
        let group =
            outer.map(|it| it.spec.placement.group.as_str()).filter(|group| !group.is_empty());
        parent.filter(|parent| *parent != pool).into_iter().chain(group).collect()
    }
}
