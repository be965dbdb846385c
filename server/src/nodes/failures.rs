//! Counts failed allocations by pool and reason. Only pools and groups that exist are named, so callers cannot create labels.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_proto::reason::{CAUSE, Reason};
use quorate_proto::v1;
use quorate_state::State;
use quorate_state::types::PoolKey;
use tonic::Status;
use tonic_types::StatusExt as _;

use crate::codec::{command, parse};
use crate::storage::StateMachine;

/// Most pairs of pool and reason. Further ones are counted without their pool.
const MAX_SERIES: usize = 2000;

/// The failures of one pool for one reason.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tally {
    /// Their number.
    pub count: u64,
    /// Time of the last one, in milliseconds since 1970.
    pub last_ms: u64,
}

/// Failures by pool, if it is known, and reason code.
pub type Tallies = BTreeMap<(Option<PoolKey>, &'static str), Tally>;

/// The failures since this replica started. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Failures(Arc<Mutex<Tallies>>);

impl Failures {
    /// Counts the error of an `Allocate` for the pools of the slot that it names, or else for those of all slots.
    pub(crate) fn note(
        &self,
        machine: &StateMachine,
        space: &str,
        slots: &[v1::Slot],
        error: &Status,
        now_ms: u64,
    ) {
        let info = error.get_details_error_info();
        let reason = info.as_ref().and_then(|info| Reason::parse(&info.reason));
        let reason = reason
            .map_or("OTHER", |it| it.name(info.as_ref().and_then(|info| info.metadata.get(CAUSE))));
        let named =
            info.and_then(|info| slots.get(info.metadata.get("slot")?.parse::<usize>().ok()?));
        // A malformed request has no pools.
        let slots = command::slots(named.map_or(slots, std::slice::from_ref)).unwrap_or_default();
        let space = parse::space("space", space).unwrap_or_default();
        let mut pools = BTreeSet::new();
        machine.read(|state| {
            for slot in &slots {
                let space = slot.space.as_ref().unwrap_or(&space);
                pools.extend(slot.choices.iter().map(|choice| {
                    let pool = state.pool_of_choice(space, choice)?;
                    let parent = state.pool(&pool).and_then(|stored| state.parent_of(&stored.spec));
                    Some(parent.map_or(pool, |parent| parent.spec.key.clone()))
                }));
            }
        });
        if pools.is_empty() {
            pools.insert(None);
        }
        for pool in pools {
            self.count(pool, reason, now_ms);
        }
    }

    fn count(&self, pool: Option<PoolKey>, reason: &'static str, now_ms: u64) {
        let (mut tallies, mut key) = (self.0.lock(), (pool, reason));
        if tallies.len() >= MAX_SERIES && !tallies.contains_key(&key) {
            key.0 = None;
        }
        let tally = tallies.entry(key).or_default();
        *tally = Tally { count: tally.count.saturating_add(1), last_ms: now_ms };
    }

    /// Forgets the failures of deleted pools, and returns the others.
    pub fn current(&self, state: &State) -> Tallies {
        let mut tallies = self.0.lock();
        let exists = |pool: &PoolKey| state.pool(pool).is_some() || state.is_group(pool);
        tallies.retain(|(pool, _), _| pool.as_ref().is_none_or(exists));
        tallies.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_beyond_the_limit_are_counted_without_their_pool() {
        let failures = Failures::default();
        for i in (0..MAX_SERIES + 7).chain([0]) {
            failures.count(Some(PoolKey { space: "s".into(), name: i.to_string() }), "FENCED", 1);
        }
        let tallies = failures.0.lock();
        assert_eq!((tallies.len(), tallies[&(None, "FENCED")].count), (MAX_SERIES + 1, 7));
    }
}
