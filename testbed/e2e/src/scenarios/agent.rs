//! The node's agent: which addresses it has to release, and which it must not.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use quorate_testbed::cluster::Cluster;
use quorate_testbed::wait::until;
use serde_json::json;
use tokio::time::sleep;

use super::scripts;
use crate::runtime::agent::{self, Visible};
use crate::runtime::network::Network;
use crate::runtime::pod::Pod;
use crate::stage::Stage;

const SOON: Duration = Duration::from_secs(30);
/// So many passes show a wrong release: the second may release what the first has only noted.
const PASSES: u64 = 3;

pub(super) async fn swallowed_del(stage: &mut Stage) -> Result<()> {
    let at = scripts::swallowing_node(stage, "10.71.0.0/24").await?;
    stage.start_agent(at, Visible::All).await?;
    let ids = stage.run(at, &Pod::numbered("pod", 6)).await?;
    stage.check_count(6).await?;
    agent::passes(&stage.at(at).machine, 2).await?;
    stage.check_count(6).await?;
    stage.remove(at, &ids).await?;
    let swallowed = scripts::swallowed(&stage.at(at).machine)?;
    ensure!(swallowed >= 6, "{swallowed} DELs were swallowed");
    let begin = Instant::now();
    stage.until_held(0, SOON).await?;
    let took = begin.elapsed().as_secs_f64();
    stage.exercised(format!("{swallowed} swallowed DELs, all back {took:.1} s after the last"));
    Ok(())
}

pub(super) async fn blind_agent(stage: &mut Stage) -> Result<()> {
    let at = scripts::swallowing_node(stage, "10.72.0.0/24").await?;
    let (mut passes, mut released) = (0, 0);
    for (name, namespaces) in [("none", Visible::None), ("old", Visible::Old)] {
        // The agent starts before the pods, as on any node, and so does not see their namespaces.
        stage.start_agent(at, namespaces).await?;
        let mut ids = stage.run(at, &Pod::numbered(name, 5)).await?;
        stage.check_count(5).await?;
        stage.remove(at, &ids.split_off(2)).await?;
        keeps(stage, at, 5).await?;
        stage.check_count(2).await?;
        // Now the runtime lists no sandbox either.
        stage.remove(at, &ids).await?;
        keeps(stage, at, 5).await?;
        stage.stop_agent(at).await?;
        passes += 2 * PASSES;
        // An agent that sees them releases all, which shows that there was something to release.
        stage.start_agent(at, Visible::All).await?;
        let ids = stage.run(at, &[Pod::new(&format!("{name}-running"))]).await?;
        stage.until_held(1, SOON).await?;
        stage.check_count(1).await?;
        released += 5;
        agent::passes(&stage.at(at).machine, PASSES).await?;
        stage.check_count(1).await?;
        stage.remove(at, &ids).await?;
        stage.until_held(0, SOON).await?;
        stage.stop_agent(at).await?;
    }
    stage.exercised(format!(
        "{passes} passes without the namespaces released nothing, those with them {released}"
    ));
    Ok(())
}

/// Checks that several passes of the agent release nothing.
async fn keeps(stage: &Stage, at: usize, held: usize) -> Result<()> {
    agent::passes(&stage.at(at).machine, PASSES).await?;
    let now = stage.held().await?.len();
    ensure!(
        now == held,
        "an agent that cannot see the namespaces released {} addresses",
        held - now
    );
    Ok(())
}

pub(super) async fn drained_node(stage: &mut Stage) -> Result<()> {
    const PODS: usize = 12;
    let at = scripts::swallowing_node(stage, "10.76.0.0/24").await?;
    let ids = stage.run(at, &Pod::numbered("pod", PODS)).await?;
    let daemon = stage.run(at, &[Pod::new("of-a-daemon-set")]).await?;
    stage.check_count(PODS + 1).await?;
    stage.remove(at, &ids).await?;
    // Otherwise the agent would ignore the youngest at first, and release the others in small numbers.
    sleep(agent::MIN_AGE).await;
    let begin = Instant::now();
    stage.start_agent(at, Visible::All).await?;
    agent::passes(&stage.at(at).machine, 2).await?;
    let held = stage.held().await?.len();
    ensure!(begin.elapsed() < agent::GUARD_TIME, "the machine is too slow for this test");
    ensure!(held == PODS + 1, "{held} are left: some were released at once");
    stage.until_held(1, SOON).await?;
    let took = begin.elapsed();
    ensure!(took >= agent::GUARD_TIME, "all were released after {took:?}");
    stage.check_count(1).await?;
    stage.remove(at, &daemon).await?;
    stage.until_held(0, SOON).await?;
    let took = took.as_secs_f64();
    stage.exercised(format!("{PODS} of {} addresses released, after {took:.1} s", PODS + 1));
    Ok(())
}

pub(super) async fn agent_killed(stage: &mut Stage) -> Result<()> {
    const PODS: usize = 12;
    let network = Network::bridge("pods", &["10.73.0.0/24"]).ipam_key("delTimeoutMs", json!(1_000));
    let at = stage.node("node-1", &[network]).await?;
    stage.start_agent(at, Visible::All).await?;
    let ids = stage.run(at, &Pod::numbered("pod", PODS)).await?;
    stage.check_count(PODS).await?;
    stage.cluster.for_all(Cluster::kill)?;
    stage.remove(at, &ids).await?;
    let all = stage.at(at).spooled()?.len();
    ensure!(all >= PODS, "only {all} releases are spooled");
    stage.cluster.for_all(Cluster::restart)?;
    // Pause the replicas after the first delivery, so that the next one is in flight when the agent is killed.
    let begin = Instant::now();
    while stage.at(at).spooled()?.len() == all {
        ensure!(begin.elapsed() < SOON, "the agent delivers nothing");
        sleep(Duration::from_millis(1)).await;
    }
    stage.cluster.for_all(|cluster, i| cluster.pause(i))?;
    stage.kill_agent(at).await?;
    let left = stage.at(at).spooled()?.len();
    ensure!(0 < left && left < all, "{left} of {all} releases were left when the agent was killed");
    stage.cluster.for_all(|cluster, i| cluster.resume(i))?;
    stage.cluster.ready().await?;
    stage.start_agent(at, Visible::All).await?;
    until("an empty spool", SOON, async || {
        let left = stage.at(at).spooled()?;
        ensure!(left.is_empty(), "it holds {left:?}");
        anyhow::Ok(())
    })
    .await?;
    stage.until_held(0, SOON).await?;
    stage.exercised(format!("killed with {left} of {all} releases to deliver"));
    Ok(())
}
