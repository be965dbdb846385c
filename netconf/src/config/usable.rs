//! The addresses that a range can assign, by the rules of the cluster. Used for messages and by `quorate validate`; the
//! cluster decides which address a container gets.

use std::net::IpAddr;

use ipnet::IpNet;

use crate::addresses::{AddressSet, Span, hosts};

/// Which ranges are accepted. Applies to a whole configuration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rules {
    /// Ignore bounds that are outside the range or in the wrong order, as whereabouts does.
    pub lenient: bool,
    /// Also assign the all-zeros and all-ones addresses.
    pub whole_prefix: bool,
    /// Accept gateways outside of the subnet in host-local's notation. In that of whereabouts they are always
    /// accepted.
    pub off_subnet_gateway: bool,
}

/// The usable addresses of a network between two bounds. As in the cluster, the all-zeros and all-ones addresses are
/// left out, and invalid bounds are ignored. `None` if no address is left.
pub fn between(
    net: IpNet,
    first: Option<IpAddr>,
    last: Option<IpAddr>,
    rules: Rules,
) -> Option<Span> {
    let all = if rules.whole_prefix { net.into() } else { hosts(net)? };
    let first = first.filter(|first| all.contains(*first)).unwrap_or(all.first);
    let last = last.filter(|last| (first..=all.last).contains(last)).unwrap_or(all.last);
    Some(Span { first, last })
}

/// The number of addresses without excluded networks and gateways, at most 2^128 - 1.
pub fn count(usable: Span, exclude: &[IpNet], gateways: &[IpAddr]) -> u128 {
    let out = exclude.iter().copied().chain(gateways.iter().map(|ip| IpNet::from(*ip)));
    AddressSet::of([usable]).without(&AddressSet::of(out)).count()
}

#[cfg(test)]
mod tests {
    use super::{IpAddr, IpNet, Rules, Span, between, count};

    fn usable(net: &str, first: &str, last: &str, rules: Rules) -> Option<Span> {
        between(net.parse().unwrap(), first.parse().ok(), last.parse().ok(), rules)
    }

    #[test]
    fn the_rows_of_whereabouts() {
        let last64 = "2001:db8:abcd:12:ffff:ffff:ffff:fffe";
        for (row, net, first, last, expected) in [
            ("H1", "192.168.21.100/30", "", "", "192.168.21.101 to 192.168.21.102"),
            ("H2", "192.168.2.0/24", "192.168.2.23", "", "192.168.2.23 to 192.168.2.254"),
            ("H6", "192.168.2.0/24", "192.168.2.50", "192.168.2.100", {
                "192.168.2.50 to 192.168.2.100"
            }),
            ("H7", "192.168.2.0/24", "192.168.1.150", "192.168.3.100", {
                "192.168.2.1 to 192.168.2.254"
            }),
            ("H8", "192.168.2.0/24", "192.168.2.100", "192.168.2.50", {
                "192.168.2.100 to 192.168.2.254"
            }),
            ("H10", "2001::/116", "", "", "2001::1 to 2001::ffe"),
            ("H13", "2001:db8:abcd:12::/64", "", "", &format!("2001:db8:abcd:12::1 to {last64}")),
            ("A18", "192.168.0.0/29", "192.168.0.0", "192.168.0.7", "192.168.0.1 to 192.168.0.6"),
        ] {
            let usable = usable(net, first, last, Rules::default()).unwrap();
            assert_eq!(usable.to_string(), expected, "{row}");
        }
        for net in ["192.168.21.100/31", "10.0.0.1/32", "fd00::/127", "fd00::/128"] {
            assert_eq!(usable(net, "", "", Rules::default()), None, "{net}");
        }
        let whole = Rules { whole_prefix: true, ..Rules::default() };
        assert_eq!(count(usable("10.0.0.2/31", "", "", whole).unwrap(), &[], &[]), 2);
        assert_eq!(count(usable("::/0", "", "", whole).unwrap(), &[], &[]), u128::MAX);
    }

    #[test]
    fn each_excluded_address_is_counted_once() {
        let nets =
            |texts: &[&str]| texts.iter().map(|t| t.parse().unwrap()).collect::<Vec<IpNet>>();
        let usable = usable("10.0.0.0/24", "10.0.0.10", "10.0.0.19", Rules::default()).unwrap();
        let gateway: IpAddr = "10.0.0.12".parse().unwrap();
        let count = |exclude: &[&str], gateways: &[IpAddr]| count(usable, &nets(exclude), gateways);
        assert_eq!(count(&[], &[]), 10);
        assert_eq!(count(&[], &[gateway, gateway]), 9);
        assert_eq!(count(&["10.0.0.12/30"], &[gateway]), 6);
        assert_eq!(count(&["10.0.0.14/31", "10.0.0.12/30", "10.0.0.0/29", "fd00::/8"], &[]), 6);
        assert_eq!(count(&["10.0.0.8/29"], &["10.0.0.99".parse().unwrap()]), 4);
        assert_eq!(count(&["10.0.0.0/8"], &[]), 0);
        assert_eq!(count(&["0.0.0.0/0"], &[gateway]), 0);
    }
}
