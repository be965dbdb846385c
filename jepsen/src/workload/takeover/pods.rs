//! The pods of the networks that both plugins use.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use rand::RngExt;

use super::kubelet::{Del, Running};
use super::networks::{BLUE, GREEN, Network};
use super::site::Site;

/// Most pods of a network that come and go.
const MAX_PODS: usize = 20;

/// Starts the pods that never end. Those of the last node are deleted by force.
pub(super) async fn start_lasting(site: &Site) -> Result<()> {
    let mut task = site.task();
    for network in [BLUE, GREEN] {
        for node in &site.nodes {
            let pod = site.new_pod(network, node, None)?;
            let running = site.start(&mut task, pod, Duration::ZERO).await?;
            let running = running.context("whereabouts gave no address")?;
            if node.name == site.last_node().name {
                site.delete_by_force(&running)?;
            }
        }
    }
    Ok(())
}

/// Lets pods come and go. Some live long enough for a takeover or a recovery, some are deleted by force, and some DELs
/// are lost.
pub(super) async fn churn(site: &Site, network: Network) -> Result<()> {
    let (mut task, mut pods) = (site.task(), Vec::<(Instant, Running<'_>)>::new());
    while site.pause(&mut task, 100..400).await {
        while let Some(due) = pods.iter().position(|(end, _)| *end <= Instant::now()) {
            let del = if task.rng.random_bool(0.15) { Del::Lost } else { Del::Runs };
            let (_, running) = pods.swap_remove(due);
            site.stop(&mut task, running, del).await?;
        }
        if pods.len() == MAX_PODS {
            continue;
        }
        let pod = site.new_pod(network, site.schedule(&mut task), None)?;
        let delay = Duration::from_millis(task.rng.random_range(0..300));
        let Some(running) = site.start(&mut task, pod, delay).await? else { continue };
        if task.rng.random_bool(0.15) {
            site.delete_by_force(&running)?;
        }
        let life = if task.rng.random_bool(0.35) { 8_000..25_000 } else { 300..3_000 };
        pods.push((Instant::now() + Duration::from_millis(task.rng.random_range(life)), running));
    }
    Ok(())
}
