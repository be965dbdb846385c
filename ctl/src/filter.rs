//! Options that several lists share.

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use quorate_proto::v1;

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

    /// For requests that filter by node: one without a name stands for all of its cluster.
    pub(crate) fn nodes(self) -> Option<v1::Node> {
        self.cluster.map(|cluster| v1::Node { cluster, name: String::new() })
    }
}
