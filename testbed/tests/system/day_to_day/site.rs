//! A replica, and a Kubernetes cluster with whereabouts that is only its objects.

use std::fs;
use std::process::Command;

use quorate_testbed::checker::Checker;
use quorate_testbed::cluster::Cluster;
use quorate_testbed::kubernetes::api::{Kind, Shared};
use quorate_testbed::kubernetes::kubectl::Kubectl;
use quorate_testbed::plugin::{Call, Node};
use quorate_testbed::requests;
use serde_json::{Value, json};

pub(crate) const RANGE: &str = "10.5.0.0/24";

fn meta(name: &str) -> Value {
    json!({"namespace": "shop", "name": name,  "uid": format!("uid-{name}")})
}

pub(crate) fn definition(name: &str, mut ipam: Value) -> Value {
    ipam["type"] = ipam.get("type").cloned().unwrap_or("whereabouts".into());
    let config = json!({"cniVersion": "1.0.0", "plugins": [{"type": "macvlan", "note": "it's $HOME", "ipam": ipam}]});
    json!({"apiVersion": "k8s.cni.cncf.io/v1", "kind": "NetworkAttachmentDefinition", "metadata": meta(name),
        "spec": {"config": config.to_string()}})
}

pub(crate) fn pool(entries: &[(u32, &str)]) -> Value {
    let entries = entries.iter().map(|(offset, pod)| {
        (
            offset.to_string(),
            json!({"id": format!("id-{pod}"), "podref": format!("shop/{pod}"), "ifname": "net1"}),
        )
    });
    json!({"apiVersion": "whereabouts.cni.cncf.io/v1alpha1", "kind": "IPPool", "metadata": meta("10.5.0.0-24"),
        "spec": {"range": RANGE, "allocations": Value::from_iter(entries)}})
}

/// A pod of the network `blue`. Without an address it is starting.
pub(crate) fn pod(name: &str, address: &str) -> Value {
    let mut pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": meta(name), "spec": {"nodeName": "n"},
        "status": {"phase": "Pending"}});
    if !address.is_empty() {
        let status = json!([{"name": "shop/blue", "interface": "net1", "ips": [address]}]);
        pod["metadata"]["annotations"] =
            json!({"k8s.v1.cni.cncf.io/network-status": status.to_string()});
        pod["status"]["phase"] = "Running".into();
    }
    pod
}

pub(crate) async fn checker(cluster: &Cluster, name: &str) -> Checker {
    Checker::start(cluster.client(), requests::node(name)).await.unwrap()
}

pub(crate) struct Site {
    pub(crate) cluster: Cluster,
    node: Node,
    /// The agent of that node.
    pub(crate) agent: Checker,
    pub(crate) api: Shared,
    kubectl: Kubectl,
}

impl Site {
    pub(crate) async fn with(objects: &[Value]) -> Site {
        let cluster = Cluster::single().await.unwrap();
        Site::on(cluster, objects).await
    }

    pub(crate) async fn on(cluster: Cluster, objects: &[Value]) -> Site {
        let (agent, api) = (checker(&cluster, "n").await, Shared::default());
        let kubectl = Kubectl::serve(api.clone()).await.unwrap();
        let site = Site { node: cluster.node("n").unwrap(), cluster, agent, api, kubectl };
        site.save(objects);
        site
    }

    /// Replaces all objects.
    pub(crate) fn save(&self, objects: &[Value]) {
        self.api.lock().retain(|_| false);
        objects.iter().for_each(|object| self.put(object.clone()));
    }

    /// Writes all objects to the file `objects.json`.
    pub(crate) fn write_objects(&self) {
        let list = json!({"kind": "List", "items": Vec::from_iter(self.api.lock().objects())});
        fs::write(self.cluster.folder().join("objects.json"), list.to_string()).unwrap();
    }

    pub(crate) fn remove(&self, pod: &str) {
        self.api.lock().delete(Kind::Pod, &format!("shop/{pod}"));
    }

    /// Stops the replica, does something to its disk, and starts it again.
    pub(crate) async fn while_stopped<T>(&mut self, act: impl FnOnce(&mut Cluster) -> T) -> T {
        self.cluster.kill(0).unwrap();
        let result = act(&mut self.cluster);
        self.cluster.restart(0).unwrap();
        self.cluster.ready().await.unwrap();
        self.agent.check().await.unwrap();
        result
    }

    pub(crate) fn put(&self, object: Value) {
        let (kind, key) = Kind::of(&object).unwrap();
        self.api.lock().put(kind, &key, object);
    }

    pub(crate) fn spec(&self, name: &str) -> Value {
        let api = self.api.lock();
        let found = api.objects().find(|one| one["metadata"]["name"] == name);
        found.map_or(Value::Null, |one| one["spec"].clone())
    }

    pub(crate) fn ipam(&self, name: &str) -> Value {
        self.api.lock().config(&format!("shop/{name}")).unwrap()["plugins"][0]["ipam"].take()
    }

    /// A shell that runs `quoratectl LINE`.
    pub(crate) fn command(&self, line: &str) -> Command {
        let (folder, mut shell) = (self.cluster.folder(), Command::new("/bin/sh"));
        shell
            .args(["-c", &format!("exec \"$0\" --insecure --timeout 30s {line}")])
            .arg(self.cluster.binaries().ctl());
        shell
            .env("PATH", format!("{}:/usr/bin:/bin", self.kubectl.folder().display()))
            .current_dir(folder);
        shell.env("QUORATE_ENDPOINTS", self.cluster.endpoint(0).to_string());
        shell
    }

    /// Checks the exit code and a text of stderr, and returns stdout if it is JSON.
    #[track_caller]
    pub(crate) fn expect(&self, line: &str, code: i32, note: &str) -> Value {
        let output = self.command(line).output().unwrap();
        let notes = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.code() == Some(code) && notes.contains(note),
            "{line}: {}\n{notes}",
            output.status
        );
        serde_json::from_slice(&output.stdout).unwrap_or_default()
    }

    /// Starts a pod through Quorate, and returns the last byte of its address.
    pub(crate) fn start(&self, name: &str) -> Option<u8> {
        let plugin = self.node.plugin(self.cluster.binaries().plugin(), "blue", RANGE).unwrap();
        let args = &format!("K8S_POD_NAMESPACE=shop;K8S_POD_NAME={name};K8S_POD_UID=uid-{name}");
        let address = plugin
            .run(Call { args, ifname: "net1", ..Call::new("ADD", name) })
            .unwrap()
            .addresses()
            .ok()?
            .remove(0);
        let address = address.trim_end_matches("/24");
        self.put(pod(name, address));
        address.rsplit('.').next()?.parse().ok()
    }
}
