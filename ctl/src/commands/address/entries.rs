//! Lists of addresses: those in use, those in cool-down, and free ones.

use quorate_ctl_core::output::{Cell, Column, Row};
use quorate_ctl_core::view::parts::{Allocation, ResourceClaim, Rest, some};
use quorate_proto::v1;
use serde::Serialize;

/// An address that is in use.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct AddressEntry {
    address: String,
    space: String,
    pool: Option<String>,
    /// For whom it will wait once it is released.
    identity: Option<String>,
    /// The StatefulSet or VirtualMachine of its pod.
    workload: Option<String>,
    /// Whether other launcher pods have it too.
    shared: bool,
    #[serde(flatten)]
    held: Allocation,
    #[serde(skip)]
    since_ms: u64,
}

impl From<v1::AddressInfo> for AddressEntry {
    fn from(info: v1::AddressInfo) -> AddressEntry {
        let v1::AddressInfo {
            address, space, allocation, identity, workload, shared, pool, ..
        } = info;
        let allocation = allocation.unwrap_or_default();
        let (since_ms, held) = (allocation.made_wall_ms, Allocation::from(allocation));
        let is_kept = held.kept.iter().any(|kept| kept.is(&space, &address));
        let pool =
            if is_kept { some(pool) } else { held.pool_of(&space, &address).map(str::to_owned) };
        let (identity, workload) = (some(identity), some(workload));
        AddressEntry { address, space, pool, identity, workload, shared, held, since_ms }
    }
}

impl AddressEntry {
    /// The pod, or the container if the runtime named no pod.
    fn owner(&self) -> Cell {
        let Allocation { pod, attachment, claim, .. } = &self.held;
        ResourceClaim::mark(
            claim.as_ref(),
            some(pod.full_name()).unwrap_or_else(|| attachment.short_container()),
        )
    }
}

impl Row for AddressEntry {
    const KEY: &'static str = "addresses";
    const EMPTY: &'static str = "no addresses";
    const COLUMNS: &'static [Column<Self>] = &[
        Column::new("SPACE", |row| Cell::Name(row.space.clone())),
        Column::narrow("ADDRESS", |row| {
            let kept = row.held.kept.iter().find(|kept| kept.is(&row.space, &row.address));
            let mark = match (kept, row.shared) {
                (Some(kept), _) if kept.spare => " (spare)",
                (Some(_), _) => " (kept)",
                (None, true) => " (shared)",
                (None, false) => "",
            };
            Cell::Whole(row.name() + mark)
        }),
        Column::wide("ADDRESS", |row| Cell::whole(&row.address)),
        Column::new("POOL", |row: &Self| Cell::Name(row.pool.clone().unwrap_or_default()))
            .optional(),
        Column::narrow("POD", AddressEntry::owner),
        Column::narrow("CLUSTER", |row: &Self| {
            Cell::Name(row.held.attachment.node.cluster.clone())
        })
        .if_varied(),
        Column::narrow("NODE", |row| Cell::Node(row.held.attachment.node.name.clone())),
        Column::narrow("AGE", |row| Cell::age(row.since_ms)),
        Column::wide("POD", |row| Cell::Name(row.held.pod.full_name())),
        Column::wide("CLUSTER", |row| Cell::whole(&row.held.attachment.node.cluster)),
        Column::wide("NODE", |row| Cell::whole(&row.held.attachment.node.name)),
        Column::wide("NETWORK", |row| Cell::whole(&row.held.attachment.network)),
        Column::wide("IFNAME", |row| Cell::whole(&row.held.attachment.ifname)),
        Column::wide("CONTAINER", |row| Cell::whole(&row.held.attachment.container_id)),
        Column::wide("SINCE", |row| Cell::Time(row.since_ms)),
        Column::wide("IDENTITY", |row| Cell::Name(row.identity.clone().unwrap_or_default())),
        Column::wide("SHARED", |row| Cell::whole(row.shared)),
        Column::wide("CLAIM", |row| ResourceClaim::cell(row.held.claim.as_ref())),
        Column::wide("WORKLOAD", |row| Cell::Name(row.workload.clone().unwrap_or_default())),
    ];

    fn name(&self) -> String {
        self.address.clone()
    }
}

/// A released address that is not free yet.
#[derive(Debug, Serialize)]
pub(crate) struct RestingEntry {
    address: String,
    space: String,
    /// For whom it waits.
    identity: Option<String>,
    rest: Rest,
}

impl From<v1::AddressInfo> for RestingEntry {
    fn from(info: v1::AddressInfo) -> RestingEntry {
        let v1::AddressInfo { address, space, identity, rest, .. } = info;
        RestingEntry {
            address,
            space,
            identity: some(identity),
            rest: rest.unwrap_or_default().into(),
        }
    }
}

impl Row for RestingEntry {
    const KEY: &'static str = AddressEntry::KEY;
    const EMPTY: &'static str = "no addresses in cool-down";
    const COLUMNS: &'static [Column<Self>] = &[
        Column::new("SPACE", |row| Cell::Name(row.space.clone())),
        Column::new("ADDRESS", |row| Cell::whole(&row.address)),
        Column::new("WAITS FOR", |row| Cell::Name(row.identity.clone().unwrap_or_default())),
        Column::new("IFNAME", |row| Cell::Name(row.rest.released_by.ifname.clone())),
        Column::new("COOLED", |row: &Self| Cell::Duration(row.rest.rested_ms)).in_csv_as("rested"),
        Column::new("FREE IN", |row| match &row.rest.workload {
            Some(workload) => Cell::Name(format!("after {workload}")),
            None => Cell::Duration(row.rest.left_ms),
        }),
        Column::wide("CLUSTER", |row| Cell::whole(&row.rest.released_by.node.cluster)),
        Column::wide("NODE", |row| Cell::whole(&row.rest.released_by.node.name)),
    ];

    fn name(&self) -> String {
        self.address.clone()
    }
}

/// An address that a pool could assign now.
#[derive(Debug, Serialize)]
pub(crate) struct FreeEntry {
    address: String,
    space: String,
    pool: String,
}

impl From<v1::AddressInfo> for FreeEntry {
    fn from(info: v1::AddressInfo) -> FreeEntry {
        FreeEntry { address: info.address, space: info.space, pool: info.pool }
    }
}

impl Row for FreeEntry {
    const KEY: &'static str = AddressEntry::KEY;
    const EMPTY: &'static str = "no free addresses";
    const COLUMNS: &'static [Column<Self>] = &[
        Column::new("SPACE", |row| Cell::Name(row.space.clone())),
        Column::new("ADDRESS", |row| Cell::whole(&row.address)),
        Column::new("POOL", |row| Cell::Name(row.pool.clone())),
    ];

    fn name(&self) -> String {
        self.address.clone()
    }
}
