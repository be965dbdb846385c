//! Compares the final listings with what was acknowledged (G2, G6, G9). They must contain every allocation that was
//! acknowledged and not released, and nothing else. For calls with unknown outcome, they show whether the call took
//! effect. A pool that was created must exist until it is deleted.

use std::collections::{BTreeMap, BTreeSet};

use super::model::facts::final_listings;
use super::{FINDINGS, Finding, Subject, Verdict, counts};
use crate::history::call::{Answer, Call, Revision, Stamp};
use crate::history::operation::{Operation, Outcome as Ended};
use crate::history::owner::Owner;

/// Maximum number of calls with unknown outcome that the note lists.
const LISTED_IN_NOTE: usize = 100;

/// Compares acknowledged calls with the final listings.
pub fn check(subject: Subject<'_>) -> Verdict {
    let listed = Listed::of(subject.operations);
    let accounts = accounts(subject.operations);
    let (mut findings, mut held, mut released, mut uncertain) = (Vec::new(), 0, 0, 0);
    for (owner, account) in &accounts {
        if !account.pools.iter().all(|pool| listed.pools.contains(pool)) {
            continue;
        }
        match account.state() {
            State::Held(add) => {
                held += 1;
                findings.extend(missing(owner, add, &listed));
            }
            State::Released => {
                released += 1;
                findings.extend(still_listed(owner, account, &listed));
            }
            State::Uncertain => uncertain += 1,
        }
        findings.extend(wrong_count(owner, account, &listed));
    }
    findings.extend(listed.owners.keys().filter(|owner| !accounts.contains_key(*owner)).map(
        |owner| {
            let what = format!("{owner} is in the final listing but never sent an ADD");
            finding("G2", what, &[], &listed)
        },
    ));
    findings.extend(lost_pools(subject.operations));
    findings.truncate(FINDINGS);
    let unknown: Vec<(&Operation, bool)> = subject
        .operations
        .iter()
        .filter(|operation| matches!(operation.outcome, Ended::Unknown(_)))
        .filter_map(|operation| Some((operation, took_effect(operation, &accounts, &listed)?)))
        .collect();
    let effective = unknown.iter().filter(|(_, took_effect)| *took_effect).count() as u64;
    let counts = counts([
        ("listed", listed.owners.len() as u64),
        ("held", held),
        ("released", released),
        ("uncertain", uncertain),
        ("unknown that took effect", effective),
        ("unknown without effect", unknown.len() as u64 - effective),
    ]);
    let mut verdict = Verdict::of("accounting", findings, counts);
    verdict.note = explain(&unknown);
    let unlisted: Vec<&str> = existing_pools(subject.operations)
        .into_keys()
        .filter(|pool| !listed.pools.contains(pool))
        .collect();
    if listed.pools.is_empty() || !unlisted.is_empty() {
        verdict.mark_unproven(format!(
            "these pools were not listed after the last write: {unlisted:?}"
        ));
    }
    verdict
}

/// Contents of the final listings.
#[derive(Default)]
struct Listed<'a> {
    pools: BTreeSet<&'a str>,
    owners: BTreeMap<&'a Owner, BTreeSet<&'a str>>,
    operations: Vec<&'a Operation>,
    /// Log positions of the listings.
    revisions: BTreeSet<Revision>,
}

impl<'a> Listed<'a> {
    fn of(operations: &'a [Operation]) -> Listed<'a> {
        let mut listed = Listed::default();
        for (pool, operation) in final_listings(operations) {
            let Some(Answer::List { revision, owners }) = operation.answer() else { continue };
            listed.pools.insert(pool);
            listed.operations.push(operation);
            listed.revisions.insert(*revision);
            for (address, owner) in owners.iter() {
                listed.owners.entry(owner).or_default().insert(address);
            }
        }
        listed
    }
}

/// Calls that affect an owner. Refused calls are left out.
#[derive(Default)]
struct Account<'a> {
    pools: BTreeSet<&'a str>,
    /// ADDs that succeeded or may have.
    adds: Vec<(Stamp, &'a Operation)>,
    /// DELs that succeeded or may have.
    releases: Vec<(Stamp, &'a Operation)>,
    /// Aborts that succeeded or may have.
    aborts: Vec<(Stamp, &'a Operation)>,
    /// Stamps of ADDs of other containers of its pod interface.
    takers: Vec<Stamp>,
}

/// What must be true of an owner at the end.
enum State<'a> {
    /// It has the addresses that this ADD returned.
    Held(&'a Operation),
    /// It has no addresses.
    Released,
    /// Depends on calls with unknown outcome.
    Uncertain,
}

impl<'a> Account<'a> {
    fn state(&self) -> State<'a> {
        let survives = |stamp: Stamp| {
            self.releases.iter().all(|(end, _)| *end < stamp)
                && self.aborts.iter().all(|(end, _)| *end != stamp)
                && self.takers.iter().all(|taker| *taker <= stamp)
        };
        let acknowledged = self.adds.iter().filter(|(_, add)| matches!(add.outcome, Ended::Ok(_)));
        let lasting = acknowledged.filter(|(stamp, _)| survives(*stamp));
        if let Some((_, add)) = lasting.max_by_key(|(stamp, _)| *stamp) {
            return State::Held(add);
        }
        let done = |(_, end): &&(Stamp, &Operation)| matches!(end.outcome, Ended::Ok(_));
        let released = self.releases.iter().filter(done).map(|(stamp, _)| *stamp).max();
        let behind = |stamp: Stamp| released.is_some_and(|released| stamp <= released);
        let one = self.adds.iter().all(|(stamp, _)| *stamp == self.adds[0].0);
        let aborted = |stamp: Stamp| self.aborts.iter().filter(done).any(|(end, _)| *end == stamp);
        if self.adds.iter().all(|(stamp, _)| behind(*stamp) || (one && aborted(*stamp))) {
            return State::Released;
        }
        State::Uncertain
    }
}

fn accounts(operations: &[Operation]) -> BTreeMap<&Owner, Account<'_>> {
    let mut accounts: BTreeMap<&Owner, Account<'_>> = BTreeMap::new();
    let mut sandboxes: BTreeMap<[&str; 4], Vec<(&Owner, Stamp)>> = BTreeMap::new();
    for operation in operations.iter().filter(|operation| operation.may_count()) {
        match &operation.call {
            Call::Allocate { owner, slots, stamp, pod, .. } => {
                let account = accounts.entry(owner).or_default();
                account.adds.push((*stamp, operation));
                account.pools.extend(slots.iter().flatten().map(String::as_str));
                if !pod.is_empty() {
                    let key = [owner.node(), owner.network(), owner.ifname(), pod.as_str()];
                    sandboxes.entry(key).or_default().push((owner, *stamp));
                }
            }
            Call::Release { owner, stamp } => {
                accounts.entry(owner).or_default().releases.push((*stamp, operation));
            }
            Call::Abort { owner, stamp } => {
                accounts.entry(owner).or_default().aborts.push((*stamp, operation));
            }
            _other => {}
        }
    }
    for sandboxes in sandboxes.values() {
        for (owner, _) in sandboxes {
            let takers = sandboxes.iter().filter(|(taker, _)| taker != owner);
            let takers = takers.map(|(_, stamp)| *stamp);
            if let Some(account) = accounts.get_mut(owner) {
                account.takers.extend(takers);
            }
        }
    }
    accounts
}

/// An acknowledged allocation that was not released is missing in the listings.
fn missing(owner: &Owner, add: &Operation, listed: &Listed<'_>) -> Option<Finding> {
    let Ended::Ok(Answer::Allocate { addresses, .. }) = &add.outcome else { return None };
    let there = listed.owners.get(owner);
    let missing: Vec<&str> = addresses
        .iter()
        .map(String::as_str)
        .filter(|address| !there.is_some_and(|there| there.contains(address)))
        .collect();
    (!missing.is_empty()).then(|| {
        let what = format!(
            "{owner} was assigned {} and did not release it, but is not listed with it",
            missing.join(", ")
        );
        finding("G9", what, &[add], listed)
    })
}

/// A listed owner must have exactly one address per requested slot (G4).
fn wrong_count(owner: &Owner, account: &Account<'_>, listed: &Listed<'_>) -> Option<Finding> {
    let there = listed.owners.get(owner)?;
    let ends = account.releases.iter().chain(&account.aborts);
    let mut calls = account.adds.iter().chain(ends).map(|(_, call)| call);
    // A call with unknown outcome may have taken effect between two listings.
    if listed.revisions.len() > 1 && calls.any(|call| matches!(call.outcome, Ended::Unknown(_))) {
        return None;
    }
    let slots = |(_, add): &(Stamp, &Operation)| match &add.call {
        Call::Allocate { slots, .. } => slots.len(),
        _other => 0,
    };
    let asked: BTreeSet<usize> = account.adds.iter().map(slots).collect();
    (!asked.is_empty() && !asked.contains(&there.len())).then(|| {
        let what = format!("{owner} asked for {asked:?} addresses and is listed with {there:?}");
        let adds: Vec<&Operation> = account.adds.iter().map(|(_, add)| *add).collect();
        finding("G4", what, &adds, listed)
    })
}

/// Pools that exist at the end, with the operation that created them.
fn existing_pools(operations: &[Operation]) -> BTreeMap<&str, &Operation> {
    let mut made: BTreeMap<&str, &Operation> = BTreeMap::new();
    for operation in operations {
        match (&operation.call, &operation.outcome) {
            (Call::CreatePool { pool }, Ended::Ok(_)) => {
                made.insert(&pool.name, operation);
            }
            (Call::DeletePool { pool }, Ended::Ok(_) | Ended::Unknown(_)) => {
                made.remove(pool.as_str());
            }
            _other => {}
        }
    }
    made
}

/// Pools that were created and later reported as not found. Such a pool cannot be listed, so its lost allocations
/// would go unnoticed otherwise.
fn lost_pools(operations: &[Operation]) -> Vec<Finding> {
    let mut made = existing_pools(operations);
    let mut findings = Vec::new();
    for operation in operations {
        let Ended::Fail(refused) = &operation.outcome else { continue };
        let (true, "POOL_NOT_FOUND") = (refused.decided, refused.reason.as_str()) else { continue };
        let named: Vec<&str> = match &operation.call {
            Call::List { pool, read } | Call::Count { pool, read } if !read.stale => vec![pool],
            Call::Allocate { slots, .. } => slots.iter().flatten().map(String::as_str).collect(),
            _other => continue,
        };
        let [pool] = named[..] else { continue };
        let before = |made: &&&Operation| made.ended.is_some_and(|ended| ended < operation.began);
        let Some(making) = made.get(pool).filter(before).copied() else { continue };
        made.remove(pool);
        let what =
            format!("pool {pool} was created and not deleted, but a later call did not find it");
        findings.push(Finding::of("G9", what, &[making, operation]));
    }
    findings
}

/// An owner without an allocation is still listed.
fn still_listed(owner: &Owner, account: &Account<'_>, listed: &Listed<'_>) -> Option<Finding> {
    let there: Vec<&str> = listed.owners.get(owner)?.iter().copied().collect();
    let ends = account.releases.iter().chain(&account.aborts);
    let (guarantee, why) = match account.adds.is_empty() {
        true => ("G2", "was never assigned any"),
        false => ("G6", "has released all of them"),
    };
    let what = format!("{owner} is listed with {} but {why}", there.join(", "));
    let shown: Vec<&Operation> = ends.map(|(_, end)| *end).collect();
    Some(finding(guarantee, what, &shown, listed))
}

fn finding(guarantee: &str, what: String, shown: &[&Operation], listed: &Listed<'_>) -> Finding {
    let all: Vec<&Operation> = shown.iter().copied().chain(listed.operations.clone()).collect();
    Finding::of(guarantee, what, &all)
}

/// Whether the final state of the owner looks as if the call took effect. Unset for calls without an owner.
fn took_effect(
    operation: &Operation,
    accounts: &BTreeMap<&Owner, Account<'_>>,
    listed: &Listed<'_>,
) -> Option<bool> {
    match &operation.call {
        Call::Allocate { owner, stamp, .. } => {
            let newest = accounts.get(owner)?.adds.iter().map(|(stamp, _)| *stamp).max();
            Some(listed.owners.contains_key(owner) && newest == Some(*stamp))
        }
        Call::Release { owner, .. } | Call::Abort { owner, .. } => {
            Some(!listed.owners.contains_key(owner))
        }
        _other => None,
    }
}

fn explain(unknown: &[(&Operation, bool)]) -> String {
    let line = |(operation, took_effect): &(&Operation, bool)| {
        let owner = operation.call.owner().map_or("", |owner| &owner.0);
        let effect = if *took_effect { "took effect" } else { "had no effect" };
        format!("{} {} of {owner}: {effect}", operation.index, operation.call.name())
    };
    let mut lines: Vec<String> = unknown.iter().take(LISTED_IN_NOTE).map(line).collect();
    if unknown.len() > LISTED_IN_NOTE {
        lines.push(format!("and {} more", unknown.len() - LISTED_IN_NOTE));
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use crate::checker::Outcome;
    use crate::checker::tests::history::*;

    #[test]
    fn held_addresses_must_be_listed_and_unknown_outcomes_are_explained() {
        let history = History::new()
            .add((0, 1), "a", 1, "10.0.0.1")
            .add((0, 1), "b", 1, "10.0.0.2")
            .del((2, 3), "b", 2, &["10.0.0.2"])
            .unknown(4, add("c", "p", 3))
            .unknown(4, add("d", "p", 3))
            .list((9, 10), &[("10.0.0.1", "a"), ("10.0.0.3", "d")]);
        let verdict = history.check(super::check);
        assert_eq!(verdict.outcome, Outcome::Valid, "{verdict:?}");
        assert_eq!(verdict.counts["unknown that took effect"], 1);
        assert_eq!(verdict.counts["unknown without effect"], 1);
    }

    #[test]
    fn an_acknowledged_allocation_missing_at_the_end_breaks_g9() {
        let history = History::new().add((0, 1), "a", 1, "10.0.0.1").list((9, 10), &[]);
        assert_eq!(history.guarantees(super::check), ["G9"]);
    }

    #[test]
    fn an_acknowledged_pool_that_is_not_found_later_breaks_g9() {
        let history = History::new()
            .add((1, 2), "a", 1, "10.0.0.1")
            .fail((3, 4), add("b", "p", 1), "POOL_NOT_FOUND")
            .fail((5, 6), add("c", "p", 1), "POOL_NOT_FOUND");
        let verdict = history.check(super::check);
        assert_eq!(verdict.outcome, Outcome::Invalid);
        let [finding] = &verdict.findings[..] else { panic!("{verdict:?}") };
        assert_eq!((finding.guarantee.as_str(), &finding.operations[..]), ("G9", &[0, 2][..]));
    }

    #[test]
    fn a_released_allocation_that_is_still_listed_breaks_g6() {
        let history = History::new()
            .add((0, 1), "a", 1, "10.0.0.1")
            .del((2, 3), "a", 2, &["10.0.0.1"])
            .list((9, 10), &[("10.0.0.1", "a")]);
        assert_eq!(history.guarantees(super::check), ["G6"]);
    }

    #[test]
    fn a_listed_owner_that_never_asked_breaks_g2() {
        let history = History::new()
            .add((0, 1), "a", 1, "10.0.0.1")
            .list((9, 10), &[("10.0.0.1", "a"), ("10.0.0.2", "z")]);
        assert_eq!(history.guarantees(super::check), ["G2"]);
    }

    #[test]
    fn an_owner_with_too_many_addresses_breaks_g4() {
        let history = History::new()
            .add((0, 1), "a", 1, "10.0.0.1")
            .list((9, 10), &[("10.0.0.1", "a"), ("10.0.0.2", "a")]);
        assert_eq!(history.guarantees(super::check), ["G4"]);
    }

    #[test]
    fn an_unknown_add_that_took_effect_in_part_breaks_g4() {
        let history = History::new()
            .unknown(1, add_for("a", "", &[&["p"], &["p"]], &[], 1))
            .list((9, 10), &[("10.0.0.1", "a")]);
        assert_eq!(history.guarantees(super::check), ["G4"]);
    }

    #[test]
    fn a_pool_without_a_final_listing_leaves_the_outcome_unknown() {
        let history = History::new()
            .create((0, 0), 9, pool("q", ""))
            .add((0, 1), "a", 1, "10.0.0.1")
            .list((9, 10), &[("10.0.0.1", "a")]);
        assert_eq!(history.check(super::check).outcome, Outcome::Unknown);
    }

    #[test]
    fn without_a_final_listing_the_outcome_is_unknown() {
        let history = History::new().list((0, 1), &[]).add((2, 3), "a", 1, "10.0.0.1");
        assert_eq!(history.check(super::check).outcome, Outcome::Unknown);
    }
}
