//! Pools by rack and namespace, and a subnet for each node, with the real plugin, `quoratectl` and console.

use anyhow::{Context, Result, ensure};
use quorate_testbed::binaries::Binaries;
use quorate_testbed::cluster::{Cluster, PATIENCE};
use quorate_testbed::console::Console;
use quorate_testbed::http;
use quorate_testbed::plugin::{Call, Node, Outcome, Plugin};
use quorate_testbed::wait::until;
use quorate_testbed::worker::{Namespace, Worker};
use serde_json::{Value, json};

use super::pools::{COUNTS, command, refused, run, save, values};

const POOLS: &str = "version: 1
pools:
  - {name: r1, group: racks, nodeLabels: {rack: r1}, cidr: 10.1.0.0/24, gateway: 10.1.0.1}
  - {name: r2, group: racks, nodeLabels: {rack: r2}, cidr: 10.2.0.0/24, gateway: 10.2.0.1}
  - {name: bank, namespaces: [bank], cidr: 10.3.0.0/24}
  - {name: rail, cidr: 10.4.0.0/28, perNode: {prefix: 30, gatewayIndex: 1}, routes: [dst: 10.4.0.0/16]}
";

async fn with_pools() -> Result<Cluster> {
    let cluster = Cluster::single().await?;
    save(&cluster, POOLS)?;
    run(&cluster, "apply -f f.yaml")?;
    Ok(cluster)
}

pub(super) fn plugin(node: &Node, build: &Binaries, pools: &[&str]) -> Result<Plugin> {
    node.plugin_with(build.plugin(), &pools.concat(), json!({"pools": [pools]}))
}

/// The ADD of a pod, which is given as `NAMESPACE/NAME`.
pub(super) fn add(plugin: &Plugin, pod: &str) -> Result<Outcome> {
    let (namespace, name) = pod.split_once('/').context("no namespace")?;
    let args = &format!("K8S_POD_NAMESPACE={namespace};K8S_POD_NAME={name};K8S_POD_UID={name}");
    plugin.run(Call { args, ..Call::new("ADD", name) })
}

/// The address with its gateway.
pub(super) fn got(outcome: &Outcome) -> Result<String> {
    outcome.succeeded()?;
    let ip = serde_json::from_str::<Value>(&outcome.stdout)?["ips"][0].take();
    let text = |key: &str| ip[key].as_str().unwrap_or("none").to_owned();
    Ok(format!("{} via {}", text("address"), text("gateway")))
}

pub(super) fn has(text: &str, words: &[&str]) -> Result<()> {
    words.iter().try_for_each(|word| {
        text.contains(word).then_some(()).with_context(|| format!("no {word} in {text}"))
    })
}

fn subnets(cluster: &Cluster) -> Result<Vec<String>> {
    let listed = values(cluster, "pool subnets rail", "subnets")?;
    let line = |one: &Value| {
        format!("{} {} {}", one["node"], one["cidr"], one["gateway"]).replace('"', "")
    };
    Ok(listed[0].as_array().context("no list")?.iter().map(line).collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_gets_addresses_of_its_rack_once_it_has_labels() -> Result<()> {
    let cluster = with_pools().await?;
    let node = cluster.node("n")?;
    let racks = plugin(&node, cluster.binaries(), &["racks"])?;
    let early = add(&racks, "shop/a")?;
    assert_eq!(early.error_code()?, 11);
    has(&early.stdout, &["NO_POOL_FITS", "node label"])?;
    ensure!(!early.stdout.contains("POOL_EXHAUSTED"), "{}", early.stdout);
    let explained = command(&cluster, cluster.binaries(), "explain shop/a").output()?;
    has(&String::from_utf8(explained.stdout)?, &["NO_POOL_FITS", "labels"])?;

    has(
        &run(&cluster, "node label local/n rack=R2")?.1,
        &["no pool asks for rack=R2; one asks for rack=r2"],
    )?;
    has(&run(&cluster, "node label locl/n rack=r2")?.1, &["no node of Kubernetes cluster locl"])?;
    assert_eq!(run(&cluster, "node label local/n rack=r2")?.1, "");
    assert_eq!(got(&add(&racks, "shop/a")?)?, "10.2.0.2/24 via 10.2.0.1");
    let direct = add(&plugin(&node, cluster.binaries(), &["r1"])?, "shop/b")?;
    has(&direct.stdout, &["NO_POOL_FITS", "rack=r1", "rack=r2"])?;

    run(&cluster, "node label local/n rack=r1")?;
    assert_eq!(got(&add(&racks, "shop/a")?)?, "10.2.0.2/24 via 10.2.0.1", "a repeated ADD");
    assert_eq!(got(&add(&racks, "shop/c")?)?, "10.1.0.2/24 via 10.1.0.1");
    let (_, metrics) = http::get(cluster.http(0), "/metrics").await?;
    has(&metrics, &["reason=\"NO_POOL_FITS\""])
}

#[tokio::test(flavor = "multi_thread")]
async fn no_range_and_no_other_pool_takes_the_addresses_of_a_tenant() -> Result<()> {
    let cluster = with_pools().await?;
    let node = cluster.node("n")?;
    let named = plugin(&node, cluster.binaries(), &["bank"])?;
    assert_eq!(got(&add(&named, "bank/a")?)?, "10.3.0.1/24 via none");
    has(&add(&named, "shop/b")?.stdout, &["NO_POOL_FITS", "namespace"])?;
    let wider = node.plugin(cluster.binaries().plugin(), "wider", "10.3.0.0/23")?;
    assert_eq!(add(&wider, "shop/c")?.addresses()?, ["10.3.1.0"]);
    let same = node.plugin(cluster.binaries().plugin(), "same", "10.3.0.0/24")?;
    has(&add(&same, "shop/d")?.stdout, &["POOL_EXHAUSTED", "bank"])?;
    refused(&cluster, "pool create twin --cidr 10.3.0.0/25", "overlaps pool bank")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pod_chooses_among_the_pools_of_its_network() -> Result<()> {
    let cluster = with_pools().await?;
    let node = cluster.node("n")?;
    let choosing = |pool: &str| {
        let ipam =
            json!({"type": "quorate", "nodeFile": node.node_file(), "pools": [["rail", "bank"]]});
        let config = json!({"cniVersion": "1.0.0", "name": "n", "type": "bridge", "ipam": ipam,
            "args": {"cni": {"pools": [pool]}}});
        Plugin::new(cluster.binaries().plugin(), node.folder().join("choice.json"), &config)
    };
    assert_eq!(add(&choosing("bank")?, "bank/a")?.addresses()?, ["10.3.0.1"]);
    has(&add(&choosing("r1")?, "bank/b")?.stdout, &["args.cni.pools", "rail, bank"])
}

#[tokio::test(flavor = "multi_thread")]
async fn the_addresses_of_a_group_are_listed_in_order_also_if_its_pools_overlap() -> Result<()> {
    let cluster = with_pools().await?;
    let node = cluster.node("n")?;
    for (name, cidr) in [("a", "10.10.0.0/24"), ("b", "10.9.0.0/25"), ("c", "10.9.0.0/24")] {
        run(&cluster, &format!("pool create {name} --cidr {cidr} --group open"))?;
    }
    for name in ["a", "b", "c", "bank"] {
        add(&plugin(&node, cluster.binaries(), &[name])?, &format!("bank/{name}"))?.succeeded()?;
    }
    let list = |more: &str| run(&cluster, &format!("address list --pool open -o name{more}"));
    assert_eq!(list("")?.0, "10.9.0.1\n10.9.0.2\n10.10.0.1\n");
    assert_eq!(list(" --sort pod --limit 2")?.0, "10.10.0.1\n10.9.0.1\n");
    assert_eq!(list(" --free --limit 2")?.0, "10.9.0.3\n10.9.0.4\n");
    run(&cluster, "pool update b --exclude 10.9.0.1/32")?;
    assert_eq!(list(" --outside")?.0, "10.9.0.1\n");
    run(&cluster, "pool update c --last 10.9.0.2")?;
    assert_eq!(list(" --free --limit 1")?.0, "10.9.0.3\n", "from the inner pool");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn subnets_are_listed_saved_measured_and_shown() -> Result<()> {
    let cluster = with_pools().await?;
    for (name, expected) in [("a", "10.4.0.2/30 via 10.4.0.1"), ("b", "10.4.0.6/30 via 10.4.0.5")] {
        let added = add(&plugin(&cluster.node(name)?, cluster.binaries(), &["rail"])?, "shop/p")?;
        assert_eq!(got(&added)?, expected);
        has(&added.stdout, &["10.4.0.0/16"])?;
    }
    assert_eq!(subnets(&cluster)?, ["a 10.4.0.0/30 10.4.0.1", "b 10.4.0.4/30 10.4.0.5"]);
    assert_eq!(run(&cluster, "pool list -o name")?.0, "bank\nr1\nr2\nrail\n");
    refused(&cluster, "pool subnets rial", "there is no pool rial")?;
    assert_eq!(run(&cluster, "address list --pool 10.4.0.4/30 -o name")?.0, "10.4.0.6\n");
    refused(&cluster, "address list --pool 10.4.0.8/30", "there is no pool")?;
    assert_eq!(values(&cluster, "apply -f f.yaml --prune", COUNTS)?, json!([0, 0, 0, 4]));

    let (_, metrics) = http::get(cluster.http(0), "/metrics").await?;
    has(&metrics, &["quorate_pool_subnets_assigned{space=\"default\",pool=\"rail\"} 2"])?;
    ensure!(!metrics.contains("10.4.0.4/30"), "a subnet has metrics");

    let console = Console::start(&cluster, &["--no-browser"]).await?;
    let (_, closed) = console.get("").await?;
    has(&closed, &["2 of 4 subnets", "racks", "2 pools"])?;
    ensure!(!closed.contains("10.4.0.4/30") && !closed.contains("10.2.0.0/24"), "{closed}");
    has(&console.get("?open=rail").await?.1, &["10.4.0.4/30"])?;
    has(&console.get("?open=racks").await?.1, &["10.2.0.0/24", "rack=r2"])?;
    has(&console.get("pool?name=rail&colour=subnet").await?.1, &["10.4.0.4/30"])?;
    has(&console.get("node?cluster=local&name=b").await?.1, &["10.4.0.4/30"])?;

    // Once they are declared, a retired node keeps its subnet.
    run(&cluster, "node retire local/a --yes --force")?;
    save(&cluster, &run(&cluster, "pool list --subnets -o yaml")?.0)?;
    assert_eq!(values(&cluster, "apply -f f.yaml", "created changed deleted")?, json!([0, 1, 0]));
    run(&cluster, "node retire local/b --yes --force")?;
    assert_eq!(subnets(&cluster)?, ["b 10.4.0.4/30 10.4.0.5"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_declared_subnet_shows_the_gateway_and_the_cool_down_of_its_parent() -> Result<()> {
    let cluster = Cluster::single().await?;
    let parent = "{name: rail, cidr: 'fd00::/48', gateway: 'fe80::1', perNode: {prefix: 64}}";
    for subnet in ["fd00:0:0:1::/64", "fd00:0:0:2::/64"] {
        save(
            &cluster,
            &format!(
                "version: 1\npools: [{parent}, {{cidr: '{subnet}', group: rail, nodes: [local/a]}}]"
            ),
        )?;
        let (diff, _) = run(&cluster, "apply -f f.yaml --prune")?;
        ensure!(diff.contains(subnet) && !diff.contains("Cool-down"), "{diff}");
        assert_eq!(subnets(&cluster)?, [format!("a {subnet} fe80::1")]);
    }
    Ok(())
}

/// The subnet of `b` is declared after the backup, with a gateway of its own. Its pod has the address of the parent's index.
async fn keeps_its_subnet(has_backup: bool) -> Result<()> {
    let mut cluster = with_pools().await?;
    let backup = cluster.backup()?;
    add(&plugin(&cluster.node("a")?, cluster.binaries(), &["rail"])?, "shop/p")?.succeeded()?;
    let (worker, namespace) =
        (Worker::start(&cluster, "b", "10.9.0.0/24").await?, Namespace::create()?);
    run(&cluster, "pool create 10.4.0.4/30 --group rail --nodes local/b --gateway 10.4.0.6")?;
    let rail = plugin(&worker.node, cluster.binaries(), &["rail"])?;
    let netns = &namespace.path();
    let start =
        |sandbox| rail.run(Call { netns, args: "K8S_POD_UID=1", ..Call::new("ADD", sandbox) });
    start("first")?.succeeded()?;
    if has_backup {
        cluster.restore_backup(&backup)?;
        cluster.ready().await?;
    } else {
        cluster.wipe(0)?;
        cluster.restart_and_wait(0).await?;
        cluster.ctl_line("cluster init")?;
        run(&cluster, "apply -f f.yaml")?;
    }
    std::fs::write(cluster.folder().join("nodes"), "local/b\n")?;
    until("the report", PATIENCE, async || {
        cluster.ctl_line("recovery finish --yes --without-backup --nodes nodes")
    })
    .await?;
    assert_eq!(subnets(&cluster)?, ["b 10.4.0.4/30 10.4.0.6"]);
    for sandbox in ["first", "second"] {
        let again = until("the new pin", PATIENCE, async || got(&start(sandbox)?)).await?;
        assert_eq!(again, "10.4.0.5/30 via 10.4.0.6");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subnet_survives_a_restore() -> Result<()> {
    keeps_its_subnet(true).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subnet_survives_a_recovery_without_a_backup() -> Result<()> {
    keeps_its_subnet(false).await
}
