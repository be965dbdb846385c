//! Options that several lists share.

use std::time::Duration;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use quorate_ctl_core::output::print_note;
use quorate_ctl_core::session::Session;
use quorate_proto::v1;

/// Longest time that checking a name adds to a command.
const CHECK: Duration = Duration::from_secs(1);

/// Limits a list to one Kubernetes cluster.
#[derive(Debug, Args)]
pub(crate) struct ClusterFilter {
    /// Only those of this Kubernetes cluster
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    cluster: Option<String>,
}

impl ClusterFilter {
    /// Empty for all clusters.
    pub(crate) fn name(&self) -> &str {
        self.cluster.as_deref().unwrap_or_default()
    }

    /// Prints a note if the cluster has no nodes, since the empty list for a mistyped name looks like an answer.
    /// Errors are left to the list itself.
    pub(crate) async fn check(&self, session: &Session) {
        if let Some(cluster) = &self.cluster {
            check_cluster(session, cluster).await;
        }
    }

    /// For requests that filter by node: one without a name stands for all of its cluster.
    pub(crate) fn nodes(self) -> Option<v1::Node> {
        self.cluster.map(|cluster| v1::Node { cluster, name: String::new() })
    }
}

/// Prints a note if a Kubernetes cluster has no nodes, and nothing if the call fails.
pub(crate) async fn check_cluster(session: &Session, name: &str) {
    let request = v1::ListNodesRequest {
        cluster: name.to_owned(),
        page_size: 1,
        consistency: session.consistency,
        ..Default::default()
    };
    let answer = session.client.list_nodes(request, session.budget().min(CHECK)).await;
    if answer.is_ok_and(|page| page.nodes.is_empty()) {
        note_unknown_cluster(name);
    }
}

/// Says that the name of a Kubernetes cluster may be mistyped.
pub(crate) fn note_unknown_cluster(name: &str) {
    print_note(&format!(
        "note: no node of Kubernetes cluster {name} is known: check the name with `quoratectl kubernetes list`"
    ));
}
