//! Listings and counters while clients write: linearizable reads through any replica or a specific one, and stale reads
//! of a specific replica.
//!
//! Attachments are created and deleted all the time, so that an outdated answer is visible. There is no cool-down: the
//! counter of cooling addresses is always zero.

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use super::attachment::{Attachment, Clock, State};
use super::definition::{Generator, Workload};
use super::pools;
use crate::checker;
use crate::client::drive::drive;
use crate::history::call::{Call, Pool, Read};
use crate::history::operation::Outcome;
use crate::history::owner::Owner;

/// The workload.
pub const WORKLOAD: Workload = Workload {
    name: "reads",
    about: "linearizable and stale reads of listings and counters while clients write",
    rate: 120,
    prepare: |setting| Box::pin(pools::create(setting, all_pools())),
    drive: |setting| {
        let plan = &setting.plan;
        let (writers, readers) = (plan.option("writers", WRITERS), plan.option("readers", READERS));
        Box::pin(drive(setting, generators(writers, readers, plan.replicas)))
    },
    finish: |setting| Box::pin(pools::list(setting, all_pools())),
    checkers: &[checker::reads::check, checker::witness::check, checker::ownership::check],
};

/// Names of the pools and their last addresses.
const POOLS: [(&str, u8); 2] = [("red", 60), ("blue", 24)];
/// Default number of clients that write.
const WRITERS: u64 = 6;
/// Default number of clients that read.
const READERS: u64 = 10;
/// Attachments of each writer. In total there are about as many as addresses.
const ATTACHMENTS: usize = 14;

/// The pools.
pub fn all_pools() -> Vec<Pool> {
    let pool = |(n, (name, last)): (usize, &(&str, u8))| Pool {
        name: (*name).to_owned(),
        cidr: format!("10.60.{n}.0/24"),
        first: format!("10.60.{n}.1"),
        last: format!("10.60.{n}.{last}"),
        ..Pool::default()
    };
    POOLS.iter().enumerate().map(pool).collect()
}

/// Creates the clients: nodes that write, and readers that use each of the replicas.
pub fn generators(writers: u64, readers: u64, replicas: usize) -> Vec<Box<dyn Generator>> {
    let writers = (0..writers).map(|number| Box::new(Writer::new(number)) as Box<dyn Generator>);
    let readers = (0..readers).map(|_| Box::new(Reader { replicas }) as Box<dyn Generator>);
    writers.chain(readers).collect()
}

/// A node that creates and deletes attachments.
struct Writer {
    clock: Clock,
    attachments: Vec<Attachment>,
}

impl Writer {
    fn new(number: u64) -> Writer {
        let attachment = |n: usize| {
            let (pool, _) = POOLS[n % POOLS.len()];
            let owner = Owner::new(&format!("node-{number}"), pool, &format!("c{n}"), "eth0");
            Attachment::new(owner, vec![vec![pool.to_owned()]], String::new())
        };
        let attachments = (0..ATTACHMENTS).map(attachment).collect();
        Writer { clock: Clock::default(), attachments }
    }
}

impl Generator for Writer {
    fn next(&mut self, rng: &mut StdRng) -> Option<Call> {
        let now = self.clock.now();
        let attachment = self.attachments.choose(rng)?;
        match attachment.state() {
            State::Free => Some(attachment.add(now, Vec::new())),
            State::Held if rng.random_bool(0.1) => attachment.repeat_add(),
            State::Held => Some(attachment.release(now)),
            State::Adding { .. } => match rng.random_range(0..3) {
                0 => attachment.repeat_add(),
                1 => attachment.abort(),
                _ => Some(attachment.release(now)),
            },
            State::Ending { call, .. } => match rng.random_range(0..3) {
                0 => Some(call.clone()),
                1 => Some(attachment.release(now)),
                _ => Some(attachment.add(now, Vec::new())),
            },
        }
    }

    fn learn(&mut self, call: &Call, outcome: &Outcome) {
        for attachment in &mut self.attachments {
            attachment.learn(call, outcome);
        }
    }
}

/// A client that only reads, and does not remember the answers.
struct Reader {
    replicas: usize,
}

impl Generator for Reader {
    fn next(&mut self, rng: &mut StdRng) -> Option<Call> {
        let (pool, _) = POOLS.choose(rng)?;
        let replica = rng.random_range(0..self.replicas.max(1));
        let read = match rng.random_range(0..10) {
            0..4 => Read::default(),
            4..7 => Read { stale: false, replica: Some(replica) },
            _ => Read { stale: true, replica: Some(replica) },
        };
        let pool = (*pool).to_owned();
        Some(if rng.random() { Call::List { pool, read } } else { Call::Count { pool, read } })
    }

    fn learn(&mut self, _call: &Call, _outcome: &Outcome) {}
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;
    use crate::workload::test_answers::{self, allocated, freed, refused, unknown};

    fn play(generator: impl Generator, seed: u64, turns: usize) -> Vec<Call> {
        test_answers::play(generator, seed, turns, |_, call, rng| {
            match (call, rng.random_range(0..6)) {
                (_, 0) => unknown(),
                (Call::Allocate { .. }, 1) => refused(call, "POOL_EXHAUSTED"),
                (Call::Allocate { .. }, _) => allocated("10.60.0.1"),
                _ => freed(call, &[]),
            }
        })
    }

    #[test]
    fn the_same_seed_and_answers_lead_to_the_same_calls() {
        let writer = |seed| play(Writer::new(0), seed, 300);
        assert_eq!(writer(7), writer(7));
        assert_ne!(writer(7), writer(8));
    }

    #[test]
    fn writers_make_all_calls_and_share_no_attachment() {
        let calls = |number| play(Writer::new(number), 3, 500);
        let names: BTreeSet<_> = calls(0).iter().map(Call::name).collect();
        assert_eq!(names, BTreeSet::from(["abort", "allocate", "release"]));
        let owners = |number| -> BTreeSet<Owner> {
            calls(number).iter().filter_map(Call::owner).cloned().collect()
        };
        assert_eq!(owners(0).len(), ATTACHMENTS);
        assert!(owners(0).is_disjoint(&owners(1)));
    }

    #[test]
    fn readers_use_every_replica_with_every_kind_of_read() {
        let mut kinds: BTreeMap<(&str, bool, Option<usize>), usize> = BTreeMap::new();
        for call in play(Reader { replicas: 3 }, 5, 1_000) {
            let (Call::List { read, .. } | Call::Count { read, .. }) = &call else { panic!() };
            *kinds.entry((call.name(), read.stale, read.replica)).or_default() += 1;
        }
        // Listings and counters: linearizable by any replica, and linearizable or stale by each of the three.
        assert_eq!(kinds.len(), 2 * (1 + 3 + 3), "{kinds:?}");
        assert!(!kinds.contains_key(&("list", true, None)));
        assert!(kinds.values().all(|count| *count > 20), "{kinds:?}");
    }
}
