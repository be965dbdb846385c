//! `quoratectl backup`, which has verbs of its own.

mod bucket;
mod fetch;
mod file;
mod list;
pub(super) mod newest;
pub(super) mod place;
mod rotate;
mod store;
mod stored;
mod verify;
mod view;

use std::path::PathBuf;

use clap::Args;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output;
use quorate_ctl_kube::connect;

use crate::verb::{self, Verb, verbs};
use file::{Content, Partial, download};

/// Write a backup to a file, a folder or S3
///
/// The backup holds all pools, reservations, allocations and the history of addresses, as they were
/// at one moment. The cluster keeps working meanwhile. The file gets its name once it is complete
/// and has been read back.
///
/// To restore a backup, run quoratectl recover. Addresses that were assigned after the
/// backup are not in it: a restored cluster asks the nodes for them.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
#[command(after_help = "Example:\n  quoratectl backup quorate-2026-12-21.backup")]
pub(crate) struct Backup {
    #[command(subcommand)]
    verb: Option<StoredBackups>,
    /// File to write the backup to
    #[arg(value_name = "FILE", required = true)]
    file: Option<PathBuf>,
    /// Replace the file if it exists
    #[arg(long)]
    force: bool,
    /// Leave out allocations and history. Nodes report their addresses after a restore
    #[arg(long)]
    settings: bool,
}

verbs! {
    enum StoredBackups {
        Verify(verify::Verify),
        Rotate(rotate::Rotate),
        List(list::List),
        Fetch(fetch::Fetch),
    }
}

impl Verb for Backup {
    fn check(&self, options: &Options) -> Result<()> {
        self.verb
            .as_ref()
            .map_or_else(|| verb::check::<Backup>(options), |verb| verb.check(options))
    }

    async fn run(self, options: &Options) -> Result<()> {
        if let Some(verb) = self.verb {
            return verb.run(options).await;
        }
        let file = self.file.unwrap_or_default();
        if file.starts_with("s3:") {
            return Err(Error::Usage("to store a backup in S3, use `quoratectl backup rotate`"));
        }
        let session = &connect(options).await?;
        let partial = Partial::beside(&file, self.force)?;
        download(session, Content::of(self.settings), &partial.0).await?;
        output::write(options.output(), &partial.complete(&file)?)
    }
}
