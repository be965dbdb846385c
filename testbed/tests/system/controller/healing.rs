//! Disks are lost, and the controller brings the cluster back. Each test has one pool of six addresses.

use std::collections::BTreeSet;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use quorate_testbed::cluster::{Cluster, PATIENCE};
use quorate_testbed::http;
use quorate_testbed::plugin::Call;
use quorate_testbed::process::output_of;
use quorate_testbed::wait::{until, until_contains, until_true};
use quorate_testbed::worker::Worker;
use serde_json::{Value, json};

use super::site::Site;
use crate::replication::recover::lose;
use crate::replication::recovery::{Container, RANGE};

pub(super) const HEALS: &str = "--kube-namespace=quorate --settings-namespace=kube-system --heal-after=1s --agents-call-within=1s";
const SECRETS: &str = "/api/v1/namespaces/kube-system/secrets";

/// With the Secrets that the chart's hook makes, and two nodes.
pub(super) async fn start(replicas: usize) -> Result<(Site, Worker, Worker)> {
    prepare(Site::with_replicas(replicas).await?).await
}

pub(super) fn create_secrets(site: &Site) -> Result<()> {
    let mut hook = Command::new(site.cluster.binaries().ctl());
    output_of(hook.env("KUBECONFIG", site.api.kubeconfig("admin")).args([
        "hook",
        "--controller=heals",
        "prepare",
    ]))
    .map(drop)
}

pub(super) async fn prepare(site: Site) -> Result<(Site, Worker, Worker)> {
    create_secrets(&site)?;
    site.cluster.create_pool("blue", RANGE).await?;
    for name in ["a", "b"] {
        site.create(
            &format!("nodes/{name}"),
            json!({"metadata": {"labels": {"kubernetes.io/os": "linux"}}}),
        )
        .await?;
        set_ready(&site, name, "True").await?;
    }
    let (a, b) = (
        Worker::start(&site.cluster, "a", RANGE).await?,
        Worker::start(&site.cluster, "b", RANGE).await?,
    );
    Ok((site, a, b))
}

pub(super) async fn set_ready(site: &Site, node: &str, status: &str) -> Result<()> {
    site.patch(
        &format!("nodes/{node}/status"),
        json!({"status": {"conditions": [{"type": "Ready", "status": status}]}}),
    )
    .await
}

/// Waits until the settings of this moment are kept. A round may have begun earlier, or lose against the other controller.
pub(super) async fn until_kept(site: &Site) -> Result<()> {
    site.rounds("settings", "ok", 6).await
}

/// Waits for more healings than the controllers had counted before.
pub(super) async fn until_healed(site: &Site, before: f64) -> Result<()> {
    let healed = async || {
        ensure!(site.metric("changes_total{change=\"healed\"}").await? > before);
        site.cluster.ready().await
    };
    until("the healing", PATIENCE * 2, healed).await
}

pub(super) async fn until_problem(site: &Site, part: &str) -> Result<()> {
    until_contains(part, async || Ok(http::get(&site.controllers[0].1, "/readyz").await?.1)).await
}

/// Starts a pod of a StatefulSet, and stops it. Returns its address.
async fn run_once(worker: &Worker, pod: &str, container: &str) -> Result<String> {
    let args = &format!("K8S_POD_NAMESPACE=shop;K8S_POD_NAME={pod};K8S_POD_UID={container}");
    let add = async || worker.plugin.run(Call { args, ..Call::new("ADD", container) })?.addresses();
    let address = until("an address", PATIENCE, add).await?.remove(0);
    worker.plugin.delete(container).map(|()| address)
}

/// All addresses that new pods can get.
async fn fill(worker: &Worker) -> Result<BTreeSet<String>> {
    let first = until("an address", PATIENCE, async || worker.plugin.add("new")).await?;
    Ok((0..8).filter_map(|it| worker.plugin.add(&format!("new{it}")).ok()).chain([first]).collect())
}

/// A refused pod and `doctor` name the controller.
fn advises_no_command(site: &Site, worker: &Worker) -> Result<()> {
    let refused = format!("{:#}", worker.plugin.add("refused").err().context("it has an address")?);
    let doctor = String::from_utf8(site.cluster.ctl_command().arg("doctor").output()?.stdout)?;
    for text in [refused, doctor] {
        ensure!(
            text.contains("the controller heals a loss of data") && !text.contains("quoratectl"),
            "{text}"
        );
    }
    Ok(())
}

fn settings(cluster: &Cluster) -> Result<String> {
    let lines = [
        "pool list -o name",
        "reservation list -o name",
        "certs revoked -o name",
        "address list -o name",
    ];
    lines.iter().map(|line| cluster.ctl_line(line)).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes"]
async fn two_controllers_heal_lost_and_old_disks() -> Result<()> {
    let (mut site, a, b) = start(3).await?;
    for _ in 0..2 {
        site.start_controller(&format!("{HEALS} --interval=300ms"))?;
    }
    let _running = [Container::start(&a, "one")?, Container::start(&b, "two")?];
    run_once(&a, "db-0", "db0").await?;
    let waiting = run_once(&a, "db-1", "db1").await?;
    site.cluster.ctl_line("certs revoke admin/mallory")?;
    for (round, lost) in (1..).zip([&[0, 1, 2][..], &[0, 2], &[]]) {
        site.cluster.agreement().await?;
        site.cluster.for_all(Cluster::kill)?;
        let copies = [0, 1, 2].map(|i| site.cluster.copy_disk(i, &format!("copy-{round}-{i}")));
        site.cluster.restart_all().await?;
        site.cluster.ready().await?;
        site.cluster.create_pool(&format!("pool-{round}"), &format!("10.{round}.0.0/24")).await?;
        site.cluster.ctl_line(&format!("reservation create 10.{round}.0.9"))?;
        until_kept(&site).await?;
        let (before, healed) =
            (settings(&site.cluster)?, site.metric("changes_total{change=\"healed\"}").await?);
        lose(&mut site.cluster, lost).await?;
        if lost.is_empty() {
            copies
                .into_iter()
                .enumerate()
                .try_for_each(|(i, copy)| site.cluster.restore_disk(i, &copy?))?;
            site.cluster.restart_all().await?;
        }
        until_healed(&site, healed).await?;
        assert_eq!(settings(&site.cluster)?, before, "round {round}");
        assert_eq!(run_once(&b, "db-1", &format!("again{round}")).await?, waiting);
    }
    site.until_event("quorate Warning Healing: the replicas have lost data: forming a new cluster")
        .await?;
    site.until_event("quorate Warning Healed").await?;
    site.until_event("If you changed settings after 20").await?;
    site.until_ctl("audit -o csv", "FinishHealing").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes"]
async fn a_silent_node_is_skipped_once_it_is_down_and_its_pods_show_their_addresses() -> Result<()>
{
    let (mut site, a, mut b) = start(1).await?;
    site.start_controller(&format!("{HEALS} --interval=300ms"))?;
    let running = Container::start(&b, "web")?;
    let (pods, pod) = ("/api/v1/namespaces/default/pods", "/api/v1/namespaces/default/pods/web");
    site.api.kubectl("create serviceaccount default")?;
    let metadata = json!({"name": "web", "annotations": {"k8s.v1.cni.cncf.io/networks": "blue"}});
    let spec = json!({"nodeName": "b", "containers": [{"name": "web", "image": "web"}]});
    site.api.send("POST", pods, &json!({"metadata": metadata, "spec": spec})).await?;
    site.api
        .send("PATCH", &format!("{pod}/status"), &json!({"status": {"podIP": "10.244.0.5"}}))
        .await?;
    until_kept(&site).await?;
    b.agent.kill()?;
    lose(&mut site.cluster, &[0]).await?;

    until_problem(&site, "ready, but have not reported: local/b.").await?;
    site.until_event("quorate Warning HealingWaits: the recovery waits for nodes that are ready")
        .await?;
    advises_no_command(&site, &a)?;
    let status = json!([{"name": "blue", "ips": [running.address]}]).to_string();
    site.api
        .send(
            "PATCH",
            pod,
            &json!({"metadata": {"annotations": {"k8s.v1.cni.cncf.io/network-status": status}}}),
        )
        .await?;
    set_ready(&site, "b", "Unknown").await?;
    site.until_event("It has gone on without local/b").await?;
    site.cluster.ctl_line("recovery skip-node local/b --force --yes")?;
    let given = fill(&a).await?;
    ensure!(given.len() == 5 && !given.contains(&running.address), "{given:?}");

    b.restart(&site.cluster, &site.cluster.endpoints()).await?;
    site.until_ctl("reservation list", "no reservations").await?;
    ensure!(a.plugin.add("last").is_err(), "the pool is full");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes"]
async fn a_dead_node_with_a_replica_and_unknown_pods_holds_no_healing_up() -> Result<()> {
    let (mut site, a, mut b) = start(3).await?;
    site.start_controller(&format!("{HEALS} --interval=300ms"))?;
    let running = Container::start(&b, "web")?;
    until_kept(&site).await?;
    site.controllers.clear();
    b.agent.kill()?;
    site.delete("nodes/b").await?;
    site.cluster.kill(2)?;
    lose(&mut site.cluster, &[0, 1]).await?;
    advises_no_command(&site, &a)?;

    site.start_controller(&format!("{HEALS} --interval=300ms"))?;
    site.until_event("HealingWaits: these replicas do not answer: quorate-2. If that lasts")
        .await?;
    site.until_event("It has gone on without local/b").await?;
    for line in ["history".to_owned(), format!("address show {}", running.address)] {
        let notes = site.cluster.ctl_command().args(line.split(' ')).output()?.stderr;
        let notes = String::from_utf8(notes)?;
        ensure!(
            notes.contains("changes until 20") && !notes.contains("lost data"),
            "{line}: {notes}"
        );
    }
    // With the disk of the replaced cluster.
    site.cluster.restart(2)?;
    until_contains("3 of 3 answer", async || {
        let doctor = String::from_utf8(site.cluster.ctl_command().arg("doctor").output()?.stdout)?;
        ensure!(!doctor.contains("not all take part"), "{doctor}");
        Ok(doctor)
    })
    .await
}

/// Its rounds are a minute apart, so only the healing can have made it apply the object again.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes"]
async fn only_the_controller_knows_that_the_disk_is_old_and_its_objects_come_first() -> Result<()> {
    let (mut site, mut a, mut b) = start(1).await?;
    [&mut a, &mut b].into_iter().try_for_each(|it| it.agent.kill())?;
    site.cluster.kill(0)?;
    let old = site.cluster.copy_disk(0, "old")?;
    site.cluster.restart_all().await?;
    site.cluster.ctl_line("reservation create 10.20.0.1")?;
    site.start_controller(&format!("{HEALS} --interval=1m"))?;
    until_true("a backup", async || {
        Ok(site.metric("changes_total{change=\"settings_kept\"}").await? > 0.0)
    })
    .await?;
    // From now on, the kept settings stay as they are.
    site.api.send("DELETE", &format!("{SECRETS}/quorate-settings-4"), &Value::Null).await?;
    site.create("reservations/printer", json!({"first": "10.20.0.2"})).await?;
    until_problem(&site, "quorate-settings-4 for the settings is missing").await?;
    site.cluster.restore_disk(0, &old)?;
    site.cluster.restart_all().await?;

    site.until_event("forming a new cluster").await?;
    for worker in [&mut a, &mut b] {
        worker.restart(&site.cluster, &site.cluster.endpoints()).await?;
    }
    assert_eq!(fill(&a).await?, (3..=6).map(|it| format!("10.20.0.{it}")).collect());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes"]
async fn large_settings_are_cut_and_damaged_ones_are_left_to_a_person() -> Result<()> {
    let (mut site, a, _b) = start(1).await?;
    // Notes that do not compress, for more than one Secret.
    let note = || String::from_iter((0..120).map(|_| format!("{:032x}", rand::random::<u128>())));
    let all =
        Vec::from_iter((1..=600).map(|it| json!({"first": format!("fd00::{it}"), "note": note()})));
    std::fs::write(
        site.cluster.folder().join("many.json"),
        json!({"version": 1, "reservations": all}).to_string(),
    )?;
    site.cluster.ctl_line("apply -f many.json")?;
    site.start_controller(&format!("{HEALS} --interval=300ms"))?;
    until_kept(&site).await?;
    ensure!(
        site.api.send("GET", &format!("{SECRETS}/quorate-settings-1"), &Value::Null).await?["data"]
            .is_object()
    );
    let before = settings(&site.cluster)?;
    lose(&mut site.cluster, &[0]).await?;
    until_healed(&site, 0.0).await?;
    assert_eq!(settings(&site.cluster)?, before);

    site.controllers.clear();
    std::fs::write(
        site.cluster.folder().join("few.json"),
        json!({"version": 1, "pools": [{"name": "blue", "cidr": RANGE}]}).to_string(),
    )?;
    site.cluster.ctl_line("apply -f few.json --prune")?;
    for number in 0..6 {
        run_once(&a, &format!("{:.240}-{number}", note()), note().get(..200).context("too short")?)
            .await?;
    }
    site.start_controller(&format!("{HEALS} --interval=300ms --max-settings-bytes=1700"))?;
    until_contains("addresses that have waited longest", async || {
        Ok(String::from_utf8(site.cluster.ctl_command().arg("doctor").output()?.stdout)?)
    })
    .await?;

    site.controllers.clear();
    for part in [0, 4] {
        site.api
            .send(
                "PATCH",
                &format!("{SECRETS}/quorate-settings-{part}"),
                &json!({"stringData": {"part": "x"}}),
            )
            .await?;
    }
    lose(&mut site.cluster, &[0]).await?;
    site.cluster.ctl_line("cluster init")?;
    site.start_controller(&format!("{HEALS} --interval=300ms"))?;
    until_problem(&site, "has no backup of the settings").await?;
    site.rounds("healing", "failed", 10).await?;
    ensure!(site.cluster.status(0).await?.recovering);
    let doctor = String::from_utf8(site.cluster.ctl_command().arg("doctor").output()?.stdout)?;
    ensure!(doctor.contains("run: quoratectl recover"), "{doctor}");
    Ok(())
}
