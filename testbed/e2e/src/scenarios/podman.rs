//! A runtime that passes no pod uids to the plugin.

use std::collections::BTreeMap;
use std::net::IpAddr;

use anyhow::{Result, ensure};

use crate::runtime::agent::{self, Visible};
use crate::runtime::interfaces::Real;
use crate::runtime::network::Network;
use crate::runtime::pod::Pod;
use crate::runtime::podman::Podman;
use crate::stage::Stage;

const NETWORK: &str = "pods";
const RESTARTS: usize = 3;

pub(super) async fn podman(stage: &mut Stage) -> Result<()> {
    // containerd also runs on the node, and does not list podman's containers.
    let at = stage.node("node-1", &[Network::bridge(NETWORK, &["10.70.0.0/24"])]).await?;
    stage.start_agent(at, Visible::All).await?;
    let ids = stage.run(at, &[Pod::new("of-containerd")]).await?;
    let podman = Podman::set_up(&stage.at(at).machine, stage.images())?;
    podman.run("first", NETWORK)?;
    podman.run("second", NETWORK)?;
    let before = stage.check_count(3).await?;
    for _ in 0..RESTARTS {
        Podman::new(&stage.at(at).machine).restart("first")?;
        stage.check_count(3).await?;
    }
    agent::passes(&stage.at(at).machine, 3).await?;
    let after = stage.check_count(3).await?;
    let (kept, moved) = compare(&before, &after);
    ensure!(
        kept == 2 && moved == 1,
        "only one container was restarted: {before:?}, then {after:?}"
    );
    stage.remove(at, &ids).await?;
    Podman::new(&stage.at(at).machine).remove("first")?;
    stage.check_count(1).await?;
    Podman::new(&stage.at(at).machine).remove("second")?;
    stage.exercised(format!(
        "{RESTARTS} restarts beside another container without pod uid, while an agent runs"
    ));
    Ok(())
}

/// The number of addresses that are in the same namespace as before, and of those that are in another one.
fn compare(before: &[Real], after: &[Real]) -> (usize, usize) {
    // The path is compared too, since the kernel may reuse the inode number of a namespace.
    let by_address = |all: &[Real]| -> BTreeMap<IpAddr, (u64, String)> {
        all.iter().map(|real| (real.address, (real.netns, real.path.clone()))).collect()
    };
    let (before, after) = (by_address(before), by_address(after));
    let kept = before.iter().filter(|(address, netns)| after.get(address) == Some(netns)).count();
    (kept, after.len() - kept)
}
