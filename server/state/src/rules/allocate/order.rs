//! The order in which the pools of a group are tried (docs/develop/semantics.md#the-order-in-a-group).

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use crate::index::stored::Write;
use crate::model::placement::Placement;
use crate::model::record::Pool;
use crate::model::types::PoolKey;
use crate::rules::apply::Apply;

/// The place of a pool in its group. The lowest comes first, and the name decides between equal ones.
///
/// A pool whose limits are narrower than those of another is lower in one field, and higher in none before that.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Precedence {
    priority: Reverse<i32>,
    is_for_all_nodes: bool,
    is_for_all_labels: bool,
    is_for_all_namespaces: bool,
    is_for_all_namespace_labels: bool,
    labels: Reverse<usize>,
    /// Number of labels without values, and of nodes and namespaces without a cluster.
    wildcards: usize,
    /// Number of all nodes, namespaces and values of labels.
    alternatives: usize,
}

impl Precedence {
    pub(crate) fn of(placement: &Placement) -> Precedence {
        let Placement {
            nodes,
            node_labels,
            node_selector,
            namespaces,
            namespace_selector,
            priority,
            ..
        } = placement;
        let values =
            || node_selector.values().chain(namespace_selector.values()).map(BTreeSet::len);
        Precedence {
            priority: Reverse(priority.unwrap_or(0)),
            is_for_all_nodes: nodes.is_empty(),
            is_for_all_labels: !placement.depends_on_labels(),
            is_for_all_namespaces: namespaces.is_empty(),
            is_for_all_namespace_labels: namespace_selector.is_empty(),
            labels: Reverse(node_labels.len() + values().count()),
            wildcards: values().filter(|count| *count == 0).count()
                + nodes.iter().filter(|node| node.cluster.is_empty()).count()
                + placement.namespaces().filter(|(cluster, _)| cluster.is_empty()).count(),
            alternatives: nodes.len()
                + namespaces.len()
                + node_labels.len()
                + values().sum::<usize>(),
        }
    }

    /// What counts of it in the old order: first the pools that name nodes, then those with labels, then the rest.
    pub(crate) fn in_old_order(self) -> Precedence {
        Precedence {
            is_for_all_nodes: self.is_for_all_nodes,
            is_for_all_labels: self.is_for_all_nodes && self.is_for_all_labels,
            ..Precedence::default()
        }
    }

    /// Whether it is lower than that of any pool with this priority that names no node.
    pub(crate) fn is_before_labels_at(self, priority: i32) -> bool {
        (self.priority, self.is_for_all_nodes) < (Reverse(priority), true)
    }
}

impl Apply<'_> {
    /// Whether a pool that is stored now keeps the old order. An operator who gives it a priority ends that order for its
    /// whole group.
    pub(crate) fn settle_order(&mut self, key: &PoolKey, placement: &Placement) -> bool {
        let group = key.beside(&placement.group);
        let is_old = self.state.group(&group).is_some_and(|it| it.keeps_old_order());
        if is_old && placement.priority.is_some() {
            self.mark_order(&group, false);
        }
        is_old && placement.priority.is_none()
    }

    pub(crate) fn mark_order(&mut self, group: &PoolKey, keeps_old_order: bool) {
        let members = self.state.members(group, None);
        for pool in Vec::from_iter(members.map(|old| Pool { keeps_old_order, ..Pool::clone(old) }))
        {
            self.write(Write::Pool(pool.spec.key.clone(), Some(Arc::new(pool))));
        }
    }
}
