//! The order of the pools in a group.

use quorate_state::command::PoolSpec;
use quorate_state::placement::Placement;
use quorate_state::types::PoolKey;

use super::Model;

pub(super) fn has_labels(limits: &Placement) -> bool {
    limits.node_labels.len() + limits.node_selector.len() > 0
}

/// The pool with the higher score comes first.
pub(super) fn score(spec: &PoolSpec) -> [i64; 8] {
    let Placement { nodes, node_labels, node_selector, namespaces, priority, .. } = &spec.placement;
    let of_namespace = &spec.placement.namespace_selector;
    // Whether each entry of the limits leaves something open, and the number of its values.
    let entries = (nodes.iter().map(|it| (it.cluster.is_empty(), 1)))
        .chain(namespaces.iter().map(|it| (!it.contains('/'), 1)))
        .chain(node_labels.iter().map(|_| (false, 1)))
        .chain(
            node_selector
                .values()
                .chain(of_namespace.values())
                .map(|it| (it.is_empty(), it.len() as i64)),
        );
    [
        priority.unwrap_or(0).into(),
        (!nodes.is_empty()).into(),
        has_labels(&spec.placement).into(),
        (!namespaces.is_empty()).into(),
        (!of_namespace.is_empty()).into(),
        (node_labels.len() + node_selector.len() + of_namespace.len()) as i64,
        entries.clone().map(|(is_open, _)| -i64::from(is_open)).sum(),
        entries.map(|(_, values)| -values).sum(),
    ]
}

impl Model {
    /// The pools of a group in the order in which they are tried.
    pub(super) fn in_order(&self, group: &PoolKey) -> Vec<&PoolSpec> {
        let mut members = self.members(group);
        members.sort_by_key(|it| score(it).map(|part| -part));
        members
    }
}
