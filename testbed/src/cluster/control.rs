//! What a test does to the replicas of a cluster: their processes and their disks.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};

use anyhow::{Context, Result, ensure};

use super::{Cluster, PATIENCE};
use crate::process::{Process, Signal, output_of, tail};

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

    /// Restarts a replica, and waits until it answers.
    ///
    /// # Errors
    /// It does not.
    pub async fn restart_and_wait(&mut self, i: usize) -> Result<()> {
        self.restart(i)?;
        self.wait_for_answer(i).await
    }

    /// Ends a replica by SIGTERM, starts it again, and waits until it answers.
    ///
    /// # Errors
    /// It does not exit with success, or does not answer.
    pub async fn restart_gracefully(&mut self, i: usize) -> Result<()> {
        let ended = self.terminate(i).await?;
        ensure!(ended.success(), "{ended}: {}", tail(self.log(i), 5));
        self.restart_and_wait(i).await
    }

    /// Does something to each replica, as in `for_all(Cluster::kill)`.
    ///
    /// # Errors
    /// It fails for one.
    pub fn for_all(&mut self, act: impl Fn(&mut Cluster, usize) -> Result<()>) -> Result<()> {
        (0..self.size()).try_for_each(|i| act(self, i))
    }

    /// Restarts all replicas, and waits until each answers.
    ///
    /// # Errors
    /// One does not.
    pub async fn restart_all(&mut self) -> Result<()> {
        self.for_all(Cluster::restart)?;
        for i in 0..self.size() {
            self.wait_for_answer(i).await?;
        }
        Ok(())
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

    /// Waits until a replica refuses to run. The last lines of its log must contain all `words`.
    ///
    /// # Errors
    /// It runs on, succeeds, crashes, or logs something else.
    pub async fn wait_for_refusal(&mut self, i: usize, words: &[&str]) -> Result<()> {
        let (status, log) = (self.wait_for_exit(i).await?, tail(self.log(i), 5));
        ensure!(status.code().is_some_and(|code| code != 0), "{status}: {log}");
        ensure!(words.iter().all(|word| log.contains(word)), "not all of {words:?} are in: {log}");
        Ok(())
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

    /// Restarts a replica without its data, and returns its Raft id once it votes again.
    ///
    /// # Errors
    /// That takes longer than [`PATIENCE`].
    pub async fn rejoin(&mut self, i: usize) -> Result<u64> {
        self.wipe(i)?;
        self.restart(i)?;
        self.voter_id(i).await
    }

    /// Restarts the first replica with the data of a backup.
    ///
    /// # Errors
    /// The backup is refused.
    pub fn restore_backup(&mut self, file: &str) -> Result<()> {
        self.wipe(0)?;
        self.run_subcommand(0, &["restore", "--from", file])?;
        self.restart(0)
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
    output_of(Command::new("cp").args(["-a", "--"]).args([from, to])).map(drop)
}
