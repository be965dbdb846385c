//! `quoratectl console`

use clap::Args;

/// Look at pools, addresses and nodes in your browser
///
/// Serves pages on this machine's loopback interface until you press Ctrl-C. It reads the cluster with your
/// certificate, and changes nothing.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl console")]
pub(crate) struct ConsoleArgs {
    /// Port to listen on [default: a free one]
    #[arg(long)]
    pub(crate) port: Option<u16>,
    /// Only print the address
    #[arg(long)]
    pub(crate) no_browser: bool,
}
