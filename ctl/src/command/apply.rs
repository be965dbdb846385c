//! `quoratectl apply`

mod document;
mod file;
mod objects;
mod table;

use std::collections::BTreeSet;

use quorate_netconf::addresses::Span;
use quorate_proto::space::DEFAULT_SPACE;
use quorate_proto::v1;

use super::pool::{note_if_widened, warn_about_outsiders};
use super::reservation::warn_if_outside;
use crate::cli::apply::ApplyArgs;
use crate::cli::pool::PoolName;
use crate::error::{Error, Result};
use crate::output;
use crate::session::Session;
use crate::view::apply::Diff;

pub(super) async fn run(session: &Session, arguments: ApplyArgs) -> Result<()> {
    let ApplyArgs { files, dry_run, prune, if_diff } = arguments;
    let if_diff = if_diff.unwrap_or_default();
    let request = v1::ApplyPoolsRequest { dry_run, prune, if_diff, ..file::read(&files)? };
    let answer = apply(session, request.clone()).await?;
    let changes = answer.pools.clone();
    output::write(session.output, &Diff::new(answer, dry_run))?;
    warn_about_reservations(session, &request, &changes).await;
    for change in changes {
        let Some((before, after)) = change.before.zip(change.after) else { continue };
        note_if_widened(&before, &after);
        if change.left_outside > 0 && !dry_run {
            warn_about_outsiders(session, &PoolName { space: after.space, name: after.name }).await;
        }
    }
    Ok(())
}

/// Judges the reservations of the file by the pools as they are after it, also in a dry run.
async fn warn_about_reservations(
    session: &Session,
    file: &v1::ApplyPoolsRequest,
    changes: &[v1::PoolChange],
) {
    let reservations = file.reservations.iter().filter_map(|one| {
        let first = one.first.parse().ok()?;
        Some((or_default(&one.space), Span { first, last: one.last.parse().unwrap_or(first) }))
    });
    let deleted = changes.iter().filter(|change| change.after.is_none());
    let deleted: BTreeSet<_> = deleted
        .filter_map(|change| change.before.as_ref())
        .map(|one| (&one.space, &one.name))
        .collect();
    let as_applied = |pools: &mut Vec<v1::PoolStatus>| {
        pools.retain(|pool| {
            pool.spec.as_ref().is_some_and(|one| !deleted.contains(&(&one.space, &one.name)))
        });
        pools.extend(file.pools.iter().map(|one| v1::PoolStatus {
            spec: Some(v1::PoolSpec { space: or_default(&one.space).to_owned(), ..one.clone() }),
            ..Default::default()
        }));
    };
    warn_if_outside(session, &Vec::from_iter(reservations), as_applied).await;
}

fn or_default(space: &str) -> &str {
    if space.is_empty() { DEFAULT_SPACE } else { space }
}

/// Gets the diff, and applies exactly that. An empty one is not sent: a job that applies its file every minute would fill
/// the log.
pub(super) async fn apply(
    session: &Session,
    mut request: v1::ApplyPoolsRequest,
) -> Result<v1::ApplyPoolsResponse> {
    let send = async |request: v1::ApplyPoolsRequest| {
        let failed = Error::call_or_dry_run("the file was not applied", request.dry_run);
        let answer = session.client.apply_pools(request, session.budget()).await;
        answer.map_err(failed)
    };
    if !request.dry_run && request.if_diff.is_empty() {
        let diff = send(v1::ApplyPoolsRequest { dry_run: true, ..request.clone() }).await?;
        if [diff.created, diff.changed, diff.deleted] == [0; 3] {
            return Ok(diff);
        }
        request.if_diff = diff.diff;
    }
    send(request).await
}
