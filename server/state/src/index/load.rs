//! Builds a state from records, and validates them: they come from a disk.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::thread;

use ipnet::IpNet;

use crate::index::allocations::Allocations;
use crate::index::counts::count_in;
use crate::index::division::Division;
use crate::index::packed::Packed;
use crate::index::space::Space;
use crate::index::state::State;
use crate::index::stored::{Record, Write};
use crate::index::{digest, network_ends, packed};
use crate::model::number::{Family, number};
use crate::model::range::{Bounds, usable_span};
use crate::model::record::{Key, Pool, Reservation};
use crate::model::types::{AddressKey, PoolKey};

impl State {
    /// Builds the state from its records, in any order.
    ///
    /// # Errors
    /// [`Corrupt`] if the records are not a valid state.
    pub fn from_records(
        records: impl IntoIterator<Item = (Key, Record)>,
    ) -> Result<State, Corrupt> {
        let mut loading = Loading::default();
        for (key, record) in records {
            loading.record(key, record)?;
        }
        loading.finish()
    }

    /// Whether every allocation has the bytes that this crate would write. The digest proves that
    /// for data that this cluster wrote, but not for a backup file: that can have a matching digest
    /// over arbitrary bytes.
    pub fn is_whole(&self) -> bool {
        self.allocations.iter().all(Packed::is_whole)
    }

    fn load(&mut self, key: Key, record: Record) -> Result<(), Corrupt> {
        let write = match (key, record) {
            (Key::Cluster, Record::Cluster(cluster)) => {
                self.cluster = cluster;
                return Ok(());
            }
            (Key::Pool(key), Record::Pool(pool)) => {
                self.check_pool(&key, &pool)?;
                Write::Pool(key, Some(pool))
            }
            (Key::Cursor(key), Record::Cursor(address)) => Write::Cursor(key, Some(address)),
            (Key::Fence(key), Record::Fence(fence)) => Write::Fence(key, Some(fence)),
            (Key::Node(key), Record::Node(node)) => Write::Node(key, Some(node)),
            (Key::Cooling(key), Record::Cooling(cooling)) => {
                self.check_free(&key.space, key.address)?;
                Write::Cooling(key, Some(cooling))
            }
            (Key::Reservation(key), Record::Reservation(reservation)) => {
                self.check_reservation(&key, &reservation)?;
                Write::Reservation(key, Some(reservation))
            }
            (Key::Handover(key), Record::Handover(handover)) => {
                let spec = &handover.spec;
                if key != spec.key() || self.handover_in(&spec.space, spec.cidr).is_some() {
                    return Err(Corrupt::Contradiction(Box::new(Key::Handover(key))));
                }
                Write::Handover(key, Some(handover))
            }
            (Key::Enrolment(key), Record::Enrolment(one)) => Write::Enrolment(key, Some(one)),
            (Key::Revocation(key), Record::Revocation(one)) => Write::Revocation(key, Some(one)),
            (Key::Registration(key), Record::Registration(one)) => {
                Write::Registration(key, Some(one))
            }
            (Key::Labels(key), Record::Labels(labels)) => Write::Labels(key, Some(labels)),
            (Key::FormerPool(key), Record::FormerPool(pool)) => Write::FormerPool(key, Some(pool)),
            (Key::CopiedLabels(key), Record::CopiedLabels(one)) => {
                Write::CopiedLabels(key, Some(one))
            }
            (Key::Workload(key), Record::Workload(at)) => Write::Workload(key, Some(at)),
            (Key::Namespace(key), Record::Namespace(one)) => Write::Namespace(key, Some(one)),
            (Key::Vacated(first), Record::Vacated(last)) => {
                if Family::of(first.address) != Family::of(last) || first.address > last {
                    return Err(Corrupt::Contradiction(Box::new(Key::Vacated(first))));
                }
                Write::Vacated(first, Some(last))
            }
            (key, _) => return Err(Corrupt::WrongKind(Box::new(key))),
        };
        self.write(write);
        Ok(())
    }

    fn check_pool(&self, key: &PoolKey, pool: &Pool) -> Result<(), Corrupt> {
        let right = *key == pool.spec.key
            && !self.pools.contains_key(key)
            && usable_span(pool.spec.cidr, Bounds::from(&pool.spec)).is_ok()
            && Division::of(&pool.spec).is_none_or(|parent| parent.check().is_ok());
        if right { Ok(()) } else { Err(Corrupt::Contradiction(Box::new(Key::Pool(key.clone())))) }
    }

    /// An address may have one owner or one cool-down, not both.
    fn check_free(&self, space: &str, address: IpAddr) -> Result<(), Corrupt> {
        let index = self.family_index(space, Family::of(address));
        if index.is_some_and(|index| index.taken.last_of(number(address)).is_some()) {
            return Err(Corrupt::TwoOwners { space: space.to_owned(), address });
        }
        Ok(())
    }

    fn check_reservation(&self, key: &AddressKey, record: &Reservation) -> Result<(), Corrupt> {
        let spec = &record.spec;
        let family = Family::of(spec.first);
        let overlaps = self.family_index(&key.space, family).is_some_and(|index| {
            index.reservation_in(number(spec.first), number(spec.last)).is_some()
        });
        let right = key.space == spec.space
            && key.address == spec.first
            && family == Family::of(spec.last)
            && spec.first <= spec.last
            && !overlaps;
        if right {
            Ok(())
        } else {
            Err(Corrupt::Contradiction(Box::new(Key::Reservation(key.clone()))))
        }
    }

    fn check_references(&self) -> Result<(), Corrupt> {
        if let Some(key) = self.cursors.keys().find(|key| !self.pools.contains_key(key)) {
            return Err(Corrupt::Dangling(Box::new(Key::Cursor(key.clone()))));
        }
        let Some(missing) =
            self.allocations.giving_pools().find(|key| !self.pools.contains_key(key))
        else {
            return Ok(());
        };
        let holds =
            |one: &&Packed| one.pool_addresses().iter().flatten().any(|held| held.pool == *missing);
        let holder = self.allocations.iter().find(holds);
        let key = holder.map_or_else(|| Key::Pool(missing.clone()), key_of);
        Err(Corrupt::Dangling(Box::new(key)))
    }
}

/// A state that is being loaded.
///
/// A replica's start waits for this, with up to a million allocations. So allocations are unpacked
/// as little as possible, and each index is built in one pass, which is many times faster than
/// writing record by record.
#[derive(Debug, Default)]
pub struct Loading {
    /// Sum of the allocations' fingerprints.
    sum: u128,
    allocations: Vec<Packed>,
    /// Addresses by the packed bytes of the pool that gave them.
    addresses: BTreeMap<Box<[u8]>, Given>,
    others: Vec<(Key, Record)>,
}

/// Addresses with their owners, and how often they use each router and network.
#[derive(Debug, Default)]
struct Given {
    owners: Vec<(IpAddr, Packed)>,
    routers: BTreeMap<IpAddr, u32>,
    networks: BTreeMap<IpNet, u32>,
}

impl Given {
    fn append(&mut self, mut other: Given) {
        self.owners.append(&mut other.owners);
        for (network, uses) in other.networks {
            *self.networks.entry(network).or_default() += uses;
        }
        for (router, uses) in other.routers {
            *self.routers.entry(router).or_default() += uses;
        }
    }
}

impl Loading {
    /// Adds a record.
    ///
    /// # Errors
    /// [`Corrupt`] if it is an allocation that contradicts its key or itself.
    pub fn record(&mut self, key: Key, record: Record) -> Result<(), Corrupt> {
        match (key, record) {
            (Key::Allocation(key), Record::Allocation(allocation)) => {
                if packed::key(&key) != allocation.key() {
                    return Err(Corrupt::Contradiction(Box::new(Key::Allocation(key))));
                }
                self.allocation(allocation)
            }
            other => {
                self.others.push(other);
                Ok(())
            }
        }
    }

    /// Adds an allocation whose key has been checked.
    ///
    /// # Errors
    /// [`Corrupt`] if it contradicts itself.
    pub fn allocation(&mut self, allocation: Packed) -> Result<(), Corrupt> {
        let addresses = &mut self.addresses;
        let read = allocation.each_address(|one| {
            let add = |given: &mut Given| {
                given.owners.push((one.address, allocation.clone()));
                count_in(&mut given.networks, one.network.trunc());
                one.routers().for_each(|router| count_in(&mut given.routers, router));
            };
            match addresses.get_mut(one.pool) {
                Some(given) => add(given),
                None => add(addresses.entry(one.pool.into()).or_default()),
            }
        });
        if read.is_none() {
            return Err(Corrupt::Contradiction(Box::new(key_of(&allocation))));
        }
        self.sum = self.sum.wrapping_add(digest::of_allocation(&allocation));
        self.allocations.push(allocation);
        Ok(())
    }

    /// Builds the state.
    ///
    /// # Errors
    /// [`Corrupt`] if the records are not a valid state.
    pub fn finish(self) -> Result<State, Corrupt> {
        let Loading { sum, allocations, addresses, others } = self;
        let mut by_pool: BTreeMap<PoolKey, Given> = BTreeMap::new();
        for (pool, given) in addresses {
            match packed::pool(&pool) {
                Some(pool) => by_pool.entry(pool).or_default().append(given),
                None => return Err(Corrupt::Contradiction(Box::new(key_of(&given.owners[0].1)))),
            }
        }
        let count = |given: &Given| u64::try_from(given.owners.len()).unwrap_or(u64::MAX);
        let given = by_pool.iter().map(|(pool, given)| (pool.clone(), count(given))).collect();
        // In parallel, since a replica's start waits for both.
        let (allocations, spaces) = thread::scope(|scope| {
            let allocations = scope.spawn(|| Allocations::new(allocations, given));
            let spaces = spaces(by_pool);
            (allocations.join(), spaces)
        });
        let allocations = allocations.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        let allocations =
            allocations.map_err(|twice| Corrupt::Contradiction(Box::new(key_of(&twice))))?;
        let mut state = State { sum, allocations, spaces: spaces?, ..State::new() };
        // After the allocations: a pool counts them when it is added.
        for (key, record) in others {
            state.load(key, record)?;
        }
        state.check_references()?;
        Ok(state)
    }
}

/// Spaces with only these addresses and their owners.
fn spaces(by_pool: BTreeMap<PoolKey, Given>) -> Result<BTreeMap<String, Space>, Corrupt> {
    let mut by_space: BTreeMap<String, Given> = BTreeMap::new();
    for (pool, given) in by_pool {
        by_space.entry(pool.space).or_default().append(given);
    }
    let mut spaces = BTreeMap::new();
    for (name, Given { owners: mut addresses, routers, networks }) in by_space {
        addresses.sort_unstable_by_key(|(address, _)| *address);
        let mut same_address = addresses.chunk_by(|one, next| one.0 == next.0);
        if let Some(twice) = same_address.find(|owners| owners.len() > 1 && !are_different(owners))
        {
            return Err(Corrupt::TwoOwners { space: name, address: twice[0].0 });
        }
        let mut space = Space::default();
        let first_of_v6 = addresses.partition_point(|(address, _)| address.is_ipv4());
        let v6 = addresses.split_off(first_of_v6);
        for (family, owners) in [(Family::V4, addresses), (Family::V6, v6)] {
            let owners = owners.into_iter().map(|(address, owner)| (number(address), owner));
            space.family_index_mut(family).load_owners(owners.collect());
        }
        for (router, uses) in routers {
            space.family_index_mut(Family::of(router)).routers.insert(number(router), uses);
        }
        for (network, uses) in networks {
            for end in network_ends::of(network) {
                *space
                    .family_index_mut(Family::of(end))
                    .network_ends
                    .entry(number(end))
                    .or_default() += uses;
            }
        }
        spaces.insert(name, space);
    }
    Ok(spaces)
}

/// Whether these are different attachments.
fn are_different(owners: &[(IpAddr, Packed)]) -> bool {
    let attachments: BTreeSet<_> = owners.iter().map(|(_, owner)| owner.key()).collect();
    attachments.len() == owners.len()
}

fn key_of(allocation: &Packed) -> Key {
    Key::Allocation(allocation.attachment())
}

/// The records are not a valid state: the disk that they come from is damaged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Corrupt {
    /// Key and content are of different kinds.
    #[error("record {0:?} has content of another kind")]
    WrongKind(Box<Key>),
    /// Two records have one address.
    #[error("address {address} of space {space} has two owners")]
    TwoOwners {
        /// Address space.
        space: String,
        /// The address.
        address: IpAddr,
    },
    /// A record refers to a missing one.
    #[error("record {0:?} refers to a record that is missing")]
    Dangling(Box<Key>),
    /// A record contradicts its key, itself or another record.
    #[error("record {0:?} contradicts its key, itself or another record")]
    Contradiction(Box<Key>),
}
