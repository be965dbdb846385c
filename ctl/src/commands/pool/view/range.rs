//! The part of a pool that one network asks for.

use quorate_ctl_core::view::parts::range_name;
use quorate_proto::v1;
use serde::Serialize;

use super::usage::{Usage, short};

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Range {
    network: String,
    first: String,
    last: String,
    #[serde(flatten)]
    usage: Usage,
}

impl From<v1::RangeStatus> for Range {
    fn from(v1::RangeStatus { network, first, last, usage }: v1::RangeStatus) -> Range {
        let usage = Usage::from(&v1::PoolStatus { usage, ..v1::PoolStatus::default() });
        Range { network, first, last, usage }
    }
}

impl Range {
    /// Such as `100% blue`.
    pub(super) fn brief(&self) -> String {
        format!("{}% {}", self.taken_percent(), self.network)
    }

    /// The share that is used or reserved, as `doctor` judges it. Rounded down, so that 100 means full.
    pub(super) fn taken_percent(&self) -> u64 {
        let Usage { allocated, reserved, capacity, .. } = self.usage;
        let taken = allocated.saturating_add(reserved).min(capacity);
        taken.saturating_mul(100).checked_div(capacity).unwrap_or(100)
    }

    pub(super) fn name(&self) -> String {
        range_name(&self.network, &self.first, &self.last)
    }

    pub(super) fn describe(&self) -> String {
        let Usage { allocated, resting, capacity_text, reserved_text, free_text, .. } = &self.usage;
        let [reserved, free] = [reserved_text, free_text].map(|it| short(it));
        let (name, capacity) = (self.name(), short(capacity_text));
        format!(
            "{name}: {allocated} of {capacity} in use, {resting} cooling, {reserved} reserved, {free} free"
        )
    }
}
