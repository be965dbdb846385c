//! Checks a cluster: [`survey`] reads it, and the other modules judge what it has read. Their limits are those of the
//! alerts, without the time that an alert waits. [`problems`] has the texts of all findings.

mod controllers;
pub mod diagnosis;
mod duplicates;
mod enrolment;
mod nodes;
mod placement;
mod pools;
mod probes;
pub mod problems;
mod replicas;
pub mod survey;

use diagnosis::Diagnosis;
use survey::Survey;

/// Runs all checks.
pub fn diagnose(survey: &Survey) -> Diagnosis {
    let checks = [
        replicas::members,
        replicas::versions,
        replicas::disks,
        enrolment::certificates,
        nodes::agents,
        nodes::spools,
        nodes::ledgers,
        |survey: &Survey| {
            pools::add_missing(placement::add_to(pools::room(survey), survey), survey)
        },
        pools::refusals,
        duplicates::check,
        replicas::backups,
    ];
    let optional = [probes::check(survey), controllers::check(survey)].into_iter().flatten();
    Diagnosis::new(checks.iter().map(|check| check(survey)).chain(optional).collect())
}
