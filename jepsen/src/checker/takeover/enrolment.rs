//! Enrolled (G15): a node can renew its certificate until that is revoked, retired or replaced, also after a restore or old
//! volumes. These may undo the end. And for G1, a recovery needs the nodes of every registered Kubernetes cluster.

use std::collections::BTreeMap;

use super::facts::{Facts, end_of};
use crate::checker::{FINDINGS, Finding, Subject, Verdict, counts};
use crate::history::call::Call;
use crate::history::operation::{Operation, Outcome};
use crate::history::site::{Act, Job};

/// Checks every renewal, and every attempt to finish a recovery without a cluster.
pub fn check(subject: Subject<'_>) -> Verdict {
    let facts = Facts::of(subject);
    let jobs = [Job::Revoke, Job::Retire, Job::Replace];
    let ends: BTreeMap<_, _> = jobs.into_iter().flat_map(|job| facts.jobs(job)).collect();
    let (mut findings, mut granted, mut refused) = (Vec::new(), 0, 0);
    for renewal in subject.operations {
        let Call::Site(Act::Renew { node }) = &renewal.call else { continue };
        let end = ends.get(node.as_str()).filter(|end| end.began < renewal.began);
        let holds = |end: &Operation| {
            end.answer().is_some()
                && facts.losses_before(end_of(renewal)).all(|loss| loss.at < end.began)
        };
        match (&renewal.outcome, end) {
            (Outcome::Fail(why), None) => {
                let what = format!("{node} may not renew its newest certificate: {}", why.message);
                findings.push(Finding::of("G15", what, &[renewal]));
            }
            (Outcome::Ok(_), Some(end)) if holds(end) => {
                let what =
                    format!("{node} has renewed its certificate after `{}`", end.call.name());
                findings.push(Finding::of("G15", what, &[end, renewal]));
            }
            (Outcome::Ok(_), _) => granted += 1,
            (Outcome::Fail(_), _) => refused += 1,
            (Outcome::Unknown(_), _) => {}
        }
    }
    for (_, finish) in facts.jobs(Job::OmitCluster).filter(|(_, one)| ended_recovery(&facts, one)) {
        let what = "a recovery ended without the nodes of a registered cluster".to_owned();
        findings.push(Finding::of("G1", what, &[finish]));
    }
    findings.truncate(FINDINGS);
    let omissions = facts.jobs(Job::OmitCluster).count() as u64;
    Verdict::of(
        "enrolment",
        findings,
        counts([
            ("renewals", granted),
            ("refused renewals", refused),
            ("lists without a cluster", omissions),
        ]),
    )
}

/// Whether an attempt succeeded in a restored cluster that had got no whole list. It also succeeds without a recovery.
fn ended_recovery(facts: &Facts<'_>, finish: &Operation) -> bool {
    let loss = facts.losses_before(end_of(finish)).last();
    finish.answer().is_some()
        && loss.is_some_and(|loss| {
            !loss.is_silent
                && loss.at < finish.began
                && !facts.has_begun(Job::FinishRecovery, "", loss.at, finish.began)
        })
}
