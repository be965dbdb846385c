//! The pools of a group, indexed so that an ADD reads only those that may fit it.

use std::collections::{BTreeMap, BTreeSet};

use crate::index::counts::{count_in, count_out};
use crate::index::hashed::hash;
use crate::model::command::PoolSpec;
use crate::model::placement::{Asker, Labels, Placement};
use crate::model::types::NodeKey;

/// The requests under which a pool is found. An empty cluster or namespace stands for all.
#[derive(Clone, Debug, Hash, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Audience<'a> {
    Node { cluster: &'a str, name: &'a str },
    Others { labels: Vec<(&'a str, &'a str)>, cluster: &'a str, namespace: &'a str },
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
        let labels = || limits.node_labels.iter().map(|(key, value)| (&**key, &**value)).collect();
        let any = limits.namespaces.is_empty().then_some(("", ""));
        let of = |(cluster, namespace)| Audience::Others { labels: labels(), cluster, namespace };
        limits.namespaces().chain(any).map(of).collect()
    }
}

/// The pools with one `group`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Group {
    /// Their names.
    pub(crate) members: BTreeSet<String>,
    /// The same, by the hash of each of their audiences.
    by_audience: BTreeSet<(u64, String)>,
    /// The keys of the labels in those audiences, with the number of pools.
    label_keys: BTreeMap<Vec<String>, u32>,
    /// Number of pools that are limited to namespaces.
    pub(crate) with_namespaces: u32,
}

impl Group {
    pub(crate) fn add(&mut self, PoolSpec { key, placement, .. }: &PoolSpec) {
        self.members.insert(key.name.clone());
        for audience in Audience::all_of(placement) {
            self.by_audience.insert((hash(&audience), key.name.clone()));
        }
        if placement.nodes.is_empty() {
            count_in(&mut self.label_keys, placement.node_labels.keys().cloned().collect());
        }
        self.with_namespaces += u32::from(!placement.namespaces.is_empty());
    }

    pub(crate) fn remove(&mut self, PoolSpec { key, placement, .. }: &PoolSpec) {
        self.members.remove(&key.name);
        for audience in Audience::all_of(placement) {
            self.by_audience.remove(&(hash(&audience), key.name.clone()));
        }
        if placement.nodes.is_empty() {
            count_out(&mut self.label_keys, placement.node_labels.keys().cloned().collect());
        }
        self.with_namespaces -= u32::from(!placement.namespaces.is_empty());
    }

    /// The pools of an audience, and those of any other with the same hash.
    pub(crate) fn of(&self, audience: &Audience<'_>) -> impl Iterator<Item = &str> + use<'_> {
        let hash = hash(audience);
        let from = self.by_audience.range((hash, String::new())..);
        from.take_while(move |(other, _)| *other == hash).map(|(_, name)| name.as_str())
    }

    /// Whether a pool that names no node is limited by labels.
    pub(crate) fn depends_on_labels(&self) -> bool {
        self.label_keys.keys().any(|keys| !keys.is_empty())
    }

    /// The pools that may fit a request. The caller must check their limits.
    pub(crate) fn candidates(&self, asker: Asker<'_>, labels: Option<&Labels>) -> BTreeSet<&str> {
        let NodeKey { cluster, name } = asker.node;
        let by_node = [cluster, ""].map(|cluster| Audience::Node { cluster, name });
        let mut found: BTreeSet<_> = by_node.iter().flat_map(|one| self.of(one)).collect();
        for keys in self.label_keys.keys() {
            let values = keys.iter().map(|key| Some((key.as_str(), labels?.get(key)?.as_str())));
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
