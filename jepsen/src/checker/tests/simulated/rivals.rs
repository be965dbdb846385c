//! Clients that compete for a pool of six addresses. Each mostly calls for its own container, and sometimes for that of
//! another client. So calls of one owner overlap, which they do in no workload.

use std::sync::Arc;

use parking_lot::Mutex;
use rand::RngExt;
use rand::rngs::StdRng;

use crate::checker::tests::history;
use crate::checker::tests::history::{abort, add, del, list};
use crate::history::call::{Call, Pool};
use crate::history::operation::Outcome;
use crate::workload::definition::Generator;

pub(super) fn pool() -> Pool {
    history::pool("p", "10.0.0.0/29")
}

pub(super) fn generators(clients: usize) -> Vec<Box<dyn Generator>> {
    let node = Node { stamp: 0, containers: vec![Container::default(); clients] };
    let node = Arc::new(Mutex::new(node));
    (0..clients)
        .map(|own| Box::new(Rival { own, node: node.clone() }) as Box<dyn Generator>)
        .collect()
}

/// What all clients share.
struct Node {
    stamp: u64,
    containers: Vec<Container>,
}

#[derive(Clone, Default)]
struct Container {
    /// The stamp of its newest ADD.
    newest: Option<u64>,
    /// Whether the outcome of its client's last call is unknown.
    unknown: bool,
    has_address: bool,
}

struct Rival {
    /// The position of its container.
    own: usize,
    node: Arc<Mutex<Node>>,
}

impl Generator for Rival {
    fn next(&mut self, rng: &mut StdRng) -> Option<Call> {
        let Node { stamp, containers } = &mut *self.node.lock();
        *stamp += 1;
        let whose =
            if rng.random_bool(0.05) { rng.random_range(0..containers.len()) } else { self.own };
        let (name, container) = (format!("c{whose}"), &mut containers[whose]);
        let old = container.newest.unwrap_or(*stamp);
        Some(match rng.random_range(0..100) {
            0..12 => list("p"),
            12..20 => add(&name, "p", old),
            20..30 if container.unknown => abort(&name, old),
            _ if container.has_address => del(&name, *stamp),
            _ => {
                container.newest = Some(*stamp);
                add(&name, "p", *stamp)
            }
        })
    }

    fn learn(&mut self, call: &Call, outcome: &Outcome) {
        let container = &mut self.node.lock().containers[self.own];
        container.unknown = matches!(outcome, Outcome::Unknown(_));
        container.has_address = match (call, outcome) {
            (Call::Allocate { .. }, Outcome::Ok(_) | Outcome::Unknown(_)) => true,
            (Call::Release { .. } | Call::Abort { .. }, Outcome::Ok(_)) => false,
            _ => container.has_address,
        };
    }
}
