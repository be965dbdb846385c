//! A node: the real agent and plugin, and what a container runtime and Multus show them.

use std::fs;
use std::io::{ErrorKind, Seek, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use ipnet::IpNet;
use parking_lot::Mutex;
use quorate_cri::v1::PodSandboxMetadata;
use quorate_proto::v1::ListAgentsRequest;
use quorate_testbed::cluster::PATIENCE;
use quorate_testbed::cri::Runtime;
use quorate_testbed::dranet::Dranet;
use quorate_testbed::kubelet::Kubelet;
use quorate_testbed::plugin::{CLUSTER, Outcome};
use quorate_testbed::process::{Process, Signal, children_of};
use quorate_testbed::worker::Namespace;
use quorate_testbed::{http, plugin};
use rustix::process::{Pid, kill_process};
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use super::networks::{NAMESPACE, Network, profiles};
use crate::history::owner::Owner;
use crate::history::site::Ipam;
use crate::lab::host::Host;
use crate::lab::world::{Machine, Stage};

/// A round takes less than a second.
const INTERVALS: [&str; 7] = [
    "--reconcile-interval=500ms",
    "--listings-apart=100ms",
    "--status-interval=500ms",
    "--refresh-interval=1s",
    "--deliver-interval=1s",
    "--min-age=3s",
    "--guard-time=1s",
];
const HTTP_PORTS_FROM: usize = 7_700;

pub(super) struct Node {
    agent: Mutex<Process>,
    pub(super) name: String,
    /// The address of the agent's HTTP server, on its host.
    http: String,
    runtime: Runtime,
    pub(super) kubelet: Kubelet,
    pub(super) dranet: Dranet,
    host: Host,
    file: PathBuf,
    folder: PathBuf,
    /// Each sandbox has a link to this one.
    namespace: Namespace,
}

/// A stopped plugin. It goes on when this is dropped.
pub(super) struct Frozen(Pid);

impl Drop for Frozen {
    fn drop(&mut self) {
        // It may have been killed meanwhile.
        kill_process(self.0, Signal::CONT).unwrap_or_default();
    }
}

impl Node {
    /// Starts the agent. All its paths are in folders of the run.
    pub(super) fn start(stage: &Stage, parent: &Path, number: usize) -> Result<Node> {
        let name = format!("node-{number}");
        Node::start_as(stage, parent, number, (CLUSTER, &name), stage.node(&name)?)
    }

    /// The same for a node of any cluster and name. Each machine needs a number of its own.
    pub(super) fn start_as(
        stage: &Stage,
        parent: &Path,
        number: usize,
        (cluster, name): (&str, &str),
        (made, identity): Machine,
    ) -> Result<Node> {
        let (name, folder) = (name.to_owned(), parent.join(number.to_string()));
        for part in ["netns", "results"] {
            fs::create_dir_all(folder.join(part))?;
        }
        fs::create_dir_all(made.folder().join("bin"))?;
        let runtime = Runtime::serve(folder.join("cri.sock"))?;
        // Every node has a pod of another network. The agent does not trust an empty list.
        let (namespace, system) = (Namespace::create()?, folder.join("netns/system"));
        std::os::unix::fs::symlink(namespace.path(), &system)?;
        runtime.add("system", &system);
        // That pod has no name.
        let kubelet = Kubelet::serve(&folder.join("kubelet.sock"), &["/"])?;
        let dranet = Dranet(folder.join("dra.sock"));
        fs::write(folder.join("profiles.yaml"), profiles())?;

        let host = stage.host_of_node(number).clone();
        let (file, http) = (made.node_file(), format!("127.0.0.1:{}", HTTP_PORTS_FROM + number));
        let mut agent = host.command(&stage.binaries.unconfined_agent());
        agent.envs(quorate_testbed::agent::variables(made.folder())?);
        agent.args(["run", "--cluster", cluster, "--node-name", &name, "--http-listen", &http]);
        agent.args(INTERVALS).envs(identity);
        agent.arg("--runtime-socket").arg(runtime.socket());
        agent.arg("--cni-cache-dir").arg(folder.join("results"));
        agent.arg("--kubelet-socket").arg(folder.join("kubelet.sock"));
        agent
            .arg("--dra-profiles")
            .arg(folder.join("profiles.yaml"))
            .arg("--dra-socket")
            .arg(&dranet.0);
        agent.arg("--plugin").arg(stage.binaries.plugin());
        for endpoint in &stage.endpoints {
            agent.args(["--endpoint", &endpoint.to_string()]);
        }
        let agent =
            Mutex::new(Process::start(agent, &stage.logs.join(format!("node-{number}.log")))?);
        Ok(Node { agent, name, http, runtime, kubelet, dranet, host, file, folder, namespace })
    }

    /// Waits until the agent has pinned the cluster's incarnation and sent a status.
    pub(super) async fn ready(&self, stage: &Stage) -> Result<()> {
        let (start, client) = (Instant::now(), stage.client()?);
        loop {
            self.check_agent()?;
            let agents = client.list_agents(ListAgentsRequest::default(), PATIENCE).await?.agents;
            let mut heard = agents.into_iter().filter_map(|one| one.status.and(one.node));
            if self.pinned()?.is_some() && heard.any(|node| node.name == self.name) {
                return Ok(());
            }
            ensure!(start.elapsed() < PATIENCE * 2, "the agent of {} is not ready", self.name);
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    /// The incarnation in the node file.
    pub(super) fn pinned(&self) -> Result<Option<String>> {
        let file: Value = match fs::read(&self.file) {
            // The agent has not enrolled yet.
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            read => serde_json::from_slice(&read?)?,
        };
        Ok(file["incarnation"].as_str().filter(|it| !it.is_empty()).map(str::to_owned))
    }

    /// Fails if the agent has exited.
    pub(super) fn check_agent(&self) -> Result<()> {
        let mut agent = self.agent.lock();
        let ended = agent.exit_status()?;
        ensure!(ended.is_none(), "the agent of {} ended: {ended:?} {}", self.name, agent.tail(10));
        Ok(())
    }

    /// Asks the agent's HTTP server.
    pub(super) async fn get(&self, path: &'static str) -> Result<String> {
        let address = self.http.clone();
        self.host.run(async move || Ok(http::get(&address, path).await?.1)).await
    }

    pub(super) fn pause(&self) -> Result<()> {
        self.agent.lock().signal(Signal::STOP)
    }

    pub(super) fn resume(&self) -> Result<()> {
        self.agent.lock().signal(Signal::CONT)
    }

    /// The plugins that the agent runs now.
    pub(super) fn plugins(&self) -> Vec<Pid> {
        children_of(self.agent.lock().id())
    }

    /// Kills them. False if there are none.
    pub(super) fn kill_plugins(&self) -> bool {
        self.plugins().into_iter().flat_map(|id| kill_process(id, Signal::KILL)).count() > 0
    }

    /// Freezes the agent's next ADD or DEL of a claim as early as possible. `None` if none is seen within half a second.
    pub(super) fn freeze(&self, verb: &str, claim: &str) -> JoinHandle<Option<Frozen>> {
        let (agent, began) = (self.agent.lock().id(), Instant::now());
        let variables = [format!("CNI_COMMAND={verb}\0"), format!("CNI_CONTAINERID={claim}\0")];
        let is_it = move |id: &Pid| {
            let all = fs::read_to_string(format!("/proc/{id}/environ")).unwrap_or_default();
            variables.iter().all(|variable| all.contains(variable))
        };
        tokio::task::spawn_blocking(move || {
            while began.elapsed() < Duration::from_millis(500) {
                if let Some(id) = children_of(agent).into_iter().find(&is_it) {
                    return kill_process(id, Signal::STOP).ok().map(|()| Frozen(id));
                }
                std::thread::sleep(Duration::from_micros(100));
            }
            None
        })
    }

    pub(super) fn restart_agent(&self) -> Result<()> {
        self.agent.lock().restart()
    }

    fn netns(&self, sandbox: &Sandbox<'_>) -> PathBuf {
        self.folder.join("netns").join(sandbox.id())
    }

    fn cache(&self, sandbox: &Sandbox<'_>) -> PathBuf {
        let name = [sandbox.owner.network(), sandbox.id(), sandbox.owner.ifname()].join("-");
        self.folder.join("results").join(name)
    }

    pub(super) fn create_netns(&self, sandbox: &Sandbox<'_>) -> Result<()> {
        Ok(std::os::unix::fs::symlink(self.namespace.path(), self.netns(sandbox))?)
    }

    /// Writes libcni's cached result, and lets the runtime list the sandbox.
    pub(super) fn show(&self, sandbox: &Sandbox<'_>, address: IpNet) -> Result<()> {
        let (netns, owner) = (self.netns(sandbox), &sandbox.owner);
        let cached = json!({
            "kind": "cniCacheV1", "containerId": sandbox.id(), "ifName": owner.ifname(),
            "networkName": owner.network(), "netns": netns, "cniArgs": cni_args(sandbox),
            "config": BASE64_STANDARD.encode(sandbox.config.to_string()),
            "result": {"cniVersion": "1.0.0", "ips": [{"address": address}]},
        });
        fs::write(self.cache(sandbox), cached.to_string())?;
        self.bind(&sandbox.name, true);
        self.list(&sandbox.name, sandbox.id(), &netns);
        Ok(())
    }

    fn list(&self, name: &str, uid: &str, netns: &Path) {
        let pod = PodSandboxMetadata {
            name: name.into(),
            uid: uid.into(),
            namespace: NAMESPACE.into(),
            attempt: 0,
        };
        self.runtime.add_for(Some(pod), uid, netns);
    }

    /// Lets the kubelet list a pod, or no longer.
    pub(super) fn bind(&self, name: &str, is_bound: bool) {
        let (pods, key) = (&mut self.kubelet.state().pods, format!("{NAMESPACE}/{name}"));
        if is_bound {
            pods.insert(key)
        } else {
            pods.remove(&key)
        };
    }

    /// Lets the runtime list a sandbox without addresses of its own. Its id is the uid of its pod.
    pub(super) fn show_pod(&self, name: &str, uid: &str) {
        self.list(name, uid, &self.folder.join("netns/system"));
    }

    pub(super) fn remove_pod(&self, uid: &str) {
        self.runtime.remove(uid);
    }

    /// Lets the runtime list the sandbox as not ready.
    pub(super) fn stop(&self, sandbox: &Sandbox<'_>) {
        self.runtime.stop(sandbox.id());
    }

    /// Removes the sandbox. Only a DEL removes its cached result.
    pub(super) fn remove(&self, sandbox: &Sandbox<'_>, had_del: bool) -> Result<()> {
        if had_del && self.cache(sandbox).exists() {
            fs::remove_file(self.cache(sandbox))?;
        }
        self.runtime.remove(sandbox.id());
        self.bind(&sandbox.name, false);
        Ok(fs::remove_file(self.netns(sandbox))?)
    }

    /// Runs Quorate's plugin.
    pub(super) async fn call(
        &self,
        stage: &Stage,
        verb: &str,
        sandbox: &Sandbox<'_>,
    ) -> Result<Outcome> {
        let mut config = sandbox.config.clone();
        config["ipam"]["nodeFile"] = json!(self.file);
        config["ipam"]["addTimeoutMs"] = json!(2_000);
        config["ipam"]["delTimeoutMs"] = json!(1_000);
        let mut input = tempfile::tempfile_in(&self.folder)?;
        input.write_all(config.to_string().as_bytes())?;
        input.rewind()?;
        let args = cni_args(sandbox).map(|pair| pair.join("=")).join(";");
        let netns = self.netns(sandbox);
        let variables = [
            ("CNI_COMMAND", verb),
            ("CNI_CONTAINERID", sandbox.id()),
            ("CNI_IFNAME", sandbox.owner.ifname()),
            ("CNI_NETNS", netns.to_str().context("the path is not UTF-8")?),
            ("CNI_ARGS", args.as_str()),
            ("CNI_PATH", "/opt/cni/bin"),
            ("PATH", "/usr/sbin:/usr/bin:/sbin:/bin"),
        ];
        let variables = variables.into_iter().chain(stage.binaries.environment());
        let mut all = self.host.environment();
        all.extend(variables.map(|(name, value)| (name.to_owned(), value.to_owned())));
        let command = self.host.command(&stage.binaries.plugin());
        tokio::task::spawn_blocking(move || {
            plugin::execute(command, input, all.iter().map(|(name, value)| (&**name, &**value)))
        })
        .await?
    }
}

fn cni_args<'a>(sandbox: &'a Sandbox<'_>) -> [[&'a str; 2]; 3] {
    [
        ["K8S_POD_NAMESPACE", NAMESPACE],
        ["K8S_POD_NAME", &sandbox.name],
        ["K8S_POD_UID", sandbox.id()],
    ]
}

/// A pod with one sandbox. The container id is also the pod's uid.
#[derive(Clone)]
pub(super) struct Sandbox<'a> {
    pub(super) node: &'a Node,
    pub(super) owner: Owner,
    /// The name of the pod.
    pub(super) name: String,
    /// The configuration of the ADD. Multus uses it for the DEL too.
    pub(super) config: Value,
    /// The network of the definition, and when that was read. Only such pods have an object.
    pub(super) defined: Option<(Network, Instant)>,
}

impl Sandbox<'_> {
    pub(super) fn id(&self) -> &str {
        self.owner.container()
    }

    pub(crate) fn key(&self) -> String {
        format!("{NAMESPACE}/{}", self.name)
    }

    pub(crate) fn plugin(&self) -> Ipam {
        if self.config["ipam"]["type"] == "quorate" { Ipam::Quorate } else { Ipam::Whereabouts }
    }
}
