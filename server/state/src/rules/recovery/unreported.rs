//! Going on without a node (docs/develop/semantics.md#unreported-nodes).
//!
//! A skipped node may use addresses that the cluster has lost. Pools fill from below, so those lie in the gaps, or just above the
//! highest known address. New pods therefore get the *upper half* of the space above that address. They get the rest only
//! if an operator accepts the risk.

use std::net::IpAddr;
use std::sync::Arc;

use quorate_bugs::planted;

use crate::index::division::Division;
use crate::index::pools::PoolEntry;
use crate::index::state::State;
use crate::index::stored::Write;
use crate::model::number::{Span, number};
use crate::model::record::Pool;
use crate::model::replay::Old;
use crate::model::types::{NodeKey, PoolKey};
use crate::rules::apply::Apply;

/// Most upper halves that a pool keeps. That of a further range moves up with each ADD.
const MAX_UPPER_HALVES: usize = 256;

impl State {
    /// Whether a recovery has ended without a node that is still unreported.
    pub(crate) fn avoids_unreported(&self) -> bool {
        planted!(AssignsGapsFirst => return false);
        !self.skipped.is_empty()
            && self.cluster.recovering.is_none()
            && !self.replays(Old::IgnoresUnreported)
    }

    /// Whether a node is unreported, and was skipped by force.
    pub fn is_risk_accepted(&self, node: &NodeKey) -> bool {
        self.nodes.get(node).is_some_and(|it| it.skipped.is_some() && it.is_risk_accepted)
    }

    /// An unreported node whose risk no operator has accepted.
    pub fn doubted_node(&self) -> Option<&NodeKey> {
        let (is_risk_accepted, node) = self.skipped.first()?;
        (!is_risk_accepted && self.has_version_5() && self.avoids_unreported()).then_some(node)
    }

    /// Whether such a node may use addresses of a pool, which need not exist yet.
    pub(crate) fn doubts(&self, pool: &PoolKey) -> bool {
        self.doubted_node().is_some() && !self.is_known_subnet(pool)
    }

    /// Whether a pool is a subnet that its node has had since the recovery. One that an ADD has got since has an upper half.
    pub(super) fn is_known_subnet(&self, pool: &PoolKey) -> bool {
        self.has_version_5()
            && self.pools.get(pool).is_some_and(|entry| {
                entry.is_subnet && !entry.is_unassigned() && entry.pool.upper_halves.is_empty()
            })
    }

    /// Where the upper half of a range begins.
    pub(super) fn upper_half_of_range(&self, pool: &PoolKey, span: Span) -> u128 {
        self.stored_upper_half(pool, span)
            .unwrap_or_else(|| middle_above(self.highest_taken(pool, span), span))
    }

    /// Where the upper half of a parent begins: at the first address of a subnet.
    pub(super) fn upper_half_of_parent(&self, parent: &PoolEntry) -> Option<u128> {
        let (key, span) = (&parent.pool.spec.key, parent.span);
        let division = Division::of(&parent.pool.spec)?;
        let mask = division.last_index();
        let start = self.stored_upper_half(key, span).unwrap_or_else(|| {
            let subnet =
                self.sized_like_subnets(division).last().map(|it| number(it.pool.spec.cidr.addr()));
            middle_above(
                subnet.max(self.highest_taken(key, span)).map(|highest| highest | mask),
                span,
            )
        });
        Some(start & !mask)
    }

    /// The upper half of a parent. Unless the parent is in doubt, each subnet follows in which an address was released.
    pub(super) fn parts_least_likely_in_use(
        &self,
        parent: &PoolEntry,
    ) -> Option<impl Iterator<Item = Span> + use<'_>> {
        let (span, mask) = (parent.span, Division::of(&parent.pool.spec)?.last_index());
        let index = self.family_index(&parent.pool.spec.key.space, span.family)?;
        let released_from = move |from: u128| {
            let (number, _) =
                index.cooling.range(from..).next().filter(|(it, _)| **it <= span.last)?;
            Some(Span { first: number & !mask, last: number | mask, ..span })
        };
        let first = released_from(span.first).filter(|_| self.doubted_node().is_none());
        let released =
            std::iter::successors(first, move |last| released_from(last.last.checked_add(1)?));
        Some(
            std::iter::once(Span { first: self.upper_half_of_parent(parent)?, ..span })
                .chain(released),
        )
    }

    fn stored_upper_half(&self, pool: &PoolKey, span: Span) -> Option<u128> {
        self.pool(pool)?
            .upper_halves
            .iter()
            .find(|start| span.contains(**start))
            .map(|it| number(*it))
    }

    fn highest_taken(&self, pool: &PoolKey, span: Span) -> Option<u128> {
        self.family_index(&pool.space, span.family)?.taken.highest_in(span.first, span.last)
    }
}

/// The middle of the part of a span that lies above `highest`, or the span's last number if there is no such part.
fn middle_above(highest: Option<u128>, span: Span) -> u128 {
    let first = highest.map_or(span.first, |highest| highest.saturating_add(1)).min(span.last);
    first + (span.last - first).div_ceil(2)
}

impl Apply<'_> {
    /// Stores where upper halves begin, because the addresses that are assigned from them would move them up.
    pub(crate) fn keep_upper_halves(&mut self, starts: Vec<(PoolKey, IpAddr)>) {
        for (key, start) in starts {
            if let Some(old) = self.state.pool(&key)
                && !old.upper_halves.contains(&start)
                && old.upper_halves.len() < MAX_UPPER_HALVES
            {
                let mut pool = Pool::clone(old);
                pool.upper_halves.push(start);
                self.write(Write::Pool(key, Some(Arc::new(pool))));
            }
        }
    }

    /// At the end of a recovery: the upper halves and released addresses from before it say nothing about the time that was lost.
    pub(super) fn forget_earlier_avoidance(&mut self) {
        let marked = self.state.pools(None, None).filter(|pool| !pool.upper_halves.is_empty());
        let cleared: Vec<_> =
            marked.map(|old| Pool { upper_halves: Vec::new(), ..Pool::clone(old) }).collect();
        for pool in cleared {
            self.write(Write::Pool(pool.spec.key.clone(), Some(Arc::new(pool))));
        }
        self.update_all_cool_downs();
    }
}
