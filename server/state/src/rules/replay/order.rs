//! Finds the groups whose pools the raise to version 4 would put in another order.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};

use crate::index::state::State;
use crate::model::placement::Placement;
use crate::model::types::PoolKey;
use crate::rules::allocate::order::Precedence;
use crate::rules::apply::Apply;

/// Most pairs of a group's pools that the raise compares. A group with more keeps its order.
const MAX_PAIRS: usize = 100_000;

impl Apply<'_> {
    /// Each group whose order would change keeps its old one.
    pub(super) fn keep_old_orders(&mut self) {
        let spaces = self.state.spaces.iter();
        let groups = spaces.flat_map(|(space, indexes)| {
            indexes.groups.keys().map(|name| PoolKey { space: space.clone(), name: name.clone() })
        });
        let changing = Vec::from_iter(groups.filter(|group| self.state.would_change_order(group)));
        changing.iter().for_each(|group| self.mark_order(group, true));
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
