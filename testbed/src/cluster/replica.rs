//! One replica of a test cluster.

use anyhow::Result;
use quorate_client::Endpoint;

use super::location::Location;
use crate::binaries::Binaries;
use crate::process::{Process, output_of};

/// A replica, running or not.
pub(super) struct Replica {
    pub(super) endpoint: Endpoint,
    pub(super) location: Location,
    pub(super) arguments: Vec<String>,
    pub(super) process: Option<Process>,
}

impl Replica {
    /// A replica with the arguments that every replica has, and `more`.
    pub(super) fn new(location: Location, all: &[Endpoint], more: &[String]) -> Replica {
        let mut arguments = Vec::new();
        for (flag, value) in [
            ("--name", location.name.clone()),
            ("--data-dir", location.data.display().to_string()),
            ("--listen", location.address.clone()),
            ("--http-listen", location.http.clone()),
        ] {
            arguments.extend([flag.to_owned(), value]);
        }
        for peer in all {
            arguments.push(format!("--peer={peer}"));
        }
        arguments.extend_from_slice(more);
        Replica { endpoint: location.endpoint(), location, arguments, process: None }
    }

    /// Starts it. If it runs, it is killed first.
    pub(super) fn restart(&mut self, binaries: &Binaries) -> Result<()> {
        self.process = None;
        let mut command = self.location.command(&binaries.server());
        command.args(&self.arguments).envs(binaries.environment());
        self.process = Some(Process::start(command, &self.location.log)?);
        Ok(())
    }

    /// Runs a subcommand of its program, with its settings.
    pub(super) fn run_subcommand(&self, binaries: &Binaries, arguments: &[&str]) -> Result<()> {
        let mut command = self.location.command(&binaries.server());
        command.args(arguments).args(&self.arguments).envs(binaries.environment());
        output_of(&mut command).map(drop)
    }
}
