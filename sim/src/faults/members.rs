//! Replicas that lose their disk, and members that are removed and added again.

use std::time::Duration;

use super::{FaultKind, Injection};
use crate::cluster::Crash;
use crate::cluster::members::DISK_SPARED;
use crate::runtime::world;

/// How long one replica is paused, so that it lacks entries that the others acknowledge.
const PAUSED: Duration = Duration::from_millis(600);
/// How long another replica is down, at least: longer than an election takes.
const DOWN: Duration = Duration::from_millis(2_000);

pub(super) async fn inject(injection: &Injection) {
    match injection.fault.kind {
        FaultKind::Wipe => wipe(injection),
        FaultKind::WipeWhileAway => wipe_while_another_is_down(injection).await,
        _ => remove_and_add(injection).await,
    }
}

/// One replica loses its disk. Does nothing while another one that lost its disk has not joined again, since only a
/// minority may lose its disks.
fn wipe(injection: &Injection) {
    let seat = injection.seat();
    injection.begins(injection.cluster.name(seat));
    let lock = injection.cluster.lock_membership();
    if lock.is_some() && injection.cluster.wipe(seat, injection.lasts()) {
        injection.took_effect(injection.cluster.name(seat));
    }
}

/// The replica that lost its disk must not form a majority with the one that is behind. They must wait for the one
/// that is down, which alone has the newest entries.
async fn wipe_while_another_is_down(injection: &Injection) {
    let (cluster, size) = (&injection.cluster, injection.cluster.size());
    let behind = injection.seat();
    let (lost, down) = ((behind + 1) % size, (behind + 2) % size);
    let (lost, down) = if injection.pick(2 * size) < size { (lost, down) } else { (down, lost) };
    let names = [behind, lost, down].map(|seat| cluster.name(seat));
    injection.begins(format!(
        "{} lacks entries, {} loses its disk, {} is down",
        names[0], names[1], names[2]
    ));
    let Some(_lock) = cluster.lock_membership() else { return cluster.record_step(DISK_SPARED) };
    let Some(process) = cluster.process(behind) else { return };
    world::freeze(process, true);
    world::sleep(PAUSED).await;
    // Another fault may have ended one of them meanwhile.
    let unchanged = cluster.process(behind) == Some(process) && cluster.process(lost).is_some();
    if unchanged && cluster.end(&[down], Crash::Process, DOWN + injection.lasts()) > 0 {
        cluster.wipe(lost, Duration::from_millis(20));
        let (lost, down) = (cluster.name(lost), cluster.name(down));
        injection.took_effect(format!("{lost} lost its disk while {down} was down"));
    }
    world::freeze(process, false);
}

/// Removes a replica, and adds it again later. If that fails here, it is done when all faults are over.
async fn remove_and_add(injection: &Injection) {
    let seat = injection.seat();
    injection.begins(injection.cluster.name(seat));
    let Some(lock) = injection.cluster.lock_membership() else { return };
    if injection.cluster.remove_replica(seat).await {
        drop(lock);
        injection.took_effect(injection.cluster.name(seat));
        world::sleep(injection.lasts()).await;
        injection.cluster.admit_waiting().await;
    }
}
