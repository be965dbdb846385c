//! Whether an ADD would get addresses. Changes nothing; STATUS asks for it.

use std::sync::Arc;

use crate::index::state::State;
use crate::model::command::{Allocate, PoolChoice, Slot};
use crate::model::record::Pool;
use crate::model::types::{ClusterTime, NodeKey, PoolKey};
use crate::rules::allocate::choice::{Choice, asked};
use crate::rules::allocate::fit::usable;
use crate::rules::allocate::overlap_mode;
use crate::rules::allocate::pick::Search;

/// A slot from which an ADD would get no address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Full {
    /// Position of the slot in the request, from 0.
    pub slot: usize,
    /// The pools of the slot. If an ADD would be refused before it looks for an address, only the
    /// pools that are the reason: they do not exist, are invalid, do not fit, or their range is in use under
    /// the other `enable_overlapping_ranges`.
    pub pools: Vec<PoolKey>,
    /// Addresses in use, over these pools.
    pub allocated: u64,
    /// Addresses that these pools may hand out.
    pub capacity: u64,
}

impl State {
    /// The slots that would get no address at the time `now`, or at the time of the last command if
    /// that is later.
    ///
    /// The slots count as one request of a pod without reservations. Example: if two slots use a
    /// pool with one free address, the second slot is full. A slot is never full if that depends on
    /// the pod's namespace, or on a `node` that is not given.
    pub fn full(
        &self,
        node: Option<&NodeKey>,
        space: &str,
        slots: &[Slot],
        now: ClusterTime,
    ) -> Vec<Full> {
        let mut request = Allocate { space: space.to_owned(), ..Allocate::default() };
        request.attachment.node = node.cloned().unwrap_or_default();
        let now = self.clock().max(now);
        let named: Vec<_> =
            slots.iter().map(|slot| self.resolve_slot(&request, slot, now)).collect();
        let both: Vec<Vec<Choice>> = named.iter().flatten().cloned().collect();
        let checked = |choices: Result<_, _>| self.without_conflicts(space, choices?, &both);
        let resolved: Vec<_> = named.into_iter().map(checked).collect();
        let known: Vec<Vec<Choice>> = resolved.iter().flatten().cloned().collect();
        let mut search = Search::new(self, &request, &known, now);
        let mut full = Vec::new();
        for (slot, choices) in resolved.iter().enumerate() {
            match choices {
                Ok(choices) => {
                    if search.pick_free(choices).is_some() {
                        continue;
                    }
                    let (pools, counters) = search.holdings(choices);
                    let pools = pools.into_iter().cloned().collect();
                    let (allocated, capacity) = (counters.allocated, counters.capacity);
                    full.push(Full { slot, pools, allocated, capacity });
                }
                Err(pools) => {
                    full.push(Full { slot, pools: pools.clone(), allocated: 0, capacity: 0 });
                }
            }
        }
        let is_unsure = |slot: &Slot| {
            slot.choices
                .iter()
                .any(|it| self.is_unsure_of(request.space_of(slot), it, node.is_some()))
        };
        full.retain(|full| !slots.get(full.slot).is_some_and(is_unsure));
        full
    }

    /// Whether it depends on the namespace, or on an unknown node, which addresses a choice has.
    fn is_unsure_of(&self, space: &str, choice: &PoolChoice, knows_node: bool) -> bool {
        let depends = |pool: &Arc<Pool>| {
            let outer = self.parent_of(&pool.spec).unwrap_or(pool);
            let limits = &outer.spec.placement;
            limits.depends_on_namespace() || !knows_node && limits.is_limited()
        };
        match choice {
            PoolChoice::Inline(range) => {
                self.pools_of_range(space, range).1.iter().any(|it| depends(&it.pool))
            }
            PoolChoice::Named(_) => {
                let key = asked(space, choice);
                let of_group =
                    || self.group(&key).is_some_and(|it| !knows_node || it.with_namespaces > 0);
                self.pool(&key).map_or_else(of_group, depends)
            }
        }
    }

    /// The choices of a slot. If some are invalid, their pools; if none fits, those of all.
    fn resolve_slot(
        &self,
        request: &Allocate,
        slot: &Slot,
        now: ClusterTime,
    ) -> Result<Vec<Choice>, Vec<PoolKey>> {
        let (space, mut offers) = (request.space_of(slot), Vec::new());
        let of = |choice| asked(space, choice);
        let is_bad = |choice: &&PoolChoice| {
            self.add_offers(&mut offers, space, choice, request, now).is_err()
        };
        let bad: Vec<_> = self.present_choices(request, slot).filter(is_bad).map(of).collect();
        match usable(offers) {
            _ if !bad.is_empty() => Err(bad),
            none if none.is_empty() => Err(slot.choices.iter().map(of).collect()),
            choices => Ok(choices),
        }
    }

    /// The choices of a slot, or the pools of those whose range is in use under the other
    /// `enable_overlapping_ranges`.
    fn without_conflicts(
        &self,
        base: &str,
        choices: Vec<Choice>,
        slots: &[Vec<Choice>],
    ) -> Result<Vec<Choice>, Vec<PoolKey>> {
        let as_asked = |choice: &Choice| match choice.inline {
            Some(_) => choice.pool.beside(&choice.cidr.to_string()),
            None => choice.pool.clone(),
        };
        let is_bad = |choice: &&Choice| overlap_mode::conflict(self, base, choice, slots).is_some();
        let bad: Vec<PoolKey> = choices.iter().filter(is_bad).map(as_asked).collect();
        if bad.is_empty() { Ok(choices) } else { Err(bad) }
    }
}
