//! Thousands of nodes in this process, with the code of the agent and the plugin.
//!
//! Each has its own files, enrols with a service account token, and calls the replicas at the default intervals. It has
//! no container runtime. All nodes call from one address, as behind NAT.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use clap::Parser as _;
use quorate_agent::agent::Agent;
use quorate_agent::health::Part;
use quorate_agent::reconcile::Reconciler;
use quorate_agent::settings::{Cli, Command, Run};
use quorate_agent::{reconcile_loop, relay, run};
use quorate_netconf::cni::{Env, Verb};
use quorate_netconf::config::Network;
use quorate_shim::clock::Instant;
use quorate_shim::node::NodeFile;
use quorate_shim::{kernel, verbs};
use quorate_testbed::cluster::{Cluster, PATIENCE};
use quorate_testbed::kubernetes::tokens::TokenSigner;
use quorate_testbed::plugin::{CLUSTER, Call, Plugin};
use serde_json::{Value, json};
use tokio::sync::{Mutex, MutexGuard, watch};
use tokio::task::yield_now;
use tokio::time::sleep;

/// The nodes' files are in memory: real nodes do not share the replicas' disk.
const MEMORY: &str = "/dev/shm";
/// An agent that has waited this long begins something new: no wait within a call is longer.
const PAUSE: Duration = Duration::from_millis(2_500);
/// The agents' thread has time for another beginning if all its waiting work takes less than this.
const CALM: Duration = Duration::from_micros(100);

/// The running nodes. Dropping them stops their agents and removes their files.
pub(super) struct Nodes {
    pub(super) all: Vec<Node>,
    /// Held by the agent that begins next.
    turn: Arc<Mutex<()>>,
    stop: watch::Sender<bool>,
    agents: Option<JoinHandle<()>>,
    _folder: tempfile::TempDir,
}

pub(super) struct Node {
    pub(super) name: String,
    agent: Arc<Agent>,
}

impl Nodes {
    /// Lets the plugins call through their agents from now on.
    pub(super) fn with_relays(self) -> Nodes {
        for Node { agent, .. } in &self.all {
            tokio::spawn(relay::run(agent.clone(), self.stop.subscribe()));
        }
        self
    }

    /// Starts the agents one after the other, evenly `over` that time.
    pub(super) async fn start(cluster: &Cluster, count: usize, over: Duration) -> Result<Nodes> {
        let folder = tempfile::Builder::new().prefix("quorate-fleet-").tempdir_in(MEMORY)?;
        let signer = TokenSigner::default();
        cluster.client().register_cluster(signer.registration(CLUSTER), PATIENCE).await?;
        let (mut all, mut waiting) = (Vec::new(), Vec::new());
        for name in
            (0..count).map(|number| format!("worker-{number:04}.rack-{}.example.org", number / 40))
        {
            let settings =
                set_up(cluster, &folder.path().join(&name), &name, &signer.token(&name))?;
            let agent = Arc::new(Agent::new(&settings));
            agent.health.note(Part::Plugin, Ok("in this process".to_owned()));
            waiting.push((agent.clone(), settings));
            all.push(Node { name, agent });
        }
        let (stop, stopped) = watch::channel(false);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let turn = Arc::<Mutex<()>>::default();
        let running = run_agents(waiting, over, turn.clone(), stopped);
        let agents = std::thread::Builder::new().name("agents".to_owned()).spawn(move || {
            tokio::task::LocalSet::new().block_on(&runtime, running);
        })?;
        Ok(Nodes { all, turn, stop, agents: Some(agents), _folder: folder })
    }

    /// Lets the agents finish what they do, and begin nothing new until the guard is dropped.
    pub(super) async fn hold(&self) -> MutexGuard<'_, ()> {
        let held = self.turn.lock().await;
        sleep(PAUSE).await;
        held
    }

    /// Makes all agents call now, and not when each would notice the need.
    pub(super) fn wake(&self) {
        for Node { agent, .. } in &self.all {
            agent.reached.notify_one();
            agent.spooled.notify_one();
        }
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        self.stop.send_replace(true);
        drop(self.agents.take().map(JoinHandle::join));
    }
}

async fn run_agents(
    all: Vec<(Arc<Agent>, Box<Run>)>,
    over: Duration,
    turn: Arc<Mutex<()>>,
    mut stop: watch::Receiver<bool>,
) {
    let count = all.len() as f64;
    for (number, (agent, settings)) in all.into_iter().enumerate() {
        let (stop, turn) = (stop.clone(), turn.clone());
        tokio::task::spawn_local(async move {
            sleep(over.mul_f64(number as f64 / count)).await;
            let mut reconciler = Reconciler::new(reconcile_loop::pass_settings(&settings.runtime));
            in_turns(Box::pin(run::call_cluster(&agent, &settings, &mut reconciler, stop)), &turn)
                .await;
        });
    }
    drop(stop.changed().await);
}

/// Lets an agent begin something new only after the others have done what they can. If thousands began together on one
/// thread, all their calls would time out before they were sent. Slow replicas hold no agent back.
async fn in_turns(mut agent: impl Future<Output = ()> + Unpin, turn: &Mutex<()>) {
    let mut waited = PAUSE;
    loop {
        if waited >= PAUSE {
            let _turn = turn.lock().await;
            until_calm().await;
        }
        if futures::poll!(&mut agent).is_ready() {
            return;
        }
        let since = Instant::now();
        futures::pending!();
        waited = since.elapsed();
    }
}

async fn until_calm() {
    loop {
        let since = Instant::now();
        yield_now().await;
        if since.elapsed() < CALM {
            return;
        }
    }
}

/// Makes the folder of a node, and returns the settings of its agent. No path is left at its default.
fn set_up(cluster: &Cluster, folder: &Path, name: &str, token: &str) -> Result<Box<Run>> {
    std::fs::create_dir_all(folder.join("cni-cache-dir"))?;
    std::fs::write(folder.join("token-file"), token)?;
    std::fs::write(folder.join("machine-id-file"), format!("{:032x}\n", rand::random::<u128>()))?;
    let paths = "cni-bin-dir cni-cache-dir hardware-id-file machine-id-file node-file runtime-socket state-dir token-file";
    let mut arguments =
        Vec::from(["agent", "run", "--cluster", CLUSTER, "--node-name", name].map(String::from));
    arguments
        .extend(paths.split(' ').map(|flag| format!("--{flag}={}", folder.join(flag).display())));
    arguments.extend(cluster.endpoints().iter().map(|endpoint| format!("--endpoint={endpoint}")));
    arguments.push(format!("--tls-ca={}", cluster.replica_files(0)?.ca.display()));
    match Cli::try_parse_from(arguments)?.command {
        Command::Run(settings) => Ok(settings),
        _ => bail!("these are not the arguments of `run`"),
    }
}

/// A new pod, with names as long as those of Kubernetes.
pub(super) struct Pod {
    container: String,
    netns: String,
    args: String,
}

impl Pod {
    pub(super) fn random() -> Pod {
        let (a, b, team, suffix): (u128, u128, u8, u16) = rand::random();
        Pod {
            container: format!("{a:032x}{b:032x}"),
            netns: format!("/var/run/netns/cni-{}", uuid()),
            args: format!(
                "IgnoreUnknown=1;K8S_POD_NAMESPACE=team-{team};K8S_POD_NAME=checkout-7d9c8b6f54-x{suffix:04x};K8S_POD_UID={}",
                uuid()
            ),
        }
    }

    pub(super) fn add(&self) -> Call<'_> {
        Call { netns: &self.netns, args: &self.args, ..Call::new("ADD", &self.container) }
    }
}

fn uuid() -> String {
    let (a, b, c, d, e, f): (u32, u16, u16, u16, u16, u32) = rand::random();
    format!("{a:08x}-{b:04x}-{c:04x}-{d:04x}-{e:04x}{f:08x}")
}

impl Node {
    pub(super) fn file(&self) -> Result<NodeFile> {
        Ok(NodeFile::read(self.agent.node_file())?)
    }

    pub(super) fn has_pinned(&self, incarnation: &str) -> bool {
        self.file().is_ok_and(|file| file.incarnation == incarnation)
    }

    fn network(&self) -> Value {
        let ipam =
            json!({"type": "quorate", "range": "10.0.0.0/12", "nodeFile": self.agent.node_file()});
        json!({"cniVersion": "1.0.0", "name": "fleet", "type": "macvlan", "ipam": ipam})
    }

    /// The plugin of this node as a program.
    pub(super) fn plugin(&self, binary: PathBuf) -> Result<Plugin> {
        Plugin::new(binary, self.agent.node_file().with_file_name("network"), &self.network())
    }

    /// Does all that the plugin does for the ADD of a new pod, on this thread. Returns the address.
    pub(super) fn add(&self) -> Result<String> {
        let (pod, started, boot_ns) = (Pod::random(), Instant::now(), kernel::boot_ns());
        let variables = pod.add().variables("/opt/cni/bin");
        let value = |name: &str| {
            variables.iter().find(|(key, _)| *key == name).map(|(_, value)| OsString::from(value))
        };
        let env = Env::read(value)?.context("no verb")?;
        let network = Network::parse(Verb::Add, self.network().to_string().as_bytes())?;
        let result =
            verbs::run_on_this_thread(verbs::Invocation { started, boot_ns, env, network });
        let result = result
            .map_err(|failure| anyhow!("{}: {}", self.name, failure.msg))?
            .unwrap_or_default();
        let cidr = result["ips"][0]["address"].as_str().and_then(|cidr| cidr.split_once('/'));
        Ok(cidr.context("no address")?.0.to_owned())
    }
}
