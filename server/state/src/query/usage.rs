//! How full a pool is, and what it does not hand out. For people only: no decision depends on it.

use std::cmp::Reverse;
use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;

use crate::index::division::Division;
use crate::index::intervals::{Intervals, without};
use crate::index::pools::PoolEntry;
use crate::index::space::{FamilyIndex, Space};
use crate::index::state::State;
use crate::model::number::{Family, Span, number};
use crate::model::record::{Allocation, AskedRange, Rank};
use crate::model::types::{ClusterTime, PoolKey};

/// Most addresses of a block among which an owner of a past time is searched.
const SAMPLED: usize = 32;

/// The addresses of a pool, or of a part of its network.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PoolUsage {
    /// Addresses that the pool may hand out: the sum of the next four.
    pub capacity: u128,
    /// Those with one or more owners.
    pub used: u64,
    /// Those that cool down, and that a full pool would give away.
    pub cooling: u64,
    /// Those that are reserved and have no owner, or that wait for their pod even in a full pool.
    pub reserved: u128,
    /// All others.
    pub free: u128,
    /// Addresses that have an owner and are not part of the capacity.
    pub outside: u64,
}

impl PoolUsage {
    /// Addresses that a new pod can get: cooling ones are given out if need be.
    pub fn available(&self) -> u128 {
        self.free.saturating_add(self.cooling.into())
    }

    /// The usage of a block at a past time, when it had this many owners. The log of changes has
    /// neither cool-downs nor earlier settings.
    pub fn with_past_owners(self, block: IpNet, owners: u64) -> PoolUsage {
        let size = 1_u64.checked_shl((block.max_prefix_len() - block.prefix_len()).into());
        let all = owners.min(size.unwrap_or(u64::MAX));
        // Only the sum is known. Of a block with both kinds, as many count as outside as there are
        // now.
        let used =
            all.saturating_sub(self.outside).min(self.capacity.try_into().unwrap_or(u64::MAX));
        let unused = self.capacity - u128::from(used);
        let reserved = self.reserved.min(unused);
        PoolUsage {
            capacity: self.capacity,
            used,
            cooling: 0,
            reserved,
            free: unused - reserved,
            outside: all - used,
        }
    }

    /// The share of the capacity that is not available, in millionths.
    pub fn millionths_taken(&self) -> u128 {
        let taken = self.capacity.saturating_sub(self.available());
        match taken.checked_mul(1_000_000) {
            Some(scaled) => scaled.checked_div(self.capacity).unwrap_or(0),
            None => taken / (self.capacity / 1_000_000),
        }
    }
}

/// How full the part of a pool is that one network asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RangeUsage {
    /// Name of the CNI network.
    pub network: String,
    /// Its first address.
    pub first: IpAddr,
    /// Its last address.
    pub last: IpAddr,
    /// Its addresses, whichever network has them.
    pub usage: PoolUsage,
}

impl State {
    /// The usage of a pool. Takes time for its exclusions and reservations, not for each allocation.
    pub fn usage(&self, key: &PoolKey) -> Option<PoolUsage> {
        let entry = self.pools.get(key)?;
        let index = self.family_index(&key.space, entry.span.family)?;
        Some(Measure::of(self, index, entry).block(entry.pool.spec.cidr))
    }

    /// The usage of a range, whose pool and space need not exist. Nothing counts as outside.
    pub(crate) fn usage_in(&self, space: &str, span: Span, exclude: &Intervals) -> PoolUsage {
        let empty = Space::default();
        let index = self.spaces.get(space).unwrap_or(&empty).family_index(span.family);
        let usable = self.capacity_spans(index, span, exclude);
        Measure { index, usable: Vec::new(), parent: None, keeps_waits: self.has_version_5() }
            .divide(&usable, &Taken::of(index, &usable))
    }

    /// The ranges of a pool that are in use, the fullest first. One that is like the pool is left out.
    pub fn ranges(&self, key: &PoolKey) -> Vec<RangeUsage> {
        let Some(pool) = self.pool(key).filter(|pool| !pool.ranges.is_empty()) else {
            return Vec::new();
        };
        let whole = self.usage(key).map(|usage| PoolUsage { outside: 0, ..usage });
        let used = pool.ranges.iter().filter(|range| self.is_used(key, range));
        let mut all: Vec<_> = used.filter_map(|range| self.usage_of(key, range)).collect();
        all.retain(|range| Some(range.usage) != whole);
        all.sort_by_key(|range| Reverse(range.usage.millionths_taken()));
        all
    }

    fn usage_of(&self, key: &PoolKey, range: &AskedRange) -> Option<RangeUsage> {
        let (first, last) = (range.parts.first()?.0, range.parts.last()?.1);
        let span = Span { family: Family::of(first), first: number(first), last: number(last) };
        let mut gaps = Intervals::default();
        let parts = range.parts.iter().map(|(first, last)| (number(*first), number(*last)));
        without(span, parts).iter().for_each(|gap| gaps.insert(gap.first, gap.last));
        let gaps = self.with_inner_ends(&key.space, self.pool(key)?.spec.cidr, &gaps);
        let usage = self.usage_in(&key.space, span, &gaps);
        Some(RangeUsage { network: range.network.clone(), first, last, usage })
    }

    /// The usage of a part of a pool's network, in at most `most` blocks of equal size. `None` if
    /// the pool or the part does not exist.
    pub fn map(&self, key: &PoolKey, part: IpNet, most: u32) -> Option<Vec<(IpNet, PoolUsage)>> {
        let entry = self.pools.get(key).filter(|entry| entry.pool.spec.cidr.contains(&part))?;
        let Span { family, first, .. } = Span::of_net(part);
        let index = self.family_index(&key.space, family)?;
        let measure = Measure::of(self, index, entry);
        let bits = u8::try_from(most.checked_ilog2()?).ok()?.min(family.bits() - part.prefix_len());
        let length = part.prefix_len() + bits;
        let block = |position: u128| {
            let offset = position.checked_shl((family.bits() - length).into()).unwrap_or(0);
            let block = IpNet::new(family.address(first + offset), length).ok()?;
            Some((block, measure.block(block)))
        };
        (0..1 << bits).map(block).collect()
    }

    /// One of the first addresses of a block whose owner has had it since `wall_ms` or longer.
    pub fn early_owner(
        &self,
        space: &str,
        block: IpNet,
        wall_ms: u64,
    ) -> Option<(IpAddr, Arc<Allocation>)> {
        let Span { family, first, last } = Span::of_net(block);
        let index = self.family_index(space, family)?;
        index.owners.range(first..=last).take(SAMPLED).find_map(|(number, _)| {
            let owner =
                index.all_owners(number).find(|owner| owner.made_wall_ms() <= Some(wall_ms))?;
            Some((family.address(number), owner.unpack()))
        })
    }

    /// How many more owners than addresses in use a block has.
    pub fn further_owners(&self, space: &str, block: IpNet) -> u64 {
        let Span { family, first, last } = Span::of_net(block);
        let shared = self
            .family_index(space, family)
            .into_iter()
            .flat_map(|index| index.shared.range(first..=last));
        shared.map(|(_, owners)| owners.len() as u64 - 1).sum()
    }

    /// The exclusions of a pool, and the addresses that limited pools close to it. It can use a limited pool with its own network.
    fn with_closed(&self, index: &FamilyIndex, entry: &PoolEntry) -> Intervals {
        let (spec, mut blocked) = (&entry.pool.spec, Intervals::clone(&self.exclusions_of(entry)));
        let closed = index.closed.within(entry.span.first, entry.span.last);
        for (first, last, name) in closed.take_while(|_| !entry.is_subnet) {
            if self.pool(&spec.key.beside(name)).is_some_and(|it| it.spec.cidr != spec.cidr) {
                blocked.insert(first, last);
            }
        }
        blocked
    }

    /// The addresses that a pool may hand out, in order.
    fn capacity_spans(&self, index: &FamilyIndex, span: Span, exclude: &Intervals) -> Vec<Span> {
        if span.size() == 0 {
            return Vec::new();
        }
        let mut blocked = exclude.clone();
        for router in self.routers_in(index, span) {
            blocked.insert(router, router);
        }
        without(span, blocked.iter())
    }
}

/// Counts the addresses of a pool.
struct Measure<'a> {
    index: &'a FamilyIndex,
    /// What the pool may hand out, in order.
    usable: Vec<Span>,
    /// Set for a parent. Of `usable`, only the indexes that its subnets hand out are capacity.
    parent: Option<Division<'a>>,
    /// A full pool gives away only the cooling addresses of the lowest rank.
    keeps_waits: bool,
}

impl<'a> Measure<'a> {
    fn of(state: &State, index: &'a FamilyIndex, entry: &'a PoolEntry) -> Measure<'a> {
        let parent = Division::of(&entry.pool.spec);
        let usable = match parent {
            Some(_) => entry.parts(),
            None => state.capacity_spans(index, entry.span, &state.with_closed(index, entry)),
        };
        Measure { index, usable, parent, keeps_waits: state.has_version_5() }
    }

    /// The usage of one block.
    fn block(&self, block: IpNet) -> PoolUsage {
        let Measure { index, usable, .. } = self;
        let net = Span::of_net(block);
        let usable = usable[usable.partition_point(|part| part.last < net.first)..].iter();
        let usable: Vec<Span> =
            usable.map_while(|part| part.intersection(net.first, net.last)).collect();
        let others = without(net, usable.iter().map(|part| (part.first, part.last)));
        // A pool's network has counters, so only the smaller of its two parts has to be searched.
        let (inside, outside) = match index.cidrs.get(block.prefix_len(), net) {
            None => (Taken::of(index, &usable), Taken::of(index, &others)),
            Some(counted) => {
                let is_small = size(&usable) < net.size() / 2;
                let small = Taken::of(index, if is_small { &usable } else { &others });
                let large = Taken {
                    owned: counted.allocated.saturating_sub(small.owned),
                    cooling: (counted.cooling.len() as u64).saturating_sub(small.cooling),
                    ranked: (counted.cooling.range((Rank::Returned, ClusterTime(0), 0)..).count()
                        as u64)
                        .saturating_sub(small.ranked),
                };
                if is_small { (small, large) } else { (large, small) }
            }
        };
        PoolUsage { outside: outside.owned, ..self.divide(&usable, &inside) }
    }

    /// Divides a capacity into its parts.
    fn divide(&self, usable: &[Span], inside: &Taken) -> PoolUsage {
        let index = self.index;
        let size =
            |parts| self.parent.map_or_else(|| size(parts), |parent| parent.capacity_in(parts));
        let capacity = size(usable);
        let kept: Vec<Span> = usable.iter().flat_map(|part| reserved_in(index, *part)).collect();
        let of_kept = Taken::of(index, &kept);
        let reserved = size(&kept).saturating_sub(of_kept.owned.into());
        let (used, cooling) = (inside.owned, inside.cooling.saturating_sub(of_kept.cooling));
        let free = capacity.saturating_sub(reserved).saturating_sub((used + cooling).into());
        let waiting =
            if self.keeps_waits { inside.ranked.saturating_sub(of_kept.ranked) } else { 0 };
        let (cooling, reserved) =
            (cooling.saturating_sub(waiting), reserved.saturating_add(waiting.into()));
        PoolUsage { capacity, used, cooling, reserved, free, outside: 0 }
    }
}

/// Numbers of addresses that are in use, and that cool down.
struct Taken {
    owned: u64,
    cooling: u64,
    /// Those of the cooling ones whose rank is not the lowest.
    ranked: u64,
}

impl Taken {
    fn of(index: &FamilyIndex, parts: &[Span]) -> Taken {
        let all = parts.iter().flat_map(|part| index.cooling.range(part.first..=part.last));
        let (cooling, ranked) = all.fold((0, 0), |(cooling, ranked), (_, it)| {
            (cooling + 1, ranked + u64::from(it.rank > Rank::Unproven))
        });
        let taken: u128 = parts.iter().map(|part| index.taken.covered(part.first, part.last)).sum();
        Taken {
            owned: u64::try_from(taken).unwrap_or(u64::MAX).saturating_sub(cooling),
            cooling,
            ranked,
        }
    }
}

fn size(parts: &[Span]) -> u128 {
    parts.iter().map(Span::size).fold(0, u128::saturating_add)
}

/// The reserved parts of a span that is not empty.
fn reserved_in(index: &FamilyIndex, span: Span) -> impl Iterator<Item = Span> {
    let before = index.reservations.range(..span.first).next_back();
    let reservations = before.into_iter().chain(index.reservations.range(span.first..=span.last));
    reservations.filter_map(move |(first, kept)| span.intersection(*first, number(kept.spec.last)))
}
