//! `quoratectl audit-whereabouts` and `audit-host-local`.
//!
//! For whereabouts, `claims` sorts records and pods by address, `owners` judges each address, `ranges`
//! judges the definitions, and `show` writes the commands that show a finding again.

mod claims;
mod hostlocal;
mod owners;
mod ranges;
mod sets;
mod show;

use std::collections::BTreeSet;
use std::path::PathBuf;

use quorate_text::words::counted;

use self::claims::Claims;
use self::show::Show;
use super::print_note;
use crate::cli::Cli;
use crate::cli::inspect::{HostLocalArgs, WhereaboutsArgs};
use crate::error::{Error, Result};
use crate::foreign::{Inventory, Kind, Kubectl};
use crate::output;
use crate::view::inspect::{AuditFinding, AuditReport, RangeUsage};

#[derive(Debug, thiserror::Error)]
enum AuditError {
    #[error(
        "the audit found problems: see above, and docs/operate/audit-whereabouts.md in the manual"
    )]
    Found,
    #[error(
        "the files contain no {0}, so there is nothing to compare. Add what `kubectl get {0} -A -o json` prints"
    )]
    Missing(&'static str),
}

/// What one reading shows.
struct Reading {
    summary: String,
    ranges: Vec<RangeUsage>,
    findings: Vec<AuditFinding>,
}

pub(super) fn whereabouts(cli: &Cli, WhereaboutsArgs { files }: &WhereaboutsArgs) -> Result<()> {
    let kubectl = Kubectl::new(cli);
    audit(cli, files.is_empty(), || read_whereabouts(&kubectl, files))
}

pub(super) fn host_local(cli: &Cli, arguments: &HostLocalArgs) -> Result<()> {
    audit(cli, arguments.containers.is_none(), || hostlocal::read(arguments))
}

/// Records and pods are not read at one moment, so a pod that starts or ends meanwhile looks like a
/// problem. In a live system, a finding about an address therefore counts only if two readings have it.
fn audit(cli: &Cli, is_live: bool, read: impl Fn() -> Result<Reading>) -> Result<()> {
    let mut reading = read()?;
    if reading.findings.iter().any(|finding| finding.address.is_some()) {
        if is_live {
            print_note("Reading again, to rule out pods that were starting or ending.");
            let first = std::mem::replace(&mut reading, read()?).findings;
            let first: BTreeSet<_> = first.iter().map(AuditFinding::identity).collect();
            reading.findings.retain(|one| one.address.is_none() || first.contains(&one.identity()));
        } else {
            reading.summary += " A pod that started or ended while this input was collected can look like a problem: \
                                confirm a finding with its commands.";
        }
    }
    let report = AuditReport::new(reading.summary, reading.ranges, reading.findings);
    output::write(cli.output(), &report)?;
    if report.healthy { Ok(()) } else { Err(Error::command(AuditError::Found)) }
}

fn read_whereabouts(kubectl: &Kubectl, files: &[PathBuf]) -> Result<Reading> {
    let mut inventory = Inventory::read(kubectl, files, &Kind::ALL)?;
    inventory.follow_pools();
    let Inventory { definitions, pools, reservations, pods, .. } = &inventory;
    // A forgotten kind would turn every address into a finding.
    for (kind, count) in [(Kind::Pools, pools.len()), (Kind::Pods, pods.len())] {
        if count == 0 && !files.is_empty() {
            return Err(Error::command(AuditError::Missing(kind.resource())));
        }
    }
    let (claims, show) = (Claims::new(&inventory), Show::new(kubectl));
    let mut findings = owners::check(&inventory, &claims, &show);
    findings.extend(ranges::overlaps(&inventory, &claims, &show));
    findings.extend(ranges::unchecked(&inventory, &claims, &show));
    let ranges = ranges::usage(&inventory, &claims, &show, &mut findings);
    let mut summary = format!(
        "Read {}, {} with {}, {} and {}.",
        counted(definitions.len(), "definition"),
        counted(pools.len(), "pool"),
        counted(pools.iter().map(|pool| pool.entries.len()).sum::<usize>(), "allocation"),
        counted(reservations.len(), "reservation"),
        counted(pods.len(), "pod"),
    );
    if let believed @ 1.. = claims.believed() {
        summary += &format!(
            " For {}, the pod shows no address, so the pool was believed.",
            counted(believed, "allocation")
        );
    }
    Ok(Reading { summary, ranges, findings })
}
