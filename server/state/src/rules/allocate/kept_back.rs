//! What others keep back from a choice: the request from a pool, and the pools that overlap a range from that range
//! (docs/develop/semantics.md#exclusions). Changes nothing.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;
use quorate_bugs::planted;

use crate::index::intervals::{Intervals, exclusions, without};
use crate::index::pools::PoolEntry;
use crate::index::space::{kept_out, name_servers, next_hops};
use crate::index::state::State;
use crate::model::command::Allocate;
use crate::model::number::{Family, Span, number};
use crate::model::record::Pool;
use crate::rules::allocate::choice::Choice;

impl State {
    /// Adds these exclusions to a choice, and all that is outside the request's set.
    pub(super) fn keep_back(&self, choice: &mut Choice, request: &Allocate) {
        if !self.has_version_5() {
            return;
        }
        self.exclude_from(choice, request);
        let set =
            request.among.iter().filter(|(first, _)| Family::of(*first) == choice.span.family);
        let mut named = Intervals::default();
        set.for_each(|(first, last)| named.insert(number(*first), number(*last)));
        if !named.is_empty() {
            let exclude = Arc::make_mut(&mut choice.exclude);
            without(choice.span, named.iter())
                .iter()
                .for_each(|it| exclude.insert(it.first, it.last));
        }
    }

    fn exclude_from(&self, choice: &mut Choice, request: &Allocate) {
        planted!(IgnoresExclusions if choice.inline.is_none() => return);
        let more = match choice.inline {
            Some(_) => self.excluded_by_pools(choice),
            None => exclusions(choice.span.family, &request.exclude),
        };
        if more.is_empty() {
            return;
        }
        let mut all = Intervals::clone(&choice.exclude);
        more.iter().for_each(|(first, last)| all.insert(first, last));
        // An operator may have excluded these addresses from a pool to leave them to this range.
        if choice.inline.is_none() || !without(choice.span, all.iter()).is_empty() {
            choice.exclude = Arc::new(all);
        }
    }

    /// The addresses that go only to a pod that asks for them or has them reserved, since their device may be a pod, or gone.
    pub(crate) fn only_on_request(
        &self,
        request: &Allocate,
        slots: &[Vec<Choice>],
    ) -> BTreeSet<IpAddr> {
        if !self.has_version_5() {
            return BTreeSet::new();
        }
        let mut all = BTreeSet::from_iter(request.name_servers.iter().copied());
        for choice in slots.iter().flatten() {
            let (space, Span { family, first, last }) =
                (&choice.pool.space, Span::of_net(choice.cidr));
            if let Some(index) = self.family_index(space, family) {
                let inside = index.name_servers.range(first..=last);
                all.extend(inside.map(|(number, _)| family.address(*number)));
            }
            for former in self.former_pools_over(choice) {
                all.extend(name_servers(former).chain(kept_out(former)).chain(next_hops(former)));
            }
        }
        all
    }

    fn former_pools_over<'a>(&'a self, choice: &'a Choice) -> impl Iterator<Item = &'a Pool> {
        self.former_pools_in(&choice.pool.space)
            .filter(|it| it.spec.cidr.contains(&choice.cidr) || choice.cidr.contains(&it.spec.cidr))
    }

    /// What the pools inside a range exclude. Also what former pools and the pools around it exclude, unless a declared pool
    /// around it that is no wider assigns it.
    fn excluded_by_pools(&self, range: &Choice) -> Intervals {
        let (space, net) = (&range.pool.space, Span::of_net(range.cidr));
        let mut excluded = Intervals::default();
        for former in self.former_pools_over(range) {
            let gateway = kept_out(former).map(IpNet::from);
            for out in former.spec.exclude.iter().chain(&gateway) {
                excluded.insert(number(out.network()), number(out.broadcast()));
            }
        }
        let index = self.family_index(space, net.family);
        for network in index.into_iter().flat_map(|it| it.cidrs.around(range.cidr)) {
            let pools =
                || network.names().filter_map(|name| self.pools.get(&range.pool.beside(name)));
            for (first, last) in pools().flat_map(|pool| pool.exclude.iter()) {
                excluded.insert(first, last);
            }
            if !excluded.is_empty() {
                excluded = pools().filter(|it| !it.pool.inline).fold(excluded, unassigned_by);
            }
        }
        for (first, last) in index.into_iter().flat_map(|it| it.excluded_inside(range.cidr)) {
            excluded.insert(first, last);
        }
        excluded
    }
}

/// Those of the numbers that a pool does not assign.
fn unassigned_by(numbers: Intervals, pool: &PoolEntry) -> Intervals {
    let (parts, mut rest) = (pool.parts(), Intervals::default());
    for (first, last) in numbers.iter() {
        let holes = parts.iter().map(|part| (part.first, part.last));
        without(Span { first, last, ..pool.span }, holes)
            .iter()
            .for_each(|it| rest.insert(it.first, it.last));
    }
    rest
}
