//! Pools and reservations.

use std::net::IpAddr;

use ipnet::IpNet;
use quorate_state::command::{DeclaredPool, PoolSpec, ReservationSpec};
use quorate_state::types::{Order, PoolKey, Revision};

use super::probe::is_of_probe;
use super::range::{Bounds, addresses_of, is_own};
use super::{Expected, Kind, Model, Pool, is_next_hop};

impl Model {
    pub(super) fn create_pool(
        &mut self,
        spec: &PoolSpec,
        revision: Revision,
    ) -> Result<Expected, Kind> {
        let mut spec = self.completed(spec);
        if let Some(pool) = self.pools.get(&spec.key) {
            spec.disabled |= pool.spec.disabled;
            if pool.spec != spec {
                return Err(Kind::PoolExists);
            }
            // To create a subnet that the cluster has made is to declare it.
            if !pool.is_made || self.parent(&spec).is_none() {
                return Ok(Expected::Pool(spec.key));
            }
        }
        self.set_pool(spec, false, revision)
    }

    pub(super) fn update_pool(
        &mut self,
        declared: &DeclaredPool,
        if_revision: Option<Revision>,
        revision: Revision,
    ) -> Result<Expected, Kind> {
        let mut spec = declared.spec.clone();
        let pool = self.pools.get(&spec.key).ok_or(Kind::PoolNotFound(spec.key.clone()))?;
        if declared.keeps_disabled {
            spec.disabled = pool.spec.disabled;
        }
        if declared.keeps_placement {
            spec.placement = pool.spec.placement.clone();
        }
        let selection =
            &if declared.keeps_selection { &pool.spec } else { &declared.spec }.placement;
        (spec.placement.node_selector, spec.placement.priority) =
            (selection.node_selector.clone(), selection.priority);
        spec.placement.former_name.clone_from(&selection.former_name);
        let selecting = if declared.keeps_namespace_selector { &pool.spec } else { &declared.spec };
        spec.placement.namespace_selector.clone_from(&selecting.placement.namespace_selector);
        let moves = declared.moved_from == Some(pool.spec.cidr) && spec.cidr != pool.spec.cidr;
        if spec.cidr != pool.spec.cidr && !moves {
            if !spec.cidr.contains(&pool.spec.cidr) {
                return Err(Kind::PoolImmutable);
            }
            self.check_own_spaces(&spec)?;
        }
        if if_revision.is_some_and(|expected| expected != pool.updated) {
            return Err(Kind::RevisionMismatch);
        }
        if moves {
            return self.move_pool(spec, revision);
        }
        let is_made = pool.is_made && pool.spec.placement == spec.placement;
        self.set_pool(self.completed(&spec), is_made, revision)
    }

    /// Refuses a new network that ranges use in a space of their own.
    pub(super) fn check_own_spaces(&self, spec: &PoolSpec) -> Result<(), Kind> {
        let mut given = self.holdings.values().flat_map(|holding| &holding.given);
        let is_in_use = given.any(|given| {
            is_own(&spec.key.space, &given.pool.space, spec.cidr)
                && self.pools[&given.pool].spec.cidr == spec.cidr
        });
        if is_in_use { Err(Kind::RangeInUse) } else { Ok(()) }
    }

    fn set_pool(
        &mut self,
        spec: PoolSpec,
        is_made: bool,
        updated: Revision,
    ) -> Result<Expected, Kind> {
        self.check_pool(&spec)?;
        self.check_layout(&spec)?;
        if let Some(old) = self.pools.get(&spec.key) {
            self.check_neighbours(old.spec.cidr, &spec)?;
            if old.spec.cidr != spec.cidr {
                self.remember(&spec.key);
            }
        }
        let cursor = self.pools.get(&spec.key).and_then(|old| old.cursor);
        let cursor = cursor.filter(|_| spec.order == Order::Sequential);
        self.pools.insert(spec.key.clone(), Pool { spec: spec.clone(), updated, cursor, is_made });
        self.adopt(&spec, updated);
        Ok(Expected::Pool(spec.key))
    }

    /// A pool that had this network gets no address of a pool that lay beside it.
    pub(super) fn check_neighbours(&self, old: IpNet, new: &PoolSpec) -> Result<(), Kind> {
        let own = self.offered(new);
        let loses = |other: &&PoolSpec| {
            let was_apart = !old.contains(&other.cidr) && !other.cidr.contains(&old);
            was_apart
                && self.parent(other).is_none()
                && self.offered(other).iter().any(|it| own.contains(it))
        };
        let mut others = self.specs(&new.key.space).into_iter().filter(|it| it.key != new.key);
        let applies = self.version >= 5 && old != new.cidr && new.placement.per_node.is_none();
        if applies && others.any(|it| loses(&it)) { Err(Kind::BadRange) } else { Ok(()) }
    }

    pub(super) fn check_pool(&self, spec: &PoolSpec) -> Result<(), Kind> {
        Bounds::of(spec).addresses()?;
        let old = self.pools.get(&spec.key).filter(|old| spec.cidr.contains(&old.spec.cidr));
        for out in spec.exclude.iter().filter(|_| self.version >= 5) {
            let excludes_any = addresses_of(spec.cidr).iter().any(|it| out.contains(it));
            if !excludes_any && old.is_none_or(|old| !old.spec.exclude.contains(out)) {
                return Err(Kind::BadRange);
            }
        }
        if let Some(gateway) = spec.gateway {
            let is_router_of_link =
                !spec.cidr.addr().is_ipv4() && gateway.to_string().starts_with("fe80:");
            if !spec.cidr.contains(&gateway) && !is_router_of_link {
                return Err(Kind::BadRange);
            }
            if !spec.allocate_gateway && self.owner(&spec.key.space, gateway).is_some() {
                return Err(Kind::GatewayInUse(gateway));
            }
        }
        // A next hop that the pool already had may be in use.
        let was =
            |hop: IpAddr| self.pools.get(&spec.key).is_some_and(|old| is_next_hop(&old.spec, hop));
        let mut hops: Vec<IpAddr> =
            spec.routes.iter().filter_map(|route| route.gw.parse().ok()).collect();
        hops.sort_unstable();
        let held = hops.into_iter().find(|hop| {
            is_next_hop(spec, *hop) && !was(*hop) && self.owner(&spec.key.space, *hop).is_some()
        });
        match held {
            Some(hop) => Err(Kind::GatewayInUse(hop)),
            None => Ok(()),
        }
    }

    pub(super) fn delete_pool(&mut self, key: &PoolKey) -> Result<Expected, Kind> {
        let pool = self.pools.get(key).ok_or(Kind::PoolNotFound(key.clone()))?;
        let offered = self.offered(&pool.spec);
        let is_of_range = self.version >= 5 && pool.is_made && self.parent(&pool.spec).is_none();
        if !is_of_range && offered.iter().any(|one| self.owner(&key.space, *one).is_some()) {
            return Err(Kind::PoolInUse);
        }
        let subnets = self.members(key).into_iter().map(|subnet| subnet.key.clone());
        let keys = Vec::from_iter(subnets.chain([key.clone()]));
        if self.holdings.values().any(|h| h.given.iter().any(|given| keys.contains(&given.pool))) {
            return Err(Kind::PoolInUse);
        }
        self.remember(key);
        self.pools.retain(|key, _| !keys.contains(key));
        Ok(Expected::PoolDeleted)
    }

    pub(super) fn create_reservation(&mut self, spec: &ReservationSpec) -> Result<Expected, Kind> {
        if spec.first.is_ipv4() != spec.last.is_ipv4() || spec.first > spec.last {
            return Err(Kind::BadRange);
        }
        if self.reservations.contains(spec) {
            return Ok(Expected::Reservation(spec.first));
        }
        self.reservations.retain(|it| {
            !(is_of_probe(it)
                && it.space == spec.space
                && (spec.first..=spec.last).contains(&it.first))
        });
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
