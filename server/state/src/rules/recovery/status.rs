//! Which reports a recovery still needs, and which allocations count as reported.

use crate::index::state::State;
use crate::model::record::Allocation;
use crate::model::types::{NodeKey, Revision};
use crate::model::version::Rule;

/// Whether a recovery still needs a node's report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReportStatus {
    /// The node has reported all its addresses, or an operator has decided in its place.
    Done,
    /// The node has to report again: its report was not complete, or its
    /// foreign addresses may be in a pool that is newer than its report.
    Waiting,
    /// The node has not reported.
    Missing,
    /// The node was retired, has no addresses, and has not called since.
    NotNeeded,
}

impl State {
    /// Whether the recovery needs a node's report; `None` if the cluster is not recovering.
    pub fn report_status(&self, key: &NodeKey) -> Option<ReportStatus> {
        let since = self.cluster.recovering?;
        let Some(node) = self.nodes.get(key) else { return Some(ReportStatus::Missing) };
        Some(if node.reported > since {
            if node.waits || self.has_widened_since(node.opened) {
                ReportStatus::Waiting
            } else {
                ReportStatus::Done
            }
        } else if self.is_retired(key) {
            ReportStatus::NotNeeded
        } else {
            ReportStatus::Missing
        })
    }

    /// Whether the cluster may serve more addresses than when a report of foreign addresses began.
    pub(crate) fn has_widened_since(&self, opened: Option<Revision>) -> bool {
        opened.is_some() && opened < self.cluster.widened
    }

    /// Whether reports should also have the addresses that another plugin has assigned.
    pub fn wants_foreign(&self) -> bool {
        self.cluster.recovering.is_some() && self.cluster.version >= Rule::WatchesForeign.since()
    }

    /// Whether a node was skipped, and has neither reported nor been retired since. Below version 4, that is known only during
    /// the recovery.
    pub fn is_unreported(&self, key: &NodeKey) -> bool {
        let Some(node) = self.nodes.get(key) else { return false };
        match self.follows(Rule::RecordsReports) {
            true => node.skipped.is_some(),
            false => {
                self.report_status(key) == Some(ReportStatus::Done)
                    && node.skipped == Some(node.reported)
            }
        }
    }

    /// Whether no report or ADD has named an allocation since the cluster lost data.
    pub fn is_only_in_backup(&self, allocation: &Allocation) -> bool {
        let loss = self.cluster.recovering.or(self.cluster.last_loss);
        Some(allocation.revision) <= loss || self.is_skipped(allocation)
    }

    /// Whether only the backup or a ledger speaks for an allocation, and no ADD or container runtime since.
    pub(crate) fn may_have_ended(&self, allocation: &Allocation) -> bool {
        allocation.is_only_in_ledger || self.is_only_in_backup(allocation)
    }

    /// Whether subnets, gateways and guests must reckon with an allocation. During a recovery they must only
    /// after its node has reported it, which gives it a new revision, or was skipped.
    pub(crate) fn counts_as_running(&self, allocation: &Allocation) -> bool {
        self.cluster.recovering.is_none_or(|since: Revision| {
            allocation.revision > since || self.skipped_at(allocation) > Some(since)
        })
    }

    /// Whether a recovery has skipped the node of an allocation, and no report or ADD has named it since.
    pub(crate) fn is_skipped(&self, allocation: &Allocation) -> bool {
        self.skipped_at(allocation) > Some(allocation.revision)
    }

    fn skipped_at(&self, allocation: &Allocation) -> Option<Revision> {
        self.nodes.get(&allocation.attachment.node)?.skipped
    }
}
