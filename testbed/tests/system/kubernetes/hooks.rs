//! The hooks that initialize and check the cluster, and that stop an upgrade or an uninstall.

use anyhow::Result;
use quorate_proto::v1;
use quorate_testbed::cluster::{Cluster, PATIENCE};
use quorate_testbed::kubernetes::api::Kind;
use quorate_testbed::plugin::Call;
use quorate_testbed::requests;
use quorate_testbed::wait::{until, until_contains};
use quorate_testbed::worker::{Namespace, Worker};
use serde_json::{Value, json};

use super::site::{MARKER, REPLICAS, Site};
use crate::replication::recover::lose;

const INITIALIZE: &str = "initialize --cluster=local";
const RANGE: &str = "10.20.0.0/24";

fn history(site: &Site) -> Value {
    site.get(MARKER)["data"]["history"].clone()
}

pub(super) fn add_node(site: &Site, name: &str, os: &str) {
    let node = json!({
        "metadata": {"labels": {"kubernetes.io/os": os}},
        "status": {"conditions": [{"type": "Ready", "status": "True"}]},
    });
    site.put((Kind::Node, &format!("/{name}")), node);
}

fn set_ready_agents(site: &Site, ready: u32) {
    site.put((Kind::DaemonSet, "ipam/quorate-agent"), json!({"status": {"numberReady": ready}}));
}

async fn nodes(cluster: &Cluster) -> Result<v1::ListNodesResponse> {
    Ok(cluster.client().list_nodes(v1::ListNodesRequest::default(), PATIENCE).await?)
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_first_cluster_is_fresh() -> Result<()> {
    let site = Site::new().await?;
    // It never reports, so a recovery would not end.
    add_node(&site, "silent", "linux");
    site.hook("prepare")?;
    let mut cluster = site.deploy(false).await?;
    cluster.kill(2)?;
    site.hook_fails(INITIALIZE, "the replicas are not ready")?;
    cluster.restart_and_wait(2).await?;
    site.api.lock().faults.max_writes = Some(0);
    site.hook_fails(INITIALIZE, "cannot write ConfigMap")?;
    assert_eq!(cluster.status(0).await?.role, "unborn", "the marker must be written first");
    site.api.lock().faults.max_writes = None;
    site.hook_fails(INITIALIZE, "0 of 1 agents are ready")?;
    set_ready_agents(&site, 1);

    let writes = site.api.lock().writes;
    site.hook("prepare")?;
    site.hook(INITIALIZE)?;
    assert_eq!(site.api.lock().writes, writes);
    assert!(!nodes(&cluster).await?.recovering);

    // The namespace is deleted, with the volumes. With no node left, nothing but the marker holds the recovery up.
    drop(cluster);
    site.api.lock().retain(|object| object["metadata"]["name"] == "quorate-installation");
    site.hook("prepare")?;
    let cluster = site.deploy(false).await?;
    site.hook_fails(INITIALIZE, "was in use here before")?;
    assert!(nodes(&cluster).await?.recovering);
    site.hook_fails("uninstall", "the cluster is recovering")
}

#[tokio::test(flavor = "multi_thread")]
async fn each_sign_of_an_earlier_cluster_rules_out_fresh() -> Result<()> {
    let claimed = |name| json!({"spec": {"claimRef": {"namespace": "gone", "name": name}}});
    for (name, object, expected) in [
        ((Kind::Volume, "/z"), claimed("data-quorate-exporter-0"), "new"),
        ((Kind::Volume, "/z"), claimed("data-quorate-1"), "in-use"),
        ((Kind::VolumeClaim, "ipam/data-quorate-2"), json!({}), "in-use"),
        (REPLICAS, json!({}), "in-use"),
        (MARKER, json!({}), "in-use"),
        (MARKER, json!({"data": {"history": "new"}}), "empty"),
    ] {
        let site = Site::new().await?;
        site.put((Kind::Volume, "/a"), claimed("data-postgres-0"));
        site.put(name, object);
        site.hook("prepare --skip-replica-check")?;
        assert_eq!(history(&site), expected, "{name:?}");
    }
    let site = Site::new().await?;
    site.api.lock().faults.forbidden = vec!["persistentvolumes"];
    site.hook_fails("prepare", "403")?;
    assert_eq!(history(&site), Value::Null);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_attempt_gives_addresses_once_every_node_has_reported() -> Result<()> {
    let site = Site::new().await?;
    add_node(&site, "windows", "windows");
    add_node(&site, "worker", "linux");
    set_ready_agents(&site, 1);
    site.hook("prepare")?;
    // The pods of the first attempt never start. That stops neither an uninstall nor an upgrade.
    site.put(REPLICAS, json!({"spec": {"replicas": 3}}));
    site.hook("uninstall")?;
    site.hook("prepare")?;
    let cluster = site.deploy(false).await?;
    site.hook_fails(INITIALIZE, "local/worker")?;
    let worker = Worker::start(&cluster, "worker", RANGE).await?;
    site.hook(INITIALIZE)?;
    assert_eq!(history(&site), "in-use");
    worker.plugin.add("web").map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_an_address_outweighs_an_empty_marker() -> Result<()> {
    let site = Site::new().await?;
    add_node(&site, "worker", "linux");
    set_ready_agents(&site, 1);
    site.put(MARKER, json!({"data": {"history": "empty"}}));
    let mut cluster = site.deploy(true).await?;
    let worker = Worker::start(&cluster, "worker", RANGE).await?;
    let namespace = Namespace::create()?;
    let add = Call { netns: &namespace.path(), ..Call::new("ADD", "web") };
    worker.plugin.run(add)?.succeeded()?;
    cluster.for_all(Cluster::wipe)?;
    cluster.restart_all().await?;
    site.hook_fails(INITIALIZE, "was in use here before")?;
    assert_eq!(history(&site), "in-use");
    assert!(nodes(&cluster).await?.recovering);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn volumes_from_before_an_installation_elsewhere_are_refused() -> Result<()> {
    let site = Site::new().await?;
    let claim = (Kind::VolumeClaim, "ipam/data-quorate-0");
    site.put(claim, json!({}));
    site.put(MARKER, json!({"data": {"history": "in-use", "namespace": "elsewhere"}}));
    for hook in ["prepare", "prepare --skip-replica-check"] {
        site.hook_fails(hook, "last in use in namespace elsewhere")?;
    }
    site.api.lock().delete(claim.0, claim.1);
    site.hook("prepare")?;
    assert_eq!(history(&site), "in-use");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_check_gets_an_address_and_leaves_nothing() -> Result<()> {
    let site = Site::new().await?;
    let cluster = site.deploy(true).await?;
    let worker = Worker::start(&cluster, "worker", RANGE).await?;
    let check = format!("check --plugin={} --node-file=", cluster.binaries().plugin().display());
    let check = format!("{check}{}", worker.node.node_file().display());
    for _ in 0..2 {
        site.expect(&format!("hook {check}"), 0, "got the address 192.0.2.")?;
    }
    let pools = cluster.client().list_pools(v1::ListPoolsRequest::default(), PATIENCE).await?;
    assert_eq!(pools.pools, []);
    let held: Vec<_> = nodes(&cluster).await?.nodes.iter().map(|node| node.attachments).collect();
    assert_eq!(held, [0]);

    site.hook_fails("check --plugin=/bin/false", "the plugin's ADD failed")
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upgrade_needs_every_member() -> Result<()> {
    let site = Site::new().await?;
    let mut cluster = site.deploy(true).await?;
    cluster.make_leader(2).await?;
    site.put(REPLICAS, json!({"spec": {"replicas": 5}}));
    site.hook("prepare")?;
    site.put(REPLICAS, json!({"spec": {"replicas": 2}}));
    site.hook_fails("prepare", "member remove quorate-2")?;
    site.hook_fails("prepare --skip-replica-check", "member remove quorate-2")?;
    site.put(REPLICAS, json!({"spec": {"replicas": 3}}));
    for lost in [1, 2] {
        cluster.kill(lost)?;
        site.hook_fails("prepare", "a replica is missing")?;
    }
    site.hook("prepare --skip-replica-check --timeout=1s")
}

#[tokio::test(flavor = "multi_thread")]
async fn an_uninstall_needs_proof_that_no_address_is_in_use() -> Result<()> {
    let site = Site::new().await?;
    let cluster = site.deploy(true).await?;
    site.hook("prepare")?;
    let worker = Worker::start(&cluster, "worker", RANGE).await?;
    worker.plugin.add("web")?;
    site.hook_fails("uninstall", "1 in all")?;
    worker.plugin.delete("web")?;
    // Its DEL goes to whereabouts.
    cluster.client().set_handover(requests::handover(RANGE, &[]), PATIENCE).await?;
    let old = requests::attachment("other", "blue", "old");
    let attachments = vec![requests::foreign(old, None, "10.20.0.9/24")];
    cluster.client().import(v1::ImportRequest { attachments, dry_run: false }, PATIENCE).await?;
    site.api.lock().faults.forbidden = vec!["portforward"];
    site.hook_fails("uninstall --timeout=2s", "cannot tell")?;
    assert_eq!(history(&site), "in-use");
    site.api.lock().faults.forbidden.clear();
    site.hook("uninstall")?;
    assert_eq!(history(&site), "empty");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn kept_settings_are_forgotten_only_if_nothing_needs_them() -> Result<()> {
    let (site, index) = (Site::new().await?, (Kind::Secret, "kube-system/quorate-settings"));
    let keep = || site.put(index, json!({"data": {"location": "e30="}}));
    let is_kept = || site.get(index)["data"].is_object();
    keep();
    site.hook("--controller=heals prepare")?;
    assert!(!is_kept(), "they are those of an earlier installation");
    let cluster = site.deploy(false).await?;
    keep();
    site.hook(&format!("--controller=keeps-settings {INITIALIZE}"))?;
    assert!(is_kept());
    site.hook(&format!("--controller=off {INITIALIZE}"))?;
    assert!(!is_kept(), "they would grow old");

    keep();
    drop(cluster);
    site.api.lock().retain(|object| object["metadata"]["name"] != "quorate");
    site.hook("--controller=off prepare")?;
    let _cluster = site.deploy(false).await?;
    site.hook_fails(&format!("--controller=off {INITIALIZE}"), "quoratectl recover")?;
    assert!(is_kept(), "the recovery needs them");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn disks_that_are_lost_one_after_the_other_lead_to_the_recovery() -> Result<()> {
    let site = Site::new().await?;
    let mut cluster = site.deploy(true).await?;
    for lost in [&[0, 1][..], &[2]] {
        lose(&mut cluster, lost).await?;
        until_contains("joining", async || Ok(cluster.status(0).await?.role)).await?;
        until("the loss to show", PATIENCE, async || {
            site.expect("cluster status", 1, "run `quoratectl recover`")
        })
        .await?;
        site.hook_fails("prepare", "Run `quoratectl recover`")?;
        site.hook_fails(INITIALIZE, "Run `quoratectl recover`")?;
        site.hook("--controller=heals prepare")?;
    }
    Ok(())
}
