//! Addresses that stay with a name, from the plugin's configuration to what `quoratectl` shows.

use anyhow::{Result, ensure};
use quorate_proto::v1::{self, ListAddressesRequest};
use quorate_testbed::binaries::Binaries;
use quorate_testbed::cluster::{Cluster, PATIENCE};
use quorate_testbed::plugin::{CLUSTER, Call, Node, Plugin};
use quorate_testbed::requests;
use quorate_testbed::wait::until_true;
use quorate_testbed::worker::{Namespace, Worker};
use serde_json::{Value, json};

const RANGE: &str = "10.20.0.0/24";

/// Today's plugin on a node, for a network with these further keys.
fn plugin(cluster: &Cluster, node: &str, ipam: Value) -> Result<Plugin> {
    plugin_on(&cluster.node(node)?, ipam)
}

fn plugin_on(node: &Node, mut ipam: Value) -> Result<Plugin> {
    ipam["range"] = json!(RANGE);
    node.plugin_with(Binaries::find()?.plugin(), "named", ipam)
}

fn args(container: &str, pod: &str) -> String {
    format!("K8S_POD_NAMESPACE=shop;K8S_POD_UID=of-{container};K8S_POD_NAME={pod}")
}

fn add(plugin: &Plugin, container: &str, pod: &str) -> Result<String> {
    let call = Call { args: &args(container, pod), ..Call::new("ADD", container) };
    Ok(plugin.run(call)?.addresses()?.remove(0))
}

/// Checks that the output of `quoratectl` has this text, however its columns are aligned.
pub(super) fn shows(cluster: &Cluster, command: &str, text: &str) -> Result<()> {
    let printed = cluster.ctl_line(command)?;
    let words = printed.split_whitespace().collect::<Vec<_>>().join(" ");
    ensure!(words.contains(text), "{command} does not show {text:?}:\n{printed}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_sees_for_whom_an_address_waits_and_who_took_it() -> Result<()> {
    let cluster = Cluster::single().await?;
    let node = plugin(&cluster, "n1", json!({}))?;
    let identity = format!("{CLUSTER}/shop/db-0");
    assert_eq!(add(&node, "a", "db-0")?, "10.20.0.1");
    shows(&cluster, "address list -o wide", &identity)?;
    node.delete("a")?;
    shows(&cluster, "address list", "no addresses")?;
    shows(&cluster, "address list --cooling", &format!("10.20.0.1 {identity} eth0"))?;
    shows(
        &cluster,
        "address show 10.20.0.1",
        &format!("Waits for {identity}, interface eth0 Free in 29d"),
    )?;
    let refused = format!("{:#}", add(&node, "early", "web;IP=10.20.0.1").unwrap_err());
    ensure!(refused.contains(&format!("held by the wait for {identity}")), "{refused}");
    cluster.ctl_line("reservation create 10.20.0.1 --identity shop/web")?;
    add(&node, "b", "web")?;
    shows(&cluster, "address show 10.20.0.1", "lost to shop/web shop/db-0")?;
    shows(&cluster, "address list --cooling", "no addresses in cool-down")?;
    assert_eq!(add(&node, "c", "db-1")?, "10.20.0.2");
    node.delete("b")?;
    node.delete("c")?;
    cluster.ctl(&["pool", "delete", RANGE])?;
    shows(&cluster, "address show 10.20.0.2", "lost shop/db-1")
}

#[tokio::test(flavor = "multi_thread")]
async fn only_force_releases_the_address_of_an_unknown_guest() -> Result<()> {
    let cluster = Cluster::single().await?;
    let node = plugin(&cluster, "n1", json!({}))?;
    let [source, target] =
        ["aaaaa", "bbbbb"].map(|end| format!("virt-launcher-{}{end}", "x".repeat(44)));
    assert_eq!(add(&node, "source", &source)?, "10.20.0.1");
    add(&node, "target", &target)?;
    node.delete("source")?;
    let release = format!("address release 10.20.0.1 --owner shop/{source}");
    let refused = format!("{:#}", cluster.ctl_line(&release).unwrap_err());
    ensure!(refused.contains("If no such guest has it, add --force"), "{refused}");
    shows(&cluster, &format!("{release} --force"), "no longer waits")
}

#[tokio::test(flavor = "multi_thread")]
async fn the_answer_to_a_launcher_pod_with_a_cut_name_has_what_its_guest_may_use() -> Result<()> {
    let cluster = Cluster::single().await?;
    cluster.create_pool("blue", RANGE).await?;
    let launch = async |end: &str, vm: Option<&str>| {
        let mut add = requests::allocate(&requests::attachment("n1", "blue", end), "blue");
        let pod = requests::pod("shop", &format!("virt-launcher-{}{end}", "x".repeat(44)));
        add.pod = Some(v1::Pod { identity: vm.map(str::to_owned), ..pod });
        let kept =
            cluster.client().allocate(add, PATIENCE).await?.allocation.unwrap_or_default().kept;
        anyhow::Ok(Vec::from_iter(kept.into_iter().filter(|it| it.unowned).map(|it| it.cidr)))
    };
    launch("aaaaa", None).await?;
    assert_eq!(launch("bbbbb", None).await?, ["10.20.0.1/24"]);
    let del = requests::release(&requests::attachment("n1", "blue", "aaaaa"));
    cluster.client().release(del, PATIENCE).await?;
    let of_unknown_vms = ["10.20.0.1/24", "10.20.0.2/24"];
    assert_eq!(launch("ccccc", Some("one")).await?, of_unknown_vms);
    assert_eq!(launch("ddddd", Some("other")).await?, of_unknown_vms);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_refusal_of_a_full_set_is_explained_with_that_set() -> Result<()> {
    let cluster = Cluster::single().await?;
    cluster.create_pool("blue", RANGE).await?;
    for (container, is_given) in [("first", true), ("second", false)] {
        let mut add = requests::allocate(&requests::attachment("n1", "blue", container), "blue");
        add.among = vec![v1::Among { first: "10.20.0.8".into(), last: "10.20.0.8".into() }];
        add.pod = Some(requests::pod("shop", container));
        assert_eq!(cluster.client().allocate(add, PATIENCE).await.is_ok(), is_given);
    }
    shows(&cluster, "explain shop/second", "maxSurge: 0. The set is 10.20.0.8.")
}

#[tokio::test(flavor = "multi_thread")]
async fn launcher_pods_that_share_an_address_are_listed_on_one_page() -> Result<()> {
    let cluster = Cluster::single().await?;
    let vm = format!("{CLUSTER}/shop/virt-launcher-web");
    cluster.ctl(&["reservation", "create", "10.20.0.1", "--identity", &vm])?;
    for name in ["aaaaa", "bbbbb"] {
        let node = plugin(&cluster, name, json!({"liveMigration": true}))?;
        add(&node, "other", "web")?;
        assert_eq!(add(&node, name, &format!("virt-launcher-web-{name}"))?, "10.20.0.1");
    }
    shows(&cluster, "address list -o wide", &format!("{vm} true - - default 10.20.0.1"))?;
    shows(&cluster, "address list --node bbbbb", "10.20.0.1 (shared)")?;
    shows(&cluster, "address show 10.20.0.1", "Shared with shop/virt-launcher-web-bbbbb on")?;
    let request = ListAddressesRequest { page_size: 1, ..ListAddressesRequest::default() };
    let page = cluster.client().list_addresses(request, PATIENCE).await?;
    assert_eq!((page.addresses.len(), page.next_page_token.as_str()), (2, "10.20.0.1"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_sees_which_addresses_a_launcher_pod_only_keeps() -> Result<()> {
    let cluster = Cluster::single().await?;
    let node = plugin(&cluster, "n1", json!({}))?;
    for (name, source) in [("aaaaa", None), ("bbbbb", Some("aaaaa")), ("ccccc", Some("bbbbb"))] {
        add(&node, name, &format!("virt-launcher-web-{name}"))?;
        source.map_or(Ok(()), |source| node.delete(source))?;
    }
    let pod = "shop/virt-launcher-web-ccccc";
    for address in ["10.20.0.1 (kept)", "10.20.0.2 (spare)", "10.20.0.3"] {
        shows(&cluster, "address list", &format!("{address} {RANGE} {pod}"))?;
    }
    let explain = format!("explain {pod}");
    shows(&cluster, &explain, "Keeps 10.20.0.1/24 for the VM's guest")?;
    shows(&cluster, &explain, "Keeps 10.20.0.2/24 for the VM's next migration")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_that_lost_its_disks_learns_identities_from_its_nodes() -> Result<()> {
    let mut cluster = Cluster::single().await?;
    let netns = Namespace::create()?;
    let mut workers = Vec::new();
    for name in ["aaaaa", "bbbbb"] {
        let worker = Worker::start(&cluster, name, RANGE).await?;
        let plugin = plugin_on(&worker.node, json!({"liveMigration": true, "identity": name}))?;
        for pod in [&format!("virt-launcher-web-{name}"), "smtp"] {
            let call =
                Call { args: &args(pod, pod), netns: &netns.path(), ..Call::new("ADD", pod) };
            plugin.run(call)?.succeeded()?;
        }
        workers.push(worker);
    }
    cluster.wipe(0)?;
    cluster.restart_and_wait(0).await?;
    cluster.ctl(&["cluster", "init"])?;
    let incarnation = cluster.members().await?.header.unwrap_or_default().incarnation;
    for worker in &mut workers {
        worker.restart(&cluster, &cluster.endpoints()).await?;
        until_true("the node to accept the new cluster", async || {
            Ok(worker.pinned()? == incarnation)
        })
        .await?;
    }
    shows(&cluster, "address show 10.20.0.1", "Shared with")?;
    shows(&cluster, "address show 10.20.0.2", &format!("Identity {CLUSTER}/shop/aaaaa"))?;
    shows(&cluster, "reservation list", "no reservations")
}
