//! `quoratectl pool list`

use clap::Args;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_core::query::spaces;
use quorate_ctl_core::view::FileVersion;
use quorate_ctl_kube::connect;

use super::view::Pool;
use crate::verb::Verb;

/// List pools, and how full they are
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl pool list")]
pub(crate) struct List {
    /// Only pools of this address space
    #[arg(long)]
    space: Option<String>,
}

impl Verb for List {
    const IS_LIST: bool = true;
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let space = self.space.unwrap_or_default();
        let pools = spaces::pools(session, &space, session.budget()).await?;
        let pools: Vec<Pool> = pools.into_iter().map(Pool::from).collect();
        let mut list = Pool::list(session.output, &pools);
        list.write(&pools)?;
        list.finish_with(&FileVersion::CURRENT)
    }
}
