//! Processes that are killed or paused, wrong clocks, and transfers of the leadership.

use std::time::Duration;

use super::{FaultKind, Injection};
use crate::cluster::Crash;
use crate::runtime::world;

/// Largest number of task polls before a process is killed. When a fault begins, all tasks are waiting for time to
/// pass; some polls later, the process is in the middle of its work.
const MOST_POLLS: u64 = 60;

pub(super) async fn inject(injection: &Injection) {
    match injection.fault.kind {
        FaultKind::KillLeader => kill(injection, true, Crash::Process).await,
        FaultKind::KillOne => kill(injection, false, Crash::Process).await,
        FaultKind::PowerOne => kill(injection, false, Crash::Power).await,
        FaultKind::KillAll => kill_all(injection, Crash::Process).await,
        FaultKind::PowerAll => kill_all(injection, Crash::Power).await,
        FaultKind::PauseLeader => pause(injection, true).await,
        FaultKind::PauseOne => pause(injection, false).await,
        FaultKind::ClockDrift => drift(injection).await,
        FaultKind::ClockJump => jump(injection).await,
        _ => transfer(injection).await,
    }
}

async fn kill(injection: &Injection, leader: bool, how: Crash) {
    world::polls(injection.fault.pick / 7 % MOST_POLLS).await;
    let (seat, known) = if leader { injection.leader() } else { (injection.seat(), true) };
    let name = injection.cluster.name(seat);
    injection.begins(&name);
    if end(injection, &[seat], how) > 0 && known {
        injection.took_effect(name);
    }
}

async fn kill_all(injection: &Injection, how: Crash) {
    world::polls(injection.fault.pick / 7 % MOST_POLLS).await;
    injection.begins("");
    let all: Vec<usize> = (0..injection.cluster.size()).collect();
    let ended = end(injection, &all, how);
    if ended > 1 {
        injection.took_effect(format!("{ended} replicas at the same instant"));
    }
}

/// Ends replicas, and returns how many. A power cut counts only if a disk lost data by it.
fn end(injection: &Injection, seats: &[usize], how: Crash) -> usize {
    let cluster = &injection.cluster;
    let undone = || seats.iter().map(|seat| cluster.disk(*seat).counters().undone()).sum::<u64>();
    let before = undone();
    let ended = cluster.end(seats, how, injection.lasts());
    if how == Crash::Power && undone() == before { 0 } else { ended }
}

async fn pause(injection: &Injection, leader: bool) {
    let (seat, known) = if leader { injection.leader() } else { (injection.seat(), true) };
    let name = injection.cluster.name(seat);
    injection.begins(&name);
    let Some(process) = injection.cluster.process(seat) else { return };
    world::freeze(process, true);
    world::sleep(injection.lasts()).await;
    // It may have been killed during the pause.
    if injection.cluster.process(seat) == Some(process) && known {
        injection.took_effect(name);
    }
    world::freeze(process, false);
}

async fn drift(injection: &Injection) {
    // From half to double speed.
    const RATES: [i32; 4] = [-500_000, -200_000, 200_000, 1_000_000];
    let seat = injection.seat();
    let rate = RATES[injection.pick(RATES.len())];
    let detail = format!("{} by {rate} ppm", injection.cluster.name(seat));
    injection.begins(&detail);
    let usual = injection.cluster.plan().drift_ppm[seat];
    let process = injection.cluster.process(seat);
    injection.cluster.set_clock(seat, rate);
    world::sleep(injection.lasts()).await;
    if process.is_some() && injection.cluster.process(seat) == process {
        injection.took_effect(detail);
    }
    injection.cluster.set_clock(seat, usual);
}

async fn jump(injection: &Injection) {
    const JUMPS_MS: [i64; 4] = [-86_400_000, -5_000, 5_000, 31_536_000_000];
    let seat = injection.seat();
    let jump = JUMPS_MS[injection.pick(JUMPS_MS.len())];
    let detail = format!("{} by {jump} ms", injection.cluster.name(seat));
    injection.begins(&detail);
    let Some(process) = injection.cluster.process(seat) else { return };
    world::set_wall(process, jump);
    world::sleep(injection.lasts()).await;
    if injection.cluster.process(seat) == Some(process) {
        injection.took_effect(detail);
    }
}

async fn transfer(injection: &Injection) {
    let (seat, known) = injection.leader();
    let name = injection.cluster.name(seat);
    injection.begins(&name);
    let Some(process) = injection.cluster.process(seat).filter(|_| known) else { return };
    injection.cluster.hand_over(seat);
    world::sleep(Duration::from_millis(300)).await;
    let other = injection.cluster.leader().is_some_and(|leader| leader != seat);
    if other && injection.cluster.process(seat) == Some(process) {
        injection.took_effect(name);
    }
}
