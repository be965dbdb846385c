//! The metrics on `/metrics` (docs/operate/metrics.md).
//!
//! `calls` counts calls as they end. Everything else is read at each scrape, so that allocations do not have to update
//! gauges: here the replica and its log, then `pools` and `nodes`.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::Ordering;

use openraft::async_runtime::WatchReceiver;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeLabelSet, EncodeMetric, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::{Registry, Unit};
use quorate_proto::v1::ControllerInfo;

use crate::api::Edge;
use crate::raft::phase::Phase;
use crate::raft::replica::Replica;
use crate::storage::log::SYNC_BUCKETS_US;

mod calls;
mod nodes;
mod pools;

pub use calls::{Calls, Counted};

/// Adds the metrics that are read at each scrape to that registry.
pub fn register(registry: &mut Registry, edge: &Edge) {
    quorate_metrics::register_build_info(registry);
    registry.register_collector(Box::new(ReplicaCollector(edge.clone())));
}

struct ReplicaCollector(Edge);

impl fmt::Debug for ReplicaCollector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ReplicaCollector").field(&self.0.replica.identity.name).finish()
    }
}

impl Collector for ReplicaCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        encode_gauges(&self.0.replica, &mut encoder)?;
        encode_counters(&self.0.replica, &mut encoder)?;
        encode_controllers(&self.0, &mut encoder)?;
        encode_backup_and_healing(&self.0, &mut encoder)?;
        pools::encode(&self.0, &mut encoder)?;
        nodes::encode(&self.0, &mut encoder)
    }
}

fn encode_gauges(replica: &Replica, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let raft = replica.raft.metrics().borrow_watched().clone();
    let (allocations, recovers) = replica
        .machine
        .read(|state| (state.allocation_count(), state.cluster().recovering.is_some()));
    let index =
        |log_id: &Option<crate::types::LogId>| log_id.as_ref().map_or(0, |log_id| log_id.index);
    let leads = replica.phase() == Phase::Leader;
    // By name, because a replica has two ids while its lost disk is replaced.
    let (members, answering) = (replica.membership(), replica.answering());
    let mut voters = BTreeMap::<&str, bool>::new();
    for (id, member) in members.voter_ids().filter_map(|id| Some((id, members.get_node(&id)?))) {
        *voters.entry(&member.name).or_default() |= answering.contains(&id);
    }
    let values = [
        ("raft_is_leader", "1 if this replica leads and reaches a majority", u64::from(leads)),
        ("raft_voters", "Voters of the cluster", as_u64(voters.len())),
        ("raft_term", "Current term", raft.current_term),
        ("raft_last_log_index", "Index of the last log entry", raft.last_log_index.unwrap_or(0)),
        ("raft_committed_index", "Last committed log index", index(&raft.local_committed)),
        ("raft_applied_index", "Last applied log index", index(&raft.last_applied)),
        (
            "checkpoint_index",
            "Log index up to which the state is on disk",
            replica.machine.checkpoint_index(),
        ),
        ("allocations", "Attachments with addresses", as_u64(allocations)),
        (
            "recovering",
            "1 during a recovery: no new addresses until all nodes have reported theirs",
            u64::from(recovers),
        ),
        ("disk_free_bytes", "Free bytes on the volume of the data", replica.disk_space.free()),
        (
            "disk_is_short",
            "1 while less disk space than --min-free-mib is free",
            u64::from(replica.disk_space.is_short()),
        ),
        ("waiting_requests", "Requests waiting to be proposed", as_u64(replica.waiting())),
    ];
    for (name, help, value) in values {
        gauge(value).encode(encoder.encode_descriptor(name, help, None, MetricType::Gauge)?)?;
    }
    let answers = voters.into_iter().filter(|_| !answering.is_empty());
    let answers = answers.map(|(name, answers)| ([("member", name.to_owned())], answers.into()));
    gauges(
        encoder,
        "raft_member_answers",
        "1 if the voter has answered this leader lately",
        answers,
    )
}

fn encode_controllers(edge: &Edge, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let all = edge.controller_infos();
    let each = |value: fn(&ControllerInfo) -> u64| {
        all.iter().map(move |it| ([("cluster", it.cluster.clone())], value(it)))
    };
    let silent = each(|it| it.is_silent.into());
    gauges(
        encoder,
        "kubernetes_controller_silent",
        "1 if the cluster's controller has missed several rounds",
        silent,
    )?;
    let unready = each(|it| it.status.as_ref().map_or(0, |status| status.unready_objects));
    gauges(
        encoder,
        "kubernetes_unready_objects",
        "Pool and Reservation objects that are not ready",
        unready,
    )
}

fn encode_backup_and_healing(edge: &Edge, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let last_s = edge.replica.machine.last_backup().map_or(0, |(wall_ms, _)| wall_ms / 1_000);
    let values = [
        ("backup_last_timestamp_seconds", "When the last backup was stored; 0 if none was", last_s),
        (
            "backup_max_age_seconds",
            "How old the last backup may get; 0 if none is expected",
            edge.expects_backup_s,
        ),
        (
            "healing_last_timestamp_seconds",
            "When the controller last finished a recovery while this replica led; 0 if it has not",
            edge.healed_wall_ms.load(Ordering::Relaxed) / 1_000,
        ),
    ];
    values.into_iter().try_for_each(|(name, help, value)| {
        gauge(value).encode(encoder.encode_descriptor(name, help, None, MetricType::Gauge)?)
    })
}

fn encode_counters(replica: &Replica, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let log = replica.log.counters();
    let counters = [
        ("raft_leader_changes", "New leaders seen after the first", replica.leader_changes()),
        ("log_syncs", "Syncs of the log", log.syncs),
        ("log_appends", "Append requests written to the log", log.appends),
        ("log_entries", "Entries written to the log", log.entries),
        ("log_bytes", "Bytes written to the log", log.bytes),
        ("log_sync_microseconds", "Time spent writing and syncing the log", log.sync_us),
    ];
    for (name, help, value) in counters {
        let counter = ConstCounter::new(value);
        counter.encode(encoder.encode_descriptor(name, help, None, counter.metric_type())?)?;
    }
    let seconds = |us: u64| us as f64 / 1e6;
    let limits = SYNC_BUCKETS_US.map(seconds).into_iter().chain([f64::INFINITY]);
    let buckets: Vec<(f64, u64)> = limits.zip(log.sync_buckets).collect();
    let (name, help) = ("log_sync_duration", "Duration of synced writes of the log");
    let mut histogram =
        encoder.encode_descriptor(name, help, Some(&Unit::Seconds), MetricType::Histogram)?;
    // Not `syncs`, which was read at another instant than the buckets.
    let count = log.sync_buckets.iter().sum();
    histogram.encode_histogram::<NoLabelSet>(seconds(log.sync_us), count, &buckets, None)
}

/// Writes a gauge with one series for each set of labels.
fn gauges(
    encoder: &mut DescriptorEncoder<'_>,
    name: &str,
    help: &str,
    mut series: impl Iterator<Item = (impl EncodeLabelSet, u64)>,
) -> fmt::Result {
    let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
    series.try_for_each(|(labels, value)| gauge(value).encode(family.encode_family(&labels)?))
}

fn gauge(value: u64) -> ConstGauge {
    ConstGauge::new(i64::try_from(value).unwrap_or(i64::MAX))
}

fn as_u64(count: usize) -> u64 {
    u64::try_from(count).unwrap_or(u64::MAX)
}
