//! Pods of the network that moves between whereabouts and Quorate. Each sandbox calls the plugin that the definition
//! named when it began, also for its DEL.

use quorate_proto::v1;
use rand::Rng;

use super::kubelet::{self, DEL_DROPPED, Network, Pod, chance, pause};
use super::node::Node;
use super::watch::CachedResult;
use crate::cluster::Cluster;
use crate::event::{Attachment, RunEvent};
use crate::runtime::world;
use crate::whereabouts::Definition;

/// Percentage of the pods of whereabouts that are deleted by force, and go on running.
const FORCED: u32 = 20;
/// Percentage of pods that run until the end of the load.
const STAYS: u32 = 15;
/// Longest ADD of whereabouts, in milliseconds.
pub(crate) const LONGEST_ADD_MS: u64 = 60;

/// The step of a pod that only its node knows.
pub(crate) const DELETED_BY_FORCE: &str = "whereabouts: pod deleted by force";

/// A pod in the API. It is deleted there when this is dropped, as when its node goes down.
struct ListedPod(Cluster, String);

impl Drop for ListedPod {
    fn drop(&mut self) {
        self.0.objects().pods.remove(&self.1);
    }
}

/// Runs pods in one place of a node, one after the other, until the node winds down.
pub(super) async fn run(node: Node) {
    while !node.is_winding_down() {
        pod(&node).await;
        pause(1, 200).await;
    }
    node.pod_ended();
}

async fn pod(node: &Node) {
    let name = format!("web-{}-{}", node.name(), node.new_container());
    let uid = format!("uid-{name}");
    node.cluster().objects().pods.insert(uid.clone());
    let listed = ListedPod(node.cluster().clone(), uid.clone());
    let names = v1::Pod { namespace: "shop".to_owned(), name, uid, identity: None };
    let pod = Pod { names, network: Network::Blue, ..Pod::default() };
    while !node.is_winding_down() {
        let definition = node.cluster().objects().definition;
        if definition == Definition::Quorate {
            if let Some(attachment) = kubelet::try_sandbox(node, &pod).await {
                live(node, chance(STAYS)).await;
                return kubelet::tear_down(node, &attachment).await;
            }
        } else if let Some(attachment) = try_whereabouts(node, &pod, definition).await {
            // The only pod of a spare node is one that no import sees.
            if node.is_spare() || chance(FORCED) {
                drop(listed);
                node.record(RunEvent::Controller { name: node.name(), step: DELETED_BY_FORCE });
            }
            live(node, node.is_spare() || chance(STAYS)).await;
            return tear_down(node, &attachment).await;
        }
        pause(50, 300).await;
    }
}

async fn try_whereabouts(node: &Node, pod: &Pod, read: Definition) -> Option<Attachment> {
    let attachment = kubelet::sandbox(node, pod);
    pause(1, LONGEST_ADD_MS).await;
    let given = node.cluster().objects().add(read, &attachment, &pod.names);
    let Some(address) = given else {
        node.take_down(&attachment);
        return None;
    };
    node.up_foreign(&attachment, CachedResult { address, pod: pod.names.clone() });
    Some(attachment)
}

async fn live(node: &Node, stays: bool) {
    let until = world::now() + world::rng(|rng| rng.random_range(50_000_000..1_500_000_000));
    while !node.is_winding_down() && (stays || world::now() < until) {
        pause(20, 100).await;
    }
}

/// The DEL goes to whereabouts, and libcni then removes the cached result. A lost DEL leaves both.
async fn tear_down(node: &Node, attachment: &Attachment) {
    node.take_down(attachment);
    pause(1, 20).await;
    if !chance(DEL_DROPPED) {
        node.cluster().objects().del(attachment);
        node.files().results.remove(attachment);
    }
    node.unlist(&attachment.container);
}
