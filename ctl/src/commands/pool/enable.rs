//! `quoratectl pool enable`

use clap::Args;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_kube::connect;

use super::stored::{PoolName, set_disabled, show};
use crate::verb::Verb;

/// Let a disabled pool assign addresses again
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl pool enable prod")]
pub(crate) struct Enable {
    #[command(flatten)]
    pool: PoolName,
}

impl Verb for Enable {
    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        show(session, "enabled", set_disabled(session, &self.pool, false).await?)
    }
}
