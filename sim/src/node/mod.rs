//! Simulated machines, on which the real plugin and agent run.
//!
//! - This file: a machine and its boots; `changes`: what faults do to it.
//! - `files`: its disk; `containers`: its container runtime and kubelet; `process`: its kernel and clocks.
//! - `plugin`, `agent`: start and kill the two programs; `rounds`: the agent's reports and passes.
//! - `calls`: their calls of the cluster, as the judges see them; `transport`: the attempts of one call; `relay`: the
//!   socket between the two.

mod agent;
pub(crate) mod calls;
mod changes;
pub(crate) mod containers;
mod files;
pub(crate) mod plugin;
mod process;
pub(crate) mod relay;
pub(crate) mod rounds;
mod transport;

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use parking_lot::{Mutex, MutexGuard};
use quorate_proto::v1;
use quorate_shim::clock::Instant;

use self::agent::RunningAgent;
use self::containers::{ClaimPods, Containers};
use self::files::Files;
use self::process::BootClock;
#[cfg(test)]
pub(crate) use self::process::SUSPENDED_NS;
pub(crate) use self::process::{SPEED, is_undone_before};
use crate::cluster::Cluster;
use crate::event::{Moment, RunEvent};
use crate::runtime::{ProcessId, world};

/// What a renamed node has at the end of its name.
pub(crate) const RENAMED: &str = "-renamed";

/// A machine. Clones share it.
#[derive(Clone)]
pub struct Node(Arc<Shared>);

/// What a machine is there for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// It runs the pods of the plan.
    Worker,
    /// It runs only one pod of the network of whereabouts, so the cluster may know nothing but its agent.
    Spare,
    /// A script starts its agent and its pods. The judges do not see its calls, so its releases excuse nothing.
    Scripted,
}

struct Shared {
    role: Role,
    cluster: Cluster,
    files: Files,
    /// What its monotonic clock shows at the beginning of the run.
    origin: Instant,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    name: v1::Node,
    /// The names that it has had, until an operator has retired them.
    earlier_names: Vec<String>,
    /// Until then, no part of a report that has records reaches the cluster.
    loses_reports_until: Moment,
    /// The containers whose ledger records a fault has deleted.
    lost_records: BTreeSet<String>,
    /// The containers whose ADD has skipped its probe, for lack of time.
    unprobed: BTreeSet<String>,
    /// When the last run of the plugin reads the node file.
    plugin_starts: Moment,
    machine_id: String,
    hardware_id: String,
    claim_pods: ClaimPods,
    /// The current boot, while the node is up.
    boot: Option<Boot>,
    boots: u64,
    containers: u64,
    /// Address of the last known leader.
    leader_hint: Option<String>,
    /// The steps that are recorded. Some happen in most rounds of the agent, and once is enough.
    steps: BTreeSet<&'static str>,
    /// It never comes back.
    dead: bool,
    /// An operator has retired it.
    retired: bool,
    /// It starts no new pods.
    winding_down: bool,
    /// Number of faults that make its agent hang.
    agent_hangs: usize,
    /// When its agent began the last report of which every part was answered.
    reported: Moment,
    /// When it sent the last status that was answered.
    published: Moment,
    /// When it began its last pass that the container runtime has answered.
    passed: Moment,
}

/// One boot of a node.
struct Boot {
    id: String,
    /// The process of the kubelet and of all runs of the plugin.
    process: ProcessId,
    clock: BootClock,
    containers: Containers,
    agent: Weak<RunningAgent>,
    /// Number of places that still run pods.
    places: usize,
    /// When the agent began its last pass, if the node had no allocations then.
    clean: Option<Moment>,
}

impl Node {
    /// A machine with an empty disk that has not booted yet.
    pub(crate) fn new(cluster: &Cluster, role: Role, name: v1::Node, machine_id: &str) -> Node {
        let (machine_id, hardware_id) = (machine_id.to_owned(), format!("board-of-{machine_id}"));
        let state = Mutex::new(State { name, machine_id, hardware_id, ..State::default() });
        let (cluster, files, origin) = (cluster.clone(), Files::new(), Instant::now());
        Node(Arc::new(Shared { role, cluster, files, origin, state }))
    }

    /// Its name, also in the network.
    pub fn name(&self) -> String {
        self.state().name.name.clone()
    }

    pub(crate) fn is_spare(&self) -> bool {
        self.0.role == Role::Spare
    }

    pub(crate) fn cluster(&self) -> &Cluster {
        &self.0.cluster
    }

    pub(crate) fn files(&self) -> &Files {
        &self.0.files
    }

    /// Boots the machine.
    pub(crate) fn boot(&self) {
        let id = {
            let mut state = self.state();
            state.boots += 1;
            format!("{}-boot-{}", state.hardware_id, state.boots)
        };
        let node = if self.0.role == Role::Scripted {
            format!("{} (other)", self.name())
        } else {
            self.name()
        };
        self.record(RunEvent::NodeBooted { node });
        self.start_programs(id, BootClock::new(), Containers::default());
    }

    fn start_programs(&self, id: String, clock: BootClock, containers: Containers) {
        let (process, agent) = (self.cluster().new_process(), Weak::new());
        self.state().boot =
            Some(Boot { id, process, clock, containers, agent, places: 0, clean: None });
        self.start_system_pod();
        if self.0.role != Role::Scripted {
            self.start_agent();
            crate::pods::start_on(self);
        }
    }

    /// Ends all programs on the node. False if it was not up.
    fn stop_programs(&self) -> bool {
        self.kill_agent();
        let Some(boot) = self.state().boot.take() else { return false };
        world::kill(boot.process);
        for attachment in boot.containers.up {
            self.record(RunEvent::InterfaceDown { attachment });
        }
        true
    }

    /// Is the node up?
    pub fn lives(&self) -> bool {
        self.state().boot.is_some()
    }

    /// Has the node ended for good?
    pub fn is_dead(&self) -> bool {
        self.state().dead
    }

    /// Ends all pods, and starts no new ones.
    pub fn wind_down(&self) {
        self.state().winding_down = true;
    }

    pub(crate) fn is_winding_down(&self) -> bool {
        self.state().winding_down
    }

    /// Have all pods ended?
    pub fn is_quiet(&self) -> bool {
        self.with_boot(|boot| boot.places == 0).unwrap_or(false)
    }

    /// Is all work done, as seen by a pass of the agent that began at `since` or later? A dead node is done when it is
    /// retired.
    pub fn is_done(&self, since: Moment) -> bool {
        let state = self.state();
        if state.dead {
            return state.retired;
        }
        let is_idle = |boot: &Boot| boot.places == 0 && boot.clean >= Some(since);
        state.boot.as_ref().is_some_and(is_idle)
            && state.earlier_names.is_empty()
            && self.files().spool().is_empty()
    }

    /// The boot id; empty if the node is down.
    pub(crate) fn boot_id(&self) -> String {
        self.with_boot(|boot| boot.id.clone()).unwrap_or_default()
    }

    /// Runs one more place for pods, until it ends or the node goes down. Does nothing if the node is down.
    pub(crate) fn add_place(&self, place: impl Future<Output = ()> + 'static) {
        let (node, place) = (self.clone(), Box::pin(place));
        self.with_boot(|boot| boot.places += 1);
        self.spawn(async move {
            place.await;
            node.with_boot(|boot| boot.places -= 1);
        });
    }

    /// Runs a task until the node goes down.
    fn spawn(&self, work: impl Future<Output = ()> + 'static) {
        if let Some(process) = self.with_boot(|boot| boot.process) {
            world::spawn(process, work);
        }
    }

    pub(crate) fn record(&self, event: RunEvent) {
        self.0.cluster.record(event);
    }

    /// Records a step for the coverage, if it happens on this node for the first time.
    pub(crate) fn note(&self, step: &'static str) {
        if self.state().steps.insert(step) {
            self.record(RunEvent::Step { name: self.name(), step });
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock()
    }

    fn with_boot<T>(&self, f: impl FnOnce(&mut Boot) -> T) -> Option<T> {
        self.state().boot.as_mut().map(f)
    }
}
