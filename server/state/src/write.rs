//! Writes a record and updates every index.
//!
//! `apply`, its rollback, and loading from disk all change the state through this module, so that
//! the indexes depend on nothing but the records.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use crate::access::{Enrolment, Registration, Revocation};
use crate::digest;
use crate::intervals::Intervals;
use crate::network_ends;
use crate::number::{Family, Span, number};
use crate::packed::{Packed, PoolAddress};
use crate::placement::Labels;
use crate::record::{Cooling, Fence, Handover, Key, Node, Pool, Record, Reservation};
use crate::space::{Side, Space, count_in, count_out};
use crate::state::State;
use crate::types::{AddressKey, AttachmentKey, NodeKey, PoolKey};

/// New content of one record, `None` to delete it.
#[derive(Clone, Debug)]
pub(crate) enum Write {
    Pool(PoolKey, Option<Arc<Pool>>),
    Cursor(PoolKey, Option<IpAddr>),
    Allocation(AttachmentKey, Option<Packed>),
    Fence(AttachmentKey, Option<Fence>),
    Node(NodeKey, Option<Node>),
    Cooling(AddressKey, Option<Arc<Cooling>>),
    Reservation(AddressKey, Option<Arc<Reservation>>),
    Handover(AddressKey, Option<Arc<Handover>>),
    Enrolment(NodeKey, Option<Arc<Enrolment>>),
    Revocation(String, Option<Arc<Revocation>>),
    Registration(String, Option<Arc<Registration>>),
    Labels(NodeKey, Option<Arc<Labels>>),
}

impl Write {
    pub(crate) fn into_record(self) -> (Key, Option<Record>) {
        match self {
            Write::Pool(key, new) => (Key::Pool(key), new.map(Record::Pool)),
            Write::Cursor(key, new) => (Key::Cursor(key), new.map(Record::Cursor)),
            Write::Allocation(key, new) => (Key::Allocation(key), new.map(Record::Allocation)),
            Write::Fence(key, new) => (Key::Fence(key), new.map(Record::Fence)),
            Write::Node(key, new) => (Key::Node(key), new.map(Record::Node)),
            Write::Cooling(key, new) => (Key::Cooling(key), new.map(Record::Cooling)),
            Write::Reservation(key, new) => (Key::Reservation(key), new.map(Record::Reservation)),
            Write::Handover(key, new) => (Key::Handover(key), new.map(Record::Handover)),
            Write::Enrolment(key, new) => (Key::Enrolment(key), new.map(Record::Enrolment)),
            Write::Revocation(key, new) => (Key::Revocation(key), new.map(Record::Revocation)),
            Write::Registration(key, new) => {
                (Key::Registration(key), new.map(Record::Registration))
            }
            Write::Labels(key, new) => (Key::Labels(key), new.map(Record::Labels)),
        }
    }
}

/// The exclusions of one family, as intervals.
pub(crate) fn exclusions(family: Family, exclude: &[ipnet::IpNet]) -> Intervals {
    let mut intervals = Intervals::default();
    for span in exclude.iter().map(|net| Span::of_net(*net)).filter(|span| span.family == family) {
        intervals.insert(span.first, span.last);
    }
    intervals
}

/// Stores or deletes a record without an index, and returns the old one.
fn set<K: Ord + Clone, V>(map: &mut BTreeMap<K, V>, key: &K, new: Option<V>) -> Option<V> {
    match new {
        Some(new) => map.insert(key.clone(), new),
        None => map.remove(key),
    }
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
            Write::Cursor(key, new) => {
                let old = set(&mut self.cursors, &key, new);
                Write::Cursor(key, old)
            }
            Write::Allocation(key, new) => {
                let old = self.write_allocation(&key, new);
                Write::Allocation(key, old)
            }
            Write::Fence(key, new) => {
                let old = self.fences.set(&key, new);
                Write::Fence(key, old)
            }
            Write::Node(key, new) => {
                let old = set(&mut self.nodes, &key, new);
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
                let set = |side: &mut Side| side.handovers.set(number(key.address), new);
                let old = self.change_side(&key.space, Family::of(key.address), set);
                Write::Handover(key, old)
            }
            Write::Enrolment(key, new) => {
                let old = set(&mut self.access.enrolments, &key, new);
                Write::Enrolment(key, old)
            }
            Write::Revocation(key, new) => {
                let old = set(&mut self.access.revocations, &key, new);
                Write::Revocation(key, old)
            }
            Write::Registration(key, new) => {
                let old = set(&mut self.access.registrations, &key, new);
                Write::Registration(key, old)
            }
            Write::Labels(key, new) => {
                let old = set(&mut self.labels, &key, new);
                Write::Labels(key, old)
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
        change: impl FnOnce(&mut Side) -> T,
    ) -> T {
        self.change_space(space, |space| change(space.side_mut(family)))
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
            self.change_side(&pool.space, Family::of(*address), |side| {
                routers.iter().for_each(|router| count_out(&mut side.routers, number(*router)));
                for end in network_ends::of(*network) {
                    count_out(&mut side.network_ends, number(end));
                }
                if let Some(owner) = leaves {
                    side.remove_owner(number(*address), owner);
                }
            });
        }
        if let Some(owner) = &new {
            for PoolAddress { pool, address, network, routers } in &after {
                self.change_side(&pool.space, Family::of(*address), |side| {
                    side.set_owner(number(*address), owner);
                    routers.iter().for_each(|router| count_in(&mut side.routers, number(*router)));
                    for end in network_ends::of(*network) {
                        count_in(&mut side.network_ends, number(end));
                    }
                });
            }
        }
        old
    }

    fn write_cooling(
        &mut self,
        key: &AddressKey,
        new: Option<Arc<Cooling>>,
    ) -> Option<Arc<Cooling>> {
        let (family, number) = (Family::of(key.address), number(key.address));
        let until = new.as_ref().map(|new| new.until);
        let old = self.change_side(&key.space, family, |side| {
            let old = side.cooling.get(&number).cloned();
            side.set_cooling(number, new.as_ref());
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
            let side = space.side(Family::of(key.address));
            let old = side.reservations.get(&number(key.address)).cloned();
            space.set_reservation(key.address, old.as_deref(), new.as_ref());
            old
        })
    }
}
