//! Probes of the real plugin, and what an operator sees of them. `make e2e` has the main plugins.

use anyhow::{Result, ensure};
use quorate_testbed::binaries::Binaries;
use quorate_testbed::cluster::Cluster;
use quorate_testbed::http;
use quorate_testbed::plugin::{Call, Outcome, Plugin};
use quorate_testbed::worker::Namespace;
use serde_json::{Value, json};

use super::identities::shows;

pub(super) const MAC: &str = "02:00:00:00:00:09";

/// A pod whose `eth0` is down, and cabled to a device that has 10.20.0.1.
pub(super) struct Cable {
    pub(super) pod: Namespace,
    pub(super) device: Namespace,
}

impl Cable {
    pub(super) fn new() -> Result<Cable> {
        let cable = Cable { pod: Namespace::create()?, device: Namespace::create()? };
        // The kernel is slow to notice the carrier of a veth pair whose ends have the same index.
        cable.device.ip(&format!(
            "link add lan index 9 address {MAC} up type veth peer name eth0 netns {}",
            cable.pod.path()
        ))?;
        cable.device.ip("address add 10.20.0.1/24 dev lan")?;
        Ok(cable)
    }

    pub(super) fn add(&self, plugin: &Plugin, container: &str, pod: &str) -> Result<Outcome> {
        let args = format!("K8S_POD_NAMESPACE=shop;K8S_POD_UID=of-{pod};K8S_POD_NAME={pod}");
        plugin.run(Call { netns: &self.pod.path(), args: &args, ..Call::new("ADD", container) })
    }
}

pub(super) fn plugin(cluster: &Cluster, mut ipam: Value) -> Result<Plugin> {
    ipam["range"] = json!("10.20.0.0/24");
    cluster.node("n1")?.plugin_with(Binaries::find()?.plugin(), "lan", ipam)
}

/// The output of `quoratectl`, whatever its exit code is.
pub(super) fn printed(cluster: &Cluster, line: &str) -> Result<String> {
    Ok(String::from_utf8(cluster.ctl_command().args(line.split(' ')).output()?.stdout)?)
}

fn fails_with(outcome: &Outcome, text: &str) -> Result<()> {
    ensure!(outcome.error_code()? == 11 && outcome.stdout.contains(text), "{outcome:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_sees_which_device_has_answered() -> Result<()> {
    let (mut cluster, cable) = (Cluster::single().await?, Cable::new()?);
    let plugin = plugin(&cluster, json!({}))?;
    let added = cable.add(&plugin, "a", "web")?;
    assert_eq!(added.addresses()?, ["10.20.0.2"], "the device costs the pod no retry");
    assert!(added.stderr.contains(MAC), "{added:?}");
    assert!(
        !cable.pod.ip("link show eth0")?.contains(",UP"),
        "the main plugin raises the interface"
    );

    cluster.restart_all().await?;
    shows(
        &cluster,
        "address show 10.20.0.1",
        &format!("Used by {MAC}, which answered a probe of local/n1"),
    )?;
    let doctor = printed(&cluster, "doctor")?;
    assert!(doctor.contains(&format!("{MAC} uses 10.20.0.1; found by local/n1")), "{doctor}");
    assert!(!doctor.contains("lately"), "the pod runs, so nothing is left to do: {doctor}");
    let (_, metrics) = http::get(cluster.http(0), "/metrics").await?;
    assert!(
        metrics.contains(r#"quorate_pool_answered{space="default",pool="10.20.0.0/24"} 1"#),
        "{metrics}"
    );

    std::fs::write(
        cluster.folder().join("saved.yaml"),
        cluster.ctl_line("reservation list -o yaml")?,
    )?;
    cluster.ctl_line("apply -f saved.yaml --prune")?;
    assert!(!cluster.ctl_line("kubernetes objects")?.contains("Reservation"));
    assert!(cluster.ctl_line("reservation delete --found-by local/n2").is_err());
    shows(&cluster, "reservation delete --found-by local/n1", "1 reservation deleted")?;
    shows(&cluster, "address show 10.20.0.1", "State free")
}

#[tokio::test(flavor = "multi_thread")]
async fn an_address_is_probed_until_a_pod_has_been_alone_on_it() -> Result<()> {
    let (cluster, cable) = (Cluster::single().await?, Cable::new()?);
    cluster.ctl_line("pool create lan --cidr 10.20.0.0/24 --cool-down 0s")?;
    let (plugin, unprobed) =
        (plugin(&cluster, json!({}))?, json!({"range": "10.20.0.0/24", "probe": false}));
    let unprobed = cluster.node("n2")?.plugin_with(Binaries::find()?.plugin(), "lan", unprobed)?;
    let run = |plugin: &Plugin, container| {
        let addresses = cable.add(plugin, container, container)?.addresses()?;
        plugin
            .run(Call { netns: &cable.pod.path(), ..Call::new("DEL", container) })?
            .succeeded()?;
        anyhow::Ok(addresses)
    };
    assert_eq!(run(&unprobed, "a")?, ["10.20.0.1"]);
    assert_eq!(run(&plugin, "b")?, ["10.20.0.2"]);
    // No probe meets this device, because its address is vacated.
    cable.device.ip("address add 10.20.0.2/24 dev lan")?;
    assert_eq!(run(&plugin, "c")?, ["10.20.0.2"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_answer_of_the_predecessor_takes_no_address_from_a_name() -> Result<()> {
    let (cluster, cable) = (Cluster::single().await?, Cable::new()?);
    let plugin = plugin(&cluster, json!({"probe": true}))?;
    cable.device.ip("address delete 10.20.0.1/24 dev lan")?;
    assert_eq!(cable.add(&plugin, "a", "db-0")?.addresses()?, ["10.20.0.1"]);
    plugin.run(Call { netns: &cable.pod.path(), ..Call::new("DEL", "a") })?.succeeded()?;
    cable.device.ip("address add 10.20.0.1/24 dev lan")?;
    fails_with(&cable.add(&plugin, "b", "db-0")?, "the pod's predecessor")?;
    let doctor = printed(&cluster, "doctor -o json")?;
    assert!(doctor.contains("uses 10.20.0.1, which is the pod's own address"), "{doctor}");
    cable.device.ip("address delete 10.20.0.1/24 dev lan")?;
    assert_eq!(cable.add(&plugin, "c", "db-0")?.addresses()?, ["10.20.0.1"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pod_keeps_a_reserved_address_until_an_operator_follows_the_advice() -> Result<()> {
    let (cluster, cable) = (Cluster::single().await?, Cable::new()?);
    let plugin = plugin(&cluster, json!({}))?;
    cluster.ctl_line("reservation create 10.20.0.1 --identity shop/web")?;
    for container in ["a", "b"] {
        fails_with(
            &cable.add(&plugin, container, "web")?,
            "has a reservation for it, change that",
        )?;
    }
    cluster.ctl_line("reservation delete 10.20.0.1")?;
    assert_eq!(cable.add(&plugin, "c", "web")?.addresses()?, ["10.20.0.2"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_inherited_address_is_probed_only_once_the_older_sandbox_is_gone() -> Result<()> {
    let (cluster, first, second) = (Cluster::single().await?, Cable::new()?, Cable::new()?);
    let plugin = plugin(&cluster, json!({}))?;
    first.device.ip("address delete 10.20.0.1/24 dev lan")?;
    assert_eq!(first.add(&plugin, "a", "web")?.addresses()?, ["10.20.0.1"]);
    assert_eq!(second.add(&plugin, "b", "web")?.addresses()?, ["10.20.0.1"]);
    assert_eq!(
        second.add(&plugin, "b", "web")?.addresses()?,
        ["10.20.0.1"],
        "a repeated ADD does not probe"
    );
    let third = Cable::new()?;
    drop((first, second));
    fails_with(&third.add(&plugin, "c", "web")?, &format!("{MAC} uses 10.20.0.1"))?;
    assert_eq!(third.add(&plugin, "d", "web")?.addresses()?, ["10.20.0.2"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_probe_that_cannot_run_does_not_fail_the_add() -> Result<()> {
    let cluster = Cluster::single().await?;
    for (at, (change, ipam, why)) in [
        (
            (true, "link set eth0 name other"),
            json!({"probe": true}),
            "has no Ethernet interface eth0",
        ),
        ((true, "link set eth0 arp off"), json!({"probe": true}), "that uses ARP"),
        ((false, "link set lan down"), json!({"addTimeoutMs": 1_500}), "has no carrier"),
        (
            (false, "link set lan up"),
            json!({"probe": 4_000, "addTimeoutMs": 8_000}),
            "too little time",
        ),
    ]
    .into_iter()
    .enumerate()
    {
        let (cable, container) = (Cable::new()?, format!("c{at}"));
        if change.0 { &cable.pod } else { &cable.device }.ip(change.1)?;
        let plugin = plugin(&cluster, ipam)?;
        let outcome = cable.add(&plugin, &container, &container)?;
        outcome.succeeded()?;
        assert!(
            outcome.stderr.contains(why) && outcome.stderr.contains("PROBE_SKIPPED"),
            "{outcome:?}"
        );
    }
    Ok(())
}
