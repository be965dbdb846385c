//! The agent as the manifests deploy it.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_cri::v1::PodSandboxConfig;
use quorate_testbed::requests;
use quorate_testbed::wait::until;
use serde_json::json;

use super::scripts;
use crate::runtime::agent;
use crate::runtime::daemonset::DaemonSet;
use crate::runtime::machine::NODE_FILE;
use crate::runtime::network::Network;
use crate::runtime::pod::{DEADLINE, Pod};
use crate::stage::Stage;

const SOON: Duration = Duration::from_secs(30);

pub(super) async fn deployed_agent(stage: &mut Stage) -> Result<()> {
    let at = scripts::swallowing_node(stage, "10.78.0.0/24").await?;
    // The agent has to install the plugin.
    std::fs::remove_file(stage.at(at).machine.bin().join("quorate"))?;
    let set = Deployed::create(stage, at).await?;
    let first = set.start(stage, 0).await?;
    let mut ids = stage.run(at, &Pod::numbered("pod", 4)).await?;
    stage.check_count(4).await?;
    agent::passes(&stage.at(at).machine, 2).await?;
    stage.remove(at, &ids.split_off(2)).await?;
    stage.until_held(2, SOON).await?;
    stage.check_count(2).await?;

    // An upgrade of the agent: the old one exits, and leaves the plugin and the node file in place.
    stage.at(at).cri()?.remove_container(&first).await?;
    let machine = &stage.at(at).machine;
    for file in [machine.outside(NODE_FILE)?, machine.bin().join("quorate")] {
        ensure!(file.is_file(), "{} is gone with the agent", file.display());
    }
    ids.extend(stage.run(at, &[Pod::new("meanwhile")]).await?);
    let second = set.start(stage, 1).await?;
    ids.extend(stage.run(at, &[Pod::new("after")]).await?);
    agent::passes(&stage.at(at).machine, 2).await?;
    stage.check_count(4).await?;
    stage.remove(at, &ids).await?;
    stage.until_held(0, SOON).await?;
    stage.at(at).cri()?.remove_container(&second).await?;
    stage.at(at).cri()?.remove(&set.sandbox).await?;
    let swallowed = scripts::swallowed(&stage.at(at).machine)?;
    stage.exercised(format!(
        "an agent in a pod installed the plugin; two agents made up for {swallowed} swallowed DELs"
    ));
    Ok(())
}

pub(super) async fn cached_results(stage: &mut Stage) -> Result<()> {
    let cidr = "10.79.0.0/24";
    let network = Network::bridge("pods", &[]).ipam_key("type", json!("host-local"));
    let at = stage.node("node-1", &[network.ipam_key("subnet", json!(cidr))]).await?;
    let mut ids = stage.run(at, &["a", "b", "c"].map(Pod::new)).await?;
    let set = Deployed::create(stage, at).await?;
    let container = set.start(stage, 0).await?;
    stage.cluster.client().set_handover(requests::handover(cidr, &[]), SOON).await?;
    while !ids.is_empty() {
        stage.until_held(ids.len(), SOON).await?;
        stage.check_count(ids.len()).await?;
        stage.remove(at, &ids.split_off(ids.len() - 1)).await?;
    }
    stage.until_held(0, SOON).await?;
    stage.at(at).cri()?.remove_container(&container).await?;
    stage.at(at).cri()?.remove(&set.sandbox).await?;
    stage.exercised("3 pods had their ADD and DEL with host-local");
    Ok(())
}

/// The agent's pod on a node.
struct Deployed {
    set: DaemonSet,
    config: PodSandboxConfig,
    sandbox: String,
    at: usize,
    binaries: PathBuf,
}

impl Deployed {
    async fn create(stage: &mut Stage, at: usize) -> Result<Deployed> {
        let set = DaemonSet::read()?;
        let config = set.sandbox(&stage.at(at).machine, &Pod::new("quorate-agent"))?;
        let cri = stage.at(at).cri()?;
        let sandbox = cri.run_config(config.clone(), DEADLINE).await.context("the agent's pod")?;
        // Copied, since the node does not see the folder in which they were built.
        let binaries = stage.cluster.folder().join("image");
        std::fs::create_dir_all(&binaries)?;
        for (from, name) in [
            (stage.cluster.binaries().unconfined_agent(), "quorate-agent"),
            (stage.cluster.binaries().plugin(), "quorate"),
        ] {
            std::fs::copy(from, binaries.join(name))?;
        }
        Ok(Deployed { set, config, sandbox, at, binaries })
    }

    /// Starts the agent's container, and returns its id once the node is ready.
    async fn start(&self, stage: &Stage, attempt: u32) -> Result<String> {
        let machine = &stage.at(self.at).machine;
        let certificate = stage.cluster.files(&format!("quorate://node/{}", machine.name()))?;
        let endpoints = stage.cluster.endpoints();
        let config =
            self.set.container_on(machine, &self.binaries, &endpoints, &certificate, attempt)?;
        let cri = stage.at(self.at).cri()?;
        let started = cri.start_container(&self.sandbox, &self.config, config).await;
        let id = started.context("the agent's container")?;
        until("the agent to be ready", SOON, async || agent::ready(machine)).await?;
        Ok(id)
    }
}
