//! `quoratectl audit`

use clap::Args;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_core::view::event::AuditEntry;
use quorate_ctl_kube::connect;
use quorate_proto::v1;

use super::history::{Period, list};
use crate::verb::Verb;

/// Show who changed what, and with which result
///
/// The newest call comes first. -o wide shows the arguments in full, and the address of the caller.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl audit --since 7d")]
pub(crate) struct Audit {
    /// Only calls about this pool
    #[arg(long, value_name = "NAME")]
    pool: Option<String>,
    #[command(flatten)]
    period: Period,
}

impl Verb for Audit {
    const IS_LIST: bool = true;
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let filter = v1::EventFilter {
            pool: self.pool.unwrap_or_default(),
            kinds: vec![v1::EventKind::Operation.into()],
            ..v1::EventFilter::default()
        };
        let rows = |events: &[v1::Event]| events.iter().map(AuditEntry::from).collect();
        list(session, filter, self.period, rows).await
    }
}
