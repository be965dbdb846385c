//! No theft (G7), for a controller: it retires no node that the cluster has answered lately.

use std::collections::BTreeMap;

use super::{FINDINGS, Finding, Subject, Verdict, counts};
use crate::history::call::Call;
use crate::history::event::Nanos;
use crate::history::operation::Operation;
use crate::history::site::{Act, Job};

/// The replicas' `--min-silence-s`.
pub const SILENCE_S: Nanos = 2;

/// Checks every retirement that succeeded.
pub fn check(subject: Subject<'_>) -> Verdict {
    let mut calls = BTreeMap::<&str, Vec<&Operation>>::new();
    let (mut findings, mut retired) = (Vec::new(), 0);
    for operation in subject.operations.iter().filter(|one| one.answer().is_some()) {
        match (&operation.call, operation.ended) {
            (Call::Site(Act::Call { node }), _) => calls.entry(node).or_default().push(operation),
            (Call::Site(Act::Operate { job: Job::RetireDeleted, target }), Some(ended)) => {
                retired += 1;
                let since = ended.saturating_sub(SILENCE_S * 1_000_000_000);
                let mut earlier = calls.get(target.as_str()).into_iter().flatten();
                let recent = earlier.find(|call| {
                    call.began > since && call.ended.is_some_and(|at| at <= operation.began)
                });
                if let Some(call) = recent {
                    let what =
                        format!("a controller retired {target} within {SILENCE_S} s of its call");
                    findings.push(Finding::of("G7", what, &[call, operation]));
                }
            }
            _ => {}
        }
    }
    findings.truncate(FINDINGS);
    Verdict::of("deleted-nodes", findings, counts([("retirements", retired)]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::Outcome::{Invalid, Valid};
    use crate::checker::tests::history::History;
    use crate::history::call::Answer;

    #[test]
    fn a_call_counts_if_it_was_within_the_silence_and_before_the_retirement() {
        for (node, times, expected) in [
            ("a", (4_000, 4_010), Invalid),
            ("a", (2_000, 4_010), Valid),
            ("a", (4_990, 5_005), Valid),
            ("b", (4_000, 4_010), Valid),
        ] {
            let retire = Act::Operate { job: Job::RetireDeleted, target: "a".into() };
            let history = History::new()
                .ok(times, Call::Site(Act::Call { node: node.into() }), Answer::Done)
                .ok((5_000, 5_010), Call::Site(retire), Answer::Done);
            assert_eq!(history.check(check).outcome, expected, "{node} {times:?}");
        }
    }
}
