//! Networks that name pools: their bridges, their routes, and pools that are missing.

use anyhow::{Result, ensure};
use quorate_testbed::cluster::{Cluster, PATIENCE};
use quorate_testbed::plugin::{Call, Node, Plugin};
use quorate_testbed::wait::until;
use quorate_testbed::worker::{Namespace, Worker};
use serde_json::{Value, json};

fn apply(cluster: &Cluster, pools: &str) -> Result<String> {
    std::fs::write(cluster.folder().join("f.yaml"), format!("{{version: 1, pools: [{pools}]}}"))?;
    let output = cluster.ctl_command().args(["apply", "-f", "f.yaml"]).output()?;
    ensure!(output.status.success(), "{output:?}");
    Ok(String::from_utf8(output.stderr)?)
}

fn network(cluster: &Cluster, node: &Node, pools: Value, is_gateway: bool) -> Result<Plugin> {
    let ipam = json!({"type": "quorate", "pools": pools, "nodeFile": node.node_file()});
    let config = json!({"cniVersion": "1.0.0", "name": "n", "isGateway": is_gateway, "ipam": ipam});
    Plugin::new(cluster.binaries().plugin(), node.folder().join("n.json"), &config)
}

#[tokio::test(flavor = "multi_thread")]
async fn no_pod_gets_the_address_of_a_bridge_also_after_a_restore() -> Result<()> {
    let mut cluster = Cluster::single().await?;
    apply(
        &cluster,
        "{name: plain, cidr: 10.1.0.0/24}, {name: parent, cidr: 10.2.0.0/16, perNode: {prefix: 24}}",
    )?;
    let backup = cluster.backup()?;
    let (worker, namespace) =
        (Worker::start(&cluster, "a", "10.9.0.0/24").await?, Namespace::create()?);
    let pools = json!([["plain"], ["parent"]]);
    let call = Call { netns: &namespace.path(), ..Call::new("ADD", "bridged") };
    let added = network(&cluster, &worker.node, pools.clone(), true)?.run(call)?;
    assert_eq!(added.addresses()?, ["10.1.0.2", "10.2.0.2"]);

    cluster.restore_backup(&backup)?;
    std::fs::write(cluster.folder().join("nodes"), "local/a")?;
    until("the report", PATIENCE, async || cluster.ctl_line("recovery finish --yes --nodes nodes"))
        .await?;
    let other = network(&cluster, &worker.node, pools, false)?;
    let added = until("an ADD", PATIENCE, async || other.run(Call::new("ADD", "c"))?.addresses());
    assert_eq!(added.await?, ["10.1.0.3", "10.2.0.3"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pod_that_has_the_address_of_its_bridge_is_refused_until_it_is_deleted() -> Result<()> {
    let cluster = Cluster::single().await?;
    cluster.create_pool("plain", "10.1.0.0/24").await?;
    let node = cluster.node("a")?;
    assert_eq!(network(&cluster, &node, json!(["plain"]), false)?.add("c")?, "10.1.0.1");
    let plugin = network(&cluster, &node, json!(["plain"]), true)?;
    let refused = plugin.run(Call::new("ADD", "c"))?.stdout;
    ensure!(
        refused.contains("ADDRESS_IS_GATEWAY") && refused.contains("delete the pod"),
        "{refused}"
    );
    plugin.delete("c")?;
    assert_eq!(plugin.add("d")?, "10.1.0.2");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn routes_use_the_gateway_of_their_pool_and_doubtful_ones_get_a_warning() -> Result<()> {
    let cluster = Cluster::single().await?;
    let said = apply(
        &cluster,
        "{name: a, cidr: 10.2.0.0/24, gateway: 10.2.0.1, routes: [{dst: 10.20.0.0/16, table: 7}]}, \
         {name: b, cidr: 10.3.0.0/24, gateway: 10.3.0.1, routes: [dst: 10.30.0.0/16]}",
    )?;
    let plugin = network(&cluster, &cluster.node("a")?, json!([["a"], ["b"]]), false)?;
    let added = plugin.run(Call::new("ADD", "c"))?;
    assert_eq!(
        serde_json::from_str::<Value>(&added.stdout)?["routes"],
        json!([{"dst": "10.20.0.0/16", "table": 7}, {"dst": "10.30.0.0/16", "gw": "10.3.0.1"}])
    );
    for text in [said, added.stderr] {
        ensure!(text.contains("has table 7"), "{text}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_pool_is_skipped_and_doctor_names_it_until_it_exists() -> Result<()> {
    let cluster = Cluster::single().await?;
    cluster.create_pool("new", "10.6.0.0/24").await?;
    let plugin = network(&cluster, &cluster.node("a")?, json!([["old", "new"]]), false)?;
    let refused = plugin.run(Call::new("ADD", "mistyped"))?.stdout;
    ensure!(refused.contains("POOL_NOT_FOUND") && refused.contains("old"), "{refused}");
    cluster.create_pool("old", "10.5.0.0/24").await?;
    cluster.ctl_line("pool delete old")?;
    assert_eq!(plugin.add("c")?, "10.6.0.1");
    let is_named = || {
        anyhow::Ok(
            String::from_utf8(cluster.ctl_command().arg("doctor").output()?.stdout)?
                .contains("default:old"),
        )
    };
    ensure!(is_named()?);
    cluster.create_pool("old", "10.5.0.0/24").await?;
    ensure!(!is_named()?);

    let refused =
        plugin.run(Call { args: "IP=10.5.0.90,10.5.0.91", ..Call::new("ADD", "d") })?.stdout;
    ensure!(refused.contains("at most one address for each range"), "{refused}");
    Ok(())
}
