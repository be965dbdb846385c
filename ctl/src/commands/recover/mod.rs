//! `quoratectl recover`

mod cluster;
mod nodes;
mod plan;
mod questions;
mod sources;
mod view;

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use quorate_ctl_core::confirm::{self, Confirmed};
use quorate_ctl_core::error::{Error, PartError, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{self, print_note};
use quorate_ctl_core::parse;
use quorate_ctl_core::session::Session;
use quorate_ctl_kube::connect;
use quorate_ctl_kube::installation::Installation;
use quorate_ctl_recovery::Obstacle;
use quorate_proto::v1;
use quorate_tls::UNCONFIRMED;

use super::backup::newest::{self, LocalBackup};
use super::backup::place::Place;
use super::recovery::finish::read_list;
use crate::verb::Verb;
use cluster::{Found, Replacement};
use nodes::Knowledge;
use view::Outcome;

/// Bring the cluster back after it has lost its disks
///
/// It looks at the replicas, says what it will do, and asks before it begins. It loads the newest data that it
/// finds, waits until the nodes have reported their addresses, and ends the recovery. Running pods keep their
/// addresses. You can stop it at any point, and run it again. A cluster that works is left alone.
///
/// Start the replicas first, with empty data folders if theirs are lost. In Kubernetes, it finds the nodes and the
/// settings that the controller has kept. Elsewhere, --yes needs --nodes, since nothing else shows a node that is
/// newer than the backup and does not report.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl recover --backups s3://backups/quorate")]
pub(crate) struct Recover {
    /// A folder or s3://BUCKET/PREFIX of backup rotate, or a backup file. May be repeated
    #[arg(long, value_name = "PLACE", value_parser = Place::parse)]
    backups: Vec<Place>,
    /// Go on even if no backup can be loaded, so that settings may be lost
    #[arg(long, conflicts_with = "backups")]
    without_backup: bool,
    /// Go on although most voters of the lost cluster do not answer: they are gone for good
    #[arg(long)]
    without_old_replicas: bool,
    /// File with all nodes, one CLUSTER/NODE on each line. May be repeated
    #[arg(long, value_name = "FILE")]
    nodes: Vec<PathBuf>,
    /// If this node does not report, retire it: none of its pods runs. May be repeated
    #[arg(long, value_name = "CLUSTER/NODE", value_parser = parse::node)]
    dead: Vec<(String, String)>,
    /// Go on without the other nodes that do not report
    #[arg(long)]
    skip_silent: bool,
    /// How long to wait for nodes that do not report; at least 35s
    #[arg(long, value_name = "DURATION", default_value = "90s", value_parser = parse::duration)]
    wait: Duration,
    /// For tests: the time in which every agent calls twice
    #[arg(long, hide = true, env = "QUORATE_AGENTS_CALL_WITHIN", default_value = "35s", value_parser = parse::duration)]
    agents_call_within: Duration,
    /// Only look, and say what would be done
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirmed: Confirmed,
}

/// Why the cluster does not assign addresses yet.
#[derive(Debug, thiserror::Error)]
enum RecoverError {
    #[error("{0}. Then run this command again")]
    Blocked(Obstacle),
    #[error(
        "there is neither a backup nor a replica with data, so pools, reservations and revocations would be lost. Give \
         --backups, or add --without-backup"
    )]
    NoSource,
    #[error(
        "the backup may be newer than the replicas' data, whose recovery an early release has begun. To load it, start \
         all replicas with empty data folders, and run this command again. To lose its settings instead, give --without-backup"
    )]
    NotLoadable,
    #[error(
        "this data is of several clusters, and it is unknown which is yours. Name the files of the right one with --backups, \
         or leave --backups out. If a replica has the wrong data, stop it, move its data folder away, and start it again"
    )]
    SeveralOrigins,
    #[error(
        "these voters of the old cluster do not answer: {0}. They are a majority, so that cluster may still run, and two \
         clusters would assign the same addresses. Start them, and name all replicas in --endpoints and in the --peer flags of \
         each replica. If they are gone for good, add --without-old-replicas"
    )]
    OldMajority(String),
    #[error(
        "the replicas keep changing, so no cluster was formed. Check their logs, and run this command again"
    )]
    Unsettled,
    #[error(
        "no node has reported. Check that the agents run and reach the replicas, and run this command again"
    )]
    NoNodes,
    #[error(
        "these nodes have not reported: {0}. Start their agents, and run this command again. Or add --dead for each one \
         that is dead, and --skip-silent to go on without the others"
    )]
    Silent(String),
    #[error(
        "nothing shows that these are all nodes with pods: {0}. Write all nodes into a file, also those that are off, one \
         CLUSTER/NODE on each line. Then run this command again with --nodes FILE"
    )]
    NoList(String),
}

impl PartError for RecoverError {
    fn exit_code(&self) -> u8 {
        match self {
            RecoverError::Blocked(Obstacle::Version { .. }) => 1,
            RecoverError::Blocked(_) | RecoverError::Unsettled => 3,
            _ => 1,
        }
    }
}

impl Verb for Recover {
    async fn run(self, options: &Options) -> Result<()> {
        if self.wait < self.agents_call_within {
            return Err(Error::Usage(
                "--wait must be at least 35s: a node that runs can take that long to report",
            ));
        }
        let listed =
            self.nodes.iter().map(|file| read_nodes(file)).collect::<Result<Vec<_>>>()?.concat();
        let mut knowledge = Knowledge { listed, ..Knowledge::default() };
        let mut backups = newest::find(&self.backups).await?;
        let session = &connect(options).await?;
        if let Some(installation) = Installation::find(options).await? {
            let has_chosen_backups = self.without_backup || !self.backups.is_empty();
            let kept = unless_replaced(
                installation.settings().await,
                "--backups or --without-backup",
                has_chosen_backups,
            )?;
            knowledge.has_current_settings = kept.is_some();
            backups.extend(kept.map(|(name, it)| LocalBackup { name, content: Box::new(it) }));
            knowledge.of_kubernetes =
                unless_replaced(installation.nodes().await, "--nodes", !self.nodes.is_empty())?;
        }
        let mut replacement = Replacement::new(session, &self, &backups);
        loop {
            match replacement.run().await? {
                Found::Working => return output::write(session.output, &Outcome::nothing_to_do()),
                Found::OnlyLooked => return output::write(session.output, &Outcome::dry_run()),
                Found::Recovering if !knowledge.has_current_settings && !self.dry_run => {
                    make_others_wait(session).await;
                }
                Found::Recovering => {}
            }
            if let Some(outcome) = nodes::finish(&replacement, &mut knowledge).await? {
                return output::write(session.output, &outcome);
            }
        }
    }
}

impl Recover {
    fn is_dead(&self, node: &v1::Node) -> bool {
        self.dead.iter().any(|(cluster, name)| (cluster, name) == (&node.cluster, &node.name))
    }

    /// Whether a person answers the questions. Without `--yes`, it fails if there is no terminal.
    fn asks(&self) -> Result<bool> {
        if self.confirmed.yes { Ok(false) } else { confirm::require_terminal().map(|()| true) }
    }
}

/// The backup may lack revocations, and a silent node can keep the recovery open for long. An error does not stop it: replicas
/// below cluster version 5 refuse this, and the end of the recovery repeats it.
async fn make_others_wait(session: &Session) {
    let request = v1::RevokeRequest { subject: UNCONFIRMED.into(), ..Default::default() };
    drop(session.client.revoke(request, session.budget()).await);
}

/// An empty list is refused: a command that was to write it has probably failed.
fn read_nodes(file: &Path) -> Result<Vec<v1::Node>> {
    let nodes = read_list(file)?;
    if nodes.is_empty() {
        return Err(Error::File {
            path: file.to_owned(),
            source: io::Error::other("it names no node"),
        });
    }
    Ok(nodes)
}

/// What was read from Kubernetes. An error counts, unless the operator has given the `flags` that take its place.
fn unless_replaced<T>(read: Result<Option<T>>, flags: &str, are_given: bool) -> Result<Option<T>> {
    match read {
        Err(error) if are_given => {
            print_note(&format!("warning: {error}"));
            Ok(None)
        }
        read => read.inspect_err(|_| {
            print_note(&format!("note: to go on despite this error, give {flags}"))
        }),
    }
}

/// Prints a line of the progress. Further lines of one subject have no label.
fn say(label: &str, text: &str) {
    print_note(&format!("{label:<8}{text}"));
}
