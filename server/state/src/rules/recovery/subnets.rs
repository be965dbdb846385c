//! How nodes get their subnets and gateways back in a recovery.

use std::net::IpAddr;

use crate::index::division::Division;
use crate::index::space::kept_out;
use crate::model::command::PoolSpec;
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

    /// Makes the pool of a reported address the subnet of its node, unless that has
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

    /// Gives each network with the size of a subnet to the node whose pods use it. Only during a recovery can that take a subnet
    /// from another node.
    pub(crate) fn settle_all_subnets(&mut self) {
        let may_move = self.state.cluster.recovering.is_some();
        let parents: Vec<_> = self.state.parents().cloned().collect();
        parents.iter().for_each(|parent| self.settle_subnets(&parent.spec, may_move));
    }
}
