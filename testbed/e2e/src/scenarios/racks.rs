//! Two racks behind a router. Each node is cabled to its own port, so a pod reaches the other rack only with the
//! address, the gateway and the routes of its own.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::error_contains;
use crate::runtime::interfaces::Real;
use crate::runtime::machine::Machine;
use crate::runtime::network::Network;
use crate::runtime::pod::Pod;
use crate::stage::Stage;

const POOLS: &str = "version: 1
pools:
  - {name: r1, group: racks, nodeLabels: {rack: r1}, cidr: 10.81.1.0/24, gateway: 10.81.1.254, routes: [dst: 10.81.0.0/16]}
  - {name: r2, group: racks, nodeLabels: {rack: r2}, cidr: 10.81.2.0/24, gateway: 10.81.2.254, routes: [dst: 10.81.0.0/16]}
  - {name: rail, cidr: 10.82.0.0/24, perNode: {prefix: 31, gatewayIndex: 1}, routes: [dst: 10.82.0.0/24]}
";

pub(super) async fn two_racks(stage: &mut Stage) -> Result<()> {
    std::fs::write(stage.cluster.folder().join("pools.yaml"), POOLS)?;
    stage.cluster.ctl_line("apply -f pools.yaml")?;
    let networks = ["racks", "rail"]
        .map(|name| Network::macvlan(name, &[]).ipam_key("pools", json!([[name]])));
    let plugin = stage.cluster.binaries().plugin();
    let router = Machine::start(stage.cluster.folder(), "router", &plugin, Vec::new())?;
    router.output("sh", &["-c", "echo 1 >/proc/sys/net/ipv4/ip_forward"])?;
    let mut sandboxes = Vec::new();
    // The order differs from that of the racks, so that no pool is right by chance.
    for rack in [2, 1] {
        let name = format!("node-{rack}");
        let at = stage.node(&name, &networks).await?;
        stage.at(at).machine.plug_into(&router, &name)?;
        add_address(&router, &format!("10.81.{rack}.254/24"), &name)?;
        let pod = Pod::new(&format!("pod-{rack}"));
        let event = stage.try_run(at, &pod).await?.err().context("a node needs its labels")?;
        error_contains(event.message(), &["NO_POOL_FITS", "labels"])?;
        stage.cluster.ctl_line(&format!("node label local/{name} rack=r{rack}"))?;
        sandboxes.push((at, stage.run(at, &[pod.again()]).await?));
    }
    set_up_rails(stage, &router)?;
    let all = stage.check_count(4).await?;
    for (from, to) in all.iter().flat_map(|from| all.iter().map(move |to| (from, to))) {
        if from.machine != to.machine && from.ifname == to.ifname {
            let at = usize::from(from.machine == "node-1");
            ping(&stage.at(at).machine, from, to)?;
        }
    }
    for (at, _) in sandboxes {
        stage.at(at).cri()?.remove_all().await?;
    }
    stage.exercised(
        "pods of two racks reach each other through the router, also by their /31 rails",
    );
    Ok(())
}

/// Does what a script for the switches does.
fn set_up_rails(stage: &Stage, router: &Machine) -> Result<()> {
    let listed: Value =
        serde_json::from_str(&stage.cluster.ctl_line("pool subnets rail -o json")?)?;
    for subnet in listed["subnets"].as_array().context("no subnets")? {
        let text =
            |key: &str| subnet[key].as_str().with_context(|| format!("{subnet} lacks {key}"));
        add_address(router, &format!("{}/31", text("gateway")?), text("node")?)?;
    }
    Ok(())
}

fn add_address(router: &Machine, cidr: &str, port: &str) -> Result<()> {
    router.output("ip", &["address", "add", cidr, "dev", port]).map(drop)
}

fn ping(machine: &Machine, from: &Real, to: &Real) -> Result<()> {
    let (netns, to) = (format!("--net={}", from.path), to.address.to_string());
    let answer = machine.output("nsenter", &[&netns, "ping", "-n", "-c", "1", "-w", "5", &to])?;
    ensure!(answer.contains("ttl=63"), "the answer has not passed one router: {answer}");
    Ok(())
}
