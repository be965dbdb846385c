//! How full a pool is.

use quorate_proto::v1;
use quorate_text::view::Value;
use quorate_text::words::escape;
use serde::Serialize;

/// Capacity = allocated + resting + reserved + free. Numbers saturate at 2^64-1, and their texts are exact.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Usage {
    pub(super) capacity: u64,
    pub(super) capacity_text: String,
    pub(super) allocated: u64,
    /// The earlier name of `resting`.
    cooling: u64,
    pub(super) resting: u64,
    pub(super) reserved: u64,
    pub(super) reserved_text: String,
    free: u64,
    pub(super) free_text: String,
    /// Rounded down, so that 100 means full. Null without a capacity.
    pub(super) used_percent: Option<u64>,
    pub(super) outside: u64,
}

impl From<&v1::PoolStatus> for Usage {
    fn from(status: &v1::PoolStatus) -> Usage {
        let usage = status.usage.clone().unwrap_or_default();
        let number = |text: &str| text.parse().unwrap_or(u64::MAX);
        let (capacity, allocated, resting) =
            (number(&usage.capacity), usage.allocated, usage.resting);
        Usage {
            capacity,
            capacity_text: usage.capacity,
            allocated,
            cooling: resting,
            resting,
            reserved: number(&usage.reserved),
            reserved_text: usage.reserved,
            free: number(&usage.free),
            free_text: usage.free,
            used_percent: allocated.min(capacity).saturating_mul(100).checked_div(capacity),
            outside: usage.outside,
        }
    }
}

impl Usage {
    /// The share in use.
    pub(super) fn share(&self) -> String {
        match self.used_percent {
            None => "-".to_owned(),
            Some(0) if self.allocated > 0 => "<1%".to_owned(),
            Some(percent) => format!("{percent}%"),
        }
    }

    pub(super) fn rows(&self) -> Vec<(&'static str, Value)> {
        let free = escape(&self.free_text);
        let mut rows = vec![
            ("Capacity", escape(&self.capacity_text).into()),
            ("Allocated", self.allocated.into()),
            ("Cooling", self.resting.into()),
            ("Reserved", escape(&self.reserved_text).into()),
            ("Free", if self.free == 0 { Value::Bad(free) } else { Value::Plain(free) }),
            ("In use", self.share().into()),
        ];
        rows.extend((self.outside > 0).then(|| ("In use outside", self.outside.into())));
        rows
    }
}

/// A number of more than eight digits, such as the size of an IPv6 network, as `1.8e19`.
pub(crate) fn short(digits: &str) -> String {
    let large = digits.parse::<f64>().ok().filter(|number| *number >= 1e8);
    large.map_or_else(|| digits.to_owned(), |number| format!("{number:.1e}"))
}
