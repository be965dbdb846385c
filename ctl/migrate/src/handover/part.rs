//! Divides a range between the two plugins.

use std::collections::BTreeSet;

use ipnet::IpNet;
use quorate_netconf::addresses::{AddressSet, Span, address, number};

use super::HandoverError;
use super::scope::{Scope, SharedRange};

/// Chooses Quorate's part: about the upper half of the free addresses of each definition.
pub(crate) fn choose(
    scope: &Scope<'_>,
    range: &SharedRange,
    used: &AddressSet,
) -> Result<Vec<IpNet>, HandoverError> {
    let windows: BTreeSet<_> = scope.users(range).map(|(_, defined)| defined.addresses()).collect();
    // Between two of these edges, the same definitions give addresses.
    let edges = windows.iter().map(AddressSet::spans).filter_map(|spans| {
        Some([number(spans.first()?.first), number(spans.last()?.last).saturating_add(1)])
    });
    let edges = Vec::from_iter(edges.flatten().collect::<BTreeSet<_>>());
    let free = AddressSet::union(windows).without(used);
    let halves = edges.iter().zip(edges.iter().skip(1)).filter_map(|(&first, &end)| {
        // With the broadcast address, the part is one network instead of many.
        let last = if end == number(range.net.broadcast()) { end } else { end - 1 };
        upper_half(&free, range.net, first, last)
    });
    let part = AddressSet::of(halves);
    for (definition, defined) in scope.users(range) {
        let free = defined.addresses().without(used);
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
    Ok(part.nets())
}

fn upper_half(free: &AddressSet, net: IpNet, first: u128, last: u128) -> Option<Span> {
    // An IPPool cannot record the upper half of a /64, which would block the way back.
    let last = last.min(first.saturating_add(1 << 31) | u128::from(u32::MAX));
    let from = |first| Span { first: address(net.addr(), first), last: address(net.addr(), last) };
    let free = AddressSet::of([from(first)]).within(free);
    let (half, slack) = (free.count() / 2, free.count() / 8);
    let (low, high) = (number(free.nth(half - slack)?), number(free.nth(half + slack)?));
    // The roundest address near the middle keeps `exclude` short.
    let cut = (0..128).rev().map(|bits| high >> bits << bits).find(|cut| *cut >= low)?;
    Some(from(cut))
}
