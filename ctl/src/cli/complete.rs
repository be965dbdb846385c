//! The hidden verb that the completion scripts call.

use clap::Args;

/// Print the pools, nodes or spaces that complete a command line
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl names -- \"$COMP_LINE\"")]
pub(crate) struct NamesArgs {
    /// The command line up to the cursor
    pub(crate) line: String,
}
