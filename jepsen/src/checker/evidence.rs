//! Checks whether the run could have proven anything: faults must have been in force, and clients served meanwhile.

use std::collections::BTreeMap;

use super::{Subject, Verdict, counts};
use crate::history::operation::{Operation, Outcome as Ended};

/// Minimum percentage of calls that must have been answered.
const MIN_ANSWERED_PERCENT: usize = 10;

/// Checks the run rather than the service.
pub fn check(subject: Subject<'_>) -> Verdict {
    let operations = subject.operations;
    let mut kinds: BTreeMap<&str, bool> = BTreeMap::new();
    for window in subject.windows {
        *kinds.entry(&window.fault.fault).or_default() |= window.fault.in_force;
    }
    let wanted: Vec<&str> = subject.plan.nemesis.iter().map(String::as_str).collect();
    let wanted: Vec<&str> = wanted.into_iter().filter(|name| *name != "none").collect();
    let answered = operations.iter().filter(|operation| is_answered(operation)).count();
    let overlapping = operations.iter().filter(|operation| {
        let ended = operation.ended.unwrap_or(u64::MAX);
        let over = |began, until| operation.began <= until && began <= ended;
        subject.windows.iter().any(|window| over(window.began, window.ended))
    });
    let overlapping = overlapping.count();

    let mut gaps = Vec::new();
    let idle = kinds.iter().filter(|(_, in_force)| !**in_force).map(|(kind, _)| *kind);
    let never = wanted.iter().filter(|name| is_kind(name) && !kinds.contains_key(*name));
    let idle: Vec<&str> = idle.chain(never.copied()).collect();
    if !idle.is_empty() {
        gaps.push(format!("these faults were never in force: {}", idle.join(", ")));
    }
    if !wanted.is_empty() && kinds.is_empty() {
        gaps.push("no fault was injected".to_owned());
    }
    if answered * 100 < operations.len() * MIN_ANSWERED_PERCENT {
        gaps.push(format!("only {answered} of {} calls were answered", operations.len()));
    }
    if !kinds.is_empty() && overlapping == 0 {
        gaps.push("no call was running during a fault".to_owned());
    }
    let counts = counts([
        ("operations", operations.len() as u64),
        ("answered", answered as u64),
        ("during faults", overlapping as u64),
        ("faults", subject.windows.len() as u64),
    ]);
    let mut verdict = Verdict::of("evidence", Vec::new(), counts);
    if !gaps.is_empty() {
        verdict.mark_unproven(gaps.join("; "));
    }
    verdict
}

/// Whether the service decided about a call. Refusals that it decided on count as answers.
fn is_answered(operation: &Operation) -> bool {
    match &operation.outcome {
        Ended::Ok(_) => true,
        Ended::Fail(refused) => refused.decided,
        Ended::Unknown(_) => false,
    }
}

/// Whether a name is a single fault, not a group of faults. Names of groups have no hyphen.
fn is_kind(name: &str) -> bool {
    name.contains('-') || name == "transfer"
}

#[cfg(test)]
mod tests {
    use crate::checker::Outcome;
    use crate::checker::tests::history::{History, add};

    #[test]
    fn a_fault_that_was_never_in_force_leaves_the_outcome_unknown() {
        let mut history =
            History::new().add((0, 5), "a", 1, "10.0.0.1").fault((2, 4), "kill-leader", true);
        assert_eq!(history.check(super::check).outcome, Outcome::Valid);
        history = history.fault((2, 4), "link-slow", false);
        let verdict = history.check(super::check);
        assert_eq!(verdict.outcome, Outcome::Unknown);
        assert!(verdict.note.contains("link-slow"), "{}", verdict.note);
    }

    #[test]
    fn a_requested_fault_that_was_never_injected_leaves_the_outcome_unknown() {
        let mut history = History::new().add((0, 5), "a", 1, "10.0.0.1");
        history.plan.nemesis = vec!["pause-all".to_owned()];
        let verdict = history.check(super::check);
        assert_eq!(verdict.outcome, Outcome::Unknown);
        assert!(verdict.note.contains("pause-all"), "{}", verdict.note);
    }

    #[test]
    fn unanswered_calls_or_calls_without_faults_leave_the_outcome_unknown() {
        let history =
            History::new().add((0, 5), "a", 1, "10.0.0.1").fault((7, 9), "kill-leader", true);
        assert_eq!(history.check(super::check).outcome, Outcome::Unknown);
        let mut history = History::new();
        for turn in 1..20 {
            history = history.unknown(turn, add("a", "p", turn));
        }
        assert_eq!(history.check(super::check).outcome, Outcome::Unknown);
    }
}
