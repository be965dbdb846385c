//! `quoratectl pool delete`

use clap::Args;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output;
use quorate_ctl_core::view::Deleted;
use quorate_ctl_kube::connect;
use quorate_proto::v1;

use super::stored::PoolName;
use crate::verb::Verb;

/// Delete a pool that has no address in use
///
/// The command does not ask for confirmation. It is refused while addresses of the pool are in use;
/// quoratectl address list --pool NAME shows them. Addresses that wait for a pod to return become free;
/// --cooling shows those. A pool with --per-node is deleted with all its subnets.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl pool delete prod")]
pub(crate) struct Delete {
    #[command(flatten)]
    pool: PoolName,
}

impl Verb for Delete {
    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let PoolName { space, name } = self.pool;
        let deleted = format!("pool {space}:{name}");
        let request = v1::DeletePoolRequest { space, name };
        let answer = session.client.delete_pool(request, session.budget()).await;
        let answer = answer.map_err(Error::call(format!("{deleted} was not deleted")))?;
        let revision = answer.header.and_then(|header| header.revision).map(Into::into);
        output::write(session.output, &Deleted { deleted, revision })
    }
}
