//! The command line.

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};
use quorate_testbed::program::Output;

pub(crate) mod analyze;
pub(crate) mod child;
pub(crate) mod deployment;
pub(crate) mod planted;
pub(crate) mod suite;
pub(crate) mod test;

/// Exit code if the test itself failed.
pub(crate) const FAILED: u8 = 3;

/// Help text for the exit codes of runs.
const EXIT_CODES: &str = "Exit codes: 0 valid (all checked guarantees hold), \
    1 invalid (a guarantee is broken), 2 unknown (the run proves nothing), 3 the test itself failed.";

/// Tests real Quorate replicas and plugins under faults on this machine.
#[derive(Parser)]
#[command(version)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub(crate) task: Task,
    /// Output format.
    #[arg(short, long, global = true, value_enum, default_value = "table")]
    pub(crate) output: Output,
}

#[derive(Subcommand)]
pub(crate) enum Task {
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

/// The options of every command that makes a series of runs.
#[derive(Args, Debug)]
struct RunOptions {
    /// Seed of the random schedules. Without it, a random one is chosen and printed.
    #[arg(long)]
    seed: Option<u64>,
    /// Folder in which each run creates a folder of its own.
    #[arg(long, value_name = "FOLDER", default_value = "store")]
    store: PathBuf,
}

impl RunOptions {
    fn seed(&self) -> u64 {
        self.seed.unwrap_or_else(random_seed)
    }
}

impl Arguments {
    /// Exit code if a command fails. For commands that check histories, 1 already means a broken guarantee.
    pub(crate) fn failed(&self) -> u8 {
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

/// A random seed, short enough to type.
pub(crate) fn random_seed() -> u64 {
    u64::from(rand::random::<u32>())
}
