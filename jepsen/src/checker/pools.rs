//! Address ranges of the pools that a run created.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::history::call::{Call, Pool};
use crate::history::operation::Operation;

/// The addresses of a pool whose definition never changed.
#[derive(Clone, Debug)]
pub(super) struct StablePool {
    first: u128,
    last: u128,
    excluded: Vec<(u128, u128)>,
    /// Cool-down of released addresses, in milliseconds.
    pub(super) cool_down_ms: u64,
}

impl StablePool {
    /// Whether the pool may assign this address.
    pub(super) fn contains(&self, address: IpAddr) -> bool {
        let number = number(address);
        let excluded = self.excluded.iter().any(|(a, z)| (*a..=*z).contains(&number));
        (self.first..=self.last).contains(&number) && !excluded
    }

    /// Number of assignable addresses; unset if exclusions overlap or the number does not fit.
    pub(super) fn capacity(&self) -> Option<u64> {
        let mut excluded: Vec<_> = self
            .excluded
            .iter()
            .map(|(a, z)| ((*a).max(self.first), (*z).min(self.last)))
            .filter(|(a, z)| a <= z)
            .collect();
        excluded.sort_unstable();
        if excluded.windows(2).any(|pair| pair[1].0 <= pair[0].1) {
            return None;
        }
        let all = self.last.checked_sub(self.first)?.checked_add(1)?;
        let kept: u128 = excluded.iter().map(|(a, z)| z - a + 1).sum();
        u64::try_from(all.checked_sub(kept)?).ok()
    }
}

/// Pools by name. Left out are pools that overlap another one, may have been changed, or whose definition is not
/// known; and all of them if there are reservations. Checkers that need the range of a pool skip those.
pub(super) fn of(operations: &[Operation]) -> BTreeMap<String, StablePool> {
    let mut pools: BTreeMap<&str, Option<&Pool>> = BTreeMap::new();
    let mut reserved = false;
    for operation in operations.iter().filter(|operation| operation.may_count()) {
        match &operation.call {
            Call::CreatePool { pool } => {
                let known = pools.entry(&pool.name).or_insert(Some(pool));
                *known = known.filter(|known| *known == pool);
            }
            Call::UpdatePool { pool } => {
                pools.insert(&pool.name, None);
            }
            Call::DeletePool { pool } => {
                pools.insert(pool, None);
            }
            Call::Reserve { .. } | Call::Unreserve { .. } => reserved = true,
            Call::Allocate { .. }
            | Call::Release { .. }
            | Call::Abort { .. }
            | Call::List { .. }
            | Call::Count { .. }
            | Call::Reservations { .. }
            | Call::Plugin { .. }
            | Call::Site(_) => {}
        }
    }
    if reserved {
        return BTreeMap::new();
    }
    let known = pools.into_iter().filter_map(|(name, pool)| Some((name.to_owned(), range(pool?)?)));
    let known: BTreeMap<String, StablePool> = known.collect();
    let separate = |name: &String, range: &StablePool| {
        known.iter().all(|(other, that)| {
            name == other || that.last < range.first || range.last < that.first
        })
    };
    known
        .iter()
        .filter(|(name, range)| separate(name, range))
        .map(|(n, r)| (n.clone(), r.clone()))
        .collect()
}

fn range(pool: &Pool) -> Option<StablePool> {
    let (network, broadcast) = net(&pool.cidr)?;
    let bound = |text: &str, usual: u128| match text {
        "" => Some(usual),
        text => Some(number(text.parse().ok()?)),
    };
    Some(StablePool {
        first: bound(&pool.first, network.checked_add(1)?)?,
        last: bound(&pool.last, broadcast.checked_sub(1)?)?,
        excluded: pool.exclude.iter().map(|text| net(text)).collect::<Option<_>>()?,
        cool_down_ms: pool.cool_down_ms,
    })
}

/// First and last address of a network. A single address is a network of its own.
fn net(text: &str) -> Option<(u128, u128)> {
    let (address, length) = text.split_once('/').map_or((text, None), |(a, l)| (a, Some(l)));
    let address: IpAddr = address.parse().ok()?;
    let bits: u32 = if address.is_ipv4() { 32 } else { 128 };
    let length = length.map_or(Some(bits), |length| length.parse().ok())?;
    let hosts = bits.checked_sub(length)?;
    let mask = if hosts == 128 { u128::MAX } else { (1 << hosts) - 1 };
    Some((number(address) & !mask, number(address) | mask))
}

/// Converts an address to a number; IPv4 addresses as IPv4-mapped IPv6 addresses.
pub(super) fn number(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(v4) => v4.to_ipv6_mapped().to_bits(),
        IpAddr::V6(v6) => v6.to_bits(),
    }
}

#[cfg(test)]
mod tests {
    use super::{IpAddr, Pool, range};

    fn pool(cidr: &str, first: &str, last: &str, exclude: &[&str]) -> Pool {
        let exclude = exclude.iter().map(|text| (*text).to_owned()).collect();
        let (cidr, first, last) = (cidr.to_owned(), first.to_owned(), last.to_owned());
        Pool { cidr, first, last, exclude, ..Pool::default() }
    }

    #[test]
    fn capacity_is_the_number_of_assignable_addresses() {
        let capacity = |pool: &Pool| range(pool).unwrap().capacity().unwrap();
        assert_eq!(capacity(&pool("10.0.0.0/29", "", "", &[])), 6);
        assert_eq!(capacity(&pool("10.0.0.0/24", "10.0.0.10", "10.0.0.19", &["10.0.0.12/30"])), 6);
        assert_eq!(capacity(&pool("10.0.0.0/29", "", "", &["10.0.0.1"])), 5);
        assert_eq!(capacity(&pool("fd00::/125", "", "", &[])), 6, "as of IPv4");
    }

    #[test]
    fn a_pool_contains_addresses_that_are_inside_and_not_excluded() {
        let range = range(&pool("10.0.0.0/29", "", "", &["10.0.0.3"])).unwrap();
        let contains = |text: &str| range.contains(text.parse::<IpAddr>().unwrap());
        assert!(contains("10.0.0.1") && contains("10.0.0.6"));
        assert!(!contains("10.0.0.0") && !contains("10.0.0.3") && !contains("10.0.0.7"));
    }
}
