//! The subcommands of `quorate-server`: restore a backup, recover a survivor, stop a replica.

use std::io::{self, BufRead, IsTerminal, Write};
use std::path::PathBuf;

use clap::Parser;
use clap::builder::{PathBufValueParser, TypedValueParser as _};

use crate::recover::{self, Survivor};
use crate::restore::{self, NewCluster, NewClusterError};
use crate::settings::Settings;
use crate::stop::{self, StopError};
use crate::tls;

const RESTORE_HELP: &str = "\
`quoratectl recover` does all of this with running replicas, and is the usual way.

Creates a cluster of one replica from a file that `quoratectl backup` wrote. The data folder must be
empty. Changes since the backup are not in it, so the cluster starts in recovery: it assigns no new
addresses until every node has reported the ones it holds. Then:

  1. Start this replica, with the same settings and without `restore`.
  2. Start the others with empty data folders, and add each: quoratectl member add quorate-1
  3. Wait for the nodes, and end the recovery: quoratectl recover

The settings are those of quorate-server, and can come from the same environment variables.

Example:
  quorate-server restore --from quorate.backup --name quorate-0 --data-dir /var/lib/quorate \\
    --advertise q0.example.org:7600";

const RECOVER_HELP: &str = "\
The usual way is `quoratectl recover`. You need this command only if the last replica with data does
not start, for example because its log is damaged.

For the loss of a majority, for example if two of three replicas have lost their disks for good.
This replica becomes a new cluster. Changes that only the lost disks had are gone: usually those of
the last moments. The new cluster starts in recovery: it assigns no new addresses until every node
has reported the ones it holds.

Recover ONE replica only. If several disks survive, compare them first: run this command on each
without --confirm. It prints where the log of that replica ends, and changes nothing. Choose the one
with the highest term, and among equal terms the one with the highest index. Wipe the data folders of
all others before you start them: an old replica that comes back with its data would go on as the old
cluster.

The old data of this replica stays in aside-* of its data folder. Continue as after a restore: see
`quorate-server restore --help`.

Example, with the usual settings of the replica (also taken from the QUORATE_* variables):
  quorate-server recover --from-single-survivor --name quorate-0 --data-dir /var/lib/quorate \\
    --peer quorate-1=q1.example.org:7600 --peer quorate-2=q2.example.org:7600 \\
    --tls-ca ca.pem --tls-cert server.pem --tls-key server.key";

const STOP_HELP: &str = "\
The replica hands over the leadership, finishes its calls and writes a checkpoint, which takes less
than five seconds. Same as SIGTERM, for service managers and hooks that have to wait for the end.
Succeeds if no replica is running. If the replica has --stop-wait-s, give the same value here.

Example:
  quorate-server stop --name quorate-0 --data-dir /var/lib/quorate";

/// Advice for the operator who has to confirm a recovery.
const COMPARE: &str = "if other replicas still have their disks, run this command there first, without --confirm: it \
                       prints where their logs end, and changes nothing. Recover only the replica with the highest term, \
                       and among equal terms the one with the highest index";

/// Create a cluster from a backup.
#[derive(Debug, Parser)]
#[command(name = "quorate-server restore", version, after_help = RESTORE_HELP)]
pub(crate) struct Restore {
    /// The backup file. `quoratectl backup fetch` gets one from S3
    #[arg(long, value_name = "FILE", value_parser = PathBufValueParser::new().try_map(local))]
    from: PathBuf,
    #[command(flatten)]
    settings: Settings,
}

fn local(file: PathBuf) -> Result<PathBuf, &'static str> {
    if file.starts_with("s3:") {
        return Err("first copy it to a file, with `quoratectl backup fetch`");
    }
    Ok(file)
}

/// Create a cluster from the only replica that still has its disk.
#[derive(Debug, Parser)]
#[command(name = "quorate-server recover", version, after_help = RECOVER_HELP)]
pub(crate) struct Recover {
    /// Required: accepts the loss of everything that this replica does not have
    #[arg(long, required = true)]
    from_single_survivor: bool,
    /// Name of this replica, to confirm without being asked
    #[arg(long, value_name = "NAME")]
    confirm: Option<String>,
    #[command(flatten)]
    settings: Settings,
}

/// Stop the replica that uses a data folder, and wait until it has ended.
#[derive(Debug, Parser)]
#[command(name = "quorate-server stop", version, after_help = STOP_HELP)]
pub(crate) struct Stop {
    #[command(flatten)]
    settings: Settings,
}

/// A subcommand with its arguments.
#[derive(Debug)]
pub(crate) enum Subcommand {
    Restore(Box<Restore>),
    Recover(Box<Recover>),
    Stop(Box<Stop>),
}

/// Why a subcommand failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SubcommandError {
    /// No new cluster was created.
    #[error(transparent)]
    NewCluster(#[from] NewClusterError),
    /// The replica still runs.
    #[error(transparent)]
    Stop(#[from] StopError),
}

impl Subcommand {
    /// The subcommand on the command line; `None` if there is none and a replica is to be started. Ends the program if its
    /// arguments are wrong.
    pub(crate) fn of_command_line() -> Option<Subcommand> {
        let mut arguments = std::env::args_os();
        arguments.next()?;
        let name = arguments.next()?;
        // clap takes the first argument for the name of the program.
        let program = format!("quorate-server {}", name.to_str()?);
        let rest = std::iter::once(program.into()).chain(arguments);
        match name.to_str()? {
            "restore" => Some(Subcommand::Restore(Box::new(Restore::parse_from(rest)))),
            "stop" => Some(Subcommand::Stop(Box::new(Stop::parse_from(rest)))),
            "recover" => Some(Subcommand::Recover(Box::new(Recover::parse_from(rest)))),
            _ => None,
        }
    }

    /// The settings among its arguments.
    pub(crate) fn settings(&self) -> &Settings {
        match self {
            Subcommand::Restore(restore) => &restore.settings,
            Subcommand::Recover(recover) => &recover.settings,
            Subcommand::Stop(stop) => &stop.settings,
        }
    }

    /// Runs it. Returns the new cluster, if it creates one.
    pub(crate) async fn run(&self) -> Result<Option<NewCluster>, SubcommandError> {
        match self {
            Subcommand::Restore(restore) => {
                Ok(Some(restore::restore(&restore.settings, &restore.from).await?))
            }
            Subcommand::Stop(stop) => {
                stop::stop(&stop.settings.data_dir, stop.settings.stop_wait()).await?;
                Ok(None)
            }
            Subcommand::Recover(recover) => {
                tls::open(&recover.settings).map_err(NewClusterError::from)?;
                let confirm = |survivor| recover.is_confirmed(survivor);
                Ok(Some(recover::recover(&recover.settings, confirm).await?))
            }
        }
    }
}

impl Recover {
    /// Shows what this replica has, and asks the operator unless `--confirm` was given.
    fn is_confirmed(&self, survivor: Survivor) -> bool {
        tracing::warn!("{survivor}");
        if survivor != Survivor::Saved {
            tracing::warn!("{COMPARE}");
        }
        let name = &self.settings.name;
        let typed = match &self.confirm {
            Some(typed) => typed.clone(),
            None => ask(name).unwrap_or_default(),
        };
        typed.trim() == name
    }
}

fn ask(name: &str) -> io::Result<String> {
    let stdin = io::stdin();
    if !stdin.is_terminal() {
        return Ok(String::new());
    }
    let mut stderr = io::stderr();
    writeln!(
        stderr,
        "EVERYTHING THAT ONLY OTHER REPLICAS HAVE WILL BE LOST, and this replica becomes a new cluster.\n\
         No other replica of the old cluster may be started with its old data again."
    )?;
    write!(
        stderr,
        "Type the name of this replica, {name}, to continue, or press Enter to cancel: "
    )?;
    stderr.flush()?;
    let mut line = String::new();
    stdin.lock().read_line(&mut line)?;
    Ok(line)
}
