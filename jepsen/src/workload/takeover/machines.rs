//! Virtual machines that migrate, and the pods that keep their pool full.

use std::time::{Duration, Instant};

use anyhow::Result;
use quorate_testbed::kubernetes::whereabouts::INTERFACE;
use rand::RngExt;
use serde_json::json;

use super::kubelet::Del;
use super::networks::{BLUE, GREEN, Network, VMS};
use super::node::Sandbox;
use super::site::{Site, Task};
use crate::history::owner::Owner;

/// How long the pool stays full before pods end. In this time it gives away every address that only rests.
const FULL_FOR: Duration = Duration::from_secs(7);

/// The network of each VM, by its number.
pub(super) const NETWORKS: [Network; 5] = [VMS, VMS, BLUE, GREEN, GREEN];
/// The VM in the full pool that has `liveMigration`.
const SHARES: u8 = 1;

/// A pod in the full pool.
fn in_pool<'a>(site: &'a Site, task: &mut Task, vm: Option<u8>) -> Sandbox<'a> {
    let (node, (id, name)) = (site.schedule(task), site.names(vm));
    let (mut network, mut interface) = (VMS.name.to_owned(), INTERFACE.to_owned());
    if vm.is_some() {
        if task.rng.random_bool(0.7) {
            interface = format!("pod{:011x}", site.serial());
        }
        if task.rng.random_bool(0.25) {
            network.push_str("-renamed");
        }
    }
    let config = json!({
        "cniVersion": "1.0.0", "name": network, "type": "bridge",
        "ipam": {"type": "quorate", "pools": [VMS.name], "liveMigration": vm == Some(SHARES)},
    });
    let owner = Owner::new(&node.name, &network, &id, &interface);
    Sandbox { node, owner, name, config, defined: None }
}

/// Starts, migrates and stops one VM. Some migrations fail.
pub(super) async fn migrate(site: &Site, vm: u8, network: Network) -> Result<()> {
    let (mut task, mut guest) = (site.task(), None);
    while site.pause(&mut task, 300..1_200).await {
        if let Some(source) = guest.take_if(|_| task.rng.random_bool(0.04)) {
            site.stop(&mut task, source, Del::Runs).await?;
        }
        // Under whereabouts, a migration is often long enough for an agent to find the target.
        let (pod, longest_ms) = if network == VMS {
            (in_pool(site, &mut task, Some(vm)), 500)
        } else {
            (site.new_pod(network, site.schedule(&mut task), Some(vm))?, 5_000)
        };
        let Some(target) = site.start(&mut task, pod, Duration::ZERO).await? else { continue };
        site.pause(&mut task, 0..longest_ms).await;
        let fails = guest.is_some() && task.rng.random_bool(0.2);
        let left = if fails { Some(target) } else { guest.replace(target) };
        if let Some(left) = left {
            site.stop(&mut task, left, Del::Runs).await?;
        }
    }
    Ok(())
}

/// Takes every address that the pool gives.
pub(super) async fn fill_pool(site: &Site) -> Result<()> {
    let (mut task, mut pods, mut changed) = (site.task(), Vec::new(), Instant::now());
    while site.pause(&mut task, 200..500).await {
        let pod = in_pool(site, &mut task, None);
        if let Some(running) = site.start(&mut task, pod, Duration::ZERO).await? {
            pods.push(running);
            changed = Instant::now();
        } else if changed.elapsed() > FULL_FOR {
            for running in pods.drain(..pods.len().min(3)) {
                site.stop(&mut task, running, Del::Runs).await?;
            }
            changed = Instant::now();
        }
    }
    Ok(())
}
