//! Pods of StatefulSets that restart on other nodes, and virtual machines that migrate, among pods that come and go.
//!
//! The cool-down is short, and the lowest free address goes first: an address that does not wait for its name soon
//! has another owner.

use rand::RngExt;
use rand::rngs::StdRng;

use super::attachment::Clock;
use super::definition::{Generator, Workload};
use super::pools;
use crate::checker;
use crate::client::drive::drive;
use crate::history::call::{Call, Pool, Read};
use crate::history::operation::Outcome;
use crate::history::owner::Owner;

/// The workload.
pub const WORKLOAD: Workload = Workload {
    name: "names",
    about: "StatefulSets and migrating virtual machines keep their addresses while other pods come and go",
    rate: 80,
    prepare: |setting| Box::pin(pools::create(setting, vec![pool()])),
    drive: |setting| Box::pin(drive(setting, generators())),
    finish: |setting| Box::pin(pools::list(setting, vec![pool()])),
    checkers: &[checker::names::check, checker::ownership::check],
};

const POOL: &str = "names";

fn pool() -> Pool {
    Pool { name: POOL.into(), cidr: "10.6.0.0/22".into(), cool_down_ms: 100, ..Pool::default() }
}

fn generators() -> Vec<Box<dyn Generator>> {
    let kinds = |n| [(format!("db-{n}."), 1), (format!("vm{n}."), 3), (format!("web{n}x"), 2)];
    let controller = |(prefix, most)| -> Box<dyn Generator> {
        Box::new(Controller { prefix, most, ..Controller::default() })
    };
    (0..4).flat_map(kinds).map(controller).collect()
}

/// Starts and ends the pods of one name.
#[derive(Default)]
struct Controller {
    /// Beginning of its container ids, from which [`Owner::identity`] follows.
    prefix: String,
    /// Most pods at a time.
    most: usize,
    made: u32,
    running: Vec<Owner>,
    clock: Clock,
    /// The ADD or DEL that is repeated until it succeeds.
    pending: Option<Call>,
}

impl Controller {
    fn start_or_end(&mut self, rng: &mut StdRng) -> Call {
        let (stamp, running) = (self.clock.now(), self.running.len());
        if running == self.most || running > 0 && rng.random_bool(0.5) {
            return Call::Release {
                owner: self.running.swap_remove(rng.random_range(0..running)),
                stamp,
            };
        }
        self.made += 1;
        let pod = format!("{}{}", self.prefix, self.made);
        // Nodes of its own, because the stamps of a node must come from one clock.
        let node = format!("{}node-{}", self.prefix, rng.random_range(0..3));
        let owner = Owner::new(&node, POOL, &pod, "eth0");
        self.running.push(owner.clone());
        Call::Allocate {
            owner,
            slots: vec![vec![POOL.to_owned()]],
            requested: Vec::new(),
            stamp,
            pod,
        }
    }
}

impl Generator for Controller {
    fn next(&mut self, rng: &mut StdRng) -> Option<Call> {
        if self.pending.is_none() {
            if rng.random_bool(0.1) {
                return Some(Call::List { pool: POOL.to_owned(), read: Read::default() });
            }
            self.pending = Some(self.start_or_end(rng));
        }
        self.pending.clone()
    }

    fn learn(&mut self, _call: &Call, outcome: &Outcome) {
        if matches!(outcome, Outcome::Ok(_)) {
            self.pending = None;
        }
    }
}
