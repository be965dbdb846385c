//! A node: a folder with node file and state, a machine id, an agent, and a container runtime that the agent and the
//! pods share.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use quorate_client::Endpoint;
use quorate_testbed::cri::Runtime;
use quorate_testbed::plugin;
use quorate_testbed::plugin::CLUSTER;
use quorate_testbed::process::{Process, Signal};
use serde_json::{Value, json};
use tokio::sync::Mutex;

use super::netns::Netns;
use super::scale::Scale;
use crate::checker::deployment::POOL;

/// Time limit for an agent's start. Many agents start at the same time.
const START_TIMEOUT: Duration = Duration::from_secs(120);
/// Pause between two checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// About the time of a call of the plugin while many run.
const USUAL_CALL: Duration = Duration::from_millis(50);
/// Longer than the plugin waits for the agent's answer.
const LONGEST_FREEZE: Duration = Duration::from_millis(1_500);
/// Intervals of the agents. They are much shorter than usual, so that an agent finds leaked addresses within a minute.
/// `--min-age` must be longer than any ADD in a run.
const INTERVALS: [(&str, &str); 6] = [
    ("--refresh-interval", "5s"),
    ("--deliver-interval", "3s"),
    ("--reconcile-interval", "3s"),
    ("--listings-apart", "500ms"),
    ("--min-age", "15s"),
    ("--guard-time", "12s"),
];

/// A node with a running agent.
pub(super) struct Node {
    /// Name in the node file.
    pub(super) name: String,
    /// Number of the node; selects its host.
    pub(super) number: usize,
    /// Container runtime.
    pub(super) runtime: Runtime,
    /// Network configuration for the plugin.
    pub(super) network: Value,
    namespaces: PathBuf,
    file: PathBuf,
    agent: Mutex<Process>,
    /// Permanent pod of another network, as every node has one. It shows the agent that network namespaces are
    /// visible.
    _system: Netns,
}

/// Settings that all nodes share.
pub(super) struct Shared<'a> {
    /// Folder for the nodes. Needs a short path, because it contains sockets.
    pub(super) folder: &'a Path,
    /// Folder into which the agents install the plugin. All nodes are on one machine and share it.
    pub(super) plugins: &'a Path,
    /// The plugin's binary.
    pub(super) plugin: &'a Path,
    /// Addresses of the replicas.
    pub(super) endpoints: &'a [Endpoint],
    /// Time limits.
    pub(super) scale: &'a Scale,
}

impl Node {
    /// Starts the agent of a node whose node file exists. `agent` is the command that starts it on the node's host,
    /// with its identity.
    pub(super) async fn start(
        name: String,
        number: usize,
        made: &plugin::Node,
        mut agent: Command,
        shared: &Shared<'_>,
    ) -> Result<Node> {
        let folder = shared.folder.join(number.to_string());
        let namespaces = folder.join("netns");
        std::fs::create_dir_all(&namespaces)?;
        let runtime = Runtime::serve(folder.join("cri.sock"))?;
        let system = Netns::create(namespaces.join("system")).await?;
        runtime.add("system", system.path());

        let file = made.node_file();
        let home = file.parent().context("the node file has no folder")?;
        agent.args(["run", "--cluster", CLUSTER, "--node-name", &name]);
        agent.args(["--http-listen", "127.0.0.1:0"]);
        agent.args(INTERVALS.iter().flat_map(|(flag, value)| [flag, value]));
        agent.arg("--runtime-socket").arg(runtime.socket());
        agent.arg("--cni-bin-dir").arg(shared.plugins).arg("--plugin").arg(shared.plugin);
        agent.arg("--node-file").arg(&file).arg("--state-dir").arg(made.state());
        for endpoint in shared.endpoints {
            agent.args(["--endpoint", &endpoint.to_string()]);
        }
        let network = json!({
            "cniVersion": "1.0.0", "name": POOL, "type": "macvlan",
            "ipam": {
                "type": "quorate", "pools": [POOL], "nodeFile": file,
                "addTimeoutMs": shared.scale.add.as_millis(),
                "delTimeoutMs": shared.scale.del.as_millis(),
            },
        });
        let agent = Mutex::new(Process::start(agent, &home.join("agent.log"))?);
        Ok(Node { name, number, runtime, network, namespaces, file, agent, _system: system })
    }

    /// Waits until the agent has written the cluster's incarnation to the node file.
    pub(super) async fn ready(&mut self) -> Result<()> {
        let start = Instant::now();
        loop {
            let ended = self.agent.get_mut().exit_status()?;
            if ended.is_none() && self.is_pinned()? {
                return Ok(());
            }
            if ended.is_some() || start.elapsed() > START_TIMEOUT {
                bail!(
                    "the agent of {} is not ready: {ended:?} {}",
                    self.name,
                    self.agent.get_mut().tail(20)
                );
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    fn is_pinned(&self) -> Result<bool> {
        let file: Value = serde_json::from_slice(&std::fs::read(&self.file)?)?;
        Ok(file["incarnation"].as_str().is_some_and(|id| !id.is_empty()))
    }

    /// Kills the agent and starts it again, or freezes it for a while. That begins at some time within a usual call.
    pub(super) async fn interrupt_agent(&self) -> Result<()> {
        tokio::time::sleep(rand::random_range(Duration::ZERO..USUAL_CALL)).await;
        let Ok(mut agent) = self.agent.try_lock() else { return Ok(()) };
        if rand::random() {
            agent.kill()?;
            return agent.restart();
        }
        agent.signal(Signal::STOP)?;
        tokio::time::sleep(rand::random_range(Duration::ZERO..LONGEST_FREEZE)).await;
        agent.signal(Signal::CONT)
    }

    /// Creates a network namespace for a sandbox.
    pub(super) async fn namespace(&self, sandbox: &str) -> Result<Netns> {
        Netns::create(self.namespaces.join(sandbox)).await
    }
}
