//! Creates and deletes a pod the way kubelet and containerd do it.
//!
//! If an ADD fails, a DEL follows at once, its result is ignored, and after a pause kubelet creates a new sandbox; this
//! repeats without limit. If an ADD takes too long, the DEL follows while the ADD may still be running. A deleted pod
//! gets two DELs. A DEL that fails is repeated once.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use futures::future::try_join_all;
use serde_json::Value;

use super::call::{Run, execute};
use super::netns::Netns;
use super::sandbox::{Pod, Sandbox};
use super::site::Site;

/// Pause before a new sandbox. Kubelet waits longer, which causes less load.
const BACK_OFF: Duration = Duration::from_secs(1);
/// Maximum number of attempts of a DEL.
const DEL_ATTEMPTS: usize = 2;
/// Maximum number of sandboxes for the first pod. Together they take longer than a doubt can.
const FIRST_ATTEMPTS: usize = 70;
/// Pods that do not run after this time are given up, so that every run ends.
const CREATE_TIMEOUT: Duration = Duration::from_secs(900);

/// A running pod.
pub(super) struct Running<'a> {
    sandbox: Sandbox<'a>,
    netns: Netns,
    /// Output of its ADD.
    result: Value,
    process: u32,
}

/// Creates sandboxes for a pod until an ADD succeeds; `None` if `given_up` returns true before.
pub(super) async fn create<'a>(
    site: &'a Site,
    pod: Pod<'a>,
    given_up: impl Fn() -> bool,
) -> Result<Option<Running<'a>>> {
    for attempt in 0.. {
        if given_up() {
            break;
        }
        let sandbox = Sandbox { pod, id: format!("{}-s{attempt}", pod.name) };
        let netns = site.namespace(&sandbox).await?;
        let process = site.process();
        if let Some(result) = add(site, &sandbox, netns.path(), process).await? {
            pod.node.runtime.add(&sandbox.id, netns.path());
            return Ok(Some(Running { sandbox, netns, result, process }));
        }
        netns.remove().await?;
        tokio::time::sleep(BACK_OFF).await;
    }
    Ok(None)
}

/// Runs an ADD. If it fails or takes too long, runs a DEL at once and returns `None`.
async fn add(
    site: &Site,
    sandbox: &Sandbox<'_>,
    netns: &Path,
    process: u32,
) -> Result<Option<Value>> {
    let netns = netns.display().to_string();
    // Waiting for a turn must not count towards the runtime's time limit.
    let _turn = site.caller.turn().await?;
    let add = Run { netns: &netns, ..site.run("ADD", sandbox, &sandbox.pod.node.network) };
    let mut add = Box::pin(site.caller.call_now(process, add));
    match tokio::time::timeout(sandbox.pod.add_timeout, &mut add).await {
        Ok(outcome) => match outcome? {
            Some(outcome) => return Ok(Some(serde_json::from_str(&outcome.stdout)?)),
            None => del_after_failure(site, sandbox, &netns).await?,
        },
        Err(_elapsed) => {
            // The runtime ignores the result of the late ADD.
            let (late, deleted) = tokio::join!(add, del_after_failure(site, sandbox, &netns));
            late?;
            deleted?;
        }
    }
    Ok(None)
}

async fn del_after_failure(site: &Site, sandbox: &Sandbox<'_>, netns: &str) -> Result<()> {
    if sandbox.pod.swallows {
        site.caller.record_swallowed(site.process(), sandbox);
        return Ok(());
    }
    let del = Run { netns, ..site.run("DEL", sandbox, &sandbox.pod.node.network) };
    site.caller.call_now(site.process(), del).await?;
    Ok(())
}

/// Deletes a running pod.
pub(super) async fn delete(site: &Site, running: Running<'_>) -> Result<()> {
    let Running { sandbox, netns, result, process } = running;
    let Pod { node, swallows, .. } = sandbox.pod;
    node.runtime.stop(&sandbox.id);
    if swallows {
        site.caller.record_swallowed(process, &sandbox);
        netns.remove().await?;
    } else {
        let path = netns.path().display().to_string();
        let mut config = node.network.clone();
        config["prevResult"] = result;
        let first = || Run { netns: &path, ..site.run("DEL", &sandbox, &config) };
        let process = del_with_retry(site, process, first).await?;
        netns.remove().await?;
        del_with_retry(site, process, || site.run("DEL", &sandbox, &node.network)).await?;
    }
    node.runtime.remove(&sandbox.id);
    Ok(())
}

/// Runs a DEL and repeats it if it fails. Returns the process number for the next call.
async fn del_with_retry<'a>(
    site: &Site,
    mut process: u32,
    run: impl Fn() -> Run<'a>,
) -> Result<u32> {
    for _ in 0..DEL_ATTEMPTS {
        if site.caller.call(process, run()).await?.is_some() {
            break;
        }
        // The outcome is unknown, so the history needs a new process for the next call.
        process = site.process();
    }
    Ok(process)
}

/// Gives one pod an address and releases that, outside the history.
///
/// The first ADD in a pool waits until every agent has checked its containers for one leader. Under faults that end a leader
/// every few seconds, no pod would ever run.
pub(super) async fn end_first_doubt(site: &Site) -> Result<()> {
    let node = site.nodes.first().context("there is no node")?;
    let pod = Pod { node, name: "first", swallows: false, add_timeout: CREATE_TIMEOUT };
    for attempt in 0..FIRST_ATTEMPTS {
        let sandbox = Sandbox { pod, id: format!("first-s{attempt}") };
        let namespace = site.namespace(&sandbox).await?;
        let netns = &namespace.path().display().to_string();
        let added = execute(Run { netns, ..site.run("ADD", &sandbox, &node.network) }).await?;
        execute(Run { netns, ..site.run("DEL", &sandbox, &node.network) }).await?;
        namespace.remove().await?;
        if added.addresses().is_ok() {
            return Ok(());
        }
        tokio::time::sleep(BACK_OFF).await;
    }
    bail!("the first pod has got no address in {FIRST_ATTEMPTS} attempts")
}

/// Creates and deletes waves of pods: as many as the scale says or, if it does not limit them, until `stop` is set.
///
/// # Errors
/// The test itsite failed. A failure of the plugin is not an error.
pub(super) async fn waves(site: &Site, stop: &AtomicBool) -> Result<()> {
    for number in 0..site.scale.waves.unwrap_or(u64::MAX) {
        // If the number of waves is fixed, all of them are completed.
        let stopped = || site.scale.waves.is_none() && stop.load(Ordering::Relaxed);
        if stopped() {
            break;
        }
        wave(site, number, stopped).await?;
    }
    Ok(())
}

async fn wave(site: &Site, wave: u64, stopped: impl Fn() -> bool) -> Result<()> {
    let names: Vec<String> = (0..site.scale.pods).map(|pod| format!("w{wave}-p{pod:04}")).collect();
    let start = Instant::now();
    let given_up = || stopped() || start.elapsed() > CREATE_TIMEOUT;
    let created = names.iter().enumerate().map(|(number, name)| {
        let node = &site.nodes[number % site.nodes.len()];
        let (swallows, add_timeout) = (site.scale.swallows(number), site.scale.add_timeout(number));
        create(site, Pod { node, name, swallows, add_timeout }, &given_up)
    });
    let running = try_join_all(created).await?;
    site.wait_for_listing().await;
    let running = running.into_iter().flatten();
    try_join_all(running.map(|pod| delete(site, pod))).await?;
    Ok(())
}
