//! The program `quorate-server`: parses arguments, sets up logging, and runs a replica or a subcommand.

use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};
use std::time::Duration;

use clap::Parser;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustix::thread::disable_transparent_huge_pages;
use tokio::signal::unix::{SignalKind, signal};

use crate::serve::{self, ServeError};
use crate::settings::Settings;
use crate::subcommands::Subcommand;

/// openraft logs every failed call to an unreachable peer, and an ordinary stop as an error. This replica logs both once by
/// itself.
const DEFAULT_LOG: &str =
    "info,openraft=error,openraft::raft::stream_append=off,openraft::raft::raft_inner=off";
/// Exit code of a replica that could not start.
const NOT_STARTED: u8 = 1;
/// Exit code of a replica that had to stop.
const HAD_TO_STOP: u8 = 3;
/// Time for connections to close after the replica has stopped.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);

/// First argument of a process that only exits with the code in the second one, see [`exit_at_once`].
const EXIT_WITH: &str = "end-with";

/// A replica allocates and frees millions of small objects, for which this allocator needs less memory.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Runs a subcommand, or a replica until it is stopped.
pub fn main() -> ExitCode {
    let mut arguments = std::env::args_os().skip(1);
    if arguments.next().is_some_and(|first| first == EXIT_WITH) {
        let code = arguments.next().and_then(|code| code.to_str()?.parse().ok());
        return ExitCode::from(code.unwrap_or(NOT_STARTED));
    }
    let subcommand = Subcommand::of_command_line();
    let settings = match &subcommand {
        Some(subcommand) => subcommand.settings().clone(),
        None => Settings::parse(),
    };
    if settings.print_config {
        return print_config(&settings);
    }
    quorate_metrics::log::start(settings.log_format, DEFAULT_LOG);
    if let Err(error) = disable_transparent_huge_pages(true) {
        // Mostly empty pages of 2 MiB would cost 50 MB of memory, and make nothing faster.
        tracing::debug!(%error, "cannot disable transparent huge pages");
    }
    raise_file_limit();
    let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            tracing::error!(%error, "cannot start the async runtime");
            return ExitCode::from(NOT_STARTED);
        }
    };
    let result = runtime.block_on(async {
        match subcommand {
            Some(subcommand) => run_subcommand(&subcommand).await,
            None => run_replica(settings).await,
        }
    });
    // `exit_at_once` resets the handler of SIGPIPE. A task that still writes to a closed connection would then kill the
    // process, so end all tasks first.
    runtime.shutdown_timeout(CLOSE_TIMEOUT);
    if result
        .as_ref()
        .is_err_and(|error| error.downcast_ref().is_some_and(ServeError::needs_restart))
    {
        start_again();
    }
    exit_at_once(match result {
        Ok(()) => 0,
        Err(error) => {
            tracing::error!(error = %format!("{error:#}"), "stopped by an error");
            let stopped = error.downcast_ref::<ServeError>();
            let had_to = matches!(stopped, Some(ServeError::Failed(_) | ServeError::Stop(_)));
            if had_to { HAD_TO_STOP } else { NOT_STARTED }
        }
    })
}

/// Exits with that code while RocksDB's threads may still be busy, with a compaction or waiting for space on a full disk.
///
/// A normal exit runs destructors while these threads use their objects, and RocksDB aborts. Replacing the process by
/// another program ends all threads at the same instant. Nothing is lost: what was acknowledged is on the disk.
fn exit_at_once(code: u8) -> ExitCode {
    let error = Command::new("/proc/self/exe").arg(EXIT_WITH).arg(code.to_string()).exec();
    tracing::debug!(%error, "cannot replace the process; exiting normally");
    ExitCode::from(code)
}

/// Replaces the process by a new one with the same arguments, so that a recovery needs no supervisor. Returns if that fails.
fn start_again() {
    let mut arguments = std::env::args_os();
    let name = arguments.next().unwrap_or_default();
    // By its path, since the kernel names the process after that. But an upgrade may have replaced the file.
    let program = std::env::current_exe()
        .ok()
        .filter(|path| path.exists())
        .unwrap_or("/proc/self/exe".into());
    tracing::info!("starting again");
    let error = Command::new(program).arg0(name).args(arguments).exec();
    tracing::error!(%error, "cannot start again: start this replica by hand");
}

async fn run_replica(settings: Settings) -> anyhow::Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let stop = async move || {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    };
    Ok(serve::run(settings, stop).await?)
}

async fn run_subcommand(subcommand: &Subcommand) -> anyhow::Result<()> {
    if let Some(created) = subcommand.run().await? {
        tracing::info!(
            cluster = created.cluster_id,
            address = created.address,
            allocations = created.allocations,
            "created a cluster of this replica. Start it, then start the others with empty data folders, and add each with \
             `quoratectl member add`. After that, run `quoratectl recover`"
        );
    }
    Ok(())
}

/// Raises the soft limit of open files to the hard limit. Many systems start with 1024, which is too few for the
/// connections and the database.
fn raise_file_limit() {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit { current: limit.maximum, maximum: limit.maximum };
    if let Err(error) = setrlimit(Resource::Nofile, raised) {
        tracing::warn!(%error, current = limit.current, "cannot raise the limit of open files");
    }
}

/// Prints the settings, also if they are invalid: that is when people need to see them.
#[expect(clippy::print_stdout, clippy::print_stderr, reason = "what this flag is for")]
fn print_config(settings: &Settings) -> ExitCode {
    match serde_json::to_string_pretty(settings) {
        Ok(text) => println!("{text}"),
        Err(error) => {
            eprintln!("quorate-server: cannot print the settings: {error}");
            return ExitCode::from(NOT_STARTED);
        }
    }
    match serve::check(settings) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("quorate-server: {:#}", anyhow::Error::from(error));
            ExitCode::from(NOT_STARTED)
        }
    }
}
