//! `quoratectl cluster init`

use clap::Args;
use quorate_client::Endpoint;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::initialize;
use quorate_ctl_core::options::Options;
use quorate_ctl_kube::connect;

use crate::verb::Verb;

/// Initialize a new cluster, once
///
/// Replicas never initialize themselves, because an empty disk may be new or may replace a lost one.
/// The command is safe to repeat: it then shows the cluster that exists, and fails only if the members
/// are not those that you name.
///
/// Without --member, the cluster consists of the replicas that were started with each other as --peer.
/// All members must be running: one that is down could hold the data of an older cluster.
///
/// Without --fresh, the cluster starts with a recovery: pods may still use addresses of an earlier
/// cluster whose disks are lost, so no new address is assigned until every node has reported the
/// addresses that it holds. See quoratectl recovery --help. --fresh is refused while nodes with such pods call.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl cluster init --fresh")]
pub(crate) struct Init {
    /// Name and address of a voter, as it advertises them; repeat for each voter
    #[arg(long = "member", value_name = "NAME=HOST:PORT")]
    members: Vec<Endpoint>,
    /// Confirm that no pod has an address yet, and assign addresses at once
    #[arg(long)]
    fresh: bool,
}

impl Verb for Init {
    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        initialize::run(session, &self.members, self.fresh).await
    }
}
