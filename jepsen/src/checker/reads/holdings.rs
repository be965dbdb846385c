//! Which addresses each owner had at which log position, as far as certain, and what writes with unknown outcome may
//! have changed.
//!
//! Each owner is treated separately, in each network of the pools that it asked for. The answer to a write shows what
//! the owner had just before and just after a log position; a listing shows what it had at its position. If two such
//! facts differ, there must be a write with unknown outcome that made the difference: it started before the later fact
//! was answered, and was not fenced (G5). If there is none, one of the two answers shows a state that never existed.

use std::collections::{BTreeMap, BTreeSet};

use crate::checker::Finding;
use crate::checker::model::pools::Range;
use crate::checker::model::revisions::{Acknowledged, BEGINNING};
use crate::history::call::{Answer, Call, Revision, Stamp};
use crate::history::listing::Listing;
use crate::history::operation::Operation;
use crate::history::owner::Owner;

/// Just before or just after a log position.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Side {
    Before,
    After,
}

/// The addresses that an owner certainly had in a network at one log position.
#[derive(Clone, Debug)]
struct Fact<'a> {
    at: (Revision, Side),
    holds: BTreeSet<&'a str>,
    /// From here on, ADDs need a newer stamp than this to have an effect.
    fence: Option<Stamp>,
    /// Index of the operation that shows it; unset for the initial state.
    by: Option<usize>,
}

/// A write with unknown outcome.
#[derive(Clone, Copy, Debug)]
struct UnknownWrite {
    /// Lower limit for its log position, if it took effect.
    after: Revision,
    stamp: Stamp,
}

/// Everything known about one owner in one network.
#[derive(Debug)]
struct Holding<'a> {
    owner: &'a Owner,
    network: Range,
    facts: Vec<Fact<'a>>,
    /// Newest stamp of its DELs so far.
    fence: Option<Stamp>,
    /// Newest stamp of its aborts since the last fact.
    aborted: Option<Stamp>,
    /// ADDs with unknown outcome.
    unknown_adds: Vec<UnknownWrite>,
    /// DELs and aborts with unknown outcome.
    unknown_ends: Vec<UnknownWrite>,
    /// Stamps of its ADDs, each with its log position or a lower limit for it.
    adds: Vec<(Stamp, Revision)>,
    /// Largest number of addresses that one of its ADDs asked for.
    slots: u64,
}

/// All owners of a history.
#[derive(Debug)]
pub(super) struct Holdings<'a> {
    holdings: Vec<Holding<'a>>,
    by_owner: BTreeMap<&'a Owner, Vec<usize>>,
    /// Contradictions found while collecting the facts.
    pub(super) findings: Vec<Finding>,
}

impl<'a> Holdings<'a> {
    /// Collects the facts of a history. `networks` are those that each pool may have had.
    pub(super) fn of(
        operations: &'a [Operation],
        known: &[Acknowledged],
        networks: &BTreeMap<&str, BTreeSet<Range>>,
    ) -> Holdings<'a> {
        let mut all = Holdings { holdings: vec![], by_owner: BTreeMap::new(), findings: vec![] };
        for operation in operations.iter().filter(|operation| operation.may_count()) {
            all.add_owner(operation, networks);
        }
        for (operation, known) in operations.iter().zip(known).filter(|(o, _)| o.may_count()) {
            all.add_write(operation, known.revision);
        }
        let with_revision = |(at, operation): (usize, &Operation)| {
            let revision = operation.answer()?.revision()?;
            Some((revision, operation.call.is_read(), at))
        };
        let mut order: Vec<_> = operations.iter().enumerate().filter_map(with_revision).collect();
        order.sort_unstable();
        for (_, _, at) in order {
            all.add_answer(operations, at, networks);
        }
        all
    }

    /// Minimum and maximum number of addresses in a network that had owners just after a log position. Unset if
    /// another network overlaps this one in part.
    pub(super) fn owned(&self, network: Range, revision: Revision) -> Option<(u64, u64)> {
        let mut sum = (0, 0);
        for holding in self.holdings.iter().filter(|holding| holding.network.overlaps(network)) {
            if !network.covers(holding.network) {
                return None;
            }
            let (least, most) = holding.owned(revision);
            sum = (sum.0 + least, sum.1 + most);
        }
        Some(sum)
    }

    /// Number of writes with unknown outcome that may still take effect after the last fact about their owner.
    pub(super) fn unresolved(&self) -> usize {
        self.holdings.iter().map(Holding::unresolved).sum()
    }

    /// Registers the owner of an ADD in all networks that the ADD may use.
    fn add_owner(&mut self, operation: &'a Operation, networks: &BTreeMap<&str, BTreeSet<Range>>) {
        let Call::Allocate { owner, slots, .. } = &operation.call else { return };
        for network in
            slots.iter().flatten().filter_map(|pool| networks.get(pool.as_str())).flatten()
        {
            let own = self.by_owner.entry(owner).or_default();
            let there = own.iter().find(|at| self.holdings[**at].network == *network).copied();
            let at = there.unwrap_or_else(|| {
                own.push(self.holdings.len());
                self.holdings.push(Holding::new(owner, *network));
                self.holdings.len() - 1
            });
            self.holdings[at].slots = self.holdings[at].slots.max(slots.len() as u64);
        }
    }

    /// Registers a write of an owner, also if its outcome is unknown.
    fn add_write(&mut self, operation: &Operation, after: Revision) {
        let Some((owner, stamp)) = operation.call.owner().zip(operation.call.stamp()) else {
            return;
        };
        let is_add = matches!(operation.call, Call::Allocate { .. });
        let position = operation.answer().and_then(Answer::revision);
        for at in self.by_owner.get(owner).into_iter().flatten() {
            let holding = &mut self.holdings[*at];
            if is_add {
                holding.adds.push((stamp, position.unwrap_or(after)));
            }
            if position.is_none() {
                let write = UnknownWrite { after, stamp };
                if is_add {
                    holding.unknown_adds.push(write)
                } else {
                    holding.unknown_ends.push(write)
                };
            }
        }
    }

    /// Adds the facts that an answer shows. Must be called in log order.
    fn add_answer(
        &mut self,
        operations: &'a [Operation],
        by: usize,
        networks: &BTreeMap<&str, BTreeSet<Range>>,
    ) {
        let operation = &operations[by];
        let (owner, revision, change, fence) = match (&operation.call, operation.answer()) {
            (Call::List { pool, .. }, Some(Answer::List { revision, owners })) => {
                let network = networks.get(pool.as_str()).and_then(BTreeSet::first);
                if let Some(network) = network {
                    self.add_listing(operations, by, (*network, *revision), owners);
                }
                return;
            }
            (
                Call::Allocate { owner, .. },
                Some(Answer::Allocate { revision, addresses, fresh }),
            ) => {
                let before: &[String] = if *fresh { &[] } else { addresses };
                (owner, *revision, Some((before, addresses.as_slice())), None)
            }
            (Call::Release { owner, stamp }, Some(Answer::Release { revision, addresses })) => {
                // If a newer ADD exists, its allocation stays, and the DEL's answer is empty as if there were none.
                let newer = |at: &usize| {
                    let mut adds = self.holdings[*at].adds.iter();
                    adds.any(|(add, position)| add > stamp && position < revision)
                };
                let untouched = addresses.is_empty()
                    && self.by_owner.get(owner).is_some_and(|own| own.iter().any(newer));
                let change: (&[String], &[String]) = (addresses, &[]);
                (owner, *revision, (!untouched).then_some(change), Some((*stamp, false)))
            }
            (Call::Abort { owner, stamp }, Some(Answer::Abort { revision, addresses })) => {
                let change: (&[String], &[String]) = (addresses, &[]);
                (owner, *revision, (!addresses.is_empty()).then_some(change), Some((*stamp, true)))
            }
            _ => return,
        };
        self.add_write_answer(operations, by, (owner, revision), change, fence);
    }

    /// Adds the facts of a write: the addresses before and after it, if the answer shows them, and the fence that a
    /// DEL (`false`) or an abort (`true`) leaves.
    fn add_write_answer(
        &mut self,
        operations: &'a [Operation],
        by: usize,
        (owner, revision): (&Owner, Revision),
        change: Option<(&'a [String], &'a [String])>,
        fence: Option<(Stamp, bool)>,
    ) {
        for at in self.by_owner.get(owner).into_iter().flatten() {
            let holding = &mut self.holdings[*at];
            let here = |addresses: &'a [String]| {
                addresses
                    .iter()
                    .map(String::as_str)
                    .filter(|a| holding.network.contains(a))
                    .collect()
            };
            let change = change.map(|(before, after)| (here(before), here(after)));
            let (before, after) = change.map_or((None, None), |(b, a)| (Some(b), Some(a)));
            if let Some(before) = before {
                let found = holding.learn((revision, Side::Before), before, by, operations);
                self.findings.extend(found);
            }
            if let Some((stamp, abort)) = fence {
                let fence = if abort { &mut holding.aborted } else { &mut holding.fence };
                *fence = (*fence).max(Some(stamp));
            }
            if let Some(after) = after {
                holding.keep((revision, Side::After), after, by);
            }
        }
    }

    fn add_listing(
        &mut self,
        operations: &'a [Operation],
        by: usize,
        (network, revision): (Range, Revision),
        owners: &'a Listing,
    ) {
        let mut listed: BTreeMap<&Owner, BTreeSet<&str>> = BTreeMap::new();
        for (address, owner) in owners.iter() {
            listed.entry(owner).or_default().insert(address);
            let own = self.by_owner.get(owner).into_iter().flatten();
            let asked = own.into_iter().any(|at| self.holdings[*at].network.contains(address));
            if !asked || !network.contains(address) {
                let what = format!(
                    "at {revision} {address} is listed as belonging to {owner}, which never asked for an address of this network"
                );
                self.findings.push(Finding::of("G8", what, &[&operations[by]]));
            }
        }
        for holding in &mut self.holdings {
            if network.covers(holding.network) {
                let own = listed.get(holding.owner).into_iter().flatten();
                let holds = own.copied().filter(|a| holding.network.contains(a)).collect();
                let found = holding.learn((revision, Side::After), holds, by, operations);
                self.findings.extend(found);
            }
        }
    }
}

impl<'a> Holding<'a> {
    fn new(owner: &'a Owner, network: Range) -> Holding<'a> {
        let nothing =
            Fact { at: (BEGINNING, Side::After), holds: BTreeSet::new(), fence: None, by: None };
        Holding {
            owner,
            network,
            facts: vec![nothing],
            fence: None,
            aborted: None,
            unknown_adds: Vec::new(),
            unknown_ends: Vec::new(),
            adds: Vec::new(),
            slots: 0,
        }
    }

    /// Adds what the owner had at a log position. Returns a finding if this differs from the last fact and no write
    /// explains the difference.
    fn learn(
        &mut self,
        at: (Revision, Side),
        holds: BTreeSet<&'a str>,
        by: usize,
        operations: &[Operation],
    ) -> Option<Finding> {
        let last = self.facts.last().cloned()?;
        if last.holds == holds {
            self.keep(at, holds, by);
            return None;
        }
        let dropped: Vec<Stamp> =
            self.possible_ends(&last, at.0).map(|write| write.stamp).collect();
        let (had, has) = (!last.holds.is_empty(), !holds.is_empty());
        let fence = self.fence;
        let explained = match (had, has) {
            (true, false) => !dropped.is_empty(),
            (false, _) => self.possible_adds(&last, fence, at.0).next().is_some(),
            (true, true) => {
                let first = dropped.iter().min().copied();
                first.is_some()
                    && self.possible_adds(&last, fence.max(first), at.0).next().is_some()
            }
        };
        let found = (!explained).then(|| {
            let of = |by: Option<usize>| by.map(|by| &operations[by]);
            let shown: Vec<&Operation> = of(last.by).into_iter().chain(of(Some(by))).collect();
            let written = shown.iter().all(|operation| !operation.call.is_read());
            let what = format!(
                "{} had {:?} at {} and {:?} at {}, but no write can have changed that in between",
                self.owner, last.holds, last.at.0, holds, at.0,
            );
            Finding::of(if written { "G9" } else { "G8" }, what, &shown)
        });
        if had {
            self.fence = self.fence.max(dropped.into_iter().min());
        }
        self.keep(at, holds, by);
        found
    }

    /// Appends a fact. Of equal facts without a possible change between them, only the first and the last are kept.
    fn keep(&mut self, at: (Revision, Side), holds: BTreeSet<&'a str>, by: usize) {
        self.fence = self.fence.max(self.aborted.take());
        let fact = Fact { at, holds, fence: self.fence, by: Some(by) };
        if let [.., first, last] = self.facts.as_slice() {
            let same = |other: &Fact<'_>| (&other.holds, other.fence) == (&fact.holds, fact.fence);
            if same(first) && same(last) && !self.came_back(first, at.0) {
                self.facts.pop();
            }
        }
        self.facts.push(fact);
    }

    /// ADDs with unknown outcome that may have taken effect between a fact and a log position, in spite of the fence.
    fn possible_adds(
        &self,
        from: &Fact<'_>,
        fence: Option<Stamp>,
        to: Revision,
    ) -> impl Iterator<Item = &UnknownWrite> {
        let possible = from.at.0 < to;
        self.unknown_adds
            .iter()
            .filter(move |write| possible && write.after < to && Some(write.stamp) > fence)
    }

    /// DELs and aborts with unknown outcome that may have ended an allocation between a fact and a log position.
    /// Those older than the fence cannot have: the allocation is newer than them.
    fn possible_ends(&self, from: &Fact<'_>, to: Revision) -> impl Iterator<Item = &UnknownWrite> {
        let (possible, fence) = (from.at.0 < to, from.fence);
        self.unknown_ends
            .iter()
            .filter(move |write| possible && write.after < to && Some(write.stamp) >= fence)
    }

    /// Minimum and maximum number of addresses that the owner had just after a log position.
    fn owned(&self, revision: Revision) -> (u64, u64) {
        let next = self.facts.partition_point(|fact| fact.at <= (revision, Side::After));
        let Some(fact) = next.checked_sub(1).and_then(|last| self.facts.get(last)) else {
            return (0, self.slots);
        };
        let size = fact.holds.len() as u64;
        let next = self.facts.get(next);
        let back = next.is_some_and(|next| next.holds == fact.holds);
        let end = next.map_or(revision, |next| next.at.0);
        let left = match size {
            0 => self.possible_adds(fact, fact.fence, revision).next().is_some(),
            _ => self.possible_ends(fact, revision).next().is_some(),
        };
        if !left || (back && !self.came_back(fact, end)) {
            return (size, size);
        }
        let again = size == 0 || self.came_back(fact, revision);
        (0, if again { self.slots.max(size) } else { size })
    }

    /// Whether the owner's addresses may have changed after a fact and changed back by log position `by`.
    fn came_back(&self, fact: &Fact<'_>, by: Revision) -> bool {
        if fact.holds.is_empty() {
            let first = self.possible_adds(fact, fact.fence, by).map(|write| write.stamp).min();
            let last = self.possible_ends(fact, by).map(|write| write.stamp).max();
            return first.is_some() && last >= first;
        }
        let first = self.possible_ends(fact, by).map(|write| write.stamp).min();
        first.is_some() && self.possible_adds(fact, fact.fence.max(first), by).next().is_some()
    }

    /// Number of writes that may have taken effect since the last fact, or still may.
    fn unresolved(&self) -> usize {
        let Some(last) = self.facts.last() else { return 0 };
        if last.holds.is_empty() {
            self.unknown_adds.iter().filter(|write| Some(write.stamp) > self.fence).count()
        } else {
            self.unknown_ends.iter().filter(|write| Some(write.stamp) >= last.fence).count()
        }
    }
}
