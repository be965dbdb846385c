//! `quoratectl`, the admin command line of Quorate.
//!
//! In reading order:
//! - `cli`: verbs, flags and their help.
//! - `session`: the client, made from the command line.
//! - `kubernetes`: finds the replicas and their certificates through a kubeconfig.
//! - `certs`: a certificate authority in a folder.
//! - `foreign`: reads the records of whereabouts and host-local; `handover`: plans the move of their ranges.
//! - `command`: carries the commands out, one file for each noun.
//! - `confirm`: asks the operator for a confirmation.
//! - `view`: the results, in types whose JSON form is stable, whatever the wire's messages become.
//! - `output`: writes results as tables, JSON, YAML or CSV.
//! - `error`: error messages and exit codes.
//!
//! Only results go to stdout; notes and errors go to stderr. Retries are up to `quorate-client`.

mod certs;
mod cli;
mod command;
mod confirm;
mod error;
mod foreign;
mod handover;
#[cfg(feature = "kubernetes")]
mod kubernetes;
mod output;
mod session;
mod time;
mod view;

use std::io::Write as _;
use std::process::ExitCode;

use clap::FromArgMatches as _;

use crate::cli::Cli;
use crate::error::Error;

fn main() -> ExitCode {
    let matches = cli::command().get_matches();
    let cli = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    // A command makes a few calls: starting more threads would take longer than it saves.
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(source) => return fail(&Error::Runtime(source)),
    };
    match runtime.block_on(command::run(cli)) {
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
