//! The options and the exit code that the subcommands share.

use std::path::PathBuf;

use clap::Args;

/// Exit code if the test itself failed.
pub(super) const FAILED: u8 = 3;

/// The options of every command that makes a series of runs.
#[derive(Args, Debug)]
pub(super) struct RunOptions {
    /// Seed of the random schedules. Without it, a random one is chosen and printed.
    #[arg(long)]
    pub(super) seed: Option<u64>,
    /// Folder in which each run creates a folder of its own.
    #[arg(long, value_name = "FOLDER", default_value = "store")]
    pub(super) store: PathBuf,
}

impl RunOptions {
    pub(crate) fn seed(&self) -> u64 {
        self.seed.unwrap_or_else(random_seed)
    }
}

/// A random seed, short enough to type.
pub(super) fn random_seed() -> u64 {
    u64::from(rand::random::<u32>())
}
