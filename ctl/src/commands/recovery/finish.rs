//! `quoratectl recovery finish`

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use clap::Args;
use quorate_ctl_core::confirm::{self, Confirmed};
use quorate_ctl_core::error::{Error, PartError, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{self, print_note};
use quorate_ctl_core::parse;
use quorate_ctl_core::view::Message;
use quorate_ctl_kube::connect;
use quorate_proto::limits::MAX_NODES;
use quorate_proto::v1;
use quorate_text::file::{self, Limited};

use super::status::read;
use crate::commands::certs::confirm::TO_CONFIRM;
use crate::filter::note_unknown_cluster;
use crate::verb::Verb;

/// Largest list of nodes in MiB.
const MAX_LIST_MIB: u64 = 16;

/// End the recovery, and assign new addresses again
///
/// Every node must have reported, or have been skipped or retired.
///
/// List every node whose pods may have addresses of this cluster: the cluster does not know nodes that
/// were added after the backup. If its disks were lost without a backup, it knows only the nodes that have
/// reported. Addresses that are in use on a node that you leave out may be assigned a second time.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  kubectl get nodes -o name | sed 's|^node|east|' >nodes.txt
  quoratectl recovery finish --nodes nodes.txt")]
pub(crate) struct Finish {
    /// File with all nodes, one CLUSTER/NODE on each line; - for standard input. May be repeated, such as once for
    /// each Kubernetes cluster
    #[arg(long, value_name = "FILE", required = true)]
    nodes: Vec<PathBuf>,
    /// Finish although no settings have survived. Create the pools and reservations again first
    #[arg(long)]
    without_backup: bool,
    #[command(flatten)]
    confirmed: Confirmed,
}

impl Verb for Finish {
    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let Finish { nodes, without_backup, confirmed } = self;
        let nodes = nodes.iter().map(|file| read_list(file)).collect::<Result<Vec<_>>>()?.concat();
        if !confirmed.yes {
            confirm::require_terminal()?;
        }
        let recovery = read(session, "").await?;
        if recovery.has_lost_all_settings() && !without_backup {
            return Err(NoSettings.into());
        }
        let known: BTreeSet<_> = recovery.nodes.iter().map(|node| node.cluster()).collect();
        if let Some(node) = nodes.iter().find(|node| !known.contains(node.cluster.as_str())) {
            note_unknown_cluster(&node.cluster);
        }
        let gone = recovery.gone(&nodes);
        if !gone.is_empty() {
            print_note(&format!(
                "note: these nodes hold no addresses and are not in the list, so they count as gone: {gone}"
            ));
        }
        if let Some(pools) = recovery.lost_pools() {
            print_note(&format!(
                "warning: running pods use these lost pools: {pools}. Their networks get no address until you create them again"
            ));
        }
        if !confirmed.yes {
            let statement = "You confirm that every node whose pods may have addresses of this cluster is in the \
                                 list, or has reported.";
            confirm::ask(statement, "finish").await?;
        }
        let request = v1::FinishRecoveryRequest { nodes, settings_may_be_old: true };
        let answer = session.client.finish_recovery(request, session.budget()).await;
        if answer.map_err(Error::call("the recovery was not finished"))?.certificates_wait {
            print_note(&format!("note: {TO_CONFIRM}"));
        }
        output::write(
            session.output,
            &Message("the recovery is finished: the cluster assigns new addresses".to_owned()),
        )
    }
}

/// A recovery would end without any settings, and the operator has not said so.
#[derive(Debug, thiserror::Error)]
#[error(
    "no settings have survived, so new pods could get addresses that were reserved or excluded. Load a backup with \
     `quoratectl recover --backups`. Or create the pools and reservations again, and add --without-backup"
)]
pub(crate) struct NoSettings;

impl PartError for NoSettings {}

/// Why the list of nodes cannot be used.
#[derive(Debug, thiserror::Error)]
enum ListError {
    #[error("{}, line {line}: {problem}", path.display())]
    BadLine { path: PathBuf, line: usize, problem: String },
}

impl PartError for ListError {
    fn exit_code(&self) -> u8 {
        2
    }
}

/// Reads a list with one node on each line. `#` begins a comment.
pub(crate) fn read_list(path: &Path) -> Result<Vec<v1::Node>> {
    let failed = |source| Error::File { path: path.to_owned(), source };
    let text = file::open(path, MAX_LIST_MIB).and_then(Limited::into_text).map_err(failed)?;
    let lines = text.lines().enumerate();
    let lines = lines.map(|(at, line)| (at, line.split('#').next().unwrap_or_default().trim()));
    let node = |(at, line): (usize, &str)| match parse::node(line) {
        Ok((cluster, name)) => Ok(v1::Node { cluster, name }),
        Err(problem) => Err(ListError::BadLine {
            path: path.to_owned(),
            line: at + 1,
            problem: problem.to_string(),
        }
        .into()),
    };
    let lines = lines.filter(|(_, line)| !line.is_empty());
    let nodes: Vec<_> = lines.take(MAX_NODES + 1).map(node).collect::<Result<_>>()?;
    if nodes.len() > MAX_NODES {
        return Err(failed(io::Error::other(format!("it has more than {MAX_NODES} nodes"))));
    }
    Ok(nodes)
}
