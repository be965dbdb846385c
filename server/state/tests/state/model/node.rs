//! Decisions of an operator about a node.

use std::collections::{BTreeMap, BTreeSet};

use quorate_state::command::LabelChange;
use quorate_state::types::{AttachmentKey, NodeKey, Revision};

use super::{Expected, Kind, Model, NodeFacts};

/// Highest epoch, and number of allocations for each machine.
pub(crate) type Listed = (u64, BTreeMap<String, u64>);

impl Model {
    /// Retires the node, or one of its machines.
    pub(super) fn retire(
        &mut self,
        node: &NodeKey,
        machine: Option<&str>,
        silent_at: Option<Revision>,
        revision: Revision,
    ) -> Result<Expected, Kind> {
        self.expect_known(node)?;
        let mut dead = self.held_by(node);
        dead.retain(|key| machine.is_none_or(|id| self.holdings[key].machine_id == id));
        if silent_at.is_some_and(|at| dead.iter().any(|key| self.holdings[key].revision > at)) {
            return Err(Kind::NodeInUse);
        }
        let facts = self.nodes.entry(node.clone()).or_default();
        facts.epoch += 1;
        facts.retired = facts.epoch;
        let machines = dead.iter().map(|key| self.holdings[key].machine_id.clone());
        for machine in machines.chain(machine.map(str::to_owned)) {
            if !machine.is_empty() && !facts.dead.contains(&machine) {
                facts.dead.push(machine);
            }
        }
        for key in &dead {
            let latest = self.holdings[key].latest;
            let facts = self.nodes.get_mut(node).expect("just made");
            facts.floor = facts.floor.max(latest);
            self.end_as(key, true);
        }
        if machine.is_none() {
            self.label(node, None);
            self.take_subnets(node, revision);
        }
        Ok(Expected::Retired(dead))
    }

    pub(super) fn release_node(
        &mut self,
        node: &NodeKey,
        silent_at: Revision,
    ) -> Result<Expected, Kind> {
        self.expect_known(node)?;
        let held = self.held_by(node);
        if held.iter().any(|key| self.holdings[key].revision > silent_at) {
            return Err(Kind::NodeInUse);
        }
        self.nodes.entry(node.clone()).or_default();
        for key in &held {
            self.fence(key, self.holdings[key].latest);
            self.end_as(key, true);
        }
        Ok(Expected::Collected(held))
    }

    pub(super) fn label(&mut self, node: &NodeKey, change: Option<&LabelChange>) -> Expected {
        let old = self.labels.remove(node).unwrap_or_default();
        let copied = self.copied.remove(node).unwrap_or_default();
        if let Some(LabelChange { set, remove, replaces, is_copy }) = change {
            let stays = |key: &String| {
                !replaces && !remove.contains(key) && !(*is_copy && copied.contains(key))
            };
            let kept = old.into_iter().filter(|(key, _)| stays(key));
            let untouched = copied.iter().filter(|key| stays(key) && !set.contains_key(*key));
            let new = set.keys().filter(|_| *is_copy && self.version >= 5);
            self.copied.insert(node.clone(), untouched.chain(new).cloned().collect());
            self.labels.insert(node.clone(), kept.chain(set.clone()).collect());
        }
        Expected::Labelled(self.labels.get(node).cloned())
    }

    /// Accepts a machine as the node's present one.
    pub(super) fn accept(
        &mut self,
        node: &NodeKey,
        machine: &str,
        revision: Revision,
    ) -> Result<Expected, Kind> {
        self.expect_known(node)?;
        if let Some(facts) = self.nodes.get_mut(node) {
            facts.dead.retain(|dead| dead != machine);
        }
        let mut accepted = 0;
        for key in self.held_by(node) {
            let holding = self.holdings.get_mut(&key).expect("it is held");
            if holding.machine_id != machine {
                holding.machine_id = machine.to_owned();
                holding.revision = revision;
                accepted += 1;
            }
        }
        Ok(Expected::Accepted(accepted))
    }

    fn held_by(&self, node: &NodeKey) -> Vec<AttachmentKey> {
        self.holdings.keys().filter(|key| key.node == *node).cloned().collect()
    }

    fn expect_known(&self, node: &NodeKey) -> Result<(), Kind> {
        if self.listed().contains_key(node) { Ok(()) } else { Err(Kind::UnknownNode) }
    }

    /// Nodes that have called or have addresses.
    pub(super) fn listed(&self) -> BTreeMap<NodeKey, Listed> {
        let mut all: BTreeSet<&NodeKey> = self.holdings.keys().map(|key| &key.node).collect();
        let called = self.nodes.iter().filter(|(_, facts)| **facts != NodeFacts::default());
        all.extend(called.map(|(key, _)| key));
        let listed = all.into_iter().map(|node| {
            let mut machines = BTreeMap::new();
            for key in self.held_by(node) {
                *machines.entry(self.holdings[&key].machine_id.clone()).or_default() += 1;
            }
            (node.clone(), (self.nodes.get(node).map_or(0, |facts| facts.epoch), machines))
        });
        listed.collect()
    }
}
