//! A chained plugin that fails after `quorate` has assigned an address.

use anyhow::{Context, Result, ensure};
use serde_json::json;

use super::scripts;
use crate::runtime::network::Network;
use crate::runtime::pod::Pod;
use crate::stage::Stage;

const TRIES: usize = 50;

pub(super) async fn chained_failure(stage: &mut Stage) -> Result<()> {
    // It fails ADD and DEL. In a DEL it comes first, so `quorate` is never called to release the address. The runtime
    // keeps the failed sandboxes with their namespaces.
    let network = Network::bridge("pods", &["10.67.0.0/24"]).with(json!({"type": "broken"}));
    let at = stage.node("node-1", &[network]).await?;
    let machine = &stage.at(at).machine;
    scripts::broken(machine)?;
    let mut pod = Pod::new("pod");
    for tries in 1..=TRIES {
        let event = stage.try_run(at, &pod).await?.err().context("the broken plugin succeeded")?;
        ensure!(event.message().contains("broken on purpose"), "another error: {event:?}");
        let held = stage.held().await?.len();
        ensure!(held == 1, "{held} addresses are allocated after {tries} attempts");
        pod = pod.again();
    }
    let old = stage.at(at).cri()?.sandboxes().await?;
    scripts::repair(&stage.at(at).machine)?;
    let ids = stage.run(at, &[pod]).await?;
    stage.check_count(1).await?;
    // Late DELs of the failed sandboxes must not release the address of the new one.
    let old: Vec<String> = old.into_iter().map(|sandbox| sandbox.id).collect();
    stage.remove(at, &old).await?;
    stage.check_count(1).await?;
    stage.remove(at, &ids).await?;
    let late = old.len();
    stage.exercised(format!(
        "{TRIES} failed sandboxes, never more than one address, {late} late DELs"
    ));
    Ok(())
}
