//! The usable addresses of a range, as a complete list.

use std::net::IpAddr;

use ipnet::IpNet;
use quorate_state::PoolUsage;
use quorate_state::command::PoolSpec;
use quorate_state::types::{Order, PoolKey};

use super::subnet::capacity_of_parent;
use super::{Kind, Model};

/// Largest number of addresses in a network of the model.
const MOST: usize = 4096;

/// A choice of a slot, with all addresses of its range.
#[derive(Clone)]
pub(super) struct Choice {
    pub(super) pool: PoolKey,
    pub(super) cidr: IpNet,
    pub(super) order: Order,
    pub(super) disabled: bool,
    pub(super) cursor: Option<IpAddr>,
    pub(super) addresses: Vec<IpAddr>,
    /// Those of them that another pool closes.
    pub(super) closed: Vec<IpAddr>,
    /// Those of them that are the first or broadcast address of a pod's narrower network.
    pub(super) ends: Vec<IpAddr>,
    /// Gateway of an inline range or a new subnet, which this request does not get.
    pub(super) gateway: Option<IpAddr>,
    /// Gateway and next hops of an address that it gives, of either family.
    pub(super) routers: Vec<IpAddr>,
    /// Whether a pod gets a gateway with its address.
    pub(super) has_gateway: bool,
    /// Set if the pool does not exist.
    pub(super) to_make: Option<PoolSpec>,
    /// For a new subnet: those that the node has in equal parents of the group.
    pub(super) alike: Vec<PoolKey>,
}

impl Choice {
    /// The address of a bridge that is the gateway.
    pub(super) fn bridge(&self) -> Option<IpAddr> {
        addresses_of(self.cidr).get(1).copied().filter(|_| !self.has_gateway)
    }

    /// The addresses that no other pool closes, and no pod keeps back.
    pub(super) fn open(&self) -> impl Iterator<Item = IpAddr> {
        self.addresses
            .iter()
            .copied()
            .filter(|address| !self.closed.contains(address) && !self.ends.contains(address))
    }
}

/// Every address of a network, from all-zeros to all-ones.
pub(crate) fn addresses_of(cidr: IpNet) -> Vec<IpAddr> {
    let mut all = vec![cidr.network()];
    while *all.last().expect("starts with one") != cidr.broadcast() {
        assert!(all.len() < MOST, "{cidr} is too large for the model");
        all.push(next(*all.last().expect("starts with one")));
    }
    all
}

fn next(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(a) => IpAddr::V4((u32::from(a) + 1).into()),
        IpAddr::V6(a) => IpAddr::V6((u128::from(a) + 1).into()),
    }
}

/// The bounds of a range.
pub(super) struct Bounds<'a> {
    pub(super) cidr: IpNet,
    pub(super) first: Option<IpAddr>,
    pub(super) last: Option<IpAddr>,
    pub(super) exclude: &'a [IpNet],
    pub(super) gateway: Option<IpAddr>,
    pub(super) whole_prefix: bool,
    pub(super) lenient: bool,
}

impl Bounds<'_> {
    pub(super) fn of(spec: &PoolSpec) -> Bounds<'_> {
        Bounds {
            cidr: spec.cidr,
            first: spec.first,
            last: spec.last,
            exclude: &spec.exclude,
            gateway: spec.gateway,
            whole_prefix: spec.whole_prefix,
            lenient: false,
        }
    }

    /// The usable addresses, in order. Fails for invalid bounds and networks.
    pub(super) fn addresses(&self) -> Result<Vec<IpAddr>, Kind> {
        let v4 = self.cidr.network().is_ipv4();
        let named = [self.first, self.last, self.gateway];
        let strange = |net: &IpNet| net.network().is_ipv4() != v4;
        if named.iter().flatten().any(|address| address.is_ipv4() != v4)
            || (!self.lenient && self.exclude.iter().any(strange))
        {
            return Err(Kind::BadRange);
        }
        let all = addresses_of(self.cidr);
        let usable = match all.as_slice() {
            whole if self.whole_prefix => whole,
            [_, middle @ .., _] if !middle.is_empty() => middle,
            _ => return Err(Kind::BadRange),
        };
        let (first, last) = if self.lenient {
            self.lenient_bounds(usable)
        } else {
            self.strict_bounds(&all, usable)?
        };
        Ok(usable
            .iter()
            .copied()
            .filter(|address| first <= *address && *address <= last)
            .filter(|address| !self.exclude.iter().any(|net| net.contains(address)))
            .collect())
    }

    /// A bound outside the network is an error. One on the network's ends means its neighbour.
    fn strict_bounds(&self, all: &[IpAddr], usable: &[IpAddr]) -> Result<(IpAddr, IpAddr), Kind> {
        let mut first = self.first.unwrap_or(usable[0]);
        let mut last = self.last.unwrap_or(usable[usable.len() - 1]);
        if !all.contains(&first) || !all.contains(&last) {
            return Err(Kind::BadRange);
        }
        if first == all[0] {
            first = usable[0];
        }
        if last == all[all.len() - 1] {
            last = usable[usable.len() - 1];
        }
        if first > last { Err(Kind::BadRange) } else { Ok((first, last)) }
    }

    /// As in whereabouts: invalid bounds are ignored.
    fn lenient_bounds(&self, usable: &[IpAddr]) -> (IpAddr, IpAddr) {
        let first = self.first.filter(|f| usable.contains(f)).unwrap_or(usable[0]);
        let last = self
            .last
            .filter(|l| usable.contains(l) && *l >= first)
            .unwrap_or(usable[usable.len() - 1]);
        (first, last)
    }
}

/// Whether it is the own space of a range with that network. The default space has two names.
pub(super) fn is_own(base: &str, space: &str, cidr: IpNet) -> bool {
    let unnamed = base == "default" && space == format!("own::{cidr}");
    unnamed || space == format!("own:{base}:{cidr}")
}

impl Model {
    /// The addresses that a pool may assign: its range without the gateways of the space.
    pub(super) fn capacity(&self, spec: &PoolSpec) -> Vec<IpAddr> {
        if spec.placement.per_node.is_some() {
            return capacity_of_parent(spec);
        }
        let mut all = self.offered(spec);
        let ends = self.inner_ends(&spec.key.space, spec.cidr);
        all.retain(|address| {
            !self.is_gateway(&spec.key.space, *address) && !ends.contains(address)
        });
        all
    }

    /// Whether a parent has addresses in use or at rest with an index that it does not hand out. It
    /// counts by indexes, so its usage is only an estimate then.
    pub(super) fn is_estimated(&self, spec: &PoolSpec) -> bool {
        let is_taken =
            |it: &IpAddr| ["allocated", "cooling"].contains(&self.status(&spec.key.space, *it));
        spec.placement.per_node.is_some()
            && self.offered(spec).iter().any(|it| is_taken(it) && !self.capacity(spec).contains(it))
    }

    /// Sorts each address of a block of a pool's network into its part.
    pub(super) fn usage_in(&self, spec: &PoolSpec, block: IpNet) -> PoolUsage {
        let (space, mut usage) = (&spec.key.space, PoolUsage::default());
        let capacity = self.capacity(spec);
        for address in addresses_of(block) {
            let is_closed = self.parent(spec).is_none()
                && self.closer(space, address).is_some_and(|it| it.cidr != spec.cidr);
            let is_inside = !is_closed && capacity.contains(&address);
            usage.capacity += u128::from(is_inside);
            match (self.owner(space, address), self.reservation(space, address)) {
                (owner, _) if !is_inside => usage.outside += u64::from(owner.is_some()),
                (Some(_), _) => usage.used += 1,
                (None, Some(_)) => usage.reserved += 1,
                _ if self.waits_in_full_pool(space, address) => usage.reserved += 1,
                _ if self.status(space, address) == "cooling" => usage.cooling += 1,
                _ => usage.free += 1,
            }
        }
        usage
    }

    /// The reason that a choice cannot be used together with the others: its range is in use under
    /// the other `enable_overlapping_ranges`.
    pub(super) fn other_way<'a>(
        &self,
        base: &str,
        choice: &Choice,
        beside: impl IntoIterator<Item = &'a Choice>,
    ) -> Option<Kind> {
        let space = choice.pool.space.as_str();
        let is_other = |other: &str, cidr: IpNet| {
            let without_check = is_own(base, space, cidr);
            let apart = if without_check { other == base } else { is_own(space, other, cidr) };
            apart && cidr == choice.cidr
        };
        if beside.into_iter().any(|other| is_other(&other.pool.space, other.cidr)) {
            return Some(Kind::BadRange);
        }
        let held = self.holdings.values().flat_map(|holding| &holding.given);
        let held_so = |key: &PoolKey| is_other(&key.space, self.pools[key].spec.cidr);
        held.map(|given| &given.pool).any(held_so).then_some(Kind::RangeInUse)
    }
}
