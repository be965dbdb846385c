//! Lists of records, addresses and nodes.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use crate::index::lookup::family_indexes_of;
use crate::index::space::FamilyIndex;
use crate::index::state::State;
use crate::index::stored::Record;
use crate::model::number::{Family, number};
use crate::model::placement::Labels;
use crate::model::record::{Allocation, Cooling, Key, Node, Origin, Pool};
use crate::model::types::{AddressKey, NodeKey, PoolKey};
use crate::rules::recovery::status::ReportStatus;

/// A node, for `quoratectl node list`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeSummary {
    /// Cluster and name.
    pub key: NodeKey,
    /// The highest epoch seen; 0 if the node never called.
    pub epoch: u64,
    /// Number of allocations by machine id.
    pub machines: BTreeMap<String, u64>,
    /// When the newest allocation of each machine was made, in milliseconds since 1970.
    pub newest_wall_ms: BTreeMap<String, u64>,
    /// Number of imported allocations that have no machine yet.
    pub unconfirmed: u64,
    /// Number of allocations whose addresses another plugin assigned.
    pub imported: u64,
    /// Retired machines of the node. They get no addresses until an operator accepts them.
    pub dead_machines: Vec<String>,
    /// Whether it is one of the [active nodes](State::active_nodes).
    pub is_active: bool,
    /// Whether the recovery needs the node's report; `None` if the cluster is not recovering.
    pub report_status: Option<ReportStatus>,
    /// See [`State::is_unreported`].
    pub is_unreported: bool,
    /// See [`State::is_risk_accepted`].
    pub is_risk_accepted: bool,
    /// See [`Node::had_addresses`].
    pub had_addresses: bool,
    /// It has a subnet that no operator has declared.
    pub has_subnet: bool,
}

impl State {
    /// All records, sorted by kind.
    pub fn records(&self) -> Box<dyn Iterator<Item = (Key, Record)> + '_> {
        let cluster = [(Key::Cluster, Record::Cluster(self.cluster.clone()))];
        let pools =
            self.pools.ordered().iter().map(|(key, entry)| {
                (Key::Pool(key.clone()), Record::Pool(Arc::clone(&entry.pool)))
            });
        let cursors = self.cursors.iter();
        let cursors = cursors.map(|(key, at)| (Key::Cursor(key.clone()), Record::Cursor(*at)));
        let allocations = self.allocations.iter().map(|allocation| {
            (Key::Allocation(allocation.attachment()), Record::Allocation(allocation.clone()))
        });
        let fences = self.fences.iter().map(|(attachment, fence)| {
            (Key::Fence(attachment.clone()), Record::Fence(fence.clone()))
        });
        let nodes = self.nodes.iter();
        let nodes = nodes.map(|(key, node)| (Key::Node(key.clone()), Record::Node(node.clone())));
        let cooling = self.family_indexes().flat_map(|(space, family, index)| {
            index.cooling.iter().map(move |(number, cooling)| {
                let key = Key::Cooling(address_key(space, family, *number));
                (key, Record::Cooling(Arc::clone(cooling)))
            })
        });
        let reservations = self.family_indexes().flat_map(|(space, family, index)| {
            index.reservations.iter().map(move |(first, reservation)| {
                let key = Key::Reservation(address_key(space, family, *first));
                (key, Record::Reservation(Arc::clone(reservation)))
            })
        });
        let handovers = self
            .handovers()
            .map(|one| (Key::Handover(one.spec.key()), Record::Handover(Arc::clone(one))));
        let access = copies(&self.access.enrolments, Key::Enrolment, Record::Enrolment)
            .chain(copies(&self.access.revocations, Key::Revocation, Record::Revocation))
            .chain(copies(&self.access.registrations, Key::Registration, Record::Registration));
        let labels = copies(&self.labels, Key::Labels, Record::Labels);
        let vacated = copies(&self.vacated, Key::Vacated, Record::Vacated);
        let former = copies(&self.former_pools, Key::FormerPool, Record::FormerPool);
        let copied = copies(&self.copied_labels, Key::CopiedLabels, Record::CopiedLabels);
        let named = cluster.into_iter().chain(pools).chain(cursors).chain(allocations);
        Box::new(
            named
                .chain(fences)
                .chain(nodes)
                .chain(cooling)
                .chain(reservations)
                .chain(handovers)
                .chain(access)
                .chain(labels)
                .chain(vacated)
                .chain(former)
                .chain(copied)
                .chain(copies(&self.workloads, Key::Workload, Record::Workload))
                .chain(copies(&self.namespaces, Key::Namespace, Record::Namespace)),
        )
    }

    /// Number of allocations.
    pub fn allocation_count(&self) -> usize {
        self.allocations.len()
    }

    /// The same without subnets, of which there can be thousands.
    pub fn pools_without_subnets<'a>(
        &'a self,
        space: Option<&'a str>,
        after: Option<&'a PoolKey>,
    ) -> impl Iterator<Item = &'a Arc<Pool>> {
        self.entries(space, after).filter(|entry| !entry.is_subnet).map(|entry| &entry.pool)
    }

    /// The same with only the subnets.
    pub fn subnets<'a>(
        &'a self,
        space: Option<&'a str>,
        after: Option<&'a PoolKey>,
    ) -> impl Iterator<Item = &'a Arc<Pool>> {
        self.entries(space, after).filter(|entry| entry.is_subnet).map(|entry| &entry.pool)
    }

    /// Addresses in use in a space, from the address `from` on, each with its allocation. IPv4
    /// comes first. A shared address comes once for each launcher pod.
    pub fn owners_from<'a>(
        &'a self,
        space: &'a str,
        from: IpAddr,
    ) -> Box<dyn Iterator<Item = (IpAddr, Arc<Allocation>)> + 'a> {
        Box::new(self.family_indexes_from(space, from).flat_map(|(family, index, from)| {
            index.owners.range(from..=u128::MAX).flat_map(move |(number, _)| {
                index.all_owners(number).map(move |owner| (family.address(number), owner.unpack()))
            })
        }))
    }

    /// Cooling addresses of a space, from the address `from` on. IPv4 comes first.
    pub fn cooling_from<'a>(
        &'a self,
        space: &'a str,
        from: IpAddr,
    ) -> Box<dyn Iterator<Item = (IpAddr, &'a Cooling)> + 'a> {
        Box::new(self.family_indexes_from(space, from).flat_map(|(family, index, from)| {
            index.cooling.range(from..).map(move |(n, cooling)| (family.address(*n), &**cooling))
        }))
    }

    /// The families of a space from that of an address on, each with the number to begin at.
    fn family_indexes_from(
        &self,
        space: &str,
        from: IpAddr,
    ) -> impl Iterator<Item = (Family, &FamilyIndex, u128)> {
        let indexes = self.spaces.get(space).into_iter().flat_map(family_indexes_of);
        indexes.filter(move |(family, _)| *family >= Family::of(from)).map(
            move |(family, index)| {
                (family, index, if family == Family::of(from) { number(from) } else { 0 })
            },
        )
    }

    /// Nodes that have called or have addresses, in the order of their keys, after the key `after`.
    pub fn nodes<'a>(
        &'a self,
        after: Option<&NodeKey>,
    ) -> Box<dyn Iterator<Item = NodeSummary> + 'a> {
        let mut last = after.cloned();
        Box::new(std::iter::from_fn(move || {
            let key = self.next_node(last.as_ref())?;
            last = Some(key.clone());
            Some(self.summary(key))
        }))
    }

    fn summary(&self, key: NodeKey) -> NodeSummary {
        let mut machines: BTreeMap<String, (u64, u64)> = BTreeMap::new();
        let (mut unconfirmed, mut imported) = (0, 0);
        for allocation in self.allocations_of_node(&key, None) {
            imported += u64::from(allocation.is_foreign());
            match machines.get_mut(&allocation.machine_id) {
                _ if allocation.origin == Origin::Imported => unconfirmed += 1,
                Some((count, newest)) => {
                    (*count, *newest) = (*count + 1, allocation.made_wall_ms.max(*newest));
                }
                None => {
                    machines.insert(allocation.machine_id.clone(), (1, allocation.made_wall_ms));
                }
            }
        }
        let Node { epoch, dead_machines, had_addresses, .. } =
            self.node(&key).cloned().unwrap_or_default();
        let has_subnet = self.subnets_of(&key).any(|pool| pool.inline);
        NodeSummary {
            epoch,
            dead_machines,
            had_addresses,
            has_subnet,
            is_active: self.is_active(&key),
            report_status: self.report_status(&key),
            is_unreported: self.is_unreported(&key),
            is_risk_accepted: self.is_risk_accepted(&key),
            imported,
            key,
            newest_wall_ms: machines
                .iter()
                .map(|(id, (_, newest))| (id.clone(), *newest))
                .collect(),
            machines: machines.into_iter().map(|(id, (count, _))| (id, count)).collect(),
            unconfirmed,
        }
    }

    /// The nodes whose labels have been set, in order, from the key `from` on.
    pub fn labelled_from(
        &self,
        from: &NodeKey,
    ) -> impl Iterator<Item = (&NodeKey, &Arc<Labels>)> + use<'_> {
        self.labels.range::<NodeKey, _>(from..)
    }
}

fn address_key(space: &str, family: Family, number: u128) -> AddressKey {
    AddressKey { space: space.to_owned(), address: family.address(number) }
}

/// The records of a kind that has no index.
fn copies<K: Clone, V: Clone>(
    all: &BTreeMap<K, V>,
    key: fn(K) -> Key,
    record: fn(V) -> Record,
) -> impl Iterator<Item = (Key, Record)> {
    all.iter().map(move |(at, content)| (key(at.clone()), record(content.clone())))
}
