//! Which owners certainly have which addresses, by log position.

use std::collections::{BTreeMap, BTreeSet};

use crate::checker::Finding;
use crate::checker::model::pools::Range;
use crate::checker::model::revisions::Acknowledged;
use crate::history::call::{Answer, Call, Revision, Stamp};
use crate::history::listing::Listing;
use crate::history::operation::Operation;
use crate::history::owner::Owner;

/// Addresses that an owner certainly has, from just after one log position to just before another.
#[derive(Debug)]
struct Held<'a> {
    owner: &'a Owner,
    addresses: &'a [String],
    from: Revision,
    /// Unset if no call may have ended it.
    to: Option<Revision>,
    by: &'a Operation,
}

impl Held<'_> {
    /// Whether the owner has them just before a log position.
    fn is_held_before(&self, revision: Revision) -> bool {
        self.from < revision && self.to.is_none_or(|to| revision <= to)
    }

    /// Whether the owner has them just after a log position.
    fn is_held_after(&self, revision: Revision) -> bool {
        self.from <= revision && self.to.is_none_or(|to| revision < to)
    }
}

/// A DEL, an abort, or an ADD of another container of the pod. It may end allocations that are not newer.
#[derive(Clone, Copy, Debug)]
struct End {
    stamp: Stamp,
    /// Its log position, or a lower limit for it.
    position: Revision,
    /// Whether the position is exact.
    exact: bool,
}

impl End {
    /// The position at which it may have ended the allocation of an ADD with that stamp at `from`; unset if it
    /// cannot have.
    fn ending_of(self, stamp: Stamp, from: Revision) -> Option<Revision> {
        let never = self.stamp < stamp || (self.exact && self.position < from);
        (!never).then_some(self.position.max(from))
    }
}

/// All owners of a history.
pub(super) struct Owners<'a> {
    /// Ordered by their start in the log.
    holdings: Vec<Held<'a>>,
    /// Pools that each owner asked for addresses of.
    pools: BTreeMap<&'a Owner, BTreeSet<&'a str>>,
    /// Owners by the pod that their ADDs name.
    pods: BTreeMap<&'a str, BTreeSet<&'a Owner>>,
}

impl<'a> Owners<'a> {
    pub(super) fn of(operations: &'a [Operation], known: &[Acknowledged]) -> Owners<'a> {
        let mut all =
            Owners { holdings: Vec::new(), pools: BTreeMap::new(), pods: BTreeMap::new() };
        let mut ends: BTreeMap<&Owner, Vec<End>> = BTreeMap::new();
        let mut adds: BTreeMap<&str, Vec<(&Owner, End)>> = BTreeMap::new();
        for (by, known) in operations.iter().zip(known).filter(|(by, _)| by.may_count()) {
            let position = by.answer().and_then(Answer::revision);
            let (exact, position) = (position.is_some(), position.unwrap_or(known.revision));
            match &by.call {
                Call::Allocate { owner, slots, pod, stamp, .. } => {
                    let pools = slots.iter().flatten().map(String::as_str);
                    all.pools.entry(owner).or_default().extend(pools);
                    if !pod.is_empty() {
                        all.pods.entry(pod).or_default().insert(owner);
                        let end = End { stamp: *stamp, position, exact };
                        adds.entry(pod).or_default().push((owner, end));
                    }
                }
                Call::Release { owner, stamp } | Call::Abort { owner, stamp } => {
                    ends.entry(owner).or_default().push(End { stamp: *stamp, position, exact });
                }
                _ => {}
            }
        }
        for by in operations {
            let Call::Allocate { owner, pod, stamp, .. } = &by.call else { continue };
            let Some(Answer::Allocate { revision: from, addresses, .. }) = by.answer() else {
                continue;
            };
            let own = ends.get(owner).into_iter().flatten().copied();
            let others = adds.get(pod.as_str()).into_iter().flatten();
            let others = others.filter(|(other, _)| *other != owner).map(|(_, end)| *end);
            let to = own.chain(others).filter_map(|end| end.ending_of(*stamp, *from)).min();
            all.holdings.push(Held { owner, addresses, from: *from, to, by });
        }
        all.holdings.sort_by_key(|holding| holding.from);
        all
    }

    /// Number of owners that named a pod.
    pub(super) fn of_pod(&self, pod: &str) -> usize {
        self.pods.get(pod).map_or(0, BTreeSet::len)
    }

    /// A repeated ADD must return the addresses that its owner already has.
    pub(super) fn repeated(
        &self,
        add: &Operation,
        (revision, addresses, fresh): (Revision, &[String], bool),
    ) -> Vec<Finding> {
        let Call::Allocate { owner, .. } = &add.call else { return Vec::new() };
        let held = |holding: &&Held<'_>| holding.owner == owner && holding.is_held_before(revision);
        let wrong = |holding: &&Held<'_>| fresh || holding.addresses != addresses;
        let Some(holding) = self.started_by(revision).iter().rev().find(held).filter(wrong) else {
            return Vec::new();
        };
        let what = format!(
            "{owner} has had {:?} since {}, but was assigned {addresses:?} at {}",
            holding.addresses, holding.from, revision,
        );
        vec![Finding::of(if fresh { "G7" } else { "G3" }, what, &[holding.by, add])]
    }

    /// A deleted pool must not have any owners.
    pub(super) fn deleted(
        &self,
        delete: &Operation,
        pool: &str,
        revision: Revision,
    ) -> Vec<Finding> {
        let of_pool = |owner: &Owner| {
            self.pools.get(owner).is_some_and(|pools| pools.len() == 1 && pools.contains(pool))
        };
        let held = |holding: &&Held<'_>| holding.is_held_before(revision) && of_pool(holding.owner);
        let Some(holding) = self.started_by(revision).iter().rev().find(held) else {
            return Vec::new();
        };
        let what = format!(
            "pool {pool} was deleted at {}, while {} had {:?} of it",
            revision, holding.owner, holding.addresses,
        );
        vec![Finding::of("G7", what, &[holding.by, delete])]
    }

    /// An owner of an address must be in the listing of its pool, even if the pool was changed. `networks` are all
    /// that the pool may have had.
    pub(super) fn listed(
        &self,
        list: &Operation,
        networks: &[Range],
        revision: Revision,
        listed: &Listing,
    ) -> Vec<Finding> {
        let mut findings = Vec::new();
        let held =
            self.started_by(revision).iter().filter(|holding| holding.is_held_after(revision));
        for holding in held {
            let lost = |address: &&String| {
                !networks.is_empty()
                    && networks.iter().all(|network| network.contains(address))
                    && listed.get(address) != Some(holding.owner)
            };
            let Some(address) = holding.addresses.iter().find(lost) else { continue };
            let what = format!(
                "{} has had {address} since {} and did not release it, but at {} it belongs to {:?}",
                holding.owner,
                holding.from,
                revision,
                listed.get(address),
            );
            findings.push(Finding::of("G7", what, &[holding.by, list]));
        }
        findings
    }

    /// Entries that started at or before a log position.
    fn started_by(&self, revision: Revision) -> &[Held<'a>] {
        let end = self.holdings.partition_point(|holding| holding.from <= revision);
        &self.holdings[..end]
    }
}
