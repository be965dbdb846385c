//! The part of the state that nodes cannot report after a loss (docs/develop/storage.md#backups).

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_bugs::planted;

use crate::index::digest;
use crate::index::state::State;
use crate::index::stored::{Record, Write};
use crate::model::record::{Cluster, Key, Node, Rank};
use crate::model::types::{AddressKey, ClusterTime, Revision, Stamp};

/// Settings count as changed once in this time, so that the cluster clock in the newest backup is never far behind.
const REFRESH_NS: u64 = 3_600 * 1_000_000_000;

/// A state without what changes with each pod: allocations, fences, cursors, vacated addresses, and the cool-downs that wait
/// for no identity.
#[derive(Debug)]
pub struct Settings {
    cluster: Cluster,
    records: Vec<Write>,
}

impl Settings {
    /// The cluster that has them.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Number of the addresses that wait for a name.
    pub fn waiting(&self) -> usize {
        self.records.iter().filter_map(waits_since).count()
    }

    /// Leaves out the addresses that have waited longest, those of workloads last, so that at most this many remain.
    pub fn limit_waiting(&mut self, most: usize) {
        let too_many = self.waiting().saturating_sub(most);
        if too_many > 0 {
            // All other records come first, and the oldest addresses last.
            self.records.sort_by_key(|it| waits_since(it).map(Reverse));
            self.records.truncate(self.records.len() - too_many);
        }
    }

    /// Changes with each record, with the incarnation and version of the cluster, and once in an hour of cluster time.
    pub fn fingerprint(&self) -> u128 {
        let clock = ClusterTime(self.cluster.clock.0 / REFRESH_NS);
        let (revision, settings_kept) = (Revision::default(), None);
        self.digest_with(&Cluster { clock, revision, settings_kept, ..self.cluster.clone() })
    }

    /// The [digest](State::digest) of the state that their records make.
    pub fn digest(&self) -> u128 {
        self.digest_with(&self.cluster)
    }

    fn digest_with(&self, cluster: &Cluster) -> u128 {
        self.records
            .iter()
            .map(digest::of_write)
            .fold(digest::of_cluster(cluster), u128::wrapping_add)
    }

    /// The records of a valid state.
    pub fn into_records(self) -> impl Iterator<Item = (Key, Record)> {
        let records = self.records.into_iter().map(Write::into_record);
        std::iter::once((Key::Cluster, Record::Cluster(self.cluster)))
            .chain(records.filter_map(|(key, record)| Some((key, record?))))
    }
}

impl State {
    /// A copy of the settings. Its cost does not depend on the number of allocations.
    pub fn settings(&self) -> Settings {
        let mut records = Vec::new();
        // A subnet without a node is there only for the addresses in it.
        let pools = self.pools(None, None).filter(|it| !self.unassigned.contains(&it.spec.key));
        records.extend(pools.map(|it| Write::Pool(it.spec.key.clone(), Some(Arc::clone(it)))));
        records.extend(self.settings_of_nodes());
        for (space, family, index) in self.family_indexes() {
            let key = |number: &u128| AddressKey {
                space: space.to_owned(),
                address: family.address(*number),
            };
            let waiting = index.cooling.iter().filter(|(_, it)| self.waits_for(it).is_some());
            records.extend(waiting.map(|(at, it)| Write::Cooling(key(at), Some(Arc::clone(it)))));
            let reservations = index.reservations.iter();
            records.extend(
                reservations.map(|(at, it)| Write::Reservation(key(at), Some(Arc::clone(it)))),
            );
        }
        records.extend(
            self.handovers().map(|it| Write::Handover(it.spec.key(), Some(Arc::clone(it)))),
        );
        records.extend(copies(&self.access.enrolments, Write::Enrolment));
        records.extend(copies(&self.access.revocations, Write::Revocation));
        records.extend(copies(&self.access.registrations, Write::Registration));
        records.extend(copies(&self.labels, Write::Labels));
        records.extend(copies(&self.copied_labels, Write::CopiedLabels));
        records.extend(copies(&self.workloads, Write::Workload));
        records.extend(copies(&self.former_pools, Write::FormerPool));
        planted!(ForgetsWaits => records.retain(|it| waits_since(it).is_none()));
        Settings { cluster: self.cluster.clone(), records }
    }

    /// A node's floor rises with its DELs, and says nothing without the fences above it.
    fn settings_of_nodes(&self) -> impl Iterator<Item = Write> {
        std::iter::successors(self.next_node(None), |last| self.next_node(Some(last))).map(|key| {
            let known = self.node(&key).cloned().unwrap_or_default();
            let node =
                Node { floor: Stamp::default(), had_addresses: self.may_hold_any(&key), ..known };
            Write::Node(key, Some(node))
        })
    }
}

/// Whether an address waits for a workload, and since when.
fn waits_since(record: &Write) -> Option<(bool, ClusterTime)> {
    match record {
        Write::Cooling(_, Some(cooling)) => {
            Some((cooling.rank == Rank::Workload, cooling.released))
        }
        _ => None,
    }
}

fn copies<K: Clone, V: Clone>(
    records: &BTreeMap<K, V>,
    write: fn(K, Option<V>) -> Write,
) -> impl Iterator<Item = Write> {
    records.iter().map(move |(key, record)| write(key.clone(), Some(record.clone())))
}
