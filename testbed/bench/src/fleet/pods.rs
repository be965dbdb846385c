//! Starts pods on the nodes.

use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use tokio::task::{JoinHandle, spawn_blocking};

use super::nodes::Nodes;

/// The number of ADDs at a time in a cold start.
const AT_A_TIME: usize = 32;
/// Most pods in a second otherwise: about what the scheduler of Kubernetes can do. A node gets at most one.
const SCHEDULED: usize = 100;
/// How long pods start before and after an event.
const MARGIN: Duration = Duration::from_secs(2);
/// Real plugins do not take the processors of the replicas, nor those of other nodes.
const NICE: i32 = 10;

/// One ADD.
pub(super) struct Add {
    /// From the moment at which it was due.
    pub(super) time: Duration,
    pub(super) address: Result<String>,
}

fn start(nodes: &Arc<Nodes>, number: usize, due: Instant) -> JoinHandle<Add> {
    let nodes = nodes.clone();
    spawn_blocking(move || {
        // On Linux this concerns only the calling thread. It fails if the priority is lower already.
        let _lowered = rustix::process::setpriority_process(None, NICE);
        let address = nodes.all[number % nodes.all.len()].add();
        Add { time: due.elapsed(), address }
    })
}

/// Starts that many pods on each node, as fast as they get addresses.
pub(super) async fn cold_start(nodes: &Arc<Nodes>, each: usize) -> Result<Vec<Add>> {
    let pods = stream::iter(0..each * nodes.all.len()).map(|pod| start(nodes, pod, Instant::now()));
    Ok(pods.buffer_unordered(AT_A_TIME).try_collect().await?)
}

/// Starts pods around an event, as fast as Kubernetes does.
pub(super) async fn around(
    nodes: &Arc<Nodes>,
    event: impl Future<Output = Result<()>>,
) -> Result<Vec<Add>> {
    let event = Box::pin(async {
        tokio::time::sleep(MARGIN).await;
        event.await?;
        tokio::time::sleep(MARGIN).await;
        Ok(())
    });
    during(nodes, nodes.all.len().min(SCHEDULED), event).await
}

/// Starts that many pods in each second of an event, whether earlier ones have their addresses or not.
pub(super) async fn during(
    nodes: &Arc<Nodes>,
    rate: usize,
    event: impl Future<Output = Result<()>>,
) -> Result<Vec<Add>> {
    let apart = Duration::from_secs(1).div_f64(rate as f64);
    let (mut event, mut ticks, mut adds) = (pin!(event), tokio::time::interval(apart), Vec::new());
    loop {
        tokio::select! {
            ended = &mut event => break ended?,
            due = ticks.tick() => adds.push(start(nodes, rand::random_range(..nodes.all.len()), due.into_std())),
        }
    }
    Ok(futures::future::try_join_all(adds).await?)
}
