//! Parsers for single values of the command line.

use std::net::IpAddr;
use std::time::Duration;

use ipnet::IpNet;
use quorate_proto::v1;

/// Why a value is wrong. clap puts the option and the value before the message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ParseError {
    /// Not a number and a unit.
    #[error("write a whole number and a unit: 500ms, 5s, 2m or 1h")]
    Duration,
    /// More milliseconds than fit into 64 bits.
    #[error("the duration is too long; write a smaller one, such as 24h")]
    DurationTooLong,
    /// Neither a time nor a duration.
    #[error(
        "write a time as '2026-12-21 14:03' (local), 2026-12-21T13:03:00Z, or 2h for two hours ago"
    )]
    Time,
    /// A local time that was skipped, or happened twice.
    #[error("the clocks were changed in that hour: add the offset from UTC, such as +01:00")]
    ClocksChanged,
    /// Not an address with a prefix length.
    #[error("write a network as ADDRESS/LENGTH, such as 10.20.0.0/16")]
    Cidr,
    /// The address is not the network's first.
    #[error("the address has host bits; write the network as {0}")]
    HostBits(IpNet),
    /// Neither an address nor a network.
    #[error("write an address or a network, such as 10.20.0.7 or 10.20.8.0/24")]
    Exclusion,
    /// Not a destination, and perhaps a gateway.
    #[error("write a route as DESTINATION/LENGTH or DESTINATION/LENGTH,GATEWAY")]
    Route,
    /// Not an address, or two joined by a dash.
    #[error("write one address or FIRST-LAST, such as 10.20.0.8-10.20.0.15")]
    Range,
    /// The end of a range is before its start, or of the other IP version.
    #[error("{last} must not be before {first}, and must be of the same IP version")]
    RangeOrder {
        /// As given.
        first: IpAddr,
        /// As given.
        last: IpAddr,
    },
    /// Not two names joined by a slash.
    #[error("write it as {0}")]
    Pair(&'static str),
    /// Not the id of a machine.
    #[error(
        "a machine id has 32 hexadecimal digits that are not all 0; copy it from /etc/machine-id on the \
         node"
    )]
    MachineId,
}

/// So many hexadecimal digits were meant to be an id of `/etc/machine-id`.
const SHORTEST_TYPING_ERROR: usize = 16;

/// A whole number with the unit ms, s, m, h or d.
pub(crate) fn duration(text: &str) -> Result<Duration, ParseError> {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let (number, unit) = text.split_at(digits);
    let factor = match unit {
        "ms" => 1,
        "s" => 1_000,
        "m" => 60_000,
        "h" => 3_600_000,
        "d" => 86_400_000,
        _ => return Err(ParseError::Duration),
    };
    if number.is_empty() {
        return Err(ParseError::Duration);
    }
    // These are all digits, so only the size can be wrong.
    let number: u64 = number.parse().map_err(|_too_large| ParseError::DurationTooLong)?;
    let ms = number.checked_mul(factor).ok_or(ParseError::DurationTooLong)?;
    Ok(Duration::from_millis(ms))
}

/// A network without host bits.
pub(crate) fn cidr(text: &str) -> Result<IpNet, ParseError> {
    let Ok(net) = text.parse::<IpNet>() else { return Err(ParseError::Cidr) };
    if net.addr() == net.network() { Ok(net) } else { Err(ParseError::HostBits(net.trunc())) }
}

/// An address or a network in its usual notation; empty for "none".
pub(crate) fn exclusion(text: &str) -> Result<String, ParseError> {
    if text.is_empty() {
        return Ok(String::new());
    }
    if let Ok(address) = text.parse::<IpAddr>() {
        return Ok(address.to_string());
    }
    match cidr(text) {
        Ok(net) => Ok(net.to_string()),
        Err(error @ ParseError::HostBits(_)) => Err(error),
        Err(_) => Err(ParseError::Exclusion),
    }
}

/// A value, or `None` if the text is empty, which clears a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OrNone<T>(pub(crate) Option<T>);

/// A route of a pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Route {
    pub(crate) dst: IpNet,
    pub(crate) gw: Option<IpAddr>,
}

/// `DST` or `DST,GW`.
pub(crate) fn route(text: &str) -> Result<OrNone<Route>, ParseError> {
    if text.is_empty() {
        return Ok(OrNone(None));
    }
    let (dst, gw) = match text.split_once(',') {
        Some((dst, gw)) => (dst, Some(gw)),
        None => (text, None),
    };
    let dst = match cidr(dst) {
        Ok(dst) => dst,
        Err(error @ ParseError::HostBits(_)) => return Err(error),
        Err(_) => return Err(ParseError::Route),
    };
    match gw.map(str::parse).transpose() {
        Ok(gw) => Ok(OrNone(Some(Route { dst, gw }))),
        Err(_) => Err(ParseError::Route),
    }
}

/// An address.
pub(crate) fn address(text: &str) -> Result<OrNone<IpAddr>, std::net::AddrParseError> {
    if text.is_empty() {
        Ok(OrNone(None))
    } else {
        text.parse().map(|address| OrNone(Some(address)))
    }
}

/// A range of addresses of one family, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Range {
    pub(crate) first: IpAddr,
    pub(crate) last: IpAddr,
}

/// An address, also with the prefix length that an interface has.
pub(crate) fn host(text: &str) -> Result<IpAddr, std::net::AddrParseError> {
    text.parse::<IpNet>().map_or_else(|_| text.parse(), |interface| Ok(interface.addr()))
}

/// `ADDRESS` or `FIRST-LAST`.
pub(crate) fn range(text: &str) -> Result<Range, ParseError> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let (Ok(first), Ok(last)) = (first.parse::<IpAddr>(), last.parse::<IpAddr>()) else {
        return Err(ParseError::Range);
    };
    if first.is_ipv4() != last.is_ipv4() || last < first {
        return Err(ParseError::RangeOrder { first, last });
    }
    Ok(Range { first, last })
}

/// `CLUSTER/NODE`.
pub(crate) fn node(text: &str) -> Result<(String, String), ParseError> {
    pair(text, "CLUSTER/NODE")
}

/// `CLUSTER/NODE`, or `NODE` for that name in any cluster.
pub(crate) fn any_node(text: &str) -> Result<v1::Node, ParseError> {
    if !text.is_empty() && !text.contains('/') {
        return Ok(v1::Node { cluster: String::new(), name: text.to_owned() });
    }
    pair(text, "NODE or CLUSTER/NODE").map(|(cluster, name)| v1::Node { cluster, name })
}

/// `NAMESPACE/NAME`.
pub(crate) fn pod(text: &str) -> Result<(String, String), ParseError> {
    pair(text, "NAMESPACE/NAME")
}

/// `INDEX.POSITION`, or `INDEX` for its first position.
pub(crate) fn revision(text: &str) -> Result<v1::Revision, ParseError> {
    let (index, position) = text.split_once('.').unwrap_or((text, "0"));
    match (index.parse(), position.parse()) {
        (Ok(index), Ok(position)) => Ok(v1::Revision { index, position }),
        _ => Err(ParseError::Pair("INDEX.POSITION, such as 4711.0")),
    }
}

/// `NAMESPACE/NAME` or `CLUSTER/NAMESPACE/NAME` of a pod, checked and kept.
pub(crate) fn identity(text: &str) -> Result<String, ParseError> {
    let parts: Vec<&str> = text.split('/').collect();
    if !(2..=3).contains(&parts.len()) || parts.contains(&"") {
        return Err(ParseError::Pair("[CLUSTER/]NAMESPACE/NAME"));
    }
    Ok(text.to_owned())
}

fn pair(text: &str, form: &'static str) -> Result<(String, String), ParseError> {
    match text.split_once('/') {
        Some((a, b)) if !a.is_empty() && !b.is_empty() && !b.contains('/') => {
            Ok((a.to_owned(), b.to_owned()))
        }
        _ => Err(ParseError::Pair(form)),
    }
}

/// The id of a machine, as the node file has it: usually that of `/etc/machine-id`, in lower case, but a node file that
/// people wrote may have any other text. Refuses an id with a typing error.
pub(crate) fn machine_id(text: &str) -> Result<String, ParseError> {
    let digits = text.bytes().filter(u8::is_ascii_hexdigit).count();
    if text.len() == 32 && digits == 32 && text.bytes().any(|byte| byte != b'0') {
        return Ok(text.to_ascii_lowercase());
    }
    let has_only_digits = text.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
    let is_wrong = text.is_empty()
        || text == "uninitialized"
        || text.contains(|c: char| c.is_whitespace() || c.is_control())
        || (has_only_digits && digits >= SHORTEST_TYPING_ERROR);
    if is_wrong { Err(ParseError::MachineId) } else { Ok(text.to_owned()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_units() {
        assert_eq!(duration("500ms"), Ok(Duration::from_millis(500)));
        assert_eq!(duration("5s"), Ok(Duration::from_secs(5)));
        assert_eq!(duration("2m"), Ok(Duration::from_secs(120)));
        assert_eq!(duration("1h"), Ok(Duration::from_secs(3600)));
        for text in ["", "5", "s", "5 s", "-1s", "1.5s", "5w"] {
            assert_eq!(duration(text), Err(ParseError::Duration), "{text}");
        }
        for text in ["99999999999999999999s", "18446744073709551615h"] {
            assert_eq!(duration(text), Err(ParseError::DurationTooLong), "{text}");
        }
    }

    #[test]
    fn a_network_has_no_host_bits() {
        assert_eq!(cidr("10.20.0.0/16").unwrap().to_string(), "10.20.0.0/16");
        assert_eq!(cidr("FD00::/64").unwrap().to_string(), "fd00::/64");
        assert_eq!(cidr("10.20.0.0"), Err(ParseError::Cidr));
        let error = cidr("10.20.3.4/16").unwrap_err();
        assert_eq!(
            error.to_string(),
            "the address has host bits; write the network as 10.20.0.0/16"
        );
    }

    #[test]
    fn exclusions_routes_and_ranges() {
        assert_eq!(exclusion("10.0.0.1"), Ok("10.0.0.1".into()));
        assert_eq!(exclusion("10.0.0.0/30"), Ok("10.0.0.0/30".into()));
        assert_eq!(exclusion("10.0.0.0-3"), Err(ParseError::Exclusion));
        assert!(matches!(exclusion("10.0.0.1/30"), Err(ParseError::HostBits(_))));

        assert_eq!(route("0.0.0.0/0").unwrap().0.unwrap().gw, None);
        let with = route("10.1.0.0/16,10.0.0.9").unwrap().0.unwrap();
        assert_eq!(with.gw.unwrap().to_string(), "10.0.0.9");
        assert_eq!(route(""), Ok(OrNone(None)));
        assert_eq!(address(""), Ok(OrNone(None)));
        assert_eq!(route("10.1.0.0/16,"), Err(ParseError::Route));
        assert_eq!(route("default"), Err(ParseError::Route));

        let one = range("10.0.0.7").unwrap();
        assert_eq!(one.first, one.last);
        assert_eq!(range("fd00::1-fd00::2").unwrap().last.to_string(), "fd00::2");
        for text in ["10.0.0.2-10.0.0.1", "10.0.0.1-fd00::1"] {
            assert!(matches!(range(text), Err(ParseError::RangeOrder { .. })), "{text}");
        }
        for text in ["", "-", "10.0.0.1-", "10.0.0.1-2"] {
            assert_eq!(range(text), Err(ParseError::Range), "{text}");
        }
    }

    #[test]
    fn pairs_have_one_slash() {
        assert_eq!(node("c/n"), Ok(("c".into(), "n".into())));
        assert_eq!(identity("ns/db-0"), Ok("ns/db-0".into()));
        assert!(node("a/b/c").is_err() && identity("a/b/c").is_ok());
        for text in ["", "c", "/n", "c/", "a/b/c/d"] {
            assert!(node(text).is_err() && identity(text).is_err(), "{text}");
        }
    }
    #[test]
    fn a_machine_id_with_a_typing_error_is_refused() {
        let id = "9a41c6b2d7e84a31b0c5e6f7a8b9c007";
        assert_eq!(machine_id(id), Ok(id.into()));
        assert_eq!(machine_id(&id.to_uppercase()), Ok(id.into()));
        assert_eq!(machine_id("Rack-7/m1"), Ok("Rack-7/m1".into()), "as in a node file by hand");
        let dashed = "9a41c6b2-d7e8-4a31-b0c5-e6f7a8b9c007";
        let long = format!("{id}0");
        for text in ["", "a b", "uninitialized", &id[1..], &long, &"0".repeat(32), dashed] {
            assert_eq!(machine_id(text), Err(ParseError::MachineId), "{text}");
        }
    }
}
