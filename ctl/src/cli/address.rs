//! `quoratectl address …`

use std::net::IpAddr;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand, ValueEnum};
use ipnet::IpNet;
use quorate_proto::v1::{self, AddressOrder};

use super::diagnose::ReleaseArgs;
use super::parse;
use crate::time;

#[derive(Debug, Subcommand)]
pub(crate) enum AddressCommand {
    /// List addresses that are in use, rest or are free
    ///
    /// All filters must fit. The column SPACE is shown if several spaces are searched. -o wide adds interface,
    /// container, and the identity with which an address stays. An address that the launcher pods of a virtual
    /// machine share has a line for each of them.
    ///
    /// With --resting, --pod and --namespace mean the identity for which an address waits, and --node the node
    /// that has released it.
    #[command(
        after_help = "Example:\n  quoratectl address list --namespace shop --sort newest --limit 20"
    )]
    List(ListArgs),
    /// Show who holds an address or for whom it waits, and who held it before
    ///
    /// It shows the last 100 changes; quoratectl history --address shows all. In JSON, the state of an address
    /// that no pool hands out is free, and withheld says why. If only pools of other spaces have the address, a
    /// note on stderr names these spaces.
    #[command(after_help = "Example:\n  quoratectl address show 10.20.0.7")]
    Show {
        /// The address
        #[arg(value_parser = parse::host)]
        address: IpAddr,
        /// Address space to look in
        #[arg(long, default_value = "default")]
        space: String,
        /// Show who had it at this time, such as '2026-12-21 14:03' (local time) or 2h (ago)
        #[arg(long, value_name = "TIME", value_parser = time::parse)]
        at: Option<u64>,
    },
    Release(ReleaseArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Only addresses of this space [default: every space]
    #[arg(long)]
    space: Option<String>,
    /// Only addresses in the network of this pool
    #[arg(long, value_name = "NAME")]
    pool: Option<String>,
    /// Only addresses in this network
    #[arg(long, value_parser = parse::cidr)]
    cidr: Option<IpNet>,
    /// Only addresses of this pod
    #[arg(long, value_name = "NAMESPACE/NAME", value_parser = parse::pod)]
    pod: Option<(String, String)>,
    /// Only addresses of pods in this namespace
    #[arg(long, value_name = "NAME", conflicts_with = "pod", value_parser = NonEmptyStringValueParser::new())]
    namespace: Option<String>,
    /// Only addresses of this node
    #[arg(long, value_name = "[CLUSTER/]NODE", value_parser = parse::any_node)]
    node: Option<v1::Node>,
    /// List released addresses that are not free yet, and the identities for which they wait
    #[arg(long)]
    resting: bool,
    /// List addresses that a pool could hand out now
    #[arg(long, conflicts_with_all = ["resting", "pod", "namespace", "node", "sort"])]
    free: bool,
    /// Only addresses that --pool has given and would no longer hand out, as after a shrink
    #[arg(long, requires = "pool", conflicts_with_all = ["resting", "free"])]
    outside: bool,
    /// Most lines to show; 0 for all
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) limit: usize,
    /// Order of the lines. Other orders than address show at most 100000
    #[arg(long, value_name = "ORDER", value_enum, ignore_case = true, default_value_t = Sort::Address)]
    sort: Sort,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Sort {
    Address,
    Pod,
    Node,
    #[value(alias = "age")]
    Oldest,
    Newest,
}

impl From<ListArgs> for v1::ListAddressesRequest {
    fn from(list: ListArgs) -> Self {
        let (pod_namespace, pod_name) =
            list.pod.unwrap_or((list.namespace.unwrap_or_default(), String::new()));
        let order = match list.sort {
            Sort::Address => AddressOrder::Unspecified,
            Sort::Pod => AddressOrder::Pod,
            Sort::Node => AddressOrder::Node,
            Sort::Oldest => AddressOrder::Oldest,
            Sort::Newest => AddressOrder::Newest,
        };
        v1::ListAddressesRequest {
            space: list.space.unwrap_or_default(),
            pool: list.pool.unwrap_or_default(),
            cidr: list.cidr.map(|cidr| cidr.to_string()).unwrap_or_default(),
            node: list.node,
            pod_namespace,
            pod_name,
            resting: list.resting,
            free: list.free,
            outside: list.outside,
            order: order.into(),
            ..Self::default()
        }
    }
}
