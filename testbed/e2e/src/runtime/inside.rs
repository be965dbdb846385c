//! A program that keeps running on a machine.
//!
//! The child process of this program only enters the machine's namespaces. Signals are sent from within the machine, to
//! the process id that the program has there.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};
use quorate_testbed::process::{Process, output_of};
use quorate_testbed::wait::until_true;

use super::machine::Machine;

/// For the start or the end of a program.
const START: Duration = Duration::from_secs(10);

/// A running program. Dropping it kills the program.
pub(crate) struct Inside {
    entered: Process,
    kill: Vec<std::ffi::OsString>,
    pid_file: PathBuf,
}

impl Inside {
    pub(super) fn start(
        machine: &Machine,
        program: &str,
        arguments: &[String],
        log: &Path,
    ) -> Result<Inside> {
        let pid_file = log.with_extension("pid");
        if pid_file.exists() {
            std::fs::remove_file(&pid_file)?;
        }
        let mut command = machine.command("sh")?;
        command
            .args(["-c", r#"echo $$ >"$0.new" && mv "$0.new" "$0" && exec "$@""#])
            .arg(&pid_file)
            .arg(program)
            .args(arguments);
        let mut kill = machine.command("sh")?;
        kill.args(["-c", r#"kill -s "$0" "$1""#]);
        let kill = std::iter::once(kill.get_program())
            .chain(kill.get_args())
            .map(ToOwned::to_owned)
            .collect();
        let entered = Process::start(command, log)?;
        Ok(Inside { entered, kill, pid_file })
    }

    /// Sends a signal by name, such as `KILL`.
    ///
    /// # Errors
    /// The program has exited.
    pub(crate) fn signal(&self, name: &str) -> Result<()> {
        let pid = std::fs::read_to_string(&self.pid_file)
            .with_context(|| self.pid_file.display().to_string())?;
        let (program, arguments) =
            self.kill.split_first().context("there is no command for signals")?;
        output_of(Command::new(program).args(arguments).arg(name).arg(pid.trim())).map(drop)
    }

    /// Sends a signal, and waits until the program exits.
    ///
    /// # Errors
    /// It has exited already, or does not exit.
    pub(crate) async fn end(&mut self, signal: &str) -> Result<()> {
        until_true("the process id", async || Ok(self.pid_file.exists())).await?;
        self.signal(signal)?;
        self.entered.wait_for_exit(START).await.map(drop)
    }

    /// Checks that the program runs.
    ///
    /// # Errors
    /// It has exited; the message contains the end of its log.
    pub(crate) fn alive(&mut self) -> Result<()> {
        match self.entered.exit_status()? {
            None => Ok(()),
            Some(status) => anyhow::bail!("it has exited: {status}: {}", self.tail(20)),
        }
    }

    /// The last lines of its log.
    pub(crate) fn tail(&self, lines: usize) -> String {
        self.entered.tail(lines)
    }
}

impl Drop for Inside {
    fn drop(&mut self) {
        // This fails if the program has exited, or its machine is off.
        drop(self.signal("KILL"));
    }
}
