//! `quoratectl address …`

use std::io::IsTerminal;
use std::net::IpAddr;

use quorate_proto::v1;
use tokio::time::Instant;

use super::{pages, print_note, spaces, until};
use crate::cli::{AddressCommand, parse::Range};
use crate::error::{Error, Result};
use crate::output;
use crate::session::Session;
use crate::view::{AddressDetail, AddressList, RestingList};

pub(super) async fn run(session: &Session, command: AddressCommand) -> Result<()> {
    match command {
        AddressCommand::List { space, pool, node, resting } => {
            let node = node.map(|(cluster, name)| v1::Node { cluster, name });
            let pool = pool.unwrap_or_default();
            list(
                session,
                space,
                &v1::ListAddressesRequest { pool, node, resting, ..Default::default() },
            )
            .await
        }
        AddressCommand::Show { address, space } => show(session, space, address).await,
    }
}

async fn list(
    session: &Session,
    space: Option<String>,
    filter: &v1::ListAddressesRequest,
) -> Result<()> {
    let Found { infos, several_spaces, some_rest } = find(session, space, filter).await?;
    if filter.resting {
        // Replicas of 0.1.0 ignore the flag, and list the addresses that are in use.
        if infos.iter().any(|info| info.rest.is_none()) {
            return Err(Error::LeaderTooOld("list resting addresses"));
        }
        return output::write(session.format, &RestingList::new(infos, several_spaces));
    }
    output::write(session.format, &AddressList::new(infos, several_spaces))?;
    // Only for people: scripts may take anything on stderr for a problem.
    if some_rest && std::io::stdout().is_terminal() {
        print_note("note: some released addresses are resting; --resting shows for whom");
    }
    Ok(())
}

/// The addresses that a node holds.
pub(super) async fn of_node(session: &Session, node: v1::Node) -> Result<AddressList> {
    let filter = v1::ListAddressesRequest { node: Some(node), ..Default::default() };
    let found = find(session, None, &filter).await?;
    Ok(AddressList::new(found.infos, found.several_spaces))
}

/// The result of a search for addresses.
struct Found {
    infos: Vec<v1::AddressInfo>,
    several_spaces: bool,
    /// Whether one of the pools has resting addresses.
    some_rest: bool,
}

/// Reads all pages. The service lists one space at a time.
async fn find(
    session: &Session,
    space: Option<String>,
    filter: &v1::ListAddressesRequest,
) -> Result<Found> {
    let pool = filter.pool.as_str();
    let deadline = Instant::now() + session.budget();
    let mut pools =
        spaces::pools(session, space.as_deref().unwrap_or(""), session.budget()).await?;
    if let (Some(space), true) = (&space, pools.is_empty()) {
        return Err(Error::NoSuchSpace(space.clone()));
    }
    if !pool.is_empty() {
        pools.retain(|status| status.spec.as_ref().is_some_and(|spec| spec.name == pool));
        if pools.is_empty() {
            return Err(Error::NoSuchPool { pool: pool.to_owned(), space });
        }
    }
    let spaces = spaces::names(&pools);
    let mut infos = Vec::new();
    for space in &spaces {
        let found = pages::all(until(deadline), |page_token, left| {
            let request = v1::ListAddressesRequest {
                space: space.clone(),
                page_size: pages::PAGE_SIZE,
                page_token,
                ..filter.clone()
            };
            async move {
                let answer = session.client.list_addresses(request, left).await;
                let answer = answer.map_err(Error::call("addresses were not listed"))?;
                Ok((answer.addresses, answer.next_page_token))
            }
        });
        infos.extend(found.await?);
    }
    let some_rest = pools.iter().any(|pool| pool.cooling > 0);
    Ok(Found { infos, several_spaces: spaces.len() > 1, some_rest })
}

async fn show(session: &Session, space: String, address: IpAddr) -> Result<()> {
    let request = v1::GetAddressRequest {
        space: space.clone(),
        address: address.to_string(),
        ..v1::GetAddressRequest::default()
    };
    let answer = session.client.get_address(request, session.budget()).await;
    let answer = answer.map_err(Error::call(format!("address {address} was not read")))?;
    let outside = answer.pools.is_empty();
    let detail = AddressDetail::new(space.clone(), address.to_string(), answer);
    output::write(session.format, &detail)?;
    if outside {
        note_other_spaces(session, &space, address).await;
    }
    Ok(())
}

/// Notes which other spaces have a pool for the address. The result is complete without it, so an error is a note too.
async fn note_other_spaces(session: &Session, space: &str, address: IpAddr) {
    let pools = match spaces::pools(session, "", session.budget()).await {
        Ok(pools) => pools,
        Err(error) => {
            return print_note(&format!("note: other spaces could not be checked: {error}"));
        }
    };
    let mut others = spaces::with_pool_for(&pools, Range { first: address, last: address });
    others.remove(space);
    if !others.is_empty() {
        let others = spaces::joined(&others);
        print_note(&format!(
            "note: no pool of space {space} has {address}, but pools of other spaces do: {others}. Choose one with \
             --space"
        ));
    }
}
