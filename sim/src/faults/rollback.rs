//! Replicas that go back to an earlier state: only their disk, or the whole machine with its memory.

use std::time::Duration;

use super::{FaultKind, Injection};
use crate::cluster::Crash;
use crate::runtime::world;

/// How long the other replicas are paused, so that they lack entries that two replicas acknowledge.
const OTHERS_PAUSED: Duration = Duration::from_millis(600);
/// How long the leader is paused: longer than a starting replica waits for an answer.
const LEADER_PAUSED: Duration = Duration::from_secs(1);
/// How long the leader is down afterwards, at least: longer than an election takes.
const LEADER_DOWN: Duration = Duration::from_secs(2);
/// How long a replica may take to catch up or to stop once all others are back.
const PATIENCE: Duration = Duration::from_secs(10);
/// How long all replicas may take until their logs are equal.
const EQUAL: Duration = Duration::from_secs(2);
/// Time between two checks whether they are.
const CHECK: Duration = Duration::from_millis(2);

pub(super) async fn inject(injection: &Injection) {
    match injection.fault.kind {
        FaultKind::OldVolume => old_volume(injection).await,
        _ => old_machine(injection).await,
    }
    injection.cluster.replace_old_disks();
}

/// Puts an older copy of a replica's disk back, and pauses the leader while that replica starts. Only these two had
/// the newest entries. If the replica voted with the old disk, the entries would be lost as soon as the leader ends.
async fn old_volume(injection: &Injection) {
    let (cluster, size) = (&injection.cluster, injection.cluster.size());
    let (leader, known) = injection.leader();
    let old = (leader + 1 + injection.pick(size - 1)) % size;
    let (name, leads) = (cluster.name(old), cluster.name(leader));
    injection.begins(format!("{name} gets an old disk while {leads} is paused"));
    let Some(_lock) = cluster.lock_membership().filter(|_| known) else { return };
    let (Some(copy), Some(leading)) = (cluster.snapshot(old), cluster.process(leader)) else {
        return;
    };
    let others = (1..size).map(|at| (old + at) % size).filter(|seat| *seat != leader);
    let others = others.take((size - 1) / 2).filter_map(|seat| cluster.process(seat));
    let behind: Vec<_> = others.collect();
    behind.iter().for_each(|process| world::freeze(*process, true));
    world::sleep(OTHERS_PAUSED).await;
    let leads_on = || cluster.leader() == Some(leader) && cluster.process(leader) == Some(leading);
    let rolled_back = leads_on() && cluster.roll_back(old, copy);
    if rolled_back {
        world::freeze(leading, true);
        world::sleep(LEADER_PAUSED).await;
        world::freeze(leading, false);
        injection.took_effect(format!("{name} started from an old disk while {leads} was paused"));
        if injection.pick(2 * size) < size {
            world::sleep(injection.lasts()).await;
        }
        cluster.end(&[leader], Crash::Process, LEADER_DOWN + injection.lasts());
    }
    behind.iter().for_each(|process| world::freeze(*process, false));
    if rolled_back {
        world::sleep(LEADER_DOWN + injection.lasts()).await;
        cluster.wait_until_recovered(old, PATIENCE).await;
    }
}

/// Puts the machine of a follower back to a snapshot with its memory. All other replicas have the entries that it
/// loses, so the cluster must not lose any.
async fn old_machine(injection: &Injection) {
    let cluster = &injection.cluster;
    let seat = injection.seat();
    let name = cluster.name(seat);
    injection.begins(&name);
    let Some(_lock) = cluster.lock_membership() else { return };
    let Some(then) = cluster.snapshot_with_memory(seat).await else { return };
    world::sleep(injection.lasts()).await;
    let is_equal = || {
        let own = cluster.durable(seat);
        own.is_some() && (0..cluster.size()).all(|other| cluster.durable(other) == own)
    };
    let equal = world::timeout(EQUAL, world::until(CHECK, is_equal)).await.is_ok();
    let follows = cluster.leader().is_some_and(|leader| leader != seat);
    if equal && follows && cluster.roll_back(seat, then) {
        injection.took_effect(name);
        cluster.wait_until_recovered(seat, PATIENCE).await;
    }
}
