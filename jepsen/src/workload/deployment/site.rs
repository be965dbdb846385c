//! The nodes of a run, and waves of pods on them.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use futures::future::try_join_all;
use serde_json::Value;
use tokio::sync::Semaphore;

use super::call::{Caller, Run};
use super::kubelet::{self, Pod, Sandbox};
use super::netns::Netns;
use super::node::{Node, Shared};
use super::scale::Scale;
use crate::lab::world::Stage;
use crate::workload::Setting;

/// Pods that do not run after this time are given up, so that every run ends.
const CREATE_TIMEOUT: Duration = Duration::from_secs(900);
/// How long the running pods of a wave wait for a listing.
const LISTING_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause between two checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Nodes with running agents. Everything is stopped and removed when dropped.
pub struct Site {
    // Must be dropped before the folder, which contains mounts of the nodes.
    nodes: Vec<Node>,
    pub(super) caller: Caller,
    scale: Scale,
    plugin: PathBuf,
    runs: AtomicU32,
    listings: AtomicU64,
    _folder: tempfile::TempDir,
    stage: Arc<Stage>,
}

impl Site {
    /// Creates the nodes, and waits until all agents have found the cluster.
    ///
    /// # Errors
    /// Network namespaces cannot be created (this needs root), or an agent does not start.
    pub async fn create(scale: Scale, setting: &Setting) -> Result<Site> {
        let stage = setting.stage.clone();
        let folder = tempfile::Builder::new().prefix("quorate-nodes-").tempdir()?;
        let plugins = folder.path().join("bin");
        std::fs::create_dir(&plugins)?;
        let plugin = plugins.join("quorate");
        // Otherwise all agents would install it at the same time.
        std::fs::copy(stage.binaries.plugin(), &plugin).context("cannot copy the plugin")?;
        let shared = Shared {
            folder: folder.path(),
            plugins: &plugins,
            plugin: &stage.binaries.plugin(),
            endpoints: &stage.endpoints,
            scale: &scale,
        };
        let mut nodes = Vec::new();
        for number in 0..scale.nodes {
            let name = format!("node-{number}");
            let (made, identity) = stage.node(&name)?;
            let mut agent = stage.host_of_node(number).command(&stage.binaries.unconfined_agent());
            agent.envs(quorate_testbed::agent::variables(made.folder())?).envs(identity);
            nodes.push(Node::start(name, number, &made, agent, &shared).await?);
        }
        for node in &mut nodes {
            node.ready().await?;
        }
        let permits = Semaphore::new(scale.processes);
        Ok(Site {
            nodes,
            caller: Caller { recorder: setting.recorder.clone(), permits },
            scale,
            plugin,
            runs: AtomicU32::new(0),
            listings: AtomicU64::new(0),
            _folder: folder,
            stage,
        })
    }

    /// Creates and deletes waves of pods: as many as the scale says or, if it does not limit them, until `stop` is set.
    ///
    /// # Errors
    /// The test itself failed. A failure of the plugin is not an error.
    pub async fn waves(&self, stop: &AtomicBool) -> Result<()> {
        for wave in 0..self.scale.waves.unwrap_or(u64::MAX) {
            // If the number of waves is fixed, all of them are completed.
            let stopped = || self.scale.waves.is_none() && stop.load(Ordering::Relaxed);
            if stopped() {
                break;
            }
            self.wave(wave, stopped).await?;
        }
        Ok(())
    }

    async fn wave(&self, wave: u64, stopped: impl Fn() -> bool) -> Result<()> {
        let names: Vec<String> =
            (0..self.scale.pods).map(|pod| format!("w{wave}-p{pod:04}")).collect();
        let start = Instant::now();
        let given_up = || stopped() || start.elapsed() > CREATE_TIMEOUT;
        let created = names.iter().enumerate().map(|(number, name)| {
            let node = &self.nodes[number % self.nodes.len()];
            let (swallows, add_timeout) =
                (self.scale.swallows(number), self.scale.add_timeout(number));
            kubelet::create(self, Pod { node, name, swallows, add_timeout }, &given_up)
        });
        let running = try_join_all(created).await?;
        self.wait_for_listing().await;
        let running = running.into_iter().flatten();
        try_join_all(running.map(|pod| kubelet::delete(self, pod))).await?;
        Ok(())
    }

    /// Waits for a listing that starts after now, up to a time limit.
    async fn wait_for_listing(&self) {
        // The next listing to finish may have started before.
        let target = self.listings.load(Ordering::Relaxed) + 2;
        let start = Instant::now();
        while self.listings.load(Ordering::Relaxed) < target && start.elapsed() < LISTING_TIMEOUT {
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    /// Notes that a listing has succeeded.
    pub fn listing_done(&self) {
        self.listings.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns an unused process number for the history.
    pub fn process(&self) -> u32 {
        super::process(self.runs.fetch_add(1, Ordering::Relaxed))
    }

    /// Creates a network namespace for a sandbox. This is as expensive as a plugin call, and therefore waits for a
    /// turn.
    pub(super) async fn namespace(&self, sandbox: &Sandbox<'_>) -> Result<Netns> {
        let _turn = self.caller.turn().await?;
        sandbox.pod.node.namespace(&sandbox.id).await
    }

    /// Parameters of a plugin call without a network namespace.
    pub(super) fn run<'a>(
        &self,
        verb: &'static str,
        sandbox: &'a Sandbox<'a>,
        config: &'a Value,
    ) -> Run<'a> {
        let budget = if verb == "ADD" { self.scale.add } else { self.scale.del };
        let mut program = self.stage.host_of_node(sandbox.pod.node.number).command(&self.plugin);
        program.envs(self.stage.binaries.environment());
        Run { program, verb, sandbox, config, netns: "", budget }
    }
}
