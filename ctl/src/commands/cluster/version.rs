//! `quoratectl cluster version`

use clap::Args;
use quorate_client::Reason;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{self, print_note};
use quorate_ctl_core::query::replicas::ask_responsive;
use quorate_ctl_core::session::Session;
use quorate_ctl_core::view::cluster::ClusterError;
use quorate_ctl_kube::connect;
use quorate_proto::v1;
use quorate_text::view::{Style, Value, View, grid};
use quorate_text::words::{escape, or_dash};
use serde::Serialize;

use crate::verb::Verb;

/// Show the version of the cluster, and which one each replica supports
///
/// The version of the cluster says which features its log and its state may use. It does not change
/// when replicas get a new build, so that each can go back to the previous build, until you raise it
/// with quoratectl cluster upgrade.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl cluster version")]
pub(crate) struct Version {}

impl Verb for Version {
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        output::write(session.output, &versions(session).await?)
    }
}

pub(super) async fn versions(session: &Session) -> Result<ClusterVersions> {
    let answers = ask_responsive(session).await;
    let replicas = answers.len();
    let (mut statuses, mut refused) = (Vec::new(), 0);
    for (endpoint, answer) in answers {
        match answer {
            Ok(status) => statuses.push(status),
            Err(error) => {
                refused += usize::from(error.reason == Some(Reason::PermissionDenied));
                print_note(&format!("{}: {}", endpoint.name, error.message));
            }
        }
    }
    match statuses.is_empty() {
        false => Ok(ClusterVersions::new(statuses)),
        true if refused > 0 => Err(ClusterError::Refused(refused, replicas).into()),
        true => Err(ClusterError::Unreachable(replicas).into()),
    }
}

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
