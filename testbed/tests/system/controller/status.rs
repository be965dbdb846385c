//! `kubectl get` alone shows what is true.

use std::process::Command;

use anyhow::{Result, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_proto::v1;
use quorate_testbed::cluster::PATIENCE;
use quorate_testbed::process::output_of;
use quorate_testbed::requests;
use quorate_testbed::wait::{until, until_true};
use quorate_testbed::worker::Worker;
use serde_json::json;

use super::healing::create_secrets;
use super::site::Site;

const FLAGS: &str =
    "--interval=500ms --kube-namespace=quorate --settings-namespace=kube-system --no-healing";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes"]
async fn the_status_shows_why_pods_get_no_address() -> Result<()> {
    let mut site = Site::start().await?;
    create_secrets(&site)?;
    site.start_controller(FLAGS)?;
    a_full_pool(&site).await?;
    a_parent_without_subnets(&site).await?;
    a_move(&site).await?;
    what_has_no_object(&site).await?;
    the_installation(&site).await?;
    an_old_status_is_written_again(&site).await?;
    an_outage_and_a_recovery(&mut site).await?;
    an_uninstall(&mut site).await
}

async fn a_full_pool(site: &Site) -> Result<()> {
    site.create("pools/tiny", json!({"cidr": "10.1.0.0/30"})).await?;
    site.until_listed("pool tiny", "STATUS CHECKED AGE tiny 10.1.0.0/30 0 2 Ready").await?;
    for pod in ["shop/a", "shop/b"] {
        site.start_pod(pod, "tiny").await?;
    }
    site.until_listed("pool tiny", " 2 0 Full ").await?;
    site.api.kubectl("wait --for condition=Assigning=false --timeout 0 pool/tiny")?;
    site.until_event("tiny Warning Full: all its addresses are in use").await?;
    // The next pod gets an address that cools down.
    site.end_pod("a", "tiny").await?;
    site.until_listed("pool tiny", " 1 0 Ready ").await?;
    site.until_event("tiny Normal Assigning").await?;
    site.patch("pools/tiny", json!({"spec": {"disabled": true}})).await?;
    site.until_listed("pool tiny -o wide", "`disabled: false` in the spec of a Pool enables it")
        .await?;
    site.until_event("tiny Warning Disabled").await?;
    site.patch("pools/tiny", json!({"spec": {"disabled": false}})).await?;
    site.until_listed("pool tiny", " Ready ").await?;
    site.end_pod("b", "tiny").await
}

async fn a_parent_without_subnets(site: &Site) -> Result<()> {
    site.create("pools/rail", json!({"cidr": "10.2.0.0/27", "perNode": {"prefix": 28}})).await?;
    site.until_ready(&["pools/rail"]).await?;
    for node in ["first", "second"] {
        site.cluster.allocate(node, "rail", "web").await?;
    }
    site.until_listed("pool rail -o wide", " 2/2 default OutOfSubnets ").await?;
    site.until_event("rail Warning OutOfSubnets").await?;
    site.patch("pools/rail", json!({"spec": {"cidr": "10.2.0.0/26"}})).await?;
    site.until_listed("pool rail -o wide", " 2/4 default Ready ").await?;
    for number in 0..13 {
        site.start_pod(&format!("shop/p{number}"), "rail").await?;
    }
    site.until_listed("pool rail -o wide", "the subnets of these nodes are full: first.").await?;
    for number in 0..13 {
        site.end_pod(&format!("p{number}"), "rail").await?;
    }
    for node in ["first", "second"] {
        let del = requests::release(&requests::attachment(node, "rail", "web"));
        site.cluster.client().release(del, PATIENCE).await?;
    }
    site.remove("pools/rail").await
}

async fn a_move(site: &Site) -> Result<()> {
    site.create("pools/blue", json!({"cidr": "10.3.0.0/24"})).await?;
    site.until_ready(&["pools/blue"]).await?;
    for pod in ["shop/web", "shop/db-0"] {
        site.start_pod(pod, "blue").await?;
    }
    site.patch("pools/blue", json!({"spec": {"cidr": "10.4.0.0/24", "movedFrom": "10.3.0.0/24"}}))
        .await?;
    site.until_listed("pool blue", "10.4.0.0/24, from 10.3.0.0/24 2 254 Moving").await?;
    site.until_event("blue Normal Moving: restart the pods that still have addresses of 10.3.0.0/24: shop/web on first").await?;
    site.end_pod("web", "blue").await?;
    let left = json!(["shop/db-0 on first (10.3.0.2)"]);
    until_true("one pod", async || {
        Ok(site.get("pools/blue").await?["status"]["podsToRestart"] == left)
    })
    .await?;
    site.cluster.ctl_line("pool enable blue-old")?;
    site.end_pod("db-0", "blue").await?;
    let advice = "pool disable blue-old --space default";
    site.until_listed("pool blue -o wide", advice).await?;
    site.cluster.ctl_line(advice)?;
    site.until_listed("pool blue", "blue 10.4.0.0/24 0 254 Ready").await?;
    site.until_event("blue Normal Moved").await?;
    ensure!(!site.cluster.ctl_line("pool list")?.contains("blue-old"));
    Ok(())
}

async fn what_has_no_object(site: &Site) -> Result<()> {
    let worker = Worker::start(&site.cluster, "tenant", "10.8.0.0/16").await?;
    worker.plugin.add("web")?;
    site.until_listed("undeclaredranges", " 10.8.0.0/16 Network 1 65533 Ready ").await?;
    site.create("pools/inside", json!({"cidr": "10.8.1.0/24", "namespaces": ["bank"]})).await?;
    site.until_ready(&["pools/inside"]).await?;
    site.until_listed("undeclaredranges", " 10.8.0.0/16 Network 1 65279 Ready ").await?;

    let add = requests::allocate(&requests::attachment("first", "blue", "probe"), "blue");
    let (address, mac) = ("10.4.0.1".into(), "02:00:5e:10:00:01".into());
    let answers = vec![v1::ProbeAnswer { address, mac, is_new: true, ..Default::default() }];
    let abort = v1::AbortRequest {
        attachment: add.attachment.clone(),
        stamp: add.stamp,
        answers,
        ..Default::default()
    };
    site.cluster.client().allocate(add, PATIENCE).await?;
    site.cluster.client().abort(abort, PATIENCE).await?;
    site.until_listed("quorate", " 10.4.0.1 Probe ").await?;
    site.until_listed("undeclaredranges -o wide", "device 02:00:5e:10:00:01 has answered").await?;
    site.cluster.ctl_line("reservation delete 10.4.0.1")?;

    site.create("pools/adopted", json!({"name": "10.8.0.0/16", "cidr": "10.8.0.0/16"})).await?;
    until_true("none is left", async || {
        Ok(site.get("undeclaredranges").await?["items"] == json!([]))
    })
    .await?;
    worker.plugin.delete("web").map(drop)
}

async fn the_installation(site: &Site) -> Result<()> {
    let version = env!("CARGO_PKG_VERSION");
    site.until_listed("quoratecluster", &format!("quorate quorate-0 1/1 {version} Ready")).await?;
    site.api.kubectl("wait --for condition=Healthy --timeout 0 quoratecluster/quorate")?;
    until_true("the time of the copy", async || {
        Ok(site.get("quorateclusters/quorate").await?["status"]["settingsCopiedAt"].is_string())
    })
    .await?;
    ensure!(site.start_pod("shop/lost", "none").await.is_err());
    site.until_listed("quoratecluster", &format!("{version} Warning")).await?;
    site.until_event("quorate Warning Refusals: ").await?;
    site.api.kubectl("wait --for condition=Ready --timeout 0 quoratecluster/quorate").map(drop)
}

async fn an_old_status_is_written_again(site: &Site) -> Result<()> {
    let old = json!("2020-01-01T00:00:00Z");
    for object in ["pools/blue", "quorateclusters/quorate"] {
        site.patch(&format!("{object}/status"), json!({"status": {"checkedAt": old}})).await?;
        until_true(object, async || Ok(site.get(object).await?["status"]["checkedAt"] != old))
            .await?;
    }
    Ok(())
}

async fn an_outage_and_a_recovery(site: &mut Site) -> Result<()> {
    site.cluster.create_pool("by-hand", "10.9.0.0/24").await?;
    site.until_listed("undeclaredranges", "Quoratectl 0 254 Ready").await?;
    let backup = site.cluster.backup()?;
    site.cluster.kill(0)?;
    site.until_listed("pool blue", "10.4.0.0/24 Unknown").await?;
    site.until_listed("undeclaredranges", "Quoratectl Unknown").await?;
    site.until_listed("quoratecluster", "0/1 Down").await?;
    site.cluster.restore_backup(&backup)?;
    site.until_listed("pool blue", "10.4.0.0/24 Recovering").await?;
    site.until_listed("quoratecluster -o wide", "reported").await?;
    site.until_event("quorate Warning Ready: The cluster is recovering").await?;

    for node in ["first", "second", "tenant"] {
        site.cluster.ctl_line(&format!("recovery skip-node local/{node} --yes"))?;
    }
    let nodes = ["first", "second", "tenant"].map(requests::node).into();
    site.cluster
        .client()
        .finish_recovery(v1::FinishRecoveryRequest { nodes, ..Default::default() }, PATIENCE)
        .await?;
    site.until_listed("pool blue", " InDoubt").await
}

/// The controller outlives the hook.
async fn an_uninstall(site: &mut Site) -> Result<()> {
    let mut hook = Command::new(site.cluster.binaries().ctl());
    output_of(hook.env("KUBECONFIG", site.api.kubeconfig("admin")).args([
        "hook",
        "--controller=heals",
        "uninstall",
    ]))?;
    for task in ["objects", "overview"] {
        site.rounds(task, "ok", 3).await?;
    }
    site.cluster.kill(0)?;
    site.rounds("objects", "failed", 1).await?;
    let table = site.api.kubectl("get quorate --no-headers")?;
    ensure!(table.contains("undeclaredrange"), "{table}");
    site.cluster.restart(0)?;
    ensure!(table.lines().all(|line| line.is_empty() || line.contains(" Uninstalled ")), "{table}");
    site.controllers.clear();
    site.start_controller(FLAGS)?;
    site.until_listed("pool blue", " InDoubt").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes, and takes long"]
async fn five_thousand_nodes_and_namespaces_with_two_thousand_pools_fit_into_128_mib() -> Result<()>
{
    let mut site = Site::start().await?;
    site.cluster.create_pool("blue", "10.0.0.0/16").await?;
    let create = async |n: u32| {
        // As many labels as feature discovery gives a node with GPUs.
        let features = (0..150)
            .map(|n| (format!("feature.node.kubernetes.io/cpu-cpuid.FEATURE{n}"), json!("true")));
        let labels = serde_json::Map::from_iter(
            features.chain([("rack".to_owned(), json!(format!("r{}", n % 100)))]),
        );
        let (node, team) = (format!("worker-{n}"), json!({"team": format!("t{}", n % 2_000)}));
        site.create(&format!("nodes/{node}"), json!({"metadata": {"labels": labels}})).await?;
        site.create(&format!("namespaces/team-{n}"), json!({"metadata": {"labels": team}})).await?;
        site.cluster.allocate(&node, "blue", "web").await?;
        let status = v1::PublishStatusRequest {
            node: Some(requests::node(&node)),
            status: Some(Default::default()),
            ..Default::default()
        };
        site.cluster.client().publish_status(status, PATIENCE).await?;
        let pool = json!({"cidr": format!("10.{}.{}.0/24", 1 + n / 250, n % 250), "group": "teams",
            "namespaceSelector": {"matchLabels": team}, "nodeLabels": {"rack": format!("r{}", n % 100)}});
        if n < 2_000 { site.create(&format!("pools/t{n}"), pool).await } else { Ok(()) }
    };
    stream::iter(0..5_000).map(create).buffer_unordered(8).try_collect::<()>().await?;
    site.start_controller("")?;
    until("all pools", 20 * PATIENCE, async || {
        ensure!(site.metric("objects{kind=\"pools\",ready=\"true\"}").await? == 2_000.0);
        site.rounds("namespaces", "ok", 1).await
    })
    .await?;
    assert_eq!(site.metric("nodes ").await?, 5_001.0);
    let mut add = requests::allocate(&requests::attachment("worker-7", "teams", "web"), "teams");
    add.pod = Some(requests::pod("team-4007", "web"));
    site.cluster.client().allocate(add, PATIENCE).await?;
    site.until_listed("pool t7", " 1 253 Ready").await?;

    let written = async || {
        anyhow::Ok((
            site.cluster.status(0).await?.applied_index,
            site.metric("changes_total").await?,
        ))
    };
    let (index, writes) = written().await?;
    for _ in 0..4 {
        site.rounds("objects", "ok", 1).await?;
    }
    let (index_after, writes_after) = written().await?;
    let (heartbeats, peak_mib) = (writes_after - writes, site.peak_mib()?);
    println!("{heartbeats} heartbeats in four rounds, and at most {peak_mib} MiB");
    assert_eq!(index_after, index);
    // A round may have begun before the first count.
    ensure!(heartbeats <= 5.0 * 51.0 && peak_mib < 128);
    Ok(())
}
