//! Brings the records of an old version up to the rules of a later one.

use std::sync::Arc;

use quorate_proto::identity::{Identity, LAUNCHER_PREFIX, Origin};

use crate::index::state::State;
use crate::index::stored::Write;
use crate::model::record::{Cooling, Node, Rank};
use crate::model::replay::Old;
use crate::model::types::{AddressKey, NodeKey};
use crate::rules::apply::Apply;
use crate::rules::recovery::certainty::Certainty;
use crate::rules::recovery::status::ReportStatus;

impl Apply<'_> {
    /// Call this after the cluster's version was raised from the one `before`.
    pub(crate) fn convert_old_records(&mut self, before: u32) {
        let now = self.state.cluster.version;
        let ends = |old: Old| before < old.ended_in() && old.ended_in() <= now;
        if ends(Old::WatchesHandoversOnly) {
            // Earlier reports lack the foreign and the kept addresses.
            self.ask_all_again();
        }
        if ends(Old::TrustsSkippedNodes) {
            self.mark_skipped_nodes();
        }
        if ends(Old::DropsGuestAddresses) {
            self.keep_cooling_addresses();
        }
        if ends(Old::NoRanks) {
            self.rank_cooling_addresses();
        }
        if ends(Old::ReportsOnlyInRecovery) {
            self.clear_old_skips();
            self.outdate_reports_in_flight();
        }
        if ends(Old::OrdersGroupsByName) {
            self.keep_old_orders();
        }
    }

    /// Gives the addresses that wait for virtual machines to the launcher pods that run. They began
    /// to wait below cluster version 3. In a recovery they may still turn out to be those of other pods.
    fn keep_cooling_addresses(&mut self) {
        if self.state.is_recovering() {
            return;
        }
        let vms: Vec<_> = self.state.allocations.vms().cloned().collect();
        vms.iter().for_each(|vm| self.keep_cooling_addresses_of(vm));
    }

    /// Ranks the addresses that began to wait below cluster version 3.
    fn rank_cooling_addresses(&mut self) {
        let mut ranked = Vec::new();
        for (space, family, index) in self.state.family_indexes() {
            for (number, old) in &index.cooling {
                let rank = self.state.waits_for(old).map_or(old.rank, rank_by_name);
                if rank != old.rank {
                    let key =
                        AddressKey { space: space.to_owned(), address: family.address(*number) };
                    ranked.push(Write::Cooling(
                        key,
                        Some(Arc::new(Cooling { rank, ..Cooling::clone(old) })),
                    ));
                }
            }
        }
        ranked.into_iter().for_each(|write| self.write(write));
    }

    /// Lets a recovery wait for another report of each node that has reported or was retired during
    /// it. The state cannot tell whether a retired one has come back since.
    fn ask_all_again(&mut self) {
        self.change_nodes(
            |state, key, _| state.report_status(key) == Some(ReportStatus::Done),
            |node| node.waits = true,
        );
    }

    /// Earlier versions leave no mark on a skipped node, but renew all its allocations. Each node that
    /// looks like that counts as skipped, which its next report undoes for the pods that run.
    fn mark_skipped_nodes(&mut self) {
        let Some(since) = self.state.cluster.recovering else { return };
        let now = self.at.revision;
        self.change_nodes(
            |state, key, node| {
                node.reported > since
                    && state
                        .allocations_of_node(key, None)
                        .all(|it| state.certainty(&it) > Certainty::Awaited)
            },
            |node| node.skipped = Some(now),
        );
    }

    /// Version 3 never clears the mark of a skipped node. From version 4 on it means that the node is unreported.
    fn clear_old_skips(&mut self) {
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
    fn outdate_reports_in_flight(&mut self) {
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

/// The rank of an address that waits for `CLUSTER/NAMESPACE/NAME`, if nothing else is known.
fn rank_by_name(identity: &str) -> Rank {
    let name = identity.rsplit('/').next().unwrap_or_default();
    let is_numbered = Identity::of(name, None).origin == Origin::Numbered;
    if is_numbered && !name.starts_with(LAUNCHER_PREFIX) { Rank::Unproven } else { Rank::Named }
}
