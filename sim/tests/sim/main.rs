//! The tests that run whole simulations.

mod determinism;
mod dispute;
mod fail_over;
mod old_data;
mod raft;
mod regressions;

use std::time::Duration;

use anyhow::{Context as _, Result};
use quorate_sim::runtime::{self, RunLimits, world};
use quorate_sim::{cluster::Cluster, event_log::EventLog, plan::Plan};

/// Longer than replicas need to compare their states, which they do every few seconds.
const SOON: Duration = Duration::from_secs(60);

/// Starts three replicas with their pools, without faults and clock drift, and plays a test with them.
fn play_with_three(plan: Plan, play: impl AsyncFnOnce(Cluster) -> Result<()> + 'static) {
    play_on_empty_disks(plan, async |cluster| {
        cluster.start_all();
        cluster.initialize(true).await?;
        cluster.make_pools().await?;
        play(cluster).await
    });
}

/// Plays a test with three replicas that have not been started yet.
fn play_on_empty_disks(plan: Plan, play: impl AsyncFnOnce(Cluster) -> Result<()> + 'static) {
    let plan = Plan { replicas: 3, drift_ppm: vec![0; 3], faults: vec![], ..plan };
    let cluster = Cluster::new(&plan, EventLog::default());
    let ran = runtime::run(plan.seed, RunLimits::default(), play(cluster.clone()));
    cluster.dissolve();
    let result = ran.result.map_err(anyhow::Error::from).flatten();
    assert!(result.is_ok(), "{result:?}");
}

async fn until(what: &str, holds: impl Fn() -> bool) -> Result<()> {
    let held = world::until(Duration::from_millis(1), holds);
    world::timeout(SOON, held).await.with_context(|| format!("waited {SOON:?} for {what}"))
}
