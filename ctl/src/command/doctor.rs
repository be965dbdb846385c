//! `quoratectl doctor`: `survey` reads the cluster, and the other modules judge what it has read. Their limits are
//! those of the alerts, without the time that an alert waits.

pub(super) mod duplicates;
mod nodes;
pub(super) mod pools;
mod replicas;
pub(super) mod survey;

use self::survey::Survey;
use crate::cli::diagnose::DoctorArgs;
use crate::error::{Error, Result};
use crate::output;
use crate::session::Session;
use crate::view::doctor::Diagnosis;

#[derive(Debug, thiserror::Error)]
#[error("the cluster needs attention: see the findings above")]
struct Unhealthy;

pub(super) async fn run(session: &Session, DoctorArgs {}: DoctorArgs) -> Result<()> {
    let survey = Survey::read(session).await;
    let diagnosis = diagnose(&survey);
    output::write(session.output, &diagnosis)?;
    if survey.statuses().next().is_none() {
        return survey.cluster().verdict();
    }
    if diagnosis.healthy { Ok(()) } else { Err(Error::command(Unhealthy)) }
}

/// Runs all checks.
pub(super) fn diagnose(survey: &Survey) -> Diagnosis {
    let checks = [
        replicas::members,
        replicas::versions,
        replicas::disks,
        replicas::certificates,
        nodes::agents,
        nodes::spools,
        nodes::ledgers,
        pools::room,
        pools::refusals,
        duplicates::check,
        replicas::backups,
    ];
    Diagnosis::new(checks.iter().map(|check| check(survey)).collect())
}
