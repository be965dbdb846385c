//! The state, which changes only by [`State::apply`].

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use crate::access::AccessRecords;
use crate::allocations::Allocations;
use crate::apply::Apply;
use crate::command::Command;
use crate::digest;
use crate::fences::Fences;
use crate::number::Family;
use crate::outcome::{Changes, Outcome};
use crate::placement::Labels;
use crate::pools::Pools;
use crate::record::{Allocation, Cluster, Cooling, Key, Node, Reservation};
use crate::space::{Side, Space};
use crate::types::{AddressKey, ClusterTime, NodeKey, PoolKey, Revision};

/// Position and time of a command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct At {
    /// Position in the log.
    pub revision: Revision,
    /// Cluster time by the leader's clock. The state's clock never goes back: it takes the larger
    /// of this and its own.
    pub clock: ClusterTime,
    /// Wall clock of the leader, in milliseconds since 1970: for people only.
    pub wall_ms: u64,
}

/// Counters of a pool.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PoolCounters {
    /// Addresses that the pool may hand out. Saturates.
    pub capacity: u64,
    /// Addresses of the pool's network that are in use.
    pub allocated: u64,
    /// Addresses of the pool's network that are cooling down.
    pub cooling: u64,
}

/// Status of an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AddressStatus {
    /// Available.
    Free,
    /// In use. Of launcher pods that share it, this is the first by attachment.
    Allocated(Arc<Allocation>),
    /// Released, and cooling down.
    Cooling(Arc<Cooling>),
    /// Reserved, and not in use.
    Reserved(Arc<Reservation>),
    /// A gateway or next hop that is not handed out.
    Gateway,
}

/// The records are not a valid state: the disk that they come from is damaged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Corrupt {
    /// Key and content are of different kinds.
    #[error("record {0:?} has content of another kind")]
    WrongKind(Box<Key>),
    /// Two records claim one address.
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
    pub(crate) unclaimed: BTreeSet<PoolKey>,
    pub(crate) cursors: BTreeMap<PoolKey, IpAddr>,
    pub(crate) allocations: Allocations,
    pub(crate) fences: Fences,
    pub(crate) nodes: BTreeMap<NodeKey, Node>,
    pub(crate) labels: BTreeMap<NodeKey, Arc<Labels>>,
    pub(crate) access: AccessRecords,
    pub(crate) spaces: BTreeMap<String, Space>,
    /// When cooling addresses become free.
    pub(crate) cooling_ends: BTreeSet<(ClusterTime, AddressKey)>,
}

impl State {
    /// The state before the first command.
    pub fn new() -> State {
        State::default()
    }

    /// Applies one command.
    pub fn apply(&mut self, command: &Command, at: At) -> (Outcome, Changes) {
        self.apply_as(command, at, "")
    }

    /// Applies the command of an operator. Pools keep the name of the last one who changed them.
    pub fn apply_as(&mut self, command: &Command, at: At, actor: &str) -> (Outcome, Changes) {
        Apply::run(self, command, at, actor)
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
    pub(crate) fn side(&self, space: &str, family: Family) -> Option<&Side> {
        self.spaces.get(space).map(|space| space.side(family))
    }
}
