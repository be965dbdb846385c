//! `quoratectl version`

use clap::Args;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output;
use quorate_text::view::{Style, View};
use serde::Serialize;

use crate::verb::Verb;

/// Print the version of quoratectl
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl version")]
pub(crate) struct Version {}

impl Verb for Version {
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        output::write(options.output(), &OwnVersion { version: env!("CARGO_PKG_VERSION") })
    }
}

/// The version of quoratectl.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct OwnVersion {
    version: &'static str,
}

impl View for OwnVersion {
    fn table(&self, _style: Style) -> String {
        format!("quoratectl {}", self.version)
    }
}
