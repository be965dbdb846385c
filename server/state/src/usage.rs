//! How full a pool is. For monitoring only: no decision depends on it.

use crate::intervals::Intervals;
use crate::number::{Span, number};
use crate::space::Side;
use crate::state::State;
use crate::types::PoolKey;

/// The addresses that a pool may hand out. The parts add up to its capacity; each saturates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PoolUsage {
    /// Addresses with one or more owners.
    pub used: u64,
    /// Reserved addresses without an owner.
    pub reserved: u64,
    /// All others, resting or not.
    pub free: u64,
}

impl State {
    /// The usage of a pool. Takes time for its exclusions and reservations, not for each allocation.
    pub fn usage(&self, key: &PoolKey) -> Option<PoolUsage> {
        let entry = self.pools.get(key)?;
        let (span, cidr) = (entry.span, entry.pool.spec.cidr);
        if span.size() == 0 {
            return Some(PoolUsage::default());
        }
        let net = Span::of_net(cidr);
        let side = self.side(&key.space, net.family)?;
        let mut blocked = Intervals::clone(&entry.exclude);
        for routers in [&side.gateways, &side.next_hops] {
            for (&router, _) in routers.range(span.first..=span.last) {
                if self.keeps_out(side, router) {
                    blocked.insert(router, router);
                }
            }
        }
        let usable = without(span, blocked.iter());
        let capacity = usable.iter().map(Span::size).fold(0, u128::saturating_add);
        let owned = |parts: &[Span]| {
            parts.iter().map(|part| side.owned_in(part.first, part.last)).sum::<u64>()
        };
        // The whole network has a counter, so only the smaller of the pool and the rest has to be searched.
        let used = if capacity < net.size() / 2 {
            owned(&usable)
        } else {
            let rest = without(net, usable.iter().map(|part| (part.first, part.last)));
            side.cidrs.get(cidr.prefix_len(), net)?.allocated.saturating_sub(owned(&rest))
        };
        let reserved =
            usable.iter().map(|part| reserved_in(side, *part)).fold(0, u128::saturating_add);
        let free = capacity.saturating_sub(used.into()).saturating_sub(reserved);
        let [reserved, free] = [reserved, free].map(|count| count.try_into().unwrap_or(u64::MAX));
        Some(PoolUsage { used, reserved, free })
    }
}

/// The parts of a span between holes, which must be sorted and disjoint.
fn without(span: Span, holes: impl Iterator<Item = (u128, u128)>) -> Vec<Span> {
    let (mut parts, mut rest) = (Vec::new(), span);
    for (first, last) in holes.filter(|(first, last)| *last >= span.first && *first <= span.last) {
        if first > rest.first {
            parts.push(Span { last: first - 1, ..rest });
        }
        if last >= rest.last {
            return parts;
        }
        rest.first = last + 1;
    }
    parts.push(rest);
    parts
}

/// Number of reserved addresses without an owner in a span that is not empty.
fn reserved_in(side: &Side, span: Span) -> u128 {
    let before = side.reservations.range(..span.first).next_back();
    let reservations = before.into_iter().chain(side.reservations.range(span.first..=span.last));
    let unowned = reservations.map(|(first, reservation)| {
        let (first, last) = (span.first.max(*first), span.last.min(number(reservation.spec.last)));
        Span { first, last, ..span }.size().saturating_sub(side.owned_in(first, last).into())
    });
    unowned.fold(0, u128::saturating_add)
}
