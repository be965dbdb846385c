//! The pool of an address that a pod has already, as an import or a report names it.

use crate::index::state::State;
use crate::model::command::{InlineRange, ReportedAddress};
use crate::model::number::{Family, number};
use crate::rules::allocate::choice::Choice;

impl State {
    /// The stored pool of the address's network, or the one that an inline range would create.
    /// `None` for a gateway, which no import may own.
    pub(crate) fn network_of(&self, reported: &ReportedAddress) -> Option<Choice> {
        let address = reported.address.addr();
        let index = self.family_index(&reported.space, Family::of(address));
        let is_gateway = index.is_some_and(|index| index.gateways.contains_key(&number(address)));
        if is_gateway { None } else { self.network_around(reported) }
    }

    /// The same for any address.
    pub(crate) fn network_around(&self, reported: &ReportedAddress) -> Option<Choice> {
        let address = reported.address.addr();
        let of = |whole_prefix| {
            let range = InlineRange {
                whole_prefix,
                lenient: true,
                ..InlineRange::of(reported.address.trunc())
            };
            let choice = self.any_for_range(&reported.space, &range).ok();
            choice.filter(|choice| choice.can_hold(address))
        };
        of(false).or_else(|| of(true))
    }

    /// Whether an import can own an address. It cannot own the gateway of a pool.
    pub(crate) fn can_be_owned(&self, reported: &ReportedAddress) -> bool {
        self.network_of(reported).is_some()
    }
}
