//! Finds the addresses of entries in pools that are wider than a /64. whereabouts records only the low 64 bits of an offset.

use std::net::IpAddr;

use quorate_netconf::addresses::{address, number};

use super::Inventory;
use crate::foreign::{Entry, IpPool};

/// Corrects the entries, by their pods or else by the bounds of their definitions.
pub(super) fn complete(inventory: &mut Inventory) {
    for at in 0..inventory.pools.len() {
        let pool = &inventory.pools[at];
        if pool.range.max_prefix_len() - pool.range.prefix_len() <= 64 {
            continue;
        }
        let meant: Vec<_> = pool.entries.iter().map(|one| meant(inventory, pool, one)).collect();
        let entries = &mut inventory.pools[at].entries;
        for (entry, address) in entries.iter_mut().zip(meant) {
            entry.address = address.unwrap_or(entry.address);
        }
        entries.sort_by_key(|entry| entry.address);
    }
}

fn meant(inventory: &Inventory, pool: &IpPool, entry: &Entry) -> Option<IpAddr> {
    // How far the next address with the low bits of the entry is from `ip`.
    let distance = |ip: IpAddr| number(entry.address).wrapping_sub(number(ip)) % (1 << 64);
    let interfaces = inventory.pods.get(&entry.pod).into_iter().flat_map(|pod| &pod.interfaces);
    let mut shown = interfaces.flat_map(|one| &one.addresses).copied();
    shown.find(|ip| pool.range.contains(ip) && distance(*ip) == 0).or_else(|| {
        inventory.users(pool).find_map(|(_, range)| {
            let next = number(range.first).checked_add(distance(range.first))?;
            (next <= number(range.last)).then(|| address(pool.range.addr(), next))
        })
    })
}
