//! Brings the records of nodes from the rules of one version to those of the next.

use crate::index::stored::Write;
use crate::model::record::Node;
use crate::model::types::NodeKey;
use crate::rules::apply::Apply;
use crate::rules::recovery::status::ReportStatus;

impl Apply<'_> {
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
        let state = &*self.state;
        let Some(since) = state.cluster.recovering else { return };
        let looks_skipped = |(key, node): &(&NodeKey, &Node)| {
            node.reported > since
                && state.allocations_of_node(key, None).all(|it| state.counts_as_running(&it))
        };
        let skipped = Some(self.at.revision);
        let marked: Vec<_> = (state.nodes.iter().filter(looks_skipped))
            .map(|(key, node)| Write::Node(key.clone(), Some(Node { skipped, ..node.clone() })))
            .collect();
        marked.into_iter().for_each(|write| self.write(write));
    }

    /// Version 3 never clears the mark of a skipped node. From version 4 on it means that the node is unreported.
    pub(crate) fn clear_old_skips(&mut self) {
        let state = &*self.state;
        let is_over = |key: &NodeKey, node: &Node| {
            node.skipped < Some(node.reported) && !node.waits || state.is_retired(key)
        };
        let marked = state.skipped.iter().filter_map(|key| Some((key, state.node(key)?)));
        let cleared: Vec<_> = (marked.filter(|(key, node)| is_over(key, node)))
            .map(|(key, node)| {
                Write::Node(key.clone(), Some(Node { skipped: None, ..node.clone() }))
            })
            .collect();
        cleared.into_iter().for_each(|write| self.write(write));
    }

    /// Earlier versions do not store when a node was retired or booted again, so a report in flight may be from before that.
    /// The upgrade counts as that time. An agent that is alive is told to report again.
    pub(crate) fn outdate_reports_in_flight(&mut self) {
        let reports_from = Some(self.at.revision);
        let nodes = self.state.nodes.iter();
        let marked: Vec<_> = (nodes.filter(|(_, node)| node.retired > 0 || node.boot_epoch > 1))
            .map(|(key, node)| {
                Write::Node(key.clone(), Some(Node { reports_from, ..node.clone() }))
            })
            .collect();
        marked.into_iter().for_each(|write| self.write(write));
    }
}
