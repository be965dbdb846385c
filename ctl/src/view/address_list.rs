//! Lists of addresses: those in use, and those that rest.

use quorate_proto::v1;
use serde::Serialize;

use super::parts::{Allocation, Rest, shown, some};
use crate::output::{Style, Value, View, grid_of};
use crate::text::{escape, or_dash, roughly};

/// An address that is in use.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct AddressEntry {
    address: String,
    space: String,
    pool: Option<String>,
    /// For whom it will wait once it is released.
    identity: Option<String>,
    /// Whether other launcher pods have it too.
    shared: bool,
    #[serde(flatten)]
    allocation: Allocation,
}

/// Addresses that are in use.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct AddressList {
    addresses: Vec<AddressEntry>,
    /// Whether the table has a column for the space.
    #[serde(skip)]
    spaces: bool,
}

impl AddressList {
    /// `spaces` says whether the addresses may be of several spaces.
    pub(crate) fn new(infos: Vec<v1::AddressInfo>, spaces: bool) -> AddressList {
        let entry = |info: v1::AddressInfo| {
            let v1::AddressInfo { address, space, allocation, identity, shared, .. } = info;
            let allocation = Allocation::from(allocation.unwrap_or_default());
            let pool = allocation.pool_of(&space, &address).map(str::to_owned);
            AddressEntry { address, space, pool, identity: some(identity), shared, allocation }
        };
        AddressList { addresses: infos.into_iter().map(entry).collect(), spaces }
    }
}

impl View for AddressList {
    fn table(&self, style: Style) -> String {
        let row = |entry: &AddressEntry| -> [Value; 10] {
            let attachment = &entry.allocation.attachment;
            [
                escape(&entry.space).into(),
                escape(&entry.address).into(),
                shown(entry.pool.as_ref()).into(),
                entry.allocation.pod.to_string().into(),
                attachment.node.to_string().into(),
                or_dash(&attachment.network).into(),
                or_dash(&attachment.ifname).into(),
                attachment.short_container().into(),
                shown(entry.allocation.since.as_ref()).into(),
                (shown(entry.identity.as_ref()) + if entry.shared { " (shared)" } else { "" })
                    .into(),
            ]
        };
        let titles = [
            self.spaces.then_some("SPACE"),
            Some("ADDRESS"),
            Some("POOL"),
            Some("POD"),
            Some("NODE"),
            Some("NETWORK"),
            Some("IFNAME"),
            Some("CONTAINER"),
            Some("SINCE"),
            self.addresses.iter().any(|entry| entry.identity.is_some()).then_some("IDENTITY"),
        ];
        grid_of(style, titles, self.addresses.iter().map(row), "no addresses")
    }
}

/// An address that rests.
#[derive(Debug, Serialize)]
struct RestingEntry {
    address: String,
    space: String,
    /// For whom it waits.
    identity: Option<String>,
    rest: Rest,
}

/// Released addresses that are not free yet.
#[derive(Debug, Serialize)]
pub(crate) struct RestingList {
    addresses: Vec<RestingEntry>,
    /// Whether the table has a column for the space.
    #[serde(skip)]
    spaces: bool,
}

impl RestingList {
    /// `spaces` says whether the addresses may be of several spaces.
    pub(crate) fn new(infos: Vec<v1::AddressInfo>, spaces: bool) -> RestingList {
        let entry = |info: v1::AddressInfo| RestingEntry {
            address: info.address,
            space: info.space,
            identity: some(info.identity),
            rest: info.rest.unwrap_or_default().into(),
        };
        RestingList { addresses: infos.into_iter().map(entry).collect(), spaces }
    }
}

impl View for RestingList {
    fn table(&self, style: Style) -> String {
        let row = |entry: &RestingEntry| -> [Value; 6] {
            [
                escape(&entry.space).into(),
                escape(&entry.address).into(),
                shown(entry.identity.as_ref()).into(),
                or_dash(&entry.rest.released_by.ifname).into(),
                roughly(entry.rest.rested_ms).into(),
                roughly(entry.rest.left_ms).into(),
            ]
        };
        let space = self.spaces.then_some("SPACE");
        let titles = [
            space,
            Some("ADDRESS"),
            Some("WAITS FOR"),
            Some("IFNAME"),
            Some("RESTED"),
            Some("FREE IN"),
        ];
        grid_of(style, titles, self.addresses.iter().map(row), "no resting addresses")
    }
}
