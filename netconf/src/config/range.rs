//! A range of the configuration, in either plugin's notation, and the checks of its bounds.
//!
//! Only what the configuration alone shows is checked here. The cluster checks the rest.

use std::net::IpAddr;

use ipnet::IpNet;
use quorate_proto::{limits, v1};

use super::address;
use super::error::Error;
use super::fields::Fields;
use super::usable;
pub use super::usable::Rules;
use crate::addresses::{Span, step};

/// Most exclusions of a range.
pub(super) const MAX_EXCLUDES: usize = limits::MAX_LIST;

/// A range of the configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Range {
    /// The network, without host bits.
    pub net: IpNet,
    /// First address to assign, if it is not the first usable one.
    pub first: Option<IpAddr>,
    /// Last address to assign, if it is not the last usable one.
    pub last: Option<IpAddr>,
    /// Networks that are not assigned.
    pub exclude: Vec<IpNet>,
    /// The gateway for the container. It is not assigned to pods.
    pub gateway: Option<IpAddr>,
}

impl Range {
    /// The addresses between its bounds.
    pub fn usable(&self, rules: Rules) -> Option<Span> {
        usable::between(self.net, self.first, self.last, rules)
    }

    /// As a protobuf message.
    pub fn to_choice(&self, rules: Rules) -> v1::PoolChoice {
        let text = |ip: Option<IpAddr>| ip.map(|ip| ip.to_string()).unwrap_or_default();
        let range = v1::InlineRange {
            cidr: self.net.to_string(),
            first: text(self.first),
            last: text(self.last),
            exclude: self.exclude.iter().map(ToString::to_string).collect(),
            gateway: text(self.gateway),
            whole_prefix: rules.whole_prefix,
            lenient: rules.lenient,
        };
        v1::PoolChoice { choice: Some(v1::pool_choice::Choice::Range(range)) }
    }
}

/// Checks that a network has usable addresses.
///
/// # Errors
/// If it only has all-zeros and all-ones addresses, and these are not assigned.
pub(super) fn check_size(field: &str, net: IpNet, rules: Rules) -> Result<(), Error> {
    if net.prefix_len() + 1 < net.max_prefix_len() || rules.whole_prefix {
        return Ok(());
    }
    let problem = "too small to allocate from: widen it, or set \"wholePrefix\": true";
    Err(Error::invalid(field, net.to_string(), problem))
}

/// A bound, with the key that sets it.
pub(super) type Named = Option<(String, IpAddr)>;

/// Parses a bound, if it is set.
///
/// # Errors
/// If it is not an address.
pub(super) fn bound(fields: &Fields, key: &str, text: Option<String>) -> Result<Named, Error> {
    match text {
        Some(text) => address::ip(&fields.name(key), &text).map(|ip| Some((fields.name(key), ip))),
        None => Ok(None),
    }
}

/// Checks the bounds of a range. One that is the first or last address of the network is dropped, because it
/// restricts nothing, as in `2001:db8::-2001:db8::7fff/112`.
///
/// # Errors
/// If a bound is of another address family, or, unless `lenient` is set, outside the network or after the other one.
pub(super) fn bounds(
    net: IpNet,
    first: Named,
    last: Named,
    rules: Rules,
) -> Result<(Option<IpAddr>, Option<IpAddr>), Error> {
    for (field, ip) in [&first, &last].into_iter().flatten() {
        if !same_family(net, *ip) {
            let problem = format!("of another family than {net}: correct it");
            return Err(Error::invalid(field, ip.to_string(), problem));
        }
    }
    if !rules.lenient {
        for (field, ip) in [&first, &last].into_iter().flatten() {
            if !net.contains(ip) {
                let problem = format!("not in {net}: correct it, or set \"lenient\": true");
                return Err(Error::invalid(field, ip.to_string(), problem));
            }
        }
        if let (Some((_, first)), Some((field, last))) = (&first, &last)
            && first > last
        {
            let problem = format!("the end is before the start {first}: swap them");
            return Err(Error::invalid(field, last.to_string(), problem));
        }
    }
    let edge = if rules.whole_prefix { None } else { Some((net.network(), net.broadcast())) };
    if let Some((network, all_ones)) = edge.filter(|_| !rules.lenient) {
        for (bound, end) in [(&first, all_ones), (&last, network)] {
            if let Some((field, ip)) = bound.as_ref().filter(|(_, ip)| *ip == end) {
                let problem = format!("leaves no address of {net}: correct it");
                return Err(Error::invalid(field, ip.to_string(), problem));
            }
        }
    }
    let first = first.map(|(_, ip)| ip).filter(|ip| edge.is_none_or(|(network, _)| *ip != network));
    let last = last.map(|(_, ip)| ip).filter(|ip| edge.is_none_or(|(_, all_ones)| *ip != all_ones));
    Ok((first, last))
}

/// Whether two networks have an address in common.
pub(super) fn meet(one: IpNet, other: IpNet) -> bool {
    one.contains(&other) || other.contains(&one)
}

/// Whether both are IPv4, or both are IPv6.
pub fn same_family(net: IpNet, ip: IpAddr) -> bool {
    net.addr().is_ipv4() == ip.is_ipv4()
}

/// The first address after the network's own, which is usually the router's. `None` if the network has only one
/// address.
pub(super) fn first_host(net: IpNet) -> Option<IpAddr> {
    step(net.network(), 1).filter(|ip| net.contains(ip))
}

/// Whether it is an IPv6 link-local address, which routers often announce.
pub fn is_link_local(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local())
}

#[cfg(test)]
mod tests {
    use super::{IpAddr, IpNet, Rules, bounds, check_size};

    fn judged(net: &str, first: &str, last: &str, rules: Rules) -> Result<String, String> {
        let named = |key: &str, text: &str| {
            let ip: Option<IpAddr> = text.parse().ok();
            ip.map(|ip| (key.to_owned(), ip))
        };
        let net: IpNet = net.parse().unwrap();
        let text = |ip: Option<IpAddr>| ip.map_or("-".to_owned(), |ip| ip.to_string());
        check_size("range", net, rules)
            .and_then(|()| bounds(net, named("first", first), named("last", last), rules))
            .map(|(first, last)| format!("{} {}", text(first), text(last)))
            .map_err(|error| error.to_string())
    }

    #[test]
    fn bounds_are_checked_unless_lenient() {
        let lenient = Rules { lenient: true, ..Rules::default() };
        let whole = Rules { whole_prefix: true, ..Rules::default() };
        for (net, first, last, rules, expected) in [
            ("10.0.0.0/24", "10.0.0.5", "10.0.0.9", Rules::default(), Ok("10.0.0.5 10.0.0.9")),
            ("10.0.0.0/24", "10.0.0.0", "10.0.0.255", Rules::default(), Ok("- -")),
            ("10.0.0.0/24", "10.0.0.0", "10.0.0.255", whole, Ok("10.0.0.0 10.0.0.255")),
            ("10.0.0.0/24", "10.0.0.9", "10.0.0.5", Rules::default(), Err("end is before")),
            ("10.0.0.0/24", "10.0.0.9", "10.0.0.5", lenient, Ok("10.0.0.9 10.0.0.5")),
            ("10.0.0.0/24", "9.0.0.9", "", Rules::default(), Err("not in 10.0.0.0/24")),
            ("10.0.0.0/24", "10.0.0.255", "", Rules::default(), Err("leaves no address")),
            ("10.0.0.0/24", "", "10.0.0.0", Rules::default(), Err("leaves no address")),
            ("10.0.0.0/24", "10.0.0.255", "", whole, Ok("10.0.0.255 -")),
            ("10.0.0.0/24", "9.0.0.9", "", lenient, Ok("9.0.0.9 -")),
            ("10.0.0.0/24", "fd00::1", "", lenient, Err("of another family")),
            ("10.0.0.0/31", "", "", Rules::default(), Err("too small")),
            ("10.0.0.0/31", "", "", whole, Ok("- -")),
            ("fd00::/127", "", "", Rules::default(), Err("too small")),
        ] {
            let got = judged(net, first, last, rules);
            match (&got, expected) {
                (Ok(got), Ok(expected)) => assert_eq!(got, expected, "{net} {first} {last}"),
                (Err(got), Err(part)) => assert!(got.contains(part), "{got}"),
                _ => panic!("{net} {first} {last} {rules:?}: {got:?}"),
            }
        }
    }
}
