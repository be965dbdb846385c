//! Kubelet and the container runtime: pods that start, fail, run and end.
//!
//! After a failed ADD, kubelet sends a DEL for the sandbox and tries again with a new one, without limit. A DEL is
//! tried twice. Some main plugins never pass it on to the IPAM plugin.

use std::collections::BTreeSet;
use std::net::IpAddr;

use futures::StreamExt;
use futures::channel::{mpsc, oneshot};
use futures::future::join_all;
use quorate_proto::reason::IN_DOUBT;
use quorate_proto::v1;
use rand::RngExt;

use super::networks::{Network, Pod};
use super::{NETWORK, blue};
use crate::event::{Attachment, RunEvent};
use crate::node::Node;
use crate::node::plugin::CniCall;
use crate::runtime::world::{self, chance, pause};
use crate::whereabouts;

/// The interface of a pod.
const IFNAME: &str = "net1";
/// The other name that KubeVirt has for it.
const RENAMED: &str = "pod7e0055a6880";

/// Percentage of successful ADDs after which the next plugin in the chain fails, so that the pod is not set up.
const CHAINED_FAILS: u32 = 10;
/// Percentage of DELs that never reach the plugin.
pub(super) const DEL_DROPPED: u32 = 15;
/// Percentage that decides, drawn twice, whether an ADD is repeated while its pod runs.
const REPEATED: u32 = 15;
/// Percentage that decides the same after the pod's node was renamed.
const REPEATED_AFTER_RENAME: u32 = 30;
/// Percentage of pods whose runtime passes no pod uid.
const NO_UID: u32 = 20;
/// Percentage of pods that run until the end of the load.
const STAYS: u32 = 25;

const NODE_RENAMED: &str = "NODE_RENAMED";

/// A campaign must have seen this step.
pub(crate) const RETRIED_AFTER_RENAME: &str = "ADD: refused after a rename, until the next report";
/// The same with other faults. These are too rare for a campaign, so saved plans reach them.
pub(crate) const RETRIED_WITH_NEW_LEADER: &str =
    "ADD: refused after a rename, and another leader answers the next";
pub(crate) const RETRIED_AFTER_LOSS: &str = "ADD: refused after a rename and a loss of data";

/// What happens to the interface of a running pod.
#[derive(Clone, Copy)]
pub(super) enum Change {
    /// It is removed and added again, with the same container id.
    Replug,
    /// Its ADD is repeated with a configuration that turns the identity off.
    DropIdentity,
}

/// A change, and where to answer whether its ADD has succeeded.
type Request = (Change, oneshot::Sender<bool>);

/// A pod that runs until its controller drops this, or its node goes down.
pub(super) struct RunningPod {
    pub node: Node,
    pub is_renamed: bool,
    /// whereabouts gave its address.
    pub is_foreign: bool,
    wanted: mpsc::UnboundedSender<Request>,
    ended: oneshot::Receiver<()>,
}

impl RunningPod {
    /// Starts a pod, and waits until it is set up. `None` if its node goes down or winds down first.
    pub(super) async fn start(node: Node, pod: Pod) -> Option<RunningPod> {
        let (wanted, mut requests) = mpsc::unbounded();
        let (up, is_up) = oneshot::channel();
        let (running, ended) = oneshot::channel();
        let (own, is_renamed) = (node.clone(), pod.is_renamed);
        node.add_place(async move {
            if pod.network == Network::Blue {
                if let Some(sandbox) = blue::Sandbox::set_up(&own, &pod).await {
                    up.send(sandbox.is_foreign).unwrap_or_default();
                    while requests.next().await.is_some() {}
                    sandbox.tear_down(&own).await;
                }
            } else if let Some(attachment) = set_up(&own, &pod).await {
                up.send(false).unwrap_or_default();
                follow(&own, &attachment, &pod, requests).await;
                tear_down(&own, &attachment).await;
            }
            drop(running);
        });
        is_up.await.ok().map(|is_foreign| RunningPod {
            node,
            is_renamed,
            is_foreign,
            wanted,
            ended,
        })
    }

    /// Has it gone down with its node?
    pub(super) fn is_lost(&mut self) -> bool {
        self.ended.try_recv().is_err()
    }

    /// Changes its interface, and returns whether the ADD has succeeded. Does nothing in [`Network::Blue`].
    pub(super) async fn change(&self, change: Change) -> bool {
        let (done, is_done) = oneshot::channel();
        self.wanted.unbounded_send((change, done)).is_ok() && is_done.await == Ok(true)
    }

    /// Deletes the pod, and waits until its DEL has returned.
    pub(super) async fn delete(self) {
        drop(self.wanted);
        self.ended.await.unwrap_or_default();
    }
}

/// Changes an interface until its pod is deleted, or is left without it.
async fn follow(
    node: &Node,
    attachment: &Attachment,
    pod: &Pod,
    mut requests: mpsc::UnboundedReceiver<Request>,
) {
    while let Some((change, done)) = requests.next().await {
        let is_added = match change {
            Change::Replug => {
                node.take_down(attachment);
                node.make_netns(&attachment.container);
                node.del(attachment, false).await;
                // The judges know an interface by the name that its node had at first.
                if node.name() != attachment.node {
                    return;
                }
                let Some(addresses) = add(node, attachment, pod).await else { return };
                node.up(attachment, addresses);
                true
            }
            Change::DropIdentity => {
                let names = v1::Pod { identity: Some(String::new()), ..pod.names.clone() };
                add(node, attachment, &Pod { names, identity: None, ..pod.clone() }).await.is_some()
            }
        };
        done.send(is_added).unwrap_or_default();
    }
}

/// Runs pods in one place of a node, one after the other, until the node winds down.
pub(super) async fn run(node: Node, place: usize) {
    while !node.is_winding_down() {
        let number = node.next_pod(place);
        pod(&node, &format!("{}-{}-{place}-{number}", node.name(), node.boot_id())).await;
        pause(1, 200).await;
    }
}

async fn pod(node: &Node, name: &str) {
    let uid = if chance(NO_UID) { String::new() } else { format!("uid-{name}") };
    let pod = Pod { names: v1::Pod { uid, ..v1::Pod::default() }, ..Pod::default() };
    let Some(attachment) = set_up(node, &pod).await else { return };
    let stays = chance(STAYS);
    let until = world::now() + world::rng(|rng| rng.random_range(10_000_000..1_500_000_000));
    while !node.is_winding_down() && (stays || world::now() < until) {
        pause(5, 100).await;
        if chance(REPEATED) && chance(REPEATED) {
            show_if_renamed(node, &attachment, add(node, &attachment, &pod).await);
        } else if attachment.node != node.name() && chance(REPEATED_AFTER_RENAME) {
            let printed = repeat_after_rename(node, &attachment, &pod).await;
            show_if_renamed(node, &attachment, printed);
        }
    }
    tear_down(node, &attachment).await;
}

/// Repeats the ADD of a pod that is older than its node's name. A refusal says to retry after the next report.
async fn repeat_after_rename(
    node: &Node,
    attachment: &Attachment,
    pod: &Pod,
) -> Option<BTreeSet<IpAddr>> {
    let first = node.add(attachment, pod.call(node)).await;
    if first != Err(NODE_RENAMED) {
        return first.ok();
    }
    let (since, name, leader) = (world::now(), node.name(), node.cluster().leader());
    wait_until(node, || node.has_reported(since)).await;
    if !node.has_reported(since) {
        return None;
    }
    let second = node.add(attachment, pod.call(node)).await;
    if second.is_ok() {
        node.note(RETRIED_AFTER_RENAME);
        if node.cluster().has_lost_disks() {
            node.note(RETRIED_AFTER_LOSS);
        } else if leader.zip(node.cluster().leader()).is_some_and(|(old, new)| old != new) {
            node.note(RETRIED_WITH_NEW_LEADER);
        }
    } else if second == Err(NODE_RENAMED) && node.name() == name {
        node.record(RunEvent::RefusedAfterReport { attachment: attachment.clone(), since });
    }
    second.ok()
}

/// Shows the judges what a repeated ADD has printed, if the node has another name by now. If the pod's record was lost, only
/// the cluster knows the pod, under the earlier name. That is a known limit.
fn show_if_renamed(node: &Node, attachment: &Attachment, printed: Option<BTreeSet<IpAddr>>) {
    if let Some(addresses) = printed
        && attachment.node != node.name()
        && (node.cluster().plan().meets_limits || !node.has_lost_record_of(attachment))
    {
        node.record(RunEvent::RepeatedAfterRename { attachment: attachment.clone(), addresses });
    }
}

/// Waits while a pod runs: for a while, or if it `stays`, until its node winds down.
pub(super) async fn live(node: &Node, stays: bool) {
    let until = world::now() + world::rng(|rng| rng.random_range(50_000_000..1_500_000_000));
    while !node.is_winding_down() && (stays || world::now() < until) {
        pause(20, 100).await;
    }
}

/// Tries new sandboxes until one is set up. `None` if the node winds down first.
pub(super) async fn set_up(node: &Node, pod: &Pod) -> Option<Attachment> {
    let mut back_off = 20;
    loop {
        if let Some(attachment) = try_sandbox(node, pod).await {
            return Some(attachment);
        }
        if node.is_winding_down() {
            return None;
        }
        pause(back_off / 2, back_off).await;
        back_off = (back_off * 2).min(400);
    }
}

/// Sets up one sandbox, and ends it if that fails.
pub(super) async fn try_sandbox(node: &Node, pod: &Pod) -> Option<Attachment> {
    let attachment = sandbox(node, pod);
    let added = add(node, &attachment, pod).await;
    if let Some(addresses) = added
        && !chance(CHAINED_FAILS)
    {
        node.start_sandbox(&attachment.container, &pod.names);
        node.up(&attachment, addresses);
        return Some(attachment);
    }
    tear_down(node, &attachment).await;
    None
}

/// A new sandbox with its network namespace.
pub(super) fn sandbox(node: &Node, pod: &Pod) -> Attachment {
    let container = node.new_container();
    node.make_netns(&container);
    let network = String::from(match pod.network {
        Network::Storage => NETWORK,
        Network::Blue => whereabouts::NETWORK,
        Network::Green => "green",
        Network::Racks => "racks",
        Network::Lan => "lan",
    });
    let ifname = if pod.is_renamed { RENAMED } else { IFNAME }.to_owned();
    Attachment { node: node.name(), network, container, ifname }
}

/// Starts containers at the same time, and ends them when all ADDs have ended. Returns how many got their addresses, or `None`
/// if a doubt has outlasted an ADD.
pub(crate) async fn refill(node: &Node, network: Network, containers: u32) -> Option<u64> {
    let nameless = Pod { network, ..Pod::default() };
    let all: Vec<Attachment> = (0..containers).map(|_| sandbox(node, &nameless)).collect();
    let added = join_all(all.iter().map(|one| node.add(one, nameless.call(node)))).await;
    join_all(all.iter().map(|one| async {
        node.take_down(one);
        node.del(one, false).await;
    }))
    .await;
    (!added.contains(&Err(IN_DOUBT))).then(|| added.into_iter().flatten().count() as u64)
}

/// Stops a sandbox, and removes it from the runtime.
pub(super) async fn tear_down(node: &Node, attachment: &Attachment) {
    stop(node, attachment).await;
    node.unlist(&attachment.container);
}

/// Removes the interface, then sends the DEL: a second time if its process is killed, never if the main plugin does
/// not pass it on.
pub(super) async fn stop(node: &Node, attachment: &Attachment) {
    node.take_down(attachment);
    if !chance(DEL_DROPPED) {
        for _ in 0..2 {
            if node.del(attachment, true).await {
                break;
            }
        }
    }
}

async fn add(node: &Node, attachment: &Attachment, pod: &Pod) -> Option<BTreeSet<IpAddr>> {
    node.add(attachment, CniCall { may_be_killed: true, ..pod.call(node) }).await.ok()
}

/// Waits for a condition, or until the node winds down.
pub(super) async fn wait_until(node: &Node, is_due: impl Fn() -> bool) {
    while !is_due() && !node.is_winding_down() {
        pause(20, 100).await;
    }
}
