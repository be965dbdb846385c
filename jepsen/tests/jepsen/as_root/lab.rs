//! Tests the hosts, disks and clocks that faults use, and that nothing is left behind, however the run ends. Needs root
//! and the packages of `scripts/setup.sh jepsen`.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_testbed::process::Signal;
use quorate_testbed::wait::until;
use rustix::process::{Pid, kill_process};

/// Time limit for the kernel to remove namespaces and loop devices after their last user has ended.
const CLEAN_UP_TIMEOUT: Duration = Duration::from_secs(15);

/// A running `lab-check`, with what it printed.
struct Run {
    child: Child,
    /// Names of the successful checks.
    passed: Vec<String>,
    /// Its namespaces, such as `pid:[4026532240]`.
    namespaces: Vec<String>,
    /// Its disks: loop device, a space, and the inode of the file behind it.
    images: Vec<String>,
}

impl Run {
    /// Starts the program and waits until all its checks are done. It then waits for the end of its input.
    fn start(folder: &Path) -> Result<Run> {
        // A background job of a shell ignores SIGINT, and its child processes inherit that.
        let mut child = Command::new("env")
            .args(["--default-signal=INT", env!("CARGO_BIN_EXE_quorate-jepsen")])
            .args(["lab-check", "--hold", "--logs"])
            .arg(folder.join("logs"))
            .env("TMPDIR", folder)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let output = BufReader::new(child.stdout.take().context("standard output is not a pipe")?);
        let mut run = Run { child, passed: vec![], namespaces: vec![], images: vec![] };
        for line in output.lines() {
            let line = line?;
            match line.split(' ').collect::<Vec<_>>()[..] {
                ["namespace", link] => run.namespaces.push(link.to_owned()),
                ["image", device, inode] => run.images.push(format!("{device} {inode}")),
                [what, "ok"] => run.passed.push(what.trim_end_matches(':').to_owned()),
                ["ready"] => return Ok(run),
                _ => anyhow::bail!("unexpected output: {line:?}"),
            }
        }
        let status = run.child.wait()?;
        anyhow::bail!("it ended after the checks {:?}: {status}", run.passed)
    }

    /// Closes its input and waits for it to end.
    fn finish(&mut self) -> Result<ExitStatus> {
        drop(self.child.stdin.take());
        Ok(self.child.wait()?)
    }

    /// Processes in its namespaces. Mounts and network links exist as long as there is one.
    fn processes(&self) -> Result<Vec<PathBuf>> {
        let mut inside = Vec::new();
        for entry in std::fs::read_dir("/proc")? {
            let process = entry?.path();
            let is_in = |kind: &str| {
                // Fails if the process has ended, or if the entry is not a process.
                let link = std::fs::read_link(process.join("ns").join(kind));
                link.is_ok_and(|link| self.namespaces.contains(&link.display().to_string()))
            };
            if ["pid", "mnt", "net"].into_iter().any(is_in) {
                inside.push(process);
            }
        }
        Ok(inside)
    }

    /// Its loop devices that still exist.
    fn loops(&self) -> Result<Vec<String>> {
        let listed = Command::new("losetup")
            .args(["--list", "--noheadings", "--output", "NAME,BACK-INO"])
            .output()?;
        let listed = String::from_utf8(listed.stdout)?;
        let mut lines: Vec<String> = listed
            .lines()
            .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "))
            .collect();
        lines.retain(|line| self.images.contains(line));
        Ok(lines)
    }

    /// Waits until its processes and loop devices are gone, and checks that nothing else is left.
    async fn wait_for_clean_up(&self, folder: &Path) -> Result<()> {
        until(
            "all processes and loop devices of the run to disappear",
            CLEAN_UP_TIMEOUT,
            async || {
                let (processes, loops) = (self.processes()?, self.loops()?);
                ensure!(processes.is_empty() && loops.is_empty(), "{processes:?}, {loops:?}");
                anyhow::Ok(())
            },
        )
        .await?;
        let mounts = std::fs::read_to_string("/proc/self/mounts")?;
        ensure!(
            !mounts.contains("/run/quorate"),
            "a mount of the run is visible outside:\n{mounts}"
        );
        let files: Vec<_> = std::fs::read_dir(folder)?.collect::<Result<_, _>>()?;
        ensure!(files.len() == 1, "other files than the logs are left: {files:?}");
        Ok(())
    }
}

/// Creates a folder for a run, which needs root.
fn folder_as_root() -> Result<tempfile::TempDir> {
    super::require_root();
    Ok(tempfile::tempdir()?)
}

#[tokio::test]
#[ignore = "needs root"]
async fn hosts_disks_clocks_and_a_cluster_on_them_work() -> Result<()> {
    let folder = folder_as_root()?;
    let mut run = Run::start(folder.path())?;
    assert_eq!(run.passed, ["power", "full", "hosts", "clock", "cluster"]);
    let status = run.finish()?;
    ensure!(status.success(), "{status}");
    run.wait_for_clean_up(folder.path()).await?;
    let log = std::fs::read_to_string(folder.path().join("logs/quorate-0.log"))?;
    assert!(log.matches("replica is up").count() > 1, "the log must contain both starts: {log}");
    Ok(())
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_run_that_is_killed_leaves_nothing_behind() -> Result<()> {
    for signal in [Signal::KILL, Signal::TERM, Signal::INT] {
        let folder = folder_as_root()?;
        let mut run = Run::start(folder.path())?;
        // There must be at least the program itself and three replicas; otherwise `processes` does not work.
        let processes = run.processes()?;
        ensure!(processes.len() > 3, "{processes:?}");
        ensure!(run.loops()?.len() == run.images.len(), "{:?} of {:?}", run.loops()?, run.images);
        // Closing its input would end it as well.
        let input = run.child.stdin.take();
        kill_process(Pid::from_child(&run.child), signal)?;
        let status = run.child.wait()?;
        ensure!(!status.success(), "{status}");
        run.wait_for_clean_up(folder.path()).await.with_context(|| format!("{signal:?}"))?;
        drop(input);
    }
    Ok(())
}

#[test]
#[ignore = "needs root"]
fn a_failure_inside_the_namespaces_sets_the_exit_code() -> Result<()> {
    let folder = folder_as_root()?;
    let output = Command::new(env!("CARGO_BIN_EXE_quorate-jepsen"))
        .args(["lab-check", "--logs", "/proc/no-folder"])
        .env("TMPDIR", folder.path())
        .output()?;
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains("/proc/no-folder"), "{output:?}");
    Ok(())
}
