//! Finds the pods that have to restart: after a pool was disabled, or has shrunk.

use std::time::Duration;

use quorate_proto::v1;
use tokio::time::{Instant, sleep};

use super::{PoolError, definition, get, set_disabled};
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

pub(super) async fn run(session: &Session, pool: &PoolName, wait: bool) -> Result<()> {
    set_disabled(session, pool, true).await?;
    let mut list = List::new(session.output);
    let held = holders(session, pool, false, |page| list.write(&page)).await?;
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
    if !definition(&get(session, &pool.space, &pool.name).await?)?.disabled() {
        return Err(Error::command(PoolError::Enabled(pool.to_string())));
    }
    holders(session, pool, false, |_page| Ok(())).await
}

/// Names the pods whose addresses the pool would no longer hand out. The change is made, so this cannot fail the command.
pub(in crate::command) async fn warn_about_outsiders(session: &Session, pool: &PoolName) {
    let mut named = Vec::new();
    let keep_first = |page: Vec<PoolHolder>| {
        named.extend(page.into_iter().take(NAMED - named.len()));
        Ok(())
    };
    match holders(session, pool, true, keep_first).await {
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

/// Passes the holders of the addresses that a pool has given to `each`, page by page, and returns their number.
async fn holders(
    session: &Session,
    pool: &PoolName,
    outside: bool,
    mut each: impl FnMut(Vec<PoolHolder>) -> Result<()>,
) -> Result<usize> {
    let mut request = v1::ListAddressesRequest {
        space: pool.space.clone(),
        pool: pool.name.clone(),
        given: true,
        outside,
        page_size: pages::PAGE_SIZE,
        ..Default::default()
    };
    let mut count = 0;
    loop {
        let answer = session.client.list_addresses(request.clone(), session.budget()).await;
        let page =
            answer.map_err(Error::call(format!("the pods of pool {pool} were not listed")))?;
        count += page.addresses.len();
        each(page.addresses.into_iter().map(PoolHolder::from).collect())?;
        if !pages::turn(&mut request.page_token, page.next_page_token)? {
            return Ok(count);
        }
    }
}
