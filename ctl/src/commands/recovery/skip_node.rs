//! `quoratectl recovery skip-node`

use clap::Args;
use quorate_ctl_core::confirm::{self, Confirmed};
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{self, print_note};
use quorate_ctl_core::parse;
use quorate_ctl_core::view::Message;
use quorate_ctl_core::view::node::Node;
use quorate_ctl_kube::connect;
use quorate_proto::v1;

use super::status::read;
use crate::verb::Verb;

/// Stop waiting for the report of a node
///
/// For a node whose agent cannot report. The node keeps the addresses that the cluster knows of, and its next
/// report adds the others. Until then, new pods get only the addresses that the node is least likely to use, and
/// only after a probe. Pods whose network cannot probe wait.
///
/// If the node is dead, use quoratectl node retire instead.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl recovery skip-node east/worker-17")]
pub(crate) struct SkipNode {
    /// Cluster and name of the node, as its agent was given them
    #[arg(value_name = "CLUSTER/NODE", value_parser = parse::node)]
    node: (String, String),
    /// Accept the risk of a duplicate address: pods get all free addresses, also without a probe. This also works
    /// after the recovery has ended
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    confirmed: Confirmed,
}

impl Verb for SkipNode {
    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let SkipNode { node: (cluster, name), force, confirmed } = self;
        let full = format!("{cluster}/{name}");
        let known = read(session, "").await?;
        let listed = known.nodes.iter().find(|node| node.full_name() == full);
        if !known.recovering && force && !listed.is_some_and(Node::is_skipped) {
            return Err(Error::Usage(
                "this node is not skipped. `quoratectl recovery status` names the nodes that are",
            ));
        } else if !known.recovering && !force {
            print_note("note: the cluster is not recovering, so this changes nothing");
        } else if listed.is_none() {
            // Not an error: the cluster may have lost what it knew of the node.
            print_note(&format!(
                "note: the cluster does not know node {full}. If the name is mistyped, run this again with the right \
                 one, and remove the wrong one with `quoratectl node retire`. If there is a node {full} that runs, do not \
                 finish the recovery before `quoratectl recovery status` shows its last contact"
            ));
        }
        if !confirmed.yes {
            confirm::require_terminal()?;
            let statement = match force {
                true => format!(
                    "Until {full} reports, a new pod can get an address that one of its containers uses."
                ),
                false => format!(
                    "Until {full} reports, new pods get only a part of each pool, and only after a probe."
                ),
            };
            confirm::ask(&statement, &full).await?;
        }
        let request = v1::ExcuseNodeRequest { node: Some(v1::Node { cluster, name }), force };
        let answer = session.client.excuse_node(request, session.budget()).await;
        answer.map_err(Error::call(format!("{full} was not skipped")))?;
        let done = match force {
            true => format!("pods get addresses although {full} may use them"),
            false => format!("the recovery does not wait for {full}"),
        };
        output::write(session.output, &Message(done))
    }
}
