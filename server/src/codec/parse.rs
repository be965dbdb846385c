//! Parses strings and addresses from requests, and limits their size.

use std::fmt::Display;
use std::net::IpAddr;

use ipnet::IpNet;
use quorate_proto::limits::{MAX_EPOCH, MAX_NAME_BYTES, MAX_SPACE_BYTES, MAX_TEXT_BYTES};
use quorate_proto::mac::{InvalidMac, Mac};
use quorate_proto::space::DEFAULT_SPACE;
use quorate_proto::v1;
use quorate_state::record::{Basis, Point};
use quorate_state::types::{AttachmentKey, ClusterTime, NodeKey, Revision, Stamp};

/// A malformed field of a message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field} {value:?}: {problem}")]
pub struct Malformed {
    /// Path of the field, as in the `.proto` file.
    pub field: String,
    /// Its value, cut to 100 characters.
    pub value: String,
    /// What is wrong, and how to correct it.
    pub problem: String,
}

impl Malformed {
    /// An error for that field with that value.
    pub fn new(field: impl Display, value: &str, problem: impl Into<String>) -> Malformed {
        Malformed {
            field: field.to_string(),
            value: value.chars().take(100).collect(),
            problem: problem.into(),
        }
    }
}

/// A name: 1 to [`MAX_NAME_BYTES`] bytes of printable characters without white space.
pub fn name(field: impl Display, value: &str) -> Result<String, Malformed> {
    if value.is_empty() {
        return Err(Malformed::new(field, value, "must not be empty"));
    }
    optional_name(field, value)
}

/// A [`name`] that may be empty.
pub fn optional_name(field: impl Display, value: &str) -> Result<String, Malformed> {
    printable(field, value, MAX_NAME_BYTES)
}

pub(super) fn printable(
    field: impl Display,
    value: &str,
    most: usize,
) -> Result<String, Malformed> {
    if value.len() > most {
        let problem = format!("has {} bytes; at most {most} are allowed", value.len());
        return Err(Malformed::new(field, value, problem));
    }
    // Without an early end, the compiler checks many bytes at once.
    let is_plain = value.bytes().fold(true, |all, byte| all & byte.is_ascii_graphic());
    if !is_plain && value.chars().any(|c| c.is_control() || c.is_whitespace()) {
        return Err(Malformed::new(field, value, "contains white space or control characters"));
    }
    Ok(value.to_owned())
}

/// Free text of at most [`MAX_TEXT_BYTES`] bytes.
pub fn text(field: impl Display, value: &str) -> Result<String, Malformed> {
    if value.len() > MAX_TEXT_BYTES {
        let problem = format!("has {} bytes; at most {MAX_TEXT_BYTES} are allowed", value.len());
        return Err(Malformed::new(field, value, problem));
    }
    Ok(value.to_owned())
}

/// An address space; empty means the default one. It can be longer than a [`name`], because an isolated network has a space
/// of its own called `own:NAME:CIDR`.
pub fn space(field: impl Display, value: &str) -> Result<String, Malformed> {
    if value.is_empty() {
        Ok(DEFAULT_SPACE.to_owned())
    } else {
        printable(field, value, MAX_SPACE_BYTES)
    }
}

/// An address without prefix length.
pub fn address(field: impl Display, value: &str) -> Result<IpAddr, Malformed> {
    value.parse().map_err(|e: std::net::AddrParseError| {
        Malformed::new(field, value, format!("{e}; write it as 10.0.0.7 or fd00::7"))
    })
}

/// A MAC address.
pub fn mac(field: impl Display, value: &str) -> Result<Mac, Malformed> {
    value.parse().map_err(|error: InvalidMac| Malformed::new(field, value, error.to_string()))
}

/// An optional address.
pub fn optional_address(field: impl Display, value: &str) -> Result<Option<IpAddr>, Malformed> {
    if value.is_empty() { Ok(None) } else { address(field, value).map(Some) }
}

/// An address with or without the prefix length of its network.
pub fn assigned_address(field: impl Display, value: &str) -> Result<IpNet, Malformed> {
    match value.parse::<IpNet>() {
        Ok(net) => Ok(net),
        Err(_not_a_net) => address(field, value).map(IpNet::from),
    }
}

/// A CIDR without host bits.
pub fn network(field: impl Display, value: &str) -> Result<IpNet, Malformed> {
    let net: IpNet = value.parse().map_err(|e: ipnet::AddrParseError| {
        Malformed::new(&field, value, format!("{e}; write it as 10.0.0.0/24 or fd00::/64"))
    })?;
    if let IpNet::V6(v6) = net
        && let Some(v4) = v6.addr().to_ipv4_mapped()
    {
        let length = v6.prefix_len().saturating_sub(96);
        let problem = format!("contains IPv4 addresses written as IPv6; write it as {v4}/{length}");
        return Err(Malformed::new(field, value, problem));
    }
    if net.addr() != net.network() {
        let problem = format!("has host bits set; its network is {}", net.trunc());
        return Err(Malformed::new(field, value, problem));
    }
    Ok(net)
}

/// A CIDR, or a single address without prefix length. Host bits are cleared.
pub fn network_or_address(field: impl Display, value: &str) -> Result<IpNet, Malformed> {
    if let Ok(address) = value.parse::<IpAddr>() {
        return Ok(IpNet::from(address));
    }
    value.parse::<IpNet>().map(|net| net.trunc()).map_err(|e| {
        Malformed::new(field, value, format!("{e}; write it as 10.0.0.0/28 or 10.0.0.7"))
    })
}

/// Checks that there are at most `most` items.
pub fn bounded<T>(field: impl Display, items: &[T], most: usize) -> Result<(), Malformed> {
    if items.len() > most {
        let count = items.len().to_string();
        let problem = format!("has too many entries; at most {most} are allowed");
        return Err(Malformed::new(field, &count, problem));
    }
    Ok(())
}

/// A message that must not be missing.
pub fn required<T>(field: impl Display, value: &Option<T>) -> Result<&T, Malformed> {
    value.as_ref().ok_or_else(|| Malformed::new(field, "", "is missing"))
}

/// A stamp with an epoch of at least 1.
pub fn stamp(field: impl Display, value: &Option<v1::Stamp>) -> Result<Stamp, Malformed> {
    let stamp = required(&field, value)?;
    if stamp.epoch == 0 || stamp.epoch > MAX_EPOCH {
        let problem = format!("must be from 1 to {MAX_EPOCH}");
        return Err(Malformed::new(
            format_args!("{field}.epoch"),
            &stamp.epoch.to_string(),
            problem,
        ));
    }
    Ok(Stamp { epoch: stamp.epoch, boot_ns: stamp.boot_ns })
}

/// A node.
pub fn node(field: impl Display, value: &Option<v1::Node>) -> Result<NodeKey, Malformed> {
    let node = required(&field, value)?;
    Ok(NodeKey {
        cluster: name(format_args!("{field}.cluster"), &node.cluster)?,
        name: name(format_args!("{field}.name"), &node.name)?,
    })
}

/// A node to search for. Either its cluster or its name may be empty, and then matches all.
pub fn node_filter(field: &str, node: &v1::Node) -> Result<NodeKey, Malformed> {
    let cluster = optional_name(format_args!("{field}.cluster"), &node.cluster)?;
    let read = if cluster.is_empty() { name } else { optional_name };
    Ok(NodeKey { cluster, name: read(format!("{field}.name"), &node.name)? })
}

/// An attachment.
pub fn attachment(
    field: impl Display,
    value: &Option<v1::Attachment>,
) -> Result<AttachmentKey, Malformed> {
    let attachment = required(&field, value)?;
    Ok(AttachmentKey {
        node: node(format_args!("{field}.node"), &attachment.node)?,
        container_id: name(format_args!("{field}.container_id"), &attachment.container_id)?,
        ifname: name(format_args!("{field}.ifname"), &attachment.ifname)?,
        network: name(format_args!("{field}.network"), &attachment.network)?,
    })
}

/// How old the data of a recovering cluster is.
pub fn basis(basis: v1::Basis) -> Basis {
    let point = |it: v1::Point| Point {
        revision: revision(&it.revision).unwrap_or_default(),
        incarnation: it.incarnation,
        clock: ClusterTime(it.clock_ns),
        is_settings_backup: it.is_settings_backup,
        settings_kept: revision(&it.settings_kept),
    };
    Basis {
        settings: basis.settings.map(point),
        addresses: basis.addresses.map(point),
        settings_wall_ms: basis.settings_wall_ms,
    }
}

/// An optional revision.
pub fn revision(value: &Option<v1::Revision>) -> Option<Revision> {
    value.as_ref().map(|r| Revision { index: r.index, position: r.position })
}

/// Parses a list of at most `most` items.
pub fn each<T, U>(
    field: impl Display,
    items: &[T],
    most: usize,
    parse: impl Fn(&dyn Display, &T) -> Result<U, Malformed>,
) -> Result<Vec<U>, Malformed> {
    bounded(&field, items, most)?;
    items.iter().enumerate().map(|(i, item)| parse(&format_args!("{field}[{i}]"), item)).collect()
}

#[cfg(test)]
mod tests {
    use quorate_proto::space::own_space;

    use super::*;

    #[test]
    fn errors_name_field_value_and_remedy() {
        let error = network("spec.cidr", "10.1.2.5/24").unwrap_err();
        assert_eq!(
            error.to_string(),
            "spec.cidr \"10.1.2.5/24\": has host bits set; its network is 10.1.2.0/24"
        );
        for (value, part) in [
            ("10.1.2", "write it as"),
            ("", "write it as"),
            ("::/200", "write"),
            ("::ffff:10.8.0.0/120", "write it as 10.8.0.0/24"),
        ] {
            assert!(network("spec.cidr", value).unwrap_err().problem.contains(part), "{value}");
        }
    }

    #[test]
    fn names_are_bounded_and_printable() {
        assert!(name("n", "node-7.example").is_ok());
        for bad in ["", "a b", "a\0b", "a\nb", &"x".repeat(MAX_NAME_BYTES + 1)] {
            assert!(name("n", bad).is_err(), "{bad:?}");
        }
        assert!(name("n", &"x".repeat(1 << 20)).unwrap_err().value.len() <= 100);
    }

    #[test]
    fn the_space_of_an_isolated_network_fits() {
        let cidr = "ffff:ffff:ffff:ffff:ffff:ffff:ffff:fff0/124";
        for name in ["", "net", &"n".repeat(MAX_NAME_BYTES)] {
            let own = own_space(name, cidr);
            assert_eq!(space("space", &own), Ok(own));
        }
        assert_eq!(space("space", ""), Ok("default".to_owned()));
        assert!(space("space", "a b").is_err());
        assert!(space("space", &"x".repeat(MAX_SPACE_BYTES + 1)).is_err());
    }

    #[test]
    fn an_exclusion_can_be_a_single_address() {
        assert_eq!(network_or_address("e", "10.0.0.7").unwrap().to_string(), "10.0.0.7/32");
        assert_eq!(network_or_address("e", "10.0.0.7/30").unwrap().to_string(), "10.0.0.4/30");
        assert!(network_or_address("e", "192.168.0.1/123").is_err());
        assert!(network_or_address("e", "100::2::1").is_err());
    }
}
