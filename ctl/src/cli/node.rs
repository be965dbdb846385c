//! `quoratectl node …`

use clap::{Args, Subcommand};

use super::parse;

#[derive(Debug, Subcommand)]
pub(crate) enum NodeCommand {
    /// List nodes that hold addresses or have called the cluster
    ///
    /// VERSION and LAST CONTACT are those of the latest call that the current leader has received.
    /// ATTACHMENTS counts the network interfaces of containers that have addresses.
    ///
    /// MACHINES lists the machine ids in the node's allocations. More than one means that the node came
    /// back as another machine. The addresses of the old machine stay assigned until you run node accept or
    /// node retire.
    #[command(after_help = "Example:\n  quoratectl node list")]
    List,
    /// Show a node and all addresses that it holds
    ///
    /// See quoratectl node list --help for the columns.
    #[command(after_help = "Example:\n  quoratectl node show east/worker-17")]
    Show {
        /// Name of the node, with its cluster if there are several
        #[arg(value_name = "[CLUSTER/]NODE", value_parser = parse::any_node)]
        node: quorate_proto::v1::Node,
    },
    /// Confirm that a node is dead, and release all addresses that it holds
    ///
    /// Use this only for a node that is switched off, wiped or taken away, so that none of its containers
    /// runs or will ever run again. The cluster cannot check that. A node that is merely unreachable may have
    /// running pods, and their addresses would be assigned to other pods as well.
    ///
    /// If the node turns out to be alive, it gets no new address: end its pods, then run node accept.
    /// Requests that it sent before and that arrive late are refused.
    ///
    /// If another machine has taken over the name of the node and is in use, give the id of the old machine
    /// as --machine-id. Only the addresses of the old machine are released then.
    #[command(after_help = "Example:\n  quoratectl node retire east/worker-17")]
    Retire {
        /// Cluster and name of the node, as node list shows them
        #[arg(value_name = "CLUSTER/NODE", value_parser = parse::node)]
        node: (String, String),
        /// Release only what this machine of the node holds
        // An empty value, as of an unset variable, must not mean all machines.
        #[arg(long, value_name = "ID", value_parser = parse::machine_id)]
        machine_id: Option<String>,
        /// Retire the machine even if none of the node's allocations names it
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        confirmed: Confirmed,
    },
    /// Confirm that a node was reinstalled or replaced by another machine
    ///
    /// You confirm that the machine with this id now has the name of the node, and that the containers of
    /// the node's earlier machines are gone. The node's agent then releases their addresses within minutes.
    /// Without this command it never does.
    ///
    /// The machine id is in /etc/machine-id on the node as it is now. The output lists the machines that the
    /// node's allocations named before, and says whether the cluster knew the id. It does not know that of a
    /// machine that was just set up, nor one with a typing error.
    #[command(after_help = "\
Example:
  quoratectl node accept east/w-17 --machine-id 9a41c6b2d7e84a31b0c5e6f7a8b9c007")]
    Accept {
        /// Cluster and name of the node, as node list shows them
        #[arg(value_name = "CLUSTER/NODE", value_parser = parse::node)]
        node: (String, String),
        /// Id of the machine that the node is now, as /etc/machine-id has it
        #[arg(long, value_name = "ID", value_parser = parse::machine_id)]
        machine_id: String,
        #[command(flatten)]
        confirmed: Confirmed,
    },
}

/// Whether the operator has confirmed the command already.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct Confirmed {
    /// Do not ask for confirmation. Required where there is no terminal to ask on
    #[arg(long)]
    pub(crate) yes: bool,
}
