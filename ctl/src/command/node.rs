//! `quoratectl node …`

use quorate_proto::v1;
use quorate_text::words::escape;

use super::{address, pages};
use crate::cli::NodeCommand;
use crate::confirm;
use crate::error::{Error, Result};
use crate::output::{self, List};
use crate::session::Session;
use crate::view::{KnownMachine, Node, NodeAccepted, NodeDetail, NodeRetired};

pub(super) async fn run(session: &Session, command: NodeCommand) -> Result<()> {
    match command {
        NodeCommand::List => List::new(session.output).write_all(&list(session).await?),
        NodeCommand::Show { node } => show(session, node).await,
        NodeCommand::Retire { node, machine_id, force, confirmed } => {
            if !confirmed.yes {
                confirm::require_terminal()?;
            }
            let (name, summary) = to_retire(session, &node, machine_id.as_deref(), force).await?;
            if !confirmed.yes {
                let machine = machine_id.as_deref().map_or_else(
                    || "all its machines".to_owned(),
                    |id| format!("machine {}", escape(id)),
                );
                let statement = format!(
                    "{summary}\nYou confirm that {name} ({machine}) is dead: none of its containers \
                     runs or will run again. The addresses are released at once."
                );
                confirm::ask(&statement, &name)?;
            }
            retire(session, node, machine_id).await
        }
        NodeCommand::Accept { node, machine_id, confirmed } => {
            if !confirmed.yes {
                confirm::require_terminal()?;
            }
            let (cluster, name) = node;
            let known = KnownMachine::new(&list(session).await?, &cluster, &name, &machine_id);
            if !confirmed.yes {
                let full = format!("{cluster}/{name}");
                let Some(summary) = known.summary() else { return Err(Error::UnknownNode(full)) };
                let statement = format!(
                    "{summary}\n{}You confirm that {full} is now machine {}, and that the containers of its \
                     earlier machines are gone. Its agent will release their addresses.",
                    known.note(&machine_id).map(|note| note + "\n").unwrap_or_default(),
                    escape(&machine_id)
                );
                confirm::ask(&statement, &full)?;
            }
            accept(session, (cluster, name), machine_id, known).await
        }
    }
}

async fn show(session: &Session, v1::Node { mut cluster, name }: v1::Node) -> Result<()> {
    let nodes = list(session).await?;
    if cluster.is_empty() {
        let mut named = nodes.iter().filter(|node| node.is(node.cluster(), &name));
        cluster = match (named.next(), named.next()) {
            (Some(node), None) => node.cluster().to_owned(),
            (None, _) => return Err(Error::UnknownNode(name)),
            _ => {
                return Err(Error::Usage(
                    "several clusters have such a node: write it as CLUSTER/NODE",
                ));
            }
        };
    }
    let Some(node) = nodes.into_iter().find(|node| node.is(&cluster, &name)) else {
        return Err(Error::UnknownNode(format!("{cluster}/{name}")));
    };
    let addresses = address::of_node(session, v1::Node { cluster, name }).await?;
    output::write(session.output, &NodeDetail { node, addresses })
}

pub(super) async fn list(session: &Session) -> Result<Vec<Node>> {
    Ok(infos(session).await?.into_iter().map(Node::from).collect())
}

/// All nodes, as the cluster sends them.
pub(super) async fn infos(session: &Session) -> Result<Vec<v1::NodeInfo>> {
    let nodes = pages::all(session.budget(), |page_token, left| {
        let request = v1::ListNodesRequest {
            page_size: pages::PAGE_SIZE,
            page_token,
            consistency: session.consistency,
        };
        async move {
            let answer = session.client.list_nodes(request, left).await;
            let answer = answer.map_err(Error::call("nodes were not listed"))?;
            Ok((answer.nodes, answer.next_page_token))
        }
    });
    nodes.await
}

/// The name of a node that is to be retired, and a summary of what it holds, for the operator who confirms. Without
/// `force`, refuses a machine that the node does not have: it is probably mistyped, and nothing would be released.
async fn to_retire(
    session: &Session,
    (cluster, name): &(String, String),
    machine_id: Option<&str>,
    force: bool,
) -> Result<(String, String)> {
    let full = format!("{cluster}/{name}");
    let nodes = list(session).await?;
    let node = nodes.iter().find(|node| node.is(cluster, name));
    match (node, machine_id) {
        (None, _) => Err(Error::NothingToRetire(full)),
        (Some(node), Some(machine)) if !force && !node.names(machine) => {
            let named = node.machines_in_words();
            Err(Error::NotItsMachine { node: full, machine: machine.to_owned(), named })
        }
        (Some(node), _) => Ok((full, node.summary())),
    }
}

async fn retire(
    session: &Session,
    (cluster, name): (String, String),
    machine_id: Option<String>,
) -> Result<()> {
    let what = format!("node {cluster}/{name} was not retired");
    let request = v1::RetireNodeRequest {
        node: Some(v1::Node { cluster: cluster.clone(), name: name.clone() }),
        machine_id: machine_id.clone().unwrap_or_default(),
    };
    let answer = session.client.retire_node(request, session.budget()).await;
    let answer = answer.map_err(Error::call(what))?;
    output::write(session.output, &NodeRetired::new(cluster, name, machine_id, answer))
}

async fn accept(
    session: &Session,
    (cluster, name): (String, String),
    machine_id: String,
    known: KnownMachine,
) -> Result<()> {
    let what = format!("node {cluster}/{name} was not accepted as machine {machine_id}");
    let request = v1::AcceptNodeRequest {
        node: Some(v1::Node { cluster: cluster.clone(), name: name.clone() }),
        machine_id: machine_id.clone(),
    };
    let answer = session.client.accept_node(request, session.budget()).await;
    let answer = answer.map_err(Error::call(what))?;
    output::write(session.output, &NodeAccepted::new(cluster, name, machine_id, known, answer))
}
