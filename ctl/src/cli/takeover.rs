//! `quoratectl takeover`, `quoratectl import` and `quoratectl export-whereabouts`

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use ipnet::IpNet;
use quorate_proto::space::DEFAULT_SPACE;

use super::parse;

/// Move a network from whereabouts while pods come and go, or back
///
/// All definitions that share a range with the network move with it. The command checks each step before the next: (1)
/// whereabouts excludes a part of the range, (2) running ADDs end, (3) its addresses are imported, (4) the definitions
/// switch, and Quorate gives from that part, (5) after another wait the difference is imported, (6) the whole range opens.
///
/// It needs kubectl. You can interrupt it at any time: the same command continues.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl takeover default/blue --patch")]
pub(crate) struct TakeoverArgs {
    /// A NetworkAttachmentDefinition
    #[arg(value_name = "NAMESPACE/NETWORK", value_parser = network, required_unless_present_any = ["abandon", "remaining"])]
    pub(crate) network: Option<String>,
    /// Change the definitions. Without it, print the commands for that and exit with 1
    #[arg(long)]
    pub(crate) patch: bool,
    /// Give the network back to whereabouts, also in the middle of a takeover
    #[arg(long)]
    pub(crate) back: bool,
    /// Where Quorate gives addresses during the move; can be repeated [default: about half of the free ones]
    #[arg(long, value_name = "CIDR", value_parser = parse::cidr)]
    pub(crate) part: Vec<IpNet>,
    /// The longest time that an ADD can take
    #[arg(long, value_name = "DURATION", value_parser = parse::duration, default_value = "5m")]
    pub(crate) wait: Duration,
    /// Do not wait for the agent of this node, because it is switched off; can be repeated
    #[arg(long, value_name = "NAME")]
    pub(crate) skip_node: Vec<String>,
    /// With --back: the namespace of the IPPools [default: that of the present ones]
    #[arg(long, value_name = "NAME", requires = "back")]
    pub(crate) whereabouts_namespace: Option<String>,
    /// Open this range without any check, after its definitions were deleted; also one that was given back
    #[arg(long, value_name = "CIDR", value_parser = parse::cidr, conflicts_with_all = ["network", "back", "dry_run"])]
    pub(crate) abandon: Option<IpNet>,
    /// Show what still needs whereabouts, and change nothing. Exits with 0 if it can be removed
    #[arg(long, conflicts_with_all = ["network", "back", "patch", "abandon"])]
    pub(crate) remaining: bool,
    /// With --abandon: the address space
    #[arg(long, default_value = DEFAULT_SPACE, conflicts_with = "network")]
    pub(crate) space: String,
    #[command(flatten)]
    pub(crate) cluster: ClusterName,
    #[command(flatten)]
    pub(crate) consent: Consent,
}

/// Record the addresses that pods have from whereabouts
///
/// The command shows a plan, then writes an allocation for each address. The agents release it when its container is
/// gone. It is safe to repeat. quoratectl takeover does this for you.
///
/// Quorate gives no address of a range during the import. If a definition of the range still uses whereabouts, it stays
/// so until a takeover, or until you switch the definitions and import again.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl import default/blue --dry-run")]
pub(crate) struct ImportArgs {
    /// NetworkAttachmentDefinitions [default: all that use whereabouts]
    #[arg(value_name = "NAMESPACE/NETWORK", value_parser = network)]
    pub(crate) networks: Vec<String>,
    /// Read definitions, IPPools and pods from this output of kubectl get -o json; can be repeated
    #[arg(short, long = "file", alias = "filename", value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// Open the range without the check of this node's agent; can be repeated
    #[arg(long, value_name = "NAME")]
    pub(crate) skip_node: Vec<String>,
    #[command(flatten)]
    pub(crate) cluster: ClusterName,
    #[command(flatten)]
    pub(crate) consent: Consent,
}

/// Print the addresses in use as objects of whereabouts
///
/// It prints the IPPools that lack addresses, with their present entries, and the missing reservations. It changes
/// nothing. While pods start, use quoratectl takeover --back instead.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl export-whereabouts default/blue >blue.json\n  \
    kubectl apply --server-side --force-conflicts -f blue.json")]
pub(crate) struct ExportArgs {
    /// NetworkAttachmentDefinitions [default: all that use Quorate with a range]
    #[arg(value_name = "NAMESPACE/NETWORK", value_parser = network)]
    pub(crate) networks: Vec<String>,
    /// Read the present objects from this output of kubectl get -o json; can be repeated
    #[arg(short, long = "file", alias = "filename", value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// The namespace of the IPPools [default: that of the present ones]
    #[arg(long, value_name = "NAME")]
    pub(crate) whereabouts_namespace: Option<String>,
    #[command(flatten)]
    pub(crate) cluster: ClusterName,
}

#[derive(Debug, Args)]
pub(crate) struct ClusterName {
    /// Name of the Kubernetes cluster, as in quoratectl node list [default: the only one]
    #[arg(long = "cluster")]
    pub(crate) name: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Consent {
    /// Show the plan, and change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Do not ask for a confirmation
    #[arg(short, long)]
    pub(crate) yes: bool,
}

fn network(text: &str) -> Result<String, &'static str> {
    parse::pod(text)
        .map(|_| text.to_owned())
        .or(Err("write NAMESPACE/NETWORK, such as default/blue"))
}
