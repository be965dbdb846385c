//! `quoratectl node accept`

use clap::Args;
use quorate_ctl_core::confirm::{self, Confirmed};
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::session::Session;
use quorate_ctl_core::view::node::{Machine, Node, full_name};
use quorate_ctl_core::view::parts::Revision;
use quorate_ctl_core::{output, parse, query};
use quorate_ctl_kube::connect;
use quorate_proto::v1;
use quorate_proto::v1::list_agents_request::Rehearsed;
use quorate_text::view::{Style, View};
use quorate_text::words::{counted, escape};
use serde::Serialize;

use super::first_report;
use super::rehearsal::rehearse;
use crate::verb::Verb;

/// Confirm that a node was reinstalled or replaced by another machine
///
/// You confirm that the machine with this id now has the name of the node, and that the containers of
/// the node's earlier machines are gone. The node's agent then releases their addresses, within a quarter of an hour:
/// it waits ten minutes before it releases more than half of what a node has.
/// Without this command it never does.
///
/// The machine id is in /etc/machine-id on the node as it is now. The output lists the machines that the
/// node's allocations named before, and says whether the cluster knew the id. It does not know that of a
/// machine that was just set up, nor one with a typing error.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  quoratectl node accept east/w-17 --machine-id 9a41c6b2d7e84a31b0c5e6f7a8b9c007")]
pub(crate) struct Accept {
    /// Cluster and name of the node, as node list shows them
    #[arg(value_name = "CLUSTER/NODE", value_parser = parse::node)]
    node: (String, String),
    /// Id of the machine that the node is now, as /etc/machine-id has it
    #[arg(long, value_name = "ID", value_parser = parse::machine_id)]
    machine_id: String,
    /// Accept it even if another machine of the node has just reported running pods or claims
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    confirmed: Confirmed,
}

impl Verb for Accept {
    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let Accept { node, machine_id, force, confirmed } = self;
        if !confirmed.yes {
            confirm::require_terminal()?;
        }
        let (cluster, name) = node;
        let known = KnownMachine::new(&query::nodes(session).await?, &cluster, &name, &machine_id);
        if !confirmed.yes {
            let full = format!("{cluster}/{name}");
            let Some(summary) = known.summary() else { return Err(Error::UnknownNode(full)) };
            let node = Some(v1::Node { cluster: cluster.clone(), name: name.clone() });
            let request = v1::AcceptNodeRequest { node, machine_id: machine_id.clone(), force };
            rehearse(session, Rehearsed::Accept(request), format!("node {full} was not accepted"))
                .await?;
            let statement = format!(
                "{summary}\n{}You confirm that {full} is now machine {}, and that the containers of its \
                     earlier machines are gone. Its agent will release their addresses.",
                known.note(&machine_id).map(|note| note + "\n").unwrap_or_default(),
                escape(&machine_id)
            );
            confirm::ask(&statement, &full).await?;
        }
        accept(session, (cluster, name), machine_id, force, known).await
    }
}

async fn accept(
    session: &Session,
    (cluster, name): (String, String),
    machine_id: String,
    force: bool,
    known: KnownMachine,
) -> Result<()> {
    if !force && known.machines().iter().any(|it| it.machine_id != machine_id) {
        first_report::wait_for(session, &cluster, &name).await?;
    }
    let what = format!("node {cluster}/{name} was not accepted as machine {machine_id}");
    let request = v1::AcceptNodeRequest {
        node: Some(v1::Node { cluster: cluster.clone(), name: name.clone() }),
        machine_id: machine_id.clone(),
        force,
    };
    let answer = session.client.accept_node(request, session.budget()).await;
    let answer = answer.map_err(Error::call(what))?;
    let accepted = NodeAccepted {
        cluster,
        name,
        accepted: answer.accepted,
        machines_before: known.machines().to_vec(),
        new_machine: known.is_new(),
        note: known.note(&machine_id),
        other_nodes: known.other_nodes,
        machine_id,
        revision: answer.header.and_then(|header| header.revision).map(Into::into),
    };
    output::write(session.output, &accepted)
}

/// What the cluster knew of a node and a machine before the node was accepted as that machine.
#[derive(Debug)]
pub(crate) struct KnownMachine {
    /// The node, if the cluster knew it.
    node: Option<Node>,
    /// Whether an allocation of the node names the machine, or the machine was retired.
    of_the_node: bool,
    /// Names of other nodes with allocations that name the machine.
    other_nodes: Vec<String>,
}

impl KnownMachine {
    pub(crate) fn new(nodes: &[Node], cluster: &str, name: &str, machine_id: &str) -> Self {
        let names = |node: &&Node| {
            node.names(machine_id) || node.is(cluster, name) && node.has_retired(machine_id)
        };
        let (own, others): (Vec<&Node>, Vec<&Node>) =
            nodes.iter().filter(names).partition(|node| node.is(cluster, name));
        KnownMachine {
            node: nodes.iter().find(|node| node.is(cluster, name)).cloned(),
            of_the_node: !own.is_empty(),
            other_nodes: others.into_iter().map(Node::full_name).collect(),
        }
    }

    /// What the node holds, for the operator who has to confirm. `None` if the cluster does not know the node.
    pub(crate) fn summary(&self) -> Option<String> {
        self.node.as_ref().map(Node::summary)
    }

    /// Whether no allocation of any node names the machine.
    fn is_new(&self) -> bool {
        !self.of_the_node && self.other_nodes.is_empty()
    }

    /// A note for an id that could be mistyped, or copied from another node.
    pub(crate) fn note(&self, machine_id: &str) -> Option<String> {
        let id = escape(machine_id);
        if self.is_new() {
            return Some(format!(
                "note: the cluster has not seen machine {id} before. That is normal for a machine that was just set \
                 up; otherwise compare the id with /etc/machine-id on the node"
            ));
        }
        let others = self.other_nodes.join(", ");
        (!others.is_empty()).then(|| {
            format!("note: allocations of {others} name machine {id} as well. Check that the id is not theirs")
        })
    }

    fn machines(&self) -> &[Machine] {
        self.node.as_ref().map_or(&[], |node| &node.machines)
    }
}

/// A node that was accepted as another machine.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct NodeAccepted {
    cluster: String,
    name: String,
    machine_id: String,
    /// Number of attachments of the node's earlier machines, which now count as this machine's.
    accepted: u64,
    /// Machines that the node's allocations named before.
    machines_before: Vec<Machine>,
    /// Whether no allocation of any node named the machine before.
    new_machine: bool,
    /// Other nodes with allocations that name the machine.
    other_nodes: Vec<String>,
    #[serde(skip)]
    note: Option<String>,
    revision: Option<Revision>,
}

impl View for NodeAccepted {
    fn table(&self, _style: Style) -> String {
        let node = full_name(&self.cluster, &self.name);
        let mut text = format!("node {node} is now machine {}", escape(&self.machine_id));
        if self.accepted > 0 {
            let count = counted(self.accepted, "attachment");
            text += &format!(
                "; its agent will release {count} of earlier machines, which can take a quarter of an hour"
            );
        }
        if !self.machines_before.is_empty() {
            text.push_str("\nbefore this command:");
            text.extend(self.machines_before.iter().map(Machine::line));
        }
        if let Some(note) = &self.note {
            text.push('\n');
            text.push_str(note);
        }
        text
    }
}
