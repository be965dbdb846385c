//! Pools for racks, a node and a namespace, and a subnet for each node. Pods ask for all of them, also by inline ranges,
//! while an operator moves nodes between racks and deletes idle subnets.

use rand::RngExt;
use rand::rngs::StdRng;

use super::attachment::Clock;
use super::definition::{Generator, Workload};
use super::pools;
use crate::checker;
use crate::client::drive::drive;
use crate::history::call::{Call, Limit, Pool};
use crate::history::operation::Outcome;
use crate::history::owner::{Owner, TENANT};

/// The workload.
pub const WORKLOAD: Workload = Workload {
    name: "racks",
    about: "pools for racks and namespaces, and a subnet for each node, while labels change",
    rate: 120,
    prepare: |setting| Box::pin(pools::create(setting, all_pools())),
    drive: |setting| Box::pin(drive(setting, generators())),
    finish: |setting| Box::pin(pools::list(setting, all_pools())),
    checkers: &[checker::racks::check, checker::ownership::check, checker::accounting::check],
};

const NODES: u32 = 8;
/// The parent. It has room for twice as many subnets as there are nodes.
const RAIL: &str = "rail";
/// What the parent excludes from its first subnet.
const EXCLUDED: &str = "10.9.0.4/31";
/// What pods ask for: the group, its pools, the parent, and ranges over them. The first range has addresses beside the
/// pools, and the second those that the parent excludes. The third has the network of a subnet.
const WANTED: [&str; 13] = [
    Limit::GROUP,
    Limit::GROUP,
    "rack-a",
    "rack-b",
    "first-node",
    "tenant",
    "10.8.0.0/26",
    "10.9.0.0/27",
    "10.9.0.0/29",
    RAIL,
    RAIL,
    RAIL,
    RAIL,
];

fn all_pools() -> Vec<Pool> {
    let pool = |(name, cidr, limit): (&str, &str, Limit)| Pool {
        name: name.to_owned(),
        cidr: cidr.to_owned(),
        exclude: Vec::from_iter((name == RAIL).then(|| EXCLUDED.to_owned())),
        limit: Some(limit),
        ..Pool::default()
    };
    let all = [
        ("rack-a", "10.8.0.0/29", Limit::Rack("a".to_owned())),
        ("rack-b", "10.8.0.8/29", Limit::Rack("b".to_owned())),
        ("first-node", "10.8.0.16/30", Limit::Node(node_name(0))),
        ("tenant", "10.8.0.24/29", Limit::Namespace(TENANT.to_owned())),
        (RAIL, "10.9.0.0/25", Limit::Subnets(29)),
    ];
    all.into_iter().map(pool).collect()
}

fn node_name(number: u32) -> String {
    format!("node-{number}")
}

fn generators() -> Vec<Box<dyn Generator>> {
    let node = |number| -> Box<dyn Generator> {
        Box::new(Node { name: node_name(number), ..Node::default() })
    };
    let operators = (0..2).map(|_| -> Box<dyn Generator> { Box::new(Operator) });
    (0..NODES).map(node).chain(operators).collect()
}

/// Changes labels, and deletes subnets. That is refused while pods use them.
struct Operator;

impl Generator for Operator {
    fn next(&mut self, rng: &mut StdRng) -> Option<Call> {
        let number = rng.random_range(0..NODES);
        let rack = match rng.random_range(0..8) {
            0..3 => return Some(Call::DeletePool { pool: format!("10.9.0.{}/29", number * 8) }),
            3 => None,
            4 | 5 => Some("a"),
            _ => Some("b"),
        };
        Some(Call::Label { node: node_name(number), rack: rack.map(str::to_owned) })
    }

    fn learn(&mut self, _call: &Call, _outcome: &Outcome) {}
}

/// Runs up to three pods. Each sends one ADD, so that every address in an answer is a new one.
#[derive(Default)]
struct Node {
    name: String,
    made: u32,
    /// The pods that may have an address.
    pods: Vec<Owner>,
    clock: Clock,
}

impl Generator for Node {
    fn next(&mut self, rng: &mut StdRng) -> Option<Call> {
        let (stamp, running) = (self.clock.now(), self.pods.len());
        if running == 3 || running > 0 && rng.random_bool(0.5) {
            let owner = self.pods[rng.random_range(0..running)].clone();
            return Some(Call::Release { owner, stamp });
        }
        self.made += 1;
        let pod = format!("{}x{}", if rng.random_bool(0.3) { TENANT } else { "web" }, self.made);
        let owner = Owner::new(&self.name, "racks", &pod, "eth0");
        self.pods.push(owner.clone());
        let slots = vec![vec![WANTED[rng.random_range(0..WANTED.len())].to_owned()]];
        Some(Call::Allocate { owner, slots, requested: Vec::new(), stamp, pod })
    }

    fn learn(&mut self, call: &Call, outcome: &Outcome) {
        if let (Call::Allocate { owner, .. }, Outcome::Fail(_))
        | (Call::Release { owner, .. }, Outcome::Ok(_)) = (call, outcome)
        {
            self.pods.retain(|pod| pod != owner);
        }
    }
}
