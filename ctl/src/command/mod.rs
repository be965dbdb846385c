//! Carries the commands out: sends requests to the cluster and shows the answers. One file for each noun.

mod address;
mod backup;
mod certs;
mod cluster;
#[cfg(feature = "kubernetes")]
pub(crate) mod hook;
mod init;
mod member;
mod node;
mod pages;
mod pool;
mod recovery;
mod replicas;
mod reservation;
mod spaces;

use std::io::Write as _;
use std::time::Duration;

use clap::CommandFactory as _;
use tokio::time::Instant;

use crate::cli::{Cli, Command};
use crate::error::Result;
use crate::output;
use crate::session::Session;
use crate::view::Version;

/// Runs the command.
pub(crate) async fn run(cli: Cli) -> Result<()> {
    match &cli.command {
        Command::Completion { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(*shell, &mut Cli::command(), "quoratectl", &mut script);
            Ok(std::io::stdout().write_all(&script)?)
        }
        Command::Version => {
            output::write(cli.output, &Version { version: env!("CARGO_PKG_VERSION") })
        }
        Command::Certs(command) => certs::run(cli.output, command),
        #[cfg(feature = "kubernetes")]
        Command::Hook(arguments) => Box::pin(hook::run(&cli, arguments)).await,
        Command::Backup(arguments) if backup::offline(cli.output, arguments)? => Ok(()),
        Command::Cluster(_)
        | Command::Member(_)
        | Command::Pool(_)
        | Command::Address(_)
        | Command::Reservation(_)
        | Command::Node(_)
        | Command::Backup(_)
        | Command::Recovery(_) => {
            let session = Session::open(&cli).await?;
            with_cluster(&session, cli.command).await
        }
    }
}

/// Runs a command that needs a cluster.
async fn with_cluster(session: &Session, command: Command) -> Result<()> {
    match command {
        Command::Cluster(command) => cluster::run(session, command).await,
        Command::Member(command) => member::run(session, command).await,
        Command::Pool(command) => pool::run(session, command).await,
        Command::Address(command) => address::run(session, command).await,
        Command::Reservation(command) => reservation::run(session, command).await,
        Command::Node(command) => node::run(session, command).await,
        Command::Backup(arguments) => backup::run(session, arguments).await,
        Command::Recovery(command) => recovery::run(session, command).await,
        Command::Certs(_) | Command::Completion { .. } | Command::Version => Ok(()),
        #[cfg(feature = "kubernetes")]
        Command::Hook(_) => Ok(()),
    }
}

/// Time until the deadline.
fn until(deadline: Instant) -> Duration {
    deadline.saturating_duration_since(Instant::now())
}

/// Writes a line to stderr: stdout is for results only.
pub(crate) fn print_note(line: &str) {
    // A closed stderr must not fail the command.
    drop(writeln!(std::io::stderr(), "{}", crate::text::escape(line)));
}
