//! What the tasks of the workload share: the nodes, the objects of Kubernetes, and the history.

use std::net::IpAddr;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use anyhow::Result;
use parking_lot::Mutex;
use quorate_testbed::kubernetes::api::{Api, Kind};
use quorate_testbed::kubernetes::kubectl::Kubectl;
use quorate_testbed::kubernetes::whereabouts::Dropped;
use rand::RngExt;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::networks::{BLUE, GREEN, Network};
use super::node::Node;
use crate::history::record::Recorder;
use crate::lab::world::Stage;
use crate::stop::wait_until;
use crate::workload::definition::Setting;

pub(super) use crate::workload::task::Task;

const NODES: usize = 3;

/// The Kubernetes cluster. `api` is locked before the other fields.
pub(super) struct Site {
    // Dropped first, since the agents write into the other folders.
    pub(super) nodes: Vec<Node>,
    pub(super) api: Arc<Mutex<Api>>,
    pub(super) kubectl: Kubectl,
    pub(super) dropped: Mutex<Dropped>,
    /// The address and key of the last pod that has ended without a DEL.
    pub(super) leaked: Mutex<Option<(IpAddr, String)>>,
    /// Set when the run's time is over.
    pub(super) stop: Arc<AtomicBool>,
    /// Set when the last move has ended after that. The other tasks go on until then.
    pub(super) done: AtomicBool,
    /// Whether new pods may use the last node. Until then, nothing tells an operator that it has addresses.
    all_nodes: AtomicBool,
    tasks: AtomicU32,
    serial: AtomicU32,
    seed: u64,
    recorder: Recorder,
    pub(super) folder: tempfile::TempDir,
    pub(super) stage: Arc<Stage>,
}

/// The configuration of a network.
pub(super) fn config(network: Network, plugin: &str) -> Value {
    json!({
        "cniVersion": "1.0.0", "name": network.name, "type": "macvlan",
        "ipam": {"type": plugin, "range": network.range},
    })
}

impl Site {
    /// Starts the agents, and waits until the cluster has a status of each.
    pub(super) async fn create(setting: &Setting) -> Result<Site> {
        // Sockets need a short path.
        let folder = tempfile::Builder::new().prefix("quorate-nodes-").tempdir()?;
        let start = |number| Node::start(&setting.stage, folder.path(), number);
        let nodes = (0..NODES).map(start).collect::<Result<Vec<_>>>()?;
        for node in &nodes {
            node.ready(&setting.stage).await?;
        }
        let mut api = Api::default();
        for network in [BLUE, GREEN] {
            let spec = json!({"spec": {"config": config(network, "whereabouts").to_string()}});
            api.create(Kind::Definition, &network.key(), &spec)?;
        }
        let api = Arc::new(Mutex::new(api));
        Ok(Site {
            nodes,
            kubectl: Kubectl::serve(api.clone()).await?,
            api,
            dropped: Mutex::default(),
            leaked: Mutex::default(),
            stop: setting.stop.clone(),
            done: AtomicBool::new(false),
            all_nodes: AtomicBool::new(false),
            tasks: AtomicU32::new(0),
            serial: AtomicU32::new(0),
            seed: setting.plan.seed,
            recorder: setting.recorder.clone(),
            folder,
            stage: setting.stage.clone(),
        })
    }

    pub(super) fn task(&self) -> Task {
        Task::new(&self.recorder, self.seed, self.tasks.fetch_add(1, Ordering::Relaxed))
    }

    /// A number that no other pod has.
    pub(super) fn serial(&self) -> u32 {
        self.serial.fetch_add(1, Ordering::Relaxed)
    }

    pub(super) fn last_node(&self) -> &Node {
        &self.nodes[NODES - 1]
    }

    /// Chooses a node for a new pod.
    pub(super) fn schedule(&self, task: &mut Task) -> &Node {
        let count = if self.all_nodes.load(Ordering::Relaxed) { NODES } else { NODES - 1 };
        &self.nodes[task.rng.random_range(0..count)]
    }

    pub(super) fn is_done(&self) -> bool {
        self.done.load(Ordering::Relaxed)
    }

    /// Waits for a random number of milliseconds. False if the tasks have to end.
    pub(super) async fn pause(&self, task: &mut Task, ms: Range<u64>) -> bool {
        self.wait(Duration::from_millis(task.rng.random_range(ms))).await
    }

    /// Waits for a time. False if the tasks have to end.
    pub(super) async fn wait(&self, time: Duration) -> bool {
        wait_until(Instant::now() + time, &self.done).await
    }

    /// Resumes the agent of the last node after `first`, and then pauses it from time to time.
    pub(super) async fn silence_last_node(&self, first: Duration) -> Result<()> {
        let mut task = self.task();
        self.wait(first).await;
        self.all_nodes.store(true, Ordering::Relaxed);
        self.last_node().resume()?;
        while self.pause(&mut task, 5_000..10_000).await {
            self.last_node().pause()?;
            self.pause(&mut task, 1_000..4_000).await;
            self.last_node().resume()?;
        }
        Ok(())
    }
}
