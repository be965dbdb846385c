//! The calls of clients and their answers. These types are separate from those of the service, since checkers must not
//! share types with what they check.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::listing::Listing;
use super::owner::Owner;
use super::site::Act;

/// The stamp of a call, which orders the calls of a node: by epoch, and then by `at`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Stamp {
    /// The epoch of the node.
    pub epoch: u64,
    /// The boot clock of the node, in nanoseconds.
    pub at: u64,
}

/// The position of a change in the log, which every answer contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Revision {
    /// The index of the log entry.
    pub index: u64,
    /// The position in the entry, from 0.
    pub position: u32,
}

impl fmt::Display for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.index, self.position)
    }
}

/// The consistency of a read, and the replica that it is sent to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Read {
    /// Whether a stale answer is accepted.
    pub stale: bool,
    /// The position of the only replica to ask; any replica if it is `None`.
    pub replica: Option<usize>,
}

/// A call of a client.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, strum::IntoStaticStr)]
#[serde(tag = "f", content = "value", rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Call {
    /// An ADD. Each slot gets an address of its first pool that has one.
    Allocate {
        /// The owner.
        owner: Owner,
        /// The names of each slot's pools, in order. A network stands for an inline range.
        slots: Vec<Vec<String>>,
        /// Addresses that are requested by name.
        requested: Vec<String>,
        /// The stamp of the plugin's call. A repeated request has the same stamp.
        stamp: Stamp,
        /// The uid of the pod; empty if it is unknown.
        pod: String,
    },
    /// A DEL.
    Release {
        /// The owner.
        owner: Owner,
        /// The stamp of the plugin's call.
        stamp: Stamp,
    },
    /// Aborts the ADD with that stamp.
    Abort {
        /// The owner.
        owner: Owner,
        /// The stamp of the ADD.
        stamp: Stamp,
    },
    /// Lists the addresses of a pool with their owners.
    List {
        /// The name of the pool.
        pool: String,
        /// The consistency and the replica.
        read: Read,
    },
    /// Gets the counters of a pool.
    Count {
        /// The name of the pool.
        pool: String,
        /// The consistency and the replica.
        read: Read,
    },
    /// Creates a pool.
    CreatePool {
        /// The pool.
        pool: Pool,
    },
    /// Changes a pool.
    UpdatePool {
        /// The pool after the change.
        pool: Pool,
    },
    /// Deletes a pool without allocations.
    DeletePool {
        /// The name of the pool.
        pool: String,
    },
    /// Moves a node to a rack.
    Label {
        /// The name of the node.
        node: String,
        /// Its rack. `None` makes its labels unknown.
        rack: Option<String>,
    },
    /// Reserves a range of addresses.
    Reserve {
        /// First address.
        first: String,
        /// Last address.
        last: String,
        /// The pod that may get them, as `namespace/name`; empty for none.
        identity: String,
    },
    /// Deletes a reservation.
    Unreserve {
        /// First address.
        first: String,
        /// Last address.
        last: String,
    },
    /// Lists the reservations.
    Reservations {
        /// The consistency and the replica.
        read: Read,
    },
    /// Runs the plugin.
    Plugin {
        /// `ADD` or `DEL`.
        verb: String,
        /// The owner.
        owner: Owner,
        /// The uid of the pod.
        pod: String,
    },
    /// An operation of the workload `takeover`.
    Site(Act),
}

/// The settings of a pool that runs use. All pools are in the space `default`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Pool {
    /// The unique name.
    pub name: String,
    /// The network.
    pub cidr: String,
    /// The first address; the first usable one if it is empty.
    pub first: String,
    /// The last address; the last usable one if it is empty.
    pub last: String,
    /// Addresses and networks that are never assigned.
    pub exclude: Vec<String>,
    /// The time before a released address can be assigned again.
    pub cool_down_ms: u64,
    /// Whether the order is `sequential`, and not `lowest`.
    pub sequential: bool,
    /// Who may have its addresses, if not all pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<Limit>,
}

/// Who may have the addresses of a pool. The pools with the first three limits are in the group [`Limit::GROUP`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Limit {
    /// The nodes that are labelled with this rack.
    Rack(String),
    /// One node.
    Node(String),
    /// The pods of one namespace.
    Namespace(String),
    /// Each node has a subnet with this prefix length.
    Subnets(u8),
}

impl Limit {
    /// The name of the group.
    pub const GROUP: &str = "racks";
}

/// The answer to a successful call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "f", content = "value", rename_all = "kebab-case")]
pub enum Answer {
    /// Answer to [`Call::Allocate`].
    Allocate {
        /// The position of the change in the log.
        revision: Revision,
        /// One address for each slot, without prefix length.
        addresses: Vec<String>,
        /// Whether they were allocated by this call.
        fresh: bool,
    },
    /// Answer to [`Call::Release`].
    Release {
        /// The position of the change in the log.
        revision: Revision,
        /// The released addresses.
        addresses: Vec<String>,
    },
    /// Answer to [`Call::Abort`].
    Abort {
        /// The position of the change in the log.
        revision: Revision,
        /// The released addresses.
        addresses: Vec<String>,
    },
    /// Answer to [`Call::List`].
    List {
        /// The position up to which the log was applied.
        revision: Revision,
        /// The addresses and their owners.
        owners: Listing,
    },
    /// Answer to [`Call::Count`].
    Count {
        /// The position up to which the log was applied.
        revision: Revision,
        /// The number of usable addresses.
        capacity: u64,
        /// The number of allocated addresses.
        allocated: u64,
        /// The number of released addresses that cannot be assigned again yet.
        cooling: u64,
    },
    /// Answer to [`Call::CreatePool`].
    CreatePool {
        /// The position of the change in the log.
        revision: Revision,
    },
    /// Answer to [`Call::UpdatePool`].
    UpdatePool {
        /// The position of the change in the log.
        revision: Revision,
    },
    /// Answer to [`Call::DeletePool`].
    DeletePool {
        /// The position of the change in the log.
        revision: Revision,
    },
    /// Answer to [`Call::Label`].
    Label {
        /// The position of the change in the log.
        revision: Revision,
    },
    /// Answer to [`Call::Reserve`].
    Reserve {
        /// The position of the change in the log.
        revision: Revision,
    },
    /// Answer to [`Call::Unreserve`].
    Unreserve {
        /// The position of the change in the log.
        revision: Revision,
    },
    /// Answer to [`Call::Reservations`].
    Reservations {
        /// The position up to which the log was applied.
        revision: Revision,
        /// The first and the last address of each reservation, and the pod that may get them.
        ranges: Vec<(String, String, String)>,
    },
    /// Answer to [`Call::Plugin`] and [`Act::Start`]. The plugin prints no revision.
    Plugin {
        /// The addresses that an ADD printed; empty for a DEL.
        addresses: Vec<String>,
    },
    /// Answer to [`Act::Survey`].
    Survey {
        /// Whether the cluster was recovering.
        recovering: bool,
        /// The addresses that have an owner.
        addresses: Vec<String>,
        /// Those of them that a launcher pod owns, and that Quorate has given to no other kind of pod, each with the
        /// container of that launcher pod.
        of_guests: Vec<(String, String)>,
    },
    /// Answer to any other [`Call::Site`].
    Done,
}

impl Call {
    /// The name of the call in a history.
    pub fn name(&self) -> &'static str {
        match self {
            Call::Site(act) => act.name(),
            other => other.into(),
        }
    }

    /// The owner of an ADD, a DEL or an abort.
    pub fn owner(&self) -> Option<&Owner> {
        match self {
            Call::Allocate { owner, .. }
            | Call::Release { owner, .. }
            | Call::Abort { owner, .. } => Some(owner),
            _ => None,
        }
    }

    /// The stamp of an ADD, a DEL or an abort.
    pub fn stamp(&self) -> Option<Stamp> {
        match self {
            Call::Allocate { stamp, .. }
            | Call::Release { stamp, .. }
            | Call::Abort { stamp, .. } => Some(*stamp),
            _ => None,
        }
    }

    /// The consistency and the replica of a read.
    pub fn read(&self) -> Option<&Read> {
        match self {
            Call::List { read, .. } | Call::Count { read, .. } | Call::Reservations { read } => {
                Some(read)
            }
            _ => None,
        }
    }

    /// Whether it changes nothing.
    pub fn is_read(&self) -> bool {
        self.read().is_some()
    }

    /// Whether it is a read that accepts a stale answer.
    pub fn is_stale(&self) -> bool {
        self.read().is_some_and(|read| read.stale)
    }
}

impl Answer {
    /// The position in the log; `None` for calls that are not made over gRPC.
    pub fn revision(&self) -> Option<Revision> {
        match self {
            Answer::Allocate { revision, .. }
            | Answer::Release { revision, .. }
            | Answer::Abort { revision, .. }
            | Answer::List { revision, .. }
            | Answer::Count { revision, .. }
            | Answer::CreatePool { revision }
            | Answer::UpdatePool { revision }
            | Answer::DeletePool { revision }
            | Answer::Label { revision }
            | Answer::Reserve { revision }
            | Answer::Unreserve { revision }
            | Answer::Reservations { revision, .. } => Some(*revision),
            Answer::Plugin { .. } | Answer::Survey { .. } | Answer::Done => None,
        }
    }
}

/// The end of a call that has had no effect, and never will.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refused {
    /// The name of the call.
    pub f: String,
    /// The service's reason, such as `POOL_EXHAUSTED`; empty if it gave none.
    pub reason: String,
    /// Whether the state of the cluster was the reason, so that the refusal is an entry in the log. Other calls were
    /// refused before they reached the log.
    pub decided: bool,
    /// A message for people.
    pub message: String,
}

/// The end of a call that may or may not take effect, now or later.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unknown {
    /// The name of the call.
    pub f: String,
    /// A message for people.
    pub message: String,
}
