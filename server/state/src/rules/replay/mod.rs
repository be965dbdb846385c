//! The migration of cluster versions 1 to 3: their recovery, for the replay of an old log, and the raise of their records.
//! [`Old`](crate::model::replay::Old) lists what else they decided differently.
//!
//! **Never change what it decides.** The recordings in `server/state/tests/recordings/` guard it.

mod conflict;
mod order;
mod raise;
mod report;

use std::collections::BTreeMap;

use crate::index::division::Division;
use crate::index::packed::Packed;
use crate::model::command::PoolSpec;
use crate::model::outcome::EventKind;
use crate::model::record::Allocation;
use crate::model::types::NodeKey;
use crate::rules::apply::Apply;
use crate::rules::recovery::certainty::Certainty;

impl Apply<'_> {
    /// Below version 3, a skip renews the node's allocations as a report does.
    pub(crate) fn renew_allocations_of(&mut self, node: &NodeKey) {
        let stored: Vec<_> = self.state.allocations_of_node(node, None).collect();
        for allocation in stored {
            self.store(&Allocation {
                revision: self.at.revision,
                ..Allocation::clone(&allocation)
            });
        }
    }

    /// When all nodes have reported: ends the allocations of the backup at gateways that the pods of
    /// subnets use. Their nodes have reported without them, so they yield as they would to a report.
    pub(crate) fn free_reported_gateways(&mut self) {
        let state = &*self.state;
        let parents = state.parents().filter_map(|parent| Division::of(&parent.spec));
        let subnets = parents
            .filter(|parent| !parent.spec.allocate_gateway)
            .flat_map(|parent| state.sized_like_subnets(parent));
        let mut ended = BTreeMap::new();
        for PoolSpec { key, cidr, .. } in subnets.map(|entry| &entry.pool.spec) {
            let gateways = state.gateways_in_use(&key.space, *cidr, |_| true);
            let owners = gateways.into_iter().flat_map(|it| state.owners_of(&key.space, it));
            // An imported owner may be alive without a ledger record.
            let outdated = owners
                .map(Packed::unpack)
                .filter(|it| state.certainty(it) == Certainty::Awaited && !it.is_foreign());
            ended.extend(outdated.map(|owner| (owner.attachment.clone(), owner)));
        }
        for owner in ended.values() {
            self.end(owner, EventKind::Collected);
        }
    }
}
