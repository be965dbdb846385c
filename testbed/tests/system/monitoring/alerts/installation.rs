//! A healthy installation to break: replicas with TLS, and a node with its agent and one running pod.

use std::path::PathBuf;

use anyhow::{Result, ensure};
use quorate_client::Endpoint;
use quorate_testbed::certificates::Authority;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::plugin::{CLUSTER, Call, Node, Outcome, Plugin};
use quorate_testbed::process::Process;
use quorate_testbed::wait::until;
use quorate_testbed::worker::Namespace;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::recording::{Recording, Scrape};

/// The name of the node.
pub(crate) const NODE: &str = "worker";
/// Its machine id.
const MACHINE: &str = "0123456789abcdef0123456789abcdef";
/// The addresses in [`RANGE`].
pub(crate) const CAPACITY: usize = 14;
const RANGE: &str = "10.9.0.0/28";

/// Limits how many installations a process runs at once: however many cores there are, they share one disk.
static TURNS: Semaphore = Semaphore::const_new(3);

/// The processes, and what was scraped from them.
pub(crate) struct Installation {
    pub(crate) agent: Option<Process>,
    pub(crate) node: Node,
    pub(crate) cluster: Cluster,
    pub(crate) recording: Recording,
    /// Makes the agent enrol at its next start.
    pub(crate) token_flag: Option<String>,
    plugin: Plugin,
    namespace: Namespace,
    _turn: SemaphorePermit<'static>,
}

impl Installation {
    /// Starts it, and records its healthy state.
    pub(crate) async fn start(replicas: usize) -> Result<Installation> {
        let _turn = TURNS.acquire().await?;
        let config = Config { replicas, tls: true, expects_backups: false, ..Config::default() };
        let cluster = Cluster::start(config).await?;
        let node = cluster.node(NODE)?;
        let plugin = node.plugin(cluster.binaries().plugin(), "blue", RANGE)?;
        let (recording, namespace) = (Recording::default(), Namespace::create()?);
        let mut quorate = Installation {
            agent: None,
            token_flag: None,
            node,
            cluster,
            recording,
            plugin,
            namespace,
            _turn,
        };
        std::fs::write(quorate.file("machine-id"), MACHINE)?;
        std::fs::remove_file(quorate.node.node_file())?;
        quorate.start_agent(NODE, &quorate.cluster.endpoints())?;
        quorate.record(1, |now| now.sum("node_ready") == 1.0).await?;
        quorate.call("ADD", 0)?.succeeded()?;
        quorate.record(5, |now| now.sum("node_kept") == 1.0).await?;
        quorate.recording.healthy_so_far();
        Ok(quorate)
    }

    /// Ends the processes.
    pub(crate) fn stop(self) -> Recording {
        self.recording
    }

    /// A path in the cluster's folder.
    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.cluster.folder().join(name)
    }

    /// Starts the agent, in place of one that runs. It reconciles, but has no runtime and so releases nothing.
    pub(crate) fn start_agent(&mut self, name: &str, endpoints: &[Endpoint]) -> Result<()> {
        self.agent = None;
        let mut agent = self.cluster.binaries().agent(self.node.folder())?;
        agent.args(["run", "--cluster", CLUSTER, "--node-name", name, "--http-listen=127.0.0.1:0"]);
        agent.arg(format!("--replicas={}", self.cluster.size()));
        agent.args(["--add-timeout-ms=30000", "--del-timeout-ms=1000"]);
        agent.args(endpoints.iter().map(|endpoint| format!("--endpoint={endpoint}")));
        agent.args(self.cluster.authority()?.files("node").arguments()).args(&self.token_flag);
        for task in ["status", "refresh", "deliver", "reconcile"] {
            agent.arg(format!("--{task}-interval=250ms"));
        }
        agent.arg("--cni-bin-dir").arg(self.file("bin"));
        agent.arg("--machine-id-file").arg(self.file("machine-id"));
        self.agent = Some(Process::start(agent, &self.file("agent.log"))?);
        Ok(())
    }

    /// Runs the plugin for the pod with that number.
    pub(crate) fn call(&self, verb: &str, pod: usize) -> Result<Outcome> {
        self.call_with(verb, pod, "")
    }

    /// The same with `CNI_ARGS`.
    pub(crate) fn call_with(&self, verb: &str, pod: usize, args: &str) -> Result<Outcome> {
        let (netns, container) = (self.namespace.path(), format!("pod-{pod}"));
        self.plugin.run(Call { netns: &netns, args, ..Call::new(verb, &container) })
    }

    /// The plugin of a second node, whose certificate is from another authority.
    pub(crate) fn foreign_plugin(&self) -> Result<Plugin> {
        let (cluster, folder) = (&self.cluster, self.cluster.folder());
        let other = Authority::new();
        let files = other.issue_named("quorate://node/*")?;
        let node = Node::create_with(folder, "foreign", &cluster.endpoints(), Some(&files))?;
        node.plugin(cluster.binaries().plugin(), "blue", RANGE)
    }

    /// Waits for a scrape that shows something, and lets it stand for some minutes. A scrape from the middle of an
    /// election does not count, because minutes of that would be another fault.
    pub(crate) async fn record(
        &mut self,
        minutes: usize,
        shows: impl Fn(&Scrape) -> bool,
    ) -> Result<()> {
        let running = self.cluster.running().len();
        let majority = 2 * running > self.cluster.size();
        let scrape = until("the replicas' metrics", PATIENCE, async || {
            let now = Scrape::of(&self.cluster).await?;
            let leaders = now.sum("raft_is_leader");
            ensure!(leaders == f64::from(majority), "{leaders} replicas lead");
            if majority {
                let answering = now.sum("raft_member_answers");
                ensure!(answering == running as f64, "{answering} members answer");
                let reported = now.sum("node_reported") > 0.0;
                ensure!(reported || self.agent.is_none(), "the agent has not reported");
            }
            ensure!(shows(&now), "they do not show what the test expects");
            Ok(now)
        })
        .await;
        let log = || self.agent.as_ref().map(|agent| agent.tail(10)).unwrap_or_default();
        self.recording.hold(scrape.map_err(|error| error.context(log()))?, minutes);
        Ok(())
    }

    /// Records a quarter of an hour under this leader, and four minutes under another. That is enough for the first one's
    /// series to end, but too short for an alert that has to start again.
    pub(crate) async fn record_two_leaders(
        &mut self,
        shows: impl Fn(&Scrape) -> bool,
    ) -> Result<()> {
        self.record(15, &shows).await?;
        self.change_leader().await?;
        self.record(4, &shows).await
    }

    /// Moves the leadership to the next replica.
    pub(crate) async fn change_leader(&self) -> Result<()> {
        self.cluster.make_leader((self.cluster.leader().await? + 1) % self.cluster.size()).await
    }
}
