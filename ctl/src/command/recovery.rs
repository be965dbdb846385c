//! `quoratectl recovery …`

use std::io;
use std::path::Path;

use quorate_proto::limits::MAX_NODES;
use quorate_proto::v1;
use quorate_text::file::{self, Limited};

use super::handovers::WATCHING_VERSION;
use super::{node, print_note};
use crate::cli::{RecoveryCommand, parse};
use crate::error::{Error, Result};
use crate::session::Session;
use crate::view::{Message, Recovery};
use crate::{confirm, output};

/// Largest list of nodes in MiB.
const MAX_LIST_MIB: u64 = 16;

pub(super) async fn run(session: &Session, command: RecoveryCommand) -> Result<()> {
    match command {
        RecoveryCommand::Status => output::write(session.output, &read(session).await?),
        RecoveryCommand::SkipNode { node: (cluster, name), confirmed } => {
            let full = format!("{cluster}/{name}");
            let known = read(session).await?;
            // Not an error: the cluster may have lost what it knew of the node.
            if !known.nodes.iter().any(|node| node.full_name() == full) {
                print_note(&format!(
                    "note: the cluster does not know node {full}. If the name is mistyped, run this again with the right \
                     one; if there is a node {full} that runs, do not finish the recovery before `quoratectl recovery \
                     status` shows its last contact"
                ));
            }
            if !confirmed.yes {
                confirm::require_terminal()?;
                let statement = format!(
                    "You confirm that the cluster knows the addresses of all containers that run on {full}."
                );
                confirm::ask(&statement, &full)?;
            }
            let request = v1::ExcuseNodeRequest { node: Some(v1::Node { cluster, name }) };
            let answer = session.client.excuse_node(request, session.budget()).await;
            answer.map_err(Error::call(format!("{full} was not skipped")))?;
            output::write(
                session.output,
                &Message(format!("the recovery does not wait for {full}")),
            )
        }
        RecoveryCommand::Finish { nodes, confirmed } => {
            let nodes = read_list(&nodes)?;
            if !confirmed.yes {
                confirm::require_terminal()?;
            }
            let gone = read(session).await?.gone(&nodes);
            if !gone.is_empty() {
                print_note(&format!(
                    "note: these nodes hold no addresses and are not in the list, so they count as gone: {gone}"
                ));
            }
            if !confirmed.yes {
                let statement = "You confirm that every node whose pods may have addresses of this cluster is in the \
                                 list, or has reported.";
                confirm::ask(statement, "finish")?;
            }
            let request = v1::FinishRecoveryRequest { nodes };
            let answer = session.client.finish_recovery(request, session.budget()).await;
            answer.map_err(Error::call("the recovery was not finished"))?;
            output::write(
                session.output,
                &Message("the recovery is finished: the cluster assigns new addresses".to_owned()),
            )
        }
    }
}

async fn read(session: &Session) -> Result<Recovery> {
    let (recovering, version) = standing(session).await?;
    if recovering && (1..WATCHING_VERSION).contains(&version) {
        print_note(&format!(
            "note: the cluster is at version {version}. If it had a later one before it lost its data, run `quoratectl \
             cluster upgrade` before you finish the recovery. Until then, nodes with migrated VMs may keep waiting. Skip or \
             retire nodes only afterwards, since it makes the recovery wait for all of them again"
        ));
    }
    Ok(Recovery { recovering, nodes: node::list(session).await? })
}

/// Asks the leader: a replica that is joining does not know it yet.
#[cfg(feature = "kubernetes")]
pub(super) async fn is_recovering(session: &Session) -> Result<bool> {
    Ok(standing(session).await?.0)
}

/// Whether the cluster recovers, and its version; 0 if the replica does not say.
async fn standing(session: &Session) -> Result<(bool, u32)> {
    let one = v1::ListNodesRequest { page_size: 1, ..v1::ListNodesRequest::default() };
    let asked = session.client.list_nodes(one, session.budget()).await;
    let answer = asked.map_err(Error::call("the state of the recovery was not read"))?;
    Ok((answer.recovering, answer.header.unwrap_or_default().cluster_version))
}

/// Reads a list with one node on each line. `#` begins a comment.
fn read_list(path: &Path) -> Result<Vec<v1::Node>> {
    let failed = |source| Error::File { path: path.to_owned(), source };
    let text = file::open(path, MAX_LIST_MIB).and_then(Limited::into_text).map_err(failed)?;
    let lines = text.lines().enumerate();
    let lines = lines.map(|(at, line)| (at, line.split('#').next().unwrap_or_default().trim()));
    let node = |(at, line): (usize, &str)| match parse::node(line) {
        Ok((cluster, name)) => Ok(v1::Node { cluster, name }),
        Err(problem) => Err(Error::BadLine {
            path: path.to_owned(),
            line: at + 1,
            problem: problem.to_string(),
        }),
    };
    let lines = lines.filter(|(_, line)| !line.is_empty());
    let nodes: Vec<_> = lines.take(MAX_NODES + 1).map(node).collect::<Result<_>>()?;
    if nodes.len() > MAX_NODES {
        return Err(failed(io::Error::other(format!("it has more than {MAX_NODES} nodes"))));
    }
    Ok(nodes)
}
