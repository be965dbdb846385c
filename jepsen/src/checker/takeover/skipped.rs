//! Unique (G1) and idempotent (G3) in the workload `skipped-node`.

use super::facts::Facts;
use crate::checker::{FINDINGS, Finding, Subject, Verdict, counts};
use crate::history::operation::Outcome;
use crate::history::site::Job;

/// Checks every later ADD against the pods that still run from before the first restore. A skipped node does not report
/// its newer pods, so a second restore may lose those.
pub fn check(subject: Subject<'_>) -> Verdict {
    let (facts, mut findings, mut kept) = (Facts::of(subject), Vec::new(), 0);
    let is_early = |from| facts.losses_before(from).next().is_none();
    for first in facts.sandboxes.iter().filter(|one| is_early(one.from)) {
        let later =
            facts.sandboxes.iter().filter(|it| first.from < it.from && it.from < first.until);
        for second in later {
            let is_same_pod = first.owner.identity() == second.owner.identity();
            if is_same_pod != (first.address == second.address) {
                let what = format!(
                    "{} got {}, while {} ran with {}",
                    second.owner, second.address, first.owner, first.address
                );
                let guarantee = if is_same_pod { "G3" } else { "G1" };
                findings.push(Finding::of(guarantee, what, &[first.start, second.start]));
                break;
            }
            kept += u64::from(is_same_pod);
        }
    }
    findings.truncate(FINDINGS);
    let refused = |reason: &str| {
        let outcomes = subject.operations.iter().map(|one| &one.outcome);
        outcomes.filter(|it| matches!(it, Outcome::Fail(why) if why.reason == reason)).count()
            as u64
    };
    let upgrades = facts.jobs(Job::Upgrade).filter(|(_, one)| one.may_count()).count() as u64;
    let all = [
        ("ADDs that kept their address", kept),
        ("ADDs refused in a recovery", refused("RECOVERING")),
        ("ADDs refused for a conflict", refused("ADDRESS_TAKEN")),
    ];
    let mut counts = counts(all);
    if subject.plan.is_from_release() {
        counts.insert("upgrades after a skip".to_owned(), upgrades);
    }
    let missing = counts.iter().find(|(_, count)| **count == 0).map(|(name, _)| name.clone());
    let mut verdict = Verdict::of("skipped-node", findings, counts);
    if let Some(name) = missing {
        verdict.mark_unproven(format!("there were no {name}"));
    }
    verdict
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::Outcome::{Invalid, Unknown, Valid};
    use crate::checker::tests::history::History;
    use crate::history::call::{Answer, Call, Owner};
    use crate::history::site::{Act, Ipam};

    #[test]
    fn a_running_pod_keeps_its_address_and_shares_it_with_no_other() {
        let add = |container| {
            let owner = Owner::new("node", "net", container, "eth0");
            Call::Site(Act::Start { owner, plugin: Ipam::Quorate })
        };
        let got = |address: &str| Answer::Plugin { addresses: vec![address.into()], gateway: None };
        for (container, address, expected) in [
            ("a.2", "10.0.0.1", Valid),
            ("a.2", "10.0.0.2", Invalid),
            ("b.1", "10.0.0.1", Invalid),
            ("b.1", "10.0.0.2", Unknown),
        ] {
            let history = History::new()
                .ok((0, 10), add("a.1"), got("10.0.0.1"))
                .fail((20, 30), add("c.1"), "RECOVERING")
                .fail((40, 50), add("c.1"), "ADDRESS_TAKEN")
                .ok((60, 70), add(container), got(address));
            assert_eq!(history.check(check).outcome, expected, "{container} {address}");
        }
    }
}
