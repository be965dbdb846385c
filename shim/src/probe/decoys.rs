//! Addresses that no single device has all of. What answers for them too answers for every address.
//!
//! They are of the pod's own subnet. Many routers answer for addresses outside it, and still have one of their own inside.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;

/// Up to three other hosts of the subnet, far from each other. A subnet of fewer than eight addresses has none.
pub(super) fn of(address: IpNet) -> Vec<IpAddr> {
    if address.max_prefix_len() - address.prefix_len() < 3 {
        return Vec::new();
    }
    let quarters = (1..4).map(|quarter: u8| match address {
        IpNet::V4(net) => {
            let step = net.hostmask().to_bits() / 4 + 1;
            IpAddr::V4(Ipv4Addr::from_bits(net.addr().to_bits() ^ (step * u32::from(quarter))))
        }
        IpNet::V6(net) => {
            let step = net.hostmask().to_bits() / 4 + 1;
            IpAddr::V6(Ipv6Addr::from_bits(net.addr().to_bits() ^ (step * u128::from(quarter))))
        }
    });
    quarters.filter(|decoy| ![address.network(), address.broadcast()].contains(decoy)).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn they_are_hosts_in_the_other_quarters_of_the_subnet() {
        for (address, expected) in [
            ("10.0.0.70/24", "10.0.0.6 10.0.0.198 10.0.0.134"),
            ("10.0.0.1/29", "10.0.0.3 10.0.0.5"),
            ("10.0.0.1/30", ""),
            ("10.0.0.1/32", ""),
            ("fd00::1/64", "fd00::4000:0:0:1 fd00::8000:0:0:1 fd00::c000:0:0:1"),
            ("::1/0", "4000::1 8000::1 c000::1"),
        ] {
            let decoys = super::of(address.parse().unwrap());
            assert_eq!(Vec::from_iter(decoys.iter().map(ToString::to_string)).join(" "), expected);
        }
    }
}
