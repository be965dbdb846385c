//! Finds definitions whose pods whereabouts records under another `network_name` than the definition has. The name can
//! come from `whereabouts.conf` on the nodes, and releases before 0.6.2 ignore the key.

use std::collections::{BTreeMap, BTreeSet};

use super::Inventory;
use crate::foreign::{Definition, Entry, IpPool, OtherPool, Pod};

/// The other pool of each definition, in the order of the definitions.
pub(super) fn other_pools(inventory: &Inventory) -> Vec<Option<OtherPool>> {
    // By the name of the definition.
    let (mut at_home, mut elsewhere) = (BTreeSet::new(), BTreeMap::new());
    for pool in &inventory.pools {
        for entry in &pool.entries {
            let Some(definition) = network_of(inventory, entry) else { continue };
            if definition.network_name == pool.network_name {
                at_home.insert(definition.meta.to_string());
            } else if may_record(pool, entry, definition) {
                elsewhere.insert(definition.meta.to_string(), pool);
            }
        }
    }
    let proved: BTreeSet<_> = elsewhere.values().map(|pool| &pool.meta.name).collect();
    let mut unexplained = BTreeMap::new();
    for pool in inventory.pools.iter().filter(|pool| inventory.users(pool).next().is_none()) {
        let is_shown = |entry: &Entry| pod_of(inventory, entry).is_some();
        if proved.contains(&pool.meta.name) || !pool.entries.iter().any(is_shown) {
            unexplained.insert(pool.defined_net(), pool);
        }
    }
    // A network without pods has no entry to show it, but it has no pool of its own either.
    let by_range = |definition: &Definition| {
        let nets = definition.ranges.iter().map(|range| range.net);
        let mut without_pool = nets.filter(|net| {
            definition.network_name.is_empty()
                && !inventory.pools_over("", *net).any(|pool| pool.defined_net() == *net)
        });
        without_pool.find_map(|net| unexplained.get(&net))
    };
    let of = |definition: &Definition| {
        let name = definition.meta.to_string();
        let pool = elsewhere.get(&name).or_else(|| by_range(definition));
        pool.filter(|_| !definition.sliced).map(|pool| OtherPool {
            name: pool.meta.name.clone(),
            network_name: pool.network_name.clone(),
            is_only: !at_home.contains(&name),
        })
    };
    inventory.definitions.iter().map(of).collect()
}

/// The pod of an entry, if it shows the address.
fn pod_of<'a>(inventory: &'a Inventory, entry: &Entry) -> Option<&'a Pod> {
    inventory.pods.get(&entry.pod).filter(|pod| pod.has(entry.address))
}

/// The definition through which the pod of an entry has its address, if only one is possible.
fn network_of<'a>(inventory: &'a Inventory, entry: &Entry) -> Option<&'a Definition> {
    let mut fitting = pod_of(inventory, entry)?.interfaces.iter().filter(|one| {
        let is_other = !one.name.is_empty() && !entry.ifname.is_empty() && one.name != entry.ifname;
        one.addresses.contains(&entry.address) && !is_other
    });
    let interface = fitting.next().filter(|_| fitting.next().is_none())?;
    inventory.definition(&interface.network)
}

/// Whether whereabouts may still use this pool for the definition. Otherwise the definition was changed.
fn may_record(pool: &IpPool, entry: &Entry, definition: &Definition) -> bool {
    // A release that records the interface also reads `network_name`.
    let is_ignored = pool.network_name.is_empty() && entry.ifname.is_empty();
    (definition.network_name.is_empty() || is_ignored)
        && definition.ranges.iter().any(|range| range.net == pool.defined_net())
}
