//! The addresses that a range of another plugin gives.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;
use quorate_shim::config::range::{Range, Rules};

/// The key beside `exclude` that lists what a takeover has added to it. A restore can lose the handover, but not this.
/// whereabouts ignores keys that it does not know.
pub(crate) const ADDED_KEY: &str = "quorateExcluded";

/// One range of a network definition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DefinedRange {
    /// The network, without host bits.
    pub(crate) net: IpNet,
    /// The bounds that are in effect: whereabouts ignores those outside the network.
    pub(crate) first: IpAddr,
    pub(crate) last: IpAddr,
    pub(crate) exclude: Vec<IpNet>,
    /// Those of `exclude` that a takeover has added, according to [`ADDED_KEY`].
    pub(crate) added: Vec<IpNet>,
    pub(crate) gateway: Option<IpAddr>,
    /// JSON pointer to the object that has its keys `range` and `exclude`.
    pub(crate) pointer: String,
    /// The address space that Quorate uses for it.
    pub(crate) space: String,
}

impl DefinedRange {
    /// A range without pointer and space. `None` if it has no usable address.
    pub(super) fn new(range: Range, rules: Rules) -> Option<DefinedRange> {
        let usable = range.usable(rules)?;
        Some(DefinedRange {
            net: range.net,
            first: usable.first(),
            last: usable.last(),
            exclude: range.exclude,
            added: Vec::new(),
            gateway: range.gateway,
            pointer: String::new(),
            space: String::new(),
        })
    }

    /// The first and last [`number`] of each run of addresses that it gives, in ascending order.
    pub(crate) fn spans(&self) -> Vec<(u128, u128)> {
        let ends = |net: &IpNet| (number(net.network()), number(net.broadcast()));
        let mut holes: Vec<_> = self.exclude.iter().map(ends).collect();
        holes.sort_unstable();
        let (mut next, last) = (number(self.first), number(self.last));
        let mut spans = Vec::new();
        for (start, end) in holes {
            if start > next {
                spans.push((next, last.min(start - 1)));
            }
            if end >= last {
                return spans;
            }
            next = next.max(end + 1);
        }
        spans.push((next, last));
        spans
    }
}

/// An address as a number.
pub(crate) fn number(ip: IpAddr) -> u128 {
    match ip {
        IpAddr::V4(ip) => ip.to_bits().into(),
        IpAddr::V6(ip) => ip.to_bits(),
    }
}

/// The address with this number, in the family of `like`.
pub(crate) fn address(like: IpNet, number: u128) -> IpAddr {
    match like {
        IpNet::V4(_) => u32::try_from(number).map_or(Ipv4Addr::BROADCAST, Ipv4Addr::from).into(),
        IpNet::V6(_) => Ipv6Addr::from(number).into(),
    }
}
