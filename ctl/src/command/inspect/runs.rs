//! Sets of addresses in which both families can occur.

use std::net::IpAddr;

use ipnet::IpNet;

use crate::foreign::{DefinedRange, Definition, address, number};
use crate::view::inspect::RangeUsage;

/// Runs of addresses, each with its first and last one. They are sorted and do not overlap.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Runs(Vec<(IpAddr, IpAddr)>);

impl Runs {
    /// The addresses between the bounds that are not excluded.
    pub(super) fn of(range: &DefinedRange) -> Runs {
        let ends = |(first, last)| (address(range.net, first), address(range.net, last));
        Runs(range.spans().into_iter().map(ends).collect())
    }

    /// A network without its first and last address.
    pub(super) fn whole(net: IpNet) -> Runs {
        let first = address(net, number(net.network()).saturating_add(1));
        let last = address(net, number(net.broadcast()).saturating_sub(1));
        Runs(Vec::from_iter((first <= last).then_some((first, last))))
    }

    /// What a definition gives. With node slices, whereabouts ignores bounds and exclusions.
    pub(super) fn given(definition: &Definition, range: &DefinedRange) -> Runs {
        match definition.sliced && definition.is_whereabouts() {
            true => Runs::whole(range.net),
            false => Runs::of(range),
        }
    }

    pub(super) fn union(all: impl IntoIterator<Item = Runs>) -> Runs {
        let mut runs: Vec<_> = all.into_iter().flat_map(|runs| runs.0).collect();
        runs.sort_unstable();
        runs.dedup_by(|next, kept| {
            let overlaps = next.0 <= kept.1;
            if overlaps {
                kept.1 = kept.1.max(next.1);
            }
            overlaps
        });
        Runs(runs)
    }

    pub(super) fn contains(&self, ip: IpAddr) -> bool {
        let at = self.0.partition_point(|(_, last)| *last < ip);
        self.0.get(at).is_some_and(|(first, _)| *first <= ip)
    }

    /// How full the set is. `taken` is sorted.
    pub(super) fn usage(
        &self,
        networks: Vec<String>,
        range: String,
        taken: &[IpAddr],
    ) -> RangeUsage {
        let (mut used, mut capacity) = (0, 0_u128);
        for &(first, last) in &self.0 {
            used +=
                taken.partition_point(|ip| *ip <= last) - taken.partition_point(|ip| *ip < first);
            capacity = capacity.saturating_add(number(last) - number(first)).saturating_add(1);
        }
        let capacity = Some(u64::try_from(capacity).unwrap_or(u64::MAX));
        RangeUsage { networks, range: Some(range), used: used as u64, capacity }
    }
}

/// Pairs of sets with a common address that `differ`. Each run is compared only with the earlier one
/// that reaches furthest: that finds a pair wherever there is one, though not all pairs.
pub(super) fn overlapping<T>(sets: &[(Runs, T)], differ: impl Fn(&T, &T) -> bool) -> Vec<[&T; 2]> {
    let runs =
        sets.iter().enumerate().flat_map(|(at, set)| set.0.0.iter().map(move |run| (*run, at)));
    let mut runs: Vec<_> = runs.collect();
    runs.sort_unstable();
    let mut furthest: Option<(IpAddr, usize)> = None;
    let mut pairs = std::collections::BTreeSet::new();
    for ((first, last), at) in runs {
        if let Some((_, other)) = furthest.filter(|(end, _)| first <= *end) {
            pairs.insert([other.min(at), other.max(at)]);
        }
        furthest = furthest.max(Some((last, at)));
    }
    let pairs = pairs.into_iter().map(|pair| pair.map(|at| &sets[at].1));
    pairs.filter(|[a, b]| differ(a, b)).collect()
}
