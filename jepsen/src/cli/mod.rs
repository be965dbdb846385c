//! The command line.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;
use clap::{Parser, Subcommand};
use quorate_testbed::program::Output;

use self::options::FAILED;
use crate::lab;
use crate::lab::enter::{enter, enter_with_interrupts};

mod analyze;
mod child;
mod deployment;
mod options;
mod planted;
mod suite;
mod test;

/// Help text for the exit codes of runs.
const EXIT_CODES: &str = "Exit codes: 0 valid (all checked guarantees hold), \
    1 invalid (a guarantee is broken), 2 unknown (the run proves nothing), 3 the test itself failed.";

/// Tests real Quorate replicas and plugins under faults on this machine.
#[derive(Parser)]
#[command(version)]
struct Arguments {
    #[command(subcommand)]
    task: Task,
    /// Output format.
    #[arg(short, long, global = true, value_enum, default_value = "table")]
    output: Output,
}

#[derive(Subcommand)]
enum Task {
    /// Run a workload under faults and check the history. Needs root.
    #[command(after_help = EXIT_CODES)]
    Test(test::Test),
    /// Run every workload and every fault, one run after another. Needs root.
    #[command(after_help = EXIT_CODES)]
    Suite(suite::Suite),
    /// Test the checkers with binaries that contain deliberate bugs. Needs root.
    ///
    /// Exits with 0 if every bug was found through a guarantee that it breaks and the same runs without the bugs
    /// were valid, and with 1 otherwise.
    Planted(planted::Planted),
    /// Measure how long it takes to create and delete many pods, without faults. Needs root.
    #[command(after_help = EXIT_CODES)]
    Deployment(deployment::Deployment),
    /// Check a stored history again, and rewrite its results and reports.
    #[command(after_help = EXIT_CODES)]
    Analyze(analyze::Analyze),
    /// Check whether this machine supports the hosts, disks and clocks that faults need. Needs root.
    #[command(hide = true)]
    LabCheck {
        /// Folder for the replicas' logs.
        #[arg(long, value_name = "FOLDER")]
        logs: PathBuf,
        /// Wait for the end of standard input before cleaning up.
        #[arg(long)]
        hold: bool,
    },
}

impl Arguments {
    /// Exit code if a command fails. For commands that check histories, 1 already means a broken guarantee.
    fn failed(&self) -> u8 {
        match &self.task {
            Task::Test(_)
            | Task::Suite(_)
            | Task::Planted(_)
            | Task::Deployment(_)
            | Task::Analyze(_) => FAILED,
            Task::LabCheck { .. } => 1,
        }
    }
}

/// Runs the command of this process, and returns its exit code.
pub fn main() -> ExitCode {
    let arguments = match Arguments::try_parse() {
        Ok(arguments) => arguments,
        Err(error) => {
            // If this cannot be printed, there is nothing else to do.
            drop(error.print());
            return ExitCode::from(if error.use_stderr() { FAILED } else { 0 });
        }
    };
    let failed = arguments.failed();
    start(arguments).unwrap_or_else(|error| {
        drop(writeln!(std::io::stderr(), "Error: {error:#}"));
        ExitCode::from(failed)
    })
}

/// Enters the namespaces before the runtime starts its threads.
fn start(arguments: Arguments) -> Result<ExitCode> {
    if let Task::Test(test) = &arguments.task {
        test.plan()?;
    }
    let outcome = match &arguments.task {
        Task::Test(test) if !test.list => enter_with_interrupts()?,
        Task::LabCheck { .. } => enter()?,
        _ => None,
    };
    if let Some(code) = outcome {
        return Ok(code);
    }
    tokio::runtime::Runtime::new()?.block_on(run(arguments))
}

async fn run(arguments: Arguments) -> Result<ExitCode> {
    let output = arguments.output;
    match arguments.task {
        Task::Test(test) => test::run(&test, output).await,
        Task::Suite(suite) => suite::run(&suite).await,
        Task::Planted(planted) => planted::run(&planted).await,
        Task::Deployment(deployment) => deployment::run(&deployment, output).await,
        Task::Analyze(analyze) => analyze::run(&analyze, output),
        Task::LabCheck { logs, hold } => {
            lab::check::run(&logs, hold, &mut std::io::stdout()).await?;
            Ok(ExitCode::SUCCESS)
        }
    }
}
