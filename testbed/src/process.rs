//! A child process, its signals and its log.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
pub use rustix::process::Signal;
use rustix::process::{Pid, kill_process};

use crate::wait::until;

/// A running child process. Dropping it kills it.
#[derive(Debug)]
pub struct Process {
    child: Child,
    command: Command,
    log: PathBuf,
}

impl Process {
    /// Starts a process, with its output appended to the file `log`.
    ///
    /// # Errors
    /// The program could not be started, or the log file not be opened.
    pub fn start(mut command: Command, log: &Path) -> Result<Process> {
        let file = File::options()
            .create(true)
            .append(true)
            .open(log)
            .with_context(|| log.display().to_string())?;
        let child = command
            .stdin(Stdio::null())
            .stdout(file.try_clone()?)
            .stderr(file)
            .spawn()
            .with_context(|| {
                let program = command.get_program().display();
                format!("starting {program}: `scripts/setup.sh jepsen` installs what runs need")
            })?;
        Ok(Process { child, command, log: log.to_owned() })
    }

    /// The process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Sends a signal.
    ///
    /// # Errors
    /// The process is gone.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        kill_process(Pid::from_child(&self.child), signal)
            .with_context(|| format!("signalling process {}", self.id()))
    }

    /// The exit status, if it has exited.
    ///
    /// # Errors
    /// It cannot be waited for.
    pub fn exit_status(&mut self) -> Result<Option<ExitStatus>> {
        Ok(self.child.try_wait()?)
    }

    /// Waits until it exits.
    ///
    /// # Errors
    /// It still runs after `within`.
    pub async fn wait_for_exit(&mut self, within: Duration) -> Result<ExitStatus> {
        let what = format!("process {} to exit", self.id());
        until(&what, within, async || self.exit_status()?.context("it still runs")).await
    }

    /// Kills it (SIGKILL), and waits until it is gone.
    ///
    /// # Errors
    /// It cannot be waited for.
    pub fn kill(&mut self) -> Result<()> {
        self.child.kill()?;
        self.child.wait()?;
        Ok(())
    }

    /// Kills it, and starts the same command again.
    ///
    /// # Errors
    /// It cannot be waited for, or not be started.
    pub fn restart(&mut self) -> Result<()> {
        self.kill()?;
        self.child = self.command.spawn()?;
        Ok(())
    }

    /// The last lines of its log, for messages.
    pub fn tail(&self, lines: usize) -> String {
        tail(&self.log, lines)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // If this fails, the process is not our child any more.
        drop(self.kill());
    }
}

/// The processes that the threads of a process have started, and not yet waited for.
pub fn children_of(parent: u32) -> Vec<Pid> {
    let threads = std::fs::read_dir(format!("/proc/{parent}/task")).into_iter().flatten().flatten();
    // Each id is followed by a space.
    let ids: String = threads
        .flat_map(|thread| std::fs::read_to_string(thread.path().join("children")))
        .collect();
    ids.split_whitespace().filter_map(|id| Pid::from_raw(id.parse().ok()?)).collect()
}

/// Runs a program to its end, and returns its standard output.
///
/// # Errors
/// It cannot be started, or fails; the message contains all its output.
pub fn output_of(command: &mut Command) -> Result<String> {
    let program = command.get_program().display().to_string();
    let output = command.output().with_context(|| format!("starting {program}"))?;
    let [stdout, stderr] =
        [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    ensure!(output.status.success(), "{program}: {}: {stderr}{stdout}", output.status);
    Ok(stdout.into_owned())
}

/// A command that enters a network namespace and becomes the program of its next argument, so that its
/// process id is that program's.
pub fn in_netns(netns: &Path) -> Command {
    let mut net = std::ffi::OsString::from("--net=");
    net.push(netns);
    let mut command = Command::new("nsenter");
    command.arg(net).arg("--");
    command
}

/// How many characters of a line a message shows.
const LINE: usize = 800;

/// The last lines of a file, with long lines cut; empty if the file cannot be read.
pub fn tail(file: &Path, lines: usize) -> String {
    let bytes = std::fs::read(file).unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    let cut = |line: &str| line.chars().take(LINE).collect::<String>();
    let all: Vec<String> = text.lines().map(cut).collect();
    all[all.len().saturating_sub(lines)..].join("\n")
}
