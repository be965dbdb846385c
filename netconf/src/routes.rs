//! Routes that the main plugins of CNI do not set up as they are written.
//!
//! The reference plugins give every route without `gw` the first gateway of its family. They read `table` and `scope` from
//! their release 1.6.0 on, and never `mtu` and `advmss`.

use ipnet::IpNet;
use quorate_proto::v1;

use crate::cni::result::{Ip, Route};
use crate::config::address::{parse_cidr, parse_ip};
use crate::config::range::{is_link_local, same_family};

/// Tables that the kernel searches without a rule: unspecified, main and local.
pub const BUILT_IN_TABLES: [u32; 3] = [0, 254, 255];

/// The route of a pool; `None` if one of its addresses is invalid.
pub fn parse(route: &v1::Route) -> Option<Route> {
    let &v1::Route { mtu, advmss, priority, table, scope, .. } = route;
    let gw = if route.gw.is_empty() { None } else { Some(parse_ip(&route.gw)?) };
    let dst = parse_cidr(&route.dst).or_else(|| parse_ip(&route.dst).map(IpNet::from))?;
    Some(Route { dst, gw, mtu, advmss, priority, table, scope })
}

/// What would go wrong with the routes of a pool in a CNI network.
pub fn warnings_of_pool(pool: &v1::PoolSpec) -> Vec<String> {
    let Some(address) = parse_cidr(&pool.cidr) else { return Vec::new() };
    let per_node = pool.placement.as_ref().and_then(|it| it.per_node.as_ref());
    // Each subnet has another gateway, and here it only matters that there is one.
    let of_subnets = per_node.and_then(|it| it.gateway_index).map(|_| address.addr());
    let gateway = parse_ip(&pool.gateway).or(of_subnets);
    // No address is on the links of all subnets.
    let address = if per_node.is_some() { address.addr().into() } else { address };
    warnings(
        &Vec::from_iter(pool.routes.iter().filter_map(parse)),
        &[Ip { address, gateway }],
        false,
    )
}

/// The networks of a request's ranges and of static addresses. Empty if it names a pool, whose network is not known here.
pub(crate) fn networks_of(request: &v1::AllocateRequest, fixed: &[Ip]) -> Vec<Ip> {
    let choices = request.slots.iter().flat_map(|slot| &slot.choices);
    let ranges = choices.map(|choice| match choice.choice.as_ref()? {
        v1::pool_choice::Choice::Range(range) => {
            Some(Ip { address: parse_cidr(&range.cidr)?, gateway: parse_ip(&range.gateway) })
        }
        v1::pool_choice::Choice::Pool(_) => None,
    });
    ranges.chain(fixed.iter().cloned().map(Some)).collect::<Option<_>>().unwrap_or_default()
}

/// What would go wrong with these routes on an interface with these addresses. `ips` is empty if they are not known yet.
pub fn warnings(routes: &[Route], ips: &[Ip], bridge_is_gateway: bool) -> Vec<String> {
    let mut found = Vec::new();
    let mut on_link = Vec::from_iter(ips.iter().map(|ip| ip.address));
    for route in routes {
        let mut warn = |text: &str| found.push(format!("the route to {} {text}", route.dst));
        let has_gateway = bridge_is_gateway
            || ips.iter().filter_map(|ip| ip.gateway).any(|it| same_family(route.dst, it));
        match route.gw {
            None if !has_gateway => on_link.push(route.dst),
            None if route.scope == Some(Route::ON_LINK) => warn(
                "has scope 253, but CNI plugins add the gateway to it. With plugins 1.6.0 or later, no pod starts. \
                 Use it only with DRANET, or remove the gateway and give the other routes a gw",
            ),
            Some(hop) if hop.is_unspecified() || is_link_local(hop) || ips.is_empty() => {}
            Some(hop) if !on_link.iter().any(|net| net.contains(&hop)) => warn(&format!(
                "has the next hop {hop}, which is outside the pod's network, so a pod of a CNI network may not start. \
                 Use a router inside that network"
            )),
            _ => {}
        }
        if let Some(table) = route.table.filter(|table| !BUILT_IN_TABLES.contains(table)) {
            warn(&format!(
                "has table {table}, which needs DRANET, or CNI plugins 1.6.0 or later. With older ones, no pod \
                 gets an address"
            ));
        }
        if route.mtu.or(route.advmss).is_some() {
            warn(
                "has mtu or advmss, which neither the standard CNI plugins nor DRANET set. Set the MTU of the interface",
            );
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bridge_counts_as_a_gateway() {
        let on_link =
            v1::Route { dst: "10.9.0.0/24".into(), scope: Some(253), ..Default::default() };
        let routes = Vec::from_iter(parse(&on_link));
        assert!(warnings(&routes, &[], false).is_empty());
        assert!(warnings(&routes, &[], true).concat().contains("scope 253"));
    }

    #[test]
    fn only_routes_that_would_not_work_get_a_warning() {
        let via =
            |gw: &str| v1::Route { dst: "10.9.0.0/24".into(), gw: gw.into(), ..Default::default() };
        let on_link = v1::Route { scope: Some(253), ..via("") };
        for (gateway, routes, expected) in [
            ("10.2.0.1", vec![via(""), via("10.2.0.9")], None),
            ("10.2.0.1", vec![on_link.clone()], Some("scope 253")),
            ("", vec![on_link, via("10.9.0.1")], None),
            ("10.2.0.1", vec![via("10.9.0.1")], Some("next hop 10.9.0.1")),
            ("", vec![v1::Route { table: Some(254), ..via("") }], None),
            ("", vec![v1::Route { table: Some(100), ..via("") }], Some("table 100")),
            ("", vec![v1::Route { mtu: Some(9000), ..via("") }], Some("mtu")),
        ] {
            let pool = v1::PoolSpec {
                cidr: "10.2.0.0/24".into(),
                gateway: gateway.into(),
                routes,
                ..Default::default()
            };
            let found = warnings_of_pool(&pool);
            assert_eq!(found.len(), expected.iter().len(), "{found:?}");
            assert!(found.concat().contains(expected.unwrap_or_default()), "{found:?}");
        }
    }
}
