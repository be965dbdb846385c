//! A subnet for each node. Between a backup and its restore, the first two nodes swap theirs, and one gets a gateway of its
//! own. So the recovery finds a pod at the backup's gateway, an ended one at the new gateway, and each subnet with another
//! node. The first node also has a pod in its former subnet, from a wider range.

use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use quorate_testbed::kubernetes::whereabouts::INTERFACE;
use quorate_testbed::plugin::CLUSTER;
use serde_json::{Value, json};

use super::kubelet::{Del, Running, Sandbox};
use super::node::Node;
use super::operator::ctl;
use super::site::{Site, Task};
use crate::checker::takeover::subnets::{NETWORK, PREFIX};
use crate::history::call::Owner;

/// The subnets that the first two nodes have in the backup.
const SUBNETS: [&str; 2] = ["10.75.0.0/29", "10.75.0.8/29"];
/// A range with the addresses that the parent excludes from the first one.
const WIDER: &str = "10.75.0.4-10.75.0.5/28";

async fn start<'a>(site: &'a Site, task: &mut Task, node: &'a Node) -> Result<Option<Running<'a>>> {
    start_in(site, task, node, NETWORK, json!({"type": "quorate", "pools": [NETWORK]})).await
}

async fn start_in<'a>(
    site: &'a Site,
    task: &mut Task,
    node: &'a Node,
    network: &str,
    ipam: Value,
) -> Result<Option<Running<'a>>> {
    let (id, name) = site.names(None);
    let config = json!({"cniVersion": "1.0.0", "name": network, "type": "macvlan", "ipam": ipam});
    let owner = Owner::new(&node.name, network, &id, INTERFACE);
    site.start(task, Sandbox { node, owner, name, config, defined: None }, Duration::ZERO).await
}

/// Creates the parent and the subnets of the backup. Does nothing unless the only fault is a restore.
pub(super) async fn prepare(site: &Site) -> Result<()> {
    if !site.only_restores {
        return Ok(());
    }
    let per_node = format!("--per-node={PREFIX}");
    let settings = [
        "--cidr=10.75.0.0/24",
        &per_node,
        "--gateway-index=1",
        "--exclude=10.75.0.4/31",
        "--cool-down=0",
    ];
    let create = [&["--timeout=30s", "pool", "create", NETWORK], &settings[..]].concat();
    ctl(site, &create).await?.map_err(|why| anyhow!(why))?;
    let mut task = site.task();
    for node in &site.nodes[..2] {
        let pod = start(site, &mut task, node).await?.context("a node got no subnet")?;
        site.stop(&mut task, pod, Del::Runs).await?;
    }
    Ok(())
}

/// Swaps the subnets after the backup, starts a pod in each that runs until the end, and lets others come and go. On a slow
/// machine the cluster can be lost before any step, which the guarantee must survive too.
pub(super) async fn run(site: &Site) -> Result<()> {
    if !site.only_restores {
        return Ok(());
    }
    let mut task = site.task();
    let at_new_gateway = start(site, &mut task, &site.nodes[0]).await?;
    if !site.until_backup().await {
        return Ok(());
    }
    if let Some(pod) = at_new_gateway {
        let ended = pod.sandbox.clone();
        site.stop(&mut task, pod, Del::Runs).await?;
        // While its namespace exists, the agent leaves the backup's allocation to the recovery.
        ended.node.create_netns(&ended)?;
    }
    for subnet in SUBNETS {
        drop(ctl(site, &["pool", "delete", subnet]).await?);
    }
    let node = format!("--nodes={CLUSTER}/{}", site.nodes[1].name);
    let declare = ["pool", "create", SUBNETS[0], "--group", NETWORK, &node, "--gateway=10.75.0.2"];
    drop(ctl(site, &declare).await?);
    for node in &site.nodes[..2] {
        start(site, &mut task, node).await?;
    }
    // Not earlier, since no node gets a subnet by itself where another pool is.
    let wider = json!({"type": "quorate", "range": WIDER});
    start_in(site, &mut task, &site.nodes[0], "beside-rail", wider).await?;
    while site.pause(&mut task, 100..300).await {
        let node = site.schedule(&mut task);
        if let Some(pod) = start(site, &mut task, node).await? {
            site.pause(&mut task, 100..300).await;
            site.stop(&mut task, pod, Del::Runs).await?;
        }
    }
    Ok(())
}
