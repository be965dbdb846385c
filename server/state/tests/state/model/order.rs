//! The order of the pools in a group.

use quorate_state::command::PoolSpec;
use quorate_state::placement::Placement;
use quorate_state::types::PoolKey;

use super::Model;

pub(super) fn has_labels(limits: &Placement) -> bool {
    limits.node_labels.len() + limits.node_selector.len() > 0
}

/// The pool with the higher score comes first.
pub(super) fn score(spec: &PoolSpec) -> [i64; 7] {
    let Placement { nodes, node_labels, node_selector, namespaces, priority, .. } = &spec.placement;
    // Whether each entry of the limits leaves something open, and the number of its values.
    let entries = (nodes.iter().map(|it| (it.cluster.is_empty(), 1)))
        .chain(namespaces.iter().map(|it| (!it.contains('/'), 1)))
        .chain(node_labels.iter().map(|_| (false, 1)))
        .chain(node_selector.values().map(|it| (it.is_empty(), it.len() as i64)));
    [
        priority.unwrap_or(0).into(),
        (!nodes.is_empty()).into(),
        has_labels(&spec.placement).into(),
        (!namespaces.is_empty()).into(),
        (node_labels.len() + node_selector.len()) as i64,
        entries.clone().map(|(is_open, _)| -i64::from(is_open)).sum(),
        entries.map(|(_, values)| -values).sum(),
    ]
}

fn old_score(spec: &PoolSpec) -> [i64; 7] {
    let [_, nodes, labels, ..] = score(spec);
    [0, nodes, labels.max(nodes), 0, 0, 0, 0]
}

/// Whether a pod could fit both, if clusters do not count.
fn meet(one: &Placement, other: &Placement) -> bool {
    let nodes = |it: &Placement| Vec::from_iter(it.nodes.iter().map(|node| node.name.clone()));
    let namespaces = |it: &Placement| {
        Vec::from_iter(
            it.namespaces.iter().filter_map(|name| name.rsplit('/').next().map(String::from)),
        )
    };
    let share = |one: Vec<String>, other: Vec<String>| {
        one.is_empty() || other.is_empty() || one.iter().any(|it| other.contains(it))
    };
    let differs = |(key, value)| other.node_labels.get(key).is_some_and(|it| it != value);
    share(nodes(one), nodes(other))
        && share(namespaces(one), namespaces(other))
        && !one.node_labels.iter().any(differs)
}

impl Model {
    /// The pools of a group in the order in which they are tried.
    pub(super) fn in_order(&self, group: &PoolKey) -> Vec<&PoolSpec> {
        let is_old = self.version < 4 || self.old_orders.contains(group);
        let mut members = self.members(group);
        members
            .sort_by_key(|it| (if is_old { old_score(it) } else { score(it) }).map(|part| -part));
        members
    }

    pub(super) fn keep_old_orders(&mut self) {
        for one in
            self.pools.values().map(|it| &it.spec).filter(|it| !it.placement.group.is_empty())
        {
            let group = PoolKey { space: one.key.space.clone(), name: one.placement.group.clone() };
            let is_overtaken_by = |other: &&PoolSpec| {
                (old_score(one), &other.key) > (old_score(other), &one.key)
                    && score(other) > score(one)
                    && meet(&one.placement, &other.placement)
            };
            if self.members(&group).iter().any(is_overtaken_by) {
                self.old_orders.insert(group);
            }
        }
    }

    /// An old order ends with the last pool of its group, or with the first priority.
    pub(super) fn end_old_orders(&mut self) {
        let lasts = |group: &&PoolKey| {
            let members = self.members(group);
            !members.is_empty() && members.iter().all(|it| it.placement.priority.is_none())
        };
        self.old_orders = self.old_orders.iter().filter(lasts).cloned().collect();
    }
}
