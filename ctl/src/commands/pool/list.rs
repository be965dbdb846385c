//! `quoratectl pool list`

use clap::Args;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_core::query::placement::{placement_of, subnets};
use quorate_ctl_core::query::spaces;
use quorate_ctl_core::view::FileVersion;
use quorate_ctl_kube::connect;
use quorate_proto::v1;

use super::view::Pool;
use crate::verb::Verb;

/// List pools, and how full they are
///
/// The subnets of nodes are counted in their pool. quoratectl pool subnets lists them.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl pool list")]
pub(crate) struct List {
    /// Only pools of this address space
    #[arg(long)]
    space: Option<String>,
    /// Only the pools of this group
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// Also list the subnets that belong to nodes. With -o yaml, that makes a file which declares them all
    #[arg(long)]
    subnets: bool,
}

impl Verb for List {
    const IS_LIST: bool = true;
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let (space, group) = (self.space.unwrap_or_default(), self.group.unwrap_or_default());
        let request = v1::ListPoolsRequest { space, group, ..Default::default() };
        let mut pools = spaces::pools_by(session, request.clone(), session.budget()).await?;
        if self.subnets {
            let has_node = |subnet: &v1::PoolStatus| {
                placement_of(subnet).is_some_and(|it| !it.nodes.is_empty())
            };
            pools.extend(subnets(session, request).await?.into_iter().filter(has_node));
        }
        let pools: Vec<Pool> = pools.into_iter().map(Pool::from).collect();
        let mut list = Pool::list(session.output, &pools);
        list.write(&pools)?;
        list.finish_with(&FileVersion::CURRENT)
    }
}
