//! Hundreds of pods on many nodes, in two large pools that never run out. At the end, the listings must show exactly
//! what was acknowledged, and explain every call with unknown outcome.
//!
//! Most pods are dual-stack and get both addresses or none.
//! - [`node`]: what one node does.
//! - [`pod`]: one pod and its sandboxes.

use self::pod::{V4, V6};
use super::definition::{Generator, Workload};
use super::pools;
use crate::checker;
use crate::client::drive::drive;
use crate::history::call::Pool;

pub mod node;
pub mod pod;

/// The workload.
pub const WORKLOAD: Workload = Workload {
    name: "churn",
    about: "hundreds of pods on many nodes are created, get new sandboxes, and are deleted",
    rate: 100,
    prepare: |setting| Box::pin(pools::create(setting, all_pools())),
    drive: |setting| {
        let plan = &setting.plan;
        Box::pin(drive(setting, generators(plan.option("nodes", NODES), plan.option("pods", PODS))))
    },
    finish: |setting| Box::pin(pools::list(setting, all_pools())),
    checkers: &[
        checker::witness::check,
        checker::accounting::check,
        checker::ownership::check,
        checker::answers::check,
    ],
};

/// Default number of nodes.
const NODES: u64 = 40;
/// Default maximum number of pods on a node.
const PODS: u64 = 8;

/// The pools.
pub fn all_pools() -> Vec<Pool> {
    let pool = |name: &str, cidr: &str| Pool {
        name: name.to_owned(),
        cidr: cidr.to_owned(),
        cool_down_ms: 1_000,
        ..Pool::default()
    };
    vec![pool(V4, "10.2.0.0/20"), pool(V6, "fd00:2::/64")]
}

/// Creates nodes with a maximum number of pods each.
pub fn generators(nodes: u64, pods: u64) -> Vec<Box<dyn Generator>> {
    let pods = usize::try_from(pods).unwrap_or(usize::MAX).max(1);
    let node = |n| Box::new(node::Node::new(&format!("node-{n}"), pods)) as Box<dyn Generator>;
    (0..nodes).map(node).collect()
}
