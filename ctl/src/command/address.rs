//! `quoratectl address …`

pub(crate) mod finder;

use std::io::IsTerminal;
use std::net::IpAddr;

use ipnet::IpNet;
use quorate_proto::v1;

use self::finder::Finder;
use super::{history, pages, print_note, release, spaces};
use crate::cli::AddressCommand;
use crate::cli::address::ListArgs;
use crate::error::{Error, Result};
use crate::output::{self, List, Row};
use crate::session::Session;
use crate::time;
use crate::view::address::{AddressDetail, PastOwners};
use crate::view::address_list::{AddressEntry, AddressList, FreeEntry, RestingEntry};

/// `--free` needs a limit for more than 2 to the power of this many addresses: the list of a /64 would never end.
const MAX_FREE_BITS: u8 = 24;

pub(super) async fn run(session: &Session, command: AddressCommand) -> Result<()> {
    match command {
        AddressCommand::List(arguments) => list(session, arguments).await,
        AddressCommand::Show { address, space, at } => show(session, space, address, at).await,
        AddressCommand::Release(arguments) => release::run(session, arguments).await,
    }
}

async fn list(session: &Session, arguments: ListArgs) -> Result<()> {
    let (limit, request) = (arguments.limit, v1::ListAddressesRequest::from(arguments));
    let mut finder = Finder::new(session, request.clone(), limit).await?;
    if request.free {
        if limit == 0 && finder.pools.iter().any(|pool| is_vast(pool, request.cidr.parse().ok())) {
            return Err(Error::Usage(
                "a pool has too many free addresses to list them all: add --limit, or a smaller --cidr",
            ));
        }
        return write::<FreeEntry>(session, &mut finder).await;
    }
    if request.resting {
        return write::<RestingEntry>(session, &mut finder).await;
    }
    write::<AddressEntry>(session, &mut finder).await?;
    // Only for people: scripts may take anything on stderr for a problem.
    if finder.pools.iter().any(|pool| pool.cooling > 0) && std::io::stdout().is_terminal() {
        print_note("note: some released addresses are resting; --resting shows for whom");
    }
    Ok(())
}

/// Whether a pool, or its part in `cidr`, is beyond [`MAX_FREE_BITS`].
fn is_vast(pool: &v1::PoolStatus, cidr: Option<IpNet>) -> bool {
    let network = pool.spec.as_ref().and_then(|spec| spec.cidr.parse::<IpNet>().ok());
    pool.capacity > 1 << MAX_FREE_BITS
        && cidr.zip(network).is_none_or(|(cidr, network)| {
            cidr.max_prefix_len() - cidr.prefix_len() > MAX_FREE_BITS
                && (cidr.contains(&network) || network.contains(&cidr))
        })
}

async fn write<R: Row + From<v1::AddressInfo>>(
    session: &Session,
    finder: &mut Finder<'_>,
) -> Result<()> {
    let mut list = List::new(session.output).column_if("SPACE", finder.has_several_spaces());
    let mut rows = Vec::new();
    while let Some(lines) = finder.next().await? {
        for line in lines {
            rows.push(R::from(line));
            // The lines of small spaces are written together, so that their columns line up.
            if rows.len() == pages::PAGE_SIZE as usize {
                list.write(&std::mem::take(&mut rows))?;
            }
        }
    }
    list.write_all(&rows)
}

/// The addresses that a node holds.
pub(super) async fn of_node(session: &Session, node: v1::Node) -> Result<AddressList> {
    let request = v1::ListAddressesRequest { node: Some(node), ..Default::default() };
    let mut finder = Finder::new(session, request, 0).await?;
    let mut addresses = Vec::new();
    while let Some(lines) = finder.next().await? {
        addresses.extend(lines.into_iter().map(AddressEntry::from));
    }
    Ok(AddressList { addresses, spaces: finder.has_several_spaces() })
}

async fn show(session: &Session, space: String, address: IpAddr, at: Option<u64>) -> Result<()> {
    if at > Some(time::now_ms()) {
        return Err(Error::Usage("--at is in the future: check the date and the time zone"));
    }
    let request = v1::GetAddressRequest {
        space: space.clone(),
        address: address.to_string(),
        consistency: session.consistency,
        at_wall_ms: at.unwrap_or(0),
    };
    let answer = session.client.get_address(request, session.budget()).await;
    let answer = answer.map_err(Error::call(format!("address {address} was not read")))?;
    let outside = answer.pools.is_empty();
    if let Some(at) = at {
        let past =
            answer.past.ok_or(Error::LeaderTooOld("say who had an address at a given time"))?;
        output::write(
            session.output,
            &PastOwners::new(space.clone(), address.to_string(), at, past),
        )?;
    } else {
        let lost = answer.lost.clone();
        output::write(
            session.output,
            &AddressDetail::new(space.clone(), address.to_string(), answer),
        )?;
        history::note_lost(&lost);
    }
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
    let mut others = spaces::with_pool_for(&pools, address.into());
    others.remove(space);
    if !others.is_empty() {
        let others = spaces::joined(&others);
        print_note(&format!(
            "note: no pool of space {space} has {address}, but pools of other spaces do: {others}. Choose one with \
             --space"
        ));
    }
}
