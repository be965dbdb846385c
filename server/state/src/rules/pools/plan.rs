//! Compares declared pools and reservations with the stored ones. Changes nothing.
//!
//! All checks are here, so a dry run refuses exactly what the command would, and carrying out a
//! plan cannot fail half-way.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::Bound;
use std::sync::Arc;

use crate::index::division::Division;
use crate::index::pools::PoolEntry;
use crate::index::state::State;
use crate::model::command::{Declaration, DeclaredPool, PoolSpec, ReservationSpec};
use crate::model::number::{Family, Span, number};
use crate::model::outcome::Refusal;
use crate::model::plan::{Change, Plan};
use crate::model::record::Reservation;
use crate::model::types::PoolKey;
use crate::rules::pools::layout::{Layout, invalid};
use crate::rules::pools::reservation::check_reserved_range;

impl State {
    /// What a declaration would change now.
    ///
    /// # Errors
    /// Why the declaration would be refused.
    pub fn plan(&self, declared: &Declaration) -> Result<Plan, Refusal> {
        // Objects may have addresses that the cluster does not know yet.
        if declared.prune && self.cluster.recovering.is_some() {
            return Err(of_object(&"nothing can be pruned now", Refusal::Recovering));
        }
        let mut plan = Plan::default();
        self.plan_pools(declared, &mut plan)?;
        self.plan_reservations(declared, &mut plan)?;
        if declared.if_diff.is_some_and(|id| id != plan.id()) {
            return Err(Refusal::DiffChanged);
        }
        Ok(plan)
    }

    fn plan_pools(&self, declared: &Declaration, plan: &mut Plan) -> Result<(), Refusal> {
        let mut wanted = BTreeMap::new();
        for pool in &declared.pools {
            if wanted.insert(&pool.spec.key, pool).is_some() {
                return Err(invalid(
                    "pool",
                    &pool.spec.key,
                    "is declared twice: remove one of them",
                ));
            }
        }
        let specs: BTreeMap<_, _> =
            wanted.iter().map(|(key, pool)| (*key, self.with_kept(pool))).collect();
        let groups =
            BTreeSet::from_iter(specs.iter().map(|(key, spec)| key.beside(&spec.placement.group)));
        let mut named = BTreeSet::from_iter(groups.iter().chain(specs.keys().copied()).cloned());
        for ((key, spec), pool) in specs.iter().zip(wanted.values()) {
            let group = key.beside(&spec.placement.group);
            let parent = specs.get(&group).map_or_else(|| self.division_over(spec), Division::of);
            let spec = parent.map_or_else(|| spec.clone(), |parent| parent.complete(spec.clone()));
            let old = self.pools.get(key);
            if old.is_some_and(|old| {
                old.pool.spec == spec && (!old.is_undeclared_subnet() || old.is_unassigned())
            }) {
                plan.unchanged += 1;
                continue;
            }
            if let Some(old) = self.moving(pool) {
                let remainder = self.plan_remainder(&old.spec, &spec, &named)?;
                named.insert(remainder.key().clone());
                plan.moves.push((spec.key.clone(), remainder.key().clone()));
                plan.pools.push(remainder);
            } else if old.is_some_and(|old| {
                self.may_be_replaced(&old.pool) && key.name != old.pool.spec.cidr.to_string()
            }) {
                self.check_own_spaces(&key.space, spec.cidr)?;
            } else {
                self.check_network(&spec)?;
            }
            self.check_settings(&spec).map_err(|why| of_object(&format!("pool {key}"), why))?;
            plan.pools.push(match old {
                Some(old) => Change::Update(Arc::clone(&old.pool), spec),
                None => Change::Create(spec),
            });
        }
        let moved = Vec::from_iter(
            plan.moves.iter().flat_map(|(pool, rest)| self.exchanged_subnets(pool, rest)),
        );
        let remainders = plan.moves.iter().map(|(_, remainder)| remainder);
        let staying = BTreeSet::from_iter(moved.iter().map(|it| &it.spec.key).chain(remainders));
        let replaced = self.in_the_way(plan.pools.iter().filter_map(Change::after), |key| {
            wanted.contains_key(key) || staying.contains(key)
        });
        plan.pools.splice(..0, replaced.into_iter().map(Change::Delete));
        if declared.prune {
            self.plan_pruning(&wanted, &groups, plan);
        }
        let moved = moved.iter().map(|it| (&it.spec.key, Some(&it.spec)));
        let changes = moved.chain(plan.pools.iter().map(|change| (change.key(), change.after())));
        let layout = Layout::after(self, changes).with_moves(&plan.moves);
        layout.check().map_err(|breach| of_object(&format!("pool {}", breach.0), breach.1))
    }

    /// `groups` are those that the `wanted` pools name.
    fn plan_pruning(
        &self,
        wanted: &BTreeMap<&PoolKey, &DeclaredPool>,
        groups: &BTreeSet<PoolKey>,
        plan: &mut Plan,
    ) {
        let planned = BTreeSet::from_iter(plan.pools.iter().map(|change| change.key().clone()));
        let others = || {
            self.pools
                .ordered()
                .iter()
                .filter(|(key, _)| !wanted.contains_key(key) && !planned.contains(key))
        };
        let (mut deleted, mut spared) = (BTreeSet::new(), BTreeSet::new());
        let subnets_last =
            others().filter(|(_, it)| !it.is_subnet).chain(others().filter(|(_, it)| it.is_subnet));
        for (key, PoolEntry { pool: old, is_subnet, .. }) in subnets_last {
            let parent = key.beside(&old.spec.placement.group);
            let reason = match is_subnet {
                true if deleted.contains(&parent) => None,
                true if old.inline => continue,
                // `pool list` leaves subnets out, and so does a file that was saved from it.
                true if !groups.contains(&parent) => {
                    spared.insert(parent);
                    continue;
                }
                false if old.spec.placement.per_node.is_some() && groups.contains(key) => {
                    Some("subnets of it are declared")
                }
                _ => self.keeps_pool(&old.spec),
            };
            match reason {
                Some(reason) => plan.kept.push((format!("pool {key}"), reason)),
                None => {
                    deleted.insert(key);
                    plan.pools.push(Change::Delete(Arc::clone(old)));
                }
            }
        }
        let of_parent = |parent| {
            (format!("each declared subnet of pool {parent}"), "the file has none of them")
        };
        plan.kept.extend(spared.into_iter().map(of_parent));
    }

    fn plan_reservations(&self, declared: &Declaration, plan: &mut Plan) -> Result<(), Refusal> {
        let mut after: Vec<&ReservationSpec> = declared.reservations.iter().collect();
        after.sort_by_key(|spec| place(spec));
        for &spec in &after {
            check_reserved_range(spec).map_err(|why| of_object(spec, why))?;
            let old = self.reservation_of(&spec.space, spec.first);
            match old.filter(|old| old.spec.first == spec.first) {
                None => plan.reservations.push(Change::Create(spec.clone())),
                Some(old) if old.spec == *spec => plan.unchanged += 1,
                Some(old) if old.spec.has_conflict() => {
                    let problem = "keeps back an address that a recovery found in use twice: follow its note in \
                                   `quoratectl reservation list` first";
                    return Err(invalid("reservation", &spec.first, problem));
                }
                Some(old) => plan.reservations.push(Change::Update(Arc::clone(old), spec.clone())),
            }
        }
        let wanted: BTreeSet<_> = declared.reservations.iter().map(place).collect();
        let stored = match declared.prune {
            true => self.reservations(None).collect(),
            false => self.reservations_touching(&after),
        };
        let sorted = after.clone();
        for old in stored.into_iter().filter(|old| !wanted.contains(&place(&old.spec))) {
            if old.responder.is_some() && is_covered(&old.spec, &sorted) {
                plan.reservations.push(Change::Delete(Arc::clone(old)));
            } else if !declared.prune {
                after.push(&old.spec);
            } else if let Some(reason) = self.keeps_reservation(old) {
                plan.kept.push((old.spec.to_string(), reason));
                after.push(&old.spec);
            } else {
                plan.reservations.push(Change::Delete(Arc::clone(old)));
            }
        }
        after.sort_by_key(|spec| place(spec));
        let mut neighbours = after.iter().zip(after.iter().skip(1));
        match neighbours.find(|(one, next)| one.space == next.space && next.first <= one.last) {
            None => Ok(()),
            Some((one, next)) => {
                let (own, other) =
                    if wanted.contains(&place(next)) { (next, one) } else { (one, next) };
                if wanted.contains(&place(other)) {
                    let problem =
                        format!("overlaps {other}, which is declared too: remove one of them");
                    return Err(invalid("reservation", &own.first, &problem));
                }
                Err(of_object(
                    own,
                    Refusal::ReservationExists { first: other.first, last: other.last },
                ))
            }
        }
    }

    /// The stored reservations that overlap any of these, which are in order. A controller declares
    /// thousands one by one, so the cost must not depend on the others.
    fn reservations_touching(&self, sorted: &[&ReservationSpec]) -> Vec<&Arc<Reservation>> {
        let mut found: Vec<&Arc<Reservation>> = Vec::new();
        for spec in sorted {
            let Some(index) = self.family_index(&spec.space, Family::of(spec.first)) else {
                continue;
            };
            let (first, last) = (number(spec.first), number(spec.last));
            let over = index.reservation_over(first).map(|one| number(one.spec.first));
            // Declared ones may overlap each other. No stored one is visited twice for that.
            let visited = found.last().map(|one| &one.spec).filter(|one| {
                one.space == spec.space && Family::of(one.first) == Family::of(spec.first)
            });
            let start = match visited.map(|one| number(one.first)) {
                Some(visited) if visited >= over.unwrap_or(first) => Bound::Excluded(visited),
                _ => Bound::Included(over.unwrap_or(first)),
            };
            let rest = index.reservations.range((start, Bound::Unbounded));
            found.extend(rest.take_while(|(at, _)| **at <= last).map(|(_, one)| one));
        }
        found
    }

    /// Why a pool is not pruned.
    fn keeps_pool(&self, spec: &PoolSpec) -> Option<&'static str> {
        if self.in_use(&spec.key) > 0 {
            return Some("it has addresses in use");
        }
        let net = Span::of_net(spec.cidr);
        let mut cooling =
            self.family_index(&spec.key.space, net.family)?.cooling.range(net.first..=net.last);
        cooling
            .any(|(_, cooling)| self.waits_for(cooling).is_some())
            .then_some("addresses wait for their pods")
    }

    /// Why a reservation is not pruned.
    fn keeps_reservation(
        &self,
        Reservation { spec, kept_for, responder, .. }: &Reservation,
    ) -> Option<&'static str> {
        if responder.is_some() {
            return Some("a device has answered a probe for it");
        }
        if spec.has_conflict() || kept_for.is_some() {
            return Some("a recovery found it in use");
        }
        let index = self.family_index(&spec.space, Family::of(spec.first))?;
        (index.owned_in(number(spec.first), number(spec.last)) > 0)
            .then_some("it has addresses in use")
    }
}

/// What identifies a reservation.
fn place(spec: &ReservationSpec) -> (&str, IpAddr) {
    (&spec.space, spec.first)
}

/// Whether the reservation of a single address lies in one of these, which are in order.
fn is_covered(single: &ReservationSpec, sorted: &[&ReservationSpec]) -> bool {
    let before = sorted.partition_point(|spec| place(spec) <= place(single)).checked_sub(1);
    let before = before.and_then(|at| sorted.get(at));
    before.is_some_and(|spec| spec.space == single.space && single.first <= spec.last)
}

fn of_object(object: &impl ToString, why: Refusal) -> Refusal {
    Refusal::Declared { object: object.to_string(), why: Box::new(why) }
}
