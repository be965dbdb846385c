//! `quoratectl audit-whereabouts` and `audit-host-local`.
//!
//! For whereabouts, `mentions` sorts records and pods by address, `owners` judges each address, `ranges`
//! judges the definitions, and `show` writes the commands that show a finding again.

mod hostlocal;
mod mentions;
mod owners;
mod problem;
mod ranges;
mod report;
mod sets;
mod show;

use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::Args;
use quorate_ctl_core::error::{PartError, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{self, print_note};
use quorate_text::words::counted;

use crate::foreign::hostlocal::DATA_DIR;
use crate::foreign::{Inventory, Kind, Kubectl};
use mentions::ByAddress;
use report::{AuditFinding, AuditReport, RangeUsage};
use show::Show;

/// Find duplicate and leaked addresses of whereabouts
///
/// It compares whereabouts' records with the pods, and also reports ranges that are nearly full or overlap. It only
/// reads, with kubectl or from files, and needs no Quorate. Each finding has a command that shows it again. The exit code is 1 if there is a
/// warning or a critical finding; notes do not count.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  quoratectl audit-whereabouts

Example with a file:
  kinds=network-attachment-definitions,ippools.whereabouts.cni.cncf.io
  kinds=$kinds,overlappingrangeipreservations,pods
  kubectl get $kinds -A -o json >cluster.json
  quoratectl audit-whereabouts -f cluster.json")]
pub struct WhereaboutsArgs {
    /// Read kubectl's JSON or YAML from files instead of running it; - for standard input
    #[arg(short = 'f', long = "file", alias = "filename", value_name = "FILE", num_args = 1..)]
    pub(crate) files: Vec<PathBuf>,
}

/// Find duplicate and leaked addresses of host-local
///
/// It compares host-local's files with the sandboxes that crictl lists and with their cached CNI results. It only
/// reads, and needs no Quorate. Run it as root on the node. The exit code is 1 if there is a warning or a critical finding; notes do not count.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl audit-host-local")]
pub struct HostLocalArgs {
    /// The dataDir of host-local, or the folder of one network in it
    #[arg(value_name = "FOLDER", default_value = DATA_DIR)]
    pub(crate) folder: PathBuf,
    /// Read the ids of the running sandboxes from a file instead of running crictl; - for standard input
    #[arg(long, value_name = "FILE")]
    pub(crate) containers: Option<PathBuf>,
    /// A folder of cached CNI results [default: results and multus/results beside the dataDir]
    #[arg(long, value_name = "FOLDER")]
    pub(crate) results: Vec<PathBuf>,
}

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

impl PartError for AuditError {}

/// What one reading shows.
struct Reading {
    summary: String,
    ranges: Vec<RangeUsage>,
    findings: Vec<AuditFinding>,
}

/// Runs `quoratectl audit-whereabouts`.
pub fn whereabouts(options: &Options, WhereaboutsArgs { files }: &WhereaboutsArgs) -> Result<()> {
    let kubectl = Kubectl::new(options);
    audit(options, files.is_empty(), || read_whereabouts(&kubectl, files))
}

/// Runs `quoratectl audit-host-local`.
pub fn host_local(options: &Options, arguments: &HostLocalArgs) -> Result<()> {
    audit(options, arguments.containers.is_none(), || hostlocal::read(arguments))
}

/// Records and pods are not read at one moment, so a pod that starts or ends meanwhile looks like a
/// problem. In a live system, a finding about an address therefore counts only if two readings have it.
fn audit(options: &Options, is_live: bool, read: impl Fn() -> Result<Reading>) -> Result<()> {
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
    output::write(options.output(), &report)?;
    if report.healthy { Ok(()) } else { Err(AuditError::Found.into()) }
}

fn read_whereabouts(kubectl: &Kubectl, files: &[PathBuf]) -> Result<Reading> {
    let mut inventory = Inventory::read(kubectl, files, &Kind::ALL)?;
    inventory.follow_pools();
    let Inventory { definitions, pools, reservations, pods, .. } = &inventory;
    // A forgotten kind would turn every address into a finding.
    for (kind, count) in [(Kind::Pools, pools.len()), (Kind::Pods, pods.len())] {
        if count == 0 && !files.is_empty() {
            return Err(AuditError::Missing(kind.resource()).into());
        }
    }
    let (by_address, show) = (ByAddress::new(&inventory), Show::new(kubectl));
    let mut findings = owners::check(&inventory, &by_address, &show);
    findings.extend(ranges::overlaps(&inventory, &by_address, &show));
    findings.extend(ranges::unchecked(&inventory, &by_address, &show));
    let ranges = ranges::usage(&inventory, &by_address, &show, &mut findings);
    let mut summary = format!(
        "Read {}, {} with {}, {} and {}.",
        counted(definitions.len(), "definition"),
        counted(pools.len(), "pool"),
        counted(pools.iter().map(|pool| pool.entries.len()).sum::<usize>(), "allocation"),
        counted(reservations.len(), "reservation"),
        counted(pods.len(), "pod"),
    );
    if let believed @ 1.. = by_address.believed() {
        summary += &format!(
            " For {}, the pod shows no address, so the pool was believed.",
            counted(believed, "allocation")
        );
    }
    Ok(Reading { summary, ranges, findings })
}
