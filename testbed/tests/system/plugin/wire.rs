//! What answers a probe and is no device, and what neighbours learn of a pod.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use quorate_testbed::binaries::Binaries;
use quorate_testbed::cluster::Cluster;
use quorate_testbed::wait::until_contains;
use quorate_testbed::worker::Worker;
use serde_json::json;

use super::probes::{Cable, MAC, plugin, printed};

const POD_MAC: &str = "02:00:00:00:00:01";

/// Answers each ARP request on `lan` whose destination begins as its first argument does, with the frame in its second. It ends
/// with its standard input.
const SWITCH: &str = r#"
import contextlib, select, socket, sys
lan = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(0x0806))
lan.bind(("lan", 0))
print("ready", flush=True)
while lan in select.select([lan, sys.stdin], [], [])[0]:
    if lan.recv(128).startswith(bytes.fromhex(sys.argv[1])):
        # The plugin lowers the pod's interface as soon as it knows enough, and a late answer is then dropped.
        with contextlib.suppress(OSError):
            lan.send(bytes.fromhex(sys.argv[2]))
"#;
const BROADCASTS: &str = "ffffffffffff";
const ALL: &str = "";

/// The first address of a pod whose probes get this answer. No device is there.
async fn address_beside(answered: &str, answer: &str) -> Result<Vec<String>> {
    let (cluster, cable) = (Cluster::single().await?, Cable::new()?);
    cable.pod.ip(&format!("link set eth0 address {POD_MAC}"))?;
    cable.device.ip("address flush dev lan")?;
    let mut switch = Command::new("nsenter");
    switch
        .arg(format!("--net={}", cable.device.path()))
        .args(["python3", "-c", SWITCH, answered, answer]);
    let mut switch = switch.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    let ready =
        BufReader::new(switch.stdout.take().context("no output")?).lines().next().transpose()?;
    ensure!(ready.as_deref() == Some("ready"));
    let added = cable.add(&plugin(&cluster, json!({}))?, "a", "web");
    ensure!(switch.wait()?.success());
    added?.addresses()
}

/// An ARP reply which says that `mac` has 10.20.0.1.
fn reply(mac: &str) -> String {
    format!("{POD_MAC} {mac} 0806 0001 0800 0604 0002 {mac} 0a140001 {POD_MAC} 00000000")
        .replace(':', "")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_switch_that_answers_from_its_cache_is_no_device() -> Result<()> {
    assert_eq!(address_beside(ALL, &reply(MAC)).await?, ["10.20.0.2"]);
    assert_eq!(address_beside(BROADCASTS, &reply(MAC)).await?, ["10.20.0.1"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn frames_of_another_vlan_and_of_the_pods_own_mac_address_do_not_count() -> Result<()> {
    for answer in [reply(MAC).replacen("0806", "8100 00c8 0806", 1), reply(POD_MAC)] {
        assert_eq!(address_beside(ALL, &answer).await?, ["10.20.0.1"], "{answer}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_router_that_answers_for_every_address_is_no_device() -> Result<()> {
    let (cluster, cable) = (Cluster::single().await?, Cable::new()?);
    cable.device.ip("route add local 10.20.0.0/24 dev lo")?;
    cluster.create_pool("blue", "10.20.0.0/24").await?;
    let worker = Worker::start(&cluster, "n1", "10.20.0.0/24").await?;
    let added = cable.add(&worker.plugin, "a", "web")?;
    assert_eq!(added.addresses()?, ["10.20.0.1"]);
    ensure!(added.stderr.contains(&format!("{MAC} answers for every address")), "{added:?}");
    until_contains("local/n1: in network", async || printed(&cluster, "doctor")).await?;
    ensure!(cluster.ctl_line("reservation list")?.contains("no reservations"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_question_waits_for_the_carrier() -> Result<()> {
    let (cluster, cable) = (Cluster::single().await?, Cable::new()?);
    cable.device.ip("link set lan down")?;
    let ipam = json!({"range": "10.20.0.0/24"});
    let plugin =
        cluster.node("n1")?.plugin_under("host-device", Binaries::find()?.plugin(), "lan", ipam)?;
    let added = std::thread::scope(|scope| {
        let adding = scope.spawn(|| cable.add(&plugin, "a", "web"));
        while !adding.is_finished() && !cable.pod.ip("link show eth0")?.contains(",UP") {}
        // A card that takes longer than the whole probe.
        std::thread::sleep(std::time::Duration::from_millis(300));
        cable.device.ip("link set lan up")?;
        adding.join().ok().context("the ADD has panicked")?
    })?;
    assert_eq!(added.addresses()?, ["10.20.0.2"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn neighbours_learn_only_a_mac_address_that_stays_or_is_corrected() -> Result<()> {
    const OUTDATED: &str = "02:00:00:00:00:ff";
    const TUNED: &str = "02:00:00:00:00:02";
    let cluster = Cluster::single().await?;
    for (main, probe, expected) in [
        ("bridge", false, POD_MAC),
        ("host-device", false, POD_MAC),
        ("vlan", true, POD_MAC),
        ("ovs", true, OUTDATED),
    ] {
        let cable = Cable::new()?;
        cable.pod.ip(&format!("link set eth0 address {POD_MAC} up"))?;
        cable.device.ip(&format!("neighbour add fd20::1 dev lan lladdr {OUTDATED} nud stale"))?;
        let ipam = json!({"range": "fd20::/64", "space": main, "probe": probe});
        let plugin =
            cluster.node(main)?.plugin_under(main, Binaries::find()?.plugin(), "lan", ipam)?;
        assert_eq!(cable.add(&plugin, "a", "web")?.addresses()?, ["fd20::1"]);
        let known = async || cable.device.ip("neighbour show fd20::1");
        until_contains(expected, known).await?;
        // As the main plugin and `tuning` do.
        cable.pod.ip("address add fd20::1/64 dev eth0 nodad")?;
        cable.pod.ip(&format!("link set eth0 address {TUNED}"))?;
        until_contains(TUNED, known).await?;
    }
    Ok(())
}
