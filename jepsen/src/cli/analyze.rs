//! `analyze`: checks a stored history again.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;
use clap::Args;
use quorate_testbed::program::{Output, print};

use super::test::RunResult;
use crate::analyze;

#[derive(Args, Debug)]
pub(super) struct Analyze {
    /// Folder of the run.
    #[arg(value_name = "RUN")]
    run: PathBuf,
}

pub(super) fn run(arguments: &Analyze, output: Output) -> Result<ExitCode> {
    let results = analyze::analyze(&arguments.run)?;
    let result = RunResult { folder: arguments.run.clone(), results };
    print(output, &result, &result.results.text())?;
    Ok(ExitCode::from(result.results.exit_code()))
}
