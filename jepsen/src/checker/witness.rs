//! Replays the calls in log order: every answer includes its log position. Each answer must follow from those
//! before it, and the log order must agree with real time.
//!
//! Refusals have no log position; `linear` checks them.

use std::collections::BTreeMap;

use super::model::facts::{DecidedCall, Decision, Facts, Id};
use super::model::ledger::{Breach, Ledger};
use super::{FINDINGS, Finding, Subject, Verdict, counts};
use crate::history::call::Revision;
use crate::history::event::Nanos;

/// A decided call with its log position. At the same position, the write sorts before the reads that show it.
struct Placed<'a> {
    revision: Revision,
    read: bool,
    call: &'a DecidedCall,
    /// Latest time at which it can have been decided: the earliest end of this call and all later ones in the log.
    until: Nanos,
}

/// Checks a history by replaying it in log order.
pub fn check(subject: Subject<'_>) -> Verdict {
    let facts = Facts::of(subject.operations, Nanos::MAX);
    let placed = place(&facts);
    let mut findings = duplicate_positions(&placed);
    findings.extend(against_time(&placed));
    findings.extend(replay(&facts, &placed));
    findings.truncate(FINDINGS);
    let of = |read: bool| placed.iter().filter(|placed| placed.read == read).count() as u64;
    let counts =
        counts([("writes", of(false)), ("reads", of(true)), ("unknown outcomes", facts.unknown)]);
    Verdict::of("witness", findings, counts)
}

fn place(facts: &Facts) -> Vec<Placed<'_>> {
    let mut placed: Vec<Placed<'_>> = facts
        .calls
        .iter()
        .filter_map(|call| {
            let read = matches!(call.decision, Decision::List { .. });
            Some(Placed { revision: call.revision?, read, call, until: call.ended })
        })
        .collect();
    placed.sort_by_key(|placed| (placed.revision, placed.read, placed.call.began));
    let mut until = Nanos::MAX;
    for placed in placed.iter_mut().rev() {
        until = until.min(placed.call.ended);
        placed.until = until;
    }
    placed
}

/// Two writes at the same log position: one of them cannot be in the log.
fn duplicate_positions(placed: &[Placed<'_>]) -> Vec<Finding> {
    let writes: Vec<&Placed<'_>> = placed.iter().filter(|placed| !placed.read).collect();
    let pairs = writes.windows(2).filter(|pair| pair[0].revision == pair[1].revision);
    pairs
        .map(|pair| {
            let what =
                format!("two writes were acknowledged with the same revision {}", pair[0].revision);
            finding("G9", what, &[pair[0].call, pair[1].call])
        })
        .collect()
}

/// A call that started after another one ended must come later in the log.
fn against_time(placed: &[Placed<'_>]) -> Vec<Finding> {
    let mut findings = Vec::new();
    // The call that ended first, among those at the same or a later log position.
    let mut first: Option<&Placed<'_>> = None;
    for later in placed.iter().rev() {
        if !later.call.stale
            && let Some(earlier) = first
            && earlier.call.ended < later.call.began
        {
            report_order(&mut findings, earlier, later);
        }
        if first.is_none_or(|first| later.call.ended < first.call.ended) {
            first = Some(later);
        }
    }
    findings
}

fn report_order(findings: &mut Vec<Finding>, earlier: &Placed<'_>, later: &Placed<'_>) {
    let relation = if earlier.revision == later.revision {
        // A read may have the position of the write that it shows, or of another read. A write may not.
        if later.read {
            return;
        }
        "at the same revision as"
    } else {
        "before"
    };
    let what = format!(
        "a call that started after the answer with revision {} is {relation} it in the log, at {}",
        earlier.revision, later.revision
    );
    findings.push(finding("G8", what, &[earlier.call, later.call]));
}

fn replay(facts: &Facts, placed: &[Placed<'_>]) -> Vec<Finding> {
    let mut ledger = Ledger::default();
    let mut latest: BTreeMap<Id, &DecidedCall> = BTreeMap::new();
    let mut findings = Vec::new();
    for Placed { call, until, .. } in placed {
        for Breach { guarantee, what, owners } in ledger.apply(facts, call, *until) {
            let others = owners.iter().filter_map(|owner| latest.get(owner).copied());
            let shown: Vec<&DecidedCall> = others.chain([*call]).collect();
            findings.push(finding(guarantee, what, &shown));
        }
        if let Decision::Allocate { owner, .. } | Decision::End { owner, .. } = &call.decision {
            latest.insert(*owner, call);
        }
    }
    findings
}

fn finding(guarantee: &str, what: String, shown: &[&DecidedCall]) -> Finding {
    let began = shown.iter().map(|call| call.began).min().unwrap_or(0);
    let ended = shown.iter().map(|call| call.ended).max().unwrap_or(0);
    let mut operations: Vec<u64> = shown.iter().map(|call| call.index).collect();
    operations.sort_unstable();
    operations.dedup();
    Finding { guarantee: guarantee.to_owned(), what, operations, window: (began, ended) }
}
