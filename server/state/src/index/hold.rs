//! Why one address is not free. An ADD's search for an address gets it from here, and so do `explain`, `address show`
//! and the console. Why a whole pool is full is a [`Shortage`](crate::Shortage).

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use crate::index::pools::PoolEntry;
use crate::index::state::State;
use crate::model::number::{Family, Span, number};
use crate::model::record::{Allocation, Cooling, Handover, Reservation, Waiter};
use crate::model::replay::Old;

impl State {
    /// What has an address, whichever pool offers it: an owner, a cool-down, a reservation or a router.
    pub fn hold(&self, space: &str, address: IpAddr) -> Option<Hold> {
        let (index, number) = (self.family_index(space, Family::of(address))?, number(address));
        let owned = index.owners.get(number).map(|owner| Hold::Owned(owner.unpack()));
        owned
            .or_else(|| Some(self.cooling_hold(index.cooling.get(&number)?)))
            .or_else(|| Some(Hold::reservation(index.reservation_over(number)?, address)))
            .or_else(|| self.keeps_out(index, number).then_some(Hold::Router))
    }

    fn cooling_hold(&self, record: &Arc<Cooling>) -> Hold {
        let cooling = Arc::clone(record);
        match self.waits_for(record) {
            Some(identity) => Hold::Waiting { cooling, identity: identity.to_owned() },
            None => Hold::Cooling(cooling),
        }
    }

    /// `CLUSTER/NAMESPACE/NAME` for which a cooling address waits.
    pub fn waits_for<'a>(&self, cooling: &'a Cooling) -> Option<&'a str> {
        match &cooling.waiter {
            Waiter::Identity(identity) if !self.replays(Old::NoIdentities) => Some(identity),
            _ => None,
        }
    }

    /// Why an address is not free: what has it, and why no pool hands it out. Empty if it is free.
    pub fn holds(&self, space: &str, address: IpAddr) -> impl Iterator<Item = Hold> {
        self.hold(space, address).into_iter().chain(self.withheld(space, address))
    }

    /// Why no pool hands out an address; `None` if one does.
    pub fn withheld(&self, space: &str, address: IpAddr) -> Option<Hold> {
        let keys = self.pools_of_address(space, address);
        // Where a parent has a subnet, that one decides.
        let has_subnet = self.subnet_over(space, address).is_some();
        let pools = keys.iter().filter_map(|key| self.pools.get(key));
        let mut pools = pools.filter(|it| !has_subnet || it.pool.spec.placement.per_node.is_none());
        let (index, number) = (self.family_index(space, Family::of(address)), number(address));
        let as_end = |pool: &PoolEntry| {
            self.is_inner_end(index?, pool.pool.spec.cidr, number)
                .then(|| Hold::network_end(number))
        };
        let by_pools = pools.try_fold(Hold::NoPool, |reason, pool| {
            let own = pool.withholds(number).or_else(|| as_end(pool))?;
            Some(std::cmp::min_by_key(reason, own, Hold::precedence))
        });
        by_pools.or_else(|| index?.handovers.closing(number, number).cloned().map(Hold::Handover))
    }
}

/// Why an address is not free.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Hold {
    /// A pod uses it, or keeps it for its guest. Of launcher pods that share it, this is the first by attachment.
    Owned(Arc<Allocation>),
    /// It was released, and cools down.
    Cooling(Arc<Cooling>),
    /// It was released by a pod that is expected to return.
    Waiting {
        /// Its cool-down, which is a long one.
        cooling: Arc<Cooling>,
        /// The pod, as `CLUSTER/NAMESPACE/NAME`.
        identity: String,
    },
    /// It is in a reservation, and has no conflict.
    Reserved(Arc<Reservation>),
    /// A recovery of an early release has reserved it, because a container uses it without owning it.
    Conflict(Arc<Reservation>),
    /// It is a gateway or next hop.
    Router,
    /// The pool excludes it.
    Excluded,
    /// It is the all-zeros address of the network, or of a narrower one that a pod uses.
    NetworkAddress,
    /// It is the all-ones address of the network, or of a narrower one that a pod uses.
    BroadcastAddress,
    /// It is before the pool's first address, or after its last.
    OutsideRange,
    /// It is in the network of no pool.
    NoPool,
    /// A handover leaves it to another plugin.
    Handover(Arc<Handover>),
    /// The limited pool of this name keeps it from the pod that asks.
    Limited(String),
}

impl Hold {
    /// The hold of a reservation on one of its addresses.
    pub(crate) fn reservation(reservation: &Arc<Reservation>, address: IpAddr) -> Hold {
        match reservation.spec.has_conflict_at(address) {
            true => Hold::Conflict(Arc::clone(reservation)),
            false => Hold::Reserved(Arc::clone(reservation)),
        }
    }

    /// The hold on the first or the last address of a network.
    pub(crate) fn network_end(number: u128) -> Hold {
        if number.is_multiple_of(2) { Hold::NetworkAddress } else { Hold::BroadcastAddress }
    }

    /// If overlapping pools have different reasons, that with the lowest number is shown.
    fn precedence(&self) -> u8 {
        match self {
            Hold::Excluded => 0,
            Hold::NetworkAddress => 1,
            Hold::BroadcastAddress => 2,
            Hold::OutsideRange => 3,
            _ => 4,
        }
    }
}

/// What holds the address, as the refusal of an ADD names it.
impl fmt::Display for Hold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Hold::Owned(owner) => owner.attachment.fmt(f),
            Hold::Cooling(cooling) => write!(f, "the cool-down after {}", cooling.attachment),
            Hold::Waiting { identity, .. } => write!(f, "the wait for {identity}"),
            Hold::Reserved(reservation) | Hold::Conflict(reservation) => {
                if let Some(responder) = &reservation.responder {
                    return write!(f, "device {}", responder.mac);
                }
                let spec = &reservation.spec;
                f.write_str(
                    format!("reservation {}-{} {}", spec.first, spec.last, spec.note).trim_end(),
                )
            }
            Hold::Router => f.write_str("a router"),
            Hold::NetworkAddress | Hold::BroadcastAddress => {
                f.write_str("pods, as a network or broadcast address")
            }
            Hold::Excluded | Hold::OutsideRange | Hold::NoPool => f.write_str("no pool"),
            Hold::Handover(handover) => write!(f, "the handover of {}", handover.spec.cidr),
            Hold::Limited(pool) => write!(f, "pool {pool}, which has limits"),
        }
    }
}

impl PoolEntry {
    /// Why the pool's settings keep back an address of its network.
    pub(crate) fn withholds(&self, number: u128) -> Option<Hold> {
        if (self.span.first..=self.span.last).contains(&number) {
            return self.exclude.last_of(number).map(|_| Hold::Excluded);
        }
        let net = Span::of_net(self.pool.spec.cidr);
        Some(match self.pool.spec.whole_prefix {
            false if number == net.first => Hold::NetworkAddress,
            false if number == net.last => Hold::BroadcastAddress,
            _ => Hold::OutsideRange,
        })
    }
}
