//! Clients call the simulated service over a network that delays and loses requests and answers.

use std::collections::BTreeMap;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::service::Service;
use crate::checker::tests::history::History;
use crate::history::call::{Call, Read};
use crate::history::operation::Outcome;
use crate::workload::definition::Generator;
use crate::workload::test_answers::unknown;

/// What happens next. `number` is the position of a call in [`Simulation::calls`].
enum Event {
    Begin { client: usize },
    Apply { number: usize, answered: bool },
    End { number: usize },
}

/// A call that has begun.
struct Begun {
    client: usize,
    call: Call,
    began: u64,
    /// Unknown until its answer is on the way.
    outcome: Outcome,
}

pub(super) struct Simulation {
    rng: StdRng,
    service: Service,
    clients: Vec<Box<dyn Generator>>,
    calls: Vec<Begun>,
    /// By time. A random number orders those of the same time.
    events: BTreeMap<(u64, u64), Event>,
    now: u64,
    history: History,
}

impl Simulation {
    /// Creates the pools, lets the clients make so many calls, and lists the pools.
    pub(super) fn run(
        seed: u64,
        service: Service,
        clients: Vec<Box<dyn Generator>>,
        calls: usize,
    ) -> History {
        let pools = service.pools.clone();
        let mut simulation = Simulation {
            rng: StdRng::seed_from_u64(seed),
            service,
            clients,
            calls: Vec::new(),
            events: BTreeMap::new(),
            now: 0,
            history: History::default(),
        };
        for pool in pools.clone() {
            simulation.call_alone(Call::CreatePool { pool });
        }
        for client in 0..simulation.clients.len() {
            simulation.schedule(1..=10, Event::Begin { client });
        }
        while let Some(((time, _), event)) = simulation.events.pop_first() {
            simulation.now = time;
            match event {
                Event::Begin { .. } if simulation.calls.len() == calls => {}
                Event::Begin { client } => simulation.begin(client),
                Event::Apply { number, answered } => simulation.apply(number, answered),
                Event::End { number } => simulation.end(number),
            }
        }
        // The final listings show the true state.
        simulation.service.bug = None;
        for pool in pools {
            simulation.call_alone(Call::List { pool: pool.name, read: Read::default() });
        }
        simulation.history
    }

    /// Makes a call while no other one is running.
    fn call_alone(&mut self, call: Call) {
        let outcome = self.service.apply(&call, &mut self.rng);
        self.history.push((self.now + 10, self.now + 20), call, outcome);
        self.now += 20;
    }

    fn schedule(&mut self, delay: std::ops::RangeInclusive<u64>, event: Event) {
        let time = self.now + self.rng.random_range(delay);
        self.events.insert((time, self.rng.random()), event);
    }

    fn begin(&mut self, client: usize) {
        let Some(call) = self.clients[client].next(&mut self.rng) else {
            return self.schedule(1..=20, Event::Begin { client });
        };
        let number = self.calls.len();
        self.calls.push(Begun { client, call, began: self.now, outcome: unknown() });
        // A call without an answer may take effect in time, long after the client gave up, or never.
        match self.rng.random_range(0..100) {
            0..80 => self.schedule(1..=30, Event::Apply { number, answered: true }),
            80..88 => self.schedule(1..=40, Event::Apply { number, answered: false }),
            88..95 => self.schedule(1..=2_000, Event::Apply { number, answered: false }),
            _ => {}
        }
        self.schedule(32..=61, Event::End { number });
    }

    fn apply(&mut self, number: usize, answered: bool) {
        let begun = &mut self.calls[number];
        let outcome = self.service.apply(&begun.call, &mut self.rng);
        if answered {
            begun.outcome = outcome;
        }
    }

    fn end(&mut self, number: usize) {
        let Begun { client, ref call, began, ref outcome } = self.calls[number];
        self.clients[client].learn(call, outcome);
        self.history.push((began, self.now), call.clone(), outcome.clone());
        self.schedule(1..=20, Event::Begin { client });
    }
}
