//! `quoratectl node list`

use clap::Args;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_core::{output, query};
use quorate_ctl_kube::connect;

use crate::filter::ClusterFilter;
use crate::verb::Verb;

/// List nodes that hold addresses or have called the cluster
///
/// VERSION and LAST CONTACT are those of the latest call that the current leader has received.
/// ATTACHMENTS counts the network interfaces of containers that have addresses.
///
/// MACHINES lists the machine ids in the node's allocations. More than one means that the node came
/// back as another machine. The addresses of the old machine stay assigned until you run node accept or
/// node retire.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl node list")]
pub(crate) struct List {
    #[command(flatten)]
    only: ClusterFilter,
}

impl Verb for List {
    const IS_LIST: bool = true;
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        self.only.check(session).await;
        output::List::new(session.output)
            .write_all(&query::nodes_of(session, self.only.name()).await?)
    }
}
