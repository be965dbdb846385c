//! Checks that reads are linearizable, and that stale reads, which a call must ask for explicitly, show a state that
//! existed (G8).
//!
//! Every answer includes the log position that it shows, so no search is needed:
//!
//! - a call that started after an answer must not show an earlier position than that answer;
//! - a listing must show the owners at its position. `holdings` combines all answers into what is certain for each
//!   owner, and what writes with unknown outcome may have changed;
//! - a pool's counters must match what a listing at the same position would have shown.
//!
//! Consecutive stale reads need not be in order, because a restarted replica may have gone back to an older state.
//!
//! The check assumes that no two owners name the same pod and that networks of pools are equal, nested or disjoint. An
//! acknowledged call was proposed only once (see [`crate::client`]).

use std::collections::{BTreeMap, BTreeSet};

use super::model::pools::{Assignable, Range};
use super::model::revisions::{self, Acknowledged};
use super::{FINDINGS, Finding, Outcome, Subject, Verdict, counts};
use crate::history::call::{Answer, Call, Pool};
use crate::history::operation::Operation;

mod holdings;
#[cfg(test)]
mod tests;

use holdings::Holdings;

const NAME: &str = "reads";

/// Checks all listings and counters of a history.
pub fn check(subject: Subject<'_>) -> Verdict {
    let operations = subject.operations;
    let known = revisions::acknowledged_before(operations);
    let pools = Pools::of(operations);
    let mut findings = out_of_order(operations, &known);
    let mut holdings = Holdings::of(operations, &known, &pools.networks);
    findings.append(&mut holdings.findings);
    findings.extend(wrong_counters(operations, &pools, &holdings));

    let reads = |stale| {
        let one =
            |operation: &&Operation| operation.call.is_read() && operation.call.is_stale() == stale;
        operations.iter().filter(|operation| operation.answer().is_some()).filter(one).count()
            as u64
    };
    let counts = counts([("linearizable-reads", reads(false)), ("stale-reads", reads(true))]);
    let unknown = |operation: &&Operation| {
        operation.may_count() && operation.answer().is_none() && !operation.call.is_read()
    };
    let unknown = operations.iter().filter(unknown).count();
    let more = findings.split_off(findings.len().min(FINDINGS)).len();
    let mut verdict = Verdict::of(NAME, findings, counts);
    if let Some(pool) = pools.undefined {
        verdict.mark_unproven(format!("the history does not show the definition of pool {pool}"));
    } else if verdict.outcome != Outcome::Unknown {
        let open = holdings.unresolved();
        verdict.note = format!(
            "{unknown} writes with unknown outcome, {open} of them unresolved at the end; {more} more findings"
        );
    }
    verdict
}

/// Finds answers with an earlier log position than an answer that was given before their call started.
fn out_of_order(operations: &[Operation], known: &[Acknowledged]) -> Vec<Finding> {
    let late = |(operation, known): (&Operation, &Acknowledged)| {
        let revision = operation.answer()?.revision()?;
        let before = &operations[known.by?];
        // Each write has its own position; reads may share one.
        let fine = match operation.call.is_read() {
            true => operation.call.is_stale() || revision >= known.revision,
            false => revision > known.revision,
        };
        (!fine).then(|| {
            let (name, shown) = (operation.call.name(), known.revision);
            let what = format!(
                "{name} has revision {}, although a {} with revision {shown} was answered before it started",
                revision,
                before.call.name(),
            );
            Finding::of("G8", what, &[before, operation])
        })
    };
    operations.iter().zip(known).filter_map(late).collect()
}

/// Finds counters that do not match the state at their log position.
fn wrong_counters(
    operations: &[Operation],
    pools: &Pools<'_>,
    holdings: &Holdings<'_>,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    for operation in operations {
        let Call::Count { pool, .. } = &operation.call else { continue };
        let Some(Answer::Count { revision, capacity, allocated, cooling }) = operation.answer()
        else {
            continue;
        };
        let Some(network) = pools.networks.get(pool.as_str()).and_then(BTreeSet::first) else {
            continue;
        };
        let mut wrong = |what: String| {
            let what = format!("pool {pool} at {revision}: {what}");
            findings.push(Finding::of("G8", what, &[operation]));
        };
        if let Some((least, most)) = holdings.owned(*network, *revision)
            && !(least..=most).contains(allocated)
        {
            let expected =
                if least == most { format!("{least}") } else { format!("{least} to {most}") };
            wrong(format!(
                "the counters show {allocated} allocated addresses; there were {expected}"
            ));
        }
        if let Some(expected) = pools.capacity(pool).filter(|expected| expected != capacity) {
            wrong(format!("the counters show a capacity of {capacity}; it is {expected}"));
        }
        if *cooling > 0 && pools.no_cool_down {
            wrong(format!(
                "the counters show {cooling} addresses in cool-down, but no pool has a cool-down"
            ));
        }
    }
    findings
}

/// The pools of a history.
struct Pools<'a> {
    /// Networks that a pool may have had, by its name.
    networks: BTreeMap<&'a str, BTreeSet<Range>>,
    /// Capacities that a pool may have had.
    capacities: BTreeMap<&'a str, BTreeSet<u64>>,
    /// Whether no pool has a cool-down.
    no_cool_down: bool,
    /// A pool that appears in an answer, but whose definition is not in the history.
    undefined: Option<&'a str>,
}

impl<'a> Pools<'a> {
    fn of(operations: &'a [Operation]) -> Pools<'a> {
        let mut pools = Pools {
            networks: BTreeMap::new(),
            capacities: BTreeMap::new(),
            no_cool_down: true,
            undefined: None,
        };
        for operation in operations.iter().filter(|operation| operation.may_count()) {
            if let Call::CreatePool { pool } | Call::UpdatePool { pool } = &operation.call {
                pools.define(pool);
            }
        }
        for operation in operations.iter().filter(|operation| operation.answer().is_some()) {
            let named: Vec<&str> = match &operation.call {
                Call::Allocate { slots, .. } => {
                    slots.iter().flatten().map(String::as_str).collect()
                }
                Call::List { pool, .. } | Call::Count { pool, .. } => vec![pool],
                _ => continue,
            };
            let undefined = named.into_iter().find(|name| !pools.networks.contains_key(name));
            pools.undefined = pools.undefined.or(undefined);
        }
        pools
    }

    fn define(&mut self, pool: &'a Pool) {
        self.no_cool_down &= pool.cool_down_ms == 0;
        let Some(network) = Range::of_network(&pool.cidr) else { return };
        self.networks.entry(&pool.name).or_default().insert(network);
        if let Some(assignable) = Assignable::of(pool) {
            self.capacities.entry(&pool.name).or_default().insert(assignable.capacity());
        }
    }

    /// Capacity of a pool, if it never changed.
    fn capacity(&self, pool: &str) -> Option<u64> {
        let capacities = self.capacities.get(pool)?;
        capacities.first().filter(|_| capacities.len() == 1).copied()
    }
}
