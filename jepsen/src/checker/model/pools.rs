//! Ranges of addresses, and the addresses that the pools of a run may assign.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::history::call::{Call, Pool};
use crate::history::operation::Operation;

/// A contiguous range of addresses of one family.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Range {
    v6: bool,
    first: u128,
    last: u128,
}

impl Range {
    /// Parses a network or a single address; unset if the text is neither.
    pub(crate) fn of_network(text: &str) -> Option<Range> {
        let (address, length) = match text.split_once('/') {
            Some((address, length)) => (address, Some(length.parse::<u32>().ok()?)),
            None => (text, None),
        };
        let (v6, number) = number(address.parse().ok()?);
        let bits: u32 = if v6 { 128 } else { 32 };
        let hosts = bits.checked_sub(length.unwrap_or(bits))?;
        let mask = 1u128.checked_shl(hosts).map_or(u128::MAX, |size| size - 1);
        Some(Range { v6, first: number & !mask, last: number | mask })
    }

    /// The range from one address to another; unset if they are in the wrong order or of different families.
    pub(crate) fn between(first: &str, last: &str) -> Option<Range> {
        let (v6, first) = number(first.parse().ok()?);
        let (other, last) = number(last.parse().ok()?);
        (v6 == other && first <= last).then_some(Range { v6, first, last })
    }

    /// Whether a text is an address in the range.
    pub(crate) fn contains(&self, address: &str) -> bool {
        address.parse().is_ok_and(|address| self.contains_ip(address))
    }

    fn contains_ip(&self, address: IpAddr) -> bool {
        let (v6, number) = number(address);
        v6 == self.v6 && (self.first..=self.last).contains(&number)
    }

    /// Whether the other range is inside this one.
    pub(crate) fn covers(&self, other: Range) -> bool {
        self.v6 == other.v6 && self.first <= other.first && other.last <= self.last
    }

    /// Whether the ranges have an address in common.
    pub(crate) fn overlaps(&self, other: Range) -> bool {
        self.v6 == other.v6 && self.first <= other.last && other.first <= self.last
    }
}

/// The addresses that a pool may assign.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Assignable {
    range: Range,
    exclude: Vec<Range>,
    /// Cool-down of released addresses, in milliseconds.
    pub(crate) cool_down_ms: u64,
}

impl Assignable {
    /// Addresses of a pool definition: the network without its first and last address, within the pool's bounds.
    /// Unset if the definition is invalid.
    pub(crate) fn of(pool: &Pool) -> Option<Assignable> {
        let network = Range::of_network(&pool.cidr)?;
        let (first, last) = (network.first.checked_add(1)?, network.last.checked_sub(1)?);
        let mut range = Range { first, last, ..network };
        if !pool.first.is_empty() {
            range.first = range.first.max(number(pool.first.parse().ok()?).1);
        }
        if !pool.last.is_empty() {
            range.last = range.last.min(number(pool.last.parse().ok()?).1);
        }
        let mut exclude =
            pool.exclude.iter().map(|text| Range::of_network(text)).collect::<Option<Vec<_>>>()?;
        exclude.sort_unstable();
        Some(Assignable { range, exclude, cool_down_ms: pool.cool_down_ms })
    }

    /// Whether a text is an address that is inside the bounds and not excluded.
    pub(crate) fn contains(&self, address: &str) -> bool {
        address.parse().is_ok_and(|address| self.contains_ip(address))
    }

    /// The same for a parsed address.
    pub(crate) fn contains_ip(&self, address: IpAddr) -> bool {
        self.range.contains_ip(address)
            && !self.exclude.iter().any(|range| range.contains_ip(address))
    }

    /// Number of assignable addresses.
    pub(crate) fn capacity(&self) -> u64 {
        let (mut next, mut free) = (self.range.first, 0u128);
        for range in self.exclude.iter().filter(|range| range.overlaps(self.range)) {
            free += range.first.saturating_sub(next);
            next = next.max(range.last.saturating_add(1));
        }
        free += (self.range.last.saturating_add(1)).saturating_sub(next);
        u64::try_from(free).unwrap_or(u64::MAX)
    }
}

/// The pools whose addresses are certain for the whole run, by name. Left out are pools that overlap another one, may
/// have been changed, or whose definition is not known; and all of them if there are reservations.
pub(crate) fn stable(operations: &[Operation]) -> BTreeMap<String, Assignable> {
    let mut pools: BTreeMap<&str, Option<&Pool>> = BTreeMap::new();
    for operation in operations.iter().filter(|operation| operation.may_count()) {
        match &operation.call {
            Call::CreatePool { pool } => {
                let known = pools.entry(&pool.name).or_insert(Some(pool));
                *known = known.filter(|known| *known == pool);
            }
            Call::UpdatePool { pool: Pool { name, .. } } | Call::DeletePool { pool: name } => {
                pools.insert(name, None);
            }
            Call::Reserve { .. } | Call::Unreserve { .. } => return BTreeMap::new(),
            Call::Allocate { .. }
            | Call::Release { .. }
            | Call::Abort { .. }
            | Call::List { .. }
            | Call::Count { .. }
            | Call::Label { .. }
            | Call::Reservations { .. }
            | Call::Plugin { .. }
            | Call::Site(_) => {}
        }
    }
    let known = pools.into_iter().filter_map(|(name, pool)| Some((name, Assignable::of(pool?)?)));
    let known: Vec<(&str, Assignable)> = known.collect();
    let separate = known.iter().filter(|(name, pool)| {
        known.iter().all(|(other, that)| name == other || !pool.range.overlaps(that.range))
    });
    separate.map(|(name, pool)| ((*name).to_owned(), pool.clone())).collect()
}

/// Whether an address is one of IPv6, and its number.
fn number(address: IpAddr) -> (bool, u128) {
    match address {
        IpAddr::V4(v4) => (false, u128::from(u32::from(v4))),
        IpAddr::V6(v6) => (true, u128::from(v6)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NET: &str = "10.0.0.0/28";

    fn pool(cidr: &str, first: &str, last: &str, exclude: &[&str]) -> Assignable {
        let exclude = exclude.iter().map(|text| (*text).to_owned()).collect();
        let (first, last, cidr) = (first.to_owned(), last.to_owned(), cidr.to_owned());
        Assignable::of(&Pool { cidr, first, last, exclude, ..Pool::default() }).unwrap()
    }

    #[test]
    fn capacity_is_the_number_of_assignable_addresses() {
        for (assignable, expected) in [
            (pool(NET, "", "", &[]), 14),
            (pool(NET, "10.0.0.0", "10.0.0.15", &[]), 14),
            (pool(NET, "10.0.0.3", "10.0.0.6", &[]), 4),
            (pool(NET, "", "", &["10.0.0.0/28"]), 0),
            (pool(NET, "", "", &["10.0.0.4/30", "10.0.0.6", "10.0.0.6/31", "10.9.0.0/16"]), 10),
            (pool(NET, "10.0.0.5", "", &["10.0.0.4/30", "10.0.0.15"]), 7),
        ] {
            let contained =
                (0..32).filter(|n| assignable.contains(&format!("10.0.0.{n}"))).count() as u64;
            assert_eq!((assignable.capacity(), contained), (expected, expected), "{assignable:?}");
        }
    }

    #[test]
    fn capacity_follows_from_the_network_in_both_families() {
        assert_eq!(pool("10.0.0.0/29", "", "", &[]).capacity(), 6);
        assert_eq!(pool("10.0.0.0/24", "10.0.0.10", "10.0.0.19", &["10.0.0.12/30"]).capacity(), 6);
        assert_eq!(pool("10.0.0.0/29", "", "", &["10.0.0.1"]).capacity(), 5);
        assert_eq!(pool("fd00::/125", "", "", &[]).capacity(), 6, "as of IPv4");
    }

    #[test]
    fn a_pool_contains_addresses_that_are_inside_and_not_excluded() {
        let pool = pool("10.0.0.0/29", "", "", &["10.0.0.3"]);
        let contains = |text: &str| pool.contains(text);
        assert!(contains("10.0.0.1") && contains("10.0.0.6"));
        assert!(!contains("10.0.0.0") && !contains("10.0.0.3") && !contains("10.0.0.7"));
    }

    #[test]
    fn networks_are_parsed_with_their_prefix_length() {
        let net = Range::of_network("10.0.1.0/24").unwrap();
        assert_eq!(Range::between("10.0.1.0", "10.0.1.255"), Some(net));
        assert!(net.contains("10.0.1.7") && !net.contains("10.0.2.0") && !net.contains("::1"));
        assert!(Range::of_network("10.0.0.0/16").unwrap().covers(net));
        assert!(
            Range::of_network("::/0").unwrap().contains("ff::") && Range::of_network("x").is_none()
        );
    }
}
