//! `quoratectl node retire`

use clap::Args;
use quorate_ctl_core::confirm::{self, Confirmed};
use quorate_ctl_core::error::{Error, PartError, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::session::Session;
use quorate_ctl_core::view::node::full_name;
use quorate_ctl_core::view::parts::{Attachment, Revision};
use quorate_ctl_core::{output, parse, query};
use quorate_ctl_kube::connect;
use quorate_proto::v1;
use quorate_proto::v1::list_agents_request::Rehearsed;
use quorate_text::view::{Style, Value, View, grid};
use quorate_text::words::{counted, escape, or_dash};
use serde::Serialize;

use super::first_report;
use super::rehearsal::rehearse;
use crate::verb::Verb;

/// Confirm that a node is dead, and release all addresses that it holds
///
/// Use this only for a node that is switched off, wiped or taken away, so that none of its containers
/// runs or will ever run again. The cluster refuses if the node has reported running pods or claims in the last
/// five minutes. But a node that is merely unreachable may have some too, and other pods would get their addresses.
/// The old name of a renamed node is refused while only that name has one of the node's claims.
///
/// If the node turns out to be alive, its next report protects its pods. It gets no new address until node accept.
/// Requests that it sent before and that arrive late are refused. Its labels are forgotten, and subnets
/// that you have not declared for it become free.
///
/// If another machine now has the name of the node and is in use, give the id of the old machine
/// as --machine-id. Only the addresses of the old machine are released then; labels and subnets stay.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl node retire east/worker-17")]
pub(crate) struct Retire {
    /// Cluster and name of the node, as node list shows them
    #[arg(value_name = "CLUSTER/NODE", value_parser = parse::node)]
    node: (String, String),
    /// Release only what this machine of the node holds
    // An empty value, as of an unset variable, must not mean all machines.
    #[arg(long, value_name = "ID", value_parser = parse::machine_id)]
    machine_id: Option<String>,
    /// Retire the machine even if it has just reported running pods or claims, or if no allocation names it
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    confirmed: Confirmed,
}

impl Verb for Retire {
    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let Retire { node, machine_id, force, confirmed } = self;
        if !confirmed.yes {
            confirm::require_terminal()?;
        }
        let (name, summary) = to_retire(session, &node, machine_id.as_deref(), force).await?;
        if !confirmed.yes {
            let request = v1::RetireNodeRequest {
                node: Some(v1::Node { cluster: node.0.clone(), name: node.1.clone() }),
                machine_id: machine_id.clone().unwrap_or_default(),
                force,
            };
            rehearse(session, Rehearsed::Retire(request), format!("node {name} was not retired"))
                .await?;
            let machine = machine_id.as_deref().map_or_else(
                || "all its machines".to_owned(),
                |id| format!("machine {}", escape(id)),
            );
            let statement = format!(
                "{summary}\nYou confirm that {name} ({machine}) is dead: none of its containers \
                     runs or will run again. The addresses are released at once."
            );
            confirm::ask(&statement, &name).await?;
        }
        retire(session, node, machine_id, force).await
    }
}

/// Why the request is not even sent.
#[derive(Debug, thiserror::Error)]
enum RetireError {
    #[error(
        "unknown node {0}: the cluster has nothing of it to release. `quoratectl node list` shows all nodes"
    )]
    NothingToRetire(String),
    #[error(
        "nothing was released: no allocation of node {node} names machine {machine} ({named}). Check the id, or add \
         --force to retire that machine anyway"
    )]
    NotItsMachine { node: String, machine: String, named: String },
}

impl PartError for RetireError {}

/// The name of a node that is to be retired, and a summary of what it holds, for the operator who confirms. Without
/// `force`, refuses a machine that the node does not have: it is probably mistyped, and nothing would be released.
async fn to_retire(
    session: &Session,
    (cluster, name): &(String, String),
    machine_id: Option<&str>,
    force: bool,
) -> Result<(String, String)> {
    let full = format!("{cluster}/{name}");
    let nodes = query::nodes(session).await?;
    let node = nodes.iter().find(|node| node.is(cluster, name));
    if machine_id.is_none() && node.is_some_and(|node| node.is_awaited()) {
        output::print_note(&format!(
            "warning: this also ends the recovery's wait for a new machine named {full}. If there is one, do not finish \
             the recovery before `quoratectl node show` lists its addresses. With --machine-id, the recovery keeps waiting"
        ));
    }
    match (node, machine_id) {
        (None, _) => Err(RetireError::NothingToRetire(full).into()),
        (Some(node), Some(machine))
            if !force && !node.names(machine) && !node.has_retired(machine) =>
        {
            let named = node.machines_in_words();
            Err(RetireError::NotItsMachine { node: full, machine: machine.to_owned(), named }
                .into())
        }
        (Some(node), _) => Ok((full, node.summary())),
    }
}

async fn retire(
    session: &Session,
    (cluster, name): (String, String),
    machine_id: Option<String>,
    force: bool,
) -> Result<()> {
    if !force {
        first_report::wait_for(session, &cluster, &name).await?;
    }
    let what = format!("node {cluster}/{name} was not retired");
    let request = v1::RetireNodeRequest {
        node: Some(v1::Node { cluster: cluster.clone(), name: name.clone() }),
        machine_id: machine_id.clone().unwrap_or_default(),
        force,
    };
    let answer = session.client.retire_node(request, session.budget()).await;
    let answer = answer.map_err(Error::call(what))?;
    let revision = answer.header.and_then(|header| header.revision).map(Into::into);
    let released = answer.released.into_iter().map(Attachment::from).collect();
    output::write(session.output, &NodeRetired { cluster, name, machine_id, released, revision })
}

/// A node that was retired.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct NodeRetired {
    cluster: String,
    name: String,
    /// The machine that was retired; null if all machines of the node were.
    machine_id: Option<String>,
    released: Vec<Attachment>,
    revision: Option<Revision>,
}

impl View for NodeRetired {
    fn table(&self, style: Style) -> String {
        let count = counted(self.released.len(), "attachment");
        let node = full_name(&self.cluster, &self.name);
        let machine = self.machine_id.as_ref().map(|id| format!("machine {} of ", escape(id)));
        let summary =
            format!("{}node {node} retired, {count} released", machine.unwrap_or_default());
        if self.released.is_empty() {
            return summary;
        }
        let row = |attachment: &Attachment| -> [Value; 3] {
            [
                or_dash(&attachment.network).into(),
                escape(&attachment.container_id).into(),
                or_dash(&attachment.ifname).into(),
            ]
        };
        let rows = self.released.iter().map(row);
        format!("{summary}\n{}", grid(style, ["NETWORK", "CONTAINER", "IFNAME"], rows, ""))
    }
}
