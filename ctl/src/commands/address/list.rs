//! `quoratectl address list`

use std::io::IsTerminal as _;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, ValueEnum};
use ipnet::IpNet;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{self, Row, print_note};
use quorate_ctl_core::parse;
use quorate_ctl_core::query::finder::Finder;
use quorate_ctl_core::query::pages;
use quorate_ctl_core::session::Session;
use quorate_ctl_kube::connect;
use quorate_proto::v1::{self, AddressOrder};

use super::entries::{AddressEntry, FreeEntry, RestingEntry};
use crate::filter::ClusterFilter;
use crate::verb::Verb;

/// `--free` needs a limit for more than 2 to the power of this many addresses: the list of a /64 would never end.
const MAX_FREE_BITS: u8 = 24;

/// List addresses that are in use, in cool-down or free
///
/// All filters must fit. The column SPACE is shown if several spaces are searched. -o wide adds interface,
/// container, and the identity and workload with which an address stays. An address that the launcher pods of a virtual
/// machine share has a line for each of them.
///
/// With --cooling, --pod and --namespace mean the identity for which an address waits, and --node the node
/// that has released it.
#[derive(Debug, Args)]
#[command(
    after_help = "Example:\n  quoratectl address list --namespace shop --sort newest --limit 20"
)]
pub(crate) struct List {
    /// Only addresses of this space [default: every space]
    #[arg(long)]
    space: Option<String>,
    /// Only addresses that this pool or group has assigned, or may assign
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
    #[arg(long, value_name = "[CLUSTER/]NODE", value_parser = parse::any_node, conflicts_with = "cluster")]
    node: Option<v1::Node>,
    #[command(flatten)]
    only: ClusterFilter,
    /// List released addresses that are not free yet, and the identities for which they wait
    #[arg(long = "cooling")]
    resting: bool,
    /// List addresses that a pool could assign now
    #[arg(long, conflicts_with_all = ["resting", "pod", "namespace", "node", "cluster", "sort"])]
    free: bool,
    /// Only addresses that --pool has assigned and would no longer assign, as after a shrink
    #[arg(long, requires = "pool", conflicts_with_all = ["resting", "free"])]
    outside: bool,
    /// Most lines to show; 0 for all
    #[arg(long, value_name = "N", default_value_t = 0)]
    limit: usize,
    /// Order of the lines. Other orders than address show at most 100000
    #[arg(long, value_name = "ORDER", value_enum, ignore_case = true, default_value_t = Sort::Address)]
    sort: Sort,
}

impl Verb for List {
    const IS_LIST: bool = true;
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        self.only.check(session).await;
        let (limit, request) = (self.limit, v1::ListAddressesRequest::from(self));
        let mut finder = Finder::new(session, request.clone(), limit).await?;
        if request.free {
            if limit == 0
                && finder.pools.iter().any(|pool| is_vast(pool, request.cidr.parse().ok()))
            {
                return Err(Error::Usage(
                    "a pool has too many free addresses to list them all: add --limit, or a smaller --cidr",
                ));
            }
            return write::<FreeEntry>(session, &mut finder).await;
        }
        if request.resting {
            return write::<RestingEntry>(session, &mut finder).await;
        }
        write::<AddressEntry>(session, &mut finder).await?;
        // Only for people: scripts may take anything on stderr for a problem.
        if finder.pools.iter().any(|pool| pool.cooling > 0) && std::io::stdout().is_terminal() {
            print_note("note: some released addresses are cooling down; --cooling shows for whom");
        }
        Ok(())
    }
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

impl From<List> for v1::ListAddressesRequest {
    fn from(list: List) -> Self {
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
            node: list.node.or(list.only.nodes()),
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

/// Whether a pool, or its part in `cidr`, is beyond [`MAX_FREE_BITS`].
fn is_vast(pool: &v1::PoolStatus, cidr: Option<IpNet>) -> bool {
    let network = pool.spec.as_ref().and_then(|spec| spec.cidr.parse::<IpNet>().ok());
    pool.capacity > 1 << MAX_FREE_BITS
        && cidr.zip(network).is_none_or(|(cidr, network)| {
            cidr.max_prefix_len() - cidr.prefix_len() > MAX_FREE_BITS
                && (cidr.contains(&network) || network.contains(&cidr))
        })
}

async fn write<R: Row + From<v1::AddressInfo>>(
    session: &Session,
    finder: &mut Finder<'_>,
) -> Result<()> {
    let mut list =
        output::List::new(session.output).column_if("SPACE", finder.has_several_spaces());
    let mut rows = Vec::new();
    while let Some(lines) = finder.next().await? {
        for line in lines {
            rows.push(R::from(line));
            // The lines of small spaces are written together, so that their columns line up.
            if rows.len() == pages::PAGE_SIZE as usize {
                list.write(&std::mem::take(&mut rows))?;
            }
        }
    }
    list.write_all(&rows)
}
