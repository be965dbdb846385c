//! Real agents beside pods of whereabouts, through restores, old disks and changes of the leader.

use std::fs;
use std::path::PathBuf;

use anyhow::{Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorate_client::Reason;
use quorate_cri::v1::PodSandboxMetadata;
use quorate_proto::v1;
use quorate_testbed::allocated;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::cri::Runtime;
use quorate_testbed::plugin::{CLUSTER, Call};
use quorate_testbed::wait::{until, until_true};
use quorate_testbed::worker::Worker;
use serde_json::json;

const RANGE: &str = "10.5.0.0/24";

/// A node with a runtime. The id of a sandbox is also the uid of its pod.
struct Node {
    worker: Worker,
    runtime: Runtime,
}

impl Node {
    /// Its agent makes a pass at its start, when the cluster is back, and after each `round`.
    async fn start(cluster: &Cluster, name: &str, round: &str) -> Result<Node> {
        let runtime = Runtime::serve(cluster.folder().join(format!("{name}.sock")))?;
        let flags = vec![
            format!("--runtime-socket={}", runtime.socket().display()),
            format!("--reconcile-interval={round}"),
            "--refresh-interval=200ms".to_owned(),
            "--listings-apart=50ms".to_owned(),
        ];
        Ok(Node { worker: Worker::start_with(cluster, name, RANGE, flags).await?, runtime })
    }

    fn result(&self, id: &str) -> PathBuf {
        self.worker.node.folder().join(format!("results/blue-{id}-net1"))
    }

    fn list(&self, pod: &str, id: &str) {
        let (name, uid) = (pod.to_owned(), id.to_owned());
        let pod = PodSandboxMetadata { name, uid, namespace: "shop".into(), attempt: 0 };
        self.runtime.add_for(Some(pod), id, &self.worker.node.folder().join("no-netns"));
    }

    /// Runs a pod that has an address from whereabouts.
    fn run_foreign(&self, pod: &str, address: &str) -> Result<()> {
        let config = json!({"cniVersion": "1.0.0", "name": "blue", "type": "macvlan",
            "ipam": {"type": "whereabouts", "range": RANGE}});
        let cached = json!({"kind": "cniCacheV1", "containerId": pod, "ifName": "net1",
            "networkName": "blue", "config": BASE64_STANDARD.encode(config.to_string()),
            "result": {"ips": [{"address": format!("{address}/24")}]}});
        fs::write(self.result(pod), cached.to_string())?;
        self.list(pod, pod);
        Ok(())
    }

    /// Runs a pod with an address from Quorate, and returns that.
    fn run(&self, pod: &str, id: &str) -> Result<String> {
        self.list(pod, id);
        let args = &format!("K8S_POD_NAMESPACE=shop;K8S_POD_NAME={pod};K8S_POD_UID={id}");
        let call = Call { args, ifname: "net1", ..Call::new("ADD", id) };
        let address = self.worker.plugin.run(call)?.addresses()?.remove(0);
        Ok(address.trim_end_matches("/24").to_owned())
    }

    /// Waits for a pass that begins after this call: one that records a new pod.
    async fn wait_for_pass(&self, pod: &str, address: &str) -> Result<()> {
        let marks = self.worker.node.files("imported")?.len();
        self.run_foreign(pod, address)?;
        self.worker.wait_for_files("imported", marks + 1).await
    }
}

async fn upgrade(cluster: &Cluster) -> Result<String> {
    until("the upgrade", PATIENCE, async || cluster.ctl(&["cluster", "upgrade", "--yes"])).await
}

fn serve(cluster: &Cluster) -> Result<String> {
    cluster.ctl(&["pool", "create", "blue", "--cidr", RANGE])
}

async fn in_use(cluster: &Cluster) -> Result<Vec<String>> {
    let all = allocated::addresses(cluster.client()).await?;
    Ok(all.into_iter().map(|one| one.address).collect())
}

async fn finish_recovery(cluster: &Cluster, nodes: &[&str]) -> Result<()> {
    let lines: Vec<_> = nodes.iter().map(|node| format!("{CLUSTER}/{node}\n")).collect();
    fs::write(cluster.folder().join("nodes"), lines.concat())?;
    let line = "recovery finish --yes --nodes nodes";
    until("the nodes to report", PATIENCE, async || cluster.ctl_line(line).map(drop)).await
}

/// The pods of each duplicate, once there are that many duplicates.
async fn duplicates(cluster: &Cluster, count: u64) -> Result<Vec<String>> {
    until("the duplicates", PATIENCE, async || {
        let request = v1::ListAgentsRequest { duplicates: true, ..Default::default() };
        let answer = cluster.client().list_agents(request, PATIENCE).await?;
        ensure!(answer.duplicate_count == count, "{:?}", answer.duplicates);
        let users = answer.duplicates.into_iter().flat_map(|one| one.users);
        anyhow::Ok(users.filter_map(|user| Some(user.pod?.name)).collect())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_change_of_only_the_type_a_duplicate_is_named_and_no_further_one_is_made()
-> Result<()> {
    let cluster = Cluster::single().await?;
    let node = Node::start(&cluster, "a", "300ms").await?;
    node.run_foreign("old", "10.5.0.1")?;
    node.run_foreign("other", "10.5.0.2")?;
    assert_eq!(node.run("first", "first")?, "10.5.0.1", "the range was not served before");
    assert_eq!(duplicates(&cluster, 1).await?, ["first", "old"]);
    assert_eq!(node.run("second", "second")?, "10.5.0.3");

    // Its DEL is lost, so it stays an owner for some minutes.
    node.runtime.remove("old");
    duplicates(&cluster, 0).await?;
    assert_eq!(in_use(&cluster).await?, ["10.5.0.1", "10.5.0.1", "10.5.0.2", "10.5.0.3"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_learns_what_whereabouts_gave_while_the_cluster_was_lost() -> Result<()> {
    let mut cluster = Cluster::single().await?;
    serve(&cluster)?;
    let node = Node::start(&cluster, "a", "300ms").await?;
    let backup = &cluster.backup()?;
    cluster.kill(0)?;
    node.run_foreign("web", "10.5.0.1")?;
    cluster.restore_backup(backup)?;
    finish_recovery(&cluster, &["a"]).await?;
    assert_eq!(in_use(&cluster).await?, ["10.5.0.1"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_imported_address_that_an_old_disk_lacks_starts_a_recovery() -> Result<()> {
    lose_an_import(Cluster::single().await?).await
}

async fn lose_an_import(mut cluster: Cluster) -> Result<()> {
    let node = Node::start(&cluster, "a", "300ms").await?;
    cluster.kill(0)?;
    let copy = cluster.copy_disk(0, "before-the-pool")?;
    cluster.restart(0)?;
    cluster.ready().await?;
    upgrade(&cluster).await?;
    serve(&cluster)?;
    node.run_foreign("old", "10.5.0.1")?;
    node.worker.wait_for_files("ledger", 1).await?;

    cluster.kill(0)?;
    cluster.restore_disk(0, &copy)?;
    cluster.restart(0)?;
    let nodes = async || cluster.client().list_nodes(Default::default(), PATIENCE).await;
    until_true("a recovery", async || Ok(nodes().await?.recovering)).await?;
    finish_recovery(&cluster, &["a"]).await?;
    assert_eq!(in_use(&cluster).await?, ["10.5.0.1"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_waits_for_a_node_that_fell_silent_under_the_old_one() -> Result<()> {
    let mut cluster = Cluster::start(Config::default()).await?;
    let mut node = Node::start(&cluster, "silent", "300ms").await?;
    until("the agent's status", PATIENCE, async || {
        let agents = cluster.client().list_agents(Default::default(), PATIENCE).await?.agents;
        ensure!(agents.iter().any(|agent| agent.handovers_checked.is_some()), "{agents:?}");
        anyhow::Ok(())
    })
    .await?;
    node.worker.agent.kill()?;
    node.run_foreign("forced", "10.5.0.1")?;
    let begun = cluster.client().set_handover(super::handover(RANGE, &[], ""), PATIENCE).await?;
    let since = begun.handover.as_ref().and_then(|handover| handover.revision);
    let checked_by = Some(v1::CheckedBy { cluster: CLUSTER.into(), since, skipped: Vec::new() });
    let end = v1::SetHandoverRequest { handover: begun.handover, end: true, checked_by };

    let leader = cluster.leader().await?;
    cluster.make_leader((leader + 1) % 3).await?;
    cluster.kill(leader)?;
    let refused = cluster.client().set_handover(end.clone(), PATIENCE).await.unwrap_err();
    assert_eq!(refused.reason, Some(Reason::NodesSilent), "{refused}");

    node.worker.restart(&cluster, &cluster.endpoints()).await?;
    until("the check", PATIENCE, async || {
        cluster.client().set_handover(end.clone(), PATIENCE).await
    })
    .await?;
    assert_eq!(in_use(&cluster).await?, ["10.5.0.1"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_imported_pod_that_is_made_again_at_once_gets_its_address_back() -> Result<()> {
    let cluster = Cluster::single().await?;
    serve(&cluster)?;
    // No later pass may be what releases the address.
    let mut node = Node::start(&cluster, "a", "1h").await?;
    node.run_foreign("db-0", "10.5.0.7")?;
    node.worker.restart(&cluster, &cluster.endpoints()).await?;
    node.worker.wait_for_files("imported", 1).await?;
    node.runtime.remove("db-0");
    fs::remove_file(node.result("db-0"))?;
    assert_eq!(node.run("db-0", "second")?, "10.5.0.7");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_guest_of_whereabouts_keeps_its_address_while_a_recovery_waits_for_another_node()
-> Result<()> {
    let mut cluster = Cluster::single().await?;
    let node = Node::start(&cluster, "a", "300ms").await?;
    let mut slow = Node::start(&cluster, "slow", "300ms").await?;
    assert_eq!(slow.run("web", "web")?, "10.5.0.1");
    let backup = &cluster.backup()?;
    slow.worker.plugin.run(Call { ifname: "net1", ..Call::new("DEL", "web") })?;
    slow.runtime.remove("web");
    slow.worker.agent.kill()?;

    let source = "virt-launcher-erp-aaaaa";
    node.wait_for_pass(source, "10.5.0.1").await?;
    node.wait_for_pass("virt-launcher-erp-bbbbb", "10.5.0.2").await?;
    node.runtime.remove(source);
    fs::remove_file(node.result(source))?;
    node.worker.wait_for_files("imported", 1).await?;
    node.wait_for_pass("before", "10.5.0.3").await?;

    cluster.restore_backup(backup)?;
    // The backup has the guest's address for `web`, which stays an owner until its agent releases it.
    node.wait_for_pass("during", "10.5.0.4").await?;
    node.wait_for_pass("later", "10.5.0.5").await?;
    slow.worker.restart(&cluster, &cluster.endpoints()).await?;
    finish_recovery(&cluster, &["a", "slow"]).await?;
    let all = allocated::addresses(cluster.client()).await?;
    let owners = all.into_iter().filter(|one| one.address == "10.5.0.1");
    let pods: Vec<_> = owners.filter_map(|one| Some(one.allocation?.pod?.name)).collect();
    assert!(pods.iter().any(|pod| pod == "virt-launcher-erp-bbbbb"), "{pods:?}");
    Ok(())
}
