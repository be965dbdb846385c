//! `quoratectl apply`

mod diff;

use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use quorate_ctl_core::declared::file;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{self, print_note};
use quorate_ctl_core::session::Session;
use quorate_ctl_kube::connect;
use quorate_netconf::addresses::Span;
use quorate_proto::space::DEFAULT_SPACE;
use quorate_proto::v1;

use super::pool::holders::warn_about_outsiders;
use super::pool::stored::PoolName;
use super::pool::update::note_if_widened;
use super::pool::warnings::warn_about;
use super::reservation::create::warn_if_outside;
use crate::verb::Verb;
use diff::Diff;

/// Make pools and reservations match a file
///
/// The command makes all changes or none, and shows them as a diff. A setting that the file leaves out gets its
/// default. Pools and reservations that are not in the file stay, unless you give --prune.
///
/// The file is YAML or JSON, or CSV with reservations. quoratectl pool list -o yaml writes one, and
/// docs/operate/declare.md in the manual explains its keys, and spreadsheets.md the columns.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  quoratectl apply -f pools.yaml --dry-run

File:
  version: 1
  pools:
    - {name: prod, cidr: 10.20.0.0/16, gateway: 10.20.0.1}
    - {cidr: 10.12.0.0/24, group: racks, nodeLabels: {rack: r12}}
    - name: rail
      cidr: 172.16.0.0/16
      perNode: {prefix: 28, gatewayIndex: 1}
      routes: [{dst: 172.16.0.0/12}]
  reservations:
    - {first: 10.20.0.32, last: 10.20.0.39, note: printers}")]
pub(crate) struct Apply {
    /// The file, or - for standard input; several files count as one
    #[arg(short, long = "file", alias = "filename", required = true, num_args = 1.., value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Check the file and show the diff, but change nothing
    #[arg(long)]
    dry_run: bool,
    /// Delete all other pools and reservations, in every space, unless they have addresses
    #[arg(long)]
    prune: bool,
    /// Refuse unless the changes are still those of the dry run that printed this id
    #[arg(long, value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
    if_diff: Option<String>,
}

impl Verb for Apply {
    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let Apply { files, dry_run, prune, if_diff } = self;
        let if_diff = if_diff.unwrap_or_default();
        let request = v1::ApplyPoolsRequest { dry_run, if_diff, ..file::read(&files, prune)? };
        let answer = apply(session, request.clone()).await?;
        let changes = answer.pools.clone();
        output::write(session.output, &Diff::new(answer, dry_run))?;
        warn_about_reservations(session, &request, &changes).await;
        warn_about(session, &Vec::from_iter(changes.iter().flat_map(|change| &change.after))).await;
        if !dry_run {
            note_moves(&request, &changes);
        }
        for change in changes {
            let Some((before, after)) = change.before.zip(change.after) else { continue };
            note_if_widened(&before, &after);
            if change.left_outside > 0 && !dry_run {
                warn_about_outsiders(session, &PoolName { space: after.space, name: after.name })
                    .await;
            }
        }
        Ok(())
    }
}

/// Says how to finish each move that the file has begun.
fn note_moves(file: &v1::ApplyPoolsRequest, changes: &[v1::PoolChange]) {
    let moving = file.pools.iter().filter(|pool| !pool.moved_from.is_empty());
    let moving = BTreeSet::from_iter(
        moving.map(|pool| (or_default(&pool.space), &pool.name, &pool.moved_from)),
    );
    for (before, after) in changes.iter().filter_map(|it| it.before.as_ref().zip(it.after.as_ref()))
    {
        if before.cidr != after.cidr
            && moving.contains(&(&before.space, &before.name, &before.cidr))
        {
            let pool = PoolName { space: after.space.clone(), name: after.name.clone() };
            print_note(&format!(
                "note: pool {pool} has moved. `quoratectl pool move {} --cidr {}` lists the pods to restart",
                pool.arguments(),
                after.cidr
            ));
        }
    }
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
async fn apply(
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
