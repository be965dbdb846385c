//! What operators do with `quoratectl` and `kubectl`. The output of the commands is in `logs/quoratectl.log`.

use std::fs;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use quorate_testbed::kubernetes::api::Kind;
use quorate_testbed::plugin::CLUSTER;
use rand::RngExt;
use serde_json::json;

use super::ctl::{Ended, ctl, operate};
use super::enrolment::{NORTH, WEST, skip_node};
use super::networks::{BLUE, GREEN, VMS, WAIT};
use super::site::{Site, Task, config};
use crate::history::call::Answer;
use crate::history::site::{Act, Job};

/// How long the last move is repeated after the run's time is over.
const OVERTIME: Duration = Duration::from_secs(70);

/// Writes the file with the pools. The variants differ in exclusions and cool-downs.
fn write_pools(site: &Site, variant: u8) -> Result<()> {
    let pools = [BLUE, GREEN, VMS].map(|network| {
        let excluded =
            network.range.split_once(".0/").map(|(net, _)| format!("{net}.{variant}/32"));
        json!({
            "name": network.name, "cidr": network.range, "exclude": [excluded],
            "coolDown": format!("{}s", variant % 3),
        })
    });
    let file = json!({"version": 1, "pools": pools});
    Ok(fs::write(site.folder.path().join("pools.json"), file.to_string())?)
}

/// Declares a pool for each network, so that every backup knows the ranges.
pub(super) async fn declare_pools(site: &Site) -> Result<()> {
    write_pools(site, 14)?;
    ctl(site, &["--timeout", "30s", "apply", "-f", "pools.json"]).await?.map_err(|why| anyhow!(why))
}

/// Moves `blue` to Quorate and back until the run's time is over, and then ends the other tasks.
pub(super) async fn move_there_and_back(site: &Site) -> Result<()> {
    let mut task = site.task();
    for job in [Job::Takeover, Job::WayBack].into_iter().cycle() {
        task.begin(Act::Operate { job, target: BLUE.name.to_owned() });
        if let Err(message) = complete(site, job).await? {
            task.give_up(message);
            break;
        }
        task.succeed(Answer::Done);
        // Pods start with the whole range, and surveys see the result.
        site.pause(&mut task, 2_500..4_000).await;
        if site.stop.load(Ordering::Relaxed) {
            break;
        }
    }
    site.done.store(true, Ordering::Relaxed);
    Ok(())
}

/// Ends all tasks if the last move takes too long.
pub(super) async fn limit_overtime(site: &Site) -> Result<()> {
    while !site.stop.load(Ordering::Relaxed) && site.wait(Duration::from_secs(1)).await {}
    site.wait(OVERTIME).await;
    site.done.store(true, Ordering::Relaxed);
    Ok(())
}

/// Repeats the command of a move until it succeeds.
async fn complete(site: &Site, job: Job) -> Result<Ended> {
    let (network, wait) = (BLUE.key(), format!("--wait={}ms", WAIT.as_millis()));
    let mut arguments = vec!["takeover", &network, "--cluster", CLUSTER, "--patch", "--yes", &wait];
    arguments.extend((job == Job::WayBack).then_some("--back"));
    loop {
        let Err(message) = ctl(site, &arguments).await? else { return Ok(Ok(())) };
        // This is the advice after a restore has lost the handover.
        if message.contains("quoratectl import") {
            drop(ctl(site, &["import", &network, "--cluster", CLUSTER, "--yes"]).await?);
        }
        if !site.wait(Duration::from_millis(500)).await {
            return Ok(Err(message));
        }
    }
}

/// Changes only the `type` of `green`, there and back. Sometimes an import follows.
pub(super) async fn switch_and_import(site: &Site) -> Result<()> {
    let (mut task, network) = (site.task(), GREEN.key());
    for plugin in ["quorate", "whereabouts"].into_iter().cycle() {
        if !site.pause(&mut task, 2_000..4_000).await {
            break;
        }
        task.begin(Act::Operate { job: Job::SwitchType, target: GREEN.name.to_owned() });
        let mut config = config(GREEN, plugin);
        if plugin == "quorate" {
            config["ipam"]["liveMigration"] = json!(true);
        }
        let patch = json!({"spec": {"config": config.to_string()}});
        site.api.lock().patch(Kind::Definition, &network, &patch)?;
        task.succeed(Answer::Done);
        if plugin == "quorate" && task.rng.random_bool(0.4) {
            let arguments = ["import", &network, "--cluster", CLUSTER, "--yes"];
            drop(operate(site, &mut task, (Job::Import, GREEN.name), &arguments).await?);
        }
    }
    Ok(())
}

/// Releases leaked addresses in a race with the agents and with new pods, and changes the pools.
pub(super) async fn release_and_apply(site: &Site) -> Result<()> {
    let mut task = site.task();
    while site.pause(&mut task, 1_000..3_000).await {
        let leaked = site.leaked.lock().take();
        if let Some((address, pod)) = leaked {
            let address = address.to_string();
            let mut arguments = vec!["address", "release", &address, "--owner", &pod];
            arguments.extend(task.rng.random_bool(0.5).then_some("--force"));
            drop(operate(site, &mut task, (Job::Release, &address), &arguments).await?);
        }
        if task.rng.random_bool(0.5) {
            write_pools(site, task.rng.random_range(1..=14))?;
            drop(operate(site, &mut task, (Job::Apply, ""), &["apply", "-f", "pools.json"]).await?);
        }
    }
    Ok(())
}

/// Tries to end a recovery. That is refused until all nodes have reported. The first list lacks a cluster.
pub(super) async fn finish_recovery(site: &Site, task: &mut Task) -> Result<()> {
    let mut nodes: Vec<_> =
        site.nodes.iter().map(|node| format!("{CLUSTER}/{}", node.name)).collect();
    let (west, north) =
        (skip_node(site, WEST, "idle").await?, skip_node(site, NORTH, "idle").await?);
    for (job, more) in [(Job::OmitCluster, west), (Job::FinishRecovery, north)] {
        nodes.push(more);
        fs::write(site.folder.path().join("nodes.txt"), nodes.join("\n"))?;
        let arguments = ["recovery", "finish", "--yes", "--without-backup", "--nodes", "nodes.txt"];
        let began = Instant::now();
        let Err(why) = operate(site, task, (job, ""), &arguments).await? else { break };
        let took = began.elapsed();
        if !why.contains(NORTH) {
            break;
        }
        // Only the cluster was missing, so the next attempt will succeed, in about the same time.
        if let Some(fault) = site.stage.finish_cue.lock().await.take() {
            // The fault may have ended.
            fault.send(took).unwrap_or_default();
        }
    }
    Ok(())
}
