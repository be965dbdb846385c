//! Between a backup and its restore, a machine is retired but runs on, and another one takes its name and starts a pod.
//!
//! The agent of that successor is then silent until the recovery waits for it alone. Meanwhile another node asks for the
//! pod's address. It would get it if the old machine's report counted.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use anyhow::Result;
use quorate_proto::v1;
use quorate_testbed::cluster::PATIENCE;
use tokio::time::{sleep, timeout};

use super::enrolment::{WEST, skip_node};
use super::node::Node;
use super::observer::passes;
use super::outdated::pod_on;
use super::site::Site;
use crate::checker::takeover::LOST_TIME;

/// The name of both machines.
const NAME: &str = "reused";
/// The last byte of the pod's address.
const ADDRESS: u8 = 61;
const CHECK_EVERY: Duration = Duration::from_millis(100);

/// What this task and the operator of a recovery tell each other.
#[derive(Default)]
pub(super) struct Succession {
    /// Whether the successor has started its pod. On a slow machine, the cluster can be lost first.
    has_pod: AtomicBool,
    /// Whether all other nodes have reported.
    is_last: AtomicBool,
}

impl Succession {
    /// Takes the message of a refused `recovery finish`, which names the nodes that are missing.
    pub(super) fn on_refusal(&self, why: &str) {
        self.is_last.store(why.contains(&format!("({WEST}/{NAME})")), Relaxed);
    }
}

/// The node's line for the list of a recovery. Without a pod, it is skipped.
pub(super) async fn line(site: &Site) -> Result<String> {
    if site.succession.has_pod.load(Relaxed) {
        return Ok(format!("{WEST}/{NAME}"));
    }
    skip_node(site, WEST, NAME).await
}

/// Does nothing unless the only fault is a restore. Its pod runs until the end.
pub(super) async fn run(site: &Site) -> Result<()> {
    if !site.only_restores {
        return Ok(());
    }
    let (mut task, old) = (site.task(), start_machine(site, 0).await?);
    if !site.until_backup().await {
        return Ok(());
    }
    let Ok(new) = timeout(LOST_TIME, replace(site, &old)).await else { return Ok(()) };
    let new = new?;
    let pod = |node| pod_on(site, node, None, ADDRESS);
    if site.start(&mut task, pod(&new), Duration::ZERO).await?.is_none() {
        return Ok(());
    }
    site.succession.has_pod.store(true, Relaxed);
    new.pause()?;
    // An agent pins the new incarnation once it has reported.
    while old.pinned()? == new.pinned()? && site.wait(CHECK_EVERY).await {}
    site.succession.is_last.store(false, Relaxed);
    while !site.succession.is_last.load(Relaxed) && site.wait(CHECK_EVERY).await {
        if site.start(&mut task, pod(&site.nodes[0]), Duration::ZERO).await?.is_some() {
            break;
        }
    }
    // After the recovery, the cluster may tell it that it is not retired.
    drop(old);
    new.resume()?;
    while site.wait(CHECK_EVERY).await {
        new.check_agent()?;
    }
    Ok(())
}

/// Retires a machine and starts its successor. The old agent has ended a whole pass by then.
async fn replace(site: &Site, old: &Node) -> Result<Node> {
    let retire = v1::RetireNodeRequest { node: Some(node()), ..Default::default() };
    site.stage.client()?.retire_node(retire, PATIENCE).await?;
    let before = passes(old).await?;
    while passes(old).await? < before + 2 {
        sleep(CHECK_EVERY).await;
    }
    start_machine(site, 1).await
}

async fn start_machine(site: &Site, turn: usize) -> Result<Node> {
    let (stage, number) = (&site.stage, site.nodes.len() + turn);
    let invite = v1::InviteNodeRequest { node: Some(node()) };
    let token = stage.client()?.invite_node(invite, PATIENCE).await?.token;
    let machine = stage.machine(&format!("{NAME}-{turn}"), &token)?;
    let node = Node::start_as(stage, site.folder.path(), number, (WEST, NAME), machine)?;
    node.ready(stage).await?;
    Ok(node)
}

fn node() -> v1::Node {
    v1::Node { cluster: WEST.to_owned(), name: NAME.to_owned() }
}
