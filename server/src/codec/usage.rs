//! Converts the usage of a pool to its message.

use quorate_proto::v1;
use quorate_state::{PoolUsage, RangeUsage, SubnetCounts};

/// The usage of a pool, or of a block of its map.
pub fn usage(usage: Option<PoolUsage>) -> Option<v1::PoolUsage> {
    let PoolUsage { capacity, used, cooling: resting, reserved, free, outside } = usage?;
    let [capacity, reserved, free] = [capacity, reserved, free].map(|count| count.to_string());
    Some(v1::PoolUsage { capacity, allocated: used, resting, reserved, free, outside })
}

/// The usage of a range that a network asks for.
pub fn range(range: RangeUsage) -> v1::RangeStatus {
    let (first, last) = (range.first.to_string(), range.last.to_string());
    v1::RangeStatus { network: range.network, first, last, usage: usage(Some(range.usage)) }
}

/// The subnets of a parent.
pub fn subnets(counts: SubnetCounts) -> v1::SubnetCounts {
    let SubnetCounts { capacity, assigned, unassigned: unclaimed, addresses, fullest } = counts;
    v1::SubnetCounts { capacity, assigned, unclaimed, addresses, fullest }
}
