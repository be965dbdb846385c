//! Pods without faults.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};

use crate::runtime::interfaces::Real;
use crate::runtime::network::Network;
use crate::runtime::pod::Pod;
use crate::stage::Stage;

pub(super) async fn up_and_down(stage: &mut Stage) -> Result<()> {
    let network = [Network::bridge("pods", &["10.60.0.0/24"])];
    let mut ids = Vec::new();
    for name in ["node-1", "node-2"] {
        let at = stage.node(name, &network).await?;
        let pods = Pod::numbered(&format!("{name}-pod"), 10);
        ids.push((at, stage.run(at, &pods).await?));
    }
    stage.check_count(20).await?;
    for (at, ids) in &ids {
        stage.remove(*at, ids).await?;
    }
    stage.exercised("20 pods of one network on two nodes");
    Ok(())
}

pub(super) async fn dual_stack(stage: &mut Stage) -> Result<()> {
    let network = [Network::bridge("dual", &["10.61.0.0/24", "fd00:61::/64"])];
    let at = stage.node("node-1", &network).await?;
    let ids = stage.run(at, &Pod::numbered("pod", 4)).await?;
    let all = stage.check_count(8).await?;
    let namespaces: BTreeSet<u64> = all.iter().map(|real| real.netns).collect();
    ensure!(namespaces.len() == 4, "the addresses are not in four containers: {all:?}");
    let machine = &stage.at(at).machine;
    let mut pings = 0;
    for (from, to) in pairs(&all) {
        let (netns, to) = (format!("--net={}", from.path), to.address.to_string());
        machine.output("nsenter", &[&netns, "ping", "-n", "-c", "1", "-w", "5", &to])?;
        pings += 1;
    }
    ensure!(pings == 6, "{pings} pings and not six");
    stage.remove(at, &ids).await?;
    stage.exercised(format!("{pings} pings between pods, over IPv4 and IPv6"));
    Ok(())
}

/// Pairs of an address of the first container and one of another, of the same family.
fn pairs(all: &[Real]) -> Vec<(&Real, &Real)> {
    let Some(first) = all.first().map(|real| real.netns) else { return Vec::new() };
    let (near, far): (Vec<&Real>, Vec<&Real>) = all.iter().partition(|real| real.netns == first);
    let to = |from: &Real| {
        let v4 = from.address.is_ipv4();
        far.iter().filter(move |real| real.address.is_ipv4() == v4).copied().collect::<Vec<_>>()
    };
    near.into_iter().flat_map(|from| to(from).into_iter().map(move |to| (from, to))).collect()
}

pub(super) async fn three_interfaces(stage: &mut Stage) -> Result<()> {
    let networks = [
        Network::bridge("first", &["10.62.0.0/24"]),
        Network::macvlan("second", &["10.62.1.0/24"]),
        // It has the same range as the first network, and so the same pool.
        Network::bridge("third", &["10.62.0.0/24"]),
    ];
    let at = stage.node("node-1", &networks).await?;
    let ids = stage.run(at, &Pod::numbered("pod", 4)).await?;
    let all = stage.check_count(12).await?;
    for ifname in ["eth0", "eth1", "eth2"] {
        let count = all.iter().filter(|real| real.ifname == ifname).count();
        ensure!(count == 4, "{count} of {ifname}: {all:?}");
    }
    stage.remove(at, &ids).await?;
    stage.exercised("4 pods with three interfaces, two of them with addresses from the same range");
    Ok(())
}
