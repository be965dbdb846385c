//! `quoratectl recovery status`

use clap::Args;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{self, print_note};
use quorate_ctl_core::query;
use quorate_ctl_core::session::Session;
use quorate_ctl_core::time;
use quorate_ctl_core::view::node::Node;
use quorate_ctl_kube::connect;
use quorate_proto::v1;
use quorate_text::view::{Style, Value, View, grid};
use quorate_text::words::{escape, or_dash};
use serde::Serialize;

use crate::filter::ClusterFilter;
use crate::verb::Verb;

/// Show which nodes have reported the addresses that they hold
///
/// Agents report on their own, within a minute or two. A node that was added after the backup is missing in
/// the list until it reports.
///
/// REPORT is one of: done; missing (the node has not reported); waits (its report was not complete, and its
/// agent logs why); skipped (the recovery goes on without it); nothing (the node was retired, and has got no
/// address since).
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl recovery status")]
pub(crate) struct Status {
    #[command(flatten)]
    only: ClusterFilter,
}

impl Verb for Status {
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        self.only.check(session).await;
        output::write(session.output, &read(session, self.only.name()).await?)
    }
}

pub(super) async fn read(session: &Session, cluster: &str) -> Result<Recovery> {
    let v1::ListNodesResponse { recovering, lost_pools, survived_wall_ms, .. } =
        query::first_node(session, cluster).await?;
    let nodes = query::nodes_of(session, cluster).await?;
    if let Some(node) =
        nodes.iter().find(|node| node.is_awaited() && node.certificate == Some("revoked"))
    {
        print_note(&format!(
            "note: revoked nodes such as {} cannot report. Check `quoratectl certs revoked`: a restore brings back the \
             revocations of its backup",
            node.full_name()
        ));
    }
    Ok(Recovery {
        recovering,
        nodes,
        lost_pools,
        last_surviving_change: time::rfc3339(survived_wall_ms),
        survived_wall_ms,
        is_filtered: !cluster.is_empty(),
    })
}

/// The nodes, and which of them have reported the addresses that they hold.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Recovery {
    /// Whether the cluster is recovering, and assigns no new address.
    pub(crate) recovering: bool,
    pub(crate) nodes: Vec<Node>,
    /// During a recovery: the pools that reports name and the cluster lacks, as SPACE:NAME.
    lost_pools: Vec<String>,
    /// During a recovery: the time of the last change that the cluster still has; null if it has none.
    last_surviving_change: Option<String>,
    #[serde(skip)]
    survived_wall_ms: u64,
    /// Whether these are the nodes of one Kubernetes cluster only.
    #[serde(skip)]
    is_filtered: bool,
}

impl Recovery {
    /// Whether it began with neither a backup nor a disk.
    pub(super) fn has_lost_all_settings(&self) -> bool {
        self.recovering && self.survived_wall_ms == 0
    }

    /// Names of the nodes that have not reported, and that the cluster takes for gone if these are all nodes.
    pub(crate) fn gone(&self, all: &[v1::Node]) -> String {
        let gone = self.nodes.iter().filter(|node| node.is_gone(all));
        let names: Vec<String> = gone.map(Node::full_name).collect();
        names.join(", ")
    }

    /// Advice for the nodes whose reports may not count because of a retirement. Empty if there are none.
    fn about_retired(&self) -> String {
        let silent = self.nodes.iter().filter(|node| node.is_awaited() || node.is_skipped());
        let names = Vec::from_iter(silent.filter(|node| node.was_retired()).map(Node::full_name));
        if names.is_empty() {
            return String::new();
        }
        format!(
            "\n\nThese nodes have a retired machine, whose report does not count: {}. If that machine is in use again, and no \
             other has its name, run `quoratectl node accept`.",
            names.join(", ")
        )
    }

    /// What pods get while nodes are skipped.
    fn about_risk(&self) -> String {
        match self.nodes.iter().find(|node| node.is_skipped() && !node.is_risk_accepted) {
            Some(node) => format!(
                "Until then, pods get only a part of each pool, and only after a probe. To accept the risk of a duplicate \
                 instead, run `quoratectl recovery skip-node {} --force`.",
                node.full_name()
            ),
            None => "They were skipped by force, so new pods can get the addresses of their pods."
                .to_owned(),
        }
    }

    /// What no report brings back.
    fn lost_settings(&self) -> String {
        let lost = match self.survived_wall_ms {
            0 => "Nodes report only addresses. Pools and reservations that the cluster lacks are lost".to_owned(),
            ms => format!(
                "The last change that has survived is from {}. Pools and reservations that are newer are lost",
                time::local(ms)
            ),
        };
        let pools =
            self.lost_pools().map(|it| format!("\nRunning pods use these lost pools: {it}."));
        format!(
            "{lost}: create them again before you finish the recovery.{}",
            pools.unwrap_or_default()
        )
    }

    /// The names of the pools that pods use and the cluster lacks, if there are any.
    pub(super) fn lost_pools(&self) -> Option<String> {
        (!self.lost_pools.is_empty()).then(|| escape(&self.lost_pools.join(", ")).to_string())
    }
}

impl View for Recovery {
    fn table(&self, style: Style) -> String {
        let skipped =
            Vec::from_iter(self.nodes.iter().filter(|node| node.is_skipped()).map(Node::full_name));
        if !self.recovering {
            let over = "the cluster is not recovering: it assigns new addresses";
            if skipped.is_empty() {
                return over.to_owned();
            }
            return format!(
                "{over}\n\nThese nodes were skipped, and may use addresses that the cluster does not know: {}. Start their \
                 agents, taint those that are off, or run `quoratectl node retire CLUSTER/NODE` for those that are \
                 gone for good. {}{}",
                skipped.join(", "),
                self.about_risk(),
                self.about_retired()
            );
        }
        let row = |node: &Node| -> [Value; 4] {
            [
                node.full_name().into(),
                node.report(),
                node.attachments.into(),
                or_dash(node.last_contact().unwrap_or_default()).into(),
            ]
        };
        let header = ["NODE", "REPORT", "ATTACHMENTS", "LAST CONTACT"];
        let nodes = grid(style, header, self.nodes.iter().map(row), "no node has reported yet");
        let next = if self.is_filtered && !self.nodes.iter().any(Node::is_awaited) {
            "The recovery waits for the nodes of all Kubernetes clusters: leave out --cluster to see them."
        } else if self.nodes.is_empty() {
            "Wait for the agents of all nodes that may run pods. If there are no nodes yet, run `quoratectl recovery \
             skip-node` for a node that will be added, then `quoratectl recovery finish --nodes FILE` with that node in \
             FILE."
        } else if self.nodes.iter().any(Node::is_awaited) {
            "Wait for the nodes that are missing or waiting. For a node that cannot report, run `quoratectl recovery \
             skip-node`; for one that is dead, `quoratectl node retire`. If a new machine has taken its name, wait for \
             that one instead."
        } else if self.nodes.iter().any(Node::is_retired) {
            "Only retired nodes have not reported. If a new machine has taken such a name, wait for it. If there are no \
             other nodes, end the recovery with `quoratectl recovery finish --nodes FILE`."
        } else if !skipped.is_empty() {
            "The recovery does not wait for the skipped nodes. If no other node is missing here, end it with `quoratectl \
             recovery finish --nodes FILE`."
        } else {
            "All nodes that the cluster knows have reported. If there are no others, end the recovery with `quoratectl \
             recovery finish --nodes FILE`."
        };
        format!(
            "the cluster is recovering: no new addresses until every node has reported\n\n{nodes}\n\n{}\n\n{next}{}\n\n\
             `quoratectl recover` takes these steps for you.",
            self.lost_settings(),
            self.about_retired()
        )
    }
}
