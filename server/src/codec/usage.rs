//! Converts the usage of a pool to its message.

use quorate_proto::v1;
use quorate_state::PoolUsage;

/// The usage of a pool, or of a block of its map.
pub fn usage(usage: Option<PoolUsage>) -> Option<v1::PoolUsage> {
    let PoolUsage { capacity, used, resting, reserved, free, outside } = usage?;
    let [capacity, reserved, free] = [capacity, reserved, free].map(|count| count.to_string());
    Some(v1::PoolUsage { capacity, allocated: used, resting, reserved, free, outside })
}
