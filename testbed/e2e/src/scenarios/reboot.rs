//! A node that reboots after a power cut, with a new boot id, an earlier clock and no state of the runtime.

use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::runtime::agent::Visible;
use crate::runtime::machine::STATE;
use crate::runtime::network::Network;
use crate::runtime::pod::Pod;
use crate::stage::Stage;

const SOON: Duration = Duration::from_secs(30);

pub(super) async fn reboot(stage: &mut Stage, lost: bool) -> Result<()> {
    let at = stage.node("node-1", &[Network::bridge("pods", &["10.74.0.0/24"])]).await?;
    stage.start_agent(at, Visible::All).await?;
    let pods = Pod::numbered("pod", 5);
    stage.run(at, &pods).await?;
    stage.check_count(5).await?;
    let before = stage.held().await?;
    stage.at_mut(at).power_off();
    let machine = &stage.at(at).machine;
    std::fs::remove_dir_all(machine.outside("/var/lib/containerd")?)?;
    if lost {
        std::fs::remove_dir_all(machine.outside(STATE)?)?;
    }
    stage.at_mut(at).machine.boot()?;
    stage.start_runtime(at).await?;
    // Two of the pods still exist, so kubelet creates new sandboxes for them. The others were deleted meanwhile.
    let again: Vec<Pod> = pods.iter().take(2).map(Pod::again).collect();
    let ids = stage.run(at, &again).await?;
    stage.check_count(2).await?;
    stage.start_agent(at, Visible::All).await?;
    let after = stage.until_held(2, SOON).await?;
    stage.check_count(2).await?;
    let of = |all: &[quorate_proto::v1::AddressInfo]| {
        let first =
            all.first().and_then(|info| info.allocation.clone()).context("nothing is allocated")?;
        anyhow::Ok((first.boot_id, first.made.unwrap_or_default()))
    };
    let ((old, old_stamp), (new, new_stamp)) = (of(&before)?, of(&after)?);
    ensure!(old != new, "both boots are {old}");
    ensure!(new_stamp.epoch > old_stamp.epoch, "epochs {old_stamp:?}, then {new_stamp:?}");
    ensure!(new_stamp.boot_ns < old_stamp.boot_ns, "clocks {old_stamp:?}, then {new_stamp:?}");
    stage.remove(at, &ids).await?;
    stage.exercised(format!(
        "3 of 5 pods did not return; epoch {} to {}, clock from {} s back to {} s",
        old_stamp.epoch,
        new_stamp.epoch,
        old_stamp.boot_ns / 1_000_000_000,
        new_stamp.boot_ns / 1_000_000_000
    ));
    Ok(())
}
