//! Creates, changes and deletes pools.

mod declare;
mod former;
mod labels;
mod layout;
mod moves;
mod plan;
mod reservation;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;

use crate::index::intervals::exclusions;
use crate::index::packed::Packed;
use crate::index::pools::PoolEntry;
use crate::index::space::{kept_out, next_hops};
use crate::index::state::State;
use crate::index::stored::Write;
use crate::model::command::{Declaration, DeclaredPool, PoolSpec};
use crate::model::number::{Family, Span};
use crate::model::outcome::{Done, Outcome, Refusal};
use crate::model::placement::Placement;
use crate::model::range::{Bounds, check_exclusions, usable_span};
use crate::model::record::{Allocation, Pool};
use crate::model::replay::Old;
use crate::model::types::{Order, PoolKey, Revision};
use crate::rules::allocate::choice::Choice;
use crate::rules::apply::Apply;
use crate::rules::pools::layout::{Layout, invalid};
use crate::rules::recovery::certainty::Certainty;

impl Apply<'_> {
    pub(crate) fn create_pool(&mut self, spec: &PoolSpec) -> Outcome {
        // A script that creates its pools at each run must not fail during a drain.
        let pool = DeclaredPool { keeps_disabled: !spec.disabled, ..spec.clone().into() };
        let spec = self.state.completed(&pool);
        match self.state.pools.get(&spec.key) {
            Some(there) if there.pool.spec != spec => Err(Refusal::PoolExists {
                there: there.pool.spec.cidr,
                asked: spec.cidr,
                pool: spec.key,
            }),
            Some(there) if !there.is_undeclared_subnet() => Ok(Done::Pool(Arc::clone(&there.pool))),
            _ => self.set_pool(spec, Some(false)),
        }
    }

    pub(crate) fn update_pool(
        &mut self,
        pool: &DeclaredPool,
        expected: Option<Revision>,
    ) -> Outcome {
        let spec = self.state.completed(pool);
        let Some(old) = self.state.pool(&spec.key) else {
            return Err(Refusal::PoolNotFound(spec.key.clone()));
        };
        let moves = self.state.moving(pool).is_some();
        if !moves {
            self.state.check_network(&spec)?;
        }
        let actual = old.updated;
        if let Some(expected) = expected.filter(|expected| *expected != actual) {
            let pool = spec.key.clone();
            return Err(Refusal::RevisionMismatch { pool, expected, actual });
        }
        if moves {
            self.declare(&Declaration { pools: vec![pool.clone()], ..Declaration::default() })?;
            return self
                .state
                .pool(&spec.key)
                .cloned()
                .map(Done::Pool)
                .ok_or(Refusal::PoolNotFound(spec.key));
        }
        // To choose the node of a subnet is to declare it. To disable it is not.
        let inline = (old.spec.placement != spec.placement).then_some(false);
        self.set_pool(spec, inline)
    }

    /// Checks an operator's definition, and stores it.
    fn set_pool(&mut self, spec: PoolSpec, inline: Option<bool>) -> Outcome {
        self.state.check_settings(&spec)?;
        let stand_ins = Vec::from_iter(self.state.stand_ins_for(&spec).cloned());
        let changes =
            stand_ins.iter().map(|old| (&old.spec.key, None)).chain([(&spec.key, Some(&spec))]);
        Layout::after(self.state, changes).check().map_err(|breach| breach.1)?;
        let pool = self.store_pool(spec, inline);
        for old in &stand_ins {
            self.remove_pool(&old.spec.key);
            self.rehouse(old);
        }
        self.update_cool_downs(&pool.spec);
        self.settle_subnets(&pool.spec, false);
        Ok(Done::Pool(pool))
    }

    pub(crate) fn delete_pool(&mut self, key: &PoolKey) -> Outcome {
        let Some(old) = self.state.pool(key).cloned() else {
            return Err(Refusal::PoolNotFound(key.clone()));
        };
        let allocated = self.state.in_use(key);
        if allocated > 0 {
            return Err(Refusal::PoolInUse { pool: key.clone(), allocated });
        }
        let subnets: Vec<_> = self.state.members(key, None).cloned().collect();
        subnets.iter().for_each(|subnet| self.remove_pool(&subnet.spec.key));
        self.remember_pool(key);
        self.remove_pool(key);
        self.update_cool_downs(&old.spec);
        self.forget_vacated(&key.space, Span::of_net(old.spec.cidr));
        Ok(Done::PoolDeleted)
    }

    pub(crate) fn remove_pool(&mut self, key: &PoolKey) {
        if self.state.cursors.contains_key(key) {
            self.write(Write::Cursor(key.clone(), None));
        }
        self.write(Write::Pool(key.clone(), None));
    }

    /// The pool of a choice. That of an inline range, and the subnet of a node, are created on first
    /// use.
    pub(crate) fn pool_of(&mut self, choice: &Choice) -> Arc<Pool> {
        if let Some(subnet) = &choice.new_subnet {
            return self.put_pool(subnet.spec.clone(), Some(true));
        }
        if let Some(pool) = self.state.pool(&choice.pool) {
            return Arc::clone(pool);
        }
        let whole_prefix = choice.inline.as_ref().is_some_and(|inline| inline.whole_prefix);
        let spec = PoolSpec { whole_prefix, ..PoolSpec::of(choice.pool.clone(), choice.cidr) };
        self.put_pool(spec, Some(true))
    }

    pub(crate) fn put_pool(&mut self, spec: PoolSpec, inline: Option<bool>) -> Arc<Pool> {
        let pool = self.store_pool(spec, inline);
        self.update_cool_downs(&pool.spec);
        pool
    }

    /// Writes a new or changed pool. Without `inline`, it stays what it was.
    pub(crate) fn store_pool(&mut self, spec: PoolSpec, inline: Option<bool>) -> Arc<Pool> {
        let (key, updated) = (spec.key.clone(), self.at.revision);
        if spec.order != Order::Sequential && self.state.cursors.contains_key(&key) {
            self.write(Write::Cursor(key.clone(), None));
        }
        let keeps_old_order = self.settle_order(&key, &spec.placement);
        let old = self.state.pool(&key).cloned();
        let same_network = old.as_ref().filter(|old| old.spec.cidr == spec.cidr);
        let has_same_bounds = |old: &&Arc<Pool>| {
            let PoolSpec { first, last, exclude, .. } = &old.spec;
            (*first, *last, exclude) == (spec.first, spec.last, &spec.exclude)
        };
        // Another plugin may have assigned the addresses that are new in the pool. Pods that wait for a check go on waiting.
        let first_add = match same_network.filter(has_same_bounds) {
            Some(old) => old.first_add,
            None => self.state.unchecked_pool(&key).and(Some(updated)),
        };
        if same_network.is_none() {
            self.remember_pool(&key);
            self.note_widened();
        }
        let mut pool = match old {
            Some(old) => Pool { spec, updated, stands_for: None, first_add, ..Pool::clone(&old) },
            None => Pool { created: updated, updated, ..Pool::of(spec) },
        };
        (pool.inline, pool.keeps_old_order) = (inline.unwrap_or(pool.inline), keeps_old_order);
        if !self.state.replays(Old::NoPoolChangeRecord) {
            (pool.changed_wall_ms, pool.changed_by) = (self.at.wall_ms, self.actor.to_owned());
        }
        let pool = Arc::new(pool);
        self.write(Write::Pool(key, Some(Arc::clone(&pool))));
        pool
    }
}

impl State {
    /// Number of addresses in use that keep a pool from being deleted: those that it gave, or those
    /// that it hands out if these are more. After a recovery, another pool may stand as their giver.
    /// A parent counts those of its subnets too.
    ///
    /// The pool of a range counts only what it gave. After the range was widened, it would otherwise stay for ever.
    pub(crate) fn in_use(&self, key: &PoolKey) -> u64 {
        let is_of_range = |it: &PoolEntry| it.pool.inline && !it.is_subnet && self.has_version_5();
        let entry = self
            .pools
            .get(key)
            .filter(|it| !self.replays(Old::CountsOnlyGiven) && !is_of_range(it));
        let covered =
            entry.map_or(0, |entry| self.taken_in(&key.space, entry.span, &entry.exclude).0);
        let of_subnets = self.members(key, None).map(|it| self.allocations.given(&it.spec.key));
        covered.max(self.allocations.given(key) + of_subnets.sum::<u64>())
    }

    /// A definition with the stored settings that it does not set.
    pub(crate) fn with_kept(&self, pool: &DeclaredPool) -> PoolSpec {
        let mut spec = pool.spec.clone();
        if let Some(old) = self.pool(&spec.key) {
            spec.disabled = if pool.keeps_disabled { old.spec.disabled } else { spec.disabled };
            let (new, old) = (&pool.spec.placement, &old.spec.placement);
            let selection = if pool.keeps_selection { old } else { new };
            spec.placement = Placement {
                node_selector: selection.node_selector.clone(),
                namespace_selector: if pool.keeps_namespace_selector { old } else { new }
                    .namespace_selector
                    .clone(),
                priority: selection.priority,
                former_name: selection.former_name.clone(),
                ..if pool.keeps_placement { old } else { new }.clone()
            };
        }
        spec
    }

    /// The same, and for a subnet with what it takes from its parent.
    fn completed(&self, pool: &DeclaredPool) -> PoolSpec {
        let spec = self.with_kept(pool);
        match self.division_over(&spec) {
            Some(parent) => parent.complete(spec),
            None => spec,
        }
    }

    /// Number of addresses in use that a pool hands out `before` a change, and not `after` it.
    pub fn left_outside(&self, before: &PoolSpec, after: &PoolSpec) -> u64 {
        let span = |spec: &PoolSpec| usable_span(spec.cidr, Bounds::from(spec)).ok();
        let Some((old, new)) = span(before).zip(span(after)) else { return 0 };
        let owned = |span: Span, exclude: &[IpNet]| {
            self.taken_in(&before.key.space, span, &exclusions(span.family, exclude)).0
        };
        let either = [&before.exclude[..], &after.exclude[..]].concat();
        let inside = old.intersection(new.first, new.last).map_or(0, |both| owned(both, &either));
        owned(old, &before.exclude).saturating_sub(inside)
    }

    /// Refuses another network for a stored pool, unless it widens the pool.
    pub(crate) fn check_network(&self, spec: &PoolSpec) -> Result<(), Refusal> {
        let PoolSpec { key, cidr, .. } = spec;
        let old = self.pool(key).map(|old| old.spec.cidr);
        let Some(old) = old.filter(|old| old != cidr) else { return Ok(()) };
        let problem = if key.name == old.to_string() {
            "the pool is named after its network. Create another pool instead".to_owned()
        } else if old.contains(cidr) {
            narrower_than(old)
        } else if !cidr.contains(&old) {
            format!(
                "it does not contain {old}. To move the pool, run `quoratectl pool move`, or add `movedFrom: {old}` to \
                 its file or object"
            )
        } else if self.replays(Old::NoWidening) {
            "pools could not be widened yet".to_owned()
        } else {
            return self.check_own_spaces(&key.space, *cidr);
        };
        Err(Refusal::PoolImmutable { pool: key.clone(), asked: *cidr, problem })
    }

    /// Refuses an invalid definition, and one whose gateways are in use.
    pub(crate) fn check_settings(&self, spec: &PoolSpec) -> Result<(), Refusal> {
        let PoolSpec { key, cidr, exclude, gateway, .. } = spec;
        let pool = &Pool::of(spec.clone());
        let is_tiny = cidr.prefix_len() + 1 >= cidr.max_prefix_len();
        if is_tiny && !spec.whole_prefix && !spec.placement.nodes.is_empty() {
            let problem = "is too small for a pool: set its group to a parent if it is a subnet, or else set wholePrefix";
            return Err(invalid("cidr", cidr, problem));
        }
        usable_span(*cidr, Bounds::from(spec))?;
        check_exclusions(*cidr, exclude)?;
        self.check_exclusions_apply(spec)?;
        if let Some(gateway) = gateway {
            self.check_gateway(*cidr, *gateway)?;
        }
        let is_kept = !self.replays(Old::AssignsNextHops);
        let hops = if is_kept { next_hops(pool) } else { BTreeSet::new() };
        // A next hop that the pool already had may be in use by a pod of an early release. Its owner
        // keeps it, and other settings of the pool can still be changed.
        let before = self.pool(key).map(|old| next_hops(old)).unwrap_or_default();
        let new_hops = hops.difference(&before).copied();
        // Likewise, a report may have recorded a pod at the gateway.
        let old_gateway = self.pool(key).and_then(|old| kept_out(old));
        let new_gateway = kept_out(pool)
            .filter(|it| Some(*it) != old_gateway || self.replays(Old::ReportsOnlyInRecovery));
        for address in new_gateway.into_iter().chain(new_hops) {
            if let Some(owner) = self.owner_against_router(&key.space, address) {
                let holder = owner.attachment.to_string();
                return Err(Refusal::GatewayInUse { address, holder });
            }
        }
        Ok(())
    }

    /// Refuses a new exclusion outside the pool. It is most likely mistyped, and the addresses that were meant would be assigned.
    /// Stored ones may stay, also those that a recovery declares again.
    fn check_exclusions_apply(&self, spec: &PoolSpec) -> Result<(), Refusal> {
        if !self.has_version_5() || self.cluster.recovering.is_some() {
            return Ok(());
        }
        let cidr = spec.cidr;
        let stored = self.pool(&spec.key).filter(|old| cidr.contains(&old.spec.cidr));
        let is_stray = |out: &&IpNet| {
            !cidr.contains(*out)
                && !out.contains(&cidr)
                && stored.is_none_or(|old| !old.spec.exclude.contains(out))
        };
        let Some(stray) = spec.exclude.iter().find(is_stray) else { return Ok(()) };
        Err(invalid("exclude", stray, &format!("is outside {cidr}: correct it, or leave it out")))
    }

    /// The owner that keeps an address from becoming a router's. A pod that only the backup has does not
    /// during a recovery, unless it is imported: that may run without a ledger record.
    pub(crate) fn owner_against_router(
        &self,
        space: &str,
        address: IpAddr,
    ) -> Option<Arc<Allocation>> {
        self.owners_of(space, address).map(Packed::unpack).find(|owner| {
            self.replays(Old::ReportsOnlyInRecovery)
                || self.certainty(owner) > Certainty::Awaited
                || owner.is_foreign()
        })
    }

    /// A gateway must be inside its pool's network. That of an IPv6 pool may also be link-local.
    pub(crate) fn check_gateway(&self, cidr: IpNet, gateway: IpAddr) -> Result<(), Refusal> {
        let net = Span::of_net(cidr);
        let is_link_local = matches!(gateway, IpAddr::V6(v6) if v6.is_unicast_link_local());
        let may_be_link_local = net.family == Family::V6;
        let problem = match (net.contains(gateway), is_link_local && may_be_link_local) {
            (true, _) => return Ok(()),
            (false, true) if !self.replays(Old::NoLinkLocalGateways) => return Ok(()),
            (false, _) if may_be_link_local => {
                format!("is outside {cidr}: use a gateway inside it, a link-local one, or none")
            }
            (false, _) => format!("is outside {cidr}: use a gateway inside it, or none"),
        };
        Err(Refusal::BadRange { field: "gateway", value: gateway.to_string(), problem })
    }
}

/// Why a pool cannot get a part of its network. A file may lag behind a widening by hand.
fn narrower_than(present: IpNet) -> String {
    format!(
        "it has {present}, and cannot be narrowed. Keep that cidr, also in its file or object. To use fewer addresses, \
         set the first and last one"
    )
}
