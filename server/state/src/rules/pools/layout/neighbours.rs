//! A pool that is widened or moved takes no addresses of a neighbour. Its pods would get addresses of another network, and the
//! neighbour's pods might get none. Pools that should share addresses are created that way.

use ipnet::IpNet;

use crate::index::pools::PoolEntry;
use crate::model::command::PoolSpec;
use crate::model::outcome::Refusal;
use crate::rules::pools::layout::{Layout, invalid};

impl Layout<'_> {
    pub(super) fn check_neighbours(&self, spec: &PoolSpec) -> Result<(), Refusal> {
        let state = self.state;
        let has_new_network = state.pool(&spec.key).is_some_and(|old| old.spec.cidr != spec.cidr);
        // A parent has its own rules, and in a recovery a declaration wins over the stored pools.
        if !has_new_network
            || !state.has_version_5()
            || spec.placement.per_node.is_some()
            || state.cluster.recovering.is_some()
        {
            return Ok(());
        }
        // A pool that moves back had the network of its remainder before.
        let keys = self.exchanged.get(&spec.key).copied().into_iter().chain([&spec.key]);
        let before = Vec::from_iter(keys.filter_map(|key| Some(state.pool(key)?.spec.cidr)));
        let own = PoolEntry::of(spec.clone(), None);
        let is_neighbour = |other: &&PoolEntry| {
            let theirs = &other.pool.spec;
            !other.is_subnet
                && other.pool.stands_for.is_none()
                && !self.changes.contains_key(&theirs.key)
                && !before.iter().any(|old| overlap(*old, theirs.cidr))
                && own.shares_addresses_with(other)
        };
        let Some(other) = state.overlapping(spec).find(is_neighbour) else { return Ok(()) };
        let PoolSpec { key, cidr, .. } = &other.pool.spec;
        let problem = format!(
            "would take addresses of pool {} ({cidr}): choose another network, or exclude {cidr} in the same change. \
             Delete that pool only if its network is gone",
            key.name
        );
        Err(invalid("cidr", &spec.cidr, &problem))
    }
}

fn overlap(one: IpNet, other: IpNet) -> bool {
    one.contains(&other) || other.contains(&one)
}
