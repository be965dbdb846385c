//! Few attachments in small pools, with every call that a node can make for them: ADD, DEL and abort, each also
//! repeated, late, and with unknown outcome.
//!
//! An attachment always uses the same pool, which is also the name of its network, so that a checker can look at one
//! pool at a time. There is no cool-down: a pool is exhausted if all its addresses have owners.

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use super::attachment::{Attachment, Clock, State};
use super::definition::{Generator, Workload};
use super::pools;
use crate::checker;
use crate::client::drive::drive;
use crate::history::call::{Call, Pool, Read, Stamp};
use crate::history::operation::Outcome;
use crate::history::owner::Owner;

/// The workload.
pub const WORKLOAD: Workload = Workload {
    name: "allocate",
    about: "ADD, DEL and abort of few attachments in small pools, also repeated and late",
    rate: 40,
    prepare: |setting| Box::pin(pools::create(setting, all_pools())),
    drive: |setting| Box::pin(drive(setting, generators(setting.plan.option("clients", CLIENTS)))),
    finish: |setting| Box::pin(pools::list(setting, all_pools())),
    checkers: &[
        checker::linear::check,
        checker::witness::check,
        checker::ownership::check,
        checker::accounting::check,
        checker::answers::check,
    ],
};

/// Number of addresses in each pool. Eight attachments share a pool.
const SIZES: [u8; 3] = [4, 5, 6];
/// Default number of clients.
const CLIENTS: u64 = 12;

/// The pools.
pub fn all_pools() -> Vec<Pool> {
    let pool = |(n, size): (usize, &u8)| Pool {
        name: name(n),
        cidr: format!("10.1.{n}.0/24"),
        first: address(n, 1),
        last: address(n, *size),
        ..Pool::default()
    };
    SIZES.iter().enumerate().map(pool).collect()
}

/// Clients, each a node with two attachments in different pools.
pub fn generators(clients: u64) -> Vec<Box<dyn Generator>> {
    let numbers = 0..usize::try_from(clients).unwrap_or(usize::MAX);
    numbers.map(|number| Box::new(Node::new(number)) as Box<dyn Generator>).collect()
}

fn name(pool: usize) -> String {
    format!("small-{pool}")
}

fn address(pool: usize, n: u8) -> String {
    format!("10.1.{pool}.{n}")
}

/// A node.
struct Node {
    clock: Clock,
    /// Each with the number of its pool.
    attachments: Vec<(usize, Attachment)>,
}

impl Node {
    fn new(number: usize) -> Node {
        let attachment = |n: usize| {
            let pool = (number + n) % SIZES.len();
            let owner =
                Owner::new(&format!("node-{number}"), &name(pool), &format!("c{n}"), "eth0");
            (pool, Attachment::new(owner, vec![vec![name(pool)]], String::new()))
        };
        Node { clock: Clock::default(), attachments: (0..2).map(attachment).collect() }
    }

    /// Prefers attachments in an uncertain state, so that this state does not last.
    fn choose(&self, rng: &mut StdRng) -> Option<&(usize, Attachment)> {
        let uncertain: Vec<_> = self.attachments.iter().filter(|(_, a)| a.is_uncertain()).collect();
        match uncertain.choose(rng) {
            Some(chosen) if rng.random_bool(0.8) => Some(chosen),
            _ => self.attachments.choose(rng),
        }
    }
}

impl Generator for Node {
    fn next(&mut self, rng: &mut StdRng) -> Option<Call> {
        let now = self.clock.now();
        let (pool, attachment) = self.choose(rng)?;
        if rng.random_bool(0.05) {
            return Some(Call::List { pool: name(*pool), read: Read::default() });
        }
        match attachment.state() {
            State::Free => Some(call_without_addresses(*pool, attachment, now, rng)),
            State::Held => call_with_addresses(attachment, now, rng),
            State::Adding { .. } => match rng.random_range(0..10) {
                0..5 => attachment.repeat_add(),
                5..8 => attachment.abort(),
                _ => Some(attachment.release(now)),
            },
            State::Ending { call, .. } => match rng.random_range(0..10) {
                0..6 => Some(call.clone()),
                6..8 => Some(attachment.release(now)),
                _ => Some(attachment.add(now, Vec::new())),
            },
        }
    }

    fn learn(&mut self, call: &Call, outcome: &Outcome) {
        for (_, attachment) in &mut self.attachments {
            attachment.learn(call, outcome);
        }
    }
}

/// Next call for an attachment without addresses: an ADD, possibly for a specific address; a late ADD, which must be
/// refused; or a DEL that finds nothing.
fn call_without_addresses(
    pool: usize,
    attachment: &Attachment,
    now: Stamp,
    rng: &mut StdRng,
) -> Call {
    match rng.random_range(0..20) {
        0..3 => attachment.late_add().unwrap_or_else(|| attachment.release(now)),
        3..5 => attachment.release(now),
        5..8 => {
            let last = SIZES.get(pool).copied().unwrap_or(1);
            attachment.add(now, vec![address(pool, rng.random_range(1..=last))])
        }
        _ => attachment.add(now, Vec::new()),
    }
}

/// Next call for an attachment with addresses: a DEL; an old DEL, which must have no effect; or a repeated ADD.
fn call_with_addresses(attachment: &Attachment, now: Stamp, rng: &mut StdRng) -> Option<Call> {
    match rng.random_range(0..20) {
        0..3 => Some(attachment.repeat_add_at(now)),
        3..6 => attachment.repeat_add(),
        6..8 => {
            let latest = attachment.latest()?;
            let earlier = rng.random_range(0..latest.at).max(1);
            Some(attachment.release(Stamp { at: earlier, ..latest }))
        }
        _ => Some(attachment.release(now)),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::SeedableRng;

    use super::*;
    use crate::workload::test_answers::{self, allocated, freed, refused, unknown};

    /// Possible answer of a cluster. One in five answers is lost.
    fn answer(call: &Call, rng: &mut StdRng) -> Outcome {
        if rng.random_bool(0.2) {
            return unknown();
        }
        match call {
            Call::Allocate { .. } if rng.random_bool(0.3) => refused(call, "POOL_EXHAUSTED"),
            Call::Allocate { .. } => allocated("10.1.0.1"),
            _ => freed(call, &[]),
        }
    }

    fn play(seed: u64, turns: usize) -> Vec<Call> {
        test_answers::play(Node::new(0), seed, turns, |_, call, rng| answer(call, rng))
    }

    #[test]
    fn the_same_seed_and_answers_lead_to_the_same_calls() {
        assert_eq!(play(7, 300), play(7, 300));
        assert_ne!(play(7, 300), play(8, 300));
    }

    #[test]
    fn stamps_grow_unless_a_call_is_repeated_or_late() {
        let (mut made, mut highest, mut late) = (BTreeSet::new(), 0, 0);
        for call in play(3, 2_000) {
            let Some(stamp) = call.stamp() else { continue };
            if stamp.at > highest {
                highest = stamp.at;
            } else if matches!(call, Call::Allocate { .. }) {
                assert!(
                    made.contains(&format!("{call:?}")),
                    "{call:?} is a new call with an old stamp"
                );
                late += 1;
            }
            made.insert(format!("{call:?}"));
        }
        assert!(late > 50, "{late}");
    }

    #[test]
    fn a_late_add_only_follows_a_successful_del_or_abort() {
        let mut node = Node::new(0);
        let (mut choices, mut answers) = (StdRng::seed_from_u64(5), StdRng::seed_from_u64(6));
        let mut ended: Vec<Call> = Vec::new();
        let mut late = 0;
        for _ in 0..2_000 {
            let before = node.attachments.clone();
            let call = node.next(&mut choices).unwrap();
            let outcome = answer(&call, &mut answers);
            let free = before
                .iter()
                .any(|(_, a)| Some(a.owner()) == call.owner() && *a.state() == State::Free);
            let is_old =
                |stamp: Stamp| stamp < Stamp { epoch: 1, at: node.clock.clone().now().at - 1 };
            if free && matches!(call, Call::Allocate { .. }) && call.stamp().is_some_and(is_old) {
                let covers =
                    |end: &Call| end.owner() == call.owner() && end.stamp() >= call.stamp();
                assert!(ended.iter().any(covers), "{call:?} is not late");
                late += 1;
            }
            if matches!(call, Call::Release { .. } | Call::Abort { .. })
                && matches!(outcome, Outcome::Ok(_))
            {
                ended.push(call.clone());
            }
            node.learn(&call, &outcome);
        }
        assert!(late > 20, "{late}");
    }

    #[test]
    fn every_kind_of_call_is_made() {
        let names: BTreeSet<_> = play(1, 500).iter().map(Call::name).collect();
        assert_eq!(names.into_iter().collect::<Vec<_>>(), ["abort", "allocate", "list", "release"]);
    }
}
