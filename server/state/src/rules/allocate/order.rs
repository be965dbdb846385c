//! The order in which the pools of a group are tried (docs/develop/semantics.md#the-order-in-a-group).

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use crate::index::state::State;
use crate::index::stored::Write;
use crate::model::placement::Placement;
use crate::model::record::Pool;
use crate::model::types::PoolKey;
use crate::rules::apply::Apply;

/// Most pairs of a group's pools that the upgrade compares. A group with more keeps its order.
const MAX_PAIRS: usize = 100_000;

/// The place of a pool in its group. The lowest comes first, and the name decides between equal ones.
///
/// A pool whose limits are narrower than those of another is lower in one field, and higher in none before that.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Precedence {
    priority: Reverse<i32>,
    is_for_all_nodes: bool,
    is_for_all_labels: bool,
    is_for_all_namespaces: bool,
    labels: Reverse<usize>,
    /// Number of labels without values, and of nodes and namespaces without a cluster.
    wildcards: usize,
    /// Number of all nodes, namespaces and values of labels.
    alternatives: usize,
}

impl Precedence {
    pub(crate) fn of(placement: &Placement) -> Precedence {
        let Placement { nodes, node_labels, node_selector, namespaces, priority, .. } = placement;
        let values = || node_selector.values().map(BTreeSet::len);
        Precedence {
            priority: Reverse(priority.unwrap_or(0)),
            is_for_all_nodes: nodes.is_empty(),
            is_for_all_labels: !placement.depends_on_labels(),
            is_for_all_namespaces: namespaces.is_empty(),
            labels: Reverse(node_labels.len() + node_selector.len()),
            wildcards: values().filter(|count| *count == 0).count()
                + nodes.iter().filter(|node| node.cluster.is_empty()).count()
                + placement.namespaces().filter(|(cluster, _)| cluster.is_empty()).count(),
            alternatives: nodes.len()
                + namespaces.len()
                + node_labels.len()
                + values().sum::<usize>(),
        }
    }

    /// What counts of it in cluster version 3: first the pools that name nodes, then those with labels, then the rest.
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

/// The limits of a pool of cluster version 3, without their clusters.
struct Reach<'a> {
    placement: &'a Placement,
    nodes: BTreeSet<&'a str>,
    namespaces: BTreeSet<&'a str>,
}

impl<'a> Reach<'a> {
    fn of(placement: &'a Placement) -> Reach<'a> {
        let nodes = placement.nodes.iter().map(|node| node.name.as_str()).collect();
        Reach {
            placement,
            nodes,
            namespaces: placement.namespaces().map(|(_, name)| name).collect(),
        }
    }

    /// Whether one pod could fit both pools.
    fn meets(&self, other: &Reach<'_>) -> bool {
        let share = |one: &BTreeSet<&str>, other: &BTreeSet<&str>| {
            one.is_empty() || other.is_empty() || !one.is_disjoint(other)
        };
        let agrees =
            |(key, value)| other.placement.node_labels.get(key).is_none_or(|it| it == value);
        share(&self.nodes, &other.nodes)
            && share(&self.namespaces, &other.namespaces)
            && self.placement.node_labels.iter().all(agrees)
    }
}

impl State {
    /// Whether a pod could try two pools of a group in another order than in cluster version 3.
    fn would_change_order(&self, group: &PoolKey) -> bool {
        let mut with_lower_names = BTreeMap::<Precedence, Vec<Reach<'_>>>::new();
        let mut pairs = 0..MAX_PAIRS;
        for pool in self.members(group, None) {
            let (precedence, reach) =
                (Precedence::of(&pool.spec.placement), Reach::of(&pool.spec.placement));
            let higher = with_lower_names.range((Excluded(precedence), Unbounded));
            let overtaken =
                higher.take_while(|(it, _)| it.in_old_order() == precedence.in_old_order());
            if overtaken
                .flat_map(|(_, all)| all)
                .any(|other| pairs.next().is_none() || other.meets(&reach))
            {
                return true;
            }
            with_lower_names.entry(precedence).or_default().push(reach);
        }
        false
    }
}

impl Apply<'_> {
    /// At the upgrade to cluster version 4: each group whose order would change keeps its old one.
    pub(crate) fn keep_old_orders(&mut self) {
        let spaces = self.state.spaces.iter();
        let groups = spaces.flat_map(|(space, indexes)| {
            indexes.groups.keys().map(|name| PoolKey { space: space.clone(), name: name.clone() })
        });
        let changing = Vec::from_iter(groups.filter(|group| self.state.would_change_order(group)));
        changing.iter().for_each(|group| self.mark_order(group, true));
    }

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

    fn mark_order(&mut self, group: &PoolKey, keeps_old_order: bool) {
        let members = self.state.members(group, None);
        for pool in Vec::from_iter(members.map(|old| Pool { keeps_old_order, ..Pool::clone(old) }))
        {
            self.write(Write::Pool(pool.spec.key.clone(), Some(Arc::new(pool))));
        }
    }
}
