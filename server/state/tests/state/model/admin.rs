//! Pools and reservations.

use std::net::IpAddr;

use quorate_state::command::{PoolSpec, ReservationSpec};
use quorate_state::types::{Order, PoolKey, Revision};

use super::range::{Bounds, is_own};
use super::{Expected, Kind, Model, Pool, is_next_hop};

impl Model {
    pub(super) fn create_pool(
        &mut self,
        spec: &PoolSpec,
        revision: Revision,
    ) -> Result<Expected, Kind> {
        if let Some(pool) = self.pools.get(&spec.key) {
            return if pool.spec
                == (PoolSpec { disabled: spec.disabled || pool.spec.disabled, ..spec.clone() })
            {
                Ok(Expected::Pool(spec.key.clone()))
            } else {
                Err(Kind::PoolExists)
            };
        }
        self.check_pool(spec)?;
        let pool = Pool { spec: spec.clone(), updated: revision, cursor: None };
        self.pools.insert(spec.key.clone(), pool);
        Ok(Expected::Pool(spec.key.clone()))
    }

    pub(super) fn update_pool(
        &mut self,
        spec: &PoolSpec,
        if_revision: Option<Revision>,
        revision: Revision,
    ) -> Result<Expected, Kind> {
        let pool = self.pools.get(&spec.key).ok_or(Kind::PoolNotFound(spec.key.clone()))?;
        if spec.cidr != pool.spec.cidr {
            if self.version < 2 || !spec.cidr.contains(&pool.spec.cidr) {
                return Err(Kind::PoolImmutable);
            }
            let mut given = self.holdings.values().flat_map(|holding| &holding.given);
            if given.any(|given| {
                is_own(&spec.key.space, &given.pool.space, spec.cidr)
                    && self.pools[&given.pool].spec.cidr == spec.cidr
            }) {
                return Err(Kind::RangeInUse);
            }
        }
        if if_revision.is_some_and(|expected| expected != pool.updated) {
            return Err(Kind::RevisionMismatch);
        }
        self.check_pool(spec)?;
        let pool = self.pools.get_mut(&spec.key).expect("seen above");
        pool.spec = spec.clone();
        pool.updated = revision;
        if spec.order != Order::Sequential {
            pool.cursor = None;
        }
        Ok(Expected::Pool(spec.key.clone()))
    }

    fn check_pool(&self, spec: &PoolSpec) -> Result<(), Kind> {
        Bounds::of(spec).addresses()?;
        if let Some(gateway) = spec.gateway {
            let is_router_of_link = self.version >= 2
                && !spec.cidr.addr().is_ipv4()
                && gateway.to_string().starts_with("fe80:");
            if !spec.cidr.contains(&gateway) && !is_router_of_link {
                return Err(Kind::BadRange);
            }
            if !spec.allocate_gateway && self.owner(&spec.key.space, gateway).is_some() {
                return Err(Kind::GatewayInUse(gateway));
            }
        }
        // A next hop that the pool already had may be in use since before version 2.
        let was =
            |hop: IpAddr| self.pools.get(&spec.key).is_some_and(|old| is_next_hop(&old.spec, hop));
        let mut hops: Vec<IpAddr> =
            spec.routes.iter().filter_map(|route| route.gw.parse().ok()).collect();
        hops.sort_unstable();
        let held = hops.into_iter().find(|hop| {
            is_next_hop(spec, *hop) && !was(*hop) && self.owner(&spec.key.space, *hop).is_some()
        });
        match held.filter(|_| self.version >= 2) {
            Some(hop) => Err(Kind::GatewayInUse(hop)),
            None => Ok(()),
        }
    }

    pub(super) fn delete_pool(&mut self, key: &PoolKey) -> Result<Expected, Kind> {
        let pool = self.pools.get(key).ok_or(Kind::PoolNotFound(key.clone()))?;
        let offered = Bounds::of(&pool.spec).addresses()?;
        if self.version >= 3 && offered.iter().any(|one| self.owner(&key.space, *one).is_some()) {
            return Err(Kind::PoolInUse);
        }
        if self.holdings.values().any(|h| h.given.iter().any(|given| given.pool == *key)) {
            return Err(Kind::PoolInUse);
        }
        self.pools.remove(key);
        Ok(Expected::PoolDeleted)
    }

    pub(super) fn create_reservation(&mut self, spec: &ReservationSpec) -> Result<Expected, Kind> {
        if spec.first.is_ipv4() != spec.last.is_ipv4() || spec.first > spec.last {
            return Err(Kind::BadRange);
        }
        if self.reservations.contains(spec) {
            return Ok(Expected::Reservation(spec.first));
        }
        let overlaps = self.reservations.iter().any(|other| {
            other.space == spec.space && other.first <= spec.last && spec.first <= other.last
        });
        if overlaps {
            return Err(Kind::ReservationExists);
        }
        self.reservations.push(spec.clone());
        Ok(Expected::Reservation(spec.first))
    }

    pub(super) fn delete_reservation(
        &mut self,
        space: &str,
        first: IpAddr,
        last: IpAddr,
    ) -> Result<Expected, Kind> {
        let before = self.reservations.len();
        self.reservations.retain(|r| (r.space.as_str(), r.first, r.last) != (space, first, last));
        if self.reservations.len() == before {
            return Err(Kind::ReservationNotFound);
        }
        Ok(Expected::ReservationDeleted)
    }
}
