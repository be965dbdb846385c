//! Which pods a pool is for (docs/develop/semantics.md#groups-and-limits).

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use crate::model::types::NodeKey;

/// Labels of a node or a namespace, by their keys.
pub type Labels = BTreeMap<String, String>;

/// Labels that a node or a namespace must have, by their keys, each with the values that it may have. Without values, any will do.
pub type Selector = BTreeMap<String, BTreeSet<String>>;

/// The group of a pool, its limits, and its division into subnets. A request must be within all
/// limits that are not empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Placement {
    /// A name that stands for this pool and others of its space; empty for none. If it is that of a
    /// pool with `per_node`, this pool is a subnet of that parent.
    pub group: String,
    /// The node must be one of these. An empty cluster stands for every cluster.
    pub nodes: Vec<NodeKey>,
    /// The node must have all of these.
    pub node_labels: Labels,
    /// The node must have these labels too.
    pub node_selector: Selector,
    /// The pod must be in one of these, each as `[CLUSTER/]NAMESPACE`.
    pub namespaces: Vec<String>,
    /// The pod's namespace must have these labels.
    pub namespace_selector: Selector,
    /// Set for a parent: a pool that gives each node a subnet, and no address itself.
    pub per_node: Option<PerNode>,
    /// The pools of a group with a higher priority come first. `None` counts as 0.
    pub priority: Option<i32>,
    /// If it has the old network of a pool that has moved: the name of that pool, which also stands for this one. Otherwise empty.
    pub former_name: String,
}

/// How a parent is divided. An index counts from the first address of a subnet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PerNode {
    /// Prefix length of the subnets.
    pub prefix: u8,
    /// Index of each subnet's gateway.
    pub gateway_index: Option<u32>,
    /// First and last index of the addresses that no subnet hands out.
    pub exclude: Vec<(u32, u32)>,
    /// A node gets a subnet with its first ADD. Otherwise an operator must declare one.
    pub assign: bool,
}

/// Why a pool or group gives no address to a request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Misfit {
    /// The pool names other nodes.
    #[error("it is for other nodes")]
    Node,
    /// The pool names other namespaces.
    #[error("it is for other namespaces")]
    Namespace,
    /// The node lacks this label, which is written as in a selector of `kubectl`.
    #[error("it is for nodes with the label {0}")]
    Label(String),
    /// The labels of the node are not known.
    #[error("it depends on labels, and the node's labels are not set")]
    LabelsUnknown,
    /// The namespace lacks this label, which is written as in a selector of `kubectl`.
    #[error("it is for namespaces with the label {0}")]
    NamespaceLabel(String),
    /// It is not known whether the namespace has a label.
    #[error("it depends on labels of the namespace, which the controller has not copied yet")]
    NamespaceUnknown,
    /// A range would create its pool, which is forbidden.
    #[error("no pool has this network, and ranges may not create pools")]
    Undeclared,
    /// No pool of a group fits.
    #[error("all its pools are for other nodes or namespaces")]
    Group,
    /// The parent assigns no subnets by itself.
    #[error("no subnet is declared for the node")]
    NoSubnetDeclared,
    /// The parent has no subnet that it could assign.
    #[error("it has no subnet left for the node")]
    NoSubnetLeft,
    /// The parent has subnets without a node, but none of them has an address for the pod.
    #[error("reservations, other pools or their pods keep back all its subnets that have no node")]
    SubnetsKeptBack,
    /// The parent has subnets without a node, but an unreported node may have them.
    #[error("its free subnets are kept back for a node that a recovery has skipped")]
    SubnetsInDoubt,
    /// An inline range has the network of a pool that it cannot use.
    #[error("its network is that of a subnet, or of a pool with limits")]
    Range,
    /// The target of a migration cannot have this address of its virtual machine.
    #[error("the virtual machine has {0} in another pod, and cannot take it to this node")]
    Migration(IpAddr),
}

/// What to do about an address or a subnet that an unreported node may use.
pub const UNREPORTED_REMEDY: &str = "a node is skipped: see `quoratectl recovery status`";

impl Misfit {
    /// What to do, in at most [`MAX_REMEDY_CHARS`](quorate_proto::limits::MAX_REMEDY_CHARS).
    pub fn remedy(&self) -> &'static str {
        match self {
            Misfit::LabelsUnknown => "set the node's labels with `quoratectl node label`",
            Misfit::Node => "add a pool for this node, or use another node",
            Misfit::Namespace => "add a pool for this namespace to the network",
            Misfit::Label(..) => "check the node's labels, or add a pool for such pods",
            Misfit::Group => "check the labels of node and namespace, or add a pool",
            Misfit::NamespaceLabel(_) => "check the namespace's labels, or use another pool",
            Misfit::NamespaceUnknown => "wait for the controller; the ADD is retried",
            Misfit::Undeclared => "ask your admin for a pool, and name it in \"pools\"",
            Misfit::NoSubnetDeclared => "declare a subnet for this node with `quoratectl apply`",
            Misfit::NoSubnetLeft => "free or add subnets: see `quoratectl doctor`",
            Misfit::SubnetsKeptBack => {
                "see `quoratectl reservation list` and `quoratectl pool map`"
            }
            Misfit::SubnetsInDoubt => UNREPORTED_REMEDY,
            Misfit::Range => "use another range, or change the limits of that pool",
            Misfit::Migration(_) => "migrate to a node of the same pool, or restart the VM",
        }
    }
}

/// The node and the namespace of a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Asker<'a> {
    pub(crate) node: &'a NodeKey,
    pub(crate) namespace: &'a str,
    /// Its ranges may create pools.
    pub(crate) creates_pools: bool,
}

impl Placement {
    /// Whether only some requests get the pool's addresses. They are then closed to other pools.
    pub fn is_limited(&self) -> bool {
        !self.nodes.is_empty()
            || self.depends_on_labels()
            || self.depends_on_namespace()
            || self.per_node.is_some()
    }

    /// Whether it is only for some namespaces.
    pub fn depends_on_namespace(&self) -> bool {
        !self.namespaces.is_empty() || !self.namespace_selector.is_empty()
    }

    /// Whether a node needs labels to fit.
    pub fn depends_on_labels(&self) -> bool {
        !self.node_labels.is_empty() || !self.node_selector.is_empty()
    }

    /// Cluster and name of each namespace. An empty cluster stands for every cluster.
    pub(crate) fn namespaces(&self) -> impl Iterator<Item = (&str, &str)> {
        self.namespaces.iter().map(|text| text.rsplit_once('/').unwrap_or(("", text)))
    }
}

#[cfg(test)]
mod tests {
    use quorate_proto::limits::MAX_REMEDY_CHARS;

    use super::*;

    #[test]
    fn a_remedy_is_never_cut_in_the_middle_of_a_command() {
        for misfit in [
            Misfit::Group,
            Misfit::LabelsUnknown,
            Misfit::NamespaceLabel(String::new()),
            Misfit::Undeclared,
            Misfit::NoSubnetDeclared,
            Misfit::NoSubnetLeft,
            Misfit::SubnetsKeptBack,
            Misfit::Range,
            Misfit::Migration([10, 0, 0, 1].into()),
        ] {
            assert!(misfit.remedy().chars().count() <= MAX_REMEDY_CHARS, "{misfit:?}");
        }
    }
}
