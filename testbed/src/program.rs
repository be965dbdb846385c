//! Code that the programs of the test tools share: printing results, and ending on a signal.

use std::io::Write;
use std::process::ExitCode;
use std::sync::OnceLock;

use anyhow::{Result, ensure};
use clap::ValueEnum;
use serde::Serialize;
use tokio::signal::unix::{SignalKind, signal};

/// The exit code for the signal that [`until_interrupted`] has got.
static INTERRUPTED: OnceLock<u8> = OnceLock::new();

/// How a result is printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// For people.
    Table,
    /// For programs.
    Json,
}

/// Prints a result, of which `table` is the form for people.
///
/// # Errors
/// Standard output is closed.
pub fn print(output: Output, report: &impl Serialize, table: &str) -> Result<()> {
    let mut stdout = std::io::stdout().lock();
    match output {
        Output::Table => write!(stdout, "{table}")?,
        Output::Json => writeln!(stdout, "{}", serde_json::to_string_pretty(report)?)?,
    }
    Ok(())
}

/// Waits for SIGINT or SIGTERM, and returns the exit code that shells expect after it.
///
/// # Errors
/// The signals cannot be listened for.
pub async fn interrupted() -> Result<u8> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    Ok(tokio::select! {
        _ = interrupt.recv() => 130,
        _ = terminate.recv() => 143,
    })
}

/// Does `work` until it ends or this program gets SIGINT or SIGTERM. `work` is dropped then, which ends the
/// processes that it started.
///
/// # Errors
/// `work` failed.
pub async fn until_interrupted(work: impl Future<Output = Result<ExitCode>>) -> Result<ExitCode> {
    // A task of its own, since `work` may block this thread.
    let signal =
        tokio::spawn(async { interrupted().await.map(|code| *INTERRUPTED.get_or_init(|| code)) });
    tokio::select! {
        biased;
        signal = signal => Ok(ExitCode::from(signal??)),
        code = work => INTERRUPTED.get().map_or(code, |code| Ok(ExitCode::from(*code))),
    }
}

/// Lets a loop that blocks its thread end on a signal.
///
/// # Errors
/// [`until_interrupted`] has got one.
pub fn check_interrupted() -> Result<()> {
    ensure!(INTERRUPTED.get().is_none(), "interrupted");
    Ok(())
}
