//! Builds a state from records, and validates them: they come from a disk.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::thread;

use ipnet::IpNet;

use crate::allocations::Allocations;
use crate::digest;
use crate::identity::Vm;
use crate::network_ends;
use crate::number::{Family, number};
use crate::packed::{self, Packed};
use crate::range::{Bounds, usable_span};
use crate::record::{Key, Pool, Record, Reservation};
use crate::space::{Space, count_in};
use crate::state::{Corrupt, State};
use crate::subnets::Division;
use crate::types::{AddressKey, PoolKey};
use crate::write::Write;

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
        let side = self.side(space, Family::of(address));
        if side.is_some_and(|side| side.taken.last_of(number(address)).is_some()) {
            return Err(Corrupt::TwoOwners { space: space.to_owned(), address });
        }
        Ok(())
    }

    fn check_reservation(&self, key: &AddressKey, record: &Reservation) -> Result<(), Corrupt> {
        let spec = &record.spec;
        let family = Family::of(spec.first);
        let overlaps = self.side(&key.space, family).is_some_and(|side| {
            side.reservation_in(number(spec.first), number(spec.last)).is_some()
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
        if let Some(twice) = same_address.find(|owners| owners.len() > 1 && !may_share(owners)) {
            return Err(Corrupt::TwoOwners { space: name, address: twice[0].0 });
        }
        let mut space = Space::default();
        let first_of_v6 = addresses.partition_point(|(address, _)| address.is_ipv4());
        let v6 = addresses.split_off(first_of_v6);
        for (family, owners) in [(Family::V4, addresses), (Family::V6, v6)] {
            let owners = owners.into_iter().map(|(address, owner)| (number(address), owner));
            space.side_mut(family).load_owners(owners.collect());
        }
        for (router, uses) in routers {
            space.side_mut(Family::of(router)).routers.insert(number(router), uses);
        }
        for (network, uses) in networks {
            for end in network_ends::of(network) {
                *space.side_mut(Family::of(end)).network_ends.entry(number(end)).or_default() +=
                    uses;
            }
        }
        spaces.insert(name, space);
    }
    Ok(spaces)
}

/// Whether these are different attachments, of which this cluster gave the address to at most one, or
/// to launcher pods of one virtual machine.
fn may_share(owners: &[(IpAddr, Packed)]) -> bool {
    let given = owners.iter().filter(|(_, owner)| !owner.is_foreign());
    let vms: Vec<_> = given.map(|(_, owner)| Vm::of_packed(owner)).collect();
    let attachments: BTreeSet<_> = owners.iter().map(|(_, owner)| owner.key()).collect();
    vms.windows(2).all(|pair| pair[0].is_some() && pair[0] == pair[1])
        && attachments.len() == owners.len()
}

fn key_of(allocation: &Packed) -> Key {
    Key::Allocation(allocation.attachment())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::command::{Allocate, Command, PoolSpec, Release, ReservationSpec, Slot};
    use crate::command::{HandoverSpec, PoolChoice};
    use crate::record::Allocation;
    use crate::state::At;
    use crate::types::{AttachmentKey, ClusterTime, Order, Revision, Stamp};

    /// A state with a record of each kind.
    fn state() -> State {
        let mut state = State::new();
        let space = "default".to_owned();
        let key = PoolKey { space: space.clone(), name: "p".into() };
        let spec = PoolSpec {
            exclude: vec!["10.0.0.4/30".parse().unwrap()],
            gateway: Some("10.0.0.1".parse().unwrap()),
            order: Order::Sequential,
            ..PoolSpec::of(key, "10.0.0.0/24".parse().unwrap())
        };
        let (first, last) = ("10.0.0.9".parse().unwrap(), "10.0.0.12".parse().unwrap());
        let identity = Some("ns/pod".to_owned());
        let reservation = ReservationSpec { space, first, last, identity, note: String::new() };
        let mut commands = vec![
            Command::Initialize {
                cluster_id: "c".into(),
                incarnation: "i".into(),
                version: crate::VERSION,
                recovering: false,
            },
            Command::CreatePool(spec),
            Command::CreateReservation(reservation),
            Command::SetHandover {
                spec: HandoverSpec { space: "other".into(), ..HandoverSpec::default() },
                if_revision: None,
                end: false,
                checked_by: None,
            },
        ];
        let stamp = Stamp { epoch: 1, boot_ns: 5 };
        for container in ["a", "b", "c"] {
            let attachment =
                AttachmentKey { container_id: container.into(), ..AttachmentKey::default() };
            let mut request = Allocate {
                attachment: attachment.clone(),
                stamp,
                space: "default".into(),
                slots: vec![Slot {
                    choices: vec![PoolChoice::Named("p".into())],
                    ..Slot::default()
                }],
                ..Allocate::default()
            };
            request.pod.uid = container.into();
            commands.push(Command::Allocate(Box::new(request)));
            if container == "b" {
                commands.push(Command::Release(Release {
                    attachment,
                    stamp,
                    ..Release::default()
                }));
            }
        }
        for (index, command) in commands.iter().enumerate() {
            let revision = Revision { index: index as u64 + 1, position: 0 };
            let at = At { revision, clock: ClusterTime(7), wall_ms: 0 };
            state.apply(command, at).0.unwrap();
        }
        state
    }

    fn load(change: impl FnOnce(&mut Vec<(Key, Record)>)) -> Result<State, Corrupt> {
        let mut records: Vec<_> = state().records().collect();
        change(&mut records);
        State::from_records(records)
    }

    /// The first record whose key contains the text.
    fn find<'a>(records: &'a mut [(Key, Record)], text: &str) -> &'a mut (Key, Record) {
        records.iter_mut().find(|(key, _)| format!("{key:?}").contains(text)).unwrap()
    }

    fn allocation(record: &Record) -> Allocation {
        match record {
            Record::Allocation(allocation) => Allocation::clone(&allocation.unpack()),
            other => panic!("{other:?}"),
        }
    }

    fn change(record: &mut Record, change: impl FnOnce(&mut Allocation)) {
        let mut changed = allocation(record);
        change(&mut changed);
        *record = Record::Allocation(Packed::new(&changed));
    }

    #[test]
    fn records_come_back_as_the_same_state_in_any_order() {
        let state = state();
        let mut records: Vec<_> = state.records().collect();
        assert!(records.is_sorted_by(|one, other| one.0 < other.0));
        let mut kinds: Vec<_> =
            records.iter().map(|(key, _)| std::mem::discriminant(key)).collect();
        kinds.dedup();
        assert_eq!(kinds.len(), 9);
        for _ in 0..records.len() {
            records.rotate_left(1);
            let loaded = State::from_records(records.clone()).unwrap();
            assert_eq!(loaded.digest(), state.digest());
            assert_eq!(loaded, state);
        }
        records.reverse();
        assert_eq!(State::from_records(records).unwrap(), state);
        assert_eq!(State::from_records([]).unwrap().digest(), State::new().digest());
        state.check_invariants().unwrap();
    }

    #[test]
    fn any_change_of_a_record_changes_the_digest() {
        let state = state();
        let records: Vec<_> = state.records().collect();
        for left_out in 0..records.len() {
            let mut fewer = records.clone();
            fewer.remove(left_out);
            if let Ok(other) = State::from_records(fewer) {
                assert_ne!(other.digest(), state.digest(), "{:?}", records[left_out]);
            }
        }
    }

    #[test]
    fn bytes_that_are_not_an_allocation_are_refused_or_reported() {
        let records: Vec<_> = state().records().collect();
        let at = records.iter().position(|(key, _)| matches!(key, Key::Allocation(_))).unwrap();
        let Record::Allocation(good) = &records[at].1 else { panic!() };
        let good = good.as_bytes();
        for cut in 0..good.len() {
            for bytes in [good[..cut].to_vec(), [&good[..cut], &[0xff; 9]].concat()] {
                let mut records = records.clone();
                records[at].1 = Record::Allocation(Packed::from_bytes(&bytes));
                let whole = State::from_records(records).is_ok_and(|state| state.is_whole());
                assert!(!whole, "{cut} of {} bytes", good.len());
            }
        }
        assert!(state().is_whole());
    }

    #[test]
    fn damage_is_refused() {
        let two = load(|records| {
            let taken = allocation(&find(records, "\"a\"").1).addresses;
            change(&mut find(records, "\"c\"").1, |allocation| allocation.addresses = taken);
        });
        assert!(matches!(two, Err(Corrupt::TwoOwners { .. })));
        let twice = load(|records| {
            change(&mut find(records, "\"a\"").1, |allocation| {
                allocation.addresses.push(allocation.addresses[0].clone());
            });
        });
        assert!(matches!(twice, Err(Corrupt::TwoOwners { .. })));
        let no_pool = load(|records| records.retain(|(key, _)| !matches!(key, Key::Pool(_))));
        assert!(matches!(no_pool, Err(Corrupt::Dangling(_))));
        let kind = load(|records| find(records, "Node(").1 = Record::Cursor(IpAddr::from([0; 4])));
        assert!(matches!(kind, Err(Corrupt::WrongKind(_))));
        let sandboxes = load(|records| {
            change(&mut find(records, "\"c\"").1, |allocation| allocation.pod.uid = "a".into());
        });
        assert!(matches!(sandboxes, Err(Corrupt::Contradiction(_))));
        let contradictions: [fn(&mut Record); 4] = [
            |record| {
                if let Record::Pool(pool) = record {
                    Arc::make_mut(pool).spec.first = Some([11, 0, 0, 1].into());
                }
            },
            |record| {
                if let Record::Pool(pool) = record {
                    Arc::make_mut(pool).spec.key.name = "other".into();
                }
            },
            |record| {
                if let Record::Reservation(reservation) = record {
                    Arc::make_mut(reservation).spec.last = [10, 0, 0, 8].into();
                }
            },
            |record| {
                if matches!(record, Record::Allocation(_)) {
                    change(record, |allocation| allocation.attachment.ifname = "other".into());
                }
            },
        ];
        for change in contradictions {
            let loaded = load(|records| records.iter_mut().for_each(|(_, r)| change(r)));
            assert!(matches!(loaded, Err(Corrupt::Contradiction(_))));
        }
    }
}
