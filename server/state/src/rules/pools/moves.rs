//! A pool moves to another network, and keeps its name (docs/develop/semantics.md#moves).
//!
//! The old network stays as a disabled pool, the *remainder*, with all its addresses and subnets.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_proto::limits::MAX_NAME_BYTES;

use crate::index::state::State;
use crate::index::stored::Write;
use crate::model::command::{DeclaredPool, PoolSpec};
use crate::model::outcome::Refusal;
use crate::model::placement::Placement;
use crate::model::plan::Change;
use crate::model::record::Pool;
use crate::model::types::PoolKey;
use crate::rules::apply::Apply;
use crate::rules::pools::layout::invalid;
use crate::rules::pools::narrower_than;

/// Room in the name of a remainder for `-old` and a number.
const SUFFIX_BYTES: usize = 16;

impl State {
    /// The stored pool that a definition moves.
    pub(super) fn moving(&self, pool: &DeclaredPool) -> Option<&Arc<Pool>> {
        let from = pool.moved_from.filter(|from| *from != pool.spec.cidr)?;
        self.pool(&pool.spec.key).filter(|old| old.spec.cidr == from)
    }

    /// The remainder of a pool that moves to the definition `new`. `named` are the pools and groups of the declaration.
    pub(super) fn plan_remainder(
        &self,
        old: &PoolSpec,
        new: &PoolSpec,
        named: &BTreeSet<PoolKey>,
    ) -> Result<Change<Pool, PoolSpec>, Refusal> {
        self.check_move(old, new)?;
        let earlier =
            self.moved_from(&old.key).map(|it| &it.pool).find(|it| it.spec.cidr == new.cidr);
        let left_behind = self.members(&old.key, None).chain(earlier);
        if let Some(key) = left_behind.map(|it| &it.spec.key).find(|key| named.contains(key)) {
            let problem = format!(
                "gets the old network of pool {} or lies in it: do not declare it",
                old.key.name
            );
            return Err(invalid("pool", key, &problem));
        }
        let remainder = |key| {
            let placement =
                Placement { former_name: old.key.name.clone(), ..old.placement.clone() };
            PoolSpec { key, disabled: true, placement, ..old.clone() }
        };
        // A pool that moves back changes places with its remainder.
        if let Some(earlier) = earlier {
            return Ok(Change::Update(Arc::clone(earlier), remainder(earlier.spec.key.clone())));
        }
        let stem = &old.key.name[..old.key.name.floor_char_boundary(MAX_NAME_BYTES - SUFFIX_BYTES)];
        let (mut key, mut number) = (old.key.beside(&format!("{stem}-old")), 1);
        while self.pools.contains_key(&key) || self.is_group(&key) || named.contains(&key) {
            number += 1;
            key.name = format!("{stem}-old-{number}");
        }
        Ok(Change::Create(remainder(key)))
    }

    fn check_move(&self, old: &PoolSpec, new: &PoolSpec) -> Result<(), Refusal> {
        let (from, to) = (old.cidr, new.cidr);
        let problem = if old.key.name == from.to_string() {
            "the pool is named after its network. Create another pool instead".to_owned()
        } else if !old.placement.former_name.is_empty() && self.has_version_5() {
            let name = &old.placement.former_name;
            format!(
                "it holds the old network of pool {name} until its pods have ended. Move pool {name} instead"
            )
        } else if from.contains(&to) {
            narrower_than(from)
        } else if to.contains(&from) {
            format!("it contains {from}, so this is not a move. Widen the pool")
        } else if from.addr().is_ipv4() != to.addr().is_ipv4() {
            format!("{from} is of the other IP version. Create another pool instead")
        } else {
            return self.check_own_spaces(&new.key.space, to);
        };
        Err(Refusal::PoolImmutable { pool: old.key.clone(), asked: to, problem })
    }

    /// The subnets of a pool and of its remainder, each with the other one as its parent.
    pub(super) fn exchanged_subnets(&self, pool: &PoolKey, remainder: &PoolKey) -> Vec<Pool> {
        let mut all = Vec::new();
        for (from, to) in [(pool, remainder), (remainder, pool)] {
            for mut subnet in self.members(from, None).map(|it| Pool::clone(it)) {
                subnet.spec.placement.group.clone_from(&to.name);
                all.push(subnet);
            }
        }
        all
    }
}

impl Apply<'_> {
    /// Exchanges the names of a pool and its remainder, which need not exist. Their subnets and addresses go with them.
    pub(super) fn exchange(&mut self, pool: &PoolKey, remainder: &PoolKey) {
        let subnets = self.state.exchanged_subnets(pool, remainder);
        subnets.iter().for_each(|it| self.write(Write::Pool(it.spec.key.clone(), None)));
        let mut renamed = Vec::new();
        for (from, to) in [(pool, remainder), (remainder, pool)] {
            let Some(old) = self.state.pool(from).cloned() else { continue };
            self.rename_giver(&old.spec, to);
            self.remove_pool(from);
            let spec = PoolSpec { key: to.clone(), ..old.spec.clone() };
            renamed.push(Pool { spec, ..Pool::clone(&old) });
        }
        for new in renamed.into_iter().chain(subnets) {
            self.write(Write::Pool(new.spec.key.clone(), Some(Arc::new(new))));
        }
    }

    /// Makes `to` the pool of the addresses that a pool has assigned.
    fn rename_giver(&mut self, from: &PoolSpec, to: &PoolKey) {
        for mut owner in self.state.given_by(from) {
            let given = owner
                .addresses
                .iter_mut()
                .filter(|it| it.pool == from.key && from.cidr.contains(&it.address.addr()));
            given.for_each(|it| it.pool.clone_from(to));
            self.store(&owner);
        }
    }
}
