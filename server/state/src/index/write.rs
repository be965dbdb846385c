//! Writes a record and updates every index.
//!
//! `apply`, its rollback, and loading from disk all change the state through this module, so that
//! the indexes depend on nothing but the records.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::index::counts::{count_in, count_out};
use crate::index::packed::{Packed, PoolAddress};
use crate::index::pools::PoolEntry;
use crate::index::space::{FamilyIndex, Space};
use crate::index::state::State;
use crate::index::stored::Write;
use crate::index::{digest, network_ends};
use crate::model::number::{Family, number};
use crate::model::record::{Cooling, Node, Pool, Reservation};
use crate::model::types::{AddressKey, AttachmentKey, NodeKey, PoolKey};

/// Stores or deletes a record without an index, and returns the old one.
fn set<K: Ord + Clone, V>(map: &mut BTreeMap<K, V>, key: &K, new: Option<V>) -> Option<V> {
    match new {
        Some(new) => map.insert(key.clone(), new),
        None => map.remove(key),
    }
}

/// The same, but returns the write that undoes it.
fn replace<K: Ord + Clone, V>(
    map: &mut BTreeMap<K, V>,
    key: K,
    new: Option<V>,
    undo: fn(K, Option<V>) -> Write,
) -> Write {
    let old = set(map, &key, new);
    undo(key, old)
}

impl State {
    /// Applies one write, and returns the write that undoes it.
    pub(crate) fn write(&mut self, write: Write) -> Write {
        let added = digest::of_write(&write);
        let undo = match write {
            Write::Pool(key, new) => {
                let old = self.write_pool(&key, new);
                Write::Pool(key, old)
            }
            Write::Cursor(key, new) => replace(&mut self.cursors, key, new, Write::Cursor),
            Write::Allocation(key, new) => {
                let old = self.write_allocation(&key, new);
                Write::Allocation(key, old)
            }
            Write::Fence(key, new) => {
                let old = self.fences.set(&key, new);
                Write::Fence(key, old)
            }
            Write::Node(key, new) => {
                let old = self.write_node(&key, new);
                Write::Node(key, old)
            }
            Write::Cooling(key, new) => {
                let old = self.write_cooling(&key, new);
                Write::Cooling(key, old)
            }
            Write::Reservation(key, new) => {
                let old = self.write_reservation(&key, new);
                Write::Reservation(key, old)
            }
            Write::Handover(key, new) => {
                let set = |index: &mut FamilyIndex| index.handovers.set(number(key.address), new);
                let old = self.change_side(&key.space, Family::of(key.address), set);
                Write::Handover(key, old)
            }
            Write::Enrolment(key, new) => {
                replace(&mut self.access.enrolments, key, new, Write::Enrolment)
            }
            Write::Revocation(key, new) => {
                replace(&mut self.access.revocations, key, new, Write::Revocation)
            }
            Write::Registration(key, new) => {
                replace(&mut self.access.registrations, key, new, Write::Registration)
            }
            Write::Labels(key, new) => replace(&mut self.labels, key, new, Write::Labels),
            Write::CopiedLabels(key, new) => {
                replace(&mut self.copied_labels, key, new, Write::CopiedLabels)
            }
            Write::Workload(key, new) => replace(&mut self.workloads, key, new, Write::Workload),
            Write::Namespace(key, new) => replace(&mut self.namespaces, key, new, Write::Namespace),
            Write::Vacated(key, new) => replace(&mut self.vacated, key, new, Write::Vacated),
            Write::FormerPool(key, new) => {
                replace(&mut self.former_pools, key, new, Write::FormerPool)
            }
        };
        self.sum = self.sum.wrapping_add(added).wrapping_sub(digest::of_write(&undo));
        undo
    }

    /// Changes a space, which is created if it does not exist. A space that is empty afterwards is
    /// removed.
    pub(crate) fn change_space<T>(
        &mut self,
        name: &str,
        change: impl FnOnce(&mut Space) -> T,
    ) -> T {
        if let Some(space) = self.spaces.get_mut(name) {
            let result = change(space);
            if space.is_empty() {
                self.spaces.remove(name);
            }
            return result;
        }
        let mut space = Space::default();
        let result = change(&mut space);
        if !space.is_empty() {
            self.spaces.insert(name.to_owned(), space);
        }
        result
    }

    pub(crate) fn change_side<T>(
        &mut self,
        space: &str,
        family: Family,
        change: impl FnOnce(&mut FamilyIndex) -> T,
    ) -> T {
        self.change_space(space, |space| change(space.family_index_mut(family)))
    }

    fn write_allocation(&mut self, key: &AttachmentKey, new: Option<Packed>) -> Option<Packed> {
        let old = self.allocations.set(key, new.as_ref());
        let pool_addresses =
            |packed: Option<&Packed>| packed.and_then(Packed::pool_addresses).unwrap_or_default();
        let (before, after) = (pool_addresses(old.as_ref()), pool_addresses(new.as_ref()));
        self.allocations.count(&before, &after);
        for PoolAddress { pool, address, network, routers } in &before {
            let stays = |now: &PoolAddress| now.pool.space == pool.space && now.address == *address;
            let leaves = old.as_ref().filter(|_| !after.iter().any(stays));
            self.change_side(&pool.space, Family::of(*address), |index| {
                routers.iter().for_each(|router| count_out(&mut index.routers, number(*router)));
                for end in network_ends::of(*network) {
                    count_out(&mut index.network_ends, number(end));
                }
                if let Some(owner) = leaves {
                    index.remove_owner(number(*address), owner);
                }
            });
        }
        if let Some(owner) = &new {
            for PoolAddress { pool, address, network, routers } in &after {
                self.change_side(&pool.space, Family::of(*address), |index| {
                    index.set_owner(number(*address), owner);
                    routers.iter().for_each(|router| count_in(&mut index.routers, number(*router)));
                    for end in network_ends::of(*network) {
                        count_in(&mut index.network_ends, number(end));
                    }
                });
            }
        }
        old
    }

    fn write_node(&mut self, key: &NodeKey, new: Option<Node>) -> Option<Node> {
        let skipped = |node: &Node| node.skipped.map(|_| (node.is_risk_accepted, key.clone()));
        let retired =
            |node: &Node| node.dead_machines.last().map(|_| (node.reports_from, key.clone()));
        if let Some(old) = self.nodes.get(key) {
            skipped(old).inspect(|entry| _ = self.skipped.remove(entry));
            retired(old).inspect(|entry| _ = self.with_retired.remove(entry));
        }
        self.skipped.extend(new.as_ref().and_then(skipped));
        self.with_retired.extend(new.as_ref().and_then(retired));
        set(&mut self.nodes, key, new)
    }

    fn write_cooling(
        &mut self,
        key: &AddressKey,
        new: Option<Arc<Cooling>>,
    ) -> Option<Arc<Cooling>> {
        let (family, number) = (Family::of(key.address), number(key.address));
        let until = new.as_ref().map(|new| new.until);
        let old = self.change_side(&key.space, family, |index| {
            let old = index.cooling.get(&number).cloned();
            index.set_cooling(number, new.as_ref());
            old
        });
        if let Some(old) = &old {
            self.cooling_ends.remove(&(old.until, key.clone()));
        }
        if let Some(until) = until {
            self.cooling_ends.insert((until, key.clone()));
        }
        old
    }

    fn write_reservation(
        &mut self,
        key: &AddressKey,
        new: Option<Arc<Reservation>>,
    ) -> Option<Arc<Reservation>> {
        self.change_space(&key.space, |space| {
            let index = space.family_index(Family::of(key.address));
            let old = index.reservations.get(&number(key.address)).cloned();
            space.set_reservation(key.address, old.as_deref(), new.as_ref());
            old
        })
    }

    /// Stores or deletes a pool, and returns the old one.
    pub(crate) fn write_pool(
        &mut self,
        key: &PoolKey,
        new: Option<Arc<Pool>>,
    ) -> Option<Arc<Pool>> {
        if let Some(new) = &new {
            self.change_space(&key.space, |space| space.add_pool(new));
        }
        let old = self.set_entry(key, new.clone());
        self.change_space(&key.space, |space| {
            space.regroup(old.as_deref(), new.as_deref());
            old.iter().for_each(|old| space.remove_pool(old, new.as_deref()));
        });
        let [before, after] = [&old, &new].map(|pool| {
            pool.as_ref().map(|pool| &pool.spec).filter(|spec| spec.placement.per_node.is_some())
        });
        if before != after {
            let members: Vec<_> = self.members(key, None).cloned().collect();
            for member in members {
                self.set_entry(&member.spec.key, Some(Arc::clone(&member)));
            }
        }
        old
    }

    /// Computes the entry of a pool, and updates the indexes that depend on it.
    fn set_entry(&mut self, key: &PoolKey, new: Option<Arc<Pool>>) -> Option<Arc<Pool>> {
        let family = |entry: &PoolEntry| Family::of(entry.pool.spec.cidr.addr());
        let old = self.pools.remove(key);
        if let Some(old) = old.as_ref().filter(|old| old.closes()) {
            self.change_side(&key.space, family(old), |index| {
                index.closed.remove(&key.name, &old.parts());
            });
        }
        self.unassigned.remove(key);
        if let Some(pool) = new {
            let new = PoolEntry::new(Arc::clone(&pool), self.division_over(&pool.spec));
            if new.closes() {
                self.change_side(&key.space, family(&new), |index| {
                    index.closed.add(&key.name, &new.parts());
                });
            }
            self.unassigned.extend(new.is_unassigned().then(|| key.clone()));
            self.pools.insert(key, new);
        }
        old.map(|entry| entry.pool)
    }
}
