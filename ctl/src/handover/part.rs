//! Divides a range between the two plugins.

use std::collections::BTreeSet;

use ipnet::IpNet;

use super::HandoverError;
use super::scope::{Scope, SharedRange};
use super::spans::Spans;
use crate::foreign::number;

/// Chooses Quorate's part: about the upper half of the free addresses of each definition.
pub(crate) fn choose(
    scope: &Scope<'_>,
    range: &SharedRange,
    used: &Spans,
) -> Result<Vec<IpNet>, HandoverError> {
    let free_of = |spans| Spans::new(spans).without(used);
    let windows: BTreeSet<_> = scope.users(range).map(|(_, defined)| defined.spans()).collect();
    let free = free_of(windows.iter().flatten().copied().collect::<Vec<_>>());
    // Between two of these edges, the same definitions give addresses.
    let edges = windows
        .iter()
        .filter_map(|spans| Some([spans.first()?.0, spans.last()?.1.saturating_add(1)]));
    let edges = Vec::from_iter(edges.flatten().collect::<BTreeSet<_>>());
    let halves = edges.iter().zip(edges.iter().skip(1)).filter_map(|(&first, &end)| {
        // With the broadcast address, the part is one network instead of many.
        upper_half(&free, first, if end == number(range.net.broadcast()) { end } else { end - 1 })
    });
    let part = Spans::new(halves);
    for (definition, defined) in scope.users(range) {
        let free = free_of(defined.spans());
        for (plugin, left) in
            [("Quorate", free.within(&part)), ("whereabouts", free.without(&part))]
        {
            if left.is_empty() {
                return Err(HandoverError::NoRoom {
                    name: definition.meta.to_string(),
                    net: defined.net,
                    plugin,
                });
            }
        }
    }
    Ok(part.nets(range.net))
}

fn upper_half(free: &Spans, first: u128, last: u128) -> Option<(u128, u128)> {
    // An IPPool cannot record the upper half of a /64, which would block the way back.
    let last = last.min(first.saturating_add(1 << 31) | u128::from(u32::MAX));
    let free = Spans::new([(first, last)]).within(free);
    let (half, slack) = (free.count() / 2, free.count() / 8);
    let (low, high) = (free.nth(half - slack)?, free.nth(half + slack)?);
    // The roundest address near the middle keeps `exclude` short.
    let cut = (0..128).rev().map(|bits| high >> bits << bits).find(|cut| *cut >= low)?;
    Some((cut, last))
}
