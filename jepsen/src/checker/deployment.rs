//! Checks a deployment: compares the plugin's output with itself and with the cluster's listings.
//!
//! A pod certainly has its address from the end of its ADD to the start of its first DEL. During this time no other
//! pod may have the address (G1), and every listing must show it (G2, or G7 if an earlier listing did). After all pods
//! were deleted and the agents had a minute to clean up, no address may be left (G6). Every call must end in time with
//! a result or an error (G10), and an ADD must return exactly one address (G4). All addresses must be of the pool, and
//! all listed owners must have sent an ADD.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use self::lifetimes::{Lifetime, duplicates, lifetimes, listings_after, plugin};
use super::model::pools;
use super::model::pools::Assignable;
use super::{FINDINGS, Finding, Outcome, Subject, Verdict, counts};
use crate::history::call::{Answer, Call};
use crate::history::event::Nanos;
use crate::history::operation::Operation;
use crate::history::owner::Owner;
use crate::history::{listing, operation};
use crate::workload::deployment::result::result;
use crate::workload::deployment::scale::Scale;

/// Name of the pods' pool, and of their network.
pub const POOL: &str = "pods";
pub mod lifetimes;

/// Start of the message for a call that ended too late or never.
pub const LATE: &str = "after its deadline";
/// Start of the message for a call that printed neither a result nor an error.
pub const NO_OUTPUT: &str = "without a CNI result or error";

/// Maximum number of addresses in a finding.
const MAX_SHOWN: usize = 10;

/// How much later than its time limit a call may end in the history: recording can lag behind.
const TOLERANCE: Duration = Duration::from_secs(30);

/// See the description of the module.
pub fn check(subject: Subject<'_>) -> Verdict {
    let operations = subject.operations;
    let lifetimes = lifetimes(operations);
    let listings = listings(operations);
    let (mut findings, comparisons) = not_listed(&lifetimes, &listings);
    findings.extend(duplicates(&lifetimes).into_iter().map(duplicate));
    findings.extend(lifetimes.iter().filter_map(wrong_count));
    findings.extend(left_over(operations));
    findings.extend(without_result(operations));
    findings.extend(failed_dels(operations));
    findings.extend(too_slow(subject));
    if let Some(range) = pools::stable(operations).get(POOL) {
        findings.extend(lifetimes.iter().filter_map(|lifetime| outside(lifetime, range)));
        findings.extend(listings.iter().filter_map(|listing| listed_outside(listing, range)));
    }
    findings.extend(unknown_owners(operations, &listings));
    findings.truncate(FINDINGS);
    let count = |verb| plugin(operations, verb).count() as u64;
    let counts = counts([
        ("adds", count("ADD")),
        ("dels", count("DEL")),
        ("pods that ran", lifetimes.len() as u64),
        ("listings", listings.len() as u64),
        ("pods in listings", comparisons),
    ]);
    let mut verdict = Verdict::of("deployment", findings, counts);
    if verdict.outcome == Outcome::Valid
        && let Some(why) = unproven(&subject, lifetimes.len(), comparisons)
    {
        verdict.mark_unproven(why);
    }
    verdict
}

/// Why a run without findings does not prove anything; unset if it does.
fn unproven(subject: &Subject<'_>, ran: usize, comparisons: u64) -> Option<&'static str> {
    if ran == 0 {
        return Some("no pod ran");
    }
    if comparisons == 0 {
        return Some("there was no listing while a pod ran");
    }
    if listings_after(subject.operations).is_empty() {
        return Some("there was no listing after the last call");
    }
    let calm = subject.plan.nemesis.is_empty();
    let waves = result(subject.plan, subject.operations).waves;
    let all_ran = waves.iter().all(|wave| wave.running_s.is_some());
    (calm && !all_ran).then_some("not all pods started, although there was no fault")
}

/// A successful listing.
struct Listing<'a> {
    operation: &'a Operation,
    ended: Nanos,
    owners: &'a listing::Listing,
}

fn listings(operations: &[Operation]) -> Vec<Listing<'_>> {
    let listings = operations.iter().filter_map(|operation| {
        let Answer::List { owners, .. } = operation.answer()? else { return None };
        Some(Listing { operation, ended: operation.ended?, owners })
    });
    listings.collect()
}

/// Finds pods whose address a listing does not show as theirs. Also returns how many pods were looked up in
/// listings.
fn not_listed(lifetimes: &[Lifetime<'_>], listings: &[Listing<'_>]) -> (Vec<Finding>, u64) {
    let mut findings = Vec::new();
    let mut comparisons = 0;
    for lifetime in lifetimes {
        let Call::Plugin { owner, .. } = &lifetime.add.call else { continue };
        let within = |listing: &&Listing<'_>| {
            lifetime.from < listing.operation.began && listing.ended < lifetime.until
        };
        let mut confirmed = false;
        for listing in listings.iter().filter(within) {
            comparisons += 1;
            let wrong = |address: &&String| listing.owners.get(address) != Some(owner);
            let Some(address) = lifetime.addresses.iter().find(wrong) else {
                confirmed = true;
                continue;
            };
            let listed = match listing.owners.get(address) {
                None => "as free".to_owned(),
                Some(other) => format!("as belonging to {other}"),
            };
            let guarantee = if confirmed { "G7" } else { "G2" };
            let what = format!(
                "{owner} was assigned {address}, but a listing while it ran shows the address {listed}"
            );
            findings.push(Finding::of(guarantee, what, &[lifetime.add, listing.operation]));
            break;
        }
    }
    (findings, comparisons)
}

fn duplicate((address, one, other): (&str, Lifetime<'_>, Lifetime<'_>)) -> Finding {
    let owner = |lifetime: &Lifetime<'_>| match &lifetime.add.call {
        Call::Plugin { owner, .. } => owner.to_string(),
        _ => String::new(),
    };
    Finding {
        guarantee: "G1".to_owned(),
        what: format!(
            "{address} belonged to {} and to {} at the same time",
            owner(&one),
            owner(&other)
        ),
        operations: vec![one.add.index, other.add.index],
        window: (one.from.max(other.from), one.until.min(other.until)),
    }
}

fn wrong_count(lifetime: &Lifetime<'_>) -> Option<Finding> {
    (lifetime.addresses.len() != 1).then(|| {
        let what = format!("an ADD for one address printed {:?}", lifetime.addresses);
        Finding::of("G4", what, &[lifetime.add])
    })
}

/// Addresses in the final listing.
fn left_over(operations: &[Operation]) -> Option<Finding> {
    let (last, left) = listings_after(operations).pop()?;
    let operation::Outcome::Ok(Answer::List { owners, .. }) = &last.outcome else { return None };
    let named: Vec<String> = owners
        .iter()
        .take(MAX_SHOWN)
        .map(|(address, owner)| format!("{address} of {owner}"))
        .collect();
    (left > 0).then(|| {
        let what =
            format!("{left} addresses of deleted pods are still assigned: {}", named.join(", "));
        Finding::of("G6", what, &[last])
    })
}

fn without_result(operations: &[Operation]) -> impl Iterator<Item = Finding> {
    let calls = ["ADD", "DEL"].into_iter().flat_map(|verb| plugin(operations, verb));
    calls.filter_map(|(operation, owner, _)| match &operation.outcome {
        operation::Outcome::Unknown(why) if why.starts_with(LATE) || why.starts_with(NO_OUTPUT) => {
            let what = format!("a call for {owner} ended {why}");
            Some(Finding::of("G10", what, &[operation]))
        }
        _ => None,
    })
}

/// A DEL must never fail, even without any server: it leaves undelivered releases in the spool.
fn failed_dels(operations: &[Operation]) -> impl Iterator<Item = Finding> {
    plugin(operations, "DEL").filter_map(|(operation, owner, _)| match &operation.outcome {
        operation::Outcome::Unknown(why)
            if ![LATE, NO_OUTPUT, operation::NO_END].iter().any(|start| why.starts_with(start)) =>
        {
            let what = format!("a DEL for {owner} failed: {why}");
            Some(Finding::of("G3", what, &[operation]))
        }
        _ => None,
    })
}

/// Calls that succeeded, but only after their time limit.
fn too_slow(subject: Subject<'_>) -> Vec<Finding> {
    let scale = Scale::of(subject.plan);
    let mut findings = Vec::new();
    for (verb, budget) in [("ADD", scale.add), ("DEL", scale.del)] {
        for (operation, owner, _) in plugin(subject.operations, verb) {
            let Some(ended) = operation.ended else { continue };
            let took = Duration::from_nanos(ended.saturating_sub(operation.began));
            if took > budget + TOLERANCE {
                let what = format!("{verb} for {owner} took {took:?}; the limit is {budget:?}");
                findings.push(Finding::of("G10", what, &[operation]));
            }
        }
    }
    findings
}

/// An ADD printed an address that is not in the pool.
fn outside(lifetime: &Lifetime<'_>, range: &Assignable) -> Option<Finding> {
    let stray = lifetime.addresses.iter().find(|address| !range.contains(address))?;
    let what = format!("an ADD printed {stray}, which is not in the pool");
    Some(Finding::of("pool", what, &[lifetime.add]))
}

fn listed_outside(listing: &Listing<'_>, range: &Assignable) -> Option<Finding> {
    let (stray, owner) = listing.owners.iter().find(|(address, _)| !range.contains(address))?;
    let what = format!("{stray} is listed as belonging to {owner}, but is not in the pool");
    Some(Finding::of("pool", what, &[listing.operation]))
}

/// Listed owners for which no ADD had started. Each owner is reported once.
fn unknown_owners(operations: &[Operation], listings: &[Listing<'_>]) -> Vec<Finding> {
    let mut asked: BTreeMap<&str, Nanos> = BTreeMap::new();
    for (operation, owner, _) in plugin(operations, "ADD") {
        let first = asked.entry(owner).or_insert(operation.began);
        *first = operation.began.min(*first);
    }
    let mut reported: BTreeSet<&Owner> = BTreeSet::new();
    let mut findings = Vec::new();
    for listing in listings {
        for (address, owner) in listing.owners.iter() {
            let known = asked.get(owner.0.as_str()).is_some_and(|began| *began < listing.ended);
            if !known && reported.insert(owner) {
                let what = format!(
                    "{address} is listed as belonging to {owner}, for which there was no ADD"
                );
                findings.push(Finding::of("G2", what, &[listing.operation]));
            }
        }
    }
    findings
}

#[cfg(test)]
mod tests;
