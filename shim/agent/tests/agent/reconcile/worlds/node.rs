//! Simulates a node on which containers start and end, DELs are lost, the runtime fails, and the
//! machine is restored from snapshots with memory. An agent runs a pass after each step, with good
//! or bad mounts. The simulation knows which containers are alive; the rules only get what the
//! agent would see.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use quorate_agent::reconcile::guard::Guard;
use quorate_agent::reconcile::rules::{Candidate, Evidence, Listings, judge};
use quorate_agent::reconcile::visibility::{CheckedSandbox, Netns, Observations};
use quorate_agent::reconcile::{Keep, Release, Revision, Verdict};
use quorate_shim::attachment::Attachment;
use quorate_shim::kernel::{NetnsLocation, NetnsState};

use crate::reconcile::rules::{PLACE, SECOND, attachment, dead, held, world};

const AGREE: u64 = 600 * SECOND;
const OWN_FOLDER: NetnsLocation = NetnsLocation::Folder { device: 9, inode: 9 };

/// The agent's view of the host's network namespaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mounts {
    /// The host's folder, with mount propagation.
    Host,
    /// An empty folder of the container.
    OwnFolder,
    /// The host's folder without propagation: mounts made after the agent's start are missing.
    Copied,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    /// A sandbox starts. It is from the runtime if `listed`, otherwise from another program. The
    /// runtime reports the path of its namespace if `reported`.
    Begin { listed: bool, reported: bool },
    /// A sandbox has finished starting, and is listed from now on.
    Finish(usize),
    /// A sandbox ends and its DEL is lost. With `bare`, the file under the namespace's mount stays.
    End { which: usize, bare: bool },
    /// A sandbox is replaced by another one of its pod, which inherits the address.
    Replace(usize),
    /// A snapshot with memory is taken.
    Save,
    /// The machine is restored from the last snapshot. The cluster is not.
    Restore,
    /// The runtime does not answer until the next step.
    Fail,
    /// Seconds pass.
    Wait(u64),
}

#[derive(Clone, Debug)]
struct Container {
    address: String,
    /// True if the ledger has a record.
    recorded: bool,
    began_ns: u64,
    by_runtime: bool,
    reported: bool,
    listed: bool,
    alive: bool,
    bare: bool,
    /// True if its namespace was mounted when the agent started.
    copied: bool,
    allocated: bool,
}

/// A snapshot with memory, including the agent's.
#[derive(Clone, Debug)]
struct Snapshot {
    now_ns: u64,
    containers: BTreeMap<String, Container>,
    observations: Observations,
    guard: Guard,
}

#[derive(Debug)]
struct Node {
    mounts: Mounts,
    now_ns: u64,
    containers: BTreeMap<String, Container>,
    fails: bool,
    observations: Observations,
    guard: Guard,
    saved: Option<Snapshot>,
    /// Containers whose address was released although a running container used it.
    released_alive: Vec<String>,
}

impl Node {
    fn new(mounts: Mounts) -> Node {
        Node {
            mounts,
            now_ns: 10_000 * SECOND,
            containers: BTreeMap::new(),
            fails: false,
            observations: Observations::default(),
            guard: Guard::default(),
            saved: None,
            released_alive: Vec::new(),
        }
    }

    fn step(&mut self, step: Step) {
        self.fails = false;
        let names: Vec<String> = self.containers.keys().cloned().collect();
        let pick = |which: usize| names.get(which % names.len().max(1)).cloned();
        match step {
            Step::Begin { listed, reported } => {
                self.begin(listed, reported, None);
            }
            Step::Replace(which) => {
                let old = pick(which).and_then(|name| self.containers.get_mut(&name));
                if let Some(old) = old.filter(|old| old.alive) {
                    old.alive = false;
                    old.listed = false;
                    let Container { by_runtime, reported, address, .. } = old.clone();
                    self.begin(by_runtime, reported, Some(address));
                }
            }
            Step::Save => {
                self.saved = Some(Snapshot {
                    now_ns: self.now_ns,
                    containers: self.containers.clone(),
                    observations: self.observations.clone(),
                    guard: self.guard.clone(),
                });
            }
            Step::Restore => self.restore(),
            Step::Finish(which) => {
                if let Some(container) = pick(which).and_then(|name| self.containers.get_mut(&name))
                {
                    container.listed |= container.by_runtime && container.alive;
                }
            }
            Step::End { which, bare } => {
                if let Some(container) = pick(which).and_then(|name| self.containers.get_mut(&name))
                    && container.alive
                {
                    *container =
                        Container { alive: false, listed: false, bare, ..container.clone() };
                }
            }
            Step::Fail => self.fails = true,
            Step::Wait(seconds) => self.now_ns += seconds * SECOND,
        }
        // The runtime limits how long a start takes.
        for container in self.containers.values_mut() {
            if self.now_ns.saturating_sub(container.began_ns) >= 300 * SECOND {
                container.listed |= container.by_runtime && container.alive;
            }
        }
    }

    fn begin(&mut self, by_runtime: bool, reported: bool, taken_over: Option<String>) {
        let name = format!("c{:05}", self.containers.len());
        let address = taken_over.unwrap_or_else(|| name.clone());
        for older in self.containers.values_mut().filter(|older| older.address == address) {
            older.allocated = false;
        }
        let container = Container {
            address,
            recorded: true,
            began_ns: self.now_ns,
            by_runtime,
            reported,
            listed: false,
            alive: true,
            bare: false,
            copied: self.now_ns == 10_000 * SECOND,
            allocated: true,
        };
        self.containers.insert(name, container);
    }

    fn restore(&mut self) {
        let Some(saved) = self.saved.clone() else { return };
        for (name, container) in &mut self.containers {
            let then = saved.containers.get(name).cloned().unwrap_or(Container {
                recorded: false,
                listed: false,
                alive: false,
                bare: false,
                ..container.clone()
            });
            *container = Container { allocated: container.allocated, ..then };
        }
        (self.now_ns, self.observations, self.guard) =
            (saved.now_ns, saved.observations, saved.guard);
    }

    fn is_in_use(&self, address: &str) -> bool {
        self.containers.values().any(|container| container.alive && container.address == address)
    }

    fn candidate(&self, name: &str, container: &Container) -> Candidate {
        Candidate {
            attachment: attachment(name),
            addresses: vec![held(&container.address)],
            latest_ns: container.began_ns,
            netns: self.seen(container),
            ..dead()
        }
    }

    fn netns_state(&self, container: &Container) -> NetnsState {
        match self.mounts {
            Mounts::OwnFolder => NetnsState::Gone,
            // A copied mount keeps its namespace until the file under it is removed.
            Mounts::Copied if container.copied && (container.alive || container.bare) => {
                NetnsState::Alive
            }
            Mounts::Copied if container.alive => NetnsState::PlainFile,
            Mounts::Host if container.alive => NetnsState::Alive,
            Mounts::Host | Mounts::Copied if container.bare => NetnsState::PlainFile,
            Mounts::Host | Mounts::Copied => NetnsState::Gone,
        }
    }

    fn seen(&self, container: &Container) -> Netns {
        let place = if self.mounts == Mounts::OwnFolder { OWN_FOLDER } else { PLACE };
        Netns { state: self.netns_state(container), location: Some(place) }
    }

    /// Runs a pass like the agent.
    fn pass(&mut self) {
        let listing: BTreeSet<String> = self
            .containers
            .iter()
            .filter(|(_, container)| container.listed)
            .map(|(name, _)| name.clone())
            .collect();
        let candidates: Vec<(Attachment, Candidate)> = self
            .containers
            .iter()
            .filter(|(_, container)| container.allocated)
            .map(|(name, container)| (attachment(name), self.candidate(name, container)))
            .collect();
        let mut world = world();
        world.here.now_ns = self.now_ns;
        world.listed_ns = self.now_ns;
        let recorded = self.containers.iter().filter(|(_, container)| container.recorded);
        world.ledger = recorded.map(|(name, container)| self.candidate(name, container)).collect();
        world.visibility = if self.fails {
            world.listings = Listings::Incomplete;
            self.observations.without_listing()
        } else {
            world.listings = Listings::Two(listing.clone(), listing.clone());
            let checked: Vec<CheckedSandbox> =
                listing.iter().map(|name| self.check(name)).collect();
            let alive = candidates
                .iter()
                .filter(|(_, candidate)| candidate.netns.state == NetnsState::Alive)
                .filter_map(|(_, candidate)| candidate.netns.location)
                .collect();
            self.observations.record(&checked, &alive, self.now_ns, world.min_age_ns)
        };
        self.release(&candidates, &world);
    }

    fn check(&self, name: &str) -> CheckedSandbox {
        if !self.containers[name].reported {
            let sandbox = name.to_owned();
            return CheckedSandbox {
                sandbox,
                path: None,
                state: NetnsState::Unknown,
                location: None,
            };
        }
        let seen = self.seen(&self.containers[name]);
        let path = Some(format!("/run/netns/{name}"));
        CheckedSandbox {
            sandbox: name.to_owned(),
            path,
            state: seen.state,
            location: seen.location,
        }
    }

    fn release(&mut self, candidates: &[(Attachment, Candidate)], world: &Evidence) {
        let gone: Vec<(&Attachment, Revision)> = candidates
            .iter()
            .filter(|(_, candidate)| judge(candidate, world) == Verdict::Release(Release::Gone))
            .map(|(attachment, _)| (attachment, Revision(1, 0)))
            .collect();
        let admitted = self.guard.admit(&gone, candidates.len(), self.now_ns, AGREE);
        for ((attachment, _), admitted) in gone.iter().zip(admitted) {
            if admitted {
                let name = &attachment.container_id;
                let container = self.containers.get_mut(name).unwrap();
                container.allocated = false;
                let address = container.address.clone();
                if self.is_in_use(&address) {
                    self.released_alive.push(name.clone());
                }
            }
        }
    }

    fn left(&self) -> Vec<&String> {
        let stale = |(_, container): &(&String, &Container)| {
            container.allocated && !self.is_in_use(&container.address)
        };
        self.containers.iter().filter(stale).map(|(name, _)| name).collect()
    }
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (prop::bool::weighted(0.8), prop::bool::weighted(0.8))
            .prop_map(|(listed, reported)| Step::Begin { listed, reported }),
        3 => any::<usize>().prop_map(Step::Finish),
        4 => (any::<usize>(), prop::bool::weighted(0.3))
            .prop_map(|(which, bare)| Step::End { which, bare }),
        2 => any::<usize>().prop_map(Step::Replace),
        1 => Just(Step::Save),
        1 => Just(Step::Restore),
        1 => Just(Step::Fail),
        4 => (1_u64..200).prop_map(Step::Wait),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(512))]

    #[test]
    fn no_running_container_loses_its_address_whatever_the_agent_sees(
        mounts in prop_oneof![Just(Mounts::Host), Just(Mounts::OwnFolder), Just(Mounts::Copied)],
        steps in prop::collection::vec(step(), 1..120),
    ) {
        let mut node = Node::new(mounts);
        for step in steps {
            node.step(step);
            node.pass();
            prop_assert!(node.released_alive.is_empty(), "{:?}", node.released_alive);
        }
    }

    #[test]
    fn addresses_of_gone_containers_are_released_if_the_agent_sees_the_mounts(
        steps in prop::collection::vec(step(), 1..120),
    ) {
        let mut node = Node::new(Mounts::Host);
        for step in steps {
            node.step(step);
            node.pass();
        }
        // Wait until the clock has passed all stamps. Then a new pod proves that mounts are
        // visible. Then wait for the longest start of a sandbox, and for the guard.
        let shows = Step::Begin { listed: true, reported: true };
        for step in [Step::Wait(30_000), shows, Step::Wait(400)] {
            node.step(step);
            node.pass();
        }
        node.step(Step::Wait(600));
        node.pass();
        prop_assert!(node.left().is_empty(), "{:?}: {:?}", node.left(), node);
        prop_assert!(node.released_alive.is_empty());
    }
}

#[test]
fn many_containers_that_end_at_once_wait_for_the_guard() {
    let mut node = Node::new(Mounts::Host);
    for _ in 0..40 {
        node.step(Step::Begin { listed: true, reported: true });
    }
    node.step(Step::Wait(400));
    node.pass();
    for which in 0..30 {
        node.step(Step::End { which, bare: false });
    }
    node.pass();
    assert_eq!(node.left().len(), 30, "guarded");
    node.step(Step::Wait(599));
    node.pass();
    assert_eq!(node.left().len(), 30, "{}", Keep::Guarded.text());
    node.step(Step::Wait(1));
    node.pass();
    assert_eq!(node.left().len(), 0);
}
