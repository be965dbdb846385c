//! `quoratectl reservation …`

use clap::Subcommand;
use quorate_netconf::addresses::Span;

use super::parse;

#[derive(Debug, Subcommand)]
pub(crate) enum ReservationCommand {
    /// List reservations
    ///
    /// Without --space, reservations are listed in every space that has a pool. To see those of a space that
    /// has no pool yet, name it with --space.
    #[command(after_help = "Example:\n  quoratectl reservation list")]
    List {
        /// Only reservations of this space [default: every space]
        #[arg(long)]
        space: Option<String>,
    },
    /// Keep an address or a range back, or reserve it for a pod
    ///
    /// A reserved address is assigned to no pod, or only to the one that --identity names, even if the pool
    /// is full. A pod that has the address already keeps it until it ends.
    ///
    /// A warning on stderr says so if no pool of the space has the address.
    #[command(after_help = "\
Example:
  quoratectl reservation create 10.20.0.20 --identity shop/db-0")]
    Create {
        /// One address, a range such as 10.20.0.8-10.20.0.15, or a network such as 10.20.0.8/29
        #[arg(value_parser = parse::range, value_name = "ADDRESS|FIRST-LAST")]
        range: Span,
        /// Address space of the reservation
        #[arg(long, default_value = "default")]
        space: String,
        /// The pod or identity that may have the address, such as dev/virt-launcher-web for the virtual machine
        /// web. Without CLUSTER it fits that name in every Kubernetes cluster
        #[arg(long, value_parser = parse::identity, value_name = "[CLUSTER/]NAMESPACE/NAME")]
        identity: Option<String>,
        /// Reason for the reservation, for other operators
        #[arg(long, default_value = "", hide_default_value = true)]
        note: String,
    },
    /// Delete a reservation
    #[command(after_help = "Example:\n  quoratectl reservation delete 10.20.0.8-10.20.0.15")]
    Delete {
        /// The same address or range as when the reservation was created
        #[arg(value_parser = parse::range, value_name = "ADDRESS|FIRST-LAST")]
        range: Span,
        /// Address space of the reservation
        #[arg(long, default_value = "default")]
        space: String,
    },
}
