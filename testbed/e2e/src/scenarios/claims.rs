//! Claims on a node that reboots. The cluster of `testbed/e2e/kubernetes` has the real kubelet, but only one boot id.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_testbed::dranet::{ClaimedDevice, Dranet};
use quorate_testbed::kubelet::Kubelet;

use crate::runtime::agent::{self, PROFILES, Visible};
use crate::runtime::network::Network;
use crate::runtime::pod::Pod;
use crate::stage::Stage;

const SOON: Duration = Duration::from_secs(30);

/// Starts kubelet, agent and the pod of DRANET. The last result is the sandbox of that pod.
async fn start(
    stage: &mut Stage,
    at: usize,
    pods: &[&str],
) -> Result<(Kubelet, Dranet, Vec<String>)> {
    let folder = stage.at(at).machine.seen("/var/lib/kubelet/pod-resources")?;
    drop(fs::remove_dir_all(&folder));
    fs::create_dir_all(&folder)?;
    let kubelet =
        Kubelet::serve(&folder.join("kubelet.sock"), &[pods, &["default/dranet"]].concat())?;
    let ids = stage.run(at, &[Pod::new("dranet")]).await?;
    stage.start_agent(at, Visible::All).await?;
    Ok((kubelet, Dranet(stage.at(at).machine.seen("/run/dranet/quorate.sock")?), ids))
}

pub(super) async fn reboot(stage: &mut Stage) -> Result<()> {
    let at = stage.node("node-1", &[Network::bridge("pods", &["10.74.0.0/24"])]).await?;
    let profiles = stage.at(at).machine.outside(PROFILES)?;
    fs::write(profiles, "dra: {profiles: {rail: {range: 10.75.0.0/24, gateway: 10.75.0.1}}}")?;
    let [stays, evicted, unnamed] =
        ["stays", "evicted", "unnamed"].map(|pod| ClaimedDevice::of(pod, pod, "rail"));
    let unnamed = unnamed.without_pod();
    let (kubelet, dranet, _) =
        start(stage, at, &["default/stays", "default/evicted", "default/unnamed"]).await?;
    dranet.prepare(&evicted).await?;
    let answers = [dranet.prepare(&stays).await?, dranet.prepare(&unnamed).await?];
    drop(kubelet);

    stage.at_mut(at).power_off();
    fs::remove_dir_all(stage.at(at).machine.outside("/var/lib/containerd")?)?;
    stage.at_mut(at).machine.boot()?;
    stage.start_runtime(at).await?;
    let (_kubelet, dranet, ids) = start(stage, at, &["default/stays", "default/unnamed"]).await?;
    // Beside DRANET's pod, only the claim whose pod the agent knows to exist.
    stage.until_held(2, SOON).await?;
    agent::passes(&stage.at(at).machine, 3).await?;
    let waiting = stage
        .until_held(2, SOON)
        .await?
        .pop()
        .and_then(|one| one.allocation)
        .context("no owner")?;
    ensure!(waiting.pod.is_some_and(|pod| pod.name == "stays"), "the wrong claim was kept");
    let again = [dranet.prepare(&stays).await?, dranet.prepare(&unnamed).await?];
    ensure!(again == answers, "{answers:?}, then {again:?}");
    let mut held = stage.until_held(3, SOON).await?.into_iter().filter_map(|one| one.allocation);
    ensure!(held.all(|one| one.boot_id != waiting.boot_id), "a claim is still of the earlier boot");

    stage.check_count(1).await?;
    dranet.release(&stays).await?;
    dranet.release(&unnamed).await?;
    stage.remove(at, &ids).await?;
    stage.exercised("1 of 3 pods did not return; the others got the same answers, one of them from the cool-down");
    Ok(())
}
