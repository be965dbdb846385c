//! `quoratectl pool drain`

use std::time::Duration;

use clap::Args;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{List, print_note};
use quorate_ctl_core::query;
use quorate_ctl_core::session::Session;
use quorate_ctl_kube::connect;
use quorate_proto::v1;
use tokio::time::{Instant, sleep};

use super::holders::{Selection, holders};
use super::stored::{PoolError, PoolName, definition, get, set_disabled};
use crate::verb::Verb;

/// Shortest time between two counts.
const PAUSE: Duration = Duration::from_secs(1);
/// `--wait` gives up after so many failed counts in a row. One can fail because the leader changes.
const MAX_FAILURES: u32 = 5;

/// Disable a pool, and list the pods to restart
///
/// Add another pool to the configuration of the networks first. The command restarts no pod, and releases
/// no address. It is safe to repeat; quoratectl pool enable undoes it. To give the pool another network
/// instead, see quoratectl pool move.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl pool drain prod --wait")]
pub(crate) struct Drain {
    #[command(flatten)]
    pool: PoolName,
    /// Show the progress until no pod has an address of the pool
    #[arg(long)]
    wait: bool,
}

impl Verb for Drain {
    const IS_LIST: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let (pool, wait) = (&self.pool, self.wait);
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
            follow(session, pool, held, Selection::covered_by).await?;
        }
        if !is_surely_empty(session, format!("pool {pool}"), wait).await? {
            return Ok(());
        }
        print_note(&format!(
            "Pool {pool} is drained. Remove it from the networks that name it, then run `quoratectl pool delete {}`.",
            pool.arguments()
        ));
        Ok(())
    }
}

/// Whether a network without known pods has none. If that is not certain, a command that is to `wait` fails, and any other says why.
pub(super) async fn is_surely_empty(session: &Session, what: String, wait: bool) -> Result<bool> {
    let Some(why) = query::why_pods_may_be_unknown(session).await? else { return Ok(true) };
    let error = PoolError::MayBeInUse { what, why };
    if wait {
        return Err(error.into());
    }
    print_note(&format!("warning: {error}"));
    Ok(false)
}

/// Shows the progress until none of the selected addresses of a disabled pool is in use.
pub(super) async fn follow(
    session: &Session,
    pool: &PoolName,
    at_first: usize,
    select: fn(&v1::PoolSpec) -> Selection,
) -> Result<()> {
    let (mut left, mut failures, mut pause) = (at_first, 0, PAUSE);
    while left > 0 {
        sleep(pause).await;
        let began = Instant::now();
        match count(session, pool, select).await {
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

async fn count(
    session: &Session,
    pool: &PoolName,
    select: fn(&v1::PoolSpec) -> Selection,
) -> Result<usize> {
    let now = get(session, pool).await?;
    let spec = definition(&now)?;
    if !spec.disabled() {
        return Err(PoolError::Enabled(pool.to_string()).into());
    }
    holders(session, pool, &select(spec), |_page| Ok(())).await
}
