//! Unique (G1), idempotent (G3), atomic (G4), no leak (G6) and no theft (G7) for claims.
//!
//! A claim uses its address from the end of a preparation to the beginning of the next release, with or without a sandbox.

use super::facts::{Facts, Sandbox, end_of};
use crate::checker::{FINDINGS, Finding, Subject, Verdict, counts};
use crate::history::call::{Answer, Call};
use crate::history::event::Nanos;
use crate::history::operation::{Operation, Outcome};
use crate::history::site::{Act, Ipam};

/// Checks every two claims that were prepared at the same time, every survey, and what was left at the end.
pub fn check(subject: Subject<'_>) -> Verdict {
    let (facts, claims) = (Facts::of(subject), prepared(subject));
    let (mut findings, mut repeated, mut surveyed) = (Vec::new(), 0, 0);
    for (position, second) in claims.iter().enumerate() {
        let others = || claims[..position].iter().filter(|first| second.from < first.until);
        repeated += u64::from(others().any(|it| it.owner == second.owner && it.from < second.from));
        findings.extend(others().find_map(|first| conflict(&facts, first, second)));
    }
    for operation in subject.operations {
        if let Some(Answer::Survey { recovering: false, addresses, .. }) = operation.answer() {
            for claim in claims.iter().filter(|claim| must_be_listed(&facts, claim, operation)) {
                surveyed += 1;
                if !addresses.iter().any(|listed| listed == claim.address) {
                    let what = format!(
                        "{} is prepared with {}, but that is free in the cluster",
                        claim.owner, claim.address
                    );
                    findings.push(Finding::of("G7", what, &[claim.start, operation]));
                }
            }
        }
        if let (Call::Site(Act::CleanUp), Outcome::Fail(left)) =
            (&operation.call, &operation.outcome)
        {
            let what = format!(
                "all pods with claims have ended, but these addresses stay: {}",
                left.message
            );
            findings.push(Finding::of("G6", what, &[operation]));
        }
    }
    findings.truncate(FINDINGS);
    let done = |is_it: fn(&Act) -> bool| {
        let answered = subject.operations.iter().filter(|one| one.answer().is_some());
        answered.filter(|one| matches!(&one.call, Call::Site(act) if is_it(act))).count() as u64
    };
    let all = [
        ("killed plugins", done(|act| matches!(act, Act::KillPlugins { .. }))),
        ("killed agents", done(|act| matches!(act, Act::KillAgent { .. }))),
        ("prepared addresses", claims.len() as u64),
        ("repeated ones", repeated),
        ("claims in surveys", surveyed),
    ];
    Verdict::of("claims", findings, counts(all))
}

/// The preparations that succeeded, in the order of their ends.
fn prepared(subject: Subject<'_>) -> Vec<Sandbox<'_>> {
    let mut claims = Vec::new();
    for start in subject.operations {
        let (Call::Site(Act::Prepare { owner }), Some(Answer::Plugin { addresses, .. })) =
            (&start.call, start.answer())
        else {
            continue;
        };
        let is_end = |one: &&Operation| {
            start.began < one.began
                && matches!(&one.call, Call::Site(Act::Unprepare { owner: ended }) if ended == owner)
        };
        let until = subject
            .operations
            .iter()
            .filter(is_end)
            .map(|one| one.began)
            .min()
            .unwrap_or(Nanos::MAX);
        let (plugin, from) = (Ipam::Quorate, end_of(start));
        claims.extend(addresses.iter().map(|address| Sandbox {
            owner,
            plugin,
            address,
            start,
            from,
            until,
            life: None,
        }));
    }
    claims.sort_by_key(|claim| claim.from);
    claims
}

fn conflict(facts: &Facts<'_>, first: &Sandbox<'_>, second: &Sandbox<'_>) -> Option<Finding> {
    let (had, has) = (addresses_of(first), addresses_of(second));
    let guarantee = match first.owner == second.owner {
        false if first.address == second.address && facts.is_protected(first, second.start) => "G1",
        true if has.len() < had.len() => "G4",
        true if has != had && !has_old_volumes(facts, second.start) => "G3",
        _ => return None,
    };
    let what = format!(
        "{} got {}, while {} was prepared with {}",
        second.owner,
        has.join(" and "),
        first.owner,
        had.join(" and ")
    );
    Some(Finding::of(guarantee, what, &[first.start, second.start]))
}

/// All addresses of the same preparation.
fn addresses_of<'a>(claim: &Sandbox<'a>) -> &'a [String] {
    match claim.start.answer() {
        Some(Answer::Plugin { addresses, .. }) => addresses,
        _ => &[],
    }
}

fn must_be_listed(facts: &Facts<'_>, claim: &Sandbox<'_>, survey: &Operation) -> bool {
    claim.from < survey.began
        && end_of(survey) < claim.until
        && !has_old_volumes(facts, survey)
        && !facts.may_forget(claim.owner.network(), survey.began, end_of(survey))
}

/// After old volumes, a prepared claim need not keep its addresses.
fn has_old_volumes(facts: &Facts<'_>, operation: &Operation) -> bool {
    facts.losses_before(end_of(operation)).any(|loss| loss.is_silent)
}
