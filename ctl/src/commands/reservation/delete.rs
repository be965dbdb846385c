//! `quoratectl reservation delete`

use clap::Args;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::session::Session;
use quorate_ctl_core::view::Deleted;
use quorate_ctl_core::{output, parse, query};
use quorate_ctl_kube::connect;
use quorate_netconf::addresses::Span;
use quorate_proto::mac::Mac;
use quorate_proto::v1;
use quorate_text::words::counted;

use super::view::range_text;
use crate::verb::Verb;

/// Delete a reservation, or those that probes have made
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl reservation delete 10.20.0.8-10.20.0.15")]
pub(crate) struct Delete {
    /// The same address or range as when the reservation was created
    #[arg(value_parser = parse::range, value_name = "ADDRESS|FIRST-LAST", group = "which")]
    #[arg(required_unless_present_any = ["mac", "found_by"])]
    range: Option<Span>,
    /// Delete all reservations that probes have made for this device
    #[arg(long, group = "which")]
    mac: Option<Mac>,
    /// Delete all reservations that the probes of this node have made
    #[arg(long, value_parser = parse::node, value_name = "CLUSTER/NODE", group = "which")]
    found_by: Option<(String, String)>,
    /// Address space of the reservation [default: default; with --mac or --found-by, every space]
    #[arg(long)]
    space: Option<String>,
}

impl Verb for Delete {
    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let deleted = match self.range {
            Some(Span { first, last }) => {
                let space = self.space.unwrap_or_else(|| "default".to_owned());
                delete(session, space, first.to_string(), last.to_string()).await?
            }
            None => self.delete_those_of_probes(session).await?,
        };
        output::write(session.output, &deleted)
    }
}

impl Delete {
    async fn delete_those_of_probes(self, session: &Session) -> Result<Deleted> {
        let node = self.found_by.map(|(cluster, name)| v1::Node { cluster, name });
        let is_meant = |it: &v1::Responder| match self.mac {
            Some(mac) => it.mac.parse() == Ok(mac),
            None => it.found_by == node,
        };
        let space = self.space.unwrap_or_default();
        let mut all = query::reservations(session, &space, space.is_empty()).await?;
        all.retain(|it| it.responder.as_ref().is_some_and(is_meant));
        if all.is_empty() {
            let node = node.map(|it| format!("node {}/{}", it.cluster, it.name));
            return Err(Error::NoSuchResponder(
                self.mac.map(|mac| format!("device {mac}")).or(node).unwrap_or_default(),
            ));
        }
        let mut deleted = Deleted { deleted: counted(all.len(), "reservation"), revision: None };
        for v1::Reservation { space, first, last, .. } in all {
            deleted.revision = delete(session, space, first, last).await?.revision;
        }
        Ok(deleted)
    }
}

async fn delete(session: &Session, space: String, first: String, last: String) -> Result<Deleted> {
    let deleted = format!("reservation {} of space {space}", range_text(&first, &last));
    let request = v1::DeleteReservationRequest { space, first, last };
    let answer = session.client.delete_reservation(request, session.budget()).await;
    let answer = answer.map_err(Error::call(format!("{deleted} was not deleted")))?;
    let revision = answer.header.and_then(|header| header.revision).map(Into::into);
    Ok(Deleted { deleted, revision })
}
