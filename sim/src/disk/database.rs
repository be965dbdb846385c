//! A database: ordered keys and values, and the batches that are not durable yet.

use std::collections::BTreeMap;

use quorate_server::storage::volume::{Batch, Change};
use rand::RngExt;
use rand::rngs::SmallRng;

use super::DiskCounters;

/// Keys and values, ordered by key.
pub(super) type Pairs = BTreeMap<Vec<u8>, Vec<u8>>;

/// The content of a database.
#[derive(Clone, Debug, Default)]
pub(super) struct DatabaseContent {
    /// What a read returns.
    pub(super) now: Pairs,
    /// What survives every power cut.
    durable: Pairs,
    /// Batches since the last sync, in their order. A power cut keeps the first few of them, or none.
    unsynced: Vec<Batch>,
    /// A sync failed. The write-ahead log has a hole, and recovery does not read past it.
    hole: bool,
}

impl DatabaseContent {
    /// A database whose content is durable.
    pub(super) fn durable(pairs: Pairs) -> DatabaseContent {
        DatabaseContent { now: pairs.clone(), durable: pairs, ..DatabaseContent::default() }
    }

    pub(super) fn write(&mut self, batch: Batch) {
        change(&mut self.now, &batch);
        self.unsynced.push(batch);
    }

    /// Makes all batches durable, unless this or an earlier sync fails.
    pub(super) fn sync(&mut self, fails: bool) {
        self.hole |= fails;
        if self.hole {
            self.unsynced.clear();
            return;
        }
        for batch in std::mem::take(&mut self.unsynced) {
            change(&mut self.durable, &batch);
        }
    }

    /// Opens the database again. Recovery writes what it reads from the write-ahead log into tables, so all is
    /// durable then.
    pub(super) fn reopen(&mut self) {
        *self = DatabaseContent::durable(std::mem::take(&mut self.now));
    }

    pub(super) fn cut_power(&mut self, rng: &mut SmallRng, counters: &mut DiskCounters) {
        let unsynced = std::mem::take(&mut self.unsynced);
        let kept = rng.random_range(0..=unsynced.len());
        counters.lost += (unsynced.len() - kept) as u64;
        for batch in &unsynced[..kept] {
            change(&mut self.durable, batch);
        }
        self.hole = false;
        self.now.clone_from(&self.durable);
    }
}

fn change(pairs: &mut Pairs, batch: &Batch) {
    for change in &batch.0 {
        match change {
            Change::Put(key, value) => drop(pairs.insert(key.clone(), value.clone())),
            Change::Delete(key) => drop(pairs.remove(key)),
            Change::DeleteRange(from, to) => {
                let gone: Vec<Vec<u8>> =
                    pairs.range(from.clone()..to.clone()).map(|(key, _)| key.clone()).collect();
                for key in gone {
                    pairs.remove(&key);
                }
            }
        }
    }
}
