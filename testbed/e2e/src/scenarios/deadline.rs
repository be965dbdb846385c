//! A runtime whose deadline is shorter than that of the plugin.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tonic::Code;

use crate::runtime::calls;
use crate::runtime::network::Network;
use crate::runtime::pod::Pod;
use crate::stage::Stage;

/// The deadline of the runtime, which is shorter than the plugin's budget of 10 s.
const DEADLINE: Duration = Duration::from_secs(2);
const SOON: Duration = Duration::from_secs(20);

pub(super) async fn short_deadline(stage: &mut Stage) -> Result<()> {
    let at = stage.node("node-1", &[Network::bridge("pods", &["10.66.0.0/24"])]).await?;
    let leader = stage.cluster.leader().await?;
    let followers: Vec<usize> = (0..stage.cluster.size()).filter(|i| *i != leader).collect();
    // The leader accepts the request, and can commit it only when the others run again.
    for follower in &followers {
        stage.cluster.pause(*follower)?;
    }
    let pod = Pod::new("pod");
    let cri = stage.at(at).cri()?;
    let (config, begin) = (pod.config(), Instant::now());
    let tried = tokio::spawn(async move { cri.run_config(config, DEADLINE).await });
    let machine = &stage.at(at).machine;
    calls::until_running(machine, "ADD", 1).await?;
    let event = tried.await?.err().context("it succeeded without a majority")?;
    ensure!(begin.elapsed() < 2 * DEADLINE && event.code() != Code::Unavailable, "{event:?}");
    let at_deadline = calls::in_flight(machine)?;
    ensure!(at_deadline.iter().any(|verb| verb == "ADD"), "the ADD has ended: {at_deadline:?}");
    calls::until_running(machine, "DEL", 1).await?;
    let during_del = calls::in_flight(machine)?;
    for follower in &followers {
        stage.cluster.resume(*follower)?;
    }
    calls::until_ended(machine).await?;
    stage.cluster.ready().await?;
    stage.until_held(0, SOON).await?;
    stage.at(at).cri()?.remove_all().await?;
    let ids = stage.run(at, &[pod.again()]).await?;
    stage.check_count(1).await?;
    stage.remove(at, &ids).await?;
    stage.exercised(format!(
        "running at the deadline: {at_deadline:?}; when the majority was back: {during_del:?}"
    ));
    Ok(())
}
