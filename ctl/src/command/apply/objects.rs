//! The keys and values of a file of pools and reservations.

use std::fmt;
use std::marker::PhantomData;
use std::net::IpAddr;

use ipnet::IpNet;
use quorate_proto::limits::MAX_TEXT_BYTES;
use quorate_proto::v1;
use serde::de::{self, IgnoredAny, Visitor};
use serde::{Deserialize, Deserializer};

use crate::cli::parse;

/// A document with lists of objects.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct DeclaredLists {
    _version: Given<FirstVersion>,
    pub(super) pools: Option<Vec<PoolEntry>>,
    pub(super) reservations: Option<Vec<ReservationEntry>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "a pool with `name` and `cidr`")]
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
    routes: Option<Vec<RouteEntry>>,
    dns: Option<DnsEntry>,
    order: Given<v1::Order>,
    cool_down: Given<Milliseconds>,
    cool_down_ms: Option<u64>,
    disabled: Given<bool>,
    // The other keys of `pool show`. Counts must be numbers: `cooling: 5m` must not pass for a setting.
    _version: Given<FirstVersion>,
    _inline: Ignored,
    _capacity: Option<f64>,
    _capacity_text: Ignored,
    _allocated: Option<f64>,
    _cooling: Option<f64>,
    _resting: Option<f64>,
    _reserved: Option<f64>,
    _reserved_text: Ignored,
    _free: Option<f64>,
    _free_text: Ignored,
    _used_percent: Ignored,
    _outside: Option<f64>,
    _created: Ignored,
    _updated: Ignored,
    _changed_at: Ignored,
    _changed_by: Ignored,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a route such as {dst: 0.0.0.0/0}")]
struct RouteEntry {
    dst: Parsed<String>,
    gw: Given<String>,
    mtu: Option<u32>,
    advmss: Option<u32>,
    priority: Option<u32>,
    table: Option<u32>,
    scope: Option<u32>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "settings such as {nameservers: [10.20.0.53]}")]
struct DnsEntry {
    nameservers: Several<IpAddr>,
    domain: Given<String>,
    search: Several<String>,
    options: Several<String>,
}

#[derive(Deserialize)]
#[serde(
    rename_all = "camelCase",
    deny_unknown_fields,
    expecting = "a reservation such as {first: 10.20.0.7}"
)]
pub(super) struct ReservationEntry {
    space: Given<String>,
    #[serde(alias = "address")]
    first: Parsed<IpAddr>,
    last: Given<AddressOrNone>,
    identity: Given<String>,
    note: Given<String>,
    _revision: Ignored,
}

impl From<PoolEntry> for v1::PoolSpec {
    fn from(pool: PoolEntry) -> v1::PoolSpec {
        let route = |RouteEntry { dst, gw, mtu, advmss, priority, table, scope }| v1::Route {
            dst: dst.0,
            gw: value(gw),
            mtu,
            advmss,
            priority,
            table,
            scope,
        };
        v1::PoolSpec {
            space: value(pool.space),
            name: value(pool.name),
            cidr: pool.cidr.0.to_string(),
            first: value(pool.first).0,
            last: value(pool.last).0,
            exclude: values(pool.exclude).map(|one| one.0).collect(),
            gateway: value(pool.gateway).0,
            allocate_gateway: value(pool.allocate_gateway),
            whole_prefix: value(pool.whole_prefix),
            routes: pool.routes.into_iter().flatten().map(route).collect(),
            dns: pool.dns.map(|dns| v1::Dns {
                nameservers: values(dns.nameservers).map(|one| one.to_string()).collect(),
                domain: value(dns.domain),
                search: values(dns.search).collect(),
                options: values(dns.options).collect(),
            }),
            order: value(pool.order).into(),
            // People add `coolDown` to the output of `pool show`, which has the other key.
            cool_down_ms: pool.cool_down.map(|Parsed(ms)| ms.0).or(pool.cool_down_ms),
            disabled: pool.disabled.map(|given| given.0),
        }
    }
}

impl From<ReservationEntry> for v1::Reservation {
    fn from(entry: ReservationEntry) -> v1::Reservation {
        v1::Reservation {
            space: value(entry.space),
            first: entry.first.0.to_string(),
            last: value(entry.last).0,
            identity: value(entry.identity),
            note: value(entry.note),
            revision: None,
        }
    }
}

/// A value that is read from the text of a scalar, whatever type YAML would give it. Its error has a line number.
struct Parsed<T>(T);

type Given<T> = Option<Parsed<T>>;
type Several<T> = Option<Vec<Parsed<T>>>;
type Ignored = Option<IgnoredAny>;

fn value<T: Default>(given: Given<T>) -> T {
    given.map(|given| given.0).unwrap_or_default()
}

fn values<T>(given: Several<T>) -> impl Iterator<Item = T> {
    given.into_iter().flatten().map(|given| given.0)
}

trait Scalar: Sized {
    /// The error says what to write instead.
    fn read(text: &str) -> Result<Self, Advice>;
}

type Advice = Box<dyn std::error::Error>;

impl<'de, T: Scalar> Deserialize<'de> for Parsed<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_str(ScalarVisitor(PhantomData)).map(Parsed)
    }
}

struct ScalarVisitor<T>(PhantomData<T>);

impl<T: Scalar> Visitor<'_> for ScalarVisitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a single value")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<T, E> {
        if text.len() > MAX_TEXT_BYTES {
            return Err(E::custom(format!("more than {MAX_TEXT_BYTES} bytes")));
        }
        T::read(text).map_err(|advice| E::custom(format!("invalid value {text:?} ({advice})")))
    }
}

impl Scalar for String {
    fn read(text: &str) -> Result<Self, Advice> {
        Ok(text.to_owned())
    }
}

impl Scalar for bool {
    fn read(text: &str) -> Result<Self, Advice> {
        match text.trim().to_lowercase().as_str() {
            "true" | "yes" | "on" => Ok(true),
            "false" | "no" | "off" => Ok(false),
            _ => Err("write true or false".into()),
        }
    }
}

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
        Ok(parse::cidr(text.trim())?)
    }
}

impl Scalar for IpAddr {
    fn read(text: &str) -> Result<Self, Advice> {
        Ok(text.trim().parse().or(Err("write one address, such as 10.20.0.7"))?)
    }
}

#[derive(Default)]
struct AddressOrNone(String);

impl Scalar for AddressOrNone {
    fn read(text: &str) -> Result<Self, Advice> {
        Ok(Self(if text.is_empty() { String::new() } else { IpAddr::read(text)?.to_string() }))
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
        Ok(Self(parse::duration(text.trim())?.as_millis().try_into()?))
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
