//! `quoratectl apply`

use std::path::PathBuf;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;

/// Make pools and reservations match a file
///
/// The command makes all changes or none, and shows them as a diff. A setting that the file leaves out gets its
/// default. Pools and reservations that are not in the file stay, unless you give --prune.
///
/// The file is YAML or JSON, or CSV with reservations. quoratectl pool list -o yaml writes one, and
/// docs/operate/declare.md in the manual explains its keys and columns.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  quoratectl apply -f pools.yaml --dry-run

File:
  version: 1
  pools:
    - {name: prod, cidr: 10.20.0.0/16, gateway: 10.20.0.1}
  reservations:
    - {first: 10.20.0.32, last: 10.20.0.39, note: printers}")]
pub(crate) struct ApplyArgs {
    /// The file, or - for standard input; several files count as one
    #[arg(short, long = "file", alias = "filename", required = true, num_args = 1.., value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// Check the file and show the diff, but change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Delete all other pools and reservations, in every space, unless they have addresses
    #[arg(long)]
    pub(crate) prune: bool,
    /// Refuse unless the changes are still those of the dry run that printed this id
    #[arg(long, value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) if_diff: Option<String>,
}
