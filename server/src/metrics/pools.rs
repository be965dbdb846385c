//! The metrics of pools: how full they are, and their failed allocations.

use std::fmt;

use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use quorate_proto::reason::Reason;
use quorate_state::types::PoolKey;
use quorate_state::{PoolCounters, PoolUsage};

use super::gauges;
use crate::api::Edge;

/// Most pools with gauges.
const MAX_POOLS: usize = 1000;

type Value = fn(&PoolCounters, &PoolUsage) -> u64;

const GAUGES: [(&str, &str, Value); 6] = [
    ("pool_capacity", "Addresses that a pool can assign", |pool, _| pool.capacity),
    ("pool_allocated", "Assigned addresses in the network of a pool", |pool, _| pool.allocated),
    ("pool_cooling", "Released addresses of a pool that are in cool-down", |pool, _| pool.cooling),
    ("pool_used", "Part of the capacity that has an owner", |_, usage| usage.used),
    ("pool_reserved", "Part of the capacity that is reserved and unused", |_, usage| {
        usage.reserved.try_into().unwrap_or(u64::MAX)
    }),
    ("pool_free", "Part of the capacity that is neither used nor reserved", |_, usage| {
        usage.free.saturating_add(usage.resting.into()).try_into().unwrap_or(u64::MAX)
    }),
];

pub(super) fn encode(edge: &Edge, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let machine = &edge.replica.machine;
    let keys: Vec<PoolKey> = machine.read(|state| {
        state.pools(None, None).take(MAX_POOLS).map(|pool| pool.spec.key.clone()).collect()
    });
    // The lock is taken for each pool, so that allocations go on in between.
    let read = |key| machine.read(|state| Some((key, state.counters(key)?, state.usage(key)?)));
    let pools: Vec<_> = keys.iter().filter_map(read).collect();
    for (name, help, value) in GAUGES {
        let series =
            pools.iter().map(|(key, counters, usage)| (labels(Some(key)), value(counters, usage)));
        gauges(encoder, name, help, series)?;
    }
    encode_failures(edge, keys, encoder)
}

fn encode_failures(
    edge: &Edge,
    pools: Vec<PoolKey>,
    encoder: &mut DescriptorEncoder<'_>,
) -> fmt::Result {
    let mut tallies = edge.replica.machine.read(|state| edge.failures.current(state));
    // `increase()` misses the first event of a series that was not 0 before. Every reason for every pool would be too
    // many series, so the others rely on the timestamp.
    for pool in pools {
        tallies.entry((Some(pool), Reason::PoolExhausted.as_str())).or_default();
    }
    let series = tallies.iter().map(|((pool, reason), tally)| {
        let [space, pool] = labels(pool.as_ref());
        ([space, pool, ("reason", (*reason).to_owned())], tally)
    });
    let help = "Failed Allocate calls that reached this replica first";
    let mut family =
        encoder.encode_descriptor("allocation_failures", help, None, MetricType::Counter)?;
    for (labels, tally) in series.clone() {
        ConstCounter::new(tally.count).encode(family.encode_family(&labels)?)?;
    }
    let times = series
        .filter(|(_, tally)| tally.count > 0)
        .map(|(labels, tally)| (labels, tally.last_ms / 1000));
    let help = "When an Allocate call last failed, in seconds since 1970";
    gauges(encoder, "allocation_last_failure_timestamp_seconds", help, times)
}

fn labels(pool: Option<&PoolKey>) -> [(&'static str, String); 2] {
    let (space, name) = pool.map_or(("", ""), |pool| (&pool.space, &pool.name));
    [("space", space.to_owned()), ("pool", name.to_owned())]
}
