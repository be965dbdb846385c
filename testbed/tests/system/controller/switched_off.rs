//! Nodes that Kubernetes calls out of service.

use anyhow::{Result, ensure};
use quorate_testbed::cluster::{Config, PATIENCE};
use quorate_testbed::plugin::{CLUSTER, Call};
use quorate_testbed::wait::until;
use quorate_testbed::worker::Worker;
use serde_json::json;

use super::healing::{self, HEALS, set_ready, until_kept};
use super::site::Site;
use crate::replication::recover::lose;
use crate::replication::recovery::Container;

const RANGE: &str = "10.20.0.0/24";

pub(super) fn try_pod(worker: &Worker, pod: &str, container: &str) -> Result<String> {
    let args = &format!("K8S_POD_NAMESPACE=shop;K8S_POD_NAME={pod};K8S_POD_UID={container}");
    Ok(worker.plugin.run(Call { args, ..Call::new("ADD", container) })?.addresses()?.remove(0))
}

pub(super) async fn start_pod(worker: &Worker, pod: &str, container: &str) -> Result<String> {
    until("an address", PATIENCE, async || try_pod(worker, pod, container)).await
}

async fn taint(site: &Site, node: &str) -> Result<()> {
    let taint = json!({"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"});
    site.patch(&format!("nodes/{node}"), json!({"spec": {"taints": [taint]}})).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes"]
async fn only_a_node_that_is_tainted_and_silent_passes_its_addresses_on() -> Result<()> {
    let arguments =
        format!("--expected-controller={CLUSTER} --min-silence-s=5 --wait-for-agents-s=12");
    let mut site =
        Site::with_config(Config { replicas: 1, ..Config::with_arguments(&arguments) }).await?;
    site.cluster.create_pool("blue", RANGE).await?;
    let start = async |name| {
        site.create(&format!("nodes/{name}"), json!({})).await?;
        Worker::start(&site.cluster, name, RANGE).await
    };
    let (heard, mut off) = (start("heard").await?, start("off").await?);
    let (mut cut, mut deleted) = (start("cut").await?, start("deleted").await?);
    let running = Container::start(&heard, "web")?;
    let of_off = start_pod(&off, "db-0", "first-0").await?;
    let of_cut = start_pod(&cut, "db-1", "first-1").await?;
    let of_deleted = start_pod(&deleted, "db-2", "first-2").await?;
    [&mut off, &mut cut, &mut deleted].into_iter().try_for_each(|it| it.agent.kill())?;
    site.delete("nodes/deleted").await?;
    taint(&site, "heard").await?;
    taint(&site, "off").await?;

    // The successor asks before any controller runs.
    let refused = format!("{:#}", try_pod(&heard, "db-0", "early").unwrap_err());
    ensure!(
        refused.contains("IN_DOUBT") && refused.contains("waits for its earlier address"),
        "{refused}"
    );
    site.start_controller("--interval=200ms")?;
    // A taint that the controller has seen outlasts its Node.
    site.rounds("out_of_service", "ok", 2).await?;
    site.delete("nodes/off").await?;
    assert_eq!(start_pod(&heard, "db-0", "second-0").await?, of_off);
    site.until_event("off Normal AddressesReleased: The node is out of service").await?;
    site.until_ctl("audit -o csv", "ReleaseNode").await?;
    assert_ne!(start_pod(&heard, "db-1", "second-1").await?, of_cut);
    assert_ne!(start_pod(&heard, "db-2", "second-2").await?, of_deleted);
    site.rounds("out_of_service", "ok", 10).await?;
    let held = site.cluster.ctl_line("address list -o name")?;
    ensure!([&running.address, &of_cut, &of_deleted].iter().all(|it| held.contains(*it)), "{held}");
    assert_eq!(site.metric("changes_total{change=\"node_released\"}").await?, 1.0);

    // A taint can come long after the silence.
    taint(&site, "cut").await?;
    site.until_event("cut Normal AddressesReleased").await?;
    off.restart(&site.cluster, &site.cluster.endpoints()).await?;
    start_pod(&off, "db-3", "first-3").await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes"]
async fn the_pods_of_a_skipped_node_pass_their_addresses_on_too() -> Result<()> {
    let arguments = format!(
        "--expected-controller={CLUSTER} --healing-controller={CLUSTER} --min-silence-s=60"
    );
    let site = Site::with_config(Config { replicas: 1, ..Config::with_arguments(&arguments) });
    let (mut site, a, mut b) = healing::prepare(site.await?).await?;
    site.start_controller(&format!("{HEALS} --interval=300ms"))?;
    site.api.kubectl("create namespace shop")?;
    site.api.kubectl("--namespace shop create serviceaccount default")?;
    let mut shown = Vec::new();
    for name in ["job", "db-0"] {
        let address = start_pod(&b, name, name).await?;
        let status = json!([{"name": "shop/blue", "interface": "eth0", "ips": [address]}]);
        let annotations = json!({"k8s.v1.cni.cncf.io/network-status": status.to_string()});
        let pod = json!({"metadata": {"name": name, "annotations": annotations},
            "spec": {"nodeName": "b", "containers": [{"name": name, "image": name}]}});
        site.api.send("POST", "/api/v1/namespaces/shop/pods", &pod).await?;
        shown.push(address);
    }
    until_kept(&site).await?;
    b.agent.kill()?;
    set_ready(&site, "b", "Unknown").await?;
    lose(&mut site.cluster, &[0]).await?;
    site.until_event("It has gone on without local/b").await?;

    taint(&site, "b").await?;
    assert_eq!(start_pod(&a, "db-0", "successor").await?, shown[1]);
    assert_ne!(start_pod(&a, "web", "web").await?, shown[0]);
    Ok(())
}
