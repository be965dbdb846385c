//! Checks each answer on its own: an ADD must return what was requested, from the requested pools, and a refusal must
//! have a cause.
//!
//! Calls with unknown outcome count as successful if that explains an answer. Only answers that nothing in the history
//! can explain are reported.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::model::pools;
use super::model::pools::Assignable;
use super::{FENCES_MERGE_AFTER, FINDINGS, Finding, Subject, Verdict, counts};
use crate::history::call::{Answer, Call, Revision, Stamp};
use crate::history::event::Nanos;
use crate::history::operation::{Operation, Outcome as Ended};
use crate::history::owner::Owner;

mod free_addresses;
#[cfg(test)]
mod tests;

/// Checks ADDs, refusals of ADDs, and listings.
pub fn check(subject: Subject<'_>) -> Verdict {
    let requests = Requests::of(subject.operations);
    let (mut findings, mut assigned, mut refused, mut listed) = (Vec::new(), 0, 0, 0);
    let mut unchecked: BTreeSet<&str> = BTreeSet::new();
    for operation in subject.operations {
        match (&operation.call, &operation.outcome) {
            (Call::Allocate { .. }, Ended::Ok(Answer::Allocate { .. })) => {
                assigned += 1;
                findings.extend(requests.check_add(operation));
            }
            (Call::Allocate { .. }, Ended::Fail(why)) if why.decided => {
                refused += 1;
                match requests.check_refusal(operation, &why.reason) {
                    Refusal::Explained => {}
                    Refusal::Unexplained(guarantee, what) => {
                        findings.push(Finding::of(guarantee, what, &[operation]));
                    }
                    Refusal::Unknown => {
                        unchecked.insert(&why.reason);
                    }
                }
            }
            (Call::List { .. }, Ended::Ok(Answer::List { .. })) => {
                listed += 1;
                findings.extend(requests.check_listing(operation));
            }
            _other => {}
        }
    }
    findings.extend(free_addresses::refused_while_free(subject, &requests.ranges));
    findings.truncate(FINDINGS);
    let counts = counts([("ADDs", assigned), ("refusals", refused), ("listings", listed)]);
    let mut verdict = Verdict::of("answers", findings, counts);
    if !unchecked.is_empty() {
        verdict.mark_unproven(format!(
            "ADDs were refused for reasons that no checker knows: {unchecked:?}"
        ));
    }
    verdict
}

/// Result of checking a refusal.
enum Refusal {
    /// Something in the history can have caused it.
    Explained,
    /// Nothing can have caused it: the broken guarantee and a description.
    Unexplained(&'static str, String),
    /// No checker knows this reason.
    Unknown,
}

/// The calls of a history, grouped for lookup.
struct Requests<'a> {
    ranges: BTreeMap<String, Assignable>,
    /// ADDs that succeeded or may have.
    adds: BTreeMap<&'a Owner, Vec<&'a Operation>>,
    /// DELs and aborts that succeeded or may have.
    ends: BTreeMap<&'a Owner, Vec<&'a Operation>>,
    /// ADDs that succeeded or may have, by node and pod.
    pods: BTreeMap<(&'a str, &'a str), Vec<&'a Operation>>,
    /// When each node first used an epoch.
    epochs: BTreeMap<&'a str, BTreeMap<u64, Nanos>>,
    /// When addresses may first have been reserved for a pod, by its name.
    reserved: BTreeMap<&'a str, Nanos>,
}

impl<'a> Requests<'a> {
    fn of(operations: &'a [Operation]) -> Requests<'a> {
        let mut requests = Requests {
            ranges: pools::stable(operations),
            adds: BTreeMap::new(),
            ends: BTreeMap::new(),
            pods: BTreeMap::new(),
            epochs: BTreeMap::new(),
            reserved: BTreeMap::new(),
        };
        for operation in operations {
            if let Call::Reserve { identity, .. } = &operation.call
                && let Some((_, pod)) = identity.split_once('/').filter(|_| operation.may_count())
            {
                requests.reserved.entry(pod).or_insert(operation.began);
            }
            let Some((owner, stamp)) = operation.call.owner().zip(operation.call.stamp()) else {
                continue;
            };
            let epochs = requests.epochs.entry(owner.node()).or_default();
            epochs.entry(stamp.epoch).or_insert(operation.began);
            if !operation.may_count() {
                continue;
            }
            if let Call::Allocate { pod, .. } = &operation.call {
                requests.adds.entry(owner).or_default().push(operation);
                if !pod.is_empty() {
                    requests.pods.entry((owner.node(), pod)).or_default().push(operation);
                }
            } else {
                requests.ends.entry(owner).or_default().push(operation);
            }
        }
        requests
    }

    /// Checks the addresses that an ADD returned.
    fn check_add(&self, operation: &Operation) -> Vec<Finding> {
        let (
            Call::Allocate { owner, slots, requested, pod, .. },
            Ended::Ok(Answer::Allocate { addresses, fresh, .. }),
        ) = (&operation.call, &operation.outcome)
        else {
            return Vec::new();
        };
        let mut findings = Vec::new();
        if addresses.len() != slots.len() {
            let what = format!(
                "{owner} asked for {} addresses and was assigned {addresses:?}",
                slots.len()
            );
            findings.push(Finding::of("G4", what, &[operation]));
        }
        for (slot, address) in slots.iter().zip(addresses) {
            if !self.may_be_in(slot, address) {
                let what =
                    format!("{address} was assigned for {slot:?}, but is in none of these pools");
                findings.push(Finding::of("pool", what, &[operation]));
            }
        }
        // Existing allocations, also those inherited from another sandbox, keep their addresses.
        let must_match = *fresh && pod.is_empty();
        let parsed = |text: &String| text.parse::<IpAddr>().ok();
        let got: Vec<Option<IpAddr>> = addresses.iter().map(parsed).collect();
        if must_match && !requested.iter().all(|address| got.contains(&parsed(address))) {
            let what = format!("{owner} asked for {requested:?} and was assigned {addresses:?}");
            findings.push(Finding::of("requested", what, &[operation]));
        }
        findings
    }

    /// Whether an address may be in one of these pools. A pool with unknown range may contain any address.
    fn may_be_in(&self, pools: &[String], address: &str) -> bool {
        let Ok(address) = address.parse() else { return false };
        pools
            .iter()
            .any(|pool| self.ranges.get(pool).is_none_or(|range| range.contains_ip(address)))
    }

    /// Checks that a listing shows only addresses of its pool, and only owners that sent an ADD.
    fn check_listing(&self, operation: &Operation) -> Vec<Finding> {
        let (Call::List { pool, .. }, Ended::Ok(Answer::List { owners, .. })) =
            (&operation.call, &operation.outcome)
        else {
            return Vec::new();
        };
        let ended = operation.ended.unwrap_or(Nanos::MAX);
        let mut findings = Vec::new();
        for (address, owner) in owners.iter() {
            if !self.may_be_in(std::slice::from_ref(pool), address) {
                let what = format!("{address} is listed in pool {pool}, but is not in its range");
                findings.push(Finding::of("pool", what, &[operation]));
            }
            let mut adds = self.adds.get(owner).into_iter().flatten();
            if !adds.any(|add| add.began < ended) {
                let what =
                    format!("{address} is listed as belonging to {owner}, which never sent an ADD");
                findings.push(Finding::of("G2", what, &[operation]));
            }
        }
        findings
    }

    /// Whether anything in the history can have caused a refusal with this reason.
    fn check_refusal(&self, operation: &Operation, reason: &str) -> Refusal {
        let Call::Allocate { owner, slots, requested, stamp, pod } = &operation.call else {
            return Refusal::Unknown;
        };
        let ended = operation.ended.unwrap_or(Nanos::MAX);
        let (is_explained, guarantee) = match reason {
            // `free_addresses` checks exhausted pools, `accounting` lost ones.
            "POOL_EXHAUSTED" | "POOL_NOT_FOUND" => (true, ""),
            "FENCED" => {
                let ends = self.ends.get(owner).into_iter().flatten();
                let mut ends = ends.filter(|end| end.began < ended);
                let fenced = ends.any(|end| end.call.stamp().is_some_and(|end| *stamp <= end));
                let merged = ended >= FENCES_MERGE_AFTER;
                (fenced || merged || self.has_newer_sandbox(owner, pod, *stamp, ended), "G3")
            }
            "SUPERSEDED" => (self.has_newer_sandbox(owner, pod, *stamp, ended), "G3"),
            "STALE_EPOCH" => {
                let mut newer = self.epochs[owner.node()].range(stamp.epoch + 1..);
                (newer.any(|(_, first)| *first < ended), "G5")
            }
            "ADDRESS_TAKEN" => {
                let taken = requested
                    .iter()
                    .any(|address| self.may_be_taken(address, owner, operation.began, ended));
                // A pod also waits while another one has its reserved address.
                let is_reserved = self.reserved.get(pod.as_str()).is_some_and(|at| *at < ended);
                (taken || is_reserved, "requested")
            }
            "ADDRESS_OUTSIDE_POOLS" => {
                let of_all: Vec<String> = slots.iter().flatten().cloned().collect();
                let known = of_all.iter().all(|pool| self.ranges.contains_key(pool));
                let outside = |address: &String| !self.may_be_in(&of_all, address);
                (!requested.is_empty() && (!known || requested.iter().any(outside)), "requested")
            }
            _other => return Refusal::Unknown,
        };
        if is_explained {
            return Refusal::Explained;
        }
        let asked = if requested.is_empty() { "any address" } else { "a specific address" };
        let what = format!(
            "{owner} asked for {asked} and was refused with {reason}, but nothing in the history can have caused that"
        );
        Refusal::Unexplained(guarantee, what)
    }

    /// Whether another container of the pod with the same or a newer stamp may exist.
    fn has_newer_sandbox(&self, owner: &Owner, pod: &str, stamp: Stamp, ended: Nanos) -> bool {
        let of_pod = self.pods.get(&(owner.node(), pod)).into_iter().flatten();
        of_pod.filter(|add| add.began < ended).any(|add| match &add.call {
            Call::Allocate { owner: other, stamp: newer, .. } => other != owner && stamp <= *newer,
            _other => false,
        })
    }

    /// Whether another owner may have had an address at any time between `began` and `ended`.
    fn may_be_taken(&self, address: &str, owner: &Owner, began: Nanos, ended: Nanos) -> bool {
        let others = self.adds.iter().filter(|(other, _)| **other != owner);
        let others_adds =
            others.flat_map(|(other, adds)| adds.iter().map(move |add| (*other, *add)));
        others_adds.filter(|(_, add)| add.began < ended).any(|(other, add)| {
            let Call::Allocate { slots, .. } = &add.call else { return false };
            match &add.outcome {
                Ended::Ok(Answer::Allocate { revision, addresses, .. }) => {
                    addresses.iter().any(|assigned| assigned == address)
                        && !self.is_freed(address, other, *revision, began)
                }
                _unknown => slots.iter().any(|slot| self.may_be_in(slot, address)),
            }
        })
    }

    /// Whether an address that an owner had at log position `since` was certainly free again at time `by`.
    fn is_freed(&self, address: &str, owner: &Owner, since: Revision, by: Nanos) -> bool {
        let ends = self.ends.get(owner).into_iter().flatten();
        ends.filter(|end| end.ended.is_some_and(|ended| ended < by)).any(|end| match &end.outcome {
            Ended::Ok(
                Answer::Release { revision, addresses } | Answer::Abort { revision, addresses },
            ) => *revision > since && addresses.iter().any(|freed| freed == address),
            _other => false,
        })
    }
}
