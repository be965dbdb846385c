//! Virtual machines that migrate, and the pods that keep their pool full.

use std::time::{Duration, Instant};

use anyhow::Result;
use ipnet::{IpAdd, Ipv4Net, Ipv4Subnets};
use quorate_proto::v1::ListNodesRequest;
use quorate_testbed::kubernetes::whereabouts::INTERFACE;
use rand::Rng;
use serde_json::json;

use super::kubelet::{Del, Sandbox};
use super::site::{Site, Task, config};
use super::{AMBER, BLUE, GREEN, Network, VMS};
use crate::history::call::Owner;

/// How long the pool stays full before pods end. In this time it gives away every address that only rests.
const FULL_FOR: Duration = Duration::from_secs(7);

/// How the names of launcher pods begin.
pub(super) const LAUNCHER: &str = "virt-launcher-";

/// The network of each VM, by its number.
pub(super) const NETWORKS: [Network; 5] = [VMS, VMS, BLUE, GREEN, GREEN];
/// The numbers of the further VMs in `amber`.
pub(super) const IN_AMBER: [u8; 2] = [5, 6];
/// These stop after so many launcher pods, since one pod keeps only some dozen addresses.
const MAX_LAUNCHERS: u32 = 20;
/// A cluster that does not answer in this time may be lost.
const PROBE: Duration = Duration::from_millis(200);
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

/// A launcher pod in `amber`. It gets an address that no pod has had, since a recovery keeps no other one for a gone pod.
fn in_amber<'a>(site: &'a Site, task: &mut Task, vm: u8) -> Result<Sandbox<'a>> {
    let (node, (id, name)) = (site.schedule(task), site.names(Some(vm)));
    let first = AMBER.range.parse::<Ipv4Net>()?.network();
    let used = Ipv4Subnets::new(first, first.saturating_add(site.serial()), 0);
    let mut config = config(AMBER, "whereabouts");
    config["ipam"]["exclude"] = json!(used.collect::<Vec<_>>());
    let owner = Owner::new(&node.name, AMBER.name, &id, INTERFACE);
    Ok(Sandbox { node, owner, name, config, defined: None })
}

/// Migrates one VM slowly while the cluster is well, and once quickly when it stops answering.
pub(super) async fn migrate_in_outages(site: &Site, vm: u8) -> Result<()> {
    let (mut task, client) = (site.task(), site.stage.client()?);
    let (mut pods, mut started, mut due, mut was_well) = (Vec::new(), 0, Instant::now(), true);
    while site.pause(&mut task, 80..120).await {
        let answer = client.list_nodes(ListNodesRequest::default(), PROBE).await;
        let is_well = answer.is_ok_and(|answer| !answer.recovering);
        let has_failed = std::mem::replace(&mut was_well, is_well) && !is_well;
        let is_due = is_well && due <= Instant::now();
        if is_due || !is_well {
            due = Instant::now() + Duration::from_millis(task.rng.random_range(1_800..2_800));
        }
        let is_migrating = pods.len() > 1;
        if has_failed || is_due && !is_migrating {
            let target = in_amber(site, &mut task, vm)?;
            pods.extend(site.start(&mut task, target, Duration::ZERO).await?);
            started += 1;
        }
        if has_failed || is_due && is_migrating {
            let staying = usize::from(started < MAX_LAUNCHERS);
            for source in pods.drain(..pods.len().saturating_sub(staying)) {
                site.stop(&mut task, source, Del::Runs).await?;
            }
            started *= u32::from(staying > 0);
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
