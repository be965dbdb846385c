//! The latency of one allocation and the throughput of many, compared with `fdatasync` on the same disk. Three replicas
//! and the clients run on this machine, and the clients keep their connections.
//!
//! Absolute numbers depend on the machine and its disk. The ratios to `fdatasync` can be compared between runs.

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;
use futures::future::try_join_all;
use quorate_client::Client;
use quorate_testbed::cluster::{Cluster, Config};
use quorate_testbed::latency::{Summary, summary};
use quorate_testbed::requests;
use serde::Serialize;

const POOL: &str = "bench";
const RANGE: &str = "10.0.0.0/8";
/// The approximate size of the log entry of one allocation.
const ENTRY_BYTES: usize = 256;
/// The number of tasks that share a connection.
const TASKS_A_CONNECTION: usize = 32;
const CALL: Duration = Duration::from_secs(20);

/// The results of `make bench`.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Report {
    /// The time to append 256 bytes and call `fdatasync`, on the file system of the replicas.
    pub(crate) fdatasync: Summary,
    /// The results for each number of clients.
    pub(crate) steps: Vec<Step>,
}

/// The results of some seconds during which each client allocates and releases in turn.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Step {
    /// The number of clients.
    pub(crate) clients: usize,
    /// Allocations and releases a second.
    pub(crate) ops_per_s: f64,
    /// The latency of an allocation.
    pub(crate) allocate: Summary,
    /// The latency of a release.
    pub(crate) release: Summary,
    /// The median latency of an allocation, divided by that of `fdatasync`.
    pub(crate) allocate_in_fdatasyncs: f64,
    /// The number of operations in the median time of one `fdatasync`.
    pub(crate) ops_per_fdatasync: f64,
}

/// Measures the disk, and then each number of clients, for `step` each.
///
/// # Errors
/// The cluster does not start, or a call fails, which must not happen under load.
pub(crate) async fn run(step: Duration, clients: &[usize]) -> Result<Report> {
    let cluster = Cluster::start(Config::as_deployed()).await?;
    cluster.create_pool(POOL, RANGE).await?;
    let fdatasync = fdatasync(cluster.folder(), step)?;
    let mut steps = Vec::new();
    for clients in clients {
        steps.push(measure(&cluster, *clients, step, &fdatasync).await?);
    }
    Ok(Report { fdatasync, steps })
}

fn fdatasync(folder: &Path, time: Duration) -> Result<Summary> {
    let mut file = File::options().create_new(true).append(true).open(folder.join("fdatasync"))?;
    let mut durations = Vec::new();
    let end = Instant::now() + time;
    while Instant::now() < end {
        let start = Instant::now();
        file.write_all(&[0x5a; ENTRY_BYTES])?;
        file.sync_data()?;
        durations.push(start.elapsed());
    }
    Ok(summary(durations))
}

async fn measure(
    cluster: &Cluster,
    clients: usize,
    time: Duration,
    fdatasync: &Summary,
) -> Result<Step> {
    let connections = (0..clients.div_ceil(TASKS_A_CONNECTION))
        .map(|_| cluster.new_client())
        .collect::<Result<Vec<Client>>>()?;
    let start = Instant::now();
    let end = start + time;
    let tasks = (0..clients).map(|task| {
        let client = connections[task % connections.len()].clone();
        let name = format!("bench-{clients}-{task}");
        tokio::spawn(churn(client, name, POOL, move || Instant::now() >= end))
    });
    let mut allocate = Vec::new();
    let mut release = Vec::new();
    for durations in try_join_all(tasks).await? {
        let (allocated, released) = durations?;
        allocate.extend(allocated);
        release.extend(released);
    }
    let elapsed = start.elapsed().as_secs_f64();
    let (allocate, release) = (summary(allocate), summary(release));
    let operations = u32::try_from(allocate.count + release.count).unwrap_or(u32::MAX);
    let ops_per_s = f64::from(operations) / elapsed;
    Ok(Step {
        clients,
        ops_per_s,
        allocate,
        release,
        allocate_in_fdatasyncs: allocate.p50_ms / fdatasync.p50_ms,
        ops_per_fdatasync: ops_per_s * fdatasync.p50_ms / 1e3,
    })
}

/// Creates and deletes one pod after another on a node, until it `is_done`. Returns the times of allocations and of
/// releases.
pub(crate) async fn churn(
    client: Client,
    node: String,
    pool: &str,
    is_done: impl Fn() -> bool,
) -> Result<(Vec<Duration>, Vec<Duration>)> {
    let (mut allocated, mut released) = (Vec::new(), Vec::new());
    while !is_done() {
        let attachment =
            requests::attachment(&node, pool, &format!("container-{}", allocated.len()));
        let (request, start) = (requests::allocate(&attachment, pool), Instant::now());
        client.allocate(request, CALL).await?;
        allocated.push(start.elapsed());
        let (request, start) = (requests::release(&attachment), Instant::now());
        client.release(request, CALL).await?;
        released.push(start.elapsed());
    }
    Ok((allocated, released))
}

impl Report {
    /// A table for people.
    pub(crate) fn table(&self) -> String {
        let disk = &self.fdatasync;
        let mut text = format!(
            "fdatasync of {ENTRY_BYTES} bytes: p50 {:.3} ms, p99 {:.3} ms, {} times\n\n\
             {:>8}{:>10}{:>19}{:>19}{:>15}{:>15}\n{:>8}{:>10}{:>19}{:>19}{:>15}{:>15}\n",
            disk.p50_ms,
            disk.p99_ms,
            disk.count,
            "clients",
            "ops/s",
            "allocate p50, p99",
            "release p50, p99",
            "allocate p50",
            "ops",
            "",
            "",
            "ms",
            "ms",
            "in fdatasyncs",
            "per fdatasync"
        );
        for step in &self.steps {
            let pair = |of: &Summary| format!("{:.2} {:>8.2}", of.p50_ms, of.p99_ms);
            text += &format!(
                "{:>8}{:>10.0}{:>19}{:>19}{:>15.1}{:>15.2}\n",
                step.clients,
                step.ops_per_s,
                pair(&step.allocate),
                pair(&step.release),
                step.allocate_in_fdatasyncs,
                step.ops_per_fdatasync
            );
        }
        text
    }
}
