//! Addresses wait for as long as their StatefulSet or VirtualMachine exists.

use anyhow::{Result, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_testbed::cluster::PATIENCE;
use quorate_testbed::requests;
use quorate_testbed::wait::until_contains;
use quorate_testbed::worker::Worker;
use serde_json::json;

use super::healing::{HEALS, create_secrets, until_problem};
use super::site::Site;
use super::switched_off::{start_pod, try_pod};

/// It has two addresses.
const RANGE: &str = "10.20.0.0/30";
const FLAGS: &str = "--interval=200ms --end-waits-after=300ms";

const VM_DEFINITION: &str = "
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: virtualmachines.kubevirt.io}
spec:
  group: kubevirt.io
  scope: Namespaced
  names: {kind: VirtualMachine, plural: virtualmachines}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]";

async fn create_stateful_set(site: &Site, name: &str) -> Result<()> {
    let labels = json!({"app": "db"});
    let pod = json!({"containers": [{"name": "db", "image": "db"}]});
    let spec = json!({"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}});
    let object = json!({"metadata": {"name": name}, "spec": spec});
    site.api.send("POST", "/apis/apps/v1/namespaces/shop/statefulsets", &object).await.map(drop)
}

async fn run_once(worker: &Worker, pod: &str) -> Result<String> {
    let address = start_pod(worker, pod, pod).await?;
    worker.plugin.delete(pod).map(|()| address)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes"]
async fn an_address_waits_until_its_workload_is_known_to_be_deleted() -> Result<()> {
    let mut site = Site::with_replicas(1).await?;
    site.cluster.create_pool("blue", RANGE).await?;
    site.api.apply(VM_DEFINITION)?;
    site.api.kubectl("wait --for=condition=Established crd/virtualmachines.kubevirt.io")?;
    site.api.kubectl("create namespace shop")?;
    site.api.apply("{apiVersion: kubevirt.io/v1, kind: VirtualMachine, metadata: {name: erp, namespace: shop}}")?;
    create_stateful_set(&site, "db").await?;
    site.start_controller(FLAGS)?;
    let worker = Worker::start(&site.cluster, "first", RANGE).await?;
    let of_db = start_pod(&worker, "db-0", "db-0").await?;
    site.until_ctl(&format!("address show {of_db}"), "StatefulSet shop/db").await?;
    site.until_ctl("address list -o csv", "StatefulSet shop/db").await?;
    worker.plugin.delete("db-0")?;
    let of_vm = run_once(&worker, "virt-launcher-erp-x7k2p").await?;
    site.until_ctl(&format!("address show {of_db}"), "StatefulSet shop/db is deleted").await?;
    site.until_ctl("address list --cooling -o csv", "after VirtualMachine shop/erp").await?;
    let refused = format!("{:#}", try_pod(&worker, "web", "refused").unwrap_err());
    ensure!(refused.contains("addresses wait for pods"), "{refused}");

    let writes =
        || anyhow::Ok(site.cluster.ctl_line("audit -o csv")?.matches("SetWorkloads").count());
    let before = writes()?;
    site.rounds("statefulsets", "ok", 5).await?;
    assert_eq!(writes()?, before);

    site.api.kubectl("-n shop delete virtualmachine erp")?;
    assert_eq!(start_pod(&worker, "web", "one").await?, of_vm);

    // As if Kubernetes had been restored without it.
    site.controllers.clear();
    site.api.kubectl("-n shop delete statefulset db")?;
    site.start_controller(FLAGS)?;
    until_problem(&site, "most statefulsets are missing").await?;
    until_contains("StatefulSet shop/db", async || {
        Ok(String::from_utf8(site.cluster.ctl_command().arg("doctor").output()?.stdout)?)
    })
    .await?;
    site.rounds("statefulsets", "failed", 5).await?;
    ensure!(try_pod(&worker, "web", "early").is_err());

    let ended = site.cluster.ctl_line(&format!("address release {of_db} --owner shop/db-0"))?;
    ensure!(ended.contains("no longer waits for local/shop/db-0"), "{ended}");
    assert_eq!(start_pod(&worker, "web", "two").await?, of_db);
    site.rounds("statefulsets", "ok", 2).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes, and takes long"]
async fn five_thousand_waiting_addresses_fit_into_100_mib_and_cause_no_writes() -> Result<()> {
    let mut site = Site::start().await?;
    site.cluster.create_pool("blue", "10.0.0.0/16").await?;
    site.api.kubectl("create namespace shop")?;
    let run_once = async |n: u32| {
        create_stateful_set(&site, &format!("db{n}")).await?;
        let attachment = requests::attachment("first", "blue", &format!("db{n}"));
        let mut add = requests::allocate(&attachment, "blue");
        add.pod = Some(requests::pod("shop", &format!("db{n}-0")));
        site.cluster.client().allocate(add, PATIENCE).await?;
        anyhow::Ok(site.cluster.client().release(requests::release(&attachment), PATIENCE).await?)
    };
    stream::iter(0..5_000).map(run_once).buffer_unordered(8).try_for_each(async |_| Ok(())).await?;
    create_secrets(&site)?;
    site.start_controller(&format!("--interval=1s {HEALS}"))?;
    site.rounds("statefulsets", "ok", 2).await?;
    let waiting = site.cluster.ctl_line("address list --cooling -o csv")?;
    assert_eq!(waiting.matches("after StatefulSet shop/db").count(), 5_000);

    // The first copy of the settings with these waits.
    site.rounds("settings", "ok", 2).await?;
    let written = async || {
        let secrets =
            site.api.kubectl("-n kube-system get secrets -o jsonpath={..resourceVersion}")?;
        anyhow::Ok((site.cluster.status(0).await?.applied_index, secrets))
    };
    let before = written().await?;
    site.rounds("statefulsets", "ok", 10).await?;
    assert_eq!(written().await?, before);
    let peak_mib = site.peak_mib()?;
    println!("the controller has needed at most {peak_mib} MiB");
    ensure!(peak_mib < 100);
    Ok(())
}
