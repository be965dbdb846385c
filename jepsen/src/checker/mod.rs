//! Checkers of histories. They know the guarantees of the service but not its implementation: no type of the
//! state machine, the storage or the protocol is used here.
//!
//! Each public module is one checker. A workload names those that apply to it.
//!
//! | checks | checkers |
//! | --- | --- |
//! | every run | [`listings`], [`evidence`] |
//! | ADDs, DELs and aborts | [`answers`], [`ownership`], [`accounting`], [`witness`], [`linear`] |
//! | the subject of the workload of that name | [`exhaust`], [`names`], [`racks`], [`reads`], [`admin`], [`deleted`], [`deployment`], [`takeover`] |
//!
//! `model` has what several checkers derive from a history, and `tests` what only tests use.

pub mod accounting;
pub mod admin;
pub mod answers;
pub mod deleted;
pub mod deployment;
pub mod evidence;
pub mod exhaust;
pub mod linear;
pub mod listings;
pub mod names;
pub mod ownership;
pub mod racks;
pub mod reads;
pub mod takeover;
pub mod witness;

mod model;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::history::event::Nanos;
use crate::history::operation::{Operation, Window};
use crate::plan::Plan;

/// What a checker looks at.
#[derive(Clone, Copy, Debug)]
pub struct Subject<'a> {
    /// The plan of the run.
    pub plan: &'a Plan,
    /// Client calls, ordered by start time.
    pub operations: &'a [Operation],
    /// Injected faults.
    pub windows: &'a [Window],
}

/// The result of one checker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Verdict {
    /// Name of the checker.
    pub checker: String,
    pub outcome: Outcome,
    /// Broken guarantees; empty unless the outcome is `Invalid`.
    pub findings: Vec<Finding>,
    /// Why the outcome is unknown, or other remarks.
    pub note: String,
    /// How many items of each kind were checked. If all are zero, the outcome is unknown.
    pub counts: BTreeMap<String, u64>,
}

/// Result of a check, ordered from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// All checked guarantees hold.
    Valid,
    /// The history proves nothing.
    Unknown,
    /// A guarantee is broken.
    Invalid,
}

/// A broken guarantee.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Finding {
    /// Such as `G1`.
    pub guarantee: String,
    /// What is wrong, with the values.
    pub what: String,
    /// Indices of the operations that prove it.
    pub operations: Vec<u64>,
    /// Start and end of the part of the run to look at.
    pub window: (Nanos, Nanos),
}

/// A function that checks a history.
pub type Checker = fn(Subject<'_>) -> Verdict;

/// Maximum number of findings in a verdict. The first ones usually explain the others.
const FINDINGS: usize = 20;

/// After this time, the service may have merged fences of single owners into one of their node.
const FENCES_MERGE_AFTER: Nanos = 600_000_000_000;

/// When no other address is free, the service reassigns a released one after this time, even if the pool's cool-down
/// is longer.
const MIN_COOL_DOWN: Nanos = 5_000_000_000;

/// Builds the counts of a verdict.
fn counts<const N: usize>(counts: [(&str, u64); N]) -> BTreeMap<String, u64> {
    counts.into_iter().map(|(name, count)| (name.to_owned(), count)).collect()
}

impl Finding {
    /// A finding with the operations that prove it. Its window reaches from their first start to their last end.
    fn of(guarantee: &str, what: String, operations: &[&Operation]) -> Finding {
        let mut indices: Vec<u64> = operations.iter().map(|operation| operation.index).collect();
        indices.sort_unstable();
        indices.dedup();
        let began = operations.iter().map(|operation| operation.began).min().unwrap_or_default();
        let ended = operations.iter().filter_map(|operation| operation.ended).max();
        let window = (began, ended.unwrap_or(began));
        Finding { guarantee: guarantee.to_owned(), what, operations: indices, window }
    }
}

impl Verdict {
    /// `Invalid` if there are findings, `Unknown` if all counts are zero, `Valid` otherwise.
    pub fn of(checker: &str, findings: Vec<Finding>, counts: BTreeMap<String, u64>) -> Verdict {
        let nothing = counts.values().all(|count| *count == 0);
        let (outcome, note) = match (findings.is_empty(), nothing) {
            (false, _) => (Outcome::Invalid, String::new()),
            (true, true) => (Outcome::Unknown, "there was nothing to check".to_owned()),
            (true, false) => (Outcome::Valid, String::new()),
        };
        Verdict { checker: checker.to_owned(), outcome, findings, note, counts }
    }

    /// Notes why the history proves too little. An invalid verdict stays invalid.
    pub(crate) fn mark_unproven(&mut self, why: impl Into<String>) {
        self.outcome = self.outcome.max(Outcome::Unknown);
        self.note = why.into();
    }
}
