//! Rehearses the move of a living cluster from whereabouts to Quorate, and back (docs/develop/testing.md).
//!
//! - `wire`: the judge.
//! - `site`: the real programs, and the operator; `node`: one node.
//! - `life`, `kubelet`, `pod`: pods that come and go.
//!
//! The models of the other programs are in [`quorate_testbed::kubernetes`].

#![expect(clippy::print_stdout, reason = "`make takeover` shows the results")]

mod kubelet;
mod life;
mod node;
mod pod;
mod site;
mod wire;

use std::time::Duration;

use crate::seed;
use anyhow::{Context, Result, ensure};
use quorate_testbed::kubernetes::api::Kind;
use quorate_testbed::kubernetes::whereabouts;

use self::kubelet::{Del, Delays};
use self::pod::Workload;
use self::site::{QUORATE, Site, WHEREABOUTS};

#[derive(Clone, Copy)]
struct Scale {
    /// Addresses of running pods at the start.
    addresses: usize,
    range: &'static str,
    nodes: usize,
    /// Pods that are being replaced at any time.
    at_once: usize,
    /// Stands for the five minutes that a real move waits. Other times are in proportion.
    wait: Duration,
}

const SMALL: Scale = Scale {
    addresses: 300,
    range: "10.40.0.0/21",
    nodes: 3,
    at_once: 8,
    wait: Duration::from_secs(2),
};
const FULL: Scale = Scale {
    addresses: 10_000,
    range: "10.40.0.0/18",
    nodes: 10,
    at_once: 32,
    wait: Duration::from_secs(15),
};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes: `make takeover`"]
async fn ten_thousand_addresses_move_there_and_back() -> Result<()> {
    let seed = seed()?;
    there_and_back(FULL, seed).await?;
    control(seed).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes long"]
async fn a_living_cluster_moves_there_and_back() -> Result<()> {
    there_and_back(SMALL, seed()?).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes long"]
async fn a_switch_without_the_steps_gives_duplicates() -> Result<()> {
    control(seed()?).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes long"]
async fn a_move_turns_back_halfway() -> Result<()> {
    let mut site = Site::start(SMALL, seed()?).await?;
    end_stuck_pods(&mut site)?;
    announce(&site, "Halfway to Quorate, and back");
    site.living(async |site| {
        let there = site.takeover(QUORATE)?;
        site.kill_when(there, |_| site.uses(QUORATE)).await?;
        site.more_pods().await?;
        let back = site.takeover(WHEREABOUTS)?;
        site.complete(back).await
    })
    .await?;
    judge_the_way_back(site).await
}

async fn there_and_back(scale: Scale, seed: u64) -> Result<()> {
    let mut site = Site::start(scale, seed).await?;
    announce(&site, "From whereabouts to Quorate");
    site.living(async |site| move_with_kills(site, QUORATE).await).await?;
    site.check_definitions(QUORATE)?;
    restart_and_migrate(&mut site).await?;
    let allocated = site.allocated().await?;
    site.kubelets.wire.lock().compare(&allocated);
    report(&site, allocated.len())?;

    end_stuck_pods(&mut site)?;
    announce(&site, "Back to whereabouts, after the pods that were stuck have ended");
    site.living(async |site| move_with_kills(site, WHEREABOUTS).await).await?;
    judge_the_way_back(site).await
}

/// Shows that the judge can fail.
async fn control(seed: u64) -> Result<()> {
    let mut site = Site::start(SMALL, seed).await?;
    announce(&site, "Control: only the word in the definitions changes, which must go wrong");
    site::define(&mut site.kubelets.api.lock(), QUORATE, SMALL)?;
    site.living(async |_| Ok(())).await?;
    let allocated = site.allocated().await?;
    let mut wire = site.kubelets.wire.lock();
    wire.compare(&allocated);
    for (name, faults) in [("lost", &wire.tally.lost), ("duplicates", &wire.tally.duplicates)] {
        row(name, faults.len());
        ensure!(!faults.is_empty(), "the control shows no fault of the kind {name:?}");
    }
    Ok(())
}

/// Kills `quoratectl` when it copies the addresses, and again after it has switched the first definition.
async fn move_with_kills(site: &mut Site, to: &str) -> Result<()> {
    let first = site.takeover(to)?;
    site.kill_when(first, |ctl| ctl.tail(100).contains("Step 3 of 6")).await?;
    let second = site.takeover(to)?;
    site.kill_when(second, |_| site.uses(to)).await?;
    site.more_pods().await?;
    let third = site.takeover(to)?;
    site.complete(third).await
}

/// Moves an imported VM and an imported pod of a StatefulSet to other nodes. Both must keep their addresses.
async fn restart_and_migrate(site: &mut Site) -> Result<()> {
    let mut take = |workload| {
        let position = site.pods.steady.iter().position(|one| one.pod.workload == workload);
        position.map(|position| site.pods.steady.swap_remove(position)).context("no such pod")
    };
    let (source, replica) = (take(Workload::Machine)?, take(Workload::StatefulSet)?);
    let kubelets = &site.kubelets;
    let target = kubelets.succeed(&source.pod, Delays::default())?;
    kubelets.delete(&source, Del::Runs)?;
    kubelets.delete(&replica, Del::Runs)?;
    site.settle().await?;
    let successor = kubelets.succeed(&replica.pod, Delays::default())?;
    for (old, new) in [(source, target), (replica, successor)] {
        if old.addresses != new.addresses {
            let fault = format!("{} had {:?}, and got {:?}", old.pod.key(), old.ips(), new.ips());
            kubelets.wire.lock().tally.renumbered.push(fault);
        }
        site.pods.steady.push(new);
    }
    Ok(())
}

/// whereabouts would drop their entries again, whatever an export writes.
fn end_stuck_pods(site: &mut Site) -> Result<()> {
    site.pods.stuck.drain(..).try_for_each(|sandbox| site.kubelets.delete(&sandbox, Del::Runs))
}

async fn judge_the_way_back(mut site: Site) -> Result<()> {
    let kubelets = site.kubelets.clone();
    site.check_definitions(WHEREABOUTS)?;
    kubelets.reconcile()?;
    let entries = whereabouts::all_entries(&kubelets.api.lock())?;
    let recorded = entries.into_iter().map(|entry| (entry.address, entry.pod)).collect();
    kubelets.wire.lock().compare(&recorded);
    report(&site, recorded.len())?;
    let reservations = kubelets.api.lock().all(Kind::Reservation).len();
    ensure!(reservations == recorded.len(), "whereabouts has {reservations} reservations");
    let audit = site.ctl(&["audit-whereabouts"])?;
    site.complete(audit).await?;

    for sandbox in site.pods.steady.iter().chain(&site.pods.changing) {
        kubelets.delete(sandbox, Del::Lost)?;
    }
    kubelets.reconcile()?;
    site.settle().await?;
    let left = whereabouts::all_entries(&kubelets.api.lock())?.len();
    row("left after all pods have ended", left);
    ensure!(left == 0, "whereabouts cannot release {left} addresses");
    Ok(())
}

fn announce(site: &Site, title: &str) {
    println!("\n{title}");
    row("addresses before", site.kubelets.wire.lock().owners().len());
}

/// Prints the result of a move, and fails if it has faults.
fn report(site: &Site, recorded: usize) -> Result<()> {
    let tally = std::mem::take(&mut site.kubelets.wire.lock().tally);
    row("addresses after", recorded);
    row("pods started meanwhile", tally.by_whereabouts + tally.by_quorate);
    row("  by whereabouts", tally.by_whereabouts);
    row("  by Quorate", tally.by_quorate);
    row("ADDs refused and tried again", tally.refused.len());
    if let Some(error) = tally.refused.first() {
        println!("    {error}");
    }
    row("renumbered", tally.renumbered.len());
    row("lost", tally.lost.len());
    row("duplicates", tally.duplicates.len());
    let kinds = [tally.duplicates, tally.lost, tally.renumbered];
    let faults: Vec<_> = kinds.iter().flat_map(|faults| faults.iter().take(10)).collect();
    ensure!(faults.is_empty(), "{faults:#?}");
    Ok(())
}

fn row(name: &str, count: usize) {
    println!("  {name:<32}{count:>6}");
}
