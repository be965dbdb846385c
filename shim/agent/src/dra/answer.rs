//! Turns the result of an ADD into DRANET's configuration of a device.
//!
//! A main plugin of CNI completes the result: it finds the next hop of each route. DRANET takes routes as they are.

use std::collections::BTreeSet;
use std::net::IpAddr;

use hyper::StatusCode;
use ipnet::IpNet;
use quorate_netconf::cni::result::Route;
use quorate_netconf::config::range::{is_link_local, same_family};
use quorate_netconf::routes::BUILT_IN_TABLES;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::CallFailure;
use super::request::Preparation;

/// Before the main table at 32766. DRANET would take 0, and leave no room for the claim's own rules.
const RULE_PRIORITY: u32 = 32_000;

#[derive(Deserialize)]
struct CniResult {
    ips: Vec<CniIp>,
    #[serde(default)]
    routes: Vec<CniRoute>,
}

#[derive(Deserialize)]
struct CniIp {
    address: IpNet,
    gateway: Option<IpAddr>,
}

#[derive(Deserialize)]
struct CniRoute {
    dst: IpNet,
    gw: Option<IpAddr>,
    #[serde(default)]
    table: u32,
    scope: Option<u32>,
}

/// Sorted so that routes on the link come before those that need them.
#[derive(Serialize, PartialEq, Eq, PartialOrd, Ord)]
struct DeviceRoute {
    #[serde(skip_serializing_if = "Option::is_none")]
    gateway: Option<IpAddr>,
    destination: IpNet,
    #[serde(skip_serializing_if = "Option::is_none")]
    scope: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    table: Option<u32>,
}

impl DeviceRoute {
    fn new(destination: IpNet, gateway: Option<IpAddr>, table: Option<u32>) -> DeviceRoute {
        let scope = gateway.is_none().then_some(Route::ON_LINK);
        DeviceRoute { gateway, destination: destination.trunc(), scope, table }
    }
}

#[derive(Serialize, PartialEq, Eq, PartialOrd, Ord)]
struct SourceRule {
    priority: u32,
    source: IpNet,
    table: u32,
}

pub(super) fn of(request: &Preparation, result: &[u8]) -> Result<Value, CallFailure> {
    let CniResult { ips, routes: wanted } = serde_json::from_slice(result).map_err(|error| {
        let message = format!("cannot read the result of the plugin: {error}. Please report this");
        CallFailure::new(StatusCode::INTERNAL_SERVER_ERROR, message)
    })?;
    let mut routes = BTreeSet::new();
    for route in wanted {
        let own = || ips.iter().filter(|ip| same_family(route.dst, ip.address.addr()));
        if own().next().is_none() {
            continue;
        }
        let usual = own().find_map(|ip| ip.gateway).filter(|_| route.scope != Some(Route::ON_LINK));
        let gateway = route.gw.or(usual);
        // In a VRF, DRANET puts all routes into the table of the VRF, and allows no rules.
        let table =
            Some(route.table).filter(|table| !request.has_vrf && !BUILT_IN_TABLES.contains(table));
        routes.insert(DeviceRoute::new(route.dst, gateway, table));
        let is_near = |hop: &IpAddr| {
            own().any(|ip| ip.address.contains(hop)) || hop.is_ipv6() && is_link_local(*hop)
        };
        if let Some(far) = gateway.filter(|hop| !is_near(hop)) {
            routes.insert(DeviceRoute::new(far.into(), None, table));
        }
    }
    let mut rules = BTreeSet::new();
    for (table, address) in users_of_tables(&routes, &ips) {
        rules.insert(SourceRule { priority: RULE_PRIORITY, source: address.addr().into(), table });
        // The kernel adds this route only to the main table.
        routes.insert(DeviceRoute::new(address, None, Some(table)));
    }
    // DRANET adds these addresses to the requested ones, and compares them as text.
    let addresses = ips.iter().map(|ip| {
        let requested = request.requested.iter().find(|(address, _)| *address == ip.address);
        requested.map_or_else(|| ip.address.to_string(), |(_, written)| written.clone())
    });
    Ok(
        json!({"interface": {"addresses": Vec::from_iter(addresses)}, "routes": routes, "rules": rules}),
    )
}

/// Each table with the addresses that use it: those whose gateway it has, or else all of its family.
fn users_of_tables(routes: &BTreeSet<DeviceRoute>, ips: &[CniIp]) -> BTreeSet<(u32, IpNet)> {
    let of_routes = |fits: fn(&DeviceRoute, &CniIp) -> bool| -> BTreeSet<_> {
        let pairs = routes.iter().flat_map(|route| ips.iter().map(move |ip| (route, ip)));
        let pairs = pairs.filter(|(route, ip)| {
            same_family(route.destination, ip.address.addr()) && fits(route, ip)
        });
        pairs.filter_map(|(route, ip)| Some((route.table?, ip.address))).collect()
    };
    let by_gateway = of_routes(|route, ip| {
        route.gateway.is_some_and(|hop| ip.gateway == Some(hop) || ip.address.contains(&hop))
    });
    let is_user = |user @ (table, address): &(u32, IpNet)| {
        let is_rival =
            |(other, own): &(u32, IpNet)| other == table && same_family(*own, address.addr());
        by_gateway.contains(user) || !by_gateway.iter().any(is_rival)
    };
    of_routes(|_, _| true).into_iter().filter(is_user).collect()
}
