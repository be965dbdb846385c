//! Pods of the network that moves between whereabouts and Quorate. Each sandbox calls the plugin that the definition
//! named when it began, also for its DEL.

use std::net::IpAddr;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorate_proto::v1;
use serde_json::{Value, json};

use super::kubelet::{self, DEL_DROPPED};
use super::networks::{Network, Pod, blue_range};
use crate::cluster::Cluster;
use crate::event::{Attachment, RunEvent};
use crate::node::Node;
use crate::node::containers::netns_path;
use crate::runtime::world::{chance, pause};
use crate::whereabouts::{Definition, ROUTER, with_prefix};

/// Percentage of the pods of whereabouts that are deleted by force, and go on running.
const FORCED: u32 = 20;
/// Percentage of pods that run until the end of the load.
const STAYS: u32 = 15;
/// Longest ADD of whereabouts, in milliseconds.
pub(crate) const LONGEST_ADD_MS: u64 = 60;

/// The step of a pod that only its node knows.
pub(crate) const DELETED_BY_FORCE: &str = "whereabouts: pod deleted by force";

/// The sandbox of a pod that runs.
pub(super) struct Sandbox {
    attachment: Attachment,
    /// whereabouts gave its address.
    pub is_foreign: bool,
    /// `None` if the pod was deleted by force.
    listed: Option<ListedPod>,
}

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
}

/// Runs one pod of the other network in the range, which ends the doubt about the new pool.
pub(super) async fn run_neighbour(node: Node) {
    let pod = Pod { network: Network::Green, ..Pod::default() };
    if let Some(attachment) = kubelet::set_up(&node, &pod).await {
        kubelet::tear_down(&node, &attachment).await;
    }
}

async fn pod(node: &Node) {
    let name = format!("web-{}-{}", node.name(), node.new_container());
    let uid = format!("uid-{name}");
    let names = v1::Pod { namespace: "shop".to_owned(), name, uid, identity: None };
    let pod = Pod { names, network: Network::Blue, ..Pod::default() };
    let Some(mut sandbox) = Sandbox::set_up(node, &pod).await else { return };
    // The only pod of a spare node is one that no import sees.
    let is_lasting = sandbox.is_foreign && node.is_spare();
    if sandbox.is_foreign && (is_lasting || chance(FORCED)) {
        sandbox.listed = None;
        node.record(RunEvent::Step { name: node.name(), step: DELETED_BY_FORCE });
    }
    kubelet::live(node, is_lasting || chance(STAYS)).await;
    sandbox.tear_down(node).await;
}

impl Sandbox {
    /// Tries new sandboxes until one is set up. `None` if the node winds down first.
    pub(super) async fn set_up(node: &Node, pod: &Pod) -> Option<Sandbox> {
        node.cluster().objects().pods.insert(pod.names.uid.clone());
        let listed = Some(ListedPod(node.cluster().clone(), pod.names.uid.clone()));
        while !node.is_winding_down() {
            let definition =
                if pod.is_stray { Definition::Stray } else { node.cluster().objects().definition };
            let is_foreign = definition != Definition::Quorate;
            let attachment = if is_foreign {
                try_whereabouts(node, pod, definition).await
            } else {
                kubelet::try_sandbox(node, pod).await
            };
            if let Some(attachment) = attachment {
                return Some(Sandbox { attachment, is_foreign, listed });
            }
            pause(50, 300).await;
        }
        None
    }

    /// After a DEL of whereabouts, libcni removes the cached result. A lost DEL leaves that and the entry.
    pub(super) async fn tear_down(self, node: &Node) {
        let attachment = &self.attachment;
        if !self.is_foreign {
            return kubelet::tear_down(node, attachment).await;
        }
        node.take_down(attachment);
        pause(1, 20).await;
        if !chance(DEL_DROPPED) {
            node.cluster().objects().del(attachment);
            node.files().remove(&node.files().cached_result(attachment));
        }
        node.unlist(&attachment.container);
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
    cache_result(node, &attachment, &pod.names, &blue_range(node), address);
    node.start_sandbox(&attachment.container, &pod.names);
    node.up_foreign(&attachment, pod.identity.clone(), address);
    Some(attachment)
}

/// Writes the file that libcni keeps from an ADD to its DEL.
pub(crate) fn cache_result(
    node: &Node,
    attachment: &Attachment,
    pod: &v1::Pod,
    ipam: &Value,
    address: IpAddr,
) {
    let config = json!({"cniVersion": "1.0.0", "name": attachment.network, "ipam": ipam});
    let file = json!({
        "kind": "cniCacheV1",
        "networkName": attachment.network,
        "containerId": attachment.container,
        "ifName": attachment.ifname,
        "netns": netns_path(&attachment.container),
        "config": BASE64_STANDARD.encode(config.to_string()),
        "cniArgs": [["K8S_POD_NAMESPACE", pod.namespace], ["K8S_POD_NAME", pod.name], ["K8S_POD_UID", pod.uid]],
        "result": {"ips": [{"address": with_prefix(address)}], "routes": [{"dst": "192.0.2.0/24", "gw": ROUTER}]},
    });
    node.files().write(&node.files().cached_result(attachment), &file.to_string());
}
