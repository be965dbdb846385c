//! Brings the records of nodes from the rules of one version to those of the next.

use crate::index::state::State;
use crate::index::stored::Write;
use crate::model::record::Node;
use crate::model::types::NodeKey;
use crate::rules::apply::Apply;
use crate::rules::recovery::status::ReportStatus;

impl Apply<'_> {
    /// Lets a recovery wait for another report of each node that has reported or was retired during
    /// it. The state cannot tell whether a retired one has come back since.
    pub(crate) fn ask_all_again(&mut self) {
        self.change_nodes(
            |state, key, _| state.report_status(key) == Some(ReportStatus::Done),
            |node| node.waits = true,
        );
    }

    /// Earlier versions leave no mark on a skipped node, but renew all its allocations. Each node that
    /// looks like that counts as skipped, which its next report undoes for the pods that run.
    pub(crate) fn mark_skipped_nodes(&mut self) {
        let Some(since) = self.state.cluster.recovering else { return };
        let now = self.at.revision;
        self.change_nodes(
            |state, key, node| {
                node.reported > since
                    && state.allocations_of_node(key, None).all(|it| state.counts_as_running(&it))
            },
            |node| node.skipped = Some(now),
        );
    }

    /// Version 3 never clears the mark of a skipped node. From version 4 on it means that the node is unreported.
    pub(crate) fn clear_old_skips(&mut self) {
        self.change_nodes(
            |state, key, node| {
                node.skipped.is_some_and(|skipped| {
                    skipped < node.reported && !node.waits || state.is_retired(key)
                })
            },
            |node| node.skipped = None,
        );
    }

    /// Earlier versions do not store when a node was retired or booted again, so a report in flight may be from before that.
    /// The upgrade counts as that time. A running agent then reports again.
    pub(crate) fn outdate_reports_in_flight(&mut self) {
        let now = self.at.revision;
        self.change_nodes(
            |_, _, node| node.retired > 0 || node.boot_epoch > 1,
            |node| node.reports_from = Some(now),
        );
    }

    fn change_nodes(
        &mut self,
        is_wanted: impl Fn(&State, &NodeKey, &Node) -> bool,
        change: impl Fn(&mut Node),
    ) {
        let wanted = self.state.nodes.iter().filter(|(key, node)| is_wanted(self.state, key, node));
        let wanted = Vec::from_iter(wanted.map(|(key, node)| (key.clone(), node.clone())));
        for (key, mut node) in wanted {
            change(&mut node);
            self.write(Write::Node(key, Some(node)));
        }
    }
}
