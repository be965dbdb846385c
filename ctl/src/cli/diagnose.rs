//! `quoratectl doctor`, `explain`, `leaks`, `support-bundle` and `address release`.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::{ArgGroup, Args};
use quorate_proto::v1;

use super::parse;

/// Check replicas, certificates, agents and pools, and say what to do
///
/// Each finding names the page of the manual that helps. The exit code is 1 if there is a warning or a critical
/// finding; notes do not count. Without a leader it checks what it can.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl doctor")]
pub(crate) struct DoctorArgs {}

/// Show why a pod gets no address, or which one it would get
///
/// For a pod, it shows the addresses that the pod holds, and tries its refused ADDs again. With --config, it tries the
/// networks of a file. For each pool it shows what is left and who holds most. Nothing is changed.
#[derive(Debug, Args)]
#[command(
    group(ArgGroup::new("subject").required(true).multiple(true)),
    override_usage = "quoratectl explain <NAMESPACE/NAME>\n       quoratectl explain --config <FILE> [OPTIONS]",
    after_help = "Example:\n  quoratectl explain shop/db-0\n  quoratectl explain --config blue.yaml --node worker-17 --pod shop/db-0"
)]
pub(crate) struct ExplainArgs {
    /// The pod
    #[arg(value_name = "NAMESPACE/NAME", value_parser = parse::pod, group = "subject")]
    pub(crate) name: Option<(String, String)>,
    /// The same, as an option
    #[arg(long, value_name = "NAMESPACE/NAME", value_parser = parse::pod, group = "subject", conflicts_with = "name")]
    pub(crate) pod: Option<(String, String)>,
    /// Network configurations or NetworkAttachmentDefinitions, at most 100; - for standard input
    #[arg(long, value_name = "FILE", group = "subject")]
    pub(crate) config: Option<String>,
    /// The node of the pod
    #[arg(long, value_name = "[CLUSTER/]NODE", value_parser = parse::any_node, requires = "config")]
    pub(crate) node: Option<v1::Node>,
    /// The interface in the pod
    #[arg(long, value_name = "NAME", default_value = "net1", requires = "config")]
    pub(crate) ifname: String,
}

/// List addresses whose containers may be gone, on all nodes
///
/// Each agent checks its node every minute, and releases what it can prove to be unused. This lists the rest: what it
/// is about to release, and what it keeps and why. Attachments that are new, or whose sandbox the container runtime
/// lists, are left out. Notes on stderr name the nodes that were not checked.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl leaks")]
pub(crate) struct LeaksArgs {
    /// Only what the agent of this node has found
    #[arg(long, value_name = "[CLUSTER/]NODE", value_parser = parse::any_node)]
    pub(crate) node: Option<v1::Node>,
}

/// Pack what a maintainer needs into one file
///
/// The file is a tar.gz of JSON files: the findings of doctor, replicas, agents, duplicates, pools, and up to 5,000
/// each of reservations, addresses, changes and calls of operators. It has no keys and no certificates. What cannot be read is
/// left out, and named.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl support-bundle --anonymize")]
pub(crate) struct BundleArgs {
    /// The file to write
    #[arg(default_value = "quorate-support.tar.gz")]
    pub(crate) file: PathBuf,
    /// Replace names, and drop the other words of notes and messages. IP addresses stay. The real names go to
    /// FILE.names.json, for you alone
    #[arg(long, alias = "anonymise")]
    pub(crate) anonymize: bool,
    /// Replace the file if it exists
    #[arg(long)]
    pub(crate) force: bool,
}

/// Release an address whose container is gone
///
/// Make sure that the container no longer runs: another pod will get the address. The command shows the holder and what
/// the agent of its node knows, and asks for the holder's name. It releases all addresses of that interface.
///
/// While that agent reports, it must have found that the container runtime no longer has the container. If it has not
/// checked the container yet, the command waits for that, for up to 150 seconds.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl address release 10.20.0.7 --owner shop/db-0")]
pub(crate) struct ReleaseArgs {
    /// The address
    #[arg(value_parser = parse::host)]
    pub(crate) address: IpAddr,
    /// Its address space [default: the one in which it is in use]
    #[arg(long)]
    pub(crate) space: Option<String>,
    /// The holder, as NAMESPACE/NAME of its pod, or at least 12 characters of its container id. Confirms the release
    #[arg(long, value_name = "HOLDER")]
    pub(crate) owner: Option<String>,
    /// Do not ask. Prefer --owner, which also checks that the address has not changed hands
    #[arg(short, long)]
    pub(crate) yes: bool,
    /// Release it at once, although the agent has not found the container to be gone
    #[arg(long)]
    pub(crate) force: bool,
}
