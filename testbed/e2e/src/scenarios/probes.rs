//! Probes and announcements. The node's uplink is cabled to a second machine, which Quorate does not know.

use anyhow::{Context, Result, ensure};
use quorate_testbed::wait::until_contains;
use serde_json::json;

use crate::runtime::agent::Visible;
use crate::runtime::machine::Machine;
use crate::runtime::network::Network;
use crate::runtime::pod::Pod;
use crate::stage::Stage;

const RANGES: [&str; 2] = ["10.83.0.0/24", "fd83::/64"];
const MAC: &str = "02:00:00:00:83:01";
/// What the device has cached for a pod that has ended.
const OUTDATED: &str = "02:00:00:00:83:ff";
/// The bridge of the network `lan`, with the uplink as one of its ports.
const BRIDGE: &str =
    "ip link add br-lan type bridge && ip link set uplink0 master br-lan && ip link set br-lan up";

/// A node, and the device at the other end of its uplink.
struct Lan {
    at: usize,
    device: Machine,
}

impl Lan {
    /// The device has these addresses on its interface `lan`.
    async fn start(
        stage: &mut Stage,
        name: &str,
        network: Network,
        addresses: &[&str],
    ) -> Result<Lan> {
        let at = stage.node(name, &[network]).await?;
        let plugin = stage.cluster.binaries().plugin();
        let device =
            Machine::start(stage.cluster.folder(), &format!("device-{name}"), &plugin, Vec::new())?;
        shell(&stage.at(at).machine, &format!("ip link set uplink1 address {MAC}"))?;
        stage.at(at).machine.plug_into(&device, "lan")?;
        for address in addresses {
            shell(
                &device,
                &format!(
                    "ip address add {address} dev lan{}",
                    if address.contains(':') { " nodad" } else { "" }
                ),
            )?;
        }
        shell(&device, "echo 1 >/proc/sys/net/ipv6/conf/lan/keep_addr_on_down")?;
        Ok(Lan { at, device })
    }

    async fn on_bridge(
        stage: &mut Stage,
        name: &str,
        network: Network,
        addresses: &[&str],
    ) -> Result<Lan> {
        let lan = Lan::start(stage, name, network, addresses).await?;
        shell(&stage.at(lan.at).machine, BRIDGE)?;
        Ok(lan)
    }

    /// The MAC address that the device has cached for an address.
    fn neighbour(&self, address: &str) -> Result<String> {
        let entry = self.device.output("ip", &["neighbour", "show", address])?;
        let mac = entry.split_whitespace().skip_while(|word| *word != "lladdr").nth(1);
        Ok(mac.unwrap_or_default().to_owned())
    }

    /// Gives the device an outdated entry for each address.
    fn cache(&self, addresses: [&str; 2]) -> Result<()> {
        addresses.iter().try_for_each(|it| {
            shell(
                &self.device,
                &format!("ip neighbour replace {it} dev lan lladdr {OUTDATED} nud stale"),
            )
        })
    }

    async fn end(self, stage: &Stage) -> Result<()> {
        stage.at(self.at).cri()?.remove_all().await
    }
}

fn shell(machine: &Machine, script: &str) -> Result<()> {
    machine.output("sh", &["-c", script]).map(drop)
}

fn probing(network: Network) -> Network {
    network.ipam_key("probe", json!(true))
}

/// The addresses of all pods, in order.
async fn addresses(stage: &mut Stage) -> Result<Vec<String>> {
    let mut all = Vec::from_iter(stage.check().await?.iter().map(|real| real.address.to_string()));
    all.sort();
    Ok(all)
}

/// The MAC address of the only pod.
async fn mac_of_pod(stage: &mut Stage, lan: &Lan) -> Result<String> {
    let real = stage.check().await?.pop().context("no pod runs")?;
    let netns = format!("--net={}", real.path);
    let line = stage
        .at(lan.at)
        .machine
        .output("nsenter", &[&netns, "ip", "-brief", "link", "show", &real.ifname])?;
    Ok(line.split_whitespace().nth(2).context("no MAC address")?.to_owned())
}

pub(super) async fn foreign_owner(stage: &mut Stage) -> Result<()> {
    for (number, main) in [(1, "macvlan"), (2, "bridge"), (3, "host-device")] {
        let (v4, v6) = (format!("10.83.{number}."), format!("fd83:{number}::"));
        let ranges = [&format!("{v4}0/24") as &str, &format!("{v6}/64")];
        let own = [&format!("{v4}1/24") as &str, &format!("{v6}1/64"), &format!("{v6}2/64")];
        let lan = match main {
            "macvlan" => Lan::start(stage, main, Network::macvlan("lan", &ranges), &own).await?,
            "bridge" => Lan::on_bridge(stage, main, Network::bridge("lan", &ranges), &own).await?,
            _ => Lan::start(stage, main, Network::host_device("lan", &ranges), &own).await?,
        };
        stage.run(lan.at, &[Pod::new(main)]).await?;
        ensure!(
            addresses(stage).await? == [format!("{v4}2"), format!("{v6}3")],
            "the pod has other addresses"
        );
        if main == "macvlan" {
            // The node itself never hears such a pod.
            shell(&stage.at(lan.at).machine, &format!("ip address add {v4}3/24 dev uplink0"))?;
            stage.run(lan.at, &[Pod::new("beside")]).await?;
            ensure!(
                addresses(stage).await?.contains(&format!("{v4}4")),
                "the pod has not got the next address"
            );
        }
        lan.end(stage).await?;
    }
    stage.exercised("three main plugins met a device in each family, and macvlan met its own node");
    Ok(())
}

pub(super) async fn stale_neighbour(stage: &mut Stage) -> Result<()> {
    let first = ["10.83.0.1", "fd83::1"];
    for (name, probes) in [("plain", false), ("probing", true)] {
        let network = Network::bridge("lan", &RANGES).ipam_key("probe", json!(probes));
        let lan = Lan::on_bridge(stage, name, network, &["10.83.0.200/24", "fd83::200/64"]).await?;
        let db = stage.run(lan.at, &[Pod::new("db-0")]).await?;
        stage.remove(lan.at, &db).await?;
        lan.cache(first)?;
        stage.run(lan.at, &[Pod { uid: format!("next-{name}"), ..Pod::new("db-0") }]).await?;
        let mac = mac_of_pod(stage, &lan).await?;
        for address in first {
            ensure!(
                lan.neighbour(address)? == mac,
                "{name}: the device has not learnt that {mac} has {address}"
            );
        }
        lan.end(stage).await?;
    }
    stage
        .exercised("a neighbour's entries were corrected in both families, with and without probe");
    Ok(())
}

pub(super) async fn proxy_arp(stage: &mut Stage) -> Result<()> {
    let lan = Lan::start(stage, "node-1", Network::macvlan("lan", &RANGES[..1]), &[]).await?;
    // Linux as a proxy ignores a sender without an address. It answers for a network that is local.
    shell(&lan.device, "ip route add local 10.83.0.0/24 dev lo")?;
    stage.start_agent(lan.at, Visible::All).await?;
    stage.run(lan.at, &[Pod::new("web")]).await?;
    ensure!(addresses(stage).await? == ["10.83.0.1"], "the router counts as a device");
    let doctor =
        async || Ok(String::from_utf8(stage.cluster.ctl_command().arg("doctor").output()?.stdout)?);
    until_contains("A router answers for every address", doctor).await?;
    lan.end(stage).await?;
    stage.exercised("a pod started behind a router that answers for every address");
    Ok(())
}

/// Calls the main plugin directly, since a runtime starts its pods too slowly to keep the kernel busy.
const BURST: &str = r#"seq 120 | xargs -P 60 -I{} sh -c '
  ip netns add burst-{}
  for verb in ADD DEL; do
    echo "$0" | CNI_COMMAND=$verb CNI_CONTAINERID=burst-{} CNI_NETNS=/run/netns/burst-{} CNI_IFNAME=net1 CNI_PATH=/opt/cni/bin /opt/cni/bin/bridge
  done
  ip netns delete burst-{}' "$0""#;

pub(super) async fn busy_bridge(stage: &mut Stage) -> Result<()> {
    let network = probing(Network::bridge("lan", &RANGES[..1]));
    let lan = Lan::on_bridge(stage, "node-1", network.clone(), &[]).await?;
    stage.run(lan.at, &[Pod::new("web")]).await?;
    shell(&lan.device, "ip route add local 10.83.0.0/24 dev lo")?;
    let machine = &stage.at(lan.at).machine;
    // This thread also forwards the calls to the replicas.
    let mut burst = tokio::process::Command::from(machine.command("sh")?);
    burst.args(["-c", BURST, &network.of_main_plugin().to_string()]).output().await?;
    let log = machine.output("cat", &["/var/lib/cni/quorate.log"])?;
    let answered = log.matches(r#"reason="PROXY_ARP""#).count();
    ensure!(answered == 120, "only {answered} of 120 probes got their answer");
    stage.check_count(1).await?;
    lan.end(stage).await?;
    stage.exercised("120 probes in a burst got their answers");
    Ok(())
}

pub(super) async fn silent_target(stage: &mut Stage) -> Result<()> {
    for (name, shares) in [("shared", true), ("separate", false)] {
        let network =
            probing(Network::bridge("lan", &RANGES)).ipam_key("liveMigration", json!(shares));
        // A target without `liveMigration` gets the device's addresses, so a probe would fail it.
        let lan = Lan::on_bridge(stage, name, network, &["10.83.0.2/24", "fd83::2/64"]).await?;
        let guest = ["10.83.0.1", "fd83::1"];
        lan.cache(guest)?;
        stage.run(lan.at, &[Pod::new("virt-launcher-web-aaaaa")]).await?;
        let source = mac_of_pod(stage, &lan).await?;
        ensure!(
            lan.neighbour(guest[1])? == source,
            "{name}: the source has not announced its address"
        );
        stage.run(lan.at, &[Pod::new("virt-launcher-web-bbbbb")]).await?;
        ensure!(
            lan.neighbour(guest[1])? == source,
            "{name}: the target has announced the guest's address"
        );
        lan.end(stage).await?;
    }
    stage.exercised(
        "two targets started on addresses that answer, and the neighbour still had the source",
    );
    Ok(())
}
