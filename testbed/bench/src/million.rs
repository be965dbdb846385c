//! A cluster with a million allocations: the memory of a replica, the time until it serves after a restart, and the
//! latency of an ADD while the leader creates and sends a snapshot, compared with that at rest.
//!
//! The snapshot is needed because a follower loses its disk. [`commands`] measures `quoratectl`.

mod commands;
mod screens;

use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use quorate_proto::v1::AllocateRequest;
use quorate_testbed::cluster::{Cluster, Config};
use quorate_testbed::latency::{Summary, ms, summary};
use quorate_testbed::requests;
use quorate_testbed::wait::until;
use serde::Serialize;

use self::commands::Commands;
use self::screens::Screens;
use crate::allocation::churn;
use crate::usage::memory_of;

const POOL: &str = "storage";
const RANGE: &str = "10.0.0.0/8";
/// The number of nodes that the allocations are spread over.
const NODES: usize = 5_000;
/// The number of calls at a time while the pool is filled, and of connections for them.
const FILLERS: usize = 512;
const CONNECTIONS: usize = 8;
/// The number of clients that allocate and release while the latency is measured.
const CLIENTS: usize = 16;
const CALL: Duration = Duration::from_secs(20);
/// The time between two lines about the progress of filling the pool.
const PROGRESS: Duration = Duration::from_secs(10);
/// The longest time to wait for a replica that gets a snapshot.
const REJOINS: Duration = Duration::from_secs(300);
/// The most memory that a replica may use for a million allocations, in MB.
const MOST_MB: f64 = 500.0;
/// The longest time until such a replica serves after a restart.
const MOST_RESTART: Duration = Duration::from_secs(5);
/// The largest ratio of the 99th percentiles of ADDs, during a snapshot and at rest.
const MOST_SLOWER: f64 = 2.0;

/// The results of `make bench-million`.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Report {
    /// The number of allocations.
    pub(crate) allocations: usize,
    /// The time that it took to create them, in seconds.
    pub(crate) filled_s: f64,
    /// The resident memory of each replica, in MB.
    pub(crate) memory_mb: Vec<f64>,
    /// The time from the start of a killed replica until it has applied all acknowledged writes.
    pub(crate) restart_ms: f64,
    /// The same for a replica that was terminated.
    pub(crate) ordered_restart_ms: f64,
    /// The latency of ADDs at rest.
    pub(crate) at_rest: Summary,
    /// The latency of ADDs while a replica gets a snapshot.
    pub(crate) during_snapshot: Summary,
    /// The time from the start of that replica until it is a voter, in seconds.
    pub(crate) rejoin_s: f64,
    /// The 99th percentile of ADDs during the snapshot, divided by that at rest.
    pub(crate) slower: f64,
    /// The commands of an operator.
    pub(crate) commands: Commands,
    /// The screens of the console.
    pub(crate) screens: Screens,
}

/// Starts and fills a cluster, and measures it.
///
/// # Errors
/// The cluster does not start, or a call fails, which must not happen under load.
pub(crate) async fn run(allocations: usize, rest: Duration) -> Result<Report> {
    let config = Config::as_deployed();
    let mut cluster = Cluster::start(config).await?;
    cluster.create_pool(POOL, RANGE).await?;
    let filled = Instant::now();
    fill(&cluster, allocations).await?;
    let filled_s = filled.elapsed().as_secs_f64();
    cluster.agreement().await?;
    let memory_mb = (0..cluster.size()).map(|i| memory(&cluster, i)).collect::<Result<_>>()?;
    let commands = Commands::measure(&cluster, allocations)?;
    let screens = Screens::measure(&cluster, filled, Duration::from_secs_f64(filled_s)).await?;

    let at_rest = measure_adds(&cluster, async || {
        tokio::time::sleep(rest).await;
        anyhow::Ok(())
    });
    let (at_rest, ()) = at_rest.await?;
    let leader = cluster.leader().await?;
    let follower = (leader + 1) % cluster.size();
    cluster.kill(follower)?;
    let after_kill = restart(&mut cluster, follower).await?;
    let ended = cluster.terminate(follower).await?;
    ensure!(ended.success(), "a terminated replica exited with {ended}");
    let after_terminate = restart(&mut cluster, follower).await?;

    cluster.wipe(follower)?;
    let started = Instant::now();
    cluster.restart(follower)?;
    let (during_snapshot, rejoin) = measure_adds(&cluster, async || {
        until("the replica to become a voter again", REJOINS, async || {
            cluster.voter_id(follower).await?;
            let (own, others) = (cluster.status(follower).await?, cluster.status(leader).await?);
            ensure!(own.applied_index + 1_000 >= others.applied_index, "it lacks much of the log");
            anyhow::Ok(started.elapsed())
        })
        .await
    })
    .await?;
    Ok(Report {
        allocations,
        filled_s,
        memory_mb,
        restart_ms: ms(after_kill),
        ordered_restart_ms: ms(after_terminate),
        at_rest,
        during_snapshot,
        rejoin_s: rejoin.as_secs_f64(),
        slower: during_snapshot.p99_ms / at_rest.p99_ms,
        commands,
        screens,
    })
}

async fn fill(cluster: &Cluster, allocations: usize) -> Result<()> {
    let clients = (0..CONNECTIONS).map(|_| cluster.new_client()).collect::<Result<Vec<_>>>()?;
    let next = Arc::new(AtomicU64::new(0));
    let fillers = (0..FILLERS).map(|filler| {
        let (client, next) = (clients[filler % CONNECTIONS].clone(), next.clone());
        tokio::spawn(async move {
            loop {
                let number = next.fetch_add(1, Relaxed);
                if number >= allocations as u64 {
                    return anyhow::Ok(());
                }
                client.allocate(pod(number), CALL).await?;
            }
        })
    });
    let mut filled = std::pin::pin!(try_join_all(fillers));
    loop {
        tokio::select! {
            filled = &mut filled => return filled?.into_iter().collect(),
            () = tokio::time::sleep(PROGRESS) => {
                let made = next.load(Relaxed).min(allocations as u64);
                writeln!(std::io::stderr(), "{made:>9} of {allocations} allocations")?;
            }
        }
    }
}

/// The resident memory of a replica, in MB.
fn memory(cluster: &Cluster, i: usize) -> Result<f64> {
    memory_of(cluster.pid(i).context("it does not run")?, "VmRSS:")
}

fn pod(number: u64) -> AllocateRequest {
    requests::of_numbered_pod(number, NODES as u64, POOL)
}

/// Starts a replica, and returns the time until it has applied all acknowledged writes.
async fn restart(cluster: &mut Cluster, i: usize) -> Result<Duration> {
    let leader = cluster.leader().await?;
    let acknowledged = cluster.status(leader).await?.applied_index;
    let started = Instant::now();
    cluster.restart(i)?;
    until("a replica to serve again", REJOINS, async || {
        let status = cluster.status(i).await?;
        ensure!(status.applied_index >= acknowledged, "it is at {}", status.applied_index);
        anyhow::Ok(started.elapsed())
    })
    .await
}

/// Measures ADDs, each followed by its DEL, until `meanwhile` is done.
async fn measure_adds<T>(
    cluster: &Cluster,
    meanwhile: impl AsyncFnOnce() -> Result<T>,
) -> Result<(Summary, T)> {
    let done = Arc::new(AtomicBool::new(false));
    let clients = (0..CLIENTS).map(|client| {
        let (connection, node, done) =
            (cluster.new_client()?, format!("bench-{client}"), done.clone());
        Ok(tokio::spawn(churn(connection, node, POOL, move || done.load(Relaxed))))
    });
    let clients = clients.collect::<Result<Vec<_>>>()?;
    let result = meanwhile().await;
    done.store(true, Relaxed);
    let durations = try_join_all(clients).await?.into_iter().collect::<Result<Vec<_>>>()?;
    Ok((summary(durations.concat()), result?))
}

impl Report {
    /// Whether all results are within their limits. That of memory is for a million allocations.
    pub(crate) fn clean(&self) -> bool {
        self.memory_mb.iter().all(|mb| *mb <= MOST_MB)
            && self.restart_ms <= ms(MOST_RESTART)
            && self.ordered_restart_ms <= ms(MOST_RESTART)
            && self.slower <= MOST_SLOWER
            && self.commands.clean()
            && self.screens.clean()
    }

    /// A table for people.
    pub(crate) fn table(&self) -> String {
        let memory: Vec<String> = self.memory_mb.iter().map(|mb| format!("{mb:.0}")).collect();
        let add = |of: &Summary| {
            format!("p50 {:.2} ms, p99 {:.2} ms, {} times", of.p50_ms, of.p99_ms, of.count)
        };
        let rows = [
            ("allocations", format!("{} created in {:.1} s", self.allocations, self.filled_s)),
            ("memory of a replica", format!("{} MB (at most {MOST_MB:.0})", memory.join(", "))),
            (
                "serves after SIGKILL",
                format!("{:.0} ms (at most {:.0})", self.restart_ms, ms(MOST_RESTART)),
            ),
            ("serves after SIGTERM", format!("{:.0} ms", self.ordered_restart_ms)),
            ("ADD at rest", add(&self.at_rest)),
            ("ADD during a snapshot", add(&self.during_snapshot)),
            (
                "p99 relative to that at rest",
                format!("{:.2} (at most {MOST_SLOWER:.0})", self.slower),
            ),
            ("a lost disk is replaced in", format!("{:.1} s", self.rejoin_s)),
        ];
        let rows = rows.into_iter().chain(self.commands.rows()).chain(self.screens.rows());
        rows.map(|(what, value)| format!("{what:<28} {value}\n")).collect()
    }
}
