//! Pods with claims in a small pool, for which DRANET calls the real agent. Some have no sandbox for longer than the agent's
//! minimum age, kubelets restart, plugins and agents are killed, and many releases are lost or abandoned.

use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use quorate_testbed::allocated;
use quorate_testbed::dranet::{ClaimedDevice, GET, RELEASE};
use rand::RngExt;

use super::ctl::ctl;
use super::networks::{NAMESPACE, Network, VIOLET};
use super::node::Node;
use super::site::{Site, Task};
use crate::history::call::Answer;
use crate::history::owner::Owner;
use crate::history::site::Act;

/// Number of pods at a time. The pool has twice as many addresses.
pub(super) const PLACES: usize = 3;
/// Time for the agents to release all claims after the faults.
const CLEAN_UP: Duration = Duration::from_secs(60);

pub(super) async fn create_pool(site: &Site) -> Result<()> {
    let create =
        ["--timeout=30s", "pool", "create", VIOLET.name, "--cidr", VIOLET.range, "--cool-down=0"];
    ctl(site, &create).await?.map_err(|why| anyhow!(why))
}

struct ClaimPod<'a> {
    node: &'a Node,
    name: String,
    uid: String,
    profile: Network,
    device: ClaimedDevice,
}

impl<'a> ClaimPod<'a> {
    /// A pod that the kubelet lists from now on.
    fn bind(node: &'a Node, (uid, name): (String, String), profile: Network) -> ClaimPod<'a> {
        node.bind(&name, true);
        let device = ClaimedDevice::of(&format!("{NAMESPACE}/{name}"), &uid, profile.name);
        ClaimPod { node, name, uid, profile, device }
    }

    fn with_claim_of(self, last: &ClaimPod<'_>) -> ClaimPod<'a> {
        ClaimPod { device: self.device.with_claim(&last.device.claim_uid), ..self }
    }

    fn owner(&self) -> Owner {
        Owner::new(&self.node.name, self.profile.name, &self.device.claim_uid, &self.device.name)
    }
}

/// Runs one pod after another.
pub(super) async fn run(site: &Site) -> Result<()> {
    let (mut task, mut last) = (site.task(), None);
    while site.pause(&mut task, 10..100).await {
        let pod = next_pod(site, &mut task, last);
        if prepare(&mut task, &pod).await {
            live(site, &mut task, &pod).await;
        } else {
            site.pause(&mut task, 200..500).await;
        }
        end(&mut task, &pod).await;
        last = Some(pod);
    }
    Ok(())
}

/// Now and then kills the next plugin that an agent starts, at any point of its ADD or DEL.
pub(super) async fn kill_plugins(site: &Site) -> Result<()> {
    let mut task = site.task();
    while site.pause(&mut task, 5..10).await {
        let Some(node) = site.nodes.iter().find(|node| !node.plugins().is_empty()) else {
            continue;
        };
        site.pause(&mut task, 0..40).await;
        task.begin(Act::KillPlugins { node: node.name.clone() });
        if node.kill_plugins() {
            task.succeed(Answer::Done);
            site.pause(&mut task, 500..4_000).await;
        } else {
            task.fail("the plugin had ended".to_owned());
        }
    }
    Ok(())
}

/// Now and then kills an agent during a release. Its DEL goes on when the claim's next pod has been prepared.
pub(super) async fn kill_agents(site: &Site) -> Result<()> {
    let mut task = site.task();
    while site.pause(&mut task, 2_000..5_000).await {
        // The agent of the last node may be paused.
        let node = &site.nodes[task.rng.random_range(0..2)];
        let first = ClaimPod::bind(node, site.names(None), VIOLET);
        prepare(&mut task, &first).await;
        task.begin(Act::Unprepare { owner: first.owner() });
        let freezing = node.freeze("DEL", &first.device.claim_uid);
        let _call = node.dranet.send(RELEASE, &first.device.release().to_string()).await;
        node.bind(&first.name, false);
        task.succeed(Answer::Done);
        let Some(frozen) = freezing.await? else { continue };
        task.begin(Act::KillAgent { node: node.name.clone() });
        node.restart_agent()?;
        task.succeed(Answer::Done);
        let next = ClaimPod::bind(node, site.names(None), VIOLET).with_claim_of(&first);
        for _attempt in 0..5 {
            if !site.pause(&mut task, 200..400).await || prepare(&mut task, &next).await {
                break;
            }
        }
        drop(frozen);
        site.pause(&mut task, 1_500..2_500).await;
        end(&mut task, &next).await;
    }
    Ok(())
}

/// A new pod. On the same node, it may have the name or the claim of the last one.
fn next_pod<'a>(site: &'a Site, task: &mut Task, last: Option<ClaimPod<'a>>) -> ClaimPod<'a> {
    let (last, (uid, own)) = (last.filter(|_| task.rng.random_bool(0.6)), site.names(None));
    let name =
        last.as_ref().filter(|_| task.rng.random_bool(0.5)).map_or(own, |last| last.name.clone());
    let node = last.as_ref().map_or_else(|| site.schedule(task), |last| last.node);
    let pod = ClaimPod::bind(node, (uid, name), VIOLET);
    match last.filter(|_| task.rng.random_bool(0.5)) {
        Some(last) => pod.with_claim_of(&last),
        None => pod,
    }
}

async fn prepare(task: &mut Task, pod: &ClaimPod<'_>) -> bool {
    task.begin(Act::Prepare { owner: pod.owner() });
    if task.rng.random_bool(0.3) {
        // DRANET leaves a first call, whose abort must not take the address from the second.
        let _call = pod.node.dranet.send(GET, &pod.device.request().to_string()).await;
        tokio::time::sleep(Duration::from_millis(task.rng.random_range(0..60))).await;
    }
    match pod.node.dranet.prepare(&pod.device).await {
        Ok(config) => {
            let cidrs = config["interface"]["addresses"].as_array().into_iter().flatten();
            let addresses = cidrs.filter_map(|cidr| cidr.as_str()?.split('/').next());
            let addresses = addresses.map(str::to_owned).collect();
            task.succeed(Answer::Plugin { addresses });
            true
        }
        Err(error) => {
            task.fail(error.to_string());
            false
        }
    }
}

async fn live(site: &Site, task: &mut Task, pod: &ClaimPod<'_>) {
    if task.rng.random_bool(0.4) {
        site.pause(task, 4_000..6_000).await;
        if task.rng.random_bool(0.5) {
            pod.node.kubelet.state().has_forgotten = true;
            site.pause(task, 1_000..2_000).await;
            pod.node.kubelet.state().has_forgotten = false;
            prepare(task, pod).await;
        }
    }
    pod.node.show_pod(&pod.name, &pod.uid);
    site.pause(task, 300..2_000).await;
}

async fn end(task: &mut Task, pod: &ClaimPod<'_>) {
    task.begin(Act::Unprepare { owner: pod.owner() });
    let (dranet, release) = (&pod.node.dranet, pod.device.release().to_string());
    // DRANET logs a failure, and forgets it.
    match task.rng.random_range(0..10) {
        0..3 => {}
        3..6 => drop(dranet.send(RELEASE, &release).await),
        _ => drop(dranet.release(&pod.device).await),
    }
    pod.node.remove_pod(&pod.uid);
    pod.node.bind(&pod.name, false);
    task.succeed(Answer::Done);
}

/// Waits until the agents have released what is left.
pub(super) async fn clean_up(site: &Site) -> Result<()> {
    let (mut task, client, begun) = (site.task(), site.stage.client()?, Instant::now());
    task.begin(Act::CleanUp);
    loop {
        let left = allocated::owners(&client).await.map(|all| {
            let claims = all.into_iter().filter(|(_, owner)| owner.network == VIOLET.name);
            Vec::from_iter(
                claims.map(|(address, owner)| format!("{address} of {}", owner.container_id)),
            )
        });
        match left {
            Ok(left) if left.is_empty() => break task.succeed(Answer::Done),
            _ if begun.elapsed() < CLEAN_UP => tokio::time::sleep(Duration::from_millis(200)).await,
            Ok(left) => break task.fail(left.join(", ")),
            Err(error) => break task.give_up(error.to_string()),
        }
    }
    Ok(())
}
