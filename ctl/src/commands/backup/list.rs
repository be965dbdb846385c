//! `quoratectl backup list`

use clap::Args;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output;

use super::place::Place;
use super::store::Store;
use super::stored;
use crate::verb::Verb;

/// List the backups that rotate has stored, the newest first; needs no cluster
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl backup list s3://backups/quorate")]
pub(crate) struct List {
    /// A folder, or s3://BUCKET/PREFIX
    #[arg(value_parser = Place::parse)]
    place: Place,
}

impl Verb for List {
    const IS_LIST: bool = true;
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let backups = stored::list(&Store::open(&self.place)?).await?;
        output::List::new(options.output()).write_all(&backups)
    }
}
