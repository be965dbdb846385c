//! `quoratectl doctor`

use clap::Args;
use quorate_ctl_core::doctor::diagnose;
use quorate_ctl_core::doctor::survey::Survey;
use quorate_ctl_core::error::{PartError, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output;
use quorate_ctl_kube::connect;

use crate::verb::Verb;

/// Check the whole cluster, and say what to do
///
/// Each finding ends with the command to run, or the section of the manual to read. The exit code is 1 if there is a warning or a critical
/// finding; notes do not count. Without a leader it checks what it can.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl doctor")]
pub(crate) struct Doctor {}

impl Verb for Doctor {
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let mut survey = Survey::read(session).await;
        survey.read_subnets(session).await;
        let diagnosis = diagnose(&survey);
        output::write(session.output, &diagnosis)?;
        if survey.statuses().next().is_none() {
            return Err(DoctorError::NoAnswer.into());
        }
        if diagnosis.healthy { Ok(()) } else { Err(DoctorError::Unhealthy.into()) }
    }
}

/// What `doctor` reports by its exit code.
#[derive(Debug, thiserror::Error)]
enum DoctorError {
    #[error("the cluster needs attention: see the findings above")]
    Unhealthy,
    #[error("the cluster could not be checked: see the findings above")]
    NoAnswer,
}

impl PartError for DoctorError {
    fn exit_code(&self) -> u8 {
        match self {
            DoctorError::Unhealthy => 1,
            DoctorError::NoAnswer => 3,
        }
    }
}
