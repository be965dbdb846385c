//! Linearizability: searches for an order of all calls that agrees with real time and in which each answer
//! follows from the calls before it.
//!
//! The search is the algorithm of Wing and Gong with Lowe's cache. Calls with unknown outcome are not part of the
//! order, because they would multiply the search. Instead, the ledger considers them wherever an answer cannot be
//! explained without one.

use std::sync::Arc;
use std::time::{Duration, Instant};

use porcupine_rs::{CheckResult, Model, Operation as Step, check_operations_timeout};

use super::model::facts::{DecidedCall, Facts};
use super::model::ledger::Ledger;
use super::{Finding, Outcome, Subject, Verdict, counts};
use crate::history::event::Nanos;

/// Time limit for searching one part of a history. The verdict of a test must not depend on the speed of the machine.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(if cfg!(test) { 500 } else { 20 });

#[derive(Clone, Debug)]
struct Allocation;

/// A decided call, with the history that it is part of.
#[derive(Clone, Debug)]
struct Answered {
    facts: Arc<Facts>,
    call: DecidedCall,
}

impl Model for Allocation {
    type State = Ledger;
    type Op = Answered;
    type Metadata = ();

    fn init() -> Ledger {
        Ledger::default()
    }

    fn step(state: &Ledger, op: &Answered) -> (bool, Ledger) {
        let mut next = state.clone();
        let breaches = next.apply(&op.facts, &op.call, op.call.ended);
        (breaches.is_empty(), next)
    }
}

/// Checks linearizability separately for each set of related pools.
pub fn check(subject: Subject<'_>) -> Verdict {
    let facts = Arc::new(Facts::of(subject.operations, Nanos::MAX));
    let (mut findings, mut gave_up, mut checked) = (Vec::new(), 0, 0);
    let parts = parts(&facts);
    let count = parts.len();
    for part in parts {
        checked += part.len() as u64;
        match search(&part) {
            CheckResult::Ok => {}
            CheckResult::Unknown => gave_up += 1,
            CheckResult::Illegal => findings.push(finding(subject, &part)),
        }
    }
    let counts = counts([
        ("operations", checked),
        ("parts", count as u64),
        ("parts given up", gave_up),
        ("unknown outcomes", facts.unknown),
    ]);
    let mut verdict = Verdict::of("linear", findings, counts);
    if checked == 0 {
        verdict.outcome = Outcome::Unknown;
        "there was nothing to check".clone_into(&mut verdict.note);
    } else if gave_up > 0 {
        verdict.mark_unproven(format!(
            "the search of {gave_up} of {count} parts did not finish within {SEARCH_TIMEOUT:?}"
        ));
    }
    verdict
}

fn parts(facts: &Arc<Facts>) -> Vec<Vec<Step<Allocation>>> {
    let step = |call: &DecidedCall| Step {
        client_id: None,
        call_time: signed(call.began),
        return_time: signed(call.ended),
        op: Answered { facts: Arc::clone(facts), call: call.clone() },
        metadata: None,
    };
    let part = |part: Vec<&DecidedCall>| {
        part.into_iter().filter(|call| !call.stale).map(step).collect::<Vec<_>>()
    };
    facts.parts().into_iter().map(part).filter(|part| !part.is_empty()).collect()
}

fn search(part: &[Step<Allocation>]) -> CheckResult {
    let began = Instant::now();
    let result = check_operations_timeout(part, SEARCH_TIMEOUT);
    // A search that timed out does not prove that there is no order.
    if began.elapsed() >= SEARCH_TIMEOUT { CheckResult::Unknown } else { result }
}

/// Finds the first answer with which no order exists any longer.
fn finding(subject: Subject<'_>, part: &[Step<Allocation>]) -> Finding {
    let mut ends: Vec<Nanos> = part.iter().map(|step| step.op.call.ended).collect();
    ends.sort_unstable();
    let legal = |until: Nanos| {
        let facts = Arc::new(Facts::of(subject.operations, until));
        let indices: Vec<u64> = part.iter().map(|step| step.op.call.index).collect();
        let same = |known: &&Vec<Step<Allocation>>| {
            known.iter().any(|step| indices.contains(&step.op.call.index))
        };
        parts(&facts).iter().filter(same).all(|known| search(known) != CheckResult::Illegal)
    };
    let first = ends.partition_point(|end| legal(*end));
    let at = ends.get(first).or(ends.last()).copied().unwrap_or_default();
    let last = part.iter().map(|step| &step.op.call).filter(|call| call.ended == at);
    let operations: Vec<u64> = last.clone().map(|call| call.index).collect();
    let began = last.map(|call| call.began).min().unwrap_or(at);
    let answers: Vec<String> = subject
        .operations
        .iter()
        .filter(|operation| operations.contains(&operation.index))
        .map(|operation| format!("{:?} -> {:?}", operation.call, operation.outcome))
        .collect();
    Finding {
        guarantee: "G8".to_owned(),
        what: format!("no order of the calls up to here explains {}", answers.join("; ")),
        operations,
        window: (began, at),
    }
}

fn signed(time: Nanos) -> i64 {
    i64::try_from(time).unwrap_or(i64::MAX)
}
