//! `quoratectl address release`

use std::collections::BTreeSet;
use std::net::IpAddr;

use quorate_proto::space::DEFAULT_SPACE;
use quorate_proto::v1;

use super::{leaks, print_note, spaces};
use crate::cli::diagnose::ReleaseArgs;
use crate::cli::parse::Range;
use crate::error::{Error, Result};
use crate::session::Session;
use crate::view::release::{Holder, Opinion, Released};
use crate::{confirm, output};

/// Why nothing was released.
#[derive(Debug, thiserror::Error)]
enum ReleaseError {
    #[error(
        "nothing was released: {0} is not in use. `quoratectl address show {0}` shows its state"
    )]
    NotInUse(IpAddr),
    #[error("nothing was released: the address is held by {0}. Check the address and --owner")]
    OtherOwner(String),
    #[error("nothing was released: the address is held by {0}. Choose one with --owner or --space")]
    Several(String),
    #[error(
        "nothing was released: the agent has found that the address may be in use. Delete the pod instead, or add --force"
    )]
    InUse,
}

pub(super) async fn run(session: &Session, arguments: ReleaseArgs) -> Result<()> {
    let ReleaseArgs { address, space, owner, force } = arguments;
    let holders = holders(session, address, space).await?;
    let holder = choose(&holders, address, owner.as_deref()).map_err(Error::command)?;
    let attachment = holder.allocation.attachment.clone().unwrap_or_default();
    let agents = leaks::agents(session, attachment.node.as_ref()).await?;
    let opinion =
        Opinion::of(agents.iter().find(|agent| agent.node == attachment.node), &holder.allocation);
    holder.details(&opinion).lines().for_each(print_note);
    if opinion.may_be_in_use && !force {
        return Err(Error::command(ReleaseError::InUse));
    }
    if owner.is_none() {
        let unasked = Error::Usage(
            "there is no terminal to ask on: confirm the release with --owner and the holder's name",
        );
        confirm::require_terminal().or(Err(unasked))?;
        confirm::ask(
            "You confirm that this container is gone. Other pods will get its addresses.",
            &holder.name(),
        )?;
    }
    // With the revision that the operator has seen: an ADD since then shows that the container lives.
    let request = v1::ReleaseAddressRequest {
        space: holder.space.clone(),
        address: address.to_string(),
        attachment: Some(attachment),
        if_revision: holder.allocation.revision,
    };
    let answer = session.client.release_address(request, session.budget()).await;
    let answer = answer.map_err(Error::call(format!("{address} was not released")))?;
    output::write(session.output, &Released::new(holder, answer))?;
    if holders.iter().filter(|other| other.space == holder.space).count() > 1 {
        print_note("note: another launcher pod of the virtual machine still has the address");
    }
    Ok(())
}

/// The holders of an address in one space, or in all.
async fn holders(session: &Session, address: IpAddr, space: Option<String>) -> Result<Vec<Holder>> {
    let mut names = BTreeSet::from([space.as_deref().unwrap_or(DEFAULT_SPACE).to_owned()]);
    if space.is_none() {
        let pools = spaces::pools(session, "", session.budget()).await?;
        names.extend(spaces::with_pool_for(&pools, Range { first: address, last: address }));
    }
    let mut holders = Vec::new();
    for space in names {
        let request = v1::GetAddressRequest {
            space: space.clone(),
            address: address.to_string(),
            ..Default::default()
        };
        let answer = session.client.get_address(request, session.budget()).await;
        let answer = answer.map_err(Error::call(format!("{address} was not released")))?;
        let allocations = answer.allocation.into_iter().chain(answer.shared_with);
        holders.extend(allocations.map(|allocation| Holder { space: space.clone(), allocation }));
    }
    Ok(holders)
}

fn choose<'a>(
    holders: &'a [Holder],
    address: IpAddr,
    owner: Option<&str>,
) -> std::result::Result<&'a Holder, ReleaseError> {
    let all = || holders.iter().map(Holder::summary).collect::<Vec<_>>().join(" and ");
    let mut meant = holders.iter().filter(|holder| owner.is_none_or(|owner| holder.is(owner)));
    match (meant.next(), meant.next()) {
        (Some(holder), None) => Ok(holder),
        (Some(_), Some(_)) => Err(ReleaseError::Several(all())),
        (None, _) if holders.is_empty() => Err(ReleaseError::NotInUse(address)),
        (None, _) => Err(ReleaseError::OtherOwner(all())),
    }
}
