//! What operators do with `quoratectl` and `kubectl`. The output of the commands is in `logs/quoratectl.log`.

use std::fs::{self, File};
use std::io::Write;
use std::process::Stdio;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use quorate_testbed::kubernetes::api::Kind;
use quorate_testbed::plugin::CLUSTER;
use rand::Rng;
use serde_json::json;

use super::enrolment::{NORTH, WEST, skip_node};
use super::outdated::SILENT_NODE;
use super::site::{Site, Task, config};
use super::{AMBER, BLUE, GREEN, TEAL, VMS, WAIT, successor};
use crate::history::call::Answer;
use crate::history::site::{Act, Job};

/// After this time, the operator interrupts a command.
const PATIENCE: Duration = Duration::from_secs(30);
/// How long the last move is repeated after the run's time is over.
const OVERTIME: Duration = Duration::from_secs(70);

/// Whether a command succeeded, or its error.
type Ended = Result<(), String>;

pub(super) async fn ctl(site: &Site, arguments: &[&str]) -> Result<Ended> {
    let mut command = site.stage.ctl();
    site.kubectl.offer_to(&mut command);
    command.args(arguments).current_dir(site.folder.path());
    let output = tempfile::NamedTempFile::new_in(site.folder.path())?;
    let file = output.as_file();
    command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file.try_clone()?);
    let mut child = tokio::process::Command::from(command).kill_on_drop(true).spawn()?;
    let status = tokio::select! {
        status = child.wait() => Some(status?),
        _ = site.wait(PATIENCE) => None,
    };
    if status.is_none() {
        child.kill().await?;
    }
    let text = fs::read_to_string(output.path())?;
    let log = site.stage.logs.join("quoratectl.log");
    let mut log = File::options().create(true).append(true).open(log)?;
    writeln!(log, "$ quoratectl {}\n{text}", arguments.join(" "))?;
    Ok(match status {
        Some(status) if status.success() => Ok(()),
        Some(_) => Err(text.rsplit("\nerror: ").next().unwrap_or_default().trim_end().to_owned()),
        None => Err("interrupted".to_owned()),
    })
}

/// Runs a command once, and records it.
pub(super) async fn operate(
    site: &Site,
    task: &mut Task,
    (job, target): (Job, &str),
    arguments: &[&str],
) -> Result<Ended> {
    task.begin(Act::Operate { job, target: target.to_owned() });
    let ended = ctl(site, arguments).await?;
    match &ended {
        Ok(()) => task.succeed(Answer::Done),
        Err(message) => task.give_up(message.clone()),
    }
    Ok(ended)
}

/// Writes the file with the pools. The variants differ in exclusions and cool-downs.
fn write_pools(site: &Site, variant: u8) -> Result<()> {
    let pools = [BLUE, GREEN, VMS, AMBER].map(|network| {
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
    let teal =
        ["--timeout=30s", "pool", "create", TEAL.name, "--cidr", TEAL.range, "--cool-down=0"];
    ctl(site, &teal).await?.map_err(|why| anyhow!(why))?;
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
    if site.only_restores {
        let silent = format!("{}/{}", SILENT_NODE.0, SILENT_NODE.1);
        drop(ctl(site, &["recovery", "skip-node", "--yes", &silent]).await?);
        nodes.extend([silent, successor::line(site).await?]);
    }
    let (west, north) =
        (skip_node(site, WEST, "idle").await?, skip_node(site, NORTH, "idle").await?);
    for (job, more) in [(Job::OmitCluster, west), (Job::FinishRecovery, north)] {
        nodes.push(more);
        fs::write(site.folder.path().join("nodes.txt"), nodes.join("\n"))?;
        let arguments = ["recovery", "finish", "--yes", "--nodes", "nodes.txt"];
        let began = Instant::now();
        let Err(why) = operate(site, task, (job, ""), &arguments).await? else { break };
        let took = began.elapsed();
        site.succession.on_refusal(&why);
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
