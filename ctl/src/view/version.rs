//! Versions of the cluster and of its replicas.

use quorate_proto::v1;
use quorate_text::view::{Style, Value, View, grid};
use quorate_text::words::{escape, or_dash};
use serde::Serialize;

/// The build of a replica.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Build {
    name: String,
    /// Version of the program.
    version: String,
    /// The highest version of the cluster that it supports.
    supports: u32,
}

/// The version of the cluster, and those that its replicas support.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ClusterVersions {
    cluster_version: u32,
    replicas: Vec<Build>,
}

impl ClusterVersions {
    pub(crate) fn new(statuses: Vec<v1::GetStatusResponse>) -> ClusterVersions {
        let cluster_version = statuses.iter().map(|status| status.cluster_version).max();
        let build = |status: v1::GetStatusResponse| Build {
            name: status.name,
            version: status.version,
            supports: status.supports,
        };
        ClusterVersions {
            cluster_version: cluster_version.unwrap_or_default(),
            replicas: statuses.into_iter().map(build).collect(),
        }
    }

    /// The newest version that a replica supports, or that the cluster has.
    pub(crate) fn newest(&self) -> u32 {
        let supported = self.replicas.iter().map(|build| build.supports);
        supported.max().unwrap_or_default().max(self.cluster_version)
    }
}

impl View for ClusterVersions {
    fn table(&self, style: Style) -> String {
        let row = |build: &Build| -> [Value; 3] {
            let supports = build.supports.to_string();
            let behind = build.supports < self.cluster_version;
            let supports = if behind { Value::Bad(supports) } else { supports.into() };
            [escape(&build.name).into(), or_dash(&build.version).into(), supports]
        };
        let header = ["REPLICA", "BUILD", "SUPPORTS"];
        let replicas = grid(style, header, self.replicas.iter().map(row), "no replicas");
        format!("the cluster has version {}\n\n{replicas}", self.cluster_version)
    }
}
