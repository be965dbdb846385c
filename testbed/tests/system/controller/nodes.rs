//! The labels of nodes, and nodes that Kubernetes no longer has.

use anyhow::{Context, Result, ensure};
use quorate_proto::v1;
use quorate_testbed::cluster::PATIENCE;
use quorate_testbed::process::Signal;
use quorate_testbed::wait::{until, until_contains};
use quorate_testbed::{http, requests};
use serde_json::{Value, json};

use super::site::Site;

fn labelled(labels: Value) -> Value {
    json!({"metadata": {"labels": labels}})
}

/// All labels in Quorate, as `NODE[KEY=VALUE,…]`.
async fn labels(site: &Site) -> Result<String> {
    let all = site.cluster.client().list_labels(Default::default(), PATIENCE).await?.nodes;
    let text = |one: v1::NodeLabels| {
        let labels = Vec::from_iter(one.labels.iter().map(|it| format!("{}={}", it.key, it.value)));
        format!("{}[{}]", one.node.unwrap_or_default().name, labels.join(","))
    };
    Ok(format!("<{}>", Vec::from_iter(all.into_iter().map(text)).join(" ")))
}

/// Its rounds are a minute apart, so that only the watches can explain what happens.
async fn labels_follow_the_nodes(site: &mut Site) -> Result<()> {
    site.cluster.ctl_line("node label west/other rack=w")?;
    site.cluster.ctl_line("node label local/a row=7")?;
    site.cluster.ctl_line("node label local/next rack=r9")?;
    site.create("nodes/a", labelled(json!({"rack": "r1", "zone": "z1"}))).await?;
    site.start_controller("--interval=1m")?;
    site.create("pools/r1", json!({"cidr": "10.1.0.0/24", "nodeLabels": {"rack": "r1"}})).await?;
    site.until_ready(&["pools/r1"]).await?;
    assert_eq!(labels(site).await?, "<a[rack=r1,row=7] first[] next[rack=r9] other[rack=w]>");
    let audit = site.cluster.ctl_line("audit -o csv")?;
    ensure!(audit.lines().nth(1).is_some_and(|newest| newest.contains("ApplyPools")), "{audit}");

    site.patch("nodes/a", labelled(json!({"rack": null}))).await?;
    until_contains("<a[row=7] first[]", async || labels(site).await).await?;
    site.patch("nodes/first", labelled(json!({"rack": "r2"}))).await?;
    site.remove("nodes/a").await?;
    site.create("nodes/b", labelled(json!({"zone": "z2"}))).await?;
    until_contains("<b[] first[rack=r2] next[rack=r9] other", async || labels(site).await).await?;
    site.patch("pools/r1", json!({"spec": {"nodeLabels": {"rack": null, "zone": "z2"}}})).await?;
    site.until_ready(&["pools/r1"]).await?;
    site.cluster.ctl_line("node label local/next --forget")?;
    site.cluster.allocate("b", "r1", "web").await?;
    site.cluster
        .client()
        .release(requests::release(&requests::attachment("b", "r1", "web")), PATIENCE)
        .await?;
    site.controllers.clear();
    Ok(())
}

async fn add(site: &Site, node: &str, machine: &str) -> Result<()> {
    let request = requests::allocate(&requests::attachment(node, "blue", machine), "blue");
    let request = v1::AllocateRequest { machine_id: machine.into(), ..request };
    Ok(site.cluster.client().allocate(request, PATIENCE).await.map(drop)?)
}

/// What the agents of the living machines send in each round.
async fn report(site: &Site) -> Result<()> {
    for (node, machine) in [("alive", "m-alive"), ("reused", "m-new")] {
        let (node, machine_id) = (Some(requests::node(node)), machine.to_owned());
        let request = v1::ReportRequest { node, machine_id, more: true, ..Default::default() };
        site.cluster.client().report(request, PATIENCE).await?;
    }
    Ok(())
}

/// The machines that have addresses, while the living ones report.
async fn holders(site: &Site) -> Result<String> {
    report(site).await?;
    let all = site.cluster.client().list_addresses(Default::default(), PATIENCE).await?.addresses;
    let machines = Vec::from_iter(all.into_iter().filter_map(|it| Some(it.allocation?.machine_id)));
    Ok(format!("<{}>", machines.join(" ")))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes"]
async fn labels_are_copied_and_only_deleted_silent_machines_are_retired() -> Result<()> {
    let mut site = Site::start().await?;
    labels_follow_the_nodes(&mut site).await?;
    site.cluster.create_pool("blue", "10.2.0.0/24").await?;
    for node in ["alive", "cut-off", "gone", "reused", "tainted"] {
        add(&site, node, &format!("m-{node}")).await?;
    }
    site.create("nodes/cut-off", json!({"status": {"nodeInfo": {"machineID": "another"}}})).await?;
    let taint = json!({"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"});
    site.create("nodes/tainted", json!({"spec": {"taints": [taint]}})).await?;
    // Kubernetes has only the second in which a Node was created.
    let added_s = std::time::UNIX_EPOCH.elapsed()?.as_secs();
    until("the next second", PATIENCE, async || {
        (std::time::UNIX_EPOCH.elapsed()?.as_secs() > added_s).then_some(()).context("not yet")
    })
    .await?;
    site.create("nodes/reused", json!({"status": {"nodeInfo": {"machineID": "m-new"}}})).await?;
    add(&site, "reused", "m-new").await?;
    report(&site).await?;

    site.start_controller("--interval=200ms --retire-after=1s --keep-out-of-service")?;
    let named = [
        "alive: deleted, but heard in the last five minutes",
        "gone: deleted, but heard in the last five minutes",
        "reused: machine m-reused was replaced",
        "tainted: out of service, but heard in the last five minutes",
    ];
    let named = named.map(|line| format!("  - local/{line}\n")).concat();
    site.until_ctl("doctor", &format!("no longer has still hold addresses.\n{named}  see")).await?;
    // The old machine runs after all, and is the last to report.
    let (node, machine_id) = (Some(requests::node("reused")), "m-reused".to_owned());
    let old = v1::ReportRequest { node, machine_id, more: true, ..Default::default() };
    site.cluster.client().report(old, PATIENCE).await?;
    site.rounds("deleted_nodes", "ok", 2).await?;
    site.until_ctl("doctor", "m-reused was replaced, but heard").await?;
    assert_eq!(site.controllers[0].0.tail(100).matches("node=\"gone\"").count(), 1);
    let doctor = site.cluster.ctl_line("doctor").unwrap_or_else(|error| error.to_string());
    let unlabelled = doctor.split("Pools depend on labels").nth(1).unwrap_or_default();
    ensure!(!unlabelled.contains("local/gone"), "it needs no labels: {doctor}");
    // For longer than the replicas' silence.
    site.rounds("deleted_nodes", "ok", 30).await?;
    let all = "<m-alive m-cut-off m-gone m-reused m-tainted m-new>";
    assert_eq!(holders(&site).await?, all);
    site.controllers.clear();

    // The nodes are due, but a controller that cannot ask the API server retires none.
    site.start_controller(
        "--interval=200ms --timeout=1s --retire-nodes --retire-after=8s --retire-per-hour=3600 --keep-out-of-service",
    )?;
    let http = site.controllers[0].1.clone();
    until_contains("task deleted_nodes: ok", async || Ok(http::get(&http, "/readyz").await?.1))
        .await?;
    site.api.process.signal(Signal::STOP)?;
    site.rounds("deleted_nodes", "failed", 1).await?;
    let before = holders(&site).await?;
    site.rounds("deleted_nodes", "failed", 8).await?;
    assert_eq!(holders(&site).await?, before);
    site.api.process.signal(Signal::CONT)?;

    until("the retirements", PATIENCE * 3, async || {
        let now = holders(&site).await?;
        (now == "<m-alive m-cut-off m-new>").then_some(()).context(now)
    })
    .await?;
    site.until_event(
        "reused Normal Retired: Quorate has retired its earlier machine m-reused, and released 1",
    )
    .await
}
