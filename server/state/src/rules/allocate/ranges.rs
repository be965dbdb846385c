//! Records the parts of pools that ADDs ask for, so that people see when one of them is full
//! (docs/develop/semantics.md#ranges-that-pods-ask-for). No choice of an address reads them. A change of them puts the pool
//! in doubt, since the network may have used another plugin until now.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use quorate_bugs::planted;

use crate::index::intervals::{Intervals, without};
use crate::index::stored::Write;
use crate::model::number::Span;
use crate::model::record::{AskedRange, Pool};
use crate::model::replay::Old;
use crate::model::types::PoolKey;
use crate::rules::allocate::choice::Choice;
use crate::rules::apply::Apply;

/// Most ranges of a pool.
const MAX_RANGES: usize = 256;

/// Most parts of them all. Each exclusion divides a range.
const MAX_PARTS: usize = 2_048;

type Parts = Vec<(IpAddr, IpAddr)>;

impl Apply<'_> {
    /// Records what each slot of an ADD could take from each pool.
    pub(crate) fn record_ranges(&mut self, network: &str, slots: &[Vec<Choice>]) {
        if self.state.replays(Old::NoAskedRanges) {
            return;
        }
        let may_change = |choice: &&Choice| {
            let pool = self.state.pool(&choice.pool);
            pool.is_some_and(|pool| choice.inline.is_some() || !pool.ranges.is_empty())
        };
        let mut asked: BTreeMap<&PoolKey, Vec<Parts>> = BTreeMap::new();
        for choices in slots {
            let pools: BTreeSet<_> = choices.iter().filter(may_change).map(|it| &it.pool).collect();
            for pool in pools {
                let of_pool = choices.iter().filter(|choice| choice.pool == *pool);
                let parts = parts(of_pool.map(|choice| (choice.span, &*choice.exclude)));
                asked.entry(pool).or_default().push(parts);
            }
        }
        for (pool, asked) in asked {
            self.set_ranges(pool, network, &asked);
        }
    }

    fn set_ranges(&mut self, key: &PoolKey, network: &str, asked: &[Parts]) {
        let Some(entry) = self.state.pools.get(key) else { return };
        let (old, whole) = (&entry.pool.ranges, parts([(entry.span, &*entry.exclude)]));
        // The configuration of the network has changed.
        let is_replaced = |range: &AskedRange| {
            range.network == network
                && !asked.contains(&range.parts)
                && asked.iter().any(|parts| overlap(parts, &range.parts))
        };
        let lacks = |ranges: &[AskedRange], parts: &Parts| {
            *parts != whole && !ranges.iter().any(|it| it.network == network && it.parts == *parts)
        };
        if !old.iter().any(is_replaced) && !asked.iter().any(|parts| lacks(old, parts)) {
            return;
        }
        let mut ranges: Vec<_> = old.iter().filter(|it| !is_replaced(it)).cloned().collect();
        for parts in asked {
            if !lacks(&ranges, parts) {
                continue;
            }
            if !has_room(&ranges, parts) {
                // Only one for each ADD, in turn, so that a pool beyond the limit stays fast.
                let turn = self.at.revision.index.checked_rem(ranges.len() as u64);
                let turn = turn.and_then(|turn| usize::try_from(turn).ok());
                if let Some(at) = turn.filter(|at| !self.state.is_used(key, &ranges[*at])) {
                    ranges.remove(at);
                }
            }
            if has_room(&ranges, parts) {
                ranges.push(AskedRange { network: network.to_owned(), parts: parts.clone() });
            }
        }
        if ranges != *old {
            let first_add = entry.pool.first_add.and(Some(self.at.revision));
            planted!(TrustsNewRange => let first_add = entry.pool.first_add);
            let pool = Pool { ranges, first_add, ..Pool::clone(&entry.pool) };
            self.write(Write::Pool(key.clone(), Some(Arc::new(pool))));
        }
    }
}

fn has_room(ranges: &[AskedRange], parts: &Parts) -> bool {
    let used: usize = ranges.iter().map(|range| range.parts.len()).sum();
    ranges.len() < MAX_RANGES && used + parts.len() <= MAX_PARTS
}

/// The addresses of some spans of one family, each without its exclusions.
fn parts<'a>(spans: impl IntoIterator<Item = (Span, &'a Intervals)>) -> Parts {
    let (mut all, mut family) = (Intervals::default(), None);
    for (span, exclude) in spans.into_iter().filter(|(span, _)| span.size() > 0) {
        family = Some(span.family);
        without(span, exclude.iter()).iter().for_each(|part| all.insert(part.first, part.last));
    }
    let bounds = |(first, last)| family.map(|family| (family.address(first), family.address(last)));
    all.iter().filter_map(bounds).collect()
}

fn overlap(one: &Parts, other: &Parts) -> bool {
    one.iter().any(|(first, last)| {
        let next = other.get(other.partition_point(|(_, end)| end < first));
        next.is_some_and(|(start, _)| start <= last)
    })
}
