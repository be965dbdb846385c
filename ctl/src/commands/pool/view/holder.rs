//! The pods that have addresses of a pool.

use std::fmt;

use quorate_ctl_core::output::{Cell, Column, Row};
use quorate_ctl_core::view::parts::{Attachment, Pod};
use quorate_proto::v1;
use serde::Serialize;

/// A pod with one address of a pool.
#[derive(Debug, Serialize)]
pub(crate) struct PoolHolder {
    pod: Pod,
    address: String,
    #[serde(flatten)]
    attachment: Attachment,
}

impl From<v1::AddressInfo> for PoolHolder {
    fn from(info: v1::AddressInfo) -> PoolHolder {
        let v1::Allocation { pod, attachment, .. } = info.allocation.unwrap_or_default();
        PoolHolder {
            pod: pod.unwrap_or_default().into(),
            address: info.address,
            attachment: attachment.unwrap_or_default().into(),
        }
    }
}

impl Row for PoolHolder {
    const KEY: &'static str = "pods";
    const EMPTY: &'static str = "no pods to restart";
    const COLUMNS: &'static [Column<Self>] = &[
        Column::new("POD", |holder| Cell::Whole(holder.name())),
        Column::new("NODE", |holder: &Self| Cell::Name(holder.attachment.node.to_string()))
            .optional(),
        Column::new("NETWORK", |holder: &Self| Cell::Name(holder.attachment.network.clone()))
            .optional(),
        Column::new("ADDRESS", |holder| Cell::whole(&holder.address)),
    ];

    /// The id of the container, if the runtime did not name a pod.
    fn name(&self) -> String {
        let name = self.pod.full_name();
        if name.is_empty() { self.attachment.container_id.clone() } else { name }
    }
}

impl fmt::Display for PoolHolder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} on {}", self.address, self.name(), self.attachment.node)
    }
}
