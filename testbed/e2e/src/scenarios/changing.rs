//! Clusters that replace their nodes, and networks that change their range.

use std::collections::{BTreeSet, VecDeque};
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use ipnet::IpNet;
use quorate_testbed::kubernetes::real::ApiServer;
use quorate_testbed::plugin::CLUSTER;
use quorate_testbed::ports;
use quorate_testbed::process::Process;
use quorate_testbed::wait::until;
use serde_json::{Value, json};

use super::error_contains;
use crate::runtime::network::Network;
use crate::runtime::pod::Pod;
use crate::stage::Stage;

const SUBNETS: usize = 4;
const NODES: usize = 20;
/// Much longer than the controller's wait.
const PATIENCE: Duration = Duration::from_secs(40);

pub(super) async fn autoscaler(stage: &mut Stage) -> Result<()> {
    stage
        .cluster
        .ctl_line("pool create rail --cidr 10.83.0.0/27 --per-node 29 --gateway-index 1")?;
    let networks = [Network::macvlan("rail", &[]).ipam_key("pools", json!([["rail"]]))];
    let api = ApiServer::start().await?;
    // The controller takes an empty list of Nodes for a fault.
    api.send("POST", "/api/v1/nodes", &json!({"metadata": {"name": "control-plane"}})).await?;
    let _controller = start_controller(stage, &api)?;
    let (mut living, mut refusals) = (Vec::new(), 0);
    for number in 0..NODES {
        let name = format!("spot-{number}");
        api.send("POST", "/api/v1/nodes", &json!({"metadata": {"name": name}})).await?;
        let at = stage.node(&name, &networks).await?;
        // The first node stays, and the others are replaced three at a time.
        if living.len() == SUBNETS {
            for gone in living.split_off(1) {
                remove_node(stage, &api, gone).await?;
            }
        }
        let mut pod = Pod::new(&format!("job-{number}"));
        until("a subnet", PATIENCE, async || {
            let Err(event) = stage.try_run(at, &pod).await? else { return Ok(Ok(())) };
            (pod, refusals) = (pod.again(), refusals + 1);
            match error_contains(event.message(), &["NO_POOL_FITS", "subnets"]) {
                Ok(()) => Err(event.into()),
                other => anyhow::Ok(other),
            }
        })
        .await??;
        living.push(at);
        let all = stage.check_count(living.len()).await?;
        let subnets =
            BTreeSet::from_iter(all.iter().map(|it| IpNet::new_assert(it.address, 29).trunc()));
        ensure!(subnets.len() == living.len(), "two nodes have one subnet: {all:?}");
    }
    ensure!(refusals > 0, "the parent was never full");
    for at in living {
        stage.at(at).cri()?.remove_all().await?;
    }
    stage.exercised(format!("{NODES} nodes have used {SUBNETS} subnets, and no node was retired"));
    Ok(())
}

fn start_controller(stage: &Stage, api: &ApiServer) -> Result<Process> {
    let mut command = Command::new(stage.cluster.binaries().ctl());
    command.env("KUBECONFIG", api.kubeconfig("controller")).arg("--insecure");
    command.args(stage.cluster.endpoints().iter().map(|it| format!("--endpoints={it}")));
    command.args(["controller", "--cluster", CLUSTER, "--interval=200ms", "--retire-after=1s"]);
    command.arg(format!("--http-listen={}", ports::reserve()?));
    Process::start(command, &stage.cluster.folder().join("controller.log"))
}

/// Does what an autoscaler does: drains the node, destroys its machine, and deletes its Node.
async fn remove_node(stage: &mut Stage, api: &ApiServer, at: usize) -> Result<()> {
    stage.at(at).cri()?.remove_all().await?;
    stage.at_mut(at).power_off();
    let path = format!("/api/v1/nodes/{}", stage.at(at).machine.name());
    api.send("DELETE", &path, &Value::Null).await.map(drop)
}

pub(super) async fn pool_moved(stage: &mut Stage) -> Result<()> {
    const MOVE: &str = "pool move prod --cidr 10.85.0.0/24 --gateway 10.85.0.1 -o name";
    const AT_A_TIME: usize = 4;
    let new: IpNet = "10.85.0.0/24".parse()?;
    stage.cluster.ctl_line("pool create prod --cidr 10.84.0.0/24 --gateway 10.84.0.1")?;
    let networks = [Network::macvlan("prod", &[]).ipam_key("pools", json!([["prod"]]))];
    let nodes = [stage.node("node-1", &networks).await?, stage.node("node-2", &networks).await?];
    // A rolling update: each round starts some pods, and ends those that have run for three rounds.
    let (mut running, mut listed) = (VecDeque::new(), Vec::new());
    for round in 0..8 {
        let at = nodes[round % nodes.len()];
        let pending = stage.begin(at, &Pod::numbered(&format!("web-{round}"), AT_A_TIME))?;
        if round >= 3 {
            listed.push(stage.cluster.ctl_line(MOVE)?.lines().count());
        }
        running.push_back((at, stage.created(pending).await?));
        if let Some((at, ids)) = (running.len() > 3).then(|| running.pop_front()).flatten() {
            stage.remove(at, &ids).await?;
        }
        stage.check_count(running.len() * AT_A_TIME).await?;
    }
    ensure!(
        listed[0] >= 3 * AT_A_TIME && listed.last() == Some(&0),
        "pods that were left: {listed:?}"
    );
    let all = stage.check().await?;
    ensure!(all.iter().all(|it| new.contains(&it.address)), "a pod has an old address: {all:?}");
    let pools = stage.cluster.ctl_line("pool list -o name")?;
    ensure!(pools == "prod\n", "the old network is still there: {pools}");
    for (at, ids) in running {
        stage.remove(at, &ids).await?;
    }
    stage.exercised(format!("no ADD has failed, and the pods to restart were {listed:?}"));
    Ok(())
}
