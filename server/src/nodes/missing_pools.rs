//! The pools that networks name and that no longer exist. An ADD skips them, so nothing else would show the outdated network.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_proto::v1;
use quorate_state::State;
use quorate_state::command::{Allocate, PoolChoice};
use quorate_state::types::PoolKey;

const MAX_POOLS: usize = 100;
/// A name that no ADD has had for this long is probably gone from its network.
const REMEMBERED_MS: u64 = 86_400_000;

#[derive(Debug)]
struct Mention {
    pool: PoolKey,
    network: String,
    wall_ms: u64,
}

/// The last mention of each pool, newest first. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct MissingPools(Arc<Mutex<VecDeque<Mention>>>);

impl MissingPools {
    /// Notes the missing pools of an ADD that has succeeded.
    pub fn note(&self, state: &State, add: &Allocate, wall_ms: u64) {
        for slot in &add.slots {
            for choice in &slot.choices {
                let PoolChoice::Named(name) = choice else { continue };
                let pool = PoolKey { space: add.space_of(slot).to_owned(), name: name.clone() };
                if is_missing(state, &pool) {
                    let mut all = self.0.lock();
                    all.retain(|other| other.pool != pool);
                    all.push_front(Mention {
                        pool,
                        network: add.attachment.network.clone(),
                        wall_ms,
                    });
                    all.truncate(MAX_POOLS);
                }
            }
        }
    }

    /// Those that are still missing.
    pub fn list(&self, state: &State, wall_ms: u64) -> Vec<v1::MissingPool> {
        let mut all = self.0.lock();
        all.retain(|it| {
            wall_ms.saturating_sub(it.wall_ms) < REMEMBERED_MS && is_missing(state, &it.pool)
        });
        all.iter()
            .map(|it| v1::MissingPool { pool: it.pool.to_string(), network: it.network.clone() })
            .collect()
    }
}

fn is_missing(state: &State, pool: &PoolKey) -> bool {
    state.pool_of_choice(&pool.space, &PoolChoice::Named(pool.name.clone())).is_none()
}
