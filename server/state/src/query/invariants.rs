//! Checks for tests: recomputes every index and counter of the state from its records.

use std::collections::BTreeMap;

use crate::index::load::Corrupt;
use crate::index::state::State;
use crate::model::command::PoolSpec;
use crate::model::number::{Family, Span};
use crate::model::types::ClusterTime;

/// An invariant that is violated: a bug in this crate.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Broken {
    /// The records cannot be loaded.
    #[error("the records are not a valid state")]
    Records(#[from] Corrupt),
    /// An index differs from what the records imply.
    #[error("index {0} does not match the records")]
    Index(&'static str),
    /// The intervals of taken addresses differ from the used and cooling addresses.
    #[error("taken {family} addresses of space {space} do not match the used and cooling ones")]
    Taken {
        /// Address space.
        space: String,
        /// `v4` or `v6`.
        family: &'static str,
    },
    /// The counters of a pool are wrong.
    #[error("the counters of pool {0} are wrong")]
    Counters(crate::model::types::PoolKey),
    /// A limited pool or a subnet breaks a rule between pools.
    #[error("pool {0} {1}")]
    Layout(crate::model::types::PoolKey, &'static str),
    /// A cool-down or a fence is past its end.
    #[error("a cool-down or fence that ended at {0:?} is still there")]
    Overdue(ClusterTime),
}

impl State {
    /// Recomputes every index and counter and compares. Slow: for tests.
    ///
    /// # Errors
    /// The first invariant that is violated.
    pub fn check_invariants(&self) -> Result<(), Broken> {
        self.check_rebuilt()?;
        self.check_taken()?;
        self.check_counters()?;
        self.check_limited()?;
        let now = self.cluster.clock;
        let cooling_ends = self.cooling_ends.first().map(|(until, _)| *until);
        match cooling_ends.filter(|until| *until <= now) {
            Some(until) => Err(Broken::Overdue(until)),
            None if self.fences.due(now).is_some() => Err(Broken::Overdue(now)),
            None => Ok(()),
        }
    }

    fn check_rebuilt(&self) -> Result<(), Broken> {
        let rebuilt = State::from_records(self.records())?;
        let State {
            cluster,
            sum,
            pools,
            unassigned,
            cursors,
            allocations,
            fences,
            nodes,
            skipped,
            with_retired,
            labels,
            copied_labels,
            workloads,
            namespaces,
            access,
            spaces,
            cooling_ends,
            vacated,
            former_pools,
        } = &rebuilt;
        let same = [
            ("cluster", *cluster == self.cluster),
            ("digest", *sum == self.sum),
            ("pools", *pools == self.pools),
            ("unassigned", *unassigned == self.unassigned),
            ("labels", *labels == self.labels),
            ("copied_labels", *copied_labels == self.copied_labels),
            ("workloads", *workloads == self.workloads),
            ("namespaces", *namespaces == self.namespaces),
            ("cursors", *cursors == self.cursors),
            ("allocations", *allocations == self.allocations),
            ("fences", *fences == self.fences),
            ("nodes", *nodes == self.nodes),
            ("skipped", *skipped == self.skipped),
            ("with_retired", *with_retired == self.with_retired),
            ("access", *access == self.access),
            ("spaces", *spaces == self.spaces),
            ("cooling_ends", *cooling_ends == self.cooling_ends),
            ("vacated", *vacated == self.vacated),
            ("former_pools", *former_pools == self.former_pools),
        ];
        match same.iter().find(|(_, same)| !same) {
            Some((index, _)) => Err(Broken::Index(index)),
            None => Ok(()),
        }
    }

    /// Computes the intervals independently of [`Intervals`](crate::index::intervals::Intervals).
    fn check_taken(&self) -> Result<(), Broken> {
        for (name, space) in &self.spaces {
            for (family, text) in [(Family::V4, "v4"), (Family::V6, "v6")] {
                let index = space.family_index(family);
                let mut numbers: BTreeMap<u128, ()> =
                    index.owners.iter().map(|(number, _)| (number, ())).collect();
                let twice = index.cooling.keys().any(|n| numbers.insert(*n, ()).is_some());
                let mut expected: Vec<(u128, u128)> = Vec::new();
                for number in numbers.into_keys() {
                    match expected.last_mut() {
                        Some((_, last)) if last.checked_add(1) == Some(number) => *last = number,
                        _ => expected.push((number, number)),
                    }
                }
                if twice || !index.taken.iter().eq(expected) {
                    return Err(Broken::Taken { space: name.clone(), family: text });
                }
            }
        }
        Ok(())
    }

    fn check_counters(&self) -> Result<(), Broken> {
        for (key, entry) in self.pools.ordered() {
            let net = Span::of_net(entry.pool.spec.cidr);
            let owned = |space: &crate::index::space::Space| {
                let index = space.family_index(net.family);
                let owned = index.owners.range(net.first..=net.last).count();
                (owned as u64, index.cooling.range(net.first..=net.last).count() as u64)
            };
            let counted = self.counters(key).map(|counters| (counters.allocated, counters.cooling));
            if counted != self.spaces.get(&key.space).map(owned) {
                return Err(Broken::Counters(key.clone()));
            }
        }
        Ok(())
    }

    /// Compares each limited pool and subnet with every other.
    fn check_limited(&self) -> Result<(), Broken> {
        let limited = self
            .pools
            .ordered()
            .values()
            .filter(|it| it.is_subnet || it.pool.spec.placement.is_limited());
        for entry in limited.clone() {
            let PoolSpec { key, cidr, placement, .. } = &entry.pool.spec;
            let broken = |rule| Err(Broken::Layout(key.clone(), rule));
            let parent = self.division_over(&entry.pool.spec);
            if parent.is_some_and(|it| !it.has_room_for(*cidr) || placement.nodes.len() > 1) {
                return broken("is not one subnet for one node");
            }
            for other in limited.clone().filter(|it| it.pool.spec.key.space == key.space) {
                let theirs = &other.pool.spec;
                let is_sibling = entry.is_subnet && theirs.placement.group == placement.group;
                if theirs.key == *key
                    || theirs.key.name == placement.group
                    || theirs.placement.group == key.name
                {
                    continue;
                }
                if is_sibling
                    && !placement.nodes.is_empty()
                    && placement.nodes == theirs.placement.nodes
                {
                    return broken("is the second subnet of its node");
                }
                let meets = |part: &Span| {
                    let mut all = other.parts().into_iter().filter(|it| it.family == part.family);
                    all.any(|it| it.intersection(part.first, part.last).is_some())
                };
                if is_sibling && theirs.cidr == *cidr || entry.parts().iter().any(meets) {
                    return broken("overlaps another limited pool");
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::index::packed::Packed;
    use crate::index::stored::Record;
    use crate::model::command::At;
    use crate::model::command::{Allocate, Command, PoolSpec, Release, ReservationSpec, Slot};
    use crate::model::command::{HandoverSpec, PoolChoice};
    use crate::model::record::Allocation;
    use crate::model::record::Key;
    use crate::model::types::PoolKey;

    use crate::model::types::{AttachmentKey, ClusterTime, Order, Revision, Stamp};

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
        let twice = load(|records| {
            change(&mut find(records, "\"a\"").1, |allocation| {
                allocation.addresses.push(allocation.addresses[0].clone());
            });
        });
        assert!(matches!(twice, Err(Corrupt::TwoOwners { .. })));
        let no_pool = load(|records| records.retain(|(key, _)| !matches!(key, Key::Pool(_))));
        assert!(matches!(no_pool, Err(Corrupt::Dangling(_))));
        let kind = load(|records| find(records, "Node(").1 = Record::Cursor([0; 4].into()));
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
