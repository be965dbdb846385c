//! The metrics of a replica, from the page of a real one.

use anyhow::Result;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::http;
use quorate_testbed::manual::{keep_generated, metrics_table};
use quorate_testbed::wait::until;
use quorate_testbed::worker::Worker;

/// The metrics that have a series only after a rare event.
const LABELS: &[(&str, &str)] = &[
    ("quorate_allocation_last_failure_timestamp_seconds", "pool reason space"),
    ("quorate_duplicate_address_pods", "address space"),
    ("quorate_kubernetes_controller_silent", "cluster"),
    ("quorate_kubernetes_unready_objects", "cluster"),
    ("quorate_node_deleted", "cluster node"),
    ("quorate_node_kept", "cluster node reason"),
    ("quorate_range_capacity", "network pool range space"),
    ("quorate_range_free", "network pool range space"),
];

/// The part of the page that has a metric.
fn part(name: &str) -> &'static str {
    match name.split('_').take(2).collect::<Vec<_>>()[..] {
        ["process", _] => "process",
        [_, "pool" | "range" | "allocation"] => "pools",
        [_, "node" | "duplicate" | "kubernetes"] => "nodes",
        _ => "replicas",
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_manual_has_every_metric_of_a_replica() -> Result<()> {
    let cluster = Cluster::start(Config { replicas: 1, tls: true, ..Config::default() }).await?;
    cluster.ctl_line("pool create rail --cidr 10.1.0.0/16 --per-node 28")?;
    let worker = Worker::start(&cluster, "worker-7", "10.20.0.0/24").await?;
    worker.plugin.add("web")?;
    // Failed handshakes are shown once there is one, as after plain HTTP to a port with TLS.
    drop(http::get(&cluster.endpoint(0).address, "/").await);
    let tables = until("every metric to have a series", PATIENCE, async || {
        let (_, page) = http::get(cluster.http(0), "/metrics").await?;
        anyhow::ensure!(page.contains("handshake_failures_total{"), "no handshake has failed");
        let table = |name| Ok((name, metrics_table(&page, |metric| part(metric) == name, LABELS)?));
        ["replicas", "pools", "nodes", "process"].into_iter().map(table).collect::<Result<Vec<_>>>()
    });
    tables
        .await?
        .iter()
        .try_for_each(|(name, table)| keep_generated("operate/metrics.md", name, table))
}
