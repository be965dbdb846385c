//! Containers with the same ids on two nodes.

use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_testbed::wait::until;

use crate::runtime::cgroups;
use crate::runtime::images::PAUSE;
use crate::runtime::inside::Inside;
use crate::runtime::machine::Machine;
use crate::runtime::network::Network;
use crate::stage::Stage;

const SOON: Duration = Duration::from_secs(20);
const IDS: [&str; 3] = ["same-0", "same-1", "same-2"];

pub(super) async fn same_ids(stage: &mut Stage) -> Result<()> {
    let network = [Network::bridge("pods", &["10.69.0.0/24"])];
    let first = stage.node("node-1", &network).await?;
    let second = stage.node("node-2", &network).await?;
    // `ctr` allows a test to choose the ids of containers.
    let mut on_first = run_all(&stage.at(first).machine)?;
    let mut on_second = run_all(&stage.at(second).machine)?;
    let held = stage.until_held(6, SOON).await?;
    until("the interfaces", SOON, async || stage.check_count(6).await).await?;
    let mut ids: Vec<String> = held
        .into_iter()
        .filter_map(|info| info.allocation?.attachment)
        .map(|attachment| attachment.container_id)
        .collect();
    ids.sort();
    ids.dedup();
    ensure!(ids.len() == 3, "the nodes do not have the same three ids: {ids:?}");
    for container in &mut on_first {
        container.end("TERM").await?;
    }
    stage.check_count(3).await?;
    stage.until_held(3, SOON).await?;
    for container in &mut on_second {
        container.end("TERM").await?;
    }
    stage.until_held(0, SOON).await?;
    stage.exercised(format!("{} on both nodes", ids.join(", ")));
    Ok(())
}

fn run_all(machine: &Machine) -> Result<Vec<Inside>> {
    let run = |id: &&str| {
        let cgroup = format!("{}/{}-{id}", cgroups::parent(), machine.name());
        let arguments = ["-n", "k8s.io", "run", "--rm", "--cni", "--snapshotter", "native"];
        let mut arguments: Vec<String> = arguments.map(str::to_owned).to_vec();
        arguments.extend(["--cgroup", &cgroup, PAUSE, id].map(str::to_owned));
        machine.spawn("ctr", &arguments, &format!("{id}.log"))
    };
    IDS.iter().map(run).collect()
}
