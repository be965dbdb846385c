//! What a test does to the replicas of a cluster: their processes and their disks.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};

use anyhow::{Context, Result, ensure};

use super::{Cluster, PATIENCE};
use crate::process::{Process, Signal};

impl Cluster {
    /// Ends a replica by SIGKILL.
    ///
    /// # Errors
    /// It does not run.
    pub fn kill(&mut self, i: usize) -> Result<()> {
        self.take(i)?.kill()
    }

    /// Ends a replica by SIGTERM, and waits for its exit.
    ///
    /// # Errors
    /// It does not run, or does not exit within [`PATIENCE`].
    pub async fn terminate(&mut self, i: usize) -> Result<ExitStatus> {
        let mut process = self.take(i)?;
        process.signal(Signal::TERM)?;
        process.wait_for_exit(PATIENCE).await
    }

    /// Sends SIGTERM to a replica, and does not wait.
    ///
    /// # Errors
    /// It does not run.
    pub fn ask_to_stop(&self, i: usize) -> Result<()> {
        self.process(i)?.signal(Signal::TERM)
    }

    /// Pauses a replica by SIGSTOP.
    ///
    /// # Errors
    /// It does not run.
    pub fn pause(&self, i: usize) -> Result<()> {
        self.process(i)?.signal(Signal::STOP)
    }

    /// Resumes a paused replica.
    ///
    /// # Errors
    /// It does not run.
    pub fn resume(&self, i: usize) -> Result<()> {
        self.process(i)?.signal(Signal::CONT)
    }

    /// Starts a replica on its data. If it runs, it is killed first.
    ///
    /// # Errors
    /// The process could not be started. Whether it stays up: [`Cluster::wait_for_answer`].
    pub fn restart(&mut self, i: usize) -> Result<()> {
        self.replicas[i].restart(&self.binaries)
    }

    /// Restarts a replica with another value of a flag, which it keeps in later restarts.
    ///
    /// # Errors
    /// The process could not be started.
    pub fn restart_with(&mut self, i: usize, flag: &str, value: &str) -> Result<()> {
        let arguments = &mut self.replicas[i].arguments;
        let given = format!("{flag}=");
        arguments.retain(|argument| !argument.starts_with(&given));
        arguments.push(given + value);
        self.restart(i)
    }

    /// Runs a subcommand of `quorate-server`, such as `restore`, with the settings of a replica.
    ///
    /// # Errors
    /// The subcommand failed.
    pub fn run_subcommand(&self, i: usize, arguments: &[&str]) -> Result<()> {
        self.replicas[i].run_subcommand(&self.binaries, arguments)
    }

    /// The process id of a replica that the test has started and not ended.
    pub fn pid(&self, i: usize) -> Option<u32> {
        self.replicas[i].process.as_ref().map(Process::id)
    }

    /// The exit status of a replica that has exited by itself; `None` if it runs, or if the test ended it.
    ///
    /// # Errors
    /// The process cannot be waited for.
    pub fn exit_status(&mut self, i: usize) -> Result<Option<ExitStatus>> {
        self.replicas[i].process.as_mut().map_or(Ok(None), Process::exit_status)
    }

    /// Waits until a replica exits by itself.
    ///
    /// # Errors
    /// It still runs after [`PATIENCE`].
    pub async fn wait_for_exit(&mut self, i: usize) -> Result<ExitStatus> {
        self.take(i)?.wait_for_exit(PATIENCE).await
    }

    /// The replicas that run, paused ones included.
    pub fn running(&self) -> Vec<usize> {
        (0..self.size()).filter(|i| self.replicas[*i].process.is_some()).collect()
    }

    /// Kills a replica, if it runs, and removes its data: a lost disk.
    ///
    /// # Errors
    /// The data cannot be removed.
    pub fn wipe(&mut self, i: usize) -> Result<()> {
        self.replicas[i].process = None;
        let data = &self.replicas[i].location.data;
        std::fs::remove_dir_all(data).with_context(|| format!("removing {}", data.display()))
    }

    /// Copies the data of a replica that does not run into the cluster's folder: a snapshot of its volume.
    ///
    /// # Errors
    /// The data cannot be copied.
    pub fn copy_disk(&self, i: usize, name: &str) -> Result<PathBuf> {
        let copy = self.folder().join(name);
        copy_folder(self.data(i), &copy)?;
        Ok(copy)
    }

    /// Kills a replica, if it runs, and replaces its data with a copy that [`Cluster::copy_disk`] made.
    ///
    /// # Errors
    /// The data cannot be replaced.
    pub fn restore_disk(&mut self, i: usize, copy: &Path) -> Result<()> {
        self.wipe(i)?;
        copy_folder(copy, self.data(i))
    }

    fn process(&self, i: usize) -> Result<&Process> {
        self.replicas[i].process.as_ref().with_context(|| format!("replica {i} does not run"))
    }

    fn take(&mut self, i: usize) -> Result<Process> {
        self.replicas[i].process.take().with_context(|| format!("replica {i} does not run"))
    }
}

fn copy_folder(from: &Path, to: &Path) -> Result<()> {
    let status = Command::new("cp").args(["-a", "--"]).arg(from).arg(to).status()?;
    ensure!(status.success(), "cp: {status}");
    Ok(())
}
