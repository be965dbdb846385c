//! Recovery (docs/develop/semantics.md#recovery): the cluster may have lost allocations that its
//! nodes still use. That is so after a restore from a backup, after disks were replaced by older
//! copies, and if a cluster is initialized where another one may have been. No new addresses are
//! assigned until every node has reported those it has.
//!
//! This file begins and ends a recovery. Read `status` and `report` next.

pub(crate) mod adds;
mod conflict;
mod detect;
mod guests;
mod imports;
mod report;
pub(crate) mod status;
mod subnets;

use std::collections::BTreeSet;

use crate::index::state::State;
use crate::index::stored::Write;
use crate::model::access::AccessRefusal;
use crate::model::outcome::{Done, Outcome, Refusal, names};
use crate::model::record::{Allocation, Node};
use crate::model::types::NodeKey;
use crate::model::version::Rule;
use crate::rules::apply::Apply;
use crate::rules::recovery::status::ReportStatus;

impl Apply<'_> {
    /// The node may still use its stored addresses, so another report of one of them is a conflict from now on.
    pub(crate) fn skip_node(&mut self, node: &NodeKey) -> Outcome {
        if self.state.cluster.recovering.is_none() {
            return Ok(Done::Skipped);
        }
        let revision = self.at.revision;
        let skipped = self.state.follows(Rule::DoubtsSkippedNodes).then_some(revision);
        quorate_bugs::planted!(TrustsSkippedNode => let skipped = None);
        let known = self.state.nodes.get(node).cloned().unwrap_or_default();
        let marked = Node { reported: revision, waits: false, opened: None, skipped, ..known };
        self.write(Write::Node(node.clone(), Some(marked)));
        if skipped.is_none() {
            // Earlier versions renew the allocations as a report does.
            let stored: Vec<_> = self.state.allocations_of_node(node, None).collect();
            for allocation in stored {
                self.store(&Allocation { revision, ..Allocation::clone(&allocation) });
            }
        }
        Ok(Done::Skipped)
    }

    /// Lets a recovery wait for another report of each node that has reported or was retired during
    /// it. The state cannot tell whether a retired one has come back since.
    pub(crate) fn ask_all_again(&mut self) {
        let has_reported =
            |key: &NodeKey| self.state.report_status(key) == Some(ReportStatus::Done);
        let nodes = self.state.nodes.iter().filter(|(key, _)| has_reported(key));
        let waiting: Vec<_> = nodes
            .map(|(key, node)| Write::Node(key.clone(), Some(Node { waits: true, ..node.clone() })))
            .collect();
        waiting.into_iter().for_each(|write| self.write(write));
    }

    /// Earlier versions leave no mark on a skipped node, but renew all its allocations. Each node that
    /// looks like that counts as skipped, which its next report undoes for the pods that run.
    pub(crate) fn mark_skipped_nodes(&mut self) {
        quorate_bugs::planted!(ForgetsEarlySkip => return);
        let state = &*self.state;
        let Some(since) = state.cluster.recovering else { return };
        let looks_skipped = |(key, node): &(&NodeKey, &Node)| {
            node.reported > since
                && state.allocations_of_node(key, None).all(|it| state.wins_conflicts(&it))
        };
        let skipped = Some(self.at.revision);
        let marked: Vec<_> = (state.nodes.iter().filter(looks_skipped))
            .map(|(key, node)| Write::Node(key.clone(), Some(Node { skipped, ..node.clone() })))
            .collect();
        marked.into_iter().for_each(|write| self.write(write));
    }

    /// Ends the recovery if every node has reported. `nodes` is the complete list of nodes.
    pub(crate) fn finish_recovery(&mut self, nodes: &[NodeKey]) -> Outcome {
        if self.state.cluster.recovering.is_none() {
            return Ok(Done::Recovered);
        }
        let listed: BTreeSet<NodeKey> = nodes.iter().cloned().collect();
        let clusters: BTreeSet<&String> = nodes.iter().map(|node| &node.cluster).collect();
        let mut all = listed.clone();
        let mut next = self.state.next_node(None);
        while let Some(node) = next {
            next = self.state.next_node(Some(&node));
            all.insert(node);
        }
        // A list that names nodes of a Kubernetes cluster is complete for that cluster, and says
        // nothing about others.
        let is_listed = |node: &NodeKey| listed.contains(node) || !clusters.contains(&node.cluster);
        let silent = |node: &&NodeKey| match self.state.report_status(node) {
            Some(ReportStatus::Waiting) => true,
            // Only the list can tell whether a node without addresses still exists.
            Some(ReportStatus::Missing) => is_listed(node) || self.state.holds_any(node),
            Some(ReportStatus::NotNeeded) => is_listed(node),
            Some(ReportStatus::Done) | None => false,
        };
        let silent: Vec<&NodeKey> = all.iter().filter(silent).collect();
        if !silent.is_empty() {
            return Err(Refusal::NodesSilent { count: silent.len(), names: names(&silent) });
        }
        // A list without these nodes probably lacks others too, which the cluster does not know.
        let is_unlisted = |node: &&NodeKey| !listed.contains(node) && self.state.holds_any(node);
        let unlisted: Vec<&NodeKey> = all.iter().filter(is_unlisted).collect();
        if !unlisted.is_empty() {
            return Err(Refusal::NodesUnlisted { count: unlisted.len(), names: names(&unlisted) });
        }
        let omitted = self.state.registrations().keys().find(|name| !clusters.contains(name));
        quorate_bugs::planted!(OmitsCluster => let omitted = None);
        if let Some(cluster) = omitted {
            return Err(AccessRefusal::Unlisted(cluster.clone()).into());
        }
        self.free_reported_gateways();
        self.keep_after_recovery();
        self.settle_all_subnets();
        self.state.cluster.recovering = None;
        self.end_waits_of_recovery();
        Ok(Done::Recovered)
    }
}

impl State {
    /// Starts a recovery under a new cluster id or incarnation. The state may lack decisions that
    /// were made after it was stored.
    pub fn start_recovery(&mut self, cluster_id: &str, incarnation: &str) {
        self.cluster.cluster_id = cluster_id.to_owned();
        self.cluster.incarnation = incarnation.to_owned();
        self.cluster.recovering = Some(self.cluster.revision);
    }
}
