//! `quoratectl`, the admin command line of Quorate.
//!
//! `commands` has a module for each verb, `verb` says what a verb is, and `help` groups them. The rest is in crates beside this one:
//! `quorate-ctl-core` has what verbs share, `quorate-ctl-kube` finds a cluster through Kubernetes and has the chart's
//! hooks, `quorate-ctl-migrate` moves networks from other plugins, and `quorate-ctl-console` serves the console.

mod commands;
mod filter;
mod help;
pub mod verb;

use std::io::Write as _;
use std::process::ExitCode;

use clap::FromArgMatches as _;
use quorate_ctl_core::error::{Error, PartError};

use commands::Cli;

#[derive(Debug, thiserror::Error)]
#[error("cannot start: {0}")]
struct CannotStart(std::io::Error);

impl PartError for CannotStart {}

fn main() -> ExitCode {
    let matches = help::command().get_matches();
    let cli = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    // A command makes a few calls: starting more threads would take longer than it saves.
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(source) => return fail(&CannotStart(source).into()),
    };
    match runtime.block_on(cli.run()) {
        Ok(()) => ExitCode::SUCCESS,
        // The reader has closed the pipe, as `head` does.
        Err(Error::Output(quorate_text::view::Error::Write(error)))
            if error.kind() == std::io::ErrorKind::BrokenPipe =>
        {
            ExitCode::SUCCESS
        }
        Err(error) => fail(&error),
    }
}

fn fail(error: &Error) -> ExitCode {
    // If stderr is closed, the exit code remains.
    drop(writeln!(std::io::stderr(), "{}", error.report()));
    ExitCode::from(error.exit_code())
}
