//! The addresses that a range of another plugin gives.

use std::net::IpAddr;

use ipnet::IpNet;
use quorate_netconf::addresses::{AddressSet, Span};
use quorate_netconf::config::range::{Range, Rules};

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
            first: usable.first,
            last: usable.last,
            exclude: range.exclude,
            added: Vec::new(),
            gateway: range.gateway,
            pointer: String::new(),
            space: String::new(),
        })
    }

    /// The addresses between its bounds that are not excluded.
    pub(crate) fn addresses(&self) -> AddressSet {
        let bounds = AddressSet::of([Span { first: self.first, last: self.last }]);
        bounds.without(&AddressSet::of(self.exclude.iter().copied()))
    }
}
