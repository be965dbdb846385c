//! How nodes get their subnets and gateways back in a recovery.

use std::collections::BTreeMap;
use std::net::IpAddr;

use quorate_bugs::planted;

use crate::index::division::Division;
use crate::index::packed::Packed;
use crate::index::space::kept_out;
use crate::model::command::PoolSpec;
use crate::model::outcome::EventKind;
use crate::model::record::Assigned;
use crate::model::types::NodeKey;
use crate::rules::apply::Apply;

impl Apply<'_> {
    /// In a recovery: a pod that uses the address of a subnet's gateway proves that the subnet has
    /// changed since the backup. The reports then decide its node and gateway.
    pub(crate) fn give_up_subnet_with_gateway(&mut self, space: &str, address: IpAddr) {
        let subnet = self.state.subnet_over(space, address);
        if let Some(outdated) = subnet.filter(|pool| kept_out(pool) == Some(address)) {
            self.give_up(PoolSpec { gateway: None, ..outdated.spec.clone() });
        }
    }

    /// In a recovery: makes the pool of a reported address the subnet of its node, unless that has
    /// one. Everything else waits for [`Apply::settle_all_subnets`].
    pub(crate) fn adopt_reported(&mut self, held: &Assigned, node: &NodeKey) {
        let Some(pool) = self.state.pool(&held.pool).cloned() else { return };
        let around = self.state.pools_of_address(&held.pool.space, held.address.addr());
        let parents: Vec<_> =
            around.iter().filter_map(|key| self.state.pool(key)).cloned().collect();
        for parent in parents.iter().filter_map(|parent| Division::of(&parent.spec)) {
            if self.state.is_adoptable(parent, &pool)
                && self.state.subnet_entry(&parent.spec.key, node).is_none()
                && let Some(spec) = self.state.for_node(parent, &pool, node)
            {
                self.put_pool(spec, None);
            }
        }
    }

    /// When all nodes have reported: ends the allocations of the backup at gateways that the pods of
    /// subnets use. Their nodes have reported without them, so they yield as they would to a report.
    pub(crate) fn free_reported_gateways(&mut self) {
        planted!(KeepsPodAtGateway => return);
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
                .filter(|it| !state.wins_conflicts(it) && !it.is_foreign());
            ended.extend(outdated.map(|owner| (owner.attachment.clone(), owner)));
        }
        for owner in ended.values() {
            self.end(owner, EventKind::Collected);
        }
    }

    /// The last step of a recovery, when all nodes have said which addresses they use.
    pub(crate) fn settle_all_subnets(&mut self) {
        let parents: Vec<_> = self.state.parents().cloned().collect();
        parents.iter().for_each(|parent| self.settle_subnets(&parent.spec, true));
    }
}
