//! `quoratectl reservation delete`

use clap::Args;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::view::Deleted;
use quorate_ctl_core::{output, parse};
use quorate_ctl_kube::connect;
use quorate_netconf::addresses::Span;
use quorate_proto::v1;

use super::view::range_text;
use crate::verb::Verb;

/// Delete a reservation
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl reservation delete 10.20.0.8-10.20.0.15")]
pub(crate) struct Delete {
    /// The same address or range as when the reservation was created
    #[arg(value_parser = parse::range, value_name = "ADDRESS|FIRST-LAST")]
    range: Span,
    /// Address space of the reservation
    #[arg(long, default_value = "default")]
    space: String,
}

impl Verb for Delete {
    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let Delete { range, space } = self;
        let (first, last) = (range.first.to_string(), range.last.to_string());
        let deleted = format!("reservation {} of space {space}", range_text(&first, &last));
        let request = v1::DeleteReservationRequest { space, first, last };
        let answer = session.client.delete_reservation(request, session.budget()).await;
        let answer = answer.map_err(Error::call(format!("{deleted} was not deleted")))?;
        let revision = answer.header.and_then(|header| header.revision).map(Into::into);
        output::write(session.output, &Deleted { deleted, revision })
    }
}
