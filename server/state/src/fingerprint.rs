//! Lets an agent find out cheaply that nothing has changed for its node.
//!
//! A fingerprint depends on contents and not on a position in the log, which a restore or an old
//! volume can take back. Any leader can compute it, and nothing is stored.

use xxhash_rust::xxh3::xxh3_128;

use crate::command::{Claim, NodeReport};
use crate::recovery::is_same_address;
use crate::state::State;
use crate::types::NodeKey;
use quorate_bugs::planted;

impl State {
    /// Changes with each allocation of the node, and with the incarnation and version of the cluster.
    pub fn fingerprint(&self, node: &NodeKey) -> u128 {
        planted!(OnlyCountsAllocations => return self.allocations.of_node(node).count() as u128);
        let cluster =
            xxh3_128(self.cluster.incarnation.as_bytes()) ^ u128::from(self.cluster.version);
        self.allocations
            .of_node(node)
            .map(|one| xxh3_128(one.as_bytes()))
            .fold(cluster, u128::wrapping_add)
    }

    /// The node's fingerprint, if its own allocations have all that it claims, and no recovery needs
    /// the report. In each state with that fingerprint, the claims have no
    /// [differences](State::differences), and none is [forgotten](State::has_forgotten).
    pub fn agreement(&self, report: &NodeReport) -> Option<u128> {
        let is_held = |claim: &Claim| {
            let Some(own) = self.allocations.get(&claim.attachment) else { return false };
            own.attachment.node == report.node
                && claim.cluster_version <= self.cluster.version
                && claim
                    .addresses
                    .iter()
                    .all(|one| own.addresses.iter().any(|it| is_same_address(it, one)))
        };
        (self.cluster.recovering.is_none() && report.claims.iter().all(is_held))
            .then(|| self.fingerprint(&report.node))
    }
}
