//! A container runtime that is killed.

use std::time::Duration;

use anyhow::{Result, ensure};

use crate::runtime::agent::{self, Visible};
use crate::runtime::calls;
use crate::runtime::network::Network;
use crate::runtime::pod::Pod;
use crate::stage::Stage;

const SOON: Duration = Duration::from_secs(30);

pub(super) async fn runtime_killed(stage: &mut Stage) -> Result<()> {
    let at = stage.node("node-1", &[Network::bridge("pods", &["10.77.0.0/24"])]).await?;
    stage.start_agent(at, Visible::All).await?;
    let running_pod = stage.run(at, &[Pod::new("running")]).await?;
    stage.cluster.for_all(|cluster, i| cluster.pause(i))?;
    let pods = Pod::numbered("pod", 4);
    let pending = stage.begin(at, &pods)?;
    let machine = &stage.at(at).machine;
    calls::until_running(machine, "ADD", 4).await?;
    stage.kill_runtime(at).await?;
    let running = calls::count(&stage.at(at).machine, "ADD")?;
    ensure!(stage.created(pending).await.is_err(), "sandboxes were created without containerd");
    stage.cluster.for_all(|cluster, i| cluster.resume(i))?;
    // The calls of the plugin continue without containerd.
    let machine = &stage.at(at).machine;
    calls::until_ended(machine).await?;
    stage.cluster.ready().await?;
    let orphans = stage.held().await?.len() - 1;
    stage.start_runtime(at).await?;
    // Two of the pods were deleted meanwhile. For the others kubelet creates new sandboxes.
    let again: Vec<Pod> = pods.iter().take(2).map(Pod::again).collect();
    let ids = stage.run(at, &again).await?;
    agent::passes(&stage.at(at).machine, 3).await?;
    // Then it removes the sandboxes that are not ready.
    let cri = stage.at(at).cri()?;
    let old = cri.sandboxes().await?.into_iter().map(|sandbox| sandbox.id);
    let old: Vec<String> =
        old.filter(|id| !ids.contains(id) && !running_pod.contains(id)).collect();
    stage.remove(at, &old).await?;
    stage.until_held(3, SOON).await?;
    stage.check_count(3).await?;
    stage.remove(at, &ids).await?;
    stage.remove(at, &running_pod).await?;
    stage.until_held(0, SOON).await?;
    stage.exercised(format!(
        "{running} ADDs ran when containerd was killed, {orphans} of them got an address"
    ));
    Ok(())
}
