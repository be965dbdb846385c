//! `quoratectl certs show`

use std::path::PathBuf;

use clap::Args;
use quorate_ctl_core::error::{PartError, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output;

use super::view::{CertificateList, shown};
use crate::verb::Verb;

/// Show the holders of certificates, and when they expire
///
/// Exit code: 0 if all of them are valid now, 1 if one has expired or is not valid yet.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl certs show quorate-certs/*.crt")]
pub(crate) struct Show {
    /// Certificate files, in PEM
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
}

impl Verb for Show {
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let mut certificates = Vec::new();
        for file in &self.files {
            certificates.extend(shown(file, None)?);
        }
        let list = CertificateList { certificates };
        output::write(options.output(), &list)?;
        match list.out_of_time() {
            0 => Ok(()),
            some => Err(ShowError::OutOfTime(some).into()),
        }
    }
}

/// What `certs show` reports by its exit code.
#[derive(Debug, thiserror::Error)]
enum ShowError {
    #[error(
        "{0} of these certificates cannot be used now. Renew those that have expired with `quoratectl certs renew`"
    )]
    OutOfTime(usize),
}

impl PartError for ShowError {}
