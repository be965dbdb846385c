//! `quoratectl address …`

use std::net::IpAddr;

use clap::Subcommand;

use super::parse;

#[derive(Debug, Subcommand)]
pub(crate) enum AddressCommand {
    /// List addresses that are in use, or those that rest
    ///
    /// A space exists as long as a pool belongs to it. The column SPACE is shown if addresses of several
    /// spaces are listed.
    ///
    /// The column IDENTITY is shown if an address stays with a name, as that of a StatefulSet's pod does. An
    /// address that the launcher pods of a virtual machine share has a line for each of them.
    #[command(after_help = "Example:\n  quoratectl address list --node east/worker-17")]
    List {
        /// Only addresses of this space [default: every space]
        #[arg(long)]
        space: Option<String>,
        /// Only addresses in the network of this pool
        #[arg(long, value_name = "NAME")]
        pool: Option<String>,
        /// Only addresses that this node holds, or with --resting has released
        #[arg(long, value_name = "CLUSTER/NODE", value_parser = parse::node)]
        node: Option<(String, String)>,
        /// List released addresses that are not free yet, and the identities for which they wait
        #[arg(long)]
        resting: bool,
    },
    /// Show who holds an address or for whom it waits, and who held it before
    ///
    /// The history has the last 100 changes. An address that belongs to no pool is free as well, but is
    /// never assigned (inPool is false in JSON). If only pools of other spaces have the address, a note on
    /// stderr names these spaces.
    #[command(after_help = "Example:\n  quoratectl address show 10.20.0.7")]
    Show {
        /// The address, without a prefix length
        address: IpAddr,
        /// Address space to look in
        #[arg(long, default_value = "default")]
        space: String,
    },
}
