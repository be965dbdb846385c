//! The keys and values of a file of pools and reservations.

use std::net::IpAddr;

use ipnet::IpNet;
use quorate_ctl_core::parse;
use quorate_netconf::addresses::Span;
use quorate_proto::v1;
use quorate_text::duration;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::placement::{Labels, Namespace, PerNodeEntry};
use super::values::{Advice, Given, Parsed, Scalar, Several, Short, value, values};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct PoolEntry {
    space: Given<String>,
    name: Given<String>,
    cidr: Parsed<IpNet>,
    first: Given<AddressOrNone>,
    last: Given<AddressOrNone>,
    exclude: Several<Exclusion>,
    gateway: Given<AddressOrNone>,
    allocate_gateway: Given<bool>,
    whole_prefix: Given<bool>,
    routes: Option<Short<RouteEntry>>,
    dns: Option<DnsEntry>,
    order: Given<v1::Order>,
    cool_down: Given<Milliseconds>,
    cool_down_ms: Option<u64>,
    disabled: Given<bool>,
    group: Given<String>,
    nodes: Several<v1::Node>,
    node_labels: Option<Labels>,
    namespaces: Several<Namespace>,
    per_node: Option<PerNodeEntry>,
    // The other keys of `pool show`. Counts must be numbers: `cooling: 5m` must not pass for a setting.
    pub(super) version: Version,
    _inline: Ignored,
    _capacity: Given<Count>,
    _capacity_text: Ignored,
    _allocated: Given<Count>,
    _cooling: Given<Count>,
    _resting: Given<Count>,
    _reserved: Given<Count>,
    _reserved_text: Ignored,
    _free: Given<Count>,
    _free_text: Ignored,
    _used_percent: Ignored,
    _outside: Given<Count>,
    _ranges: Ignored,
    _subnets: Option<SubnetCounts>,
    created: Ignored,
    updated: Ignored,
    _changed_at: Ignored,
    _changed_by: Ignored,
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

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RouteEntry {
    dst: Parsed<Destination>,
    gw: Given<AddressOrNone>,
    mtu: Option<u32>,
    advmss: Option<u32>,
    priority: Option<u32>,
    table: Option<u32>,
    scope: Option<u32>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct DnsEntry {
    nameservers: Several<IpAddr>,
    domain: Given<String>,
    search: Several<String>,
    options: Several<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct ReservationEntry {
    space: Given<String>,
    #[serde(alias = "address")]
    first: Parsed<Span>,
    last: Given<AddressOrNone>,
    identity: Given<String>,
    note: Given<String>,
    _revision: Ignored,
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
        v1::PoolSpec {
            space: value(pool.space),
            name: value(pool.name),
            cidr: pool.cidr.0.to_string(),
            first: value(pool.first).text(),
            last: value(pool.last).text(),
            exclude: values(pool.exclude).map(|one| one.0).collect(),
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
                node_labels: pool.node_labels.unwrap_or_default().0,
                namespaces: values(pool.namespaces).map(|one| one.0).collect(),
                per_node: pool.per_node.map(Into::into),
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
pub(super) fn reservation(range: Span, last: Option<IpAddr>) -> v1::Reservation {
    let last = last.or(Some(range.last).filter(|last| *last != range.first));
    let (first, last) = (range.first.to_string(), AddressOrNone(last).text());
    v1::Reservation { first, last, ..Default::default() }
}

pub(super) type Version = Given<FirstVersion>;

type Ignored = Option<IgnoredAny>;

impl Scalar for v1::Order {
    fn read(text: &str) -> Result<Self, Advice> {
        match text.trim().to_lowercase().as_str() {
            "lowest" => Ok(v1::Order::Lowest),
            "sequential" => Ok(v1::Order::Sequential),
            _ => Err("write lowest or sequential".into()),
        }
    }
}

impl Scalar for IpNet {
    fn read(text: &str) -> Result<Self, Advice> {
        Ok(parse::cidr(text)?)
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

struct Exclusion(String);

impl Scalar for Exclusion {
    fn read(text: &str) -> Result<Self, Advice> {
        Ok(Self(parse::exclusion(text.trim())?))
    }
}

struct Milliseconds(u64);

impl Scalar for Milliseconds {
    fn read(text: &str) -> Result<Self, Advice> {
        Ok(Self(duration::parse(text)?.as_millis().try_into()?))
    }
}

pub(super) struct FirstVersion;

impl Scalar for FirstVersion {
    fn read(text: &str) -> Result<Self, Advice> {
        match text.trim() {
            "1" | "1.0" => Ok(Self),
            _ => Err("this quoratectl reads version 1 only".into()),
        }
    }
}
