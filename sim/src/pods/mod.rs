//! What Kubernetes does on the [nodes](crate::node): the callers of plugin and agent.
//!
//! - `kubelet`: pods that start, fail, run and end; [`controller`]: StatefulSets and virtual machines.
//! - `networks`: the configurations that the plugin gets.
//! - `blue`: pods of the network that begins with whereabouts; `racks`: those of the network with racks.
//! - `lan`: pods that probe, among other devices.
//! - `claims`: pods with claims; `dranet`: the calls of the agent for them.

pub(crate) mod blue;
pub(crate) mod claims;
pub mod controller;
pub(crate) mod dranet;
pub(crate) mod kubelet;
pub(crate) mod lan;
mod networks;
pub(crate) mod racks;

pub use self::networks::Network;
use crate::cluster::Cluster;
use crate::cluster::racks::excluded;
use crate::node::{Node, Role};
use crate::wire::node_to_wire;

/// How the names of the nodes with pods begin.
pub(crate) const WORKER: &str = "node-";
/// The CNI network that only Quorate serves.
pub(crate) const NETWORK: &str = "storage";

/// Creates the nodes of the plan, and boots them.
pub fn start(cluster: &Cluster) {
    let plan = cluster.plan();
    if plan.probes {
        lan::plug_in_devices(cluster);
    }
    for at in 0..plan.nodes + usize::from(plan.whereabouts.is_some()) {
        let role = if at < plan.nodes { Role::Worker } else { Role::Spare };
        let node = Node::new(
            cluster,
            role,
            node_to_wire(&format!("{WORKER}{at}")),
            &format!("machine-{at}"),
        );
        cluster.add_node(node.clone());
        node.boot();
    }
    if plan.whereabouts.is_some_and(|network| network.has_neighbour)
        && let Some(node) = cluster.nodes().pop()
    {
        node.add_place(blue::run_neighbour(node.clone()));
    }
    controller::start(cluster);
}

/// Starts the places for pods on a node that has just booted.
pub(crate) fn start_on(node: &Node) {
    let plan = node.cluster().plan();
    if node.is_spare() {
        return node.add_place(blue::run(node.clone()));
    }
    for place in 0..plan.pods {
        node.add_place(kubelet::run(node.clone(), place));
    }
    for _ in 0..plan.racks.map_or(0, |racks| racks.pods) {
        node.add_place(racks::run(node.clone()));
    }
    if plan.racks.is_some() && plan.disaster.is_some() {
        node.add_place(racks::outlast_disaster(node.clone()));
    }
    // A cluster that has lost the parent would let any node have that range.
    if plan.racks.and_then(excluded).is_some() && plan.disaster.is_none() {
        node.add_place(racks::ask_like_subnet(node.clone()));
    }
    if plan.probes {
        node.add_place(lan::run(node.clone()));
    }
    if let Some(claims) = plan.claims {
        claims::start(node, claims.pods);
    }
    for _ in 0..plan.whereabouts.map_or(0, |network| network.pods) {
        node.add_place(blue::run(node.clone()));
    }
}
