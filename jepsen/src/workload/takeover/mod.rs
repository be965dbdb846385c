//! Quorate beside whereabouts, with the real agent, plugin and `quoratectl`.
//!
//! | network | what happens to it |
//! | --- | --- |
//! | `blue` | takeovers and ways back, in turn |
//! | `green` | somebody changes only `type`, and sometimes imports |
//! | `vms` | virtual machines migrate in a pool that other pods keep full |
//! | `violet` | a profile for DRANET: pods with claims come and go |
//!
//! One virtual machine migrates in `blue` too, and two in `green`. Under Quorate, `green` has `liveMigration`.
//!
//! The agent of the last node is silent at the start and from time to time. Its node runs a pod that was deleted by
//! force. The option `silence` is the first silence in seconds. With `delay`, only whereabouts gives addresses for so
//! many seconds.
//!
//! - `site`: all that the tasks share; `node`: one node. The other programs are models of the testbed.
//! - `kubelet`: starts and stops one sandbox; `pods`, `machines`, `claims`: which ones come and go.
//! - `operator`: runs `quoratectl`; `observer`: records the agents' rounds, and what the cluster knows.
//! - `enrolment`: other Kubernetes clusters, whose nodes enrol.

mod claims;
mod ctl;
mod enrolment;
mod kubelet;
mod machines;
mod networks;
mod node;
mod observer;
mod operator;
mod pods;
mod site;

use std::time::Duration;

use anyhow::{Context, Result};
use futures::FutureExt;
use futures::future::try_join_all;
use tokio::time::sleep;

use self::networks::{BLUE, GREEN};
use self::site::Site;
use super::definition::{Setting, Workload};
use crate::checker;

/// The workload.
pub const WORKLOAD: Workload = Workload {
    name: "takeover",
    about: "ranges move between whereabouts and Quorate, and virtual machines migrate in a full pool",
    // Not used: each task has its own pace.
    rate: 20,
    prepare: |setting| prepare(setting).boxed(),
    drive: |setting| drive(setting).boxed(),
    finish: |setting| finish(setting).boxed(),
    checkers: &[
        checker::takeover::check,
        checker::takeover::enrolment::check,
        checker::takeover::claims::check,
    ],
};

async fn prepare(setting: &Setting) -> Result<()> {
    let site = Site::create(setting).await?;
    operator::declare_pools(&site).await?;
    claims::create_pool(&site).await?;
    enrolment::register(&site).await?;
    site.last_node().pause()?;
    pods::start_lasting(&site).await?;
    setting.kept.put(site);
    Ok(())
}

async fn drive(setting: &Setting) -> Result<()> {
    let site = setting.kept.take::<Site>().context("the nodes were not created")?;
    run_tasks(setting, &site).await?;
    // The agents must still renew their certificates after the faults.
    setting.kept.put(site);
    Ok(())
}

/// Also ends the agents.
async fn finish(setting: &Setting) -> Result<()> {
    claims::clean_up(&setting.kept.take::<Site>().context("the nodes are gone")?).await
}

async fn run_tasks(setting: &Setting, site: &Site) -> Result<()> {
    let seconds = |name, default| Duration::from_secs(setting.plan.option(name, default));
    let with_quorate = async {
        sleep(seconds("delay", 0).min(setting.plan.time())).await;
        let mut tasks = vec![
            operator::move_there_and_back(site).boxed(),
            operator::switch_and_import(site).boxed(),
            operator::release_and_apply(site).boxed(),
            machines::fill_pool(site).boxed(),
            claims::kill_plugins(site).boxed(),
            claims::kill_agents(site).boxed(),
        ];
        tasks.extend((0..claims::PLACES).map(|_| claims::run(site).boxed()));
        let vms = (0..).zip(machines::NETWORKS);
        tasks.extend(vms.map(|(vm, network)| machines::migrate(site, vm, network).boxed()));
        try_join_all(tasks).await.map(drop)
    };
    let mut tasks = vec![
        with_quorate.boxed(),
        operator::limit_overtime(site).boxed(),
        pods::churn(site, BLUE).boxed(),
        pods::churn(site, GREEN).boxed(),
        site.silence_last_node(seconds("silence", 4)).boxed(),
        observer::survey(site).boxed(),
        enrolment::run(site, 0).boxed(),
        enrolment::run(site, 1).boxed(),
    ];
    tasks.extend(site.nodes.iter().map(|node| observer::rounds(site, node).boxed()));
    try_join_all(tasks).await.map(drop)
}
