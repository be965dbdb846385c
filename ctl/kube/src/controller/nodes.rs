//! The mirror of the Nodes. It gets only their metadata, and keeps only the labels that pools use.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Node;
use kube::api::ObjectMeta;
use kube::core::PartialObjectMeta;
use quorate_ctl_core::error::Result;

use super::mirror::Facts;
use super::{Controller, Keys};

/// Their name in messages and metrics.
pub(super) const NODES: &str = "nodes";

/// An operator sets this taint to say that the machine is switched off.
const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service";
/// Most whole Nodes that one round reads. In an outage, all nodes are silent.
pub(super) const MAX_READS: usize = 100;

/// Labels by their keys.
pub(super) type Labels = BTreeMap<String, String>;

/// The cached part of a Node.
pub(super) struct NodeFacts {
    /// It changes with the taints and the status too, which the metadata lacks.
    pub(super) resource_version: String,
    pub(super) labels: Labels,
}

impl Facts for NodeFacts {
    fn is_news(&self, before: &Self) -> bool {
        self.labels != before.labels
    }
}

/// The labels of a Node that have one of the keys.
pub(super) fn labels_of(node: ObjectMeta, keys: &Keys) -> Labels {
    node.labels.into_iter().flatten().filter(|(key, _)| keys.contains(key)).collect()
}

/// A whole Node, from the API server.
pub(super) async fn read(controller: &Controller, name: &str) -> Result<Option<Node>> {
    let (kubernetes, what) = (&controller.kubernetes, format!("read Node {name}"));
    Ok(kubernetes.request(what, kubernetes.cluster_api().get_opt(name)).await?)
}

pub(super) fn is_out_of_service(node: &Node) -> bool {
    let mut taints = node.spec.iter().flat_map(|spec| spec.taints.iter().flatten());
    taints.any(|taint| taint.key == OUT_OF_SERVICE)
}

/// Keeps the mirror current, and lists again when other keys are wanted.
pub(super) async fn follow(controller: &Controller) {
    let mut wanted = controller.watched_keys.subscribe();
    loop {
        let keys = wanted.borrow_and_update().clone();
        let facts = |mut node: PartialObjectMeta<Node>| NodeFacts {
            resource_version: node.metadata.resource_version.take().unwrap_or_default(),
            labels: labels_of(node.metadata, &keys),
        };
        let api = || controller.kubernetes.cluster_api();
        tokio::select! {
            // A listing with the old keys must not be completed.
            biased;
            _ = wanted.changed() => {}
            () = controller.nodes.follow((&controller.health, NODES), api, "", facts) => {}
        }
    }
}
