//! `quoratectl backup verify`

use std::path::PathBuf;

use clap::Args;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output;

use super::file::verified;
use crate::verb::Verb;

/// Check that a backup is complete and undamaged; needs no cluster
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl backup verify quorate-2026-12-21.backup")]
pub(crate) struct Verify {
    /// The backup
    file: PathBuf,
}

impl Verb for Verify {
    async fn run(self, options: &Options) -> Result<()> {
        if self.file.starts_with("s3:") {
            return Err(Error::Usage("to check a backup in S3, use `quoratectl backup fetch`"));
        }
        output::write(options.output(), &verified(&self.file, &self.file)?)
    }
}
