//! The state, which changes only by [`State::apply`].

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use crate::index::allocations::Allocations;
use crate::index::digest;
use crate::index::fences::Fences;
use crate::index::pools::Pools;
use crate::index::space::{FamilyIndex, Space};
use crate::model::access::{Enrolment, Registration, Revocation};
use crate::model::number::Family;
use crate::model::placement::Labels;
use crate::model::record::{Cluster, Node, Pool};
use crate::model::replay::Old;
use crate::model::types::{AddressKey, ClusterTime, NodeKey, PoolKey, Revision};

/// The replicated state: all decisions of the cluster.
///
/// The fields other than `cluster` are indexes over the records. Only `write` changes them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct State {
    pub(crate) cluster: Cluster,
    /// Sum of the fingerprints of all records but the cluster's.
    pub(crate) sum: u128,
    pub(crate) pools: Pools,
    /// The subnets that belong to no node.
    pub(crate) unassigned: BTreeSet<PoolKey>,
    pub(crate) cursors: BTreeMap<PoolKey, IpAddr>,
    pub(crate) allocations: Allocations,
    pub(crate) fences: Fences,
    pub(crate) nodes: BTreeMap<NodeKey, Node>,
    /// The nodes that have [`Node::skipped`] set, each after its [`Node::is_risk_accepted`].
    pub(crate) skipped: BTreeSet<(bool, NodeKey)>,
    /// The nodes that have a retired machine, each after its [`Node::reports_from`].
    pub(crate) with_retired: BTreeSet<(Option<Revision>, NodeKey)>,
    pub(crate) labels: BTreeMap<NodeKey, Arc<Labels>>,
    pub(crate) copied_labels: BTreeMap<NodeKey, Arc<Labels>>,
    pub(crate) workloads: BTreeMap<String, Revision>,
    pub(crate) namespaces: BTreeMap<String, Arc<Labels>>,
    pub(crate) access: AccessRecords,
    pub(crate) spaces: BTreeMap<String, Space>,
    /// When cooling addresses become free.
    pub(crate) cooling_ends: BTreeSet<(ClusterTime, AddressKey)>,
    /// The first and the last address of each interval of vacated addresses.
    pub(crate) vacated: BTreeMap<AddressKey, IpAddr>,
    pub(crate) former_pools: BTreeMap<PoolKey, Arc<Pool>>,
}

impl State {
    /// The state before the first command.
    pub fn new() -> State {
        State::default()
    }

    /// Fingerprint of all records: equal states have equal digests. Cheap, since it is updated with
    /// every write.
    pub fn digest(&self) -> u128 {
        self.sum.wrapping_add(digest::of_cluster(&self.cluster))
    }

    /// The cluster record: id, incarnation, clock, last revision and version.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// The cluster clock.
    pub fn clock(&self) -> ClusterTime {
        self.cluster.clock
    }

    /// The addresses of one family in a space, if the space exists.
    pub(crate) fn family_index(&self, space: &str, family: Family) -> Option<&FamilyIndex> {
        self.spaces.get(space).map(|space| space.family_index(family))
    }

    /// Whether the state is at a version that still made this decision. That happens only in the replay of an old log.
    pub(crate) fn replays(&self, old: Old) -> bool {
        self.cluster.version < old.ended_in()
    }

    /// Whether the rules of this release apply. Until `quoratectl cluster upgrade`, it decides as the last release does.
    pub fn has_version_5(&self) -> bool {
        self.cluster.version >= 5
    }
}

/// The records of this module.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct AccessRecords {
    pub(crate) enrolments: BTreeMap<NodeKey, Arc<Enrolment>>,
    pub(crate) revocations: BTreeMap<String, Arc<Revocation>>,
    pub(crate) registrations: BTreeMap<String, Arc<Registration>>,
}
