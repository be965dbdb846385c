//! Addresses, networks and ranges, as other tools write them. Every command, file and search box reads them here.

use std::net::IpAddr;

use ipnet::{IpNet, ip_mask_to_prefix};
use quorate_netconf::addresses::{AddressSet, Span};
use quorate_netconf::config::address::{parse_cidr, parse_ip};
use quorate_text::words::is_invisible;

use super::ParseError;

/// A value, or `None` if the text is empty, which clears a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OrNone<T>(pub Option<T>);

/// Addresses and networks that a pool does not assign, each in its usual notation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exclusion(pub Vec<String>);

/// A route of a pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Route {
    /// The network that it leads to.
    pub dst: IpNet,
    /// The next hop, unless that is the pool's gateway.
    pub gw: Option<IpAddr>,
}

/// The text without what comes along when it is copied from a log, a web page or JSON.
fn trimmed(text: &str) -> &str {
    text.trim_matches(|c: char| {
        c.is_whitespace() || is_invisible(c) || "\"'`“”‘’,;()<>".contains(c)
    })
}

/// An address with a prefix length or a netmask. It may have host bits.
fn interface(text: &str) -> Option<IpNet> {
    let (address, length) = trimmed(text).split_once(['/', ' '])?;
    let (address, length) = (parse_ip(address)?, length.trim_start_matches(['/', ' ']));
    match parse_ip(length).filter(IpAddr::is_ipv4) {
        Some(mask) if address.is_ipv4() => IpNet::new(address, ip_mask_to_prefix(mask).ok()?).ok(),
        _ => parse_cidr(&format!("{address}/{length}")),
    }
}

/// An address, also with a prefix length, a netmask, a port, a zone or brackets.
pub fn host(text: &str) -> Result<IpAddr, ParseError> {
    let text = trimmed(trimmed(text).trim_end_matches('.'));
    let without_port = || {
        let (address, port) = text.rsplit_once(':')?;
        // Without brackets, the port of an IPv6 address cannot be told from its last group.
        let is_clear = address.ends_with(']') || !address.contains(':');
        (is_clear && port.parse::<u16>().is_ok()).then_some(address)
    };
    let bare = trimmed(without_port().unwrap_or(text).trim_matches(['[', ']']));
    let zone = bare.split_once('%').filter(|(address, _)| address.contains(':'));
    let bare = zone.map_or(bare, |(address, _zone)| address);
    interface(bare).map(|net| net.addr()).or_else(|| parse_ip(bare)).ok_or(ParseError::Address)
}

/// An address, or nothing.
pub fn address(text: &str) -> Result<OrNone<IpAddr>, ParseError> {
    Some(text).filter(|text| !text.trim().is_empty()).map(host).transpose().map(OrNone)
}

/// A network without host bits.
pub fn cidr(text: &str) -> Result<IpNet, ParseError> {
    let net = interface(text).ok_or(ParseError::Cidr)?;
    if net.addr() == net.network() { Ok(net) } else { Err(ParseError::HostBits(net.trunc())) }
}

/// An address, a network or `FIRST-LAST`, as the addresses and networks that a pool excludes. Empty text has none.
pub fn exclusion(text: &str) -> Result<Exclusion, ParseError> {
    if text.is_empty() {
        return Ok(Exclusion(Vec::new()));
    }
    if text.contains(['-', '–']) {
        let nets = AddressSet::of([range(text)?]).nets();
        return Ok(Exclusion(nets.iter().map(ToString::to_string).collect()));
    }
    let one = match cidr(text) {
        Ok(net) => net.to_string(),
        // whereabouts would exclude the whole network, and NetBox would mean one address.
        Err(error @ ParseError::HostBits(_)) => return Err(error),
        Err(_) => host(text).or(Err(ParseError::Range))?.to_string(),
    };
    Ok(Exclusion(vec![one]))
}

/// `DST` or `DST,GW`.
pub fn route(text: &str) -> Result<OrNone<Route>, ParseError> {
    if text.is_empty() {
        return Ok(OrNone(None));
    }
    let (dst, gw) = text.split_once(',').map_or((text, None), |(dst, gw)| (dst, Some(gw)));
    let dst = match cidr(dst) {
        Ok(dst) => dst,
        Err(error @ ParseError::HostBits(_)) => return Err(error),
        Err(_) => return Err(ParseError::Route),
    };
    let gw = gw.map(host).transpose().or(Err(ParseError::Route))?;
    Ok(OrNone(Some(Route { dst, gw })))
}

/// `ADDRESS`, `FIRST-LAST` or a network. `10.0.0.8/29` is a network, and `10.0.0.9/29` one address. So is `10.0.0.8/31`,
/// which an interface can have.
pub fn range(text: &str) -> Result<Span, ParseError> {
    if let Ok(net) = cidr(text)
        && net.prefix_len() + 1 < net.max_prefix_len()
    {
        return Ok(net.into());
    }
    let (first, last) = text.split_once(['-', '–']).unwrap_or((text, text));
    let first = host(first).or(Err(ParseError::Range))?;
    // NetBox and nmap write only the last number again.
    let shortened =
        || host(&format!("{}.{}", first.to_string().rsplit_once('.')?.0, last.trim())).ok();
    let last = host(last).ok().or_else(shortened).ok_or(ParseError::Range)?;
    if first.is_ipv4() != last.is_ipv4() || last < first {
        return Err(ParseError::RangeOrder { first, last });
    }
    Ok(Span { first, last })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_read_as_other_tools_write_it() {
        for text in [
            "10.20.3.17",
            "10.20.3.17/24",
            "10.20.3.17/255.255.0.0",
            "10.20.3.17 255.255.0.0",
            "10.20.3.17 / 24",
            "10.20.3.17:443",
            "010.020.003.017",
            "[::ffff:10.20.3.17]:80",
            "[\"10.20.3.17\"]",
            " \"10.20.3.17\",\r",
            "\u{feff}(10.20.3.17).\u{a0}",
        ] {
            assert_eq!(host(text), Ok(IpAddr::from([10, 20, 3, 17])), "{text}");
        }
        for text in ["FD00:0::7", "fd00::7/64", "[fd00::7]", "[fd00::7%net1]:53", "fd00::7%net1"] {
            assert_eq!(host(text).unwrap().to_string(), "fd00::7", "{text}");
        }
        assert_eq!(host("fd00::7:443").unwrap().to_string(), "fd00::7:443");
        for text in [
            "",
            "10.20.3",
            "10.20.3.256",
            "10.20.3.17/33",
            "10.20.3.17/255.0.255.0",
            "10.20.3.17 10.20.3.18",
            "10.20.3.17,10.20.3.18",
            "10.20.3.17:x",
            "10.20.3.17%",
        ] {
            assert_eq!(host(text), Err(ParseError::Address), "{text}");
        }
    }

    #[test]
    fn a_network_has_no_host_bits() {
        for text in ["10.20.0.0/16", " 10.020.0.0/255.255.0.0"] {
            assert_eq!(cidr(text).unwrap().to_string(), "10.20.0.0/16");
        }
        assert_eq!(cidr("FD00::/64").unwrap().to_string(), "fd00::/64");
        assert_eq!(cidr("10.20.0.0"), Err(ParseError::Cidr));
        let error = cidr("10.20.3.4/16").unwrap_err();
        assert_eq!(
            error.to_string(),
            "the address has host bits; write the network as 10.20.0.0/16"
        );
    }

    #[test]
    fn exclusions_and_routes() {
        let excluded = |text| exclusion(text).map(|all| all.0.join(" "));
        assert_eq!(excluded("10.0.0.1"), Ok("10.0.0.1".into()));
        assert_eq!(excluded("10.0.0.0/30"), Ok("10.0.0.0/30".into()));
        assert_eq!(excluded("10.0.0.0-3"), Ok("10.0.0.0/30".into()));
        assert_eq!(
            excluded("10.0.0.10 – 10.0.0.16"),
            Ok("10.0.0.10/31 10.0.0.12/30 10.0.0.16/32".into())
        );
        assert_eq!(excluded("fd00::2-fd00::4"), Ok("fd00::2/127 fd00::4/128".into()));
        assert_eq!(excluded("10.0.0"), Err(ParseError::Range));
        assert!(matches!(exclusion("10.0.0.9-10.0.0.1"), Err(ParseError::RangeOrder { .. })));
        assert!(matches!(exclusion("10.0.0.1/30"), Err(ParseError::HostBits(_))));

        assert_eq!(route("0.0.0.0/0").unwrap().0.unwrap().gw, None);
        let with = route("10.1.0.0/16, 10.0.0.9/24").unwrap().0.unwrap();
        assert_eq!(with.gw.unwrap().to_string(), "10.0.0.9");
        assert_eq!(route(""), Ok(OrNone(None)));
        assert_eq!(address(""), Ok(OrNone(None)));
        assert_eq!(route("10.1.0.0/16,"), Err(ParseError::Route));
        assert_eq!(route("default"), Err(ParseError::Route));
    }

    #[test]
    fn a_range_is_an_address_two_ends_or_a_network() {
        let ends = |text| range(text).map(|it| format!("{} {}", it.first, it.last));
        for text in ["10.0.0.8", "10.0.0.8/24", "10.0.0.8/31", "10.0.0.8/32"] {
            assert_eq!(ends(text).unwrap(), "10.0.0.8 10.0.0.8", "{text}");
        }
        for text in
            ["10.0.0.8/29", "10.0.0.8 – 10.0.0.15", "10.0.0.8-10.0.0.15/24", "10.0.0.8-15/24"]
        {
            assert_eq!(ends(text).unwrap(), "10.0.0.8 10.0.0.15", "{text}");
        }
        assert_eq!(ends("fd00::1-fd00::2").unwrap(), "fd00::1 fd00::2");
        for text in ["10.0.0.2-10.0.0.1", "10.0.0.1-fd00::1"] {
            assert!(matches!(range(text), Err(ParseError::RangeOrder { .. })), "{text}");
        }
        for text in ["", "-", "10.0.0.1-", "10.0.0.1-256", "fd00::1-2"] {
            assert_eq!(range(text), Err(ParseError::Range), "{text}");
        }
    }
}
