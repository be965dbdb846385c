//! Finds the pods that have to restart: after a pool was disabled, or has shrunk.

use std::net::IpAddr;
use std::time::Duration;

use ipnet::IpNet;
use quorate_netconf::addresses::{AddressSet, Span};
use quorate_proto::v1;
use tokio::time::{Instant, sleep};

use super::{PoolError, definition, get, set_disabled};
use crate::cli::parse;
use crate::cli::pool::PoolName;
use crate::command::{pages, print_note};
use crate::error::{Error, Result};
use crate::output::List;
use crate::session::Session;
use crate::view::pool::PoolHolder;

/// Shortest time between two counts.
const PAUSE: Duration = Duration::from_secs(1);
/// `--wait` gives up after so many failed counts in a row. One can fail because the leader changes.
const MAX_FAILURES: u32 = 5;
/// Most pods that a warning names.
const NAMED: usize = 10;

/// Some of the addresses in use in the network of a pool.
enum Selection {
    /// Those that it has given, and these, whichever pool gave them: after a recovery without a backup, the addresses
    /// of a pool's pods belong to a pool that is named after the network.
    Covered(AddressSet),
    /// Those that it has given and would no longer give. The cluster selects them.
    Outside,
}

impl Selection {
    /// The addresses between the bounds of a pool, without its exclusions.
    fn covered_by(spec: &v1::PoolSpec) -> Selection {
        let all = Span::from(spec.cidr.parse::<IpNet>().unwrap_or_default());
        let (first, last) =
            (spec.first.parse().unwrap_or(all.first), spec.last.parse().unwrap_or(all.last));
        let bounds = AddressSet::of([Span { first, last }]);
        let excluded = spec.exclude.iter().filter_map(|text| {
            text.parse::<IpNet>().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from))
        });
        Selection::Covered(bounds.without(&AddressSet::of(excluded)))
    }

    fn has(&self, pool: &PoolName, line: &v1::AddressInfo) -> bool {
        let Selection::Covered(covered) = self else { return true };
        let Ok(address) = parse::host(&line.address) else { return true };
        let mut all = line.allocation.iter().flat_map(|allocation| &allocation.addresses);
        covered.contains(address)
            || all.any(|one| one.pool == pool.name && parse::host(&one.cidr) == Ok(address))
    }
}

pub(super) async fn run(session: &Session, pool: &PoolName, wait: bool) -> Result<()> {
    let disabled = set_disabled(session, pool, true).await?;
    let covered = Selection::covered_by(definition(&disabled)?);
    let mut list = List::new(session.output);
    let held = holders(session, pool, &covered, |page| list.write(&page)).await?;
    list.finish()?;
    if held > 0 {
        print_note(&format!(
            "Pool {pool} is disabled. Addresses in use: {held}. Restart these pods once their networks have another pool."
        ));
        if !wait {
            return Ok(());
        }
        follow(session, pool, held).await?;
    }
    print_note(&format!(
        "Pool {pool} is drained. `quoratectl pool delete {}` deletes it.",
        pool.arguments()
    ));
    Ok(())
}

/// Shows the progress until the pool has no address in use.
async fn follow(session: &Session, pool: &PoolName, at_first: usize) -> Result<()> {
    let (mut left, mut failures, mut pause) = (at_first, 0, PAUSE);
    while left > 0 {
        sleep(pause).await;
        let began = Instant::now();
        match count(session, pool).await {
            Ok(now) => {
                if now != left {
                    print_note(&format!(
                        "{} of {at_first} released, {now} left",
                        at_first.saturating_sub(now)
                    ));
                }
                // Counting a large pool must not keep the leader busy.
                (left, failures, pause) = (now, 0, PAUSE.max(began.elapsed() * 10));
            }
            Err(error) if error.is_unreachable() && failures < MAX_FAILURES => failures += 1,
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

async fn count(session: &Session, pool: &PoolName) -> Result<usize> {
    let now = get(session, &pool.space, &pool.name).await?;
    let spec = definition(&now)?;
    if !spec.disabled() {
        return Err(Error::command(PoolError::Enabled(pool.to_string())));
    }
    holders(session, pool, &Selection::covered_by(spec), |_page| Ok(())).await
}

/// Names the pods whose addresses the pool would no longer hand out. The change is made, so this cannot fail the command.
pub(in crate::command) async fn warn_about_outsiders(session: &Session, pool: &PoolName) {
    let mut named = Vec::new();
    let keep_first = |page: Vec<PoolHolder>| {
        named.extend(page.into_iter().take(NAMED - named.len()));
        Ok(())
    };
    match holders(session, pool, &Selection::Outside, keep_first).await {
        Ok(0) => {}
        Ok(count) => {
            print_note(&format!(
                "warning: addresses in use outside pool {pool}: {count}. Their pods keep them until they end:"
            ));
            named.iter().for_each(|holder| print_note(&format!("  {holder}")));
            if count > NAMED {
                print_note(&format!(
                    "`quoratectl address list --outside --pool {}` lists all of them",
                    pool.arguments()
                ));
            }
        }
        Err(error) => {
            print_note(&format!("note: could not check who is outside the pool: {error}"))
        }
    }
}

/// Passes the holders of some addresses of a pool to `each`, page by page, and returns their number.
async fn holders(
    session: &Session,
    pool: &PoolName,
    selection: &Selection,
    mut each: impl FnMut(Vec<PoolHolder>) -> Result<()>,
) -> Result<usize> {
    let mut request = v1::ListAddressesRequest {
        space: pool.space.clone(),
        pool: pool.name.clone(),
        outside: matches!(selection, Selection::Outside),
        page_size: pages::PAGE_SIZE,
        ..Default::default()
    };
    let mut count = 0;
    loop {
        let answer = session.client.list_addresses(request.clone(), session.budget()).await;
        let mut page =
            answer.map_err(Error::call(format!("the pods of pool {pool} were not listed")))?;
        page.addresses.retain(|line| selection.has(pool, line));
        count += page.addresses.len();
        each(page.addresses.into_iter().map(PoolHolder::from).collect())?;
        if !pages::turn(&mut request.page_token, page.next_page_token)? {
            return Ok(count);
        }
    }
}
