//! Carries the commands out: sends requests to the cluster and shows the answers. One file for each noun.

mod address;
mod apply;
mod backup;
mod bundle;
mod certs;
mod cluster;
mod complete;
mod console;
mod doctor;
mod explain;
mod export;
mod handovers;
mod history;
#[cfg(feature = "kubernetes")]
pub(crate) mod hook;
mod import;
mod init;
mod inspect;
mod leaks;
mod map;
mod member;
mod node;
mod pages;
mod pool;
mod recovery;
mod release;
mod replicas;
mod reservation;
mod spaces;
mod takeover;
mod watch;

use std::io::Write as _;
use std::time::Duration;

use tokio::time::Instant;

use crate::cli::{Cli, Command};
use crate::error::Result;
use crate::foreign::Kubectl;
use crate::output;
use crate::session::Session;
use crate::view::Version;

/// Runs the command.
pub(crate) async fn run(cli: Cli) -> Result<()> {
    cli.check()?;
    match &cli.command {
        Command::Completion { shell } => complete::script(*shell),
        Command::Console(arguments) => Box::pin(console::run(&cli, arguments)).await,
        Command::Names(arguments) => complete::names(arguments).await,
        Command::Version => {
            output::write(cli.output(), &Version { version: env!("CARGO_PKG_VERSION") })
        }
        Command::AuditWhereabouts(arguments) => inspect::whereabouts(&cli, arguments),
        Command::AuditHostLocal(arguments) => inspect::host_local(&cli, arguments),
        Command::Certs(command) => certs::run(cli.output(), command),
        #[cfg(feature = "kubernetes")]
        Command::Hook(arguments) => Box::pin(hook::run(&cli, arguments)).await,
        Command::Backup(arguments) => Box::pin(backup::run(&cli, arguments)).await,
        _ => {
            let session = Session::open(&cli).await?;
            Box::pin(with_cluster(&session, &Kubectl::new(&cli), cli.command)).await
        }
    }
}

/// Runs a command that needs a cluster.
async fn with_cluster(session: &Session, kubectl: &Kubectl, command: Command) -> Result<()> {
    match command {
        Command::Cluster(command) => cluster::run(session, command).await,
        Command::Member(command) => member::run(session, command).await,
        Command::Pool(command) => pool::run(session, command).await,
        Command::Address(command) => address::run(session, command).await,
        Command::Reservation(command) => reservation::run(session, command).await,
        Command::Node(command) => node::run(session, command).await,
        Command::Recovery(command) => recovery::run(session, command).await,
        Command::Apply(arguments) => apply::run(session, arguments).await,
        Command::Doctor(arguments) => doctor::run(session, arguments).await,
        Command::Explain(arguments) => explain::run(session, arguments).await,
        Command::Leaks(arguments) => leaks::run(session, arguments).await,
        Command::SupportBundle(arguments) => bundle::run(session, arguments).await,
        Command::History(arguments) => history::run(session, arguments).await,
        Command::Audit(arguments) => history::audit(session, arguments).await,
        Command::Watch(arguments) => watch::run(session, arguments).await,
        Command::Takeover(arguments) => Box::pin(takeover::run(session, kubectl, arguments)).await,
        Command::Import(arguments) => import::run(session, kubectl, arguments).await,
        Command::ExportWhereabouts(arguments) => export::run(session, kubectl, arguments).await,
        Command::AuditWhereabouts(_)
        | Command::AuditHostLocal(_)
        | Command::Backup(_)
        | Command::Certs(_)
        | Command::Console(_)
        | Command::Names(_)
        | Command::Completion { .. }
        | Command::Version => Ok(()),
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
    drop(writeln!(std::io::stderr(), "{}", quorate_text::words::escape(line)));
}
