//! `quoratectl cluster upgrade`

use clap::Args;
use quorate_client::Reason;
use quorate_ctl_core::confirm::{self, Confirmed};
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{self, print_note};
use quorate_ctl_core::query::placement::groups_in_old_order;
use quorate_ctl_core::query::spaces;
use quorate_ctl_core::session::Session;
use quorate_ctl_core::view::Message;
use quorate_ctl_kube::connect;
use quorate_proto::v1;
use quorate_text::view::{Style, View as _};

use super::version::versions;
use crate::verb::Verb;

/// The cluster version in which the more specific pool of a group comes first.
const REORDERING_VERSION: u32 = 4;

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
        output::write(session.output, &Message(message))?;
        if answer.version >= REORDERING_VERSION {
            note_old_orders(session).await;
        }
        Ok(())
    }
}

/// The upgrade is done, so this cannot fail the command. `doctor` names the same groups.
async fn note_old_orders(session: &Session) {
    let pools = spaces::pools(session, "", session.budget()).await.unwrap_or_default();
    let groups = Vec::from_iter(groups_in_old_order(&pools));
    if groups.is_empty() {
        return;
    }
    print_note(
        "note: in a group, the more specific pool now comes first. That would change these groups, so they keep their old order:",
    );
    groups.iter().for_each(|group| print_note(&format!("  {group}")));
    print_note(
        "To switch a group to the new order, give one of its pools a priority: `quoratectl pool update POOL --priority 0`. \
         See docs/operate/upgrade.md#the-order-in-groups",
    );
}
