//! `quoratectl pool show`

use clap::Args;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output;
use quorate_ctl_kube::connect;

use super::stored::{PoolName, get};
use super::view::PoolFile;
use crate::verb::Verb;

/// Show one pool with all its settings
///
/// The output of -o yaml is a file for quoratectl apply.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl pool show prod")]
pub(crate) struct Show {
    #[command(flatten)]
    pool: PoolName,
}

impl Verb for Show {
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let pool = get(session, &self.pool).await?;
        output::write(session.output, &PoolFile::from(pool))
    }
}
