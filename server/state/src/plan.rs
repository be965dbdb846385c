//! Compares declared pools and reservations with the stored ones. Changes nothing.
//!
//! All checks are here, so a dry run refuses exactly what the command would, and carrying out a
//! plan cannot fail half-way.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::ops::Bound;
use std::sync::Arc;

use crate::apply::{blocks_conflict, check_reserved_range};
use crate::command::{Declaration, DeclaredPool, PoolSpec, ReservationSpec};
use crate::digest;
use crate::layout::{Layout, invalid};
use crate::number::{Family, Span, number};
use crate::outcome::Refusal;
use crate::pools::PoolEntry;
use crate::record::{Pool, Reservation};
use crate::state::State;
use crate::subnets::Division;
use crate::types::PoolKey;

/// Most objects that the text of a plan names.
const NAMED: usize = 10;

/// What a [`Declaration`] changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// Changes of pools.
    pub pools: Vec<Change<Pool, PoolSpec>>,
    /// Changes of reservations.
    pub reservations: Vec<Change<Reservation, ReservationSpec>>,
    /// Objects that are not pruned, each with the reason.
    pub kept: Vec<(String, &'static str)>,
    /// Number of declared objects that are stored as they are declared.
    pub unchanged: u64,
}

/// The change of a stored record `R` to the definition `S`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change<R, S> {
    /// The object is new.
    Create(S),
    /// The object gets another definition.
    Update(Arc<R>, S),
    /// The object is pruned.
    Delete(Arc<R>),
}

impl<R, S> Change<R, S> {
    /// The stored record.
    pub fn before(&self) -> Option<&R> {
        match self {
            Change::Create(_) => None,
            Change::Update(old, _) | Change::Delete(old) => Some(old),
        }
    }

    /// The new definition.
    pub fn after(&self) -> Option<&S> {
        match self {
            Change::Create(spec) | Change::Update(_, spec) => Some(spec),
            Change::Delete(_) => None,
        }
    }

    fn sign(&self) -> char {
        match self {
            Change::Create(_) => '+',
            Change::Update(..) => '~',
            Change::Delete(_) => '-',
        }
    }
}

impl Change<Pool, PoolSpec> {
    /// The pool that changes.
    pub fn key(&self) -> &PoolKey {
        match self {
            Change::Create(spec) => &spec.key,
            Change::Update(old, _) | Change::Delete(old) => &old.spec.key,
        }
    }
}

impl Plan {
    /// Fingerprint of the changes and of the records that they replace.
    pub fn id(&self) -> u64 {
        digest::of_plan(self)
    }

    /// Numbers of created, updated and deleted objects.
    pub fn counts(&self) -> [u64; 3] {
        let signs =
            self.pools.iter().map(Change::sign).chain(self.reservations.iter().map(Change::sign));
        ['+', '~', '-'].map(|wanted| signs.clone().map(|sign| u64::from(sign == wanted)).sum())
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [created, changed, deleted] = self.counts();
        write!(f, "{created} created, {changed} changed, {deleted} deleted")?;
        let pools =
            self.pools.iter().map(|change| format!("{}pool {}", change.sign(), change.key()));
        let reservations = self.reservations.iter().filter_map(|change| {
            let spec = change.after().or(change.before().map(|old| &old.spec))?;
            Some(format!("{}{spec}", change.sign()))
        });
        let mut all = pools.chain(reservations);
        for (position, text) in all.by_ref().take(NAMED).enumerate() {
            write!(f, "{} {text}", if position == 0 { ':' } else { ',' })?;
        }
        all.next().map_or(Ok(()), |_| f.write_str(", ..."))
    }
}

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
        for (key, spec) in &specs {
            let group = key.beside(&spec.placement.group);
            let parent = specs.get(&group).map_or_else(|| self.division_over(spec), Division::of);
            let spec = parent.map_or_else(|| spec.clone(), |parent| parent.complete(spec.clone()));
            let old = self.pools.get(key);
            if old.is_some_and(|old| {
                old.pool.spec == spec && (!old.is_undeclared_subnet() || old.is_unclaimed())
            }) {
                plan.unchanged += 1;
                continue;
            }
            self.check_network(&spec)?;
            self.check_settings(&spec).map_err(|why| of_object(&format!("pool {key}"), why))?;
            plan.pools.push(match old {
                Some(old) => Change::Update(Arc::clone(&old.pool), spec),
                None => Change::Create(spec),
            });
        }
        if declared.prune {
            let groups =
                specs.iter().map(|(key, spec)| key.beside(&spec.placement.group)).collect();
            self.plan_pruning(&wanted, &groups, plan);
        }
        let layout =
            Layout::after(self, plan.pools.iter().map(|change| (change.key(), change.after())));
        layout.check().map_err(|breach| of_object(&format!("pool {}", breach.0), breach.1))
    }

    /// `groups` are those that the `wanted` pools name.
    fn plan_pruning(
        &self,
        wanted: &BTreeMap<&PoolKey, &DeclaredPool>,
        groups: &BTreeSet<PoolKey>,
        plan: &mut Plan,
    ) {
        let others = || self.pools.ordered().iter().filter(|(key, _)| !wanted.contains_key(key));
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
                Some(old) if blocks_conflict(&old.spec) => {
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
        for old in stored.into_iter().filter(|old| !wanted.contains(&place(&old.spec))) {
            if !declared.prune {
                after.push(&old.spec);
            } else if let Some(reason) = self.keeps_reservation(&old.spec) {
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
            let Some(side) = self.side(&spec.space, Family::of(spec.first)) else { continue };
            let (first, last) = (number(spec.first), number(spec.last));
            let over = side.reservation_over(first).map(|one| number(one.spec.first));
            // Declared ones may overlap each other. No stored one is visited twice for that.
            let visited = found.last().map(|one| &one.spec).filter(|one| {
                one.space == spec.space && Family::of(one.first) == Family::of(spec.first)
            });
            let start = match visited.map(|one| number(one.first)) {
                Some(visited) if visited >= over.unwrap_or(first) => Bound::Excluded(visited),
                _ => Bound::Included(over.unwrap_or(first)),
            };
            let rest = side.reservations.range((start, Bound::Unbounded));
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
        let mut resting =
            self.side(&spec.key.space, net.family)?.cooling.range(net.first..=net.last);
        resting
            .any(|(_, rest)| self.waits_for(rest).is_some())
            .then_some("addresses wait for their pods")
    }

    /// Why a reservation is not pruned.
    fn keeps_reservation(&self, spec: &ReservationSpec) -> Option<&'static str> {
        if blocks_conflict(spec) {
            return Some("a recovery found it in use");
        }
        let side = self.side(&spec.space, Family::of(spec.first))?;
        (side.owned_in(number(spec.first), number(spec.last)) > 0)
            .then_some("it has addresses in use")
    }
}

/// What identifies a reservation.
fn place(spec: &ReservationSpec) -> (&str, IpAddr) {
    (&spec.space, spec.first)
}

fn of_object(object: &impl ToString, why: Refusal) -> Refusal {
    Refusal::Declared { object: object.to_string(), why: Box::new(why) }
}
