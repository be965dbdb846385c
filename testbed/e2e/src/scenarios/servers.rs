//! Replicas that fail while pods are created and removed.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_testbed::cluster::Cluster;
use quorate_testbed::wait::until;
use serde_json::json;

use crate::runtime::calls;
use crate::runtime::network::Network;
use crate::runtime::pod::Pod;
use crate::stage::Stage;

/// For calls of the plugin to start, or pods to be created.
const SOON: Duration = Duration::from_secs(20);

pub(super) async fn leader_killed(stage: &mut Stage) -> Result<()> {
    let at = stage.node("node-1", &[Network::bridge("pods", &["10.63.0.0/24"])]).await?;
    let leader = stage.cluster.leader().await?;
    // It is paused first, so that it has accepted requests that it will never answer.
    stage.cluster.pause(leader)?;
    let pending = stage.begin(at, &Pod::numbered("pod", 6))?;
    let machine = &stage.at(at).machine;
    calls::until_running(machine, "ADD", 2).await?;
    stage.cluster.kill(leader)?;
    let running = calls::count(&stage.at(at).machine, "ADD")?;
    ensure!(running > 0, "no ADD ran when the leader was killed");
    let ids = stage.created(pending).await?;
    let new = stage.cluster.leader().await?;
    stage.check_count(6).await?;
    stage.remove(at, &ids).await?;
    stage.cluster.restart(leader)?;
    stage.cluster.ready().await?;
    stage.exercised(format!(
        "{running} ADDs ran when quorate-{leader} was killed; then quorate-{new} led"
    ));
    Ok(())
}

pub(super) async fn down_at_add(stage: &mut Stage) -> Result<()> {
    let network = Network::bridge("pods", &["10.64.0.0/24"]).ipam_key("addTimeoutMs", json!(2_000));
    let at = stage.node("node-1", &[network]).await?;
    stage.cluster.for_all(Cluster::kill)?;
    let mut pods = Pod::numbered("pod", 2);
    for pod in &pods {
        let event =
            stage.try_run(at, pod).await?.err().context("it got an address without a replica")?;
        let checked = super::error_contains(event.message(), &["10.64.0.0/24", "servers"]);
        checked.with_context(|| format!("the event of {}", pod.name))?;
    }
    let sandboxes = stage.at(at).cri()?.sandboxes().await?;
    ensure!(sandboxes.is_empty(), "failed sandboxes are left: {sandboxes:?}");
    stage.restart_replicas().await?;
    pods = pods.iter().map(Pod::again).collect();
    let ids = until("the pods to be created", SOON, async || stage.run(at, &pods).await).await?;
    stage.check_count(2).await?;
    stage.remove(at, &ids).await?;
    stage.exercised("2 sandboxes failed while no replica ran, and the event says so");
    Ok(())
}

pub(super) async fn down_at_del(stage: &mut Stage) -> Result<()> {
    let network = Network::bridge("pods", &["10.65.0.0/24"]).ipam_key("delTimeoutMs", json!(2_000));
    let at = stage.node("node-1", &[network]).await?;
    let ids = stage.run(at, &Pod::numbered("pod", 4)).await?;
    stage.check_count(4).await?;
    stage.cluster.for_all(Cluster::kill)?;
    stage.remove(at, &ids).await?;
    let sandboxes = stage.at(at).cri()?.sandboxes().await?;
    ensure!(sandboxes.is_empty(), "sandboxes are left: {sandboxes:?}");
    let spooled = stage.at(at).spooled()?.len();
    ensure!(spooled >= 4, "only {spooled} releases are spooled on the node");
    stage.restart_replicas().await?;
    let held = stage.held().await?.len();
    ensure!(held == 4, "{held} addresses are allocated before a release was delivered");
    // There is no agent. The calls for other pods deliver the releases.
    let ids = stage.run(at, &[Pod::new("another")]).await?;
    stage.check_count(1).await?;
    stage.remove(at, &ids).await?;
    stage.until_held(0, SOON).await?;
    let left = stage.at(at).spooled()?;
    ensure!(left.is_empty(), "the spool holds {left:?}");
    stage.exercised("4 sandboxes removed while no replica ran, their addresses released later");
    Ok(())
}
