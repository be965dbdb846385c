//! What nodes report, and the recovery (docs/develop/semantics.md#recovery).
//!
//! A cluster recovers when it may have lost allocations that its nodes still use: after a restore from a backup, after disks were
//! replaced by older copies, and if it is initialized where another one may have been. It assigns no new address until every
//! node has reported or was skipped.
//!
//! This file begins and ends a recovery. Read `report`, `status`, `certainty`, `unreported`, `shown` and `pools` next.

pub(crate) mod adds;
pub(crate) mod certainty;
mod detect;
mod guests;
mod imports;
mod pools;
mod record;
mod report;
mod retired;
mod shown;
pub(crate) mod sources;
pub(crate) mod status;
mod subnets;
mod unreported;

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::index::state::State;
use crate::index::stored::Write;
use crate::model::access::AccessRefusal;
use crate::model::outcome::{Done, Outcome, Refusal, names};
use crate::model::record::{Basis, Node, Point};
use crate::model::replay::Old;
use crate::model::types::{ClusterTime, NodeKey, Revision};
use crate::rules::apply::Apply;
use crate::rules::recovery::status::ReportStatus;

impl Apply<'_> {
    /// Begins a recovery, if the cluster still has the incarnation `of`. Its data is only as new as the `previous` command: the
    /// elections since have used revisions that the lost time had too.
    pub(crate) fn begin_recovery(
        &mut self,
        of: &str,
        incarnation: &str,
        previous: (Revision, ClusterTime),
    ) -> Done {
        if self.state.cluster.incarnation == of {
            let cluster_id = self.state.cluster.cluster_id.clone();
            self.state.note_basis(previous);
            self.state.start_recovery(&cluster_id, incarnation);
        }
        Done::Recovering
    }

    pub(crate) fn settings_kept(&mut self) -> Done {
        self.state.cluster.settings_kept = Some(self.at.revision);
        Done::Noted
    }

    /// Lets the recovery go on without a node. Its stored addresses stay, and it is unreported from now on.
    pub(crate) fn skip_node(&mut self, node: &NodeKey) -> Outcome {
        let Some(status) = self.state.report_status(node) else { return Ok(Done::Skipped) };
        if status == ReportStatus::Done && !self.state.replays(Old::ReportsOnlyInRecovery) {
            return Ok(Done::Skipped);
        }
        let revision = self.at.revision;
        let skipped = (!self.state.replays(Old::TrustsSkippedNodes)).then_some(revision);
        let known = self.state.nodes.get(node).cloned().unwrap_or_default();
        let marked = Node {
            reported: revision,
            waits: false,
            opened: None,
            skipped,
            is_risk_accepted: false,
            ..known
        };
        self.write(Write::Node(node.clone(), Some(marked)));
        if skipped.is_none() {
            self.renew_allocations_of(node);
        }
        Ok(Done::Skipped)
    }

    /// The same, also after the recovery. No address is in doubt because of the node then.
    pub(crate) fn skip_node_by_force(&mut self, node: &NodeKey) -> Outcome {
        self.skip_node(node)?;
        if let Some(known) = self.state.nodes.get(node).filter(|known| known.skipped.is_some()) {
            let accepted = Node { is_risk_accepted: true, ..known.clone() };
            self.write(Write::Node(node.clone(), Some(accepted)));
        }
        Ok(Done::Skipped)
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
            Some(ReportStatus::Missing) => is_listed(node) || self.state.may_hold_any(node),
            Some(ReportStatus::NotNeeded) => is_listed(node),
            Some(ReportStatus::Done) | None => false,
        };
        let silent: Vec<&NodeKey> = all.iter().filter(silent).collect();
        if !silent.is_empty() {
            return Err(Refusal::NodesSilent { count: silent.len(), names: names(&silent) });
        }
        // A list without these nodes probably lacks others too, which the cluster does not know.
        let is_unlisted = |node: &&NodeKey| !listed.contains(node) && self.state.may_hold_any(node);
        let unlisted: Vec<&NodeKey> = all.iter().filter(is_unlisted).collect();
        if !unlisted.is_empty() {
            return Err(Refusal::NodesUnlisted { count: unlisted.len(), names: names(&unlisted) });
        }
        let omitted = self.state.registrations().keys().find(|name| !clusters.contains(name));
        quorate_bugs::planted!(OmitsCluster => let omitted = None);
        if let Some(cluster) = omitted {
            return Err(AccessRefusal::Unlisted(cluster.clone()).into());
        }
        if self.state.replays(Old::ReportsOnlyInRecovery) {
            self.free_reported_gateways();
        } else {
            self.state.cluster.last_loss = self.state.cluster.recovering;
            self.forget_earlier_avoidance();
        }
        self.forget_all_vacated();
        self.keep_after_recovery();
        self.settle_all_subnets();
        (self.state.cluster.recovering, self.state.cluster.basis) = (None, None);
        self.end_waits_of_recovery();
        self.end_waits_of_gone_cut_names();
        Ok(Done::Recovered)
    }

    /// Closes a recovering cluster for good. Only that lets its replicas set their data aside, so no cluster that assigns
    /// addresses is ever replaced.
    pub(crate) fn close_recovery(&mut self, incarnation: &str) -> Outcome {
        self.state.check_is_in_recovery(incarnation)?;
        if self.state.cluster.basis.is_none() {
            return Err(Refusal::NotInThatRecovery);
        }
        self.state.cluster.is_closed = true;
        Ok(Done::Recovering)
    }
}

impl State {
    /// Whether the cluster recovers. Pods may then run that the state does not have yet.
    pub fn is_recovering(&self) -> bool {
        self.cluster.recovering.is_some()
    }

    /// Checks that this incarnation recovers.
    ///
    /// # Errors
    /// The refusal for a caller whose view is out of date.
    pub fn check_is_in_recovery(&self, incarnation: &str) -> Result<(), Refusal> {
        if self.cluster.recovering.is_none() || self.cluster.incarnation != incarnation {
            return Err(Refusal::NotInThatRecovery);
        }
        Ok(())
    }

    /// Starts a recovery under a new cluster id or incarnation. The state may lack decisions that
    /// were made after it was stored.
    pub fn start_recovery(&mut self, cluster_id: &str, incarnation: &str) {
        self.note_basis((self.cluster.revision, self.cluster.clock));
        self.cluster.is_closed = false;
        self.cluster.settings_kept = None;
        self.cluster.cluster_id = cluster_id.to_owned();
        self.cluster.incarnation = incarnation.to_owned();
        self.cluster.recovering = Some(self.cluster.revision);
    }

    /// Before a recovery begins: notes that the state has the data of this revision and time.
    fn note_basis(&mut self, (revision, clock): (Revision, ClusterTime)) {
        let has_none = self.replays(Old::NoBasis);
        let cluster = &mut self.cluster;
        if cluster.recovering.is_none() && cluster.basis.is_none() && !has_none {
            let here = Some(Point {
                incarnation: cluster.incarnation.clone(),
                revision,
                clock,
                is_settings_backup: false,
                settings_kept: cluster.settings_kept,
            });
            cluster.basis = Some(Arc::new(Basis {
                settings: here.clone(),
                addresses: here,
                settings_wall_ms: 0,
            }));
        }
    }
}
