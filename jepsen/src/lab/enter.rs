//! The process, mount and network namespaces of a run. They end with this program, however it ends, and with them all
//! processes, mounts, links and rules of the run.

use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitCode, ExitStatus};

use anyhow::{Context, Result, ensure};
use quorate_testbed::process::children_of;
use rustix::process::kill_process;
use tokio::signal::unix::{Signal, SignalKind, signal};

use super::tool;

/// Set in the environment of the program that runs inside the namespaces.
const INSIDE_VARIABLE: &str = "QUORATE_JEPSEN_INSIDE";

/// Options of `unshare`. The inner program is the first process of its process namespace, and is killed when the outer
/// program exits. The kernel then ends all other processes in the namespace.
const NAMESPACES: [&str; 6] =
    ["--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"];

/// Runs this program again in new namespaces, and returns its exit code. Returns `None` in the inner program.
///
/// It must be called before there are other threads: the inner program is killed when the thread that started it ends,
/// and threads of a runtime may end early.
///
/// # Errors
/// This program may not create namespaces: it needs root.
pub fn enter() -> Result<Option<ExitCode>> {
    enter_as(false)
}

/// The same as [`enter`] for an inner program that handles SIGINT. A terminal sends that signal to both programs, and
/// the outer one then waits for the inner one. SIGTERM reaches only the outer program, which sends SIGINT to the
/// inner one.
///
/// # Errors
/// This program may not create namespaces: it needs root.
pub fn enter_with_interrupts() -> Result<Option<ExitCode>> {
    enter_as(true)
}

fn enter_as(interrupts: bool) -> Result<Option<ExitCode>> {
    if std::env::var_os(INSIDE_VARIABLE).is_some() {
        prepare().context("preparing the new namespaces")?;
        return Ok(None);
    }
    ensure!(rustix::process::geteuid().is_root(), "namespaces, links and disks need root");
    // An error of `unshare` itself must not look like one of the inner program.
    tool::run("unshare", [&NAMESPACES[..], &["true"]].concat())
        .context("this machine does not allow new namespaces")?;
    let mut command = Command::new("setpriv");
    command
        .args(["--pdeathsig", "KILL", "unshare"])
        .args(NAMESPACES)
        .arg(std::env::current_exe()?)
        .args(std::env::args_os().skip(1))
        .env(INSIDE_VARIABLE, "1");
    // A runtime on this thread, since the inner program is killed when the thread ends.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let status = runtime.block_on(wait(command, interrupts))?;
    Ok(Some(exit_code(status)))
}

async fn wait(command: Command, interrupts: bool) -> Result<ExitStatus> {
    let listen = |kind| interrupts.then(|| signal(kind)).transpose();
    let mut interrupted = listen(SignalKind::interrupt())?;
    let mut terminated = listen(SignalKind::terminate())?;
    let mut inner = tokio::process::Command::from(command).spawn().context("setpriv")?;
    loop {
        let outer = inner.id();
        tokio::select! {
            status = inner.wait() => return Ok(status?),
            () = received(&mut interrupted) => {}
            () = received(&mut terminated) => {
                if !interrupt(outer) {
                    inner.start_kill()?;
                }
            }
        }
    }
}

async fn received(signals: &mut Option<Signal>) {
    match signals {
        Some(signals) => drop(signals.recv().await),
        None => std::future::pending().await,
    }
}

/// Sends SIGINT to the inner program, which is the child of `unshare`. False if that fails.
fn interrupt(parent: Option<u32>) -> bool {
    let Some(parent) = parent else { return false };
    let Some(&inner) = children_of(parent).first() else { return false };
    kill_process(inner, rustix::process::Signal::INT).is_ok()
}

/// Mounts an own `/run`, so that the names of network namespaces are visible only here, and an own `/dev/shm`, since
/// libfaketime leaves files there when a program is killed.
fn prepare() -> Result<()> {
    ensure!(
        std::process::id() == 1,
        "{INSIDE_VARIABLE} is set, but this program is not in the namespaces of a run: unset it"
    );
    tool::run("mount", ["-t", "tmpfs", "-o", "mode=755", "run", "/run"])?;
    tool::run("mount", ["-t", "tmpfs", "-o", "mode=1777", "shm", "/dev/shm"])?;
    tool::run("ip", ["link", "set", "lo", "up"])?;
    Ok(())
}

/// The exit code that a shell would report.
fn exit_code(status: ExitStatus) -> ExitCode {
    let code = status.code().or_else(|| Some(128 + status.signal()?));
    ExitCode::from(code.and_then(|code| u8::try_from(code).ok()).unwrap_or(u8::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_codes_are_those_that_a_shell_would_report() {
        for (wait_status, code) in [(0, 0), (2 << 8, 2), (255 << 8, 255), (9, 137), (15, 143)] {
            assert_eq!(exit_code(ExitStatus::from_raw(wait_status)), ExitCode::from(code));
        }
    }
}
