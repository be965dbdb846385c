//! The metrics of pools: how full they are, and their failed allocations.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;
use std::iter::repeat;

use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use quorate_proto::reason::Reason;
use quorate_state::types::PoolKey;
use quorate_state::{PoolCounters, PoolUsage, RangeUsage, SubnetCounts};

use super::gauges;
use crate::api::Edge;

/// Most pools with gauges. Subnets have none: their parents count them.
const MAX_POOLS: usize = 1000;
/// Most ranges with gauges, of all pools together: the fullest.
const MAX_RANGES: usize = 1000;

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
        usage.available().try_into().unwrap_or(u64::MAX)
    }),
];

type SubnetValue = fn(&SubnetCounts) -> u64;

const SUBNET_GAUGES: [(&str, &str, SubnetValue); 4] = [
    ("pool_subnets_capacity", "Subnets that a pool with perNode has room for", |it| it.capacity),
    ("pool_subnets_assigned", "Subnets that a pool with perNode has", |it| it.assigned),
    ("pool_subnet_addresses", "Addresses that each subnet of a pool can assign", |it| it.addresses),
    ("pool_fullest_subnet_used", "Addresses in use in the fullest subnet of a pool", |it| {
        it.fullest
    }),
];

pub(super) fn encode(edge: &Edge, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let machine = &edge.replica.machine;
    let keys: Vec<PoolKey> = machine.read(|state| {
        state
            .pools_without_subnets(None, None)
            .take(MAX_POOLS)
            .map(|pool| pool.spec.key.clone())
            .collect()
    });
    // The lock is taken for each pool, so that allocations go on in between.
    let read = |key| machine.read(|state| Some((key, state.counters(key)?, state.usage(key)?)));
    let pools: Vec<_> = keys.iter().filter_map(read).collect();
    for (name, help, value) in GAUGES {
        let series =
            pools.iter().map(|(key, counters, usage)| (labels(Some(key)), value(counters, usage)));
        gauges(encoder, name, help, series)?;
    }
    let answered =
        keys.iter().map(|key| (labels(Some(key)), machine.read(|state| state.answered_in(key))));
    gauges(
        encoder,
        "pool_answered",
        "Addresses that are reserved because a device has answered a probe",
        answered,
    )?;
    let parents: Vec<_> = keys
        .iter()
        .filter_map(|key| Some((key, machine.read(|state| state.subnet_counts(key))?)))
        .collect();
    for (name, help, value) in SUBNET_GAUGES {
        gauges(
            encoder,
            name,
            help,
            parents.iter().map(|(key, counts)| (labels(Some(key)), value(counts))),
        )?;
    }
    encode_ranges(edge, &keys, encoder)?;
    encode_failures(edge, keys, encoder)
}

fn encode_ranges(
    edge: &Edge,
    pools: &[PoolKey],
    encoder: &mut DescriptorEncoder<'_>,
) -> fmt::Result {
    let read =
        |key| edge.replica.machine.read(|state| state.ranges(key)).into_iter().zip(repeat(key));
    let mut ranges: Vec<_> = pools.iter().flat_map(read).collect();
    ranges.sort_by_key(|(range, _)| Reverse(range.usage.millionths_taken()));
    // Ranges that differ only in their exclusions would have the same labels.
    let mut series = BTreeMap::new();
    for (RangeUsage { network, first, last, usage }, key) in ranges.into_iter().take(MAX_RANGES) {
        let [space, pool] = labels(Some(key));
        let labels = [space, pool, ("network", network), ("range", format!("{first}-{last}"))];
        series.entry(labels).or_insert(usage);
    }
    let of = |value: fn(&PoolUsage) -> u128| {
        let value = move |usage| value(usage).try_into().unwrap_or(u64::MAX);
        series.iter().map(move |(labels, usage)| (labels.clone(), value(usage)))
    };
    let help = "Addresses that a network can get from its range of a pool";
    gauges(encoder, "range_capacity", help, of(|usage| usage.capacity))?;
    let help = "Part of a range that is neither used nor reserved";
    gauges(encoder, "range_free", help, of(PoolUsage::available))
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
