//! The move from another plugin, by changing `type` under running pods.

use std::collections::VecDeque;

use anyhow::{Result, ensure};
use serde_json::json;

use crate::runtime::agent::{self, Visible};
use crate::runtime::network::Network;
use crate::runtime::pod::Pod;
use crate::stage::Stage;

const RANGE: &str = "10.86.0.0/24";
const AT_A_TIME: usize = 4;
/// The round that begins with the move.
const MOVE: usize = 3;

/// With a probe, host-local's pods answer before Quorate knows them. Without one, only the agents can protect them.
pub(super) async fn from_host_local(stage: &mut Stage, probes: bool) -> Result<()> {
    let main = if probes { Network::macvlan("lan", &[]) } else { Network::ptp("lan") };
    let new = [main.ipam_key("subnet", json!(RANGE))];
    let old = [new[0].clone().ipam_key("type", json!("host-local"))];
    let mut nodes = vec![stage.node("node-1", &old).await?];
    if !probes {
        // host-local knows only its own node, so this one gets pods only after the move.
        nodes.push(stage.node("node-2", &new).await?);
    }
    for &at in &nodes {
        stage.start_agent(at, Visible::All).await?;
        agent::passes(&stage.at(at).machine, 1).await?;
    }
    // These have the lowest addresses, which Quorate tries first.
    let lasting = stage.run(nodes[0], &Pod::numbered("lasting", AT_A_TIME)).await?;
    let mut running: VecDeque<(usize, Vec<String>)> = VecDeque::new();
    for round in 0..3 * MOVE {
        if round == MOVE {
            ensure!(stage.held().await?.is_empty(), "Quorate has served the range before the move");
            stage.kill_runtime(nodes[0]).await?;
            stage.at_mut(nodes[0]).networks = new.to_vec();
            stage.start_runtime(nodes[0]).await?;
        }
        let at = nodes[if round < MOVE { 0 } else { round % nodes.len() }];
        let pending = stage.begin(at, &Pod::numbered(&format!("web{round}"), AT_A_TIME))?;
        // A pod that answered and ended before its agent's next pass would keep its reservation.
        if let Some((at, ids)) = (round > MOVE).then(|| running.pop_front()).flatten() {
            stage.remove(at, &ids).await?;
        }
        running.push_back((at, stage.created(pending).await?));
        if round >= MOVE {
            agent::passes(&stage.at(nodes[0]).machine, 2).await?;
            stage.check_count((1 + running.len()) * AT_A_TIME).await?;
        }
    }
    for (at, ids) in running.into_iter().chain([(nodes[0], lasting)]) {
        stage.remove(at, &ids).await?;
    }
    stage.until_held(0, agent::SOON).await?;
    let reserved = stage.cluster.ctl_line("reservation list -o name")?;
    ensure!(reserved.is_empty(), "pods still count as devices: {reserved}");
    stage.exercised(format!(
        "`type` changed under {} pods, and no ADD has failed",
        (1 + MOVE) * AT_A_TIME
    ));
    Ok(())
}
