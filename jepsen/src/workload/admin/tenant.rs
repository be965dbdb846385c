//! A node that allocates. It is not notified of changed pools, but learns about them from refusals.

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, IteratorRandom};

use super::names::{NETWORKS, SPANNING, name, pod};
use crate::history::call::{Call, Read};
use crate::history::operation::Outcome;
use crate::history::owner::Owner;
use crate::workload::attachment::{Attachment, Clock, State};
use crate::workload::definition::Generator;

/// Maximum number of attachments at a time.
const MAX_ATTACHMENTS: usize = 10;
/// How many generations ahead the tenant looks for the next pool of a network.
const MAX_AHEAD: u32 = 4;

/// What the tenant knows about a network.
#[derive(Clone, Copy, Debug, Default)]
struct View {
    /// Generation of the last pool that was found.
    generation: u32,
    /// How many generations after that one the next ADD uses.
    ahead: u32,
    /// Whether the pool had no free address. It may be drained.
    full: bool,
}

/// An attachment, with the pool that it was created from.
struct Member {
    network: u32,
    generation: u32,
    attachment: Attachment,
}

/// A node.
pub(super) struct Tenant {
    number: u64,
    clock: Clock,
    views: [View; NETWORKS as usize],
    members: Vec<Member>,
    containers: u32,
}

impl Tenant {
    pub(super) fn new(number: u64) -> Tenant {
        let views = [View::default(); NETWORKS as usize];
        Tenant { number, clock: Clock::default(), views, members: Vec::new(), containers: 0 }
    }

    /// An ADD for a new container, or for the pod that may have a reservation.
    fn add(&mut self, rng: &mut StdRng) -> Option<Call> {
        let has_space = |network: &u32| !self.view(*network).full;
        let network = match (0..NETWORKS).filter(has_space).choose(rng) {
            Some(network) if rng.random_bool(0.8) => network,
            _ => rng.random_range(0..NETWORKS),
        };
        let View { generation, ahead, .. } = self.view(network);
        let generation = generation + ahead;
        let named = format!("named-{network}");
        let exists = self.members.iter().any(|m| m.attachment.owner().container() == named);
        let (container, pod) = if rng.random_bool(0.3) && !exists {
            (named, pod(self.number, network))
        } else {
            self.containers += 1;
            (format!("c{}", self.containers), String::new())
        };
        let owner = Owner::new(&format!("node-{}", self.number), "net", &container, "eth0");
        let attachment = Attachment::new(owner, vec![vec![name(network, generation)]], pod);
        let call = attachment.add(self.clock.now(), Vec::new());
        self.members.push(Member { network, generation, attachment });
        Some(call)
    }

    /// A call for an existing attachment. Prefers those in an uncertain state, then those in a full pool.
    fn next_for_existing(&mut self, rng: &mut StdRng) -> Option<Call> {
        let now = self.clock.now();
        let uncertain = self.members.iter().filter(|m| m.attachment.is_uncertain()).choose(rng);
        let in_full = self.members.iter().filter(|m| self.view(m.network).full).choose(rng);
        let any = self.members.choose(rng);
        let attachment = &uncertain.or(in_full).or(any)?.attachment;
        match attachment.state() {
            State::Held if rng.random_bool(0.3) => attachment.repeat_add(),
            State::Free | State::Held => Some(attachment.release(now)),
            State::Adding { .. } => match rng.random_range(0..3) {
                0 => attachment.repeat_add(),
                1 => attachment.abort(),
                _ => Some(attachment.release(now)),
            },
            State::Ending { call, .. } => {
                Some(if rng.random() { call.clone() } else { attachment.release(now) })
            }
        }
    }

    fn view(&self, network: u32) -> View {
        self.views[network as usize]
    }

    /// Updates what is known about a network from the outcome of an ADD.
    fn update_view(&mut self, network: u32, generation: u32, outcome: &Outcome) {
        let view = &mut self.views[network as usize];
        if generation < view.generation {
            return;
        }
        match outcome {
            Outcome::Ok(_) => *view = View { generation, ahead: 0, full: false },
            Outcome::Fail(refused) if refused.reason == "POOL_EXHAUSTED" => {
                *view = View { generation, ahead: 0, full: true };
            }
            Outcome::Fail(refused) if refused.reason == "POOL_NOT_FOUND" => {
                view.ahead = (view.ahead + 1) % MAX_AHEAD;
            }
            Outcome::Fail(_) | Outcome::Unknown(_) => {}
        }
    }
}

impl Generator for Tenant {
    fn next(&mut self, rng: &mut StdRng) -> Option<Call> {
        if rng.random_bool(0.1) {
            let network = rng.random_range(0..NETWORKS);
            let view = self.view(network);
            let own = name(network, view.generation + view.ahead);
            let pool = if rng.random() { SPANNING.to_owned() } else { own };
            return Some(Call::List { pool, read: Read::default() });
        }
        let uncertain = self.members.iter().any(|m| m.attachment.is_uncertain());
        let use_existing = self.members.len() >= MAX_ATTACHMENTS
            || rng.random_bool(if uncertain { 0.7 } else { 0.5 });
        if use_existing && !self.members.is_empty() {
            self.next_for_existing(rng)
        } else {
            self.add(rng)
        }
    }

    fn learn(&mut self, call: &Call, outcome: &Outcome) {
        let Some(owner) = call.owner() else { return };
        let Some(at) = self.members.iter().position(|m| m.attachment.owner() == owner) else {
            return;
        };
        let member = &mut self.members[at];
        member.attachment.learn(call, outcome);
        let Member { network, generation, .. } = *member;
        if *member.attachment.state() == State::Free {
            self.members.swap_remove(at);
        }
        if matches!(call, Call::Allocate { .. }) {
            self.update_view(network, generation, outcome);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::workload::test_answers::{self, allocated, freed, refused, unknown};

    /// Answers like a cluster whose networks have their third pool and that loses one answer in six.
    fn play(seed: u64, turns: usize) -> Vec<Call> {
        test_answers::play(Tenant::new(0), seed, turns, |tenant, call, rng| {
            assert!(tenant.members.len() <= MAX_ATTACHMENTS);
            match (call, rng.random_range(0..6)) {
                (_, 0) => unknown(),
                (Call::Allocate { slots, .. }, _) if !slots[0][0].ends_with("-2") => {
                    refused(call, "POOL_NOT_FOUND")
                }
                (Call::Allocate { .. }, 1) => refused(call, "POOL_EXHAUSTED"),
                (Call::Allocate { .. }, _) => allocated("10.61.0.1"),
                (Call::List { .. }, _) => refused(call, "POOL_NOT_FOUND"),
                _ => freed(call, &["10.61.0.1"]),
            }
        })
    }

    #[test]
    fn the_same_seed_and_answers_lead_to_the_same_calls() {
        assert_eq!(play(7, 300), play(7, 300));
        assert_ne!(play(7, 300), play(8, 300));
    }

    #[test]
    fn existing_pools_are_found() {
        let calls = play(3, 500);
        let found = calls.iter().filter(
            |call| matches!(call, Call::Allocate { slots, .. } if slots[0][0].ends_with("-2")),
        );
        assert!(found.count() > 100);
        let names: BTreeSet<_> = calls.iter().map(Call::name).collect();
        assert_eq!(names, BTreeSet::from(["abort", "allocate", "list", "release"]));
    }

    #[test]
    fn each_pod_has_only_one_container() {
        let mut owners = BTreeSet::new();
        for call in play(3, 2_000) {
            if let Call::Allocate { owner, pod, .. } = call
                && !pod.is_empty()
            {
                owners.insert((pod, owner));
            }
        }
        let pods: BTreeSet<_> = owners.iter().map(|(pod, _)| pod).collect();
        assert_eq!((pods.len(), owners.len()), (3, 3), "{owners:?}");
    }
}
