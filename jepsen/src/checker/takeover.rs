//! Watchful (G13), guest (G14), unique (G1) and no theft (G7) in the workload `takeover`, from what the sandboxes
//! really had.
//!
//! A sandbox certainly runs from the end of its start to the beginning of its stop. `facts` collects these times, and
//! decides whether an address was in a window of G13. The workload declares its pools at the start, so a range is served
//! until its way back begins.

pub mod claims;
pub mod enrolment;
pub mod facts;
#[cfg(test)]
mod tests;

use self::facts::{Facts, Sandbox, end_of};
use super::{FINDINGS, Finding, Subject, Verdict, counts};
use crate::history::call::Answer;
use crate::history::operation::Operation;
use crate::history::site::{Ipam, Job};

/// Checks every two sandboxes that had one address, and every survey.
pub fn check(subject: Subject<'_>) -> Verdict {
    let facts = Facts::of(subject);
    let mut findings = Vec::new();
    let (mut in_windows, mut known) = (0, 0);
    for (first, second) in facts.pairs() {
        findings.extend(taken_from_guest(&facts, first, second));
        if second.from < first.until && !facts.is_shared_in_vm(second) {
            let found = duplicate(&facts, first, second);
            in_windows += u64::from(found.is_none());
            findings.extend(found);
        }
    }
    for survey in subject.operations {
        let Some(Answer::Survey { recovering: false, addresses, of_guests }) = survey.answer()
        else {
            continue;
        };
        findings.extend(given_to_guest(&facts, survey, of_guests));
        for sandbox in facts.sandboxes.iter().filter(|one| facts.must_be_listed(one, survey)) {
            known += 1;
            if !addresses.iter().any(|listed| listed == sandbox.address) {
                findings.push(unknown(sandbox, survey));
            }
        }
    }
    findings.truncate(FINDINGS);
    let done = |job| facts.jobs(job).filter(|(_, one)| one.answer().is_some()).count() as u64;
    let counts = counts([
        ("sandboxes", facts.sandboxes.len() as u64),
        ("takeovers", done(Job::Takeover)),
        ("ways back", done(Job::WayBack)),
        ("migrations", facts.sandboxes.iter().filter(|one| one.is_target()).count() as u64),
        ("foreign addresses in surveys", known),
        ("duplicates that no guarantee excludes", in_windows),
    ]);
    let mut moves = facts.jobs(Job::Takeover).chain(facts.jobs(Job::WayBack));
    let gap = if done(Job::Takeover) == 0 {
        Some("no takeover completed")
    } else if moves.any(|(_, one)| one.answer().is_none()) {
        Some("the last takeover or way back did not complete; see logs/quoratectl.log")
    } else {
        (known == 0).then_some("no survey had to show an address from whereabouts")
    };
    let mut verdict = Verdict::of("takeover", findings, counts);
    if let Some(gap) = gap {
        verdict.mark_unproven(gap);
    }
    verdict
}

/// Judges two sandboxes that ran with one address at the same time.
///
/// A new pod may get a running pod's address in a window of G13, which the agents' recorded rounds give. whereabouts may
/// assign an address of Quorate after a change of `type` without a takeover, after a restore, or after old volumes.
fn duplicate(facts: &Facts<'_>, first: &Sandbox<'_>, second: &Sandbox<'_>) -> Option<Finding> {
    let is_orderly = facts.is_orderly(second.owner.network(), second.from);
    let (guarantee, is_excluded) = match (first.plugin, second.plugin) {
        (Ipam::Quorate, Ipam::Quorate) => ("G1", facts.is_protected(first, second.start)),
        (Ipam::Whereabouts, Ipam::Quorate) => {
            let is_taken_over = facts.takeovers_of(first, second.start).next().is_some();
            ("G13", is_orderly || is_taken_over || facts.is_protected(first, second.start))
        }
        (Ipam::Quorate, Ipam::Whereabouts) => ("G13", is_orderly),
        (Ipam::Whereabouts, Ipam::Whereabouts) => return None,
    };
    let what = format!(
        "{} got {} from {:?}, while {} ran with it from {:?}",
        second.owner, second.address, second.plugin, first.owner, first.plugin
    );
    is_excluded.then(|| Finding::of(guarantee, what, &[first.start, second.start]))
}

/// Judges a sandbox that got an address after a launcher pod.
fn taken_from_guest(
    facts: &Facts<'_>,
    launcher: &Sandbox<'_>,
    other: &Sandbox<'_>,
) -> Option<Finding> {
    // What whereabouts takes part in is left to the simulation.
    let vm_runs = launcher.life.is_some_and(|life| other.from < life.until && !life.has_foreign);
    if !vm_runs
        || other.plugin != Ipam::Quorate
        || launcher.owner.is_one_with(other.owner)
        || facts.is_shared_in_vm(other)
    {
        return None;
    }
    // A recovery knows what the ledgers have. That includes the address of the guest, but not that of a target pod whose
    // migration has failed. With old volumes, a migration can come before the recovery.
    let may_be_lost = facts.losses_before(other.from).any(|loss| match launcher.is_target() {
        false => loss.is_silent && launcher.start.began < loss.at,
        true => loss.is_silent || launcher.start.began < loss.at,
    });
    let what = format!(
        "{} got {}, which {} has had, while a launcher pod of that VM ran",
        other.owner, other.address, launcher.owner
    );
    (!may_be_lost).then(|| Finding::of("G14", what, &[launcher.start, other.start]))
}

/// Finds a running pod whose address from Quorate belongs only to a launcher pod, as it may in a backup.
/// After old volumes, that is allowed.
fn given_to_guest(
    facts: &Facts<'_>,
    survey: &Operation,
    of_guests: &[(String, String)],
) -> Option<Finding> {
    let end = end_of(survey);
    if facts.losses_before(end).any(|loss| loss.is_silent) {
        return None;
    }
    let mut running = facts.sandboxes.iter().filter(|one| {
        one.plugin == Ipam::Quorate
            && one.life.is_none()
            && one.from < survey.began
            && end < one.until
    });
    running.find_map(|pod| {
        let (address, launcher) = of_guests.iter().find(|(address, _)| address == pod.address)?;
        let what =
            format!("{} runs with {address}, but the cluster has it for {launcher}", pod.owner);
        Some(Finding::of("G7", what, &[pod.start, survey]))
    })
}

fn unknown(sandbox: &Sandbox<'_>, survey: &Operation) -> Finding {
    let what = format!(
        "{} runs with {} from whereabouts and its window has closed, but the address is free in the cluster",
        sandbox.owner, sandbox.address
    );
    Finding::of("G13", what, &[sandbox.start, survey])
}
