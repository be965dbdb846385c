//! Networks that cannot probe, while the cluster may know less than its nodes. Agents have their default intervals, so only the
//! leader's request can make them check in time.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorate_cri::v1::PodSandboxMetadata;
use quorate_proto::v1;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::cri::Runtime;
use quorate_testbed::plugin::{Call, Outcome};
use quorate_testbed::requests;
use quorate_testbed::wait::{until, until_contains, until_true};
use quorate_testbed::worker::{Namespace, Worker};
use serde_json::{Value, json};

const RANGE: &str = "10.20.0.0/24";

async fn cluster(replicas: usize) -> Result<Cluster> {
    Cluster::start(Config { replicas, waits_for_agents: true, ..Config::default() }).await
}

struct Node {
    worker: Worker,
    runtime: Runtime,
    namespaces: Vec<Namespace>,
}

impl Node {
    async fn start(cluster: &Cluster, name: &str) -> Result<Node> {
        let runtime = Runtime::serve(cluster.folder().join(format!("{name}.sock")))?;
        let flags = vec![format!("--runtime-socket={}", runtime.socket().display())];
        let worker = Worker::start_with(cluster, name, RANGE, flags).await?;
        Ok(Node { worker, runtime, namespaces: Vec::new() })
    }

    /// Lists a sandbox as ready.
    fn start_sandbox(&mut self, pod: &str, netns: Namespace) {
        let (name, uid, namespace) = (pod.into(), pod.into(), "shop".into());
        let about = PodSandboxMetadata { name, uid, namespace, attempt: 0 };
        self.runtime.add_for(Some(about), pod, netns.path().as_ref());
        self.namespaces.push(netns);
    }

    /// An ADD in a new namespace without an interface. As with a real runtime, the sandbox is ready only after a success.
    fn add(&mut self, pod: &str, ipam: Value) -> Result<Outcome> {
        let namespace = Namespace::create()?;
        let netns = &namespace.path();
        let args = &format!("K8S_POD_NAMESPACE=shop;K8S_POD_NAME={pod};K8S_POD_UID={pod}");
        let node = &self.worker.node;
        let plugin = node.plugin_with(node.folder().join("bin/quorate"), "blue", ipam)?;
        let outcome = plugin.run(Call { args, netns, ifname: "net1", ..Call::new("ADD", pod) })?;
        if outcome.succeeded().is_ok() {
            self.start_sandbox(pod, namespace);
        }
        Ok(outcome)
    }

    /// The address of a new pod, whose ADD is retried as by the kubelet.
    async fn run(&mut self, pod: &str) -> Result<String> {
        let add =
            async || anyhow::Ok(self.add(pod, json!({"range": RANGE}))?.addresses()?.remove(0));
        until("an address", PATIENCE, add).await
    }

    fn refusal(&mut self, pod: &str, ipam: Value) -> Result<String> {
        let outcome = self.add(pod, ipam)?;
        ensure!(outcome.error_code()? == 11, "{outcome:?}");
        Ok(outcome.stdout)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_type_gives_no_address_of_the_earlier_plugin() -> Result<()> {
    let cluster = cluster(1).await?;
    let (mut a, mut b) = (Node::start(&cluster, "a").await?, Node::start(&cluster, "b").await?);
    cluster.create_pool("blue", RANGE).await?;
    until_contains("the agents have reported", async || Ok(fs::read_to_string(cluster.log(0))?))
        .await?;
    let config =
        json!({"name": "blue", "type": "ptp", "ipam": {"type": "host-local", "subnet": RANGE}});
    let cached = json!({"kind": "cniCacheV1", "containerId": "old", "ifName": "net1", "networkName": "blue",
        "config": BASE64_STANDARD.encode(config.to_string()), "result": {"ips": [{"address": "10.20.0.1/24"}]}});
    fs::write(a.worker.node.folder().join("results/blue-old-net1"), cached.to_string())?;
    a.start_sandbox("old", Namespace::create()?);
    assert_eq!(b.run("new").await?, "10.20.0.2");
    let listed = cluster.ctl_line("address list")?;
    assert!(listed.contains("shop/old") && listed.matches("10.20.0.1").count() == 1, "{listed}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_volume_gives_no_address_before_the_nodes_have_reported() -> Result<()> {
    let mut cluster = cluster(1).await?;
    let mut a = Node::start(&cluster, "a").await?;
    a.run("first").await?;
    cluster.kill(0)?;
    let copy = cluster.copy_disk(0, "old")?;
    cluster.restart_and_wait(0).await?;
    assert_eq!(a.run("web").await?, "10.20.0.2");
    a.worker.agent.kill()?;
    cluster.kill(0)?;
    cluster.restore_disk(0, &copy)?;
    cluster.restart_and_wait(0).await?;
    let mut b = Node::start(&cluster, "b").await?;
    let refusal = b.refusal("new", json!({"range": RANGE, "addTimeoutMs": 4000}))?;
    assert!(refusal.contains("IN_DOUBT") && refusal.contains("node local/a"), "{refusal}");
    let config = cluster.folder().join("blue.json");
    let ipam = json!({"type": "quorate", "range": RANGE});
    fs::write(&config, json!({"cniVersion": "1.0.0", "name": "blue", "ipam": ipam}).to_string())?;
    let explained = cluster.ctl_line(&format!("explain --node b --config {}", config.display()))?;
    assert!(explained.contains("IN_DOUBT") && explained.contains("local/a"), "{explained}");
    // Without this file, the call itself does not show the loss. A repeated ADD must not replace the pod's record.
    fs::remove_file(a.worker.node.state().join("seen"))?;
    let (netns, args) =
        (&a.namespaces.last().context("web")?.path(), "K8S_POD_NAME=web;K8S_POD_UID=web");
    let repeated =
        a.worker.plugin.run(Call { args, netns, ifname: "net1", ..Call::new("ADD", "web") })?;
    assert!(repeated.stdout.contains("IN_DOUBT"), "{repeated:?}");
    a.worker.restart(&cluster, &cluster.endpoints()).await?;
    until_contains("is recovering", async || cluster.ctl_line("recovery status")).await?;
    let nodes = cluster.folder().join("nodes");
    fs::write(&nodes, "local/a\nlocal/b\n")?;
    cluster.ctl_line(&format!("recover --yes --nodes {}", nodes.display()))?;
    assert_eq!(b.run("new").await?, "10.20.0.3");
    Ok(())
}

/// The agent cannot tell a lost record from that of an ADD that was killed in a ready sandbox, before its doubt ended.
#[tokio::test(flavor = "multi_thread")]
async fn only_the_plugins_own_record_spares_a_repeated_add_its_doubt() -> Result<()> {
    let mut cluster = cluster(1).await?;
    let (mut a, mut b) = (Node::start(&cluster, "a").await?, Node::start(&cluster, "b").await?);
    a.run("web").await?;
    b.worker.agent.kill()?;
    cluster.kill(0)?;
    cluster.restart_and_wait(0).await?;
    let node = &a.worker.node;
    let ipam = json!({"range": RANGE, "addTimeoutMs": 3000});
    let plugin = node.plugin_with(node.folder().join("bin/quorate"), "blue", ipam)?;
    let (netns, args) =
        (&a.namespaces[0].path(), "K8S_POD_NAMESPACE=shop;K8S_POD_NAME=web;K8S_POD_UID=web");
    let repeat = || plugin.run(Call { args, netns, ifname: "net1", ..Call::new("ADD", "web") });
    repeat()?.succeeded()?;

    fs::remove_file(node.files("ledger")?.remove(0))?;
    a.worker.restart(&cluster, &cluster.endpoints()).await?;
    a.worker.wait_for_files("ledger", 1).await?;
    let repeated = repeat()?;
    assert!(repeated.stdout.contains("IN_DOUBT"), "{repeated:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn restarts_one_by_one_leave_no_doubt_even_with_a_dead_node() -> Result<()> {
    let mut cluster = cluster(3).await?;
    let mut a = Node::start(&cluster, "a").await?;
    a.run("first").await?;
    a.worker.agent.kill()?;
    let is_in_doubt = async |cluster: &Cluster| {
        let attachment = Some(v1::Attachment {
            node: Some(requests::node("a")),
            network: "blue".into(),
            container_id: "first".into(),
            ifname: "net1".into(),
        });
        let request = v1::GetAttachmentRequest { caller: None, attachment };
        let answer = cluster.client().get_attachment(request, PATIENCE).await?;
        ensure!(answer.allocation.is_some());
        Ok(answer.doubt.is_some())
    };
    for replica in 0..3 {
        cluster.restart_gracefully(replica).await?;
        cluster.agreement().await?;
        assert!(!is_in_doubt(&cluster).await?, "after replica {replica}");
    }
    cluster.for_all(Cluster::kill)?;
    cluster.restart_all().await?;
    assert!(is_in_doubt(&cluster).await?);
    cluster.ctl_line("node retire local/a --yes --force")?;
    let mut b = Node::start(&cluster, "b").await?;
    assert_eq!(b.run("second").await?, "10.20.0.2");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_space_is_refused_until_the_older_pods_are_gone() -> Result<()> {
    let cluster = Cluster::single().await?;
    let mut a = Node::start(&cluster, "a").await?;
    a.run("web").await?;
    let netns = &a.namespaces.last().context("web")?.path();
    let changed = json!({"range": RANGE, "network_name": "vlan7"});
    let refusal = a.refusal("new", changed.clone())?;
    assert!(
        refusal.contains("IN_DOUBT") && refusal.contains("10.20.0.1 in space default"),
        "{refusal}"
    );
    a.worker.plugin.run(Call { netns, ifname: "net1", ..Call::new("DEL", "web") })?.succeeded()?;
    assert_eq!(a.add("new", changed)?.addresses()?, ["10.20.0.1"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_skip_a_pod_waits_until_the_operator_accepts_the_risk() -> Result<()> {
    let mut cluster = Cluster::single().await?;
    let mut a = Node::start(&cluster, "a").await?;
    a.run("web").await?;
    cluster.wipe(0)?;
    cluster.restart_and_wait(0).await?;
    let nodes = cluster.folder().join("nodes");
    fs::write(&nodes, "local/a\nlocal/b\n")?;
    cluster.ctl_line("cluster init")?;
    cluster.ctl_line("recovery skip-node local/b --yes")?;
    let finish = format!("recovery finish --yes --without-backup --nodes {}", nodes.display());
    until("the end of the recovery", PATIENCE, async || cluster.ctl_line(&finish)).await?;
    until_true("the refusal", async || {
        Ok(a.refusal("new", json!({"range": RANGE}))?.contains("node local/b has not reported"))
    })
    .await?;
    assert!(cluster.ctl_line("recovery status")?.contains("recovery skip-node local/b --force`"));
    let explained = cluster.ctl_line("explain shop/new")?;
    assert!(explained.contains("IN_DOUBT") && explained.contains("local/b"), "{explained}");
    // The chart's check cannot probe either, and runs at each upgrade.
    let (plugin, file) = (a.worker.node.folder().join("bin/quorate"), a.worker.node.node_file());
    cluster.ctl_line(&format!(
        "hook check --plugin {} --node-file {}",
        plugin.display(),
        file.display()
    ))?;
    assert!(cluster.ctl_line("recovery skip-node local/a --force --yes").is_err());
    cluster.ctl_line("recovery skip-node local/b --force --yes")?;
    assert!(cluster.ctl_line("recovery status")?.contains("skipped by force"));
    let doctor = String::from_utf8(cluster.ctl_command().arg("doctor").output()?.stdout)?;
    assert!(doctor.contains("skipped by force") && doctor.contains("with IN_DOUBT"), "{doctor}");
    a.add("new", json!({"range": RANGE}))?.succeeded()
}

#[tokio::test(flavor = "multi_thread")]
async fn another_node_brings_back_a_retirement_that_the_backup_lacks() -> Result<()> {
    let mut cluster = Cluster::single().await?;
    let mut old = Node::start(&cluster, "a").await?;
    let witness = Worker::start(&cluster, "b", RANGE).await?;
    old.run("web").await?;
    let backup = cluster.backup()?;
    old.worker.agent.kill()?;
    cluster.ctl_line("node retire local/a --yes --force")?;
    let kept = witness.node.state().join("retirements");
    until_true("the other node to know", async || Ok(kept.exists())).await?;
    cluster.restore_backup(&backup)?;
    cluster.restart_all().await?;
    old.worker.restart(&cluster, &cluster.endpoints()).await?;
    until_contains("have a retired machine", async || cluster.ctl_line("recovery status")).await?;
    let nodes = cluster.folder().join("nodes");
    fs::write(&nodes, "local/a\nlocal/b\n")?;
    let finish = format!("recovery finish --yes --nodes {}", nodes.display());
    assert!(cluster.ctl_line(&finish).is_err());
    // No other machine has the name, so the operator follows the advice.
    let file: Value = serde_json::from_slice(&fs::read(old.worker.node.node_file())?)?;
    let accept = format!(
        "node accept local/a --yes --machine-id {}",
        file["machineId"].as_str().unwrap_or_default()
    );
    until("the machine to be accepted", PATIENCE, async || cluster.ctl_line(&accept)).await?;
    // This saves the wait for the agent's next report.
    old.worker.restart(&cluster, &cluster.endpoints()).await?;
    until("the end of the recovery", PATIENCE, async || cluster.ctl_line(&finish)).await.map(drop)
}
