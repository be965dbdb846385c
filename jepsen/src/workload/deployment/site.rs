//! The nodes of a run, and waves of pods on them.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use serde_json::Value;
use tokio::sync::Semaphore;

use super::call::{Caller, Run};
use super::netns::Netns;
use super::node::{Node, Shared};
use super::sandbox::Sandbox;
use super::scale::Scale;
use crate::client::STRIDE;
use crate::lab::world::Stage;
use crate::workload::definition::Setting;

/// Number of the clients that create the pool and list the addresses.
pub(super) const CLIENTS: u32 = 3;

/// How long the running pods of a wave wait for a listing.
const LISTING_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause between two checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Nodes with running agents. Everything is stopped and removed when dropped.
pub struct Site {
    // Must be dropped before the folder, which contains mounts of the nodes.
    pub(super) nodes: Vec<Node>,
    pub(super) caller: Caller,
    pub(super) scale: Scale,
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

    /// Waits for a listing that starts after now, up to a time limit.
    pub(super) async fn wait_for_listing(&self) {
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
        process(self.runs.fetch_add(1, Ordering::Relaxed))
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

/// Process number of the `n`th plugin call.
pub(super) fn process(n: u32) -> u32 {
    let row = STRIDE - CLIENTS;
    (n / row) * STRIDE + CLIENTS + n % row
}
