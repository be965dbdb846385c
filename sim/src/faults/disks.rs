//! Disks that are slow or full or fail to sync, and power cuts between two disk operations.

use std::time::Duration;

use super::{FaultKind, Injection};
use crate::cluster::Crash;
use crate::runtime::world;

/// Time between two checks whether the power is gone.
const CHECK_EVERY: Duration = Duration::from_micros(500);
/// Largest number of disk operations before the power cut.
const MOST_OPERATIONS: u64 = 60;

pub(super) async fn inject(injection: &Injection) {
    let seat = injection.seat();
    let disk = injection.cluster.disk(seat);
    let name = injection.cluster.name(seat);
    let before = disk.counters();
    injection.begins(&name);
    let hit = match injection.fault.kind {
        FaultKind::PowerMidway => {
            power_midway(injection, seat).await;
            disk.counters().frozen > before.frozen
        }
        FaultKind::DiskSlow => {
            let (low, high) = (Duration::from_millis(20), Duration::from_millis(250));
            disk.set_latency(low..=high);
            world::sleep(injection.lasts()).await;
            disk.set_latency(injection.cluster.sync_time());
            disk.counters().writes > before.writes
        }
        FaultKind::DiskFull => {
            disk.fill(true);
            world::sleep(injection.lasts()).await;
            disk.fill(false);
            disk.counters().refused > before.refused
        }
        _ => {
            disk.fail_syncs(true);
            world::sleep(injection.lasts()).await;
            disk.fail_syncs(false);
            disk.counters().failed_syncs > before.failed_syncs
        }
    };
    if hit {
        injection.took_effect(name);
    }
}

async fn power_midway(injection: &Injection, seat: usize) {
    let disk = injection.cluster.disk(seat);
    disk.freeze_after(1 + injection.fault.pick % MOST_OPERATIONS);
    let deadline = world::after(injection.lasts());
    world::until(CHECK_EVERY, || disk.frozen() || world::now() >= deadline).await;
    // If the replica made too few operations, the power is cut now.
    injection.cluster.end(&[seat], Crash::Power, injection.lasts());
}
