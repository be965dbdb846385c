//! Runs the checkers of the workload `churn` on histories of a simple, correct service with the nodes of that
//! workload as clients, and on histories of the same service with injected faults.

use std::collections::{BTreeMap, BTreeSet};

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use super::testing::History;
use super::{Checker, Outcome, accounting, answers, ownership, witness};
use crate::history::call::{Answer, Call, Owner, Read, Refused, Revision, Stamp};
use crate::history::event::Nanos;
use crate::history::operation::Outcome as Ended;
use crate::workload::Generator;
use crate::workload::churn::{V4, V6, all_pools, generators};

const CHECKERS: [Checker; 4] =
    [witness::check, accounting::check, ownership::check, answers::check];
const NODES: u64 = 6;
const CALLS: usize = 900;

/// Occasional fault of the simulated service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    None,
    /// A dual-stack pod gets only one address.
    OneAddress,
    /// A fenced ADD takes effect.
    NoFence,
    /// After a take-over, the old container keeps its allocation.
    Leak,
    /// A repeated ADD gets another address.
    OtherAddress,
    /// The answer to a DEL does not contain the released addresses.
    EmptyAnswer,
    /// An assigned address is outside all pools.
    Outside,
}

#[derive(Clone)]
struct Held {
    addresses: Vec<String>,
    made: Stamp,
    latest: Stamp,
    pod: String,
}

struct Service {
    fault: Fault,
    revision: u64,
    held: BTreeMap<Owner, Held>,
    fences: BTreeMap<Owner, Stamp>,
}

impl Service {
    fn fails(&self, fault: Fault, rng: &mut StdRng) -> bool {
        self.fault == fault && rng.random_bool(0.2)
    }

    fn apply(&mut self, call: &Call, rng: &mut StdRng) -> Ended {
        self.revision += 1;
        let revision = Revision { index: self.revision, position: 0 };
        match call {
            Call::Allocate { owner, slots, stamp, pod, .. } => {
                self.allocate(owner, slots, *stamp, pod, rng)
            }
            Call::Release { owner, stamp } => {
                let freed = self.end(owner, *stamp, |held| held.latest <= *stamp);
                let empty = self.fails(Fault::EmptyAnswer, rng);
                let addresses = if empty { Vec::new() } else { freed };
                Ended::Ok(Answer::Release { revision, addresses })
            }
            Call::Abort { owner, stamp } => {
                let own = |held: &Held| held.made == *stamp && held.latest == *stamp;
                let addresses = self.end(owner, *stamp, own);
                Ended::Ok(Answer::Abort { revision, addresses })
            }
            Call::List { pool, .. } => {
                let of_pool = |address: &&String| address.contains(':') == (pool == V6);
                let owners = self.held.iter().flat_map(|(owner, held)| {
                    let addresses = held.addresses.iter().filter(of_pool);
                    addresses.map(|address| (address.clone(), owner.clone()))
                });
                Ended::Ok(Answer::List { revision, owners: owners.collect() })
            }
            other => panic!("{other:?}"),
        }
    }

    fn allocate(
        &mut self,
        owner: &Owner,
        slots: &[Vec<String>],
        stamp: Stamp,
        pod: &str,
        rng: &mut StdRng,
    ) -> Ended {
        let revision = Revision { index: self.revision, position: 0 };
        let fenced = self.fences.get(owner).is_some_and(|fence| stamp <= *fence);
        if fenced && !self.fails(Fault::NoFence, rng) {
            return refused("FENCED");
        }
        let older: Vec<(Owner, Held)> = self
            .held
            .iter()
            .filter(|(other, held)| *other != owner && held.pod == pod)
            .map(|(other, held)| (other.clone(), held.clone()))
            .collect();
        if older.iter().any(|(_, other)| stamp <= other.latest) {
            return refused("SUPERSEDED");
        }
        let mut moved = None;
        for (other, held) in older {
            self.fences.insert(other.clone(), stamp);
            if !self.fails(Fault::Leak, rng) {
                self.held.remove(&other);
                moved = Some(held.addresses);
            }
        }
        if let Some(held) = self.held.get_mut(owner) {
            held.latest = held.latest.max(stamp);
            let mut addresses = held.addresses.clone();
            if self.fails(Fault::OtherAddress, rng) {
                addresses[0] = self.free(V4);
            }
            return Ended::Ok(Answer::Allocate { revision, addresses, fresh: false });
        }
        let fresh = || slots.iter().map(|slot| self.free(&slot[0])).collect();
        let mut addresses: Vec<String> = moved.unwrap_or_else(fresh);
        if self.fails(Fault::OneAddress, rng) {
            addresses.truncate(1);
        }
        if self.fails(Fault::Outside, rng) {
            addresses[0] = "192.168.7.7".to_owned();
        }
        let pod = pod.to_owned();
        let held = Held { addresses: addresses.clone(), made: stamp, latest: stamp, pod };
        self.held.insert(owner.clone(), held);
        Ended::Ok(Answer::Allocate { revision, addresses, fresh: true })
    }

    fn free(&self, pool: &str) -> String {
        let taken: BTreeSet<&String> = self.held.values().flat_map(|h| &h.addresses).collect();
        let prefix = if pool == V6 { "fd00:2::" } else { "10.2.0." };
        let mut all = (1..250).map(|n| format!("{prefix}{n}"));
        all.find(|address| !taken.contains(address)).unwrap()
    }

    fn end(&mut self, owner: &Owner, stamp: Stamp, ends: impl Fn(&Held) -> bool) -> Vec<String> {
        let fence = self.fences.entry(owner.clone()).or_insert(stamp);
        *fence = stamp.max(*fence);
        if !self.held.get(owner).is_some_and(ends) {
            return Vec::new();
        }
        self.held.remove(owner).unwrap().addresses
    }
}

fn refused(reason: &str) -> Ended {
    let (f, reason) = ("allocate".to_owned(), reason.to_owned());
    Ended::Fail(Refused { f, reason, decided: true, message: String::new() })
}

/// Event of the simulation.
enum Event {
    Begin { node: usize },
    Apply { number: usize },
    End { number: usize },
}

/// A running call.
struct Pending {
    node: usize,
    call: Call,
    began: Nanos,
    answered: bool,
    answer: Option<Ended>,
}

struct Simulation {
    rng: StdRng,
    service: Service,
    nodes: Vec<Box<dyn Generator>>,
    pending: Vec<Pending>,
    events: BTreeMap<(Nanos, u64), Event>,
    history: History,
}

impl Simulation {
    fn run(seed: u64, fault: Fault) -> History {
        let service =
            Service { fault, revision: 10, held: BTreeMap::new(), fences: BTreeMap::new() };
        let mut history = History::new();
        history.operations.clear();
        for pool in all_pools() {
            let revision = Revision { index: 1, position: 0 };
            let made = Ended::Ok(Answer::CreatePool { revision });
            history.push(Call::CreatePool { pool }, 0, Some(0), made);
        }
        let (rng, nodes) = (StdRng::seed_from_u64(seed), generators(NODES, 4));
        let (pending, events) = (Vec::new(), BTreeMap::new());
        let mut simulation = Simulation { rng, service, nodes, pending, events, history };
        for node in 0..simulation.nodes.len() {
            simulation.after(1, 10, Event::Begin { node });
        }
        let mut now = 1;
        while let Some(((time, _), event)) = simulation.events.pop_first() {
            now = time;
            simulation.step(time, event);
        }
        simulation.finish(now);
        simulation.history
    }

    fn after(&mut self, now: Nanos, most: u64, event: Event) {
        let time = now + self.rng.random_range(1..=most);
        let number = self.rng.random();
        self.events.insert((time, number), event);
    }

    fn step(&mut self, now: Nanos, event: Event) {
        match event {
            Event::Begin { node } => self.begin(now, node),
            Event::Apply { number } => {
                let call = self.pending[number].call.clone();
                let answer = self.service.apply(&call, &mut self.rng);
                if self.pending[number].answered {
                    self.pending[number].answer = Some(answer);
                }
            }
            Event::End { number } => self.end(now, number),
        }
    }

    fn begin(&mut self, now: Nanos, node: usize) {
        if self.pending.len() == CALLS {
            return;
        }
        let Some(call) = self.nodes[node].next(&mut self.rng) else {
            self.after(now, 20, Event::Begin { node });
            return;
        };
        let number = self.pending.len();
        let answered = self.rng.random_bool(0.8);
        self.pending.push(Pending { node, call, began: now, answered, answer: None });
        // A call without an answer may take effect in time, long after the client gave up, or never.
        let within = [30, 30, 2_000][self.rng.random_range(0..3)];
        if answered {
            self.after(now, 30, Event::Apply { number });
        } else if self.rng.random_bool(0.7) {
            self.after(now, within, Event::Apply { number });
        }
        self.after(now + 31, 30, Event::End { number });
    }

    fn end(&mut self, now: Nanos, number: usize) {
        let Pending { node, call, began, answer, .. } = &mut self.pending[number];
        let (node, began) = (*node, *began);
        let ended = answer.is_some().then_some(now);
        let outcome = answer.clone().unwrap_or(Ended::Unknown("lost".to_owned()));
        self.nodes[node].learn(call, &outcome);
        self.history.push(call.clone(), began, ended, outcome);
        self.after(now, 20, Event::Begin { node });
    }

    /// Adds the final listings, after all calls are over.
    fn finish(&mut self, now: Nanos) {
        for (pool, at) in [(V4, now + 10), (V6, now + 30)] {
            let call = Call::List { pool: pool.to_owned(), read: Read::default() };
            let answer = self.service.apply(&call, &mut self.rng);
            self.history.push(call, at, Some(at + 10), answer);
        }
    }
}

#[test]
fn a_correct_service_is_never_reported() {
    for seed in 0..30 {
        let mut history = Simulation::run(seed, Fault::None);
        for checker in CHECKERS {
            let verdict = history.check(checker);
            assert_eq!(verdict.outcome, Outcome::Valid, "seed {seed}: {verdict:#?}");
        }
    }
}

#[test]
fn a_service_with_an_injected_fault_is_reported() {
    use Fault::{EmptyAnswer, Leak, NoFence, OneAddress, OtherAddress, Outside};
    for fault in [OneAddress, NoFence, Leak, OtherAddress, EmptyAnswer, Outside] {
        let is_found = |seed: &u64| {
            let mut history = Simulation::run(*seed, fault);
            CHECKERS.iter().any(|checker| history.check(*checker).outcome == Outcome::Invalid)
        };
        let found = (0..10).filter(is_found).count();
        assert!(found >= 9, "{fault:?}: {found} of 10");
    }
}
