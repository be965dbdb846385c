//! Whether an ADD would get addresses. Changes nothing; STATUS asks for it.

use crate::apply::choice::{Choice, resolve_one};
use crate::apply::overlap_mode;
use crate::apply::pick::Search;
use crate::command::{Allocate, PoolChoice, Slot};
use crate::state::State;
use crate::types::{ClusterTime, PoolKey};

/// A slot from which an ADD would get no address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Full {
    /// Position of the slot in the request, from 0.
    pub slot: usize,
    /// The pools of the slot. If an ADD would be refused before it looks for an address, only the
    /// pools that are the reason: they do not exist, are invalid, or their range is in use under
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
    /// pool with one free address, the second slot is full.
    pub fn full(&self, space: &str, slots: &[Slot], now: ClusterTime) -> Vec<Full> {
        let request = Allocate { space: space.to_owned(), ..Allocate::default() };
        let named: Vec<Result<Vec<Choice>, Vec<PoolKey>>> =
            slots.iter().map(|slot| self.resolve_slot(request.space_of(slot), slot)).collect();
        let both: Vec<Vec<Choice>> = named.iter().flatten().cloned().collect();
        let checked = |(slot, choices): (&Slot, Result<_, _>)| {
            self.without_conflicts(space, slot, choices?, &both)
        };
        let resolved: Vec<_> = slots.iter().zip(named).map(checked).collect();
        let known: Vec<Vec<Choice>> = resolved.iter().flatten().cloned().collect();
        let mut search = Search::new(self, &request, &known, self.clock().max(now));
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
        full
    }

    /// The choices of a slot, or the pools of those that are invalid.
    fn resolve_slot(&self, space: &str, slot: &Slot) -> Result<Vec<Choice>, Vec<PoolKey>> {
        let (mut choices, mut bad) = (Vec::new(), Vec::new());
        for choice in &slot.choices {
            match resolve_one(self, space, choice) {
                Ok(choice) => choices.push(choice),
                Err(_refused) => bad.push(asked(space, choice)),
            }
        }
        if bad.is_empty() { Ok(choices) } else { Err(bad) }
    }

    /// The choices of a slot, or the pools of those whose range is in use under the other
    /// `enable_overlapping_ranges`.
    fn without_conflicts(
        &self,
        base: &str,
        slot: &Slot,
        choices: Vec<Choice>,
        slots: &[Vec<Choice>],
    ) -> Result<Vec<Choice>, Vec<PoolKey>> {
        let bad: Vec<PoolKey> = slot
            .choices
            .iter()
            .zip(&choices)
            .filter(|(_, choice)| overlap_mode::conflict(self, base, choice, slots).is_some())
            .map(|(wanted, choice)| asked(&choice.pool.space, wanted))
            .collect();
        if bad.is_empty() { Ok(choices) } else { Err(bad) }
    }
}

/// The pool that a choice asks for. It may not exist.
pub(super) fn asked(space: &str, choice: &PoolChoice) -> PoolKey {
    let name = match choice {
        PoolChoice::Named(name) => name.clone(),
        PoolChoice::Inline(range) => range.cidr.trunc().to_string(),
    };
    PoolKey { space: space.to_owned(), name }
}
