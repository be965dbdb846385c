//! The two kinds of objects in which whereabouts records addresses, and their names.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ipnet::IpNet;
use quorate_netconf::addresses::{address, number};
use serde::Deserialize;

use super::Meta;
use super::lenient::{Fields, Text};

/// An IPPool.
#[derive(Clone, Debug)]
pub(crate) struct IpPool {
    pub(crate) meta: Meta,
    /// `spec.range` with its host bits: offsets count from that address.
    pub(crate) range: IpNet,
    /// The `network_name` of its definitions, which only its own name shows.
    pub(crate) network_name: String,
    /// The range of its definitions, if the pool is one node's slice of it.
    pub(crate) slice_of: Option<IpNet>,
    /// Sorted by address.
    pub(crate) entries: Vec<Entry>,
    /// Keys of `spec.allocations` that are not an offset within the range.
    pub(crate) invalid: Vec<String>,
}

/// One allocation of an IPPool. Old versions of whereabouts leave `pod` or `ifname` empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    /// Its key in `spec.allocations`: an offset.
    pub(crate) key: String,
    pub(crate) address: IpAddr,
    pub(crate) container_id: String,
    /// `NAMESPACE/NAME`.
    pub(crate) pod: String,
    pub(crate) ifname: String,
}

/// `spec.allocations`.
pub(super) type StoredEntries = BTreeMap<String, Fields<StoredEntry>>;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct StoredEntry {
    id: Text,
    podref: Text,
    ifname: Text,
}

impl IpPool {
    pub(super) fn new(meta: Meta, range: IpNet, stored: StoredEntries) -> IpPool {
        let (mut entries, mut invalid) = (Vec::new(), Vec::new());
        let first = number(range.addr());
        let room = number(range.broadcast()) - first;
        for (key, Fields(StoredEntry { id, podref, ifname })) in stored {
            // Old releases write the offsets in the upper half of a /64 as negative numbers.
            match key.parse().or_else(|_| key.parse().map(i64::cast_unsigned)) {
                Ok(offset) if u128::from(offset) <= room => entries.push(Entry {
                    key,
                    address: address(range.addr(), first + u128::from(offset)),
                    container_id: id.0,
                    pod: podref.0,
                    ifname: ifname.0,
                }),
                _ => invalid.push(key),
            }
        }
        entries.sort_by_key(|entry| entry.address);
        let prefix = meta.name.strip_suffix(&format!("-{}", pool_name("", range)));
        let network_name = prefix.unwrap_or_default().to_owned();
        IpPool { meta, range, network_name, slice_of: None, entries, invalid }
    }

    /// The range as its definitions have it.
    pub(crate) fn defined_net(&self) -> IpNet {
        self.slice_of.unwrap_or(self.range.trunc())
    }
}

/// An OverlappingRangeIPReservation, which keeps an address from all ranges of a `network_name`.
#[derive(Clone, Debug)]
pub(crate) struct IpReservation {
    pub(crate) meta: Meta,
    pub(crate) network_name: String,
    /// `None` if its name contains no address.
    pub(crate) address: Option<IpAddr>,
    /// `NAMESPACE/NAME`.
    pub(crate) pod: String,
}

/// The name of the IPPool for a range.
pub(crate) fn pool_name(network_name: &str, range: IpNet) -> String {
    object_name(network_name, &range.to_string())
}

/// The name of the reservation for an address.
pub(crate) fn reservation_name(network_name: &str, address: IpAddr) -> String {
    object_name(network_name, &address.to_string())
}

fn object_name(network_name: &str, text: &str) -> String {
    let dash = if network_name.is_empty() { "" } else { "-" };
    // The name of an object must not end with a dash.
    let zero = if text.ends_with(':') { "0" } else { "" };
    format!("{network_name}{dash}{}{zero}", text.replace([':', '/'], "-"))
}

/// All ways to read a name as `[NETWORK_NAME-]REST`, the shortest network name first.
pub(super) fn splits(name: &str) -> impl DoubleEndedIterator<Item = (&str, &str)> {
    let at_dashes = name.match_indices('-').map(|(at, _)| (&name[..at], &name[at + 1..]));
    std::iter::once(("", name)).chain(at_dashes)
}
