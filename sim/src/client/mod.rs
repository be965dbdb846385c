//! The nodes of a run, with models of the plugin, the agent and kubelet.
//!
//! The models do what `shim/` does, over the real wire protocol: read them beside it. They leave out file formats,
//! operating system processes, and the container runtime.
//!
//! - [`node`]: a node with its boots, its files and the programs that run on it.
//! - `call`: one call, with attempts at all replicas until its deadline.
//! - `files`: the files of plugin and agent.
//! - `plugin`: ADD and DEL; `rewind`: how it handles a boot clock that went back.
//! - `kubelet`: pods that start, fail, run and end; [`controller`]: StatefulSets and virtual machines.
//! - `blue`: pods of the network that begins with whereabouts; `racks`: those of the network with racks.
//! - `dranet`: pods with claims; `provider`: how the agent answers their calls; `claims`: how it judges them.
//! - `agent`: delivers the spool, and releases the addresses of containers that are gone; `watch`: records the addresses
//!   from whereabouts.

use std::time::Duration;

use crate::cluster::Cluster;

pub(crate) mod agent;
pub(crate) mod blue;
pub(crate) mod call;
pub(crate) mod claims;
pub mod controller;
pub(crate) mod dranet;
mod files;
mod kubelet;
pub mod node;
mod plugin;
pub(crate) mod provider;
pub(crate) mod racks;
mod rewind;
pub(crate) mod watch;

pub(crate) use blue::LONGEST_ADD_MS;
pub use kubelet::Network;
pub(crate) use kubelet::{chance, pause};
pub(crate) use plugin::{from_wire, given_rows, node_to_wire, revision, to_wire};

/// Name of the Kubernetes cluster of all nodes.
pub const CLUSTER: &str = "sim";
/// The CNI network that only Quorate serves.
const NETWORK: &str = "storage";
/// The interface of a pod.
const IFNAME: &str = "net1";
/// The other name that KubeVirt has for it.
const RENAMED: &str = "pod7e0055a6880";
/// Budget of an ADD, with all its attempts. All times are shorter than the defaults, so that more happens in a run.
const ADD_BUDGET: Duration = Duration::from_millis(1_500);
/// Budget of a DEL.
const DEL_BUDGET: Duration = Duration::from_millis(700);
/// Budget of an ADD while the breaker is open.
const ADD_BREAKER: Duration = Duration::from_millis(300);
/// Budget of a DEL while the breaker is open.
const DEL_BREAKER: Duration = Duration::from_millis(100);
/// How long the breaker stays open.
const BREAKER: Duration = Duration::from_secs(1);

/// Creates the nodes of the plan, and boots them.
pub fn start(cluster: &Cluster) {
    let spare = usize::from(cluster.plan().whereabouts.is_some());
    for at in 0..cluster.plan().nodes + spare {
        let node = node::Node::new(cluster, at);
        cluster.add_node(node.clone());
        node.boot();
    }
    controller::start(cluster);
}
