//! `quoratectl audit-whereabouts` and `audit-host-local`.

use std::path::PathBuf;

use clap::Args;

/// Find duplicate and leaked addresses of whereabouts; needs no Quorate
///
/// It compares whereabouts' records with the pods, and also reports ranges that are nearly full or overlap. It only
/// reads, with kubectl or from files. Each finding has a command that shows it again. The exit code is 1 if there is a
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
pub(crate) struct WhereaboutsArgs {
    /// Read kubectl's JSON or YAML from files instead of running it; - for standard input
    #[arg(short = 'f', long = "file", alias = "filename", value_name = "FILE", num_args = 1..)]
    pub(crate) files: Vec<PathBuf>,
}

/// Find duplicate and leaked addresses of host-local on this node; needs no Quorate
///
/// It compares host-local's files with the sandboxes that crictl lists and with their cached CNI results. It only
/// reads. Run it as root. The exit code is 1 if there is a warning or a critical finding; notes do not count.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl audit-host-local")]
pub(crate) struct HostLocalArgs {
    /// The dataDir of host-local, or the folder of one network in it
    #[arg(value_name = "FOLDER", default_value = crate::foreign::hostlocal::DATA_DIR)]
    pub(crate) folder: PathBuf,
    /// Read the ids of the running sandboxes from a file instead of running crictl; - for standard input
    #[arg(long, value_name = "FILE")]
    pub(crate) containers: Option<PathBuf>,
    /// A folder of cached CNI results [default: results and multus/results beside the dataDir]
    #[arg(long, value_name = "FOLDER")]
    pub(crate) results: Vec<PathBuf>,
}
