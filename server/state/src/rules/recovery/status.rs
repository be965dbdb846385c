//! Which reports a recovery still needs.

use crate::index::state::State;
use crate::model::replay::Old;
use crate::model::types::{NodeKey, Revision};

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

    /// Whether a node was skipped, and has neither reported nor been retired since.
    pub fn is_unreported(&self, key: &NodeKey) -> bool {
        let Some(node) = self.nodes.get(key) else { return false };
        if self.replays(Old::ReportsOnlyInRecovery) {
            return self.report_status(key) == Some(ReportStatus::Done)
                && node.skipped == Some(node.reported);
        }
        node.skipped.is_some()
    }
}
