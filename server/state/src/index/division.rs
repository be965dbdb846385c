//! How a parent is divided into subnets.

use std::net::IpAddr;

use ipnet::IpNet;

use crate::index::intervals::{Intervals, exclusions, without};
use crate::model::command::{INLINE_COOL_DOWN_MS, PoolSpec};
use crate::model::number::{Family, Span};
use crate::model::placement::{PerNode, Placement};
use crate::model::types::NodeKey;

/// The definition of a parent, and the arithmetic of its subnets.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Division<'a> {
    pub(crate) spec: &'a PoolSpec,
    pub(crate) per_node: &'a PerNode,
}

impl<'a> Division<'a> {
    /// `None` unless the pool is a parent.
    pub(crate) fn of(spec: &'a PoolSpec) -> Option<Division<'a>> {
        Some(Division { spec, per_node: spec.placement.per_node.as_ref()? })
    }

    /// Whether both have the settings that a subnet takes once, when it is created.
    pub(crate) fn is_divided_like(self, other: Division<'_>) -> bool {
        let taken_once = |it: Division<'_>| {
            (it.per_node.prefix, it.per_node.gateway_index, it.spec.allocate_gateway)
        };
        taken_once(self) == taken_once(other)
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
        self.indexes_beside(self.per_node.gateway_index.filter(|_| !self.needs_own_gateways()))
    }

    /// Whether a subnet has no address for pods unless it has another gateway than that at the index.
    pub(crate) fn needs_own_gateways(self) -> bool {
        self.indexes_beside(self.per_node.gateway_index).is_empty()
    }

    fn indexes_beside(self, gateway: Option<u32>) -> Vec<Span> {
        let margin = u128::from(!self.uses_whole_prefix());
        let all = Span { family: self.family(), first: margin, last: self.last_index() - margin };
        let gateway = gateway.filter(|_| !self.spec.allocate_gateway);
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
        let is_reported = !spec.placement.nodes.is_empty();
        PoolSpec {
            gateway: spec.gateway.or(self.gateway_of(spec.cidr).filter(|_| is_reported)),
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
