//! Virtual machines that migrate, and the pods that keep their pool full.

use std::time::{Duration, Instant};

use anyhow::Result;
use rand::Rng;
use serde_json::json;

use super::VMS;
use super::kubelet::{Del, Running, Sandbox};
use super::models::pod::INTERFACE;
use super::site::{Site, Task};
use crate::history::call::Owner;

/// How long the pool stays full before pods end. In this time it gives away every address that only rests.
const FULL_FOR: Duration = Duration::from_secs(7);

/// Starts a pod in the pool. `vm` says whether it is a launcher pod, and whether that has `liveMigration`.
async fn start<'a>(
    site: &'a Site,
    task: &mut Task,
    vm: Option<bool>,
) -> Result<Option<Running<'a>>> {
    let (node, serial) = (site.schedule(task), site.serial());
    let (mut network, mut interface) = (VMS.name.to_owned(), INTERFACE.to_owned());
    let (mut id, mut name) = (format!("p{serial}"), format!("p{serial}"));
    if let Some(number) = vm.map(u8::from) {
        id = format!("vm{number}.{serial}");
        name = format!("virt-launcher-vm{number}-{serial:x>5}");
        if task.rng.random_bool(0.7) {
            interface = format!("pod{serial:011x}");
        }
        if task.rng.random_bool(0.25) {
            network.push_str("-renamed");
        }
    }
    let config = json!({
        "cniVersion": "1.0.0", "name": network, "type": "bridge",
        "ipam": {"type": "quorate", "pools": [VMS.name], "liveMigration": vm == Some(true)},
    });
    let owner = Owner::new(&node.name, &network, &id, &interface);
    site.start(task, Sandbox { node, owner, name, config, defined: None }, Duration::ZERO).await
}

/// Starts, migrates and stops one VM. Some migrations fail.
pub(super) async fn migrate(site: &Site, shares: bool) -> Result<()> {
    let (mut task, mut guest) = (site.task(), None);
    while site.pause(&mut task, 300..1_200).await {
        if let Some(source) = guest.take_if(|_| task.rng.random_bool(0.04)) {
            site.stop(&mut task, source, Del::Runs).await?;
        }
        let Some(target) = start(site, &mut task, Some(shares)).await? else { continue };
        site.pause(&mut task, 0..500).await;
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
        if let Some(running) = start(site, &mut task, None).await? {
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
