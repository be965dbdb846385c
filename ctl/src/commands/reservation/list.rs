//! `quoratectl reservation list`

use clap::Args;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output;
use quorate_ctl_core::query::{self, spaces};
use quorate_ctl_core::view::FileVersion;
use quorate_ctl_kube::connect;

use super::view::Reservation;
use crate::verb::Verb;

/// List reservations
///
/// Without --space, reservations are listed in every space that has a pool. To see those of a space that
/// has no pool yet, name it with --space.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl reservation list")]
pub(crate) struct List {
    /// Only reservations of this space [default: every space]
    #[arg(long)]
    space: Option<String>,
}

impl Verb for List {
    const IS_LIST: bool = true;
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let space = self.space;
        let pools =
            spaces::pools(session, space.as_deref().unwrap_or(""), session.budget()).await?;
        let of = space.as_deref().unwrap_or_default();
        let reservations = query::reservations(session, of, space.is_none()).await?;
        if let Some(space) = space.filter(|_| pools.is_empty() && reservations.is_empty()) {
            return Err(Error::NoSuchSpace(space));
        }
        let rows: Vec<Reservation> = reservations.into_iter().map(Reservation::from).collect();
        let mut list = output::List::new(session.output);
        list.write(&rows)?;
        list.finish_with(&FileVersion::CURRENT)
    }
}
