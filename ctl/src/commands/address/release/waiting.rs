//! Ends the wait of an address for a pod that has ended.

use std::net::IpAddr;

use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::session::Session;
use quorate_ctl_core::{confirm, output};
use quorate_proto::identity::describe_cut_name;
use quorate_proto::v1;
use quorate_text::view::{Style, View};
use quorate_text::words::escape;
use serde::Serialize;

use super::{NO_TERMINAL, ReleaseError};

/// An address that no longer waits.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Ended {
    released: Vec<String>,
    waited_for: String,
}

impl View for Ended {
    fn table(&self, _style: Style) -> String {
        escape(&format!("{} no longer waits for {}", self.released.join(", "), self.waited_for))
    }
}

/// `found` has the address in each space that may be meant.
pub(super) async fn end(
    session: &Session,
    address: IpAddr,
    found: &[(String, v1::GetAddressResponse)],
    (owner, is_confirmed, force): (Option<&str>, bool, bool),
) -> Result<()> {
    let waits = found.iter().filter(|(_, it)| it.rest.is_some() && !it.identity.is_empty());
    let waits = Vec::from_iter(waits.map(|(space, it)| (space, it.identity.as_str())));
    let all = || {
        let each = waits.iter().map(|(space, it)| format!("the wait for {it} (space {space})"));
        Vec::from_iter(each).join(" and ")
    };
    let is_meant = |(_, identity): &&(&String, &str)| {
        owner.is_none_or(|owner| owner == *identity || owner == without_cluster(identity))
    };
    let (space, identity) = match Vec::from_iter(waits.iter().filter(is_meant))[..] {
        [one] => *one,
        [] if waits.is_empty() => return Err(ReleaseError::NotInUse(address).into()),
        [] => return Err(ReleaseError::OtherOwner(all()).into()),
        _ => return Err(ReleaseError::Several(all()).into()),
    };
    let mut rests =
        found.iter().filter(|(it, _)| it == space).filter_map(|(_, it)| it.rest.as_ref());
    if !force && rests.any(|it| it.workload == describe_cut_name(identity)) {
        return Err(ReleaseError::MayBeOfGuest.into());
    }
    if !is_confirmed {
        confirm::require_terminal().map_err(|_none| Error::Usage(NO_TERMINAL))?;
        let risk = format!(
            "{address} waits for {identity}. If that pod returns, it may get another address."
        );
        confirm::ask(&escape(&risk), without_cluster(identity)).await?;
    }
    let request = v1::ReleaseAddressRequest {
        space: space.clone(),
        address: address.to_string(),
        waits_for: identity.to_owned(),
        ..Default::default()
    };
    let answer = session.client.release_address(request, session.budget()).await;
    let released = answer.map_err(Error::call(format!("{address} was not released")))?.released;
    output::write(session.output, &Ended { released, waited_for: identity.to_owned() })
}

fn without_cluster(identity: &str) -> &str {
    identity.split_once('/').map_or(identity, |(_, rest)| rest)
}
