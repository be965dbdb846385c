//! The keys and values of a pool and of a reservation, in a file of `quoratectl apply` or in an object of Kubernetes.
//!
//! The comments of the fields are the descriptions in the CRDs, which `kubectl explain` shows.

pub mod file;
mod placement;
mod selector;
mod values;

use std::net::IpAddr;

use ipnet::IpNet;
use quorate_netconf::addresses::Span;
use quorate_proto::v1;
use quorate_text::duration;
use schemars::{JsonSchema, Schema, json_schema};
use serde::de::{self, IgnoredAny};
use serde::{Deserialize, Deserializer};

use crate::parse::{self, Exclusion};
use placement::{Labels, Namespace, PerNodeEntry, Priority};
use selector::{NamespaceSelector, Selector};
use values::{Advice, Given, Parsed, Scalar, Several, Short, limit, text_with_rule, value, values};

/// The settings of a pool. One that is left out gets its default, except `disabled`.
#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PoolEntry {
    /// Address space. Separate networks with the same numbers need separate spaces. Default: `default`.
    space: Given<String>,
    /// The name by which networks ask for the pool. Default: the name of the object, or the CIDR for a pool with a group
    /// and one node.
    name: Given<String>,
    /// The network, such as 10.20.0.0/16. It can be widened. Any other change needs movedFrom.
    cidr: Parsed<IpNet>,
    /// If the pool still has this network, move it to cidr. Its pods keep their addresses, in a disabled pool NAME-old.
    moved_from: Given<IpNet>,
    /// The first address that may be assigned. Default: the first usable one.
    first: Given<AddressOrNone>,
    /// The last address that may be assigned. Default: the last usable one.
    last: Given<AddressOrNone>,
    /// Addresses, networks and ranges such as 10.20.0.8-10.20.0.15 that the pool does not assign.
    exclude: Several<Exclusion>,
    /// The gateway of the pods.
    gateway: Given<AddressOrNone>,
    /// Let pods get the address of the gateway or of a next hop.
    allocate_gateway: Given<bool>,
    /// Assign the network and broadcast addresses too.
    whole_prefix: Given<bool>,
    /// The routes of the pods.
    routes: Option<Short<RouteEntry>>,
    /// The DNS settings of the pods.
    dns: Option<DnsEntry>,
    /// Which free address is assigned next: the lowest, which is the default, or the one after the last.
    order: Given<v1::Order>,
    /// How long a released address is not assigned again, such as 5m. Default: 30s.
    cool_down: Given<Milliseconds>,
    /// The same in milliseconds. It counts only without coolDown.
    cool_down_ms: Option<u64>,
    /// Assign no new addresses. If it is left out, the pool stays as `quoratectl pool drain` or `pool enable` has left it.
    disabled: Given<bool>,
    /// A name by which networks ask for several pools at once. If it is that of a pool with perNode, this is a subnet of it.
    group: Given<String>,
    /// Only for pods on these nodes, each as NODE or CLUSTER/NODE. A subnet needs CLUSTER/NODE.
    #[serde(default, deserialize_with = "limit")]
    #[schemars(extend("nullable" = true))]
    nodes: Several<v1::Node>,
    /// Only for pods on nodes that have all these labels.
    #[serde(default, deserialize_with = "limit")]
    #[schemars(extend("nullable" = true))]
    node_labels: Option<Labels>,
    /// Only for pods on nodes whose labels exist, or have one of several values.
    #[serde(default, deserialize_with = "limit")]
    #[schemars(extend("nullable" = true))]
    node_selector: Option<Selector>,
    /// Only for pods in these namespaces, each as NAMESPACE or CLUSTER/NAMESPACE.
    #[serde(default, deserialize_with = "limit")]
    #[schemars(extend("nullable" = true))]
    namespaces: Several<Namespace>,
    /// Only for pods in namespaces with these labels. The controller copies them.
    #[serde(default, deserialize_with = "limit")]
    #[schemars(extend("nullable" = true))]
    namespace_selector: Option<NamespaceSelector>,
    /// The pools of a group with a higher priority are tried first. Default: 0.
    priority: Given<Priority>,
    /// For the old network of a pool that has moved: the name of that pool. The move sets it.
    former_name: Given<String>,
    /// Give each node a subnet of this pool.
    #[serde(default, deserialize_with = "limit")]
    #[schemars(extend("nullable" = true))]
    per_node: Option<PerNodeEntry>,
    // The other keys of `pool show`. Counts must be numbers: `cooling: 5m` must not pass for a setting.
    #[schemars(skip)]
    version: Option<Version>,
    #[schemars(skip)]
    _inline: Given<bool>,
    #[schemars(skip)]
    _capacity: Given<Count>,
    #[schemars(skip)]
    _capacity_text: Given<Count>,
    #[schemars(skip)]
    _allocated: Given<Count>,
    #[schemars(skip)]
    _cooling: Given<Count>,
    #[schemars(skip)]
    _resting: Given<Count>,
    #[schemars(skip)]
    _reserved: Given<Count>,
    #[schemars(skip)]
    _reserved_text: Given<Count>,
    #[schemars(skip)]
    _free: Given<Count>,
    #[schemars(skip)]
    _free_text: Given<Count>,
    #[schemars(skip)]
    _used_percent: Given<Count>,
    #[schemars(skip)]
    _outside: Given<Count>,
    #[serde(default, deserialize_with = "counted_ranges")]
    #[schemars(skip)]
    _ranges: (),
    #[schemars(skip)]
    _subnets: Option<SubnetCounts>,
    #[schemars(skip)]
    created: Ignored,
    #[schemars(skip)]
    updated: Ignored,
    #[schemars(skip)]
    _changed_at: Ignored,
    #[schemars(skip)]
    _changed_by: Ignored,
}

impl PoolEntry {
    /// Whether it has the key `version`, as a document with a single pool must.
    pub fn has_version(&self) -> bool {
        self.version.is_some()
    }
}

/// The parser's message, without the keys that are accepted only to be ignored.
pub fn explained(message: &str) -> String {
    message.split(", version, inline").next().unwrap_or_default().to_owned()
}

/// Ranges that somebody has written must not pass for those that `pool show` counts, and be ignored.
fn counted_ranges<'de, D: Deserializer<'de>>(source: D) -> Result<(), D::Error> {
    #[derive(Deserialize)]
    struct Counted {
        #[serde(rename = "capacity")]
        _capacity: Parsed<Count>,
    }
    let advice = "`ranges` is not a setting: limit a pool with `first`, `last` and `exclude`";
    Option::<Vec<Counted>>::deserialize(source)
        .map(drop)
        .map_err(|_not_counts| de::Error::custom(advice))
}

/// A list of subnets must not pass for this, and be ignored.
#[derive(Deserialize)]
#[serde(
    rename_all = "camelCase",
    deny_unknown_fields,
    expecting = "counts. Declare each subnet as a pool with `group` and `nodes`"
)]
struct SubnetCounts {
    _capacity: Parsed<Count>,
    _assigned: Parsed<Count>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct RouteEntry {
    /// The destination, such as 0.0.0.0/0.
    dst: Parsed<Destination>,
    /// The next hop. Default: the gateway of the pool.
    gw: Given<AddressOrNone>,
    /// The MTU on the way to the destination.
    mtu: Option<u32>,
    /// The maximum segment size that TCP announces there.
    advmss: Option<u32>,
    /// The metric of the route. The lowest one wins.
    priority: Option<u32>,
    /// The number of the routing table.
    table: Option<u32>,
    /// The scope: 0 for global, 253 for link, 254 for host.
    scope: Option<u32>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct DnsEntry {
    /// The addresses of the name servers.
    nameservers: Several<IpAddr>,
    /// The local domain.
    domain: Given<String>,
    /// The domains in which short names are looked up.
    search: Several<String>,
    /// Options of the resolver.
    options: Several<String>,
}

/// Addresses that are reserved for one pod, or kept from all pods.
#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReservationEntry {
    /// Address space. Default: `default`.
    space: Given<String>,
    /// An address, a range such as 10.20.0.32-10.20.0.39, or a network.
    #[serde(alias = "address")]
    first: Parsed<Span>,
    /// The last address. Default: the end of what `first` names.
    last: Given<AddressOrNone>,
    /// The pod that may get the addresses, as NAMESPACE/NAME or CLUSTER/NAMESPACE/NAME. Default: no pod.
    identity: Given<String>,
    /// Why they are reserved, for people.
    note: Given<String>,
    #[schemars(skip)]
    _revision: Ignored,
    #[schemars(skip)]
    _responder: Ignored,
}

impl From<PoolEntry> for v1::PoolSpec {
    fn from(pool: PoolEntry) -> v1::PoolSpec {
        let route = |RouteEntry { dst, gw, mtu, advmss, priority, table, scope }| v1::Route {
            dst: dst.0.0,
            gw: value(gw).text(),
            mtu,
            advmss,
            priority,
            table,
            scope,
        };
        let is_saved = pool.created.is_some() || pool.updated.is_some();
        let selector = pool.node_selector.unwrap_or_default();
        v1::PoolSpec {
            moved_from: pool.moved_from.map(|net| net.0.to_string()).unwrap_or_default(),
            space: value(pool.space),
            name: value(pool.name),
            cidr: pool.cidr.0.to_string(),
            first: value(pool.first).text(),
            last: value(pool.last).text(),
            exclude: values(pool.exclude).flat_map(|one| one.0).collect(),
            gateway: value(pool.gateway).text(),
            allocate_gateway: value(pool.allocate_gateway),
            whole_prefix: value(pool.whole_prefix),
            routes: pool.routes.into_iter().flat_map(|list| list.0).map(route).collect(),
            dns: pool.dns.map(|dns| v1::Dns {
                nameservers: values(dns.nameservers).map(|one| one.to_string()).collect(),
                domain: value(dns.domain),
                search: values(dns.search).collect(),
                options: values(dns.options).collect(),
            }),
            order: value(pool.order).into(),
            // People add `coolDown` to the output of `pool show`, which has the other key.
            cool_down_ms: pool.cool_down.map(|Parsed(ms)| ms.0).or(pool.cool_down_ms),
            // The output of `pool list` has `disabled: false`. That is no wish to end a later drain.
            disabled: pool.disabled.map(|given| given.0).filter(|disabled| *disabled || !is_saved),
            // Always set, since a setting that the file leaves out gets its default.
            placement: Some(v1::Placement {
                group: value(pool.group),
                nodes: values(pool.nodes).collect(),
                node_labels: [pool.node_labels.unwrap_or_default().0, selector.labels].concat(),
                namespaces: values(pool.namespaces).map(|one| one.0).collect(),
                per_node: pool.per_node.map(Into::into),
            }),
            selection: Some(v1::Selection {
                node_selector: selector.conditions,
                namespace_selector: Some(pool.namespace_selector.unwrap_or_default().0),
                priority: pool.priority.map(|it| it.0.0),
                former_name: value(pool.former_name),
            }),
        }
    }
}

impl From<ReservationEntry> for v1::Reservation {
    fn from(entry: ReservationEntry) -> v1::Reservation {
        v1::Reservation {
            space: value(entry.space),
            identity: value(entry.identity),
            note: value(entry.note),
            ..reservation(entry.first.0, value(entry.last).0)
        }
    }
}

/// A reservation of a range, or from its start to `last`.
pub fn reservation(range: Span, last: Option<IpAddr>) -> v1::Reservation {
    let last = last.or(Some(range.last).filter(|last| *last != range.first));
    let (first, last) = (range.first.to_string(), AddressOrNone(last).text());
    v1::Reservation { first, last, ..Default::default() }
}

/// The value of a file's key `version`.
#[derive(Deserialize)]
#[serde(transparent)]
pub struct Version {
    _first: Parsed<FirstVersion>,
}

type Ignored = Option<IgnoredAny>;

impl Scalar for v1::Order {
    fn read(text: &str) -> Result<Self, Advice> {
        match text.trim().to_lowercase().as_str() {
            "lowest" => Ok(v1::Order::Lowest),
            "sequential" => Ok(v1::Order::Sequential),
            _ => Err("write lowest or sequential".into()),
        }
    }

    fn schema() -> Schema {
        json_schema!({"type": "string", "enum": ["lowest", "sequential"]})
    }
}

impl Scalar for IpNet {
    fn read(text: &str) -> Result<Self, Advice> {
        Ok(parse::cidr(text)?)
    }

    fn schema() -> Schema {
        text_with_rule("[.:].*[/ ].*[0-9]", "write a network, such as 10.20.0.0/16")
    }
}

impl Scalar for IpAddr {
    fn read(text: &str) -> Result<Self, Advice> {
        Ok(parse::host(text)?)
    }
}

impl Scalar for Span {
    fn read(text: &str) -> Result<Self, Advice> {
        Ok(parse::range(text)?)
    }
}

#[derive(Default)]
struct AddressOrNone(Option<IpAddr>);

impl AddressOrNone {
    fn text(self) -> String {
        self.0.map(|address| address.to_string()).unwrap_or_default()
    }
}

impl Scalar for AddressOrNone {
    fn read(text: &str) -> Result<Self, Advice> {
        Ok(Self(parse::address(text)?.0))
    }
}

/// Where a route leads. The replica judges what is not a network, such as one with host bits.
struct Destination(String);

impl Scalar for Destination {
    fn read(text: &str) -> Result<Self, Advice> {
        if text.trim().eq_ignore_ascii_case("default") {
            return Err("write 0.0.0.0/0, or ::/0 for IPv6".into());
        }
        Ok(Self(parse::cidr(text).map_or_else(|_| text.to_owned(), |net| net.to_string())))
    }
}

struct Count;

impl Scalar for Count {
    fn read(text: &str) -> Result<Self, Advice> {
        let advice = "this key has a count. It is not a setting like `coolDown` or `reservations`";
        text.parse::<f64>().map(|_| Count).or(Err(advice.into()))
    }
}

impl Scalar for Exclusion {
    fn read(text: &str) -> Result<Self, Advice> {
        Ok(parse::exclusion(text.trim())?)
    }
}

struct Milliseconds(u64);

impl Scalar for Milliseconds {
    fn read(text: &str) -> Result<Self, Advice> {
        Ok(Self(duration::parse(text)?.as_millis().try_into()?))
    }

    fn schema() -> Schema {
        let rule = "type(self) == int ? self == 0 : self.matches('^ *0 *$|[0-9] *[A-Za-z]')";
        let message = "write a number with a unit, such as 30s or 5m";
        schemars::json_schema!({
            "x-kubernetes-int-or-string": true,
            "x-kubernetes-validations": [{"rule": rule, "message": message}],
        })
    }
}

struct FirstVersion;

impl Scalar for FirstVersion {
    fn read(text: &str) -> Result<Self, Advice> {
        match text.trim() {
            "1" | "1.0" => Ok(Self),
            _ => Err("this quoratectl reads version 1 only".into()),
        }
    }
}
