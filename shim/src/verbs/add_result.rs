//! Builds the result of an ADD from the cluster's addresses and the configuration.

use quorate_netconf::cni::result::{AddResult, Dns, Ip, Route};
use quorate_netconf::cni::{Code, Failure};
use quorate_netconf::config::address::{parse_cidr, parse_ip};
use quorate_netconf::config::error::cut;
use quorate_netconf::config::{Addressing, range};
use quorate_netconf::routes;
use quorate_proto::v1;

use crate::failure;

/// The result to print: the assigned addresses in the order of the slots, then the static ones.
pub(super) fn result_of(
    addressing: &Addressing,
    addresses: &[v1::Address],
    is_claim: bool,
) -> Result<AddResult, Failure> {
    if addresses.is_empty() && !addressing.slots.is_empty() {
        let text = "a recovery found that another container has the address of this one";
        return Err(failure::of_node(
            "ADDRESS_TAKEN",
            &addressing.label(),
            "restart the pod",
            &text,
        ));
    }
    let mut result = AddResult::default();
    for address in addresses {
        let net = parse_cidr(&address.cidr).ok_or_else(|| malformed("address", &address.cidr))?;
        let configured = addressing.gateway.filter(|gateway| range::same_family(net, *gateway));
        let gateway = match address.gateway.as_str() {
            "" => configured,
            text => Some(parse_ip(text).ok_or_else(|| malformed("gateway", text))?),
        };
        // The pod may have had it before its network became a bridge that is its gateway.
        if addressing.bridge_address(address) == Some(net.addr()) {
            let text = format!("the bridge takes {} itself, because it is the gateway", net.addr());
            let remedy = "delete the pod";
            return Err(failure::of_node("ADDRESS_IS_GATEWAY", &addressing.label(), remedy, &text));
        }
        result.ips.push(Ip { address: net, gateway });
    }
    result.ips.extend(addressing.fixed.iter().cloned());
    result.routes.clone_from(&addressing.routes);
    if result.routes.is_empty() {
        for (address, ip) in addresses.iter().zip(&result.ips) {
            for route in &address.routes {
                let mut route =
                    routes::parse(route).ok_or_else(|| malformed("route", &route.dst))?;
                let gateway_of =
                    |ip: &Ip| ip.gateway.filter(|it| range::same_family(route.dst, *it));
                // The result does not say which pool a route is from, so main plugins would take the first gateway.
                let is_first = result.ips.iter().find_map(gateway_of) == gateway_of(ip);
                if (is_claim || !is_first) && route.scope != Some(Route::ON_LINK) {
                    route.gw = route.gw.or(gateway_of(ip));
                }
                if !result.routes.contains(&route) {
                    result.routes.push(route);
                }
            }
        }
    }
    result.dns.clone_from(&addressing.dns);
    if result.dns.is_empty() {
        let of_pools = addresses.iter().filter_map(|address| address.dns.as_ref());
        let mut of_pools = of_pools.map(pool_dns).filter(|dns| !dns.is_empty());
        result.dns = of_pools.next().unwrap_or_default();
    }
    Ok(result)
}

fn pool_dns(dns: &v1::Dns) -> Dns {
    Dns {
        nameservers: dns.nameservers.clone(),
        domain: dns.domain.clone(),
        search: dns.search.clone(),
        options: dns.options.clone(),
    }
}

fn malformed(what: &str, value: &str) -> Failure {
    let msg = format!(
        "INTERNAL: the servers sent an invalid {what} ({:?}): please report this",
        cut(value)
    );
    Failure::new(Code::Internal, msg)
}

#[cfg(test)]
mod tests {
    use super::{Addressing, result_of, v1};

    #[test]
    fn routes_and_dns_come_from_pools_unless_configured() {
        let route = v1::Route { dst: "10.0.0.0/8".into(), ..v1::Route::default() };
        let dns = v1::Dns { nameservers: vec!["10.0.0.2".into()], ..v1::Dns::default() };
        let address = |cidr: &str, gateway: &str| v1::Address {
            cidr: cidr.into(),
            gateway: gateway.into(),
            routes: vec![route.clone()],
            dns: Some(dns.clone()),
            ..v1::Address::default()
        };
        let addresses = [address("10.0.0.5/24", "10.0.0.1"), address("fd00::5/64", "")];
        let mut addressing =
            Addressing { gateway: Some("10.0.0.9".parse().unwrap()), ..Addressing::default() };
        let result = result_of(&addressing, &addresses, false).unwrap();
        assert_eq!(result.routes.len(), 1, "two pools have the same route");
        assert_eq!(result.dns.nameservers, ["10.0.0.2"]);
        assert_eq!(result.ips[0].gateway.unwrap().to_string(), "10.0.0.1");
        assert_eq!(result.ips[1].gateway, None);
        addressing.dns.domain = "ours".into();
        let result = result_of(&addressing, &addresses, false).unwrap();
        assert_eq!((result.dns.domain.as_str(), result.dns.nameservers.len()), ("ours", 0));
        assert!(result_of(&addressing, &[address("nonsense", "")], false).is_err());
    }

    #[test]
    fn a_pod_that_lost_its_address_in_a_recovery_is_to_be_restarted() {
        let addressing = Addressing { slots: vec![v1::Slot::default()], ..Addressing::default() };
        let failure = result_of(&addressing, &[], false).unwrap_err();
        assert!(failure.msg.contains("restart the pod"), "{failure:?}");
    }
}
