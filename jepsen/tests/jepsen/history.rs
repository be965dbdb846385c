//! Runs each workload for a few seconds on a cluster without faults: the history must contain every kind of call, and
//! the checkers must find nothing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_jepsen::checker::{Outcome as Verdict, Subject};
use quorate_jepsen::client::Client;
use quorate_jepsen::client::drive::Group;
use quorate_jepsen::history::call::{Answer, Call, Pool};
use quorate_jepsen::history::event::Process;
use quorate_jepsen::history::operation::{Operation, Outcome, pair};
use quorate_jepsen::history::record::Recorder;
use quorate_jepsen::plan::Plan;
use quorate_jepsen::workload::definition::{Generator, Workload};
use quorate_jepsen::workload::{allocate, churn, exhaust, pools};
use quorate_testbed::cluster::{Cluster, Config};

const TIME: Duration = Duration::from_secs(8);

/// Runs a workload and checks its history.
async fn run(
    workload: Workload,
    pools: Vec<Pool>,
    generators: Vec<Box<dyn Generator>>,
    interval: Duration,
) -> Result<Vec<Operation>> {
    let cluster = Cluster::start(Config::default()).await?;
    let (recorder, options) = (Recorder::start(), cluster.options()?);
    let client = |n| Client::with(recorder.clone(), Process::Client(n), &options);
    pools::create_by(client(998)?, pools.clone()).await?;
    let stop = Arc::new(AtomicBool::new(false));
    let group = Group {
        recorder: recorder.clone(),
        options: options.clone(),
        seed: 1,
        interval,
        stop: stop.clone(),
    };
    let timer = async {
        tokio::time::sleep(TIME).await;
        stop.store(true, Ordering::Relaxed);
        Ok(())
    };
    tokio::try_join!(group.run((0..).zip(generators).collect()), timer)?;
    pools::list_by(client(999)?, pools).await?;

    let (operations, windows) = pair(&recorder.events())?;
    let subject = Subject { plan: &Plan::default(), operations: &operations, windows: &windows };
    for checker in workload.checkers {
        let verdict = checker(subject);
        ensure!(verdict.outcome == Verdict::Valid, "{verdict:#?}");
    }
    Ok(operations)
}

/// Counts calls by name and outcome: `ok`, `unknown`, or the reason of a refusal.
fn outcomes(operations: &[Operation]) -> BTreeMap<(&'static str, String), usize> {
    let mut ends = BTreeMap::new();
    for operation in operations {
        let end = match &operation.outcome {
            Outcome::Ok(_) => "ok".to_owned(),
            Outcome::Fail(refused) => refused.reason.clone(),
            Outcome::Unknown(_) => "unknown".to_owned(),
        };
        *ends.entry((operation.call.name(), end)).or_default() += 1;
    }
    ends
}

fn check_occurrence(operations: &[Operation], wanted: &[(&'static str, &str)]) -> Result<()> {
    let outcomes = outcomes(operations);
    for (name, end) in wanted {
        let count = outcomes.get(&(*name, (*end).to_owned())).copied().unwrap_or(0);
        ensure!(count > 0, "no {name} ended with {end}: {outcomes:?}");
    }
    Ok(())
}

#[tokio::test]
async fn allocate_makes_every_kind_of_call() -> Result<()> {
    let (pools, generators) = (allocate::all_pools(), allocate::generators(12));
    let interval = Duration::from_millis(150);
    let operations = run(allocate::WORKLOAD, pools, generators, interval).await?;
    check_occurrence(
        &operations,
        &[
            ("create-pool", "ok"),
            ("allocate", "ok"),
            ("allocate", "POOL_EXHAUSTED"),
            ("allocate", "ADDRESS_TAKEN"),
            ("allocate", "FENCED"),
            ("release", "ok"),
            ("list", "ok"),
        ],
    )
}

#[tokio::test]
async fn churn_makes_every_kind_of_call() -> Result<()> {
    let (pools, generators) = (churn::all_pools(), churn::generators(20, 8));
    let interval = Duration::from_millis(150);
    let operations = run(churn::WORKLOAD, pools, generators, interval).await?;
    let wanted = [("allocate", "ok"), ("allocate", "FENCED"), ("release", "ok"), ("list", "ok")];
    check_occurrence(&operations, &wanted)?;
    let dual = |operation: &&Operation| {
        matches!(&operation.outcome, Outcome::Ok(Answer::Allocate { addresses, .. })
            if addresses.len() == 2)
    };
    ensure!(operations.iter().filter(dual).count() > 20);
    ensure!(count_taken_over(&operations) > 0);
    Ok(())
}

/// Counts addresses that moved to a new container of the same pod without a DEL.
fn count_taken_over(operations: &[Operation]) -> usize {
    let (mut last, mut taken_over) = (BTreeMap::new(), 0);
    for operation in operations {
        match (&operation.call, &operation.outcome) {
            (
                Call::Allocate { owner, pod, .. },
                Outcome::Ok(Answer::Allocate { addresses, .. }),
            ) => {
                for address in addresses {
                    let before = last.insert(address.clone(), (owner, pod));
                    let moved = |(other, same)| owner != other && pod == same;
                    taken_over += usize::from(before.is_some_and(moved));
                }
            }
            (_, Outcome::Ok(Answer::Release { addresses, .. })) => {
                last.retain(|address, _| !addresses.contains(address));
            }
            _ => {}
        }
    }
    taken_over
}

#[tokio::test]
async fn exhaust_reuses_addresses() -> Result<()> {
    let (pools, generators) = (exhaust::all_pools(8), exhaust::generators(8));
    let interval = Duration::from_millis(300);
    let operations = run(exhaust::WORKLOAD, pools, generators, interval).await?;
    let wanted = [("allocate", "ok"), ("allocate", "POOL_EXHAUSTED"), ("release", "ok")];
    check_occurrence(&operations, &wanted)?;
    let assigned = |pool: &str| {
        let of_pool = |operation: &&Operation| {
            matches!((&operation.call, &operation.outcome),
                (Call::Allocate { owner, .. }, Outcome::Ok(Answer::Allocate { .. }))
                if owner.network() == pool)
        };
        operations.iter().filter(of_pool).count()
    };
    ensure!(assigned("scarce") > 16, "{}", assigned("scarce"));
    // The pool has four addresses. They are reassigned only five seconds after their release.
    ensure!(assigned("cooling") > 4, "{}", assigned("cooling"));
    Ok(())
}
