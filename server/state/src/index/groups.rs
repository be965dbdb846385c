//! The pools of a group, indexed so that an ADD reads only those that may fit it.

use std::collections::{BTreeMap, BTreeSet};

use crate::index::counts::{count_in, count_out};
use crate::index::hashed::hash;
use crate::model::command::PoolSpec;
use crate::model::placement::{Asker, Placement};
use crate::model::record::Pool;
use crate::model::types::NodeKey;

/// What has a label.
#[derive(Clone, Copy, Debug, Hash, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Of {
    Node,
    Namespace,
}

/// The key of a label, and its value. `None` stands for any value.
type Label<'a> = (Of, &'a str, Option<&'a str>);

/// The requests under which a pool is found. An empty cluster or namespace stands for all.
#[derive(Clone, Debug, Hash, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Audience<'a> {
    Node { cluster: &'a str, name: &'a str },
    Others { labels: Vec<Label<'a>>, cluster: &'a str, namespace: &'a str },
}

impl<'a> Audience<'a> {
    pub(crate) fn node(node: &'a NodeKey) -> Audience<'a> {
        Audience::Node { cluster: &node.cluster, name: &node.name }
    }

    /// Those of a pool. One that names its nodes is found by them alone.
    pub(crate) fn all_of(limits: &'a Placement) -> BTreeSet<Audience<'a>> {
        if !limits.nodes.is_empty() {
            return limits.nodes.iter().map(Audience::node).collect();
        }
        let mut all = BTreeSet::new();
        for labels in combinations(limits) {
            let any = limits.namespaces.is_empty().then_some(("", ""));
            let of = |(cluster, namespace)| Audience::Others {
                labels: labels.clone(),
                cluster,
                namespace,
            };
            all.extend(limits.namespaces().chain(any).map(of));
        }
        all
    }
}

/// All that the selectors of a pool ask for.
fn conditions(limits: &Placement) -> impl Iterator<Item = (Of, &String, &BTreeSet<String>)> {
    let selectors =
        [(Of::Node, &limits.node_selector), (Of::Namespace, &limits.namespace_selector)];
    selectors
        .into_iter()
        .flat_map(|(of, all)| all.iter().map(move |(key, values)| (of, key, values)))
}

/// Each way in which labels can fit a pool. All have the same keys, in the same order.
fn combinations(limits: &Placement) -> Vec<Vec<Label<'_>>> {
    let exact = limits
        .node_labels
        .iter()
        .map(|(key, value)| (Of::Node, key.as_str(), Some(value.as_str())));
    let mut all = vec![Vec::from_iter(exact)];
    for (of, key, values) in conditions(limits) {
        let any = values.is_empty().then_some(None);
        let labels =
            values.iter().map(|it| Some(it.as_str())).chain(any).map(|it| (of, key.as_str(), it));
        all = labels
            .flat_map(|label| all.iter().map(move |it| [&it[..], &[label]].concat()))
            .collect();
    }
    all
}

/// The keys in the [`combinations`] of a pool, each with whether its value counts.
fn label_keys(limits: &Placement) -> Vec<(Of, String, bool)> {
    let exact = limits.node_labels.keys().map(|key| (Of::Node, key.clone(), true));
    exact
        .chain(conditions(limits).map(|(of, key, values)| (of, key.clone(), !values.is_empty())))
        .collect()
}

/// The pools with one `group`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Group {
    /// Their names.
    pub(crate) members: BTreeSet<String>,
    /// The same, by the hash of each of their audiences.
    by_audience: BTreeSet<(u64, String)>,
    /// The [`label_keys`] of the pools that name no node, with the number of pools.
    label_keys: BTreeMap<Vec<(Of, String, bool)>, u32>,
    /// The priorities of those of them that depend on the node's labels, with the number of pools.
    labelled_priorities: BTreeMap<i32, u32>,
    /// The same for each label of namespaces.
    namespace_priorities: BTreeMap<(i32, String), u32>,
    /// Number of pools that are limited to namespaces.
    pub(crate) with_namespaces: u32,
    /// Number of pools that keep the old order.
    in_old_order: u32,
}

impl Group {
    pub(crate) fn add(&mut self, pool: &Pool) {
        let PoolSpec { key, placement, .. } = &pool.spec;
        self.members.insert(key.name.clone());
        for audience in Audience::all_of(placement) {
            self.by_audience.insert((hash(&audience), key.name.clone()));
        }
        if placement.nodes.is_empty() {
            count_in(&mut self.label_keys, label_keys(placement));
            if placement.depends_on_labels() {
                count_in(&mut self.labelled_priorities, placement.priority.unwrap_or(0));
            }
            for label in placement.namespace_selector.keys() {
                count_in(
                    &mut self.namespace_priorities,
                    (placement.priority.unwrap_or(0), label.clone()),
                );
            }
        }
        self.with_namespaces += u32::from(placement.depends_on_namespace());
        self.in_old_order += u32::from(pool.keeps_old_order);
    }

    pub(crate) fn remove(&mut self, pool: &Pool) {
        let PoolSpec { key, placement, .. } = &pool.spec;
        self.members.remove(&key.name);
        for audience in Audience::all_of(placement) {
            self.by_audience.remove(&(hash(&audience), key.name.clone()));
        }
        if placement.nodes.is_empty() {
            count_out(&mut self.label_keys, label_keys(placement));
            if placement.depends_on_labels() {
                count_out(&mut self.labelled_priorities, placement.priority.unwrap_or(0));
            }
            for label in placement.namespace_selector.keys() {
                count_out(
                    &mut self.namespace_priorities,
                    (placement.priority.unwrap_or(0), label.clone()),
                );
            }
        }
        self.with_namespaces -= u32::from(placement.depends_on_namespace());
        self.in_old_order -= u32::from(pool.keeps_old_order);
    }

    /// Whether its pools are tried in the old order.
    pub(crate) fn keeps_old_order(&self) -> bool {
        self.in_old_order > 0
    }

    /// The pools of an audience, and those of any other with the same hash.
    pub(crate) fn of(&self, audience: &Audience<'_>) -> impl Iterator<Item = &str> + use<'_> {
        let hash = hash(audience);
        let from = self.by_audience.range((hash, String::new())..);
        from.take_while(move |(other, _)| *other == hash).map(|(_, name)| name.as_str())
    }

    /// The highest priority of the pools that choose their nodes by labels only, if the group has any.
    pub(crate) fn highest_priority_by_labels(&self) -> Option<i32> {
        self.labelled_priorities.keys().next_back().copied()
    }

    /// The highest priority of the pools that name no node, and ask for one of these labels of the namespace.
    pub(crate) fn highest_priority_by_namespace_label(
        &self,
        counts: impl Fn(&str) -> bool,
    ) -> Option<i32> {
        self.namespace_priorities
            .keys()
            .rfind(|(_, key)| counts(key))
            .map(|(priority, _)| *priority)
    }

    /// The pools that may fit a request, whose labels `value_of` looks up. The caller must check their limits.
    pub(crate) fn candidates<'a>(
        &self,
        asker: Asker<'_>,
        value_of: impl Fn(Of, &str) -> Option<&'a str>,
    ) -> BTreeSet<&str> {
        let NodeKey { cluster, name } = asker.node;
        let by_node = [cluster, ""].map(|cluster| Audience::Node { cluster, name });
        let mut found: BTreeSet<_> = by_node.iter().flat_map(|one| self.of(one)).collect();
        for keys in self.label_keys.keys() {
            let values = keys.iter().map(|(of, key, counts)| {
                Some((*of, key.as_str(), counts.then_some(value_of(*of, key)?)))
            });
            let Some(labels) = values.collect::<Option<Vec<_>>>() else { continue };
            for (cluster, namespace) in
                [("", ""), ("", asker.namespace), (cluster, asker.namespace)]
            {
                found.extend(self.of(&Audience::Others {
                    labels: labels.clone(),
                    cluster,
                    namespace,
                }));
            }
        }
        found
    }
}
