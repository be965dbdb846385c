//! Hourly counts of each pool. Those of a subnet go to its parent.
//!
//! A pool has a ring of slots on the disk, and an hour replaces the one of 90 days before. So nothing is deleted by
//! time, and a wall clock that jumps spoils only the slots of the hours that it shows.

use std::collections::BTreeMap;

use prost::Message;
use quorate_proto::storage::v1::HourOfRanges;
use quorate_proto::v1::{PoolHour, RangeTrend};
use quorate_state::outcome::EventKind;
use quorate_state::types::PoolKey;
use quorate_state::{Key, PoolUsage, State};

use super::{decode, with_prefix};
use crate::codec::change::Decision;
use crate::storage::volume::{Batch, Database};
use crate::storage::{LoadError, StateMachine, keys};

const HOUR_MS: u64 = 3_600_000;
/// Number of hours that are kept.
const SLOTS: u64 = 90 * 24;
/// Number of a pool's ranges that are counted in an hour: the fullest.
const RANGES: usize = 8;

/// The counts of the present hour, and of earlier ones until they are on the disk.
#[derive(Debug, Default)]
pub(in super::super) struct Hours {
    /// The hour that is being counted, since 1970; `None` before the first command.
    now: Option<u64>,
    rows: BTreeMap<(PoolKey, u64), Row>,
    /// Pools whose hours the next checkpoint has to delete.
    deleted: Vec<PoolKey>,
}

#[derive(Debug, Default)]
struct Row {
    counts: PoolHour,
    /// Set when the hour has ended.
    ranges: HourOfRanges,
    is_changed: bool,
}

impl Hours {
    pub(in super::super) fn load(db: &dyn Database, state: &State) -> Result<Hours, LoadError> {
        let Some(now) = db.get(keys::STATE_HOUR)? else { return Ok(Hours::default()) };
        let (now, mut rows) = (decode::<u64>(&now)?, BTreeMap::new());
        for pool in state.pools_without_subnets(None, None) {
            let Some(stored) = db.get(&keys::hour(&pool.spec.key, now % SLOTS))? else { continue };
            let counts: PoolHour = decode(&stored)?;
            if counts.wall_ms / HOUR_MS == now {
                rows.insert((pool.spec.key.clone(), now), Row { counts, ..Row::default() });
            }
        }
        Ok(Hours { now: Some(now), rows, deleted: Vec::new() })
    }

    /// Ends the present hour, if the next command belongs to another one.
    pub(in super::super) fn advance(&mut self, state: &State, wall_ms: u64) {
        let hour = wall_ms / HOUR_MS;
        // The clock of a new leader may be a little behind. It must not begin the last hour again.
        if self.now.is_some_and(|now| now == hour || now == hour + 1) {
            return;
        }
        let ended = self.now.replace(hour);
        for ((pool, _), row) in self.rows.iter_mut().filter(|((_, hour), _)| Some(*hour) == ended) {
            let (counts, ranges) = with_usage(row.counts, state, pool);
            *row = Row { counts, ranges, is_changed: true };
        }
    }

    /// Counts what a command did.
    pub(in super::super) fn count(&mut self, decision: &Decision<'_>) {
        let Some(now) = self.now else { return };
        let mut count = |pool: PoolKey, change: fn(&mut PoolHour)| {
            // Callers can name any pool, and must not create rows that nothing deletes.
            if let Some(stored) = decision.state.pool(&pool) {
                // The hours of thousands of subnets would fill the disk.
                let pool =
                    decision.state.parent_of(&stored.spec).map_or(pool, |it| it.spec.key.clone());
                let row = self.rows.entry((pool, now)).or_default();
                (row.counts.wall_ms, row.is_changed) = (now * HOUR_MS, true);
                change(&mut row.counts);
            }
        };
        for event in &decision.changes.events {
            let pool = PoolKey { space: event.space.clone(), name: event.pool.clone() };
            match event.kind {
                EventKind::Allocated => count(pool, |counts| counts.allocations += 1),
                EventKind::Lost => {}
                _ => count(pool, |counts| counts.releases += 1),
            }
        }
        for pool in decision.refusing_pools() {
            count(pool, |counts| counts.refusals += 1);
        }
        let known = self.deleted.len();
        for record in &decision.changes.records {
            match record {
                (Key::Pool(pool), Some(_)) => count(pool.clone(), |_counts| ()),
                (Key::Pool(pool), None) => self.deleted.push(pool.clone()),
                _ => {}
            }
        }
        if self.deleted.len() > known {
            self.rows.retain(|(pool, _), _| decision.state.pool(pool).is_some());
        }
    }

    /// Takes what has changed since the last call.
    pub(in super::super) fn take(&mut self) -> Batch {
        let mut batch = Batch::default();
        let Some(now) = self.now else { return batch };
        batch.put(keys::STATE_HOUR, now.encode_to_vec());
        for pool in self.deleted.drain(..) {
            batch.delete_range(keys::hour(&pool, 0), keys::hour(&pool, SLOTS));
        }
        for ((pool, hour), row) in &mut self.rows {
            if std::mem::take(&mut row.is_changed) {
                let value = [row.counts.encode_to_vec(), row.ranges.encode_to_vec()].concat();
                batch.put(keys::hour(pool, hour % SLOTS), value);
            }
        }
        batch
    }

    /// Forgets the past hours that are on the disk.
    pub(in super::super) fn written(&mut self) {
        self.rows.retain(|(_, hour), row| row.is_changed || Some(*hour) == self.now);
    }
}

/// Adds how full the pool and its ranges are now. That takes too long to do it for each command.
fn with_usage(counts: PoolHour, state: &State, pool: &PoolKey) -> (PoolHour, HourOfRanges) {
    let with = |usage: PoolUsage, counts| {
        let capacity = usage.capacity.try_into().unwrap_or(u64::MAX);
        PoolHour { allocated: usage.used, capacity, ..counts }
    };
    let ranges = state.ranges(pool).into_iter().take(RANGES).map(|range| RangeTrend {
        network: range.network,
        first: range.first.to_string(),
        last: range.last.to_string(),
        hours: vec![with(range.usage, PoolHour { wall_ms: counts.wall_ms, ..PoolHour::default() })],
    });
    (with(state.usage(pool).unwrap_or_default(), counts), HourOfRanges { ranges: ranges.collect() })
}

/// The hours of each range that the last of these hours has.
fn by_range(all: &[HourOfRanges]) -> Vec<RangeTrend> {
    let with_hours = |range: &RangeTrend| {
        let is_same = |it: &&RangeTrend| {
            (&it.network, &it.first, &it.last) == (&range.network, &range.first, &range.last)
        };
        let found = all.iter().filter_map(|hour| hour.ranges.iter().find(is_same));
        RangeTrend { hours: found.flat_map(|it| &it.hours).copied().collect(), ..range.clone() }
    };
    all.last().into_iter().flat_map(|last| &last.ranges).map(with_hours).collect()
}

impl StateMachine {
    /// The hours in which a pool changed, oldest first, and those of its fullest ranges: from the one of `since_ms`, but at
    /// most 90 days back. Blocks.
    pub fn pool_hours(
        &self,
        pool: &PoolKey,
        since_ms: u64,
        now_ms: u64,
    ) -> Result<(Vec<PoolHour>, Vec<RangeTrend>), LoadError> {
        // Memory is read first. What a checkpoint moves meanwhile is then found twice, and not missed.
        let mut found = BTreeMap::new();
        let memory = self.shared.memory.read();
        let Hours { now, rows, deleted } = &memory.hours;
        for ((_, hour), Row { counts, ranges, .. }) in
            rows.range((pool.clone(), 0)..=(pool.clone(), u64::MAX))
        {
            let is_over = Some(*hour) != *now;
            found.insert(
                *hour,
                if is_over {
                    (*counts, ranges.clone())
                } else {
                    with_usage(*counts, &memory.state, pool)
                },
            );
        }
        let database = (!deleted.contains(pool)).then(|| self.shared.database.read().clone());
        drop(memory);
        let prefix = keys::hours_of(pool);
        for pair in database.iter().flat_map(|database| with_prefix(&*database.db, &prefix)) {
            let value = pair?.1;
            let counts: PoolHour = decode(&value)?;
            found.entry(counts.wall_ms / HOUR_MS).or_insert((counts, decode(&value)?));
        }
        let next = now_ms / HOUR_MS + 1;
        let wanted = next.saturating_sub(SLOTS).max(since_ms / HOUR_MS)..=next;
        found.retain(|hour, _| wanted.contains(hour));
        let (hours, ranges): (_, Vec<_>) = found.into_values().unzip();
        Ok((hours, by_range(&ranges)))
    }
}
