//! `quoratectl pool …`

use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use ipnet::IpNet;
use quorate_proto::space::DEFAULT_SPACE;
use quorate_proto::v1;

use super::map::{MapArgs, TrendArgs};
use super::parse::{self, OrNone};

#[derive(Debug, Subcommand)]
pub(crate) enum PoolCommand {
    /// List pools, and how full they are
    #[command(after_help = "Example:\n  quoratectl pool list")]
    List {
        /// Only pools of this address space
        #[arg(long)]
        space: Option<String>,
    },
    /// Show one pool with all its settings
    ///
    /// The output of -o yaml is a file for quoratectl apply.
    #[command(after_help = "Example:\n  quoratectl pool show prod")]
    Show(PoolName),
    Map(MapArgs),
    Trend(TrendArgs),
    /// Create a pool
    ///
    /// All addresses of the network are assigned to pods, except its first and last one (see --whole-prefix), the
    /// gateway, and the next hops of routes (see --allocate-gateway).
    ///
    /// The command is safe to repeat: it succeeds if the pool exists with the same settings.
    #[command(after_help = "\
Example:
  quoratectl pool create prod --cidr 10.20.0.0/16 --gateway 10.20.0.1")]
    Create {
        /// Name of the pool, unique in its address space
        name: String,
        /// Address space of the pool. Within a space, an address has at most one owner
        #[arg(long, default_value = "default")]
        space: String,
        /// Network of the pool. Not needed if NAME is a network
        #[arg(long, value_parser = parse::cidr, value_name = "CIDR")]
        cidr: Option<IpNet>,
        #[command(flatten)]
        fields: PoolFields,
    },
    /// Change settings of a pool
    ///
    /// Only the settings that you give change. A list that you give replaces the old list, and an empty value
    /// clears a setting. Space and name of a pool cannot change. Addresses in use keep their owners; a warning
    /// names those that are outside the pool afterwards.
    ///
    /// If someone else changes the pool at the same moment, the command is refused. Look at the pool, and
    /// repeat it.
    #[command(after_help = "\
Example:
  quoratectl pool update prod --gateway '' --exclude 10.20.0.0/28")]
    Update {
        #[command(flatten)]
        pool: PoolName,
        /// Widen the pool to a network that contains its present one. Not for a pool that is named after its network
        #[arg(long, value_parser = parse::cidr, value_name = "CIDR")]
        cidr: Option<IpNet>,
        #[command(flatten)]
        fields: PoolFields,
    },
    /// Stop giving new addresses from a pool
    ///
    /// Pods keep the addresses that they have. A new pod gets one from the next pool in its network's
    /// configuration. If there is none, the pod does not start.
    #[command(after_help = "Example:\n  quoratectl pool disable prod")]
    Disable(PoolName),
    /// Let a disabled pool give addresses again
    #[command(after_help = "Example:\n  quoratectl pool enable prod")]
    Enable(PoolName),
    /// Disable a pool, and list the pods to restart
    ///
    /// Add another pool to the configuration of the networks first. The command restarts no pod, and releases
    /// no address. It is safe to repeat; quoratectl pool enable undoes it.
    #[command(after_help = "Example:\n  quoratectl pool drain prod --wait")]
    Drain {
        #[command(flatten)]
        pool: PoolName,
        /// Show the progress until no pod has an address of the pool
        #[arg(long)]
        wait: bool,
    },
    /// Delete a pool that has no address in use
    ///
    /// The command does not ask for confirmation. It is refused while addresses of the pool are in use;
    /// quoratectl address list --pool NAME shows them. Addresses that wait for a pod to return become free;
    /// --resting shows those.
    #[command(after_help = "Example:\n  quoratectl pool delete prod")]
    Delete(PoolName),
}

#[derive(Args, Debug)]
pub(crate) struct PoolName {
    /// Name of the pool
    pub(crate) name: String,
    /// Address space of the pool
    #[arg(long, default_value = "default")]
    pub(crate) space: String,
}

impl PoolName {
    /// The arguments that name the pool in another command.
    pub(crate) fn arguments(&self) -> String {
        let PoolName { name, space } = self;
        if space == DEFAULT_SPACE { name.clone() } else { format!("{name} --space {space}") }
    }
}

impl fmt::Display for PoolName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.space, self.name)
    }
}

/// Order in which free addresses are assigned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Order {
    /// The lowest free address first
    Lowest,
    /// The next free address after the one assigned last, then from the beginning again
    Sequential,
}

/// Settings of a pool that can change. `None` and `[]` mean "not given"; an empty value clears the setting.
#[derive(Args, Clone, Debug, Default, PartialEq)]
pub(crate) struct PoolFields {
    /// First address that may be assigned
    #[arg(long, value_parser = parse::address, value_name = "ADDRESS")]
    first: Option<OrNone<IpAddr>>,
    /// Last address that may be assigned
    #[arg(long, value_parser = parse::address, value_name = "ADDRESS")]
    last: Option<OrNone<IpAddr>>,
    /// Address or network that is never assigned; repeat for more
    #[arg(long, value_parser = parse::exclusion, value_name = "ADDRESS|CIDR")]
    exclude: Vec<String>,
    /// Gateway of the pods, which no pod of the space gets as its address. For IPv6 it may be link-local, such as
    /// fe80::1
    #[arg(long, value_parser = parse::address, value_name = "ADDRESS")]
    gateway: Option<OrNone<IpAddr>>,
    /// Assign the addresses of the gateway and of the routes' next hops too, for pods that are routers
    #[arg(
        long, num_args = 0..=1, require_equals = true, default_missing_value = "true",
        value_name = "BOOL"
    )]
    allocate_gateway: Option<bool>,
    /// Assign the first and last address of the network too. Needed for /31, /32, /127 and /128
    #[arg(
        long, num_args = 0..=1, require_equals = true, default_missing_value = "true",
        value_name = "BOOL"
    )]
    whole_prefix: Option<bool>,
    /// Route for the pods, through the pool's gateway or another one; repeat for more
    #[arg(long, value_parser = parse::route, value_name = "CIDR[,GATEWAY]")]
    route: Vec<OrNone<parse::Route>>,
    /// Name server for the pods; repeat for more
    #[arg(long, value_parser = parse::address, value_name = "ADDRESS")]
    dns_nameserver: Vec<OrNone<IpAddr>>,
    /// Local domain for the pods
    #[arg(long, value_name = "DOMAIN")]
    dns_domain: Option<String>,
    /// Search domain for the pods; repeat for more
    #[arg(long, value_name = "DOMAIN")]
    dns_search: Vec<String>,
    /// Resolver option for the pods, such as ndots:2; repeat for more
    #[arg(long, value_name = "OPTION")]
    dns_option: Vec<String>,
    /// Order in which free addresses are assigned
    #[arg(long, value_enum)]
    order: Option<Order>,
    /// How long a released address stays unused before another pod gets it. With 0s, no address waits for a
    /// StatefulSet or virtual machine either [default: 30s]
    #[arg(long, value_parser = parse::duration, value_name = "DURATION")]
    cool_down: Option<Duration>,
}

impl PoolFields {
    /// Whether no setting was given.
    pub(crate) fn is_empty(&self) -> bool {
        *self == PoolFields::default()
    }

    /// Applies the given settings to a pool's definition.
    pub(crate) fn apply(self, spec: &mut v1::PoolSpec) {
        set_address(&mut spec.first, self.first);
        set_address(&mut spec.last, self.last);
        set_address(&mut spec.gateway, self.gateway);
        set(&mut spec.allocate_gateway, self.allocate_gateway);
        set(&mut spec.whole_prefix, self.whole_prefix);
        set_list(&mut spec.exclude, self.exclude);
        if !self.route.is_empty() {
            spec.routes = self.route.into_iter().filter_map(|given| given.0).map(route).collect();
        }
        let mut dns = spec.dns.take().unwrap_or_default();
        if !self.dns_nameserver.is_empty() {
            dns.nameservers =
                self.dns_nameserver.into_iter().filter_map(|given| given.0).map(text).collect();
        }
        set(&mut dns.domain, self.dns_domain);
        set_list(&mut dns.search, self.dns_search);
        set_list(&mut dns.options, self.dns_option);
        spec.dns = (dns != v1::Dns::default()).then_some(dns);
        match self.order {
            Some(Order::Lowest) => spec.set_order(v1::Order::Lowest),
            Some(Order::Sequential) => spec.set_order(v1::Order::Sequential),
            None => {}
        }
        if let Some(cool_down) = self.cool_down {
            // Fits: it was parsed from a `u64` of milliseconds.
            spec.cool_down_ms = Some(u64::try_from(cool_down.as_millis()).unwrap_or(u64::MAX));
        }
    }
}

fn set<T>(field: &mut T, given: Option<T>) {
    if let Some(value) = given {
        *field = value;
    }
}

fn set_address(field: &mut String, given: Option<OrNone<IpAddr>>) {
    set(field, given.map(|address| address.0.map(text).unwrap_or_default()));
}

fn set_list(field: &mut Vec<String>, given: Vec<String>) {
    if !given.is_empty() {
        *field = given.into_iter().filter(|item| !item.is_empty()).collect();
    }
}

fn text(address: IpAddr) -> String {
    address.to_string()
}

fn route(route: parse::Route) -> v1::Route {
    v1::Route {
        dst: route.dst.to_string(),
        gw: route.gw.map(text).unwrap_or_default(),
        ..v1::Route::default()
    }
}
