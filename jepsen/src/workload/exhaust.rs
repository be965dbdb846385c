//! Three times more clients than addresses. Each client asks until it gets an address, keeps it for a while, and
//! releases it.
//!
//! The pool `scarce` has a cool-down of half a second. In the pool `cooling` the cool-down is longer than any run:
//! after the first round, all free addresses are cooling down, and the one that was released first is reassigned
//! first. A client uses a new container in each round, because the previous owner of a cooling address gets it back
//! at once.

use rand::RngExt;
use rand::rngs::StdRng;

use super::attachment::{Attachment, Clock, State};
use super::definition::{Generator, Setting, Workload};
use super::pools;
use crate::checker;
use crate::client::drive::drive;
use crate::history::call::{Call, Pool};
use crate::history::operation::Outcome;
use crate::history::owner::Owner;

/// The workload.
pub const WORKLOAD: Workload = Workload {
    name: "exhaust",
    about: "three times more clients than addresses, and the order in which released addresses are reassigned",
    rate: 80,
    prepare: |setting| Box::pin(pools::create(setting, all_pools(addresses(setting)))),
    drive: |setting| Box::pin(drive(setting, generators(addresses(setting)))),
    finish: |setting| Box::pin(pools::list(setting, all_pools(addresses(setting)))),
    checkers: &[
        checker::exhaust::check,
        checker::witness::check,
        checker::accounting::check,
        checker::ownership::check,
        checker::answers::check,
    ],
};

/// Default number of addresses in the pool `scarce`. The pool `cooling` has half as many.
const ADDRESSES: u64 = 8;
/// Number of clients per address.
const REQUESTERS_PER_ADDRESS: u64 = 3;
/// Number of turns for which a client keeps its address.
const TURNS_KEPT: std::ops::RangeInclusive<u32> = 1..=3;

fn addresses(setting: &Setting) -> u64 {
    setting.plan.option("addresses", ADDRESSES).clamp(2, 200)
}

/// The pools. `addresses` is the size of the first one.
pub fn all_pools(addresses: u64) -> Vec<Pool> {
    let pool = |name: &str, third: u8, addresses: u64, cool_down_ms: u64| Pool {
        name: name.to_owned(),
        cidr: format!("10.3.{third}.0/24"),
        first: format!("10.3.{third}.1"),
        last: format!("10.3.{third}.{addresses}"),
        cool_down_ms,
        ..Pool::default()
    };
    vec![pool("scarce", 0, addresses, 500), pool("cooling", 1, addresses / 2, 24 * 3_600_000)]
}

/// Clients for all pools.
pub fn generators(addresses: u64) -> Vec<Box<dyn Generator>> {
    let requesters = [
        ("scarce", addresses * REQUESTERS_PER_ADDRESS),
        ("cooling", addresses / 2 * REQUESTERS_PER_ADDRESS),
    ];
    let requesters =
        requesters.into_iter().flat_map(|(pool, count)| (0..count).map(move |n| (pool, n)));
    requesters.map(|(pool, n)| Box::new(Requester::new(pool, n)) as Box<dyn Generator>).collect()
}

/// A node that needs one address.
struct Requester {
    node: String,
    pool: &'static str,
    clock: Clock,
    round: u32,
    attachment: Attachment,
    /// Remaining turns before it releases its address; unset while it has none.
    turns_left: Option<u32>,
}

impl Requester {
    fn new(pool: &'static str, number: u64) -> Requester {
        let node = format!("{pool}-{number}");
        let attachment = attachment_of_round(&node, pool, 0);
        Requester { node, pool, clock: Clock::default(), round: 0, attachment, turns_left: None }
    }
}

fn attachment_of_round(node: &str, pool: &str, round: u32) -> Attachment {
    let owner = Owner::new(node, pool, &format!("c{round}"), "eth0");
    Attachment::new(owner, vec![vec![pool.to_owned()]], String::new())
}

impl Generator for Requester {
    fn next(&mut self, rng: &mut StdRng) -> Option<Call> {
        match self.attachment.state() {
            State::Free => {
                self.turns_left = None;
                if self.attachment.has_ended() {
                    self.round += 1;
                    self.attachment = attachment_of_round(&self.node, self.pool, self.round);
                }
                Some(self.attachment.add(self.clock.now(), Vec::new()))
            }
            State::Held => {
                match self.turns_left.get_or_insert_with(|| rng.random_range(TURNS_KEPT)) {
                    0 => Some(self.attachment.release(self.clock.now())),
                    turns => {
                        *turns -= 1;
                        None
                    }
                }
            }
            State::Adding { .. } => self.attachment.repeat_add(),
            State::Ending { call, .. } => Some(call.clone()),
        }
    }

    fn learn(&mut self, call: &Call, outcome: &Outcome) {
        self.attachment.learn(call, outcome);
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;
    use crate::workload::test_answers::{allocated, freed, refused, unknown};

    #[test]
    fn a_requester_asks_until_it_gets_an_address_and_releases_it() {
        let (mut requester, mut rng) = (Requester::new("scarce", 0), StdRng::seed_from_u64(1));
        let first = requester.next(&mut rng).unwrap();
        requester.learn(&first, &refused(&first, "POOL_EXHAUSTED"));
        let second = requester.next(&mut rng).unwrap();
        assert_eq!(first.owner(), second.owner());
        assert!(first.stamp() < second.stamp());
        requester.learn(&second, &unknown());
        assert_eq!(requester.next(&mut rng), Some(second.clone()));
        requester.learn(&second, &allocated("10.3.0.1"));

        let turns = (0..10).find_map(|turn| Some((turn, requester.next(&mut rng)?)));
        let (turn, release) = turns.unwrap();
        assert!(TURNS_KEPT.contains(&turn), "kept for {turn} turns");
        assert!(matches!(release, Call::Release { .. }));
        requester.learn(&release, &unknown());
        assert_eq!(requester.next(&mut rng), Some(release.clone()));
        requester.learn(&release, &freed(&release, &["10.3.0.1"]));
        let next = requester.next(&mut rng).unwrap();
        assert_ne!(next.owner(), first.owner());
    }

    #[test]
    fn there_are_three_requesters_for_each_address() {
        assert_eq!(generators(8).len(), 24 + 12);
        let pools = all_pools(8);
        assert_eq!((pools[0].last.as_str(), pools[1].last.as_str()), ("10.3.0.8", "10.3.1.4"));
    }
}
