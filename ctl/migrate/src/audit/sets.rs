//! The addresses of definitions: how many are taken, and which sets overlap.

use std::net::IpAddr;

use ipnet::IpNet;
use quorate_netconf::addresses::{AddressSet, Span, hosts};

use super::report::RangeUsage;
use crate::foreign::{DefinedRange, Definition};

/// A network without its first and last address.
pub(super) fn whole(net: IpNet) -> AddressSet {
    AddressSet::of(hosts(net))
}

/// What a definition assigns. With node slices, whereabouts ignores bounds and exclusions.
pub(super) fn assigned(definition: &Definition, range: &DefinedRange) -> AddressSet {
    if definition.sliced && definition.is_whereabouts() {
        whole(range.net)
    } else {
        range.addresses()
    }
}

/// How full a set is. `taken` is sorted.
pub(super) fn usage(
    set: &AddressSet,
    networks: Vec<String>,
    range: String,
    taken: &[IpAddr],
) -> RangeUsage {
    let used = |span: &Span| {
        taken.partition_point(|ip| *ip <= span.last) - taken.partition_point(|ip| *ip < span.first)
    };
    let used = set.spans().iter().map(used).sum::<usize>() as u64;
    let capacity = Some(u64::try_from(set.count()).unwrap_or(u64::MAX));
    RangeUsage { networks, range: Some(range), used, capacity }
}

/// Pairs of sets with a common address that `differ`. Each span is compared only with the earlier one
/// that reaches furthest: that finds a pair wherever there is one, though not all pairs.
pub(super) fn overlapping<T>(
    sets: &[(AddressSet, T)],
    differ: impl Fn(&T, &T) -> bool,
) -> Vec<[&T; 2]> {
    let spans = sets
        .iter()
        .enumerate()
        .flat_map(|(at, set)| set.0.spans().iter().map(move |span| (*span, at)));
    let mut spans: Vec<_> = spans.collect();
    spans.sort_unstable();
    let mut furthest: Option<(IpAddr, usize)> = None;
    let mut pairs = std::collections::BTreeSet::new();
    for (Span { first, last }, at) in spans {
        if let Some((_, other)) = furthest.filter(|(end, _)| first <= *end) {
            pairs.insert([other.min(at), other.max(at)]);
        }
        furthest = furthest.max(Some((last, at)));
    }
    let pairs = pairs.into_iter().map(|pair| pair.map(|at| &sets[at].1));
    pairs.filter(|[a, b]| differ(a, b)).collect()
}
