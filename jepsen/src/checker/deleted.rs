//! No theft (G7), for a controller: it retires no node that the cluster has answered lately, and none during a recovery.

use std::collections::BTreeMap;

use super::takeover::facts::{OLD_VOLUMES, RESTORE};
use super::{FINDINGS, Finding, Subject, Verdict, counts};
use crate::history::call::{Answer, Call};
use crate::history::event::Nanos;
use crate::history::operation::Operation;
use crate::history::site::{Act, Job};

/// The replicas' `--min-silence-s`.
pub const SILENCE_S: Nanos = 2;
const SILENCE: Nanos = SILENCE_S * 1_000_000_000;

/// Checks every retirement that succeeded.
pub fn check(subject: Subject<'_>) -> Verdict {
    let mut calls = BTreeMap::<&str, Vec<&Operation>>::new();
    let (mut findings, mut retired, mut surveys) = (Vec::new(), 0, Vec::new());
    for operation in subject.operations.iter().filter(|one| one.answer().is_some()) {
        match (&operation.call, operation.ended) {
            (Call::Site(Act::Call { node }), _) => calls.entry(node).or_default().push(operation),
            (Call::Site(Act::Survey), _) if says_recovering(operation) => surveys.push(operation),
            (Call::Site(Act::Operate { job: Job::RetireDeleted, target }), Some(ended)) => {
                retired += 1;
                let since = ended.saturating_sub(SILENCE);
                let mut earlier = calls.get(target.as_str()).into_iter().flatten();
                let recent = earlier.find(|call| {
                    call.began > since && call.ended.is_some_and(|at| at <= operation.began)
                });
                if let Some(call) = recent {
                    let what =
                        format!("a controller retired {target} within {SILENCE_S} s of its call");
                    findings.push(Finding::of("G7", what, &[call, operation]));
                }
                let survey = surveys.iter().rfind(|it| it.ended <= Some(operation.began));
                if let Some(survey) = survey.filter(|it| still_recovers(subject, it, ended)) {
                    let what = format!("a controller retired {target} during a recovery");
                    findings.push(Finding::of("G7", what, &[survey, operation]));
                }
            }
            _ => {}
        }
    }
    findings.truncate(FINDINGS);
    let counts =
        counts([("retirements", retired), ("surveys in a recovery", surveys.len() as u64)]);
    Verdict::of("deleted-nodes", findings, counts)
}

fn says_recovering(survey: &Operation) -> bool {
    matches!(survey.answer(), Some(Answer::Survey { recovering: true, .. }))
}

/// Whether the recovery that a survey has seen must have lasted until then.
fn still_recovers(subject: Subject<'_>, survey: &Operation, until: Nanos) -> bool {
    // A request from shortly before the survey may have been on its way.
    let span = survey.began.saturating_sub(SILENCE)..until;
    let is_finished = subject.operations.iter().any(|it| {
        matches!(it.call, Call::Site(Act::Operate { job: Job::FinishRecovery, .. }))
            && it.may_count()
            && span.contains(&it.began)
    });
    let is_lost = subject.windows.iter().any(|it| {
        [RESTORE, OLD_VOLUMES].contains(&it.fault.fault.as_str())
            && (survey.began..until).contains(&it.began)
    });
    !is_finished && !is_lost
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::Outcome::{Invalid, Valid};
    use crate::checker::tests::history::History;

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

    #[test]
    fn a_recovery_lasts_until_it_may_be_finished_or_is_lost() {
        let job = |job| Call::Site(Act::Operate { job, target: "a".into() });
        let seen = |recovering| {
            let answer = Answer::Survey { recovering, addresses: vec![], of_guests: vec![] };
            History::new().ok((3_000, 3_010), Call::Site(Act::Survey), answer)
        };
        let finish = || job(Job::FinishRecovery);
        for (history, expected) in [
            (seen(true), Invalid),
            (seen(false), Valid),
            (seen(true).fail((4_000, 4_010), finish(), "RECOVERING"), Invalid),
            (seen(true).unknown(4_000, finish()), Valid),
            (seen(true).fault((4_000, 4_500), OLD_VOLUMES, true), Valid),
        ] {
            let history = history.ok((5_000, 5_010), job(Job::RetireDeleted), Answer::Done);
            assert_eq!(history.check(check).outcome, expected);
        }
    }
}
