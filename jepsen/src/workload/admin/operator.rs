//! Changes the pools of one network, and reserves ranges in it.

use rand::RngExt;
use rand::rngs::StdRng;

use super::names::{MAX_HOST, address, name, pod};
use crate::history::call::{Call, Pool, Read};
use crate::history::operation::Outcome;
use crate::workload::definition::Generator;

/// Maximum number of changes to a pool before it is drained.
const CHANGES: u32 = 5;

/// Next step for the pool of a network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// Create it.
    Create,
    /// Change it this many more times.
    Change(u32),
    /// Exclude all addresses, so that none is assigned any more.
    Drain,
    /// Delete it, once it is empty.
    Delete,
}

/// An operator.
pub(super) struct Operator {
    network: u32,
    tenants: u64,
    generation: u32,
    phase: Phase,
    /// First and last address of the range that is reserved or may be.
    reserved: Option<(String, String)>,
}

impl Operator {
    pub(super) fn new(network: u32, tenants: u64) -> Operator {
        Operator { network, tenants, generation: 0, phase: Phase::Create, reserved: None }
    }

    fn pool(&self) -> Pool {
        Pool {
            name: name(self.network, self.generation),
            cidr: format!("10.61.{}.0/24", self.network),
            first: address(self.network, 1),
            last: address(self.network, MAX_HOST),
            ..Pool::default()
        }
    }

    fn step(&self, rng: &mut StdRng) -> Call {
        let pool = self.pool();
        match self.phase {
            Phase::Create => Call::CreatePool { pool },
            Phase::Change(_) => Call::UpdatePool { pool: self.resized(pool, rng) },
            Phase::Drain => {
                let exclude = vec![pool.cidr.clone()];
                Call::UpdatePool { pool: Pool { exclude, ..pool } }
            }
            Phase::Delete => Call::DeletePool { pool: pool.name },
        }
    }

    /// Changes the bounds, and excludes some addresses or small networks.
    fn resized(&self, pool: Pool, rng: &mut StdRng) -> Pool {
        let first = rng.random_range(1..MAX_HOST / 2);
        let last = rng.random_range(first + 6..=MAX_HOST);
        let exclude = (0..rng.random_range(0..3)).map(|_| {
            let excluded = address(self.network, rng.random_range(first..=last));
            if rng.random() { excluded } else { format!("{excluded}/30") }
        });
        let exclude = exclude.collect();
        let sequential = rng.random_bool(0.3);
        let (first, last) = (address(self.network, first), address(self.network, last));
        Pool { first, last, exclude, sequential, ..pool }
    }

    fn reservation(&self, rng: &mut StdRng) -> Call {
        if let Some((first, last)) = &self.reserved {
            return Call::Unreserve { first: first.clone(), last: last.clone() };
        }
        let first = rng.random_range(1..=MAX_HOST);
        let last = first + rng.random_range(0..4);
        let identity = match rng.random() {
            true => String::new(),
            false => {
                format!("default/{}", pod(rng.random_range(0..self.tenants.max(1)), self.network))
            }
        };
        let (first, last) = (address(self.network, first), address(self.network, last));
        Call::Reserve { first, last, identity }
    }
}

impl Generator for Operator {
    fn next(&mut self, rng: &mut StdRng) -> Option<Call> {
        let read = Read::default();
        Some(match rng.random_range(0..20) {
            0..2 => Call::Reservations { read },
            2..4 => Call::Count { pool: name(self.network, self.generation), read },
            4..8 => self.reservation(rng),
            _ => self.step(rng),
        })
    }

    fn learn(&mut self, call: &Call, outcome: &Outcome) {
        let not_found = matches!(outcome, Outcome::Fail(refused)
            if refused.reason == "POOL_NOT_FOUND" || refused.reason == "RESERVATION_NOT_FOUND");
        match (call, outcome) {
            // With unknown outcome, the reservation may exist now or later.
            (Call::Reserve { first, last, .. }, Outcome::Ok(_) | Outcome::Unknown(_)) => {
                self.reserved = Some((first.clone(), last.clone()));
            }
            (Call::Unreserve { .. }, _) if not_found || matches!(outcome, Outcome::Ok(_)) => {
                self.reserved = None;
            }
            (Call::DeletePool { .. }, _) if not_found || matches!(outcome, Outcome::Ok(_)) => {
                self.generation += 1;
                self.phase = Phase::Create;
            }
            (Call::CreatePool { .. } | Call::UpdatePool { .. }, Outcome::Ok(_)) => {
                self.phase = match self.phase {
                    Phase::Create => Phase::Change(CHANGES),
                    Phase::Change(left) if left > 1 => Phase::Change(left - 1),
                    Phase::Change(_) => Phase::Drain,
                    Phase::Drain | Phase::Delete => Phase::Delete,
                };
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::history::call::{Answer, Revision};
    use crate::workload::test_answers::{self, refused, unknown};

    /// Answers like a cluster that loses one answer in five and sometimes refuses.
    fn play(seed: u64, turns: usize) -> Vec<Call> {
        test_answers::play(Operator::new(1, 4), seed, turns, |_, call, rng| {
            let revision = Revision { index: 1, position: 0 };
            match (call, rng.random_range(0..5)) {
                (_, 0) => unknown(),
                (Call::DeletePool { .. }, 1) => refused(call, "POOL_IN_USE"),
                (Call::DeletePool { .. }, 2) => refused(call, "POOL_NOT_FOUND"),
                (Call::Unreserve { .. }, 1) => refused(call, "RESERVATION_NOT_FOUND"),
                _ => Outcome::Ok(Answer::UpdatePool { revision }),
            }
        })
    }

    #[test]
    fn the_same_seed_and_answers_lead_to_the_same_calls() {
        assert_eq!(play(7, 300), play(7, 300));
        assert_ne!(play(7, 300), play(8, 300));
    }

    #[test]
    fn each_pool_is_created_changed_drained_and_deleted_in_this_order() {
        let mut last = (0, 0);
        let mut names = BTreeSet::new();
        for call in play(3, 2_000) {
            let (pool, phase) = match &call {
                Call::CreatePool { pool } => (&pool.name, 0),
                Call::UpdatePool { pool } if pool.exclude.contains(&pool.cidr) => (&pool.name, 2),
                Call::UpdatePool { pool } => (&pool.name, 1),
                Call::DeletePool { pool } => (pool, 3),
                _ => continue,
            };
            let generation: u32 = pool.rsplit('-').next().unwrap().parse().unwrap();
            assert!((generation, phase) >= last, "{call:?} after {last:?}");
            last = (generation, phase);
            names.insert(pool.clone());
        }
        assert!(names.len() > 10, "{names:?}");
    }

    #[test]
    fn only_one_range_is_reserved_at_a_time() {
        let mut reserved = None;
        let mut ended = 0;
        for call in play(3, 2_000) {
            match call {
                Call::Reserve { first, last, .. } => reserved = Some((first, last)),
                Call::Unreserve { first, last } => {
                    assert_eq!(reserved, Some((first, last)));
                    ended += 1;
                }
                _ => {}
            }
        }
        assert!(ended > 20, "{ended}");
    }
}
