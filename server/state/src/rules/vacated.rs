//! The addresses that are known to be free on the wire too (docs/develop/semantics.md#vacated-addresses).
//!
//! That the cluster has no record of an address does not show that nobody uses it. An address is *vacated* once a probe has
//! found nobody on it, a pod has had it, and the pod's own node has released it. It stays so while other pods have it, so
//! steady churn writes nothing here. Forgetting is always safe: it costs one more probe.

use std::net::IpAddr;

use quorate_bugs::planted;

use crate::index::state::State;
use crate::index::stored::Write;
use crate::model::number::{Family, Span, number};
use crate::model::record::Allocation;
use crate::model::types::AddressKey;
use crate::rules::apply::Apply;

/// Most intervals of vacated addresses. Beyond that, all are forgotten.
const MAX_VACATED_INTERVALS: usize = 16_384;

impl State {
    /// Whether the pod needs no probe for any address of its interface.
    pub(crate) fn is_vacated(&self, allocation: &Allocation) -> bool {
        planted!(TrustsUnusedAddress => return true);
        allocation.own().all(|held| self.is_vacated_address(&held.pool.space, held.address.addr()))
    }

    pub(crate) fn is_vacated_address(&self, space: &str, address: IpAddr) -> bool {
        self.vacated_in(space, only(address)).next().is_some()
    }

    /// The intervals that overlap a span, the highest first.
    fn vacated_in(&self, space: &str, span: Span) -> impl Iterator<Item = Span> {
        let Span { family, .. } = span;
        let below = self.vacated.range(key(space, family, 0)..=key(space, family, span.last));
        below
            .rev()
            .map(move |(first, last)| Span {
                family,
                first: number(first.address),
                last: number(*last),
            })
            .take_while(move |interval| interval.last >= span.first)
    }
}

impl Apply<'_> {
    /// Notes that the pod's own node has released these addresses, which it knew to be the pod's alone.
    pub(crate) fn vacate(&mut self, released: &Allocation) {
        if !self.state.has_version_5() {
            return;
        }
        for held in released.own() {
            let (space, mut joined) = (&held.pool.space, only(held.address.addr()));
            if self.state.vacated_in(space, joined).next().is_some() {
                continue;
            }
            let (first, last) = (joined.first.saturating_sub(1), joined.last.saturating_add(1));
            for beside in self.take_vacated(space, Span { first, last, ..joined }) {
                (joined.first, joined.last) =
                    (joined.first.min(beside.first), joined.last.max(beside.last));
            }
            self.put_vacated(space, joined);
        }
    }

    /// Forgets these addresses, because something else than a pod may use them now.
    pub(crate) fn forget_vacated(&mut self, space: &str, span: Span) {
        for interval in self.take_vacated(space, span) {
            if interval.first < span.first {
                self.put_vacated(space, Span { last: span.first - 1, ..interval });
            }
            if interval.last > span.last {
                self.put_vacated(space, Span { first: span.last + 1, ..interval });
            }
        }
    }

    /// The same for one address.
    pub(crate) fn forget_vacated_address(&mut self, space: &str, address: IpAddr) {
        self.forget_vacated(space, only(address));
    }

    /// The same for all addresses.
    pub(crate) fn forget_all_vacated(&mut self) {
        while let Some((first, _)) = self.state.vacated.first_key_value() {
            self.write(Write::Vacated(first.clone(), None));
        }
    }

    /// Removes the intervals that overlap a span, and returns them.
    fn take_vacated(&mut self, space: &str, span: Span) -> Vec<Span> {
        let taken = Vec::from_iter(self.state.vacated_in(space, span));
        for Span { family, first, .. } in &taken {
            self.write(Write::Vacated(key(space, *family, *first), None));
        }
        taken
    }

    fn put_vacated(&mut self, space: &str, Span { family, first, last }: Span) {
        if self.state.vacated.len() >= MAX_VACATED_INTERVALS {
            self.forget_all_vacated();
        }
        self.write(Write::Vacated(key(space, family, first), Some(family.address(last))));
    }
}

fn only(address: IpAddr) -> Span {
    Span { family: Family::of(address), first: number(address), last: number(address) }
}

fn key(space: &str, family: Family, number: u128) -> AddressKey {
    AddressKey { space: space.to_owned(), address: family.address(number) }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;
    use crate::model::command::At;
    use crate::model::record::Assigned;
    use crate::model::types::PoolKey;

    /// The number of intervals after these addresses were vacated.
    fn intervals_after(numbers: impl Iterator<Item = u32>) -> usize {
        let mut state = State::new();
        state.cluster.version = crate::VERSION;
        let mut apply = Apply::new(&mut state, At::default(), "");
        for number in numbers {
            let held = Assigned {
                address: IpAddr::V4(Ipv4Addr::from_bits(number)).into(),
                pool: PoolKey { space: "default".into(), name: "p".into() },
                gateway: None,
                routes: Vec::new(),
                routers: Vec::new(),
                dns: Default::default(),
                kept: None,
            };
            apply.vacate(&Allocation { addresses: vec![held], ..Allocation::default() });
        }
        state.vacated.len()
    }

    #[test]
    fn neighbours_merge_and_the_rest_is_limited() {
        assert_eq!(intervals_after([0, 2, 4, 1, 3, 3, u32::MAX, u32::MAX - 1].into_iter()), 2);
        assert_eq!(
            intervals_after((0..).step_by(2).take(MAX_VACATED_INTERVALS)),
            MAX_VACATED_INTERVALS
        );
        assert_eq!(intervals_after((0..).step_by(2).take(MAX_VACATED_INTERVALS + 1)), 1);
    }
}
