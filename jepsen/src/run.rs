//! Makes a run: executes a plan and checks the history.
//!
//! If anything fails on the way, the history up to then is still written and checked, because it may already show a
//! broken guarantee.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use tokio::time::Instant;

use crate::analyze::{ENDING, PLAN};
use crate::ending::{Ending, Incidents, Replica};
use crate::history::record::Recorder;
use crate::history::store::Store;
use crate::lab::world::World;
use crate::nemesis::schedule::{Schedule, heal};
use crate::plan::Plan;
use crate::progress::Progress;
use crate::report::results::{Results, nemesis_label};
use crate::stop::wait_until;
use crate::workload::definition::{Kept, Setting, Workload};
use crate::{analyze, progress, workload};

/// Time limit for each step before the first call and after the last fault.
const STEP_TIMEOUT: Duration = Duration::from_secs(180);
/// Time limit for running calls and faults to end after the run's time is over.
const STOP_TIMEOUT: Duration = Duration::from_secs(90);

/// Interval at which new events are written to disk.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);

/// Ends a run early when notified. Cheap to clone.
pub type Interrupt = Arc<tokio::sync::Notify>;

/// Creates a new folder for a run below `base`. Never reuses the folder of another run.
///
/// # Errors
/// The folder cannot be created.
pub fn folder(base: &Path, plan: &Plan) -> Result<Store> {
    let name = format!("{}-{}-{}", plan.workload, nemesis_label(plan), plan.seed);
    for number in 1..10_000_u32 {
        let folder = match number {
            1 => base.join(&name),
            _ => base.join(format!("{name}.{number}")),
        };
        if !folder.exists() {
            return Store::create(folder);
        }
    }
    bail!("{} contains too many runs with the name {name}; delete some", base.display())
}

/// Executes a plan and checks the history. Must be called inside the namespaces of a run.
///
/// # Errors
/// The history cannot be written or checked. Other errors are part of the results.
pub async fn run(plan: &Plan, store: &Store, interrupt: &Interrupt) -> Result<Results> {
    store.write_json(PLAN, plan)?;
    let workload = workload::named(&plan.workload)?;
    let kinds = workload.faults(&plan.nemesis)?;
    let stop = Arc::new(AtomicBool::new(false));
    progress::note("starting hosts and replicas");
    let faked_clock = kinds.iter().any(|kind| kind.needs_faked_clock());
    let incidents = Incidents::default();
    let world = World::create(plan, store.path("logs"), faked_clock, incidents.clone());
    let world = tokio::select! {
        world = within("starting", STEP_TIMEOUT, Box::pin(world)) => world,
        early = interrupted(interrupt) => early,
    };
    let recorder = Recorder::start();
    let saving = tokio::spawn(save(store.clone(), recorder.clone()));
    let outcome = match world {
        Ok(world) => {
            let setting = Setting {
                plan: plan.clone(),
                stage: world.stage.clone(),
                recorder: recorder.clone(),
                stop: stop.clone(),
                kept: Kept::default(),
            };
            let schedule = Schedule::new(plan, &kinds);
            tokio::select! {
                outcome = Box::pin(execute(&workload, &setting, schedule, world)) => outcome,
                early = interrupted(interrupt) => early,
            }
        }
        Err(error) => Err(error),
    };
    stop.store(true, Ordering::Relaxed);
    saving.abort();
    // It must not write any more when the complete history is written.
    drop(saving.await);
    progress::note("checking the history");
    let events = recorder.events();
    store.write_history(&events)?;
    let (failed, replicas) = match outcome {
        Ok(replicas) => (None, replicas),
        Err(error) => (Some(format!("{error:#}")), Vec::new()),
    };
    let incidents = incidents.all(|moment| recorder.at(moment));
    let ending = Ending { failed, events: events.len() as u64, replicas, incidents };
    store.write_json(ENDING, &ending)?;
    analyze::check(store, plan, &events, &ending, workload.checkers)
}

/// Writes new events once a second, in case the run is killed. At the end, the complete history replaces the file.
async fn save(store: Store, recorder: Recorder) {
    let mut saved = 0;
    loop {
        tokio::time::sleep(SAVE_INTERVAL).await;
        let events = recorder.events_from(saved);
        saved += events.len();
        if let Err(error) = store.add_to_history(&events) {
            progress::note(&format!("cannot save the history during the run: {error:#}"));
            return;
        }
    }
}

async fn interrupted<T>(interrupt: &Interrupt) -> Result<T> {
    interrupt.notified().await;
    bail!("the run was interrupted")
}

/// Runs everything from the first call to the last, and then removes the hosts and replicas.
async fn execute(
    workload: &Workload,
    setting: &Setting,
    schedule: Schedule,
    mut world: World,
) -> Result<Vec<Replica>> {
    within("preparing", STEP_TIMEOUT, (workload.prepare)(setting)).await?;
    calls_and_faults(workload, setting, schedule, &mut world).await?;
    progress::note("faults have ended, replicas catch up");
    let replicas = within("settling", STEP_TIMEOUT, settle(&mut world)).await?;
    if setting.plan.has_faults() {
        within("renewing certificates", STEP_TIMEOUT, setting.stage.renewals()).await?;
    }
    progress::note("last calls");
    within("the last calls", STEP_TIMEOUT, (workload.finish)(setting)).await?;
    Ok(replicas)
}

/// Runs clients and faults until the time is over or the clients have finished.
async fn calls_and_faults(
    workload: &Workload,
    setting: &Setting,
    schedule: Schedule,
    world: &mut World,
) -> Result<()> {
    progress::note("clients make calls");
    let progress = Progress::new(setting.recorder.clone());
    let until = Instant::now() + setting.plan.time();
    let timer = async {
        while Instant::now() < until && !setting.stop.load(Ordering::Relaxed) {
            progress.line();
            wait_until(until.min(Instant::now() + Progress::EVERY), &setting.stop).await;
        }
        setting.stop.store(true, Ordering::Relaxed);
    };
    let calls = async {
        let outcome = (workload.drive)(setting).await;
        setting.stop.store(true, Ordering::Relaxed);
        outcome.context("a client failed")
    };
    let faults = async {
        let outcome =
            schedule.run(world, &setting.recorder, setting.plan.seed, &setting.stop).await;
        if outcome.is_err() {
            setting.stop.store(true, Ordering::Relaxed);
        }
        outcome.context("a fault failed")
    };
    let all = async { tokio::join!(timer, calls, faults) };
    let limit = setting.plan.time() + STOP_TIMEOUT;
    let ((), calls, faults) = tokio::time::timeout(limit, all)
        .await
        .with_context(|| format!("clients and faults did not end within {limit:?}"))?;
    faults?;
    calls
}

/// Waits until all replicas run again and agree, and returns their final states.
async fn settle(world: &mut World) -> Result<Vec<Replica>> {
    let agreement = heal(world).await;
    let mut replicas = Vec::new();
    for replica in world.cluster.running() {
        let status = world.cluster.status(replica).await?;
        replicas.push(Replica {
            name: world.cluster.endpoint(replica).name.clone(),
            applied_index: status.applied_index,
            digest: status.digest,
            purged_index: status.purged_index,
        });
    }
    let differ = replicas.iter().any(|a| {
        replicas.iter().any(|b| a.applied_index == b.applied_index && a.digest != b.digest)
    });
    // Different states are reported by a checker. Any other problem is an error of the run.
    if !differ {
        agreement?;
        ensure!(!replicas.is_empty(), "no replica is running");
    }
    Ok(replicas)
}

async fn within<T>(
    what: &str,
    limit: Duration,
    future: impl Future<Output = Result<T>>,
) -> Result<T> {
    match tokio::time::timeout(limit, future).await {
        Ok(outcome) => outcome.with_context(|| what.to_owned()),
        Err(_elapsed) => bail!("{what} took longer than {limit:?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_never_writes_into_the_folder_of_another() {
        let base = tempfile::tempdir().unwrap();
        let plan = Plan {
            workload: "allocate".to_owned(),
            nemesis: vec!["kill".to_owned(), "partition-one".to_owned()],
            seed: 7,
            ..Plan::default()
        };
        let folders: Vec<_> = (0..3)
            .map(|_| {
                let store = folder(base.path(), &plan).unwrap();
                store.folder().file_name().unwrap().to_str().unwrap().to_owned()
            })
            .collect();
        let name = "allocate-kill+partition-one-7";
        assert_eq!(folders, [name.to_owned(), format!("{name}.2"), format!("{name}.3")]);
    }
}
