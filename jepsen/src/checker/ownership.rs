//! Unique owners (G1), from the times of calls alone: an owner certainly has its addresses from the end of its ADD to
//! the start of the first call that may have ended the allocation. These times must not overlap for two owners.

use std::collections::BTreeMap;

use super::{FINDINGS, Finding, Subject, Verdict, counts};
use crate::history::call::{Answer, Call, Stamp};
use crate::history::event::Nanos;
use crate::history::operation::{Operation, Outcome};
use crate::history::owner::Owner;

/// A period in which an owner certainly had an address.
#[derive(Clone, Debug)]
pub(super) struct Interval<'a> {
    pub(super) owner: &'a Owner,
    /// Index of the ADD.
    pub(super) operation: u64,
    pub(super) from: Nanos,
    /// `Nanos::MAX` if no call may have ended it.
    pub(super) to: Nanos,
}

/// Checks that no address had two owners at the same time.
pub fn check(subject: Subject<'_>) -> Verdict {
    let owned = intervals(subject.operations);
    let mut findings = Vec::new();
    let mut count = 0;
    for (address, intervals) in &owned {
        count += intervals.len() as u64;
        findings.extend(overlaps(address, intervals));
    }
    findings.truncate(FINDINGS);
    let counts = counts([("intervals", count), ("addresses", owned.len() as u64)]);
    Verdict::of("ownership", findings, counts)
}

fn overlaps(address: &str, intervals: &[Interval<'_>]) -> Vec<Finding> {
    let mut findings = Vec::new();
    // The longest-lasting interval so far, and the longest one of any other owner: one of the two always belongs to
    // a different owner than the next interval.
    let mut longest: Vec<&Interval<'_>> = Vec::new();
    for interval in intervals {
        let other = longest.iter().find(|other| !other.owner.is_one_with(interval.owner));
        if let Some(other) = other.filter(|other| interval.from < other.to) {
            let what = format!(
                "{address} belonged to {} and to {} at the same time",
                other.owner, interval.owner
            );
            findings.push(Finding {
                guarantee: "G1".to_owned(),
                what,
                operations: vec![other.operation, interval.operation],
                window: (interval.from, interval.to.min(other.to)),
            });
        }
        longest.push(interval);
        longest.sort_by_key(|interval| std::cmp::Reverse(interval.to));
        let first = longest[0].owner;
        let second = longest.iter().position(|interval| !interval.owner.is_one_with(first));
        longest = std::iter::once(longest[0]).chain(second.map(|at| longest[at])).collect();
    }
    findings
}

/// Periods of certain ownership by address, ordered by their start.
pub(super) fn intervals(operations: &[Operation]) -> BTreeMap<&str, Vec<Interval<'_>>> {
    let ends = Ends::of(operations);
    let mut owned: BTreeMap<&str, Vec<Interval<'_>>> = BTreeMap::new();
    for operation in operations {
        let Call::Allocate { owner, stamp, pod, .. } = &operation.call else { continue };
        let Outcome::Ok(Answer::Allocate { addresses, .. }) = &operation.outcome else { continue };
        let Some(from) = operation.ended else { continue };
        let to = ends.first_after(operation.began, owner, *stamp, pod);
        if to <= from {
            continue;
        }
        for address in addresses {
            let interval = Interval { owner, operation: operation.index, from, to };
            owned.entry(address).or_default().push(interval);
        }
    }
    for intervals in owned.values_mut() {
        intervals.sort_by_key(|interval| interval.from);
    }
    owned
}

/// Calls that may have ended an allocation.
struct Ends<'a> {
    by_owner: BTreeMap<&'a Owner, Vec<&'a Operation>>,
    /// ADDs by pod interface.
    by_pod: BTreeMap<[&'a str; 4], Vec<&'a Operation>>,
}

impl<'a> Ends<'a> {
    fn of(operations: &'a [Operation]) -> Ends<'a> {
        let mut ends = Ends { by_owner: BTreeMap::new(), by_pod: BTreeMap::new() };
        for operation in operations.iter().filter(|operation| operation.may_count()) {
            match &operation.call {
                Call::Release { owner, .. } | Call::Abort { owner, .. } => {
                    ends.by_owner.entry(owner).or_default().push(operation);
                }
                Call::Allocate { owner, pod, .. } if !pod.is_empty() => {
                    ends.by_pod.entry(pod_interface(owner, pod)).or_default().push(operation);
                }
                _other => {}
            }
        }
        ends
    }

    /// Start of the first call that may have ended the allocation of an ADD. Calls that were over before the ADD began
    /// do not count.
    fn first_after(&self, began: Nanos, owner: &'a Owner, stamp: Stamp, pod: &'a str) -> Nanos {
        let of_owner = self.by_owner.get(owner).into_iter().flatten();
        let of_pod = self.by_pod.get(&pod_interface(owner, pod)).into_iter().flatten();
        of_owner
            .chain(of_pod)
            .filter(|end| end.ended.is_none_or(|ended| ended > began))
            .filter(|end| match &end.call {
                Call::Release { stamp: end, .. } => stamp <= *end,
                Call::Abort { stamp: end, .. } => stamp == *end,
                Call::Allocate { owner: taker, stamp: end, .. } => taker != owner && stamp < *end,
                _other => false,
            })
            .map(|end| end.began)
            .min()
            .unwrap_or(Nanos::MAX)
    }
}

/// Key of a pod interface. A newer container inherits the addresses of older ones with the same key.
fn pod_interface<'a>(owner: &'a Owner, pod: &'a str) -> [&'a str; 4] {
    [owner.node(), owner.network(), owner.ifname(), pod]
}
