//! `quoratectl cluster upgrade`

use clap::Args;
use quorate_client::Reason;
use quorate_ctl_core::confirm::{self, Confirmed};
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output;
use quorate_ctl_core::view::Message;
use quorate_ctl_kube::connect;
use quorate_proto::v1;
use quorate_text::view::{Style, View as _};

use super::version::versions;
use crate::verb::Verb;

/// Raise the version of the cluster, once all replicas run the new build
///
/// There is no way back: a replica of an older build can no longer start or join. The command is
/// refused while a member does not support the version or does not answer. If a member is gone for
/// good, remove it first with quoratectl member remove.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl cluster upgrade")]
pub(crate) struct Upgrade {
    /// Version to raise the cluster to [default: the newest that a replica supports]
    #[arg(long, value_name = "VERSION")]
    to: Option<u32>,
    #[command(flatten)]
    confirmed: Confirmed,
}

impl Verb for Upgrade {
    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        if !self.confirmed.yes {
            confirm::require_terminal()?;
            let now = versions(session).await?.table(Style::PLAIN);
            let statement = format!(
                "{now}\n\nAfter the upgrade, replicas of an older build can no longer start or join."
            );
            confirm::ask(&statement, "upgrade").await?;
        }
        let version = match self.to {
            Some(version) => version,
            // If one of the replicas does not support it, the cluster refuses and names that replica.
            None => versions(session).await?.newest(),
        };
        let request = v1::UpgradeClusterRequest { version };
        let answer = session.client.upgrade_cluster(request, session.budget()).await;
        let answer = answer.map_err(|source| {
        let silent = source.reason == Some(Reason::WouldLoseMajority);
        let remedy = silent.then_some(
            "if that replica is gone for good, remove it first with `quoratectl member remove NAME`",
        );
        Error::Call { what: "the cluster was not upgraded".to_owned(), source, remedy }
    })?;
        let message = format!("the cluster now has version {}", answer.version);
        output::write(session.output, &Message(message))
    }
}
