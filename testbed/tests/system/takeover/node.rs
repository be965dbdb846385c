//! A node: the real agent and plugin, and what a container runtime and Multus show them.

use std::fs;
use std::path::PathBuf;

use anyhow::Result;
use ipnet::IpNet;
use quorate_cri::v1::PodSandboxMetadata;
use quorate_testbed::cluster::Cluster;
use quorate_testbed::cri::Runtime;
use quorate_testbed::kubernetes::api::{items, text};
use quorate_testbed::kubernetes::whereabouts::INTERFACE;
use quorate_testbed::plugin::{Call, Plugin};
use quorate_testbed::worker::{Namespace, Worker};
use serde_json::{Value, json};

use super::Scale;
use super::pod::{NAMESPACE, Sandbox, ipam};

pub(crate) struct Node {
    worker: Worker,
    pub(crate) runtime: Runtime,
    folder: PathBuf,
    /// Each sandbox has a link to this one. Thousands of mounts would need root.
    namespace: Namespace,
}

impl Node {
    pub(crate) async fn start(cluster: &Cluster, number: usize, scale: Scale) -> Result<Node> {
        let name = format!("n{number}");
        let folder = cluster.folder().join(&name);
        fs::create_dir_all(folder.join("netns"))?;
        fs::create_dir_all(folder.join("results"))?;
        fs::write(folder.join("machine-id"), format!("{:032x}", number + 1))?;
        let runtime = Runtime::serve(folder.join("cri.sock"))?;
        // Every node has a pod of another network. The agent does not trust an empty list.
        let (namespace, system) = (Namespace::create()?, folder.join("netns/system"));
        std::os::unix::fs::symlink(namespace.path(), &system)?;
        runtime.add(&"f".repeat(64), &system);
        let flags = vec![
            format!("--runtime-socket={}", runtime.socket().display()),
            format!("--machine-id-file={}/machine-id", folder.display()),
            format!("--min-age={}ms", scale.wait.as_millis()),
            format!("--reconcile-interval={}ms", scale.wait.as_millis() / 2),
            format!("--status-interval={}ms", scale.wait.as_millis() / 8),
            format!("--refresh-interval={}ms", scale.wait.as_millis() / 2),
            "--listings-apart=200ms".to_owned(),
            "--guard-time=1s".to_owned(),
        ];
        let worker = Worker::start_with(cluster, &name, scale.range, flags).await?;
        Ok(Node { worker, runtime, folder, namespace })
    }

    fn netns(&self, sandbox: &Sandbox) -> PathBuf {
        self.folder.join("netns").join(&sandbox.id)
    }

    /// The path of libcni's cached result.
    pub(crate) fn cache(&self, sandbox: &Sandbox) -> PathBuf {
        let network = text(&sandbox.config["name"]);
        self.folder.join(format!("results/{network}-{}-{INTERFACE}", sandbox.id))
    }

    pub(crate) fn create_netns(&self, sandbox: &Sandbox) -> Result<()> {
        Ok(std::os::unix::fs::symlink(self.namespace.path(), self.netns(sandbox))?)
    }

    pub(crate) fn write_cache(&self, sandbox: &Sandbox) -> Result<()> {
        Ok(fs::write(self.cache(sandbox), sandbox.cached(&self.netns(sandbox)).to_string())?)
    }

    /// Lets the runtime list the sandbox.
    pub(crate) fn list(&self, sandbox: &Sandbox) {
        let (name, uid) = (sandbox.pod.name(), sandbox.pod.uid());
        let pod = PodSandboxMetadata { name, uid, namespace: NAMESPACE.into(), attempt: 0 };
        self.runtime.add_for(Some(pod), &sandbox.id, &self.netns(sandbox));
    }

    pub(crate) fn remove(&self, sandbox: &Sandbox) -> Result<()> {
        self.runtime.remove(&sandbox.id);
        Ok(fs::remove_file(self.netns(sandbox))?)
    }

    /// Runs Quorate's plugin, and returns the addresses that it prints.
    pub(crate) fn call(&self, command: &str, sandbox: &Sandbox) -> Result<Vec<IpNet>> {
        let Sandbox { config, id, pod, .. } = sandbox;
        let mut network = json!({
            "cniVersion": config["cniVersion"], "name": config["name"], "type": "macvlan",
            "ipam": ipam(config),
        });
        network["ipam"]["nodeFile"] = json!(self.worker.node.node_file());
        let input = tempfile::NamedTempFile::new_in(&self.folder)?;
        let plugin = Plugin::new(self.folder.join("bin/quorate"), input.path().into(), &network)?;
        let args = &pod.cni_args().map(|pair| pair.join("=")).join(";");
        let netns = &self.netns(sandbox).display().to_string();
        let outcome =
            plugin.run(Call { command, container: id, ifname: INTERFACE, netns, args })?;
        outcome.succeeded()?;
        if command == "DEL" {
            return Ok(Vec::new());
        }
        let result: Value = serde_json::from_str(&outcome.stdout)?;
        items(&result["ips"]).iter().map(|ip| Ok(text(&ip["address"]).parse()?)).collect()
    }
}
