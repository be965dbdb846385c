//! A node that creates pods, gives them new sandboxes, and deletes them.

use std::collections::VecDeque;

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use super::pod::Pod;
use crate::history::call::Call;
use crate::history::operation::Outcome;
use crate::workload::attachment::{Attachment, Clock, State};
use crate::workload::definition::Generator;

/// Number of deleted sandboxes that a node remembers.
const REMEMBERED: usize = 8;

/// A node.
pub struct Node {
    name: String,
    max_pods: usize,
    clock: Clock,
    /// Number of pods and containers created so far.
    created: u64,
    pods: Vec<Pod>,
    /// Sandboxes whose addresses a newer one inherited. Their DEL is still outstanding.
    superseded: VecDeque<Attachment>,
    /// Sandboxes that were deleted.
    deleted: VecDeque<Attachment>,
}

impl Node {
    /// A node without pods.
    pub fn new(name: &str, max_pods: usize) -> Node {
        Node {
            name: name.to_owned(),
            max_pods,
            clock: Clock::default(),
            created: 0,
            pods: Vec::new(),
            superseded: VecDeque::new(),
            deleted: VecDeque::new(),
        }
    }

    /// A new number for a pod or container.
    fn number(&mut self) -> u64 {
        self.created += 1;
        self.created
    }

    /// Creates a pod and returns its ADD.
    fn create_pod(&mut self, rng: &mut StdRng) -> Call {
        let (number, container) = (self.number(), self.container());
        let uid = format!("{}-{number}", self.name);
        let mut pod = Pod::new(uid, rng.random_bool(0.6));
        let call = pod.set_up(&self.name, &container).add(self.clock.now(), Vec::new());
        self.pods.push(pod);
        call
    }

    fn container(&mut self) -> String {
        format!("c{}", self.number())
    }

    /// Creates a new sandbox for a pod and returns its ADD, which inherits the addresses of the old sandbox.
    fn replace_sandbox(&mut self, at: usize) -> Option<Call> {
        let (now, container) = (self.clock.now(), self.container());
        Some(self.pods.get_mut(at)?.set_up(&self.name, &container).add(now, Vec::new()))
    }

    /// Next call for a pod in an uncertain state.
    fn resolve(&mut self, at: usize, rng: &mut StdRng) -> Option<Call> {
        let now = self.clock.now();
        let sandbox = self.pods.get(at)?.uncertain()?;
        match (sandbox.state(), rng.random_range(0..10)) {
            (State::Ending { call, .. }, 0..7) => Some(call.clone()),
            (State::Adding { .. }, 0..5) => sandbox.repeat_add(),
            (State::Adding { .. }, 5..7) => sandbox.abort(),
            (State::Adding { .. }, 7..8) => self.replace_sandbox(at),
            _ => Some(sandbox.release(now)),
        }
    }

    /// Next call for a running pod.
    fn next_for_running(&mut self, at: usize, rng: &mut StdRng) -> Option<Call> {
        let now = self.clock.now();
        let live = self.pods.get(at)?.live()?;
        match rng.random_range(0..10) {
            0..2 => Some(live.repeat_add_at(now)),
            2..3 => live.repeat_add(),
            3..4 => self.replace_sandbox(at),
            _ => Some(live.release(now)),
        }
    }

    /// Next call for an old sandbox: the DEL of one that was replaced, a repeated DEL, or a late ADD.
    fn next_for_old(&mut self, rng: &mut StdRng) -> Option<Call> {
        let now = self.clock.now();
        if let Some(superseded) = self.superseded.front().filter(|_| rng.random_bool(0.6)) {
            return Some(superseded.release(now));
        }
        let deleted = self.deleted.get(rng.random_range(0..self.deleted.len().max(1)))?;
        let late = if rng.random_bool(0.5) { deleted.late_add() } else { None };
        Some(late.unwrap_or_else(|| deleted.release(now)))
    }

    fn remember(&mut self, sandbox: Attachment) {
        self.deleted.push_back(sandbox);
        if self.deleted.len() > REMEMBERED {
            self.deleted.pop_front();
        }
    }
}

impl Generator for Node {
    fn next(&mut self, rng: &mut StdRng) -> Option<Call> {
        let positions = 0..self.pods.len();
        let of = |wanted: fn(&Pod) -> bool| -> Vec<usize> {
            positions.clone().filter(|at| wanted(&self.pods[*at])).collect()
        };
        let uncertain = of(|pod| pod.uncertain().is_some()).choose(rng).copied();
        let live = of(|pod| pod.live().is_some()).choose(rng).copied();
        if let Some(at) = uncertain.filter(|_| rng.random_bool(0.7)) {
            return self.resolve(at, rng);
        }
        let grows = if self.pods.len() < self.max_pods / 2 { 0.8 } else { 0.4 };
        if self.pods.len() < self.max_pods && rng.random_bool(grows) {
            return Some(self.create_pod(rng));
        }
        if rng.random_bool(0.3)
            && let Some(call) = self.next_for_old(rng)
        {
            return Some(call);
        }
        self.next_for_running(live?, rng)
    }

    fn learn(&mut self, call: &Call, outcome: &Outcome) {
        let (Some(owner), Some(stamp)) = (call.owner(), call.stamp()) else { return };
        let was_added = matches!((call, outcome), (Call::Allocate { .. }, Outcome::Ok(_)));
        for pod in &mut self.pods {
            let Some(sandbox) = pod.sandbox_mut(owner) else { continue };
            sandbox.learn(call, outcome);
            if was_added {
                self.superseded.extend(pod.supersede(owner, stamp));
            }
        }
        let free: Vec<Attachment> = self.pods.iter_mut().flat_map(Pod::tear_down).collect();
        self.pods.retain(|pod| !pod.sandboxes().is_empty());
        for sandbox in free.into_iter().filter(Attachment::has_ended) {
            self.remember(sandbox);
        }
        if let Some(at) = self.superseded.iter().position(|sandbox| sandbox.owner() == owner)
            && matches!((call, outcome), (Call::Release { .. }, Outcome::Ok(_)))
            && let Some(mut ended) = self.superseded.remove(at)
        {
            ended.learn(call, outcome);
            self.remember(ended);
        }
        for sandbox in &mut self.deleted {
            sandbox.learn(call, outcome);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use rand::SeedableRng;

    use super::*;
    use crate::history::call::Stamp;
    use crate::history::owner::Owner;
    use crate::workload::test_answers::{allocated, freed, unknown};

    /// A simple model of a cluster. One call in ten gets lost, and the answer to another one in ten.
    struct Model {
        rng: StdRng,
        /// Latest stamp and pod of each owner.
        held: BTreeMap<Owner, (Stamp, String)>,
        fences: BTreeMap<Owner, Stamp>,
    }

    impl Model {
        fn apply(&mut self, call: &Call) -> Outcome {
            match call {
                Call::Allocate { owner, stamp, pod, .. } => {
                    let fence = self.fences.get(owner).copied();
                    assert!(
                        fence.is_none_or(|fence| *stamp > fence) || !self.held.contains_key(owner)
                    );
                    if fence.is_some_and(|fence| *stamp <= fence) {
                        return crate::workload::test_answers::refused(call, "FENCED");
                    }
                    let others = self.held.iter().filter(|(o, (_, p))| p == pod && *o != owner);
                    for other in others.map(|(other, _)| other.clone()).collect::<Vec<_>>() {
                        self.held.remove(&other);
                        self.fences.insert(other, *stamp);
                    }
                    self.held.insert(owner.clone(), (*stamp, pod.clone()));
                    allocated("10.2.0.1")
                }
                Call::Release { owner, stamp } | Call::Abort { owner, stamp } => {
                    let freed_one = self.held.remove(owner).is_some();
                    self.fences.insert(owner.clone(), *stamp);
                    freed(call, if freed_one { &["10.2.0.1"] } else { &[] })
                }
                other => panic!("{other:?}"),
            }
        }

        fn answer(&mut self, call: &Call) -> Outcome {
            match self.rng.random_range(0..10) {
                0 => unknown(),
                1 => {
                    self.apply(call);
                    unknown()
                }
                _ => self.apply(call),
            }
        }
    }

    fn play(seed: u64) -> (Vec<Call>, Node, Model) {
        let mut node = Node::new("node-0", 8);
        let mut choices = StdRng::seed_from_u64(seed);
        let rng = StdRng::seed_from_u64(9);
        let mut cluster = Model { rng, held: BTreeMap::new(), fences: BTreeMap::new() };
        let mut calls = Vec::new();
        for _ in 0..3_000 {
            let Some(call) = node.next(&mut choices) else { continue };
            let outcome = cluster.answer(&call);
            node.learn(&call, &outcome);
            calls.push(call);
        }
        (calls, node, cluster)
    }

    #[test]
    fn the_same_seed_and_answers_lead_to_the_same_calls() {
        assert_eq!(play(1).0, play(1).0);
        assert_ne!(play(1).0, play(2).0);
    }

    #[test]
    fn no_pod_is_forgotten() {
        let (calls, node, cluster) = play(4);
        let known: BTreeSet<&Owner> =
            node.pods.iter().flat_map(|pod| pod.sandboxes()).map(Attachment::owner).collect();
        let forgotten: Vec<_> = cluster.held.keys().filter(|o| !known.contains(o)).collect();
        assert!(forgotten.is_empty(), "{forgotten:?}");
        assert!(!node.pods.is_empty() && node.pods.len() <= 8);
        let owners: BTreeSet<_> = calls.iter().filter_map(Call::owner).collect();
        assert!(owners.len() > 200, "{}", owners.len());
    }

    #[test]
    fn there_are_new_sandboxes_aborts_and_late_adds() {
        let (calls, _, _) = play(5);
        let mut containers: BTreeMap<&str, BTreeSet<&Owner>> = BTreeMap::new();
        let (mut ended, mut late, mut aborted) = (BTreeMap::new(), 0, 0);
        for call in &calls {
            match call {
                Call::Allocate { owner, pod, stamp, .. } => {
                    containers.entry(pod).or_default().insert(owner);
                    late += usize::from(ended.get(owner).is_some_and(|end| stamp <= end));
                }
                Call::Release { owner, stamp } => {
                    ended.insert(owner, *stamp);
                }
                _ => aborted += 1,
            }
        }
        let taken_over = containers.values().filter(|owners| owners.len() > 1).count();
        assert!(taken_over > 20 && late > 20 && aborted > 20, "{taken_over} {late} {aborted}");
    }
}
