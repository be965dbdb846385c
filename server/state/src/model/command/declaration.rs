//! Pools and reservations, as an operator defines them.

use std::fmt;
use std::net::IpAddr;

use ipnet::IpNet;

use crate::model::placement::Placement;
use crate::model::types::{Dns, Order, PoolKey, Route};

/// Cool-down of a pool that was created by an inline range, in milliseconds of cluster time.
pub const INLINE_COOL_DOWN_MS: u64 = 30_000;

/// The definition of a pool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PoolSpec {
    /// Space and name.
    pub key: PoolKey,
    /// The network. It can be widened, or [moved](DeclaredPool::moved_from).
    pub cidr: IpNet,
    /// First address, if not the first usable one.
    pub first: Option<IpAddr>,
    /// Last address, if not the last usable one.
    pub last: Option<IpAddr>,
    /// Addresses that this pool does not hand out.
    pub exclude: Vec<IpNet>,
    /// Gateway of the containers. Neither the gateway nor the next hops of `routes` are handed out,
    /// by any pool of the space, unless `allocate_gateway` is set.
    pub gateway: Option<IpAddr>,
    /// Pods may get the gateway and the next hops.
    pub allocate_gateway: bool,
    /// Use the all-zeros and all-ones addresses too.
    pub whole_prefix: bool,
    /// Routes of the containers.
    pub routes: Vec<Route>,
    /// Resolver settings of the containers.
    pub dns: Dns,
    /// Which free address is taken first.
    pub order: Order,
    /// Cool-down of a released address, in milliseconds of cluster time.
    pub cool_down_ms: u64,
    /// The pool gives no new addresses.
    pub disabled: bool,
    /// Which pods it is for.
    pub placement: Placement,
}

impl PoolSpec {
    /// A pool of all usable addresses of a network, with the settings of an inline range.
    pub fn of(key: PoolKey, cidr: IpNet) -> PoolSpec {
        PoolSpec {
            key,
            cidr,
            first: None,
            last: None,
            exclude: Vec::new(),
            gateway: None,
            allocate_gateway: false,
            whole_prefix: false,
            routes: Vec::new(),
            dns: Dns::default(),
            order: Order::Lowest,
            cool_down_ms: INLINE_COOL_DOWN_MS,
            disabled: false,
            placement: Placement::default(),
        }
    }
}

/// The definition of a reservation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReservationSpec {
    /// Address space.
    pub space: String,
    /// First address.
    pub first: IpAddr,
    /// Last address.
    pub last: IpAddr,
    /// `[CLUSTER/]NAMESPACE/NAME` of the pod that may get the addresses; `None` if no pod may.
    pub identity: Option<String>,
    /// For people.
    pub note: String,
}

impl fmt::Display for ReservationSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "reservation {}:{}", self.space, self.first)?;
        if self.first == self.last { Ok(()) } else { write!(f, "-{}", self.last) }
    }
}

/// Pools and reservations as they should be.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Declaration {
    /// The pools.
    pub pools: Vec<DeclaredPool>,
    /// The reservations.
    pub reservations: Vec<ReservationSpec>,
    /// Delete all others, unless they have addresses.
    pub prune: bool,
    /// If given, refuse the command unless its plan has this [id](crate::model::plan::Plan::id).
    pub if_diff: Option<u64>,
}

/// A pool in an update or a [`Declaration`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeclaredPool {
    /// Its complete definition.
    pub spec: PoolSpec,
    /// Ignore `spec.disabled`: the request did not set it.
    pub keeps_disabled: bool,
    /// Ignore `spec.placement`: the request did not set it.
    pub keeps_placement: bool,
    /// The same for the selector, the priority and the former name in `spec.placement`, which a request sets apart.
    pub keeps_selection: bool,
    /// The same for the selector of namespaces.
    pub keeps_namespace_selector: bool,
    /// If the stored pool has this network, it moves to that of `spec`.
    pub moved_from: Option<IpNet>,
}

impl From<PoolSpec> for DeclaredPool {
    /// A definition that sets everything.
    fn from(spec: PoolSpec) -> DeclaredPool {
        DeclaredPool {
            spec,
            keeps_disabled: false,
            keeps_placement: false,
            keeps_selection: false,
            keeps_namespace_selector: false,
            moved_from: None,
        }
    }
}
