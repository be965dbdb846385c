//! Parsers for single values of the command line.

mod address;
mod placement;
mod time;

use std::net::IpAddr;

use ipnet::IpNet;
use quorate_proto::v1;
use quorate_text::duration;

use crate::error::PartError;
use crate::view::parts::ResourceClaim;

pub use address::{Exclusion, OrNone, Route, address, cidr, exclusion, host, range, route};
pub use placement::{
    index, indexes, label, label_key, label_of, label_value, namespace, node_of_pool, prefix,
    priority, selector,
};
pub use quorate_text::duration::parse as duration;
pub use time::parse as time;

/// Why a value is wrong. clap puts the option and the value before the message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseError {
    /// A time in the past whose duration is wrong.
    #[error(transparent)]
    Duration(#[from] duration::Error),
    /// Neither a time nor a duration.
    #[error(
        "write a time as '2026-12-21 14:03' (local), 2026-12-21T13:03:00Z, or 2h for two hours ago"
    )]
    Time,
    /// A local time that was skipped, or happened twice.
    #[error("the clocks were changed in that hour: add the offset from UTC, such as +01:00")]
    ClocksChanged,
    /// A time with the abbreviation of a time zone, which can stand for several.
    #[error(
        "the time zone {0} is not that of this machine: write its offset from UTC, such as +01:00"
    )]
    Zone(String),
    /// Not an address.
    #[error("write one address, such as 10.20.0.7 or fd00::7")]
    Address,
    /// Not an address with a prefix length.
    #[error("write a network as ADDRESS/LENGTH, such as 10.20.0.0/16")]
    Cidr,
    /// The address is not the network's first.
    #[error("the address has host bits; write the network as {0}")]
    HostBits(IpNet),
    /// Not the key of a label in Kubernetes.
    #[error(
        "Kubernetes allows no such key of a label: write letters, digits, '-', '_' and '.', as in rack or \
         example.com/rack. In YAML, a space must follow the colon"
    )]
    LabelKey,
    /// Not the value of a label in Kubernetes.
    #[error(
        "Kubernetes allows no such value of a label: write at most 63 letters, digits, '-', '_' and '.', and begin and \
         end with a letter or digit. For any value or one of several, give the pool a node selector"
    )]
    LabelValue,
    /// A list or a pattern in place of a node.
    #[error("no node can have this name: write each node as an entry of its own, without patterns")]
    NodeName,
    /// Not a destination, and perhaps a gateway.
    #[error("write a route as DESTINATION/LENGTH or DESTINATION/LENGTH,GATEWAY")]
    Route,
    /// Not an address, or two joined by a dash.
    #[error("write one address, a network or FIRST-LAST, such as 10.20.0.8-10.20.0.15")]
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

impl PartError for ParseError {}

/// So many hexadecimal digits were meant to be an id of `/etc/machine-id`.
const SHORTEST_TYPING_ERROR: usize = 16;

/// `CLUSTER/NODE`.
pub fn node(text: &str) -> Result<(String, String), ParseError> {
    pair(text, "CLUSTER/NODE")
}

/// `CLUSTER/NODE`, or `NODE` for that name in any cluster.
pub fn any_node(text: &str) -> Result<v1::Node, ParseError> {
    if !text.is_empty() && !text.contains('/') {
        return Ok(v1::Node { cluster: String::new(), name: text.to_owned() });
    }
    pair(text, "NODE or CLUSTER/NODE").map(|(cluster, name)| v1::Node { cluster, name })
}

/// `NAMESPACE/NAME`.
pub fn pod(text: &str) -> Result<(String, String), ParseError> {
    pair(ResourceClaim::without_mark(text), "NAMESPACE/NAME")
}

/// `INDEX.POSITION`, or `INDEX` for its first position.
pub fn revision(text: &str) -> Result<v1::Revision, ParseError> {
    let (index, position) = text.split_once('.').unwrap_or((text, "0"));
    match (index.parse(), position.parse()) {
        (Ok(index), Ok(position)) => Ok(v1::Revision { index, position }),
        _ => Err(ParseError::Pair("INDEX.POSITION, such as 4711.0")),
    }
}

/// `NAMESPACE/NAME` or `CLUSTER/NAMESPACE/NAME` of a pod, or `*`, checked and kept.
pub fn identity(text: &str) -> Result<String, ParseError> {
    let parts: Vec<&str> = text.split('/').collect();
    if text != "*" && !(2..=3).contains(&parts.len()) || parts.contains(&"") {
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
pub fn machine_id(text: &str) -> Result<String, ParseError> {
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
