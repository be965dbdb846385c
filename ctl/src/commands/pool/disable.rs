//! `quoratectl pool disable`

use clap::Args;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_kube::connect;

use super::stored::{PoolName, set_disabled, show};
use crate::verb::Verb;

/// Stop assigning new addresses from a pool
///
/// Pods keep the addresses that they have. A new pod gets one from the next pool in its network's
/// configuration. If there is none, the pod does not start.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl pool disable prod")]
pub(crate) struct Disable {
    #[command(flatten)]
    pool: PoolName,
}

impl Verb for Disable {
    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        show(session, "disabled", set_disabled(session, &self.pool, true).await?)
    }
}
