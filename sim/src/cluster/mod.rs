//! The replicas of a run. They are real ones, each with a process and a disk of its own, and are restarted when they
//! end.
//!
//! - `seat`: one process of a replica, from its start to its end; `dial`: its connections to the others.
//! - `members`: changes of the membership; `operator`: everything else that an operator does.
//! - `takeover`, `upkeep`: the operator of a run with whereabouts; `racks`: that of a run with racks.
//! - `disaster`: the loss of all disks; `rollback`: replicas that go back to an earlier state.
//! - `procedure`: the callers that replace a lost cluster; `losses`: a run that has nothing else; `healing`: one in which controllers do it.
//! - `old_data`: the start of a run, also on the disks of an early release.
//! - `misleading`: losses in which the first look misleads.
//! - `enrolment`: other Kubernetes clusters, whose nodes enrol; `successor`: a machine there takes the name of a retired one.
//! - `authority`: signs the certificates of the agents that enrol.
//! - `deleted`: controllers that retire the nodes which Kubernetes has deleted.
//! - `taints`: nodes that Kubernetes calls out of service, rightly or wrongly.
//! - `workloads`: addresses that wait for a StatefulSet or a virtual machine.
//! - `skipped`: a node that runs on while a recovery skips it; `careless`: an operator who makes mistakes.
//! - `holdings`: the state of the replicas, for the judge.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use quorate_proto::mac::Mac;
use quorate_server::nodes::checks::WAIT_FOR_AGENTS_S;
use quorate_server::raft::replica::{Leading, Replica};
use quorate_server::types::Durable;

use crate::disk::SimDisk;
use crate::event::{ReplicaChange, RunEvent};
use crate::event_log::EventLog;
use crate::network::{Net, Quality};
use crate::node::Node;
use crate::node::SPEED;
use crate::plan::Plan;
use crate::runtime::{ProcessId, SimRuntime, world};
use crate::whereabouts::Objects;

pub(crate) mod authority;
pub(crate) mod careless;
pub(crate) mod deleted;
mod dial;
pub mod disaster;
pub(crate) mod enrolment;
pub(crate) mod healing;
mod holdings;
pub(crate) mod losses;
pub(crate) mod members;
pub(crate) mod misleading;
mod old_data;
pub mod operator;
pub(crate) mod procedure;
pub(crate) mod racks;
mod rollback;
mod seat;
pub(crate) mod skipped;
pub(crate) mod successor;
pub(crate) mod taints;
pub(crate) mod takeover;
pub(crate) mod upkeep;
pub(crate) mod workloads;

use rollback::ConsultAnswers;

/// The replicas' `--wait-for-agents-s`: its default, by the fast clock of the nodes.
pub(crate) const WAIT_FOR_AGENTS: Duration = Duration::from_secs(WAIT_FOR_AGENTS_S / SPEED as u64);

/// How a replica is ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crash {
    /// Only the process is killed: what it wrote stays, also without a sync.
    Process,
    /// The machine loses its power: what was not synced may be lost.
    Power,
}

/// The cluster of a run. Clones share it.
#[derive(Clone)]
pub struct Cluster(Arc<Shared>);

struct Shared {
    plan: Plan,
    net: Net,
    log: EventLog,
    seats: Vec<Seat>,
    nodes: Mutex<Vec<Node>>,
    /// The cluster is recovering, and waits for the nodes' reports.
    recovering: AtomicBool,
    has_lost_disks: AtomicBool,
    keys: Mutex<authority::Keys>,
    /// See [`Cluster::is_on_old_volumes`].
    is_on_old_volumes: AtomicBool,
    /// The address of an empty replica that a node with pods has called.
    called_with_pods: Mutex<Option<String>>,
    /// What whereabouts reads and writes.
    objects: Mutex<Objects>,
    /// The addresses for which something answers a probe.
    devices: Mutex<BTreeMap<IpAddr, Mac>>,
    probing_pods: Mutex<BTreeSet<IpAddr>>,
    /// The operator of the takeovers is at work.
    is_moving: AtomicBool,
    /// How far the drain of the network with racks is.
    drain: Mutex<racks::Drain>,
    /// A fault is taking away a disk or a member: see [`Cluster::lock_membership`].
    membership_locked: Mutex<bool>,
    /// Number of the next process; 0 is the simulation itself.
    next_process: AtomicU32,
}

/// The place of a replica: its name, address and disk, which stay while its processes come and go.
struct Seat {
    name: String,
    address: String,
    disk: SimDisk,
    state: Mutex<SeatState>,
}

/// The current process of a replica, and what its next one needs to know.
#[derive(Default)]
struct SeatState {
    process: Option<ProcessId>,
    replica: Option<Replica<SimRuntime>>,
    /// How much too fast the clock of its machine runs, in millionths.
    drift_ppm: i32,
    /// It runs a newer build.
    newer: bool,
    /// Its flags name no other replica.
    knows_no_peers: bool,
    /// What it had acknowledged when it was put back to an earlier state, until it has caught up with that.
    lost: Option<Durable>,
    /// Answers of other replicas that its next process remembers: see `rollback`.
    answers: Option<ConsultAnswers>,
    /// Since it was put back, it has ended with the advice to wipe its disk.
    wants_wipe: bool,
    /// Counts starts and ends. A restart that was scheduled before the last of them does nothing.
    life: u64,
}

impl Cluster {
    /// The cluster of a plan. No replica runs yet.
    pub fn new(plan: &Plan, log: EventLog) -> Cluster {
        let seats = (0..plan.replicas).map(|at| Seat {
            name: format!("quorate-{at}"),
            address: format!("quorate-{at}:7600"),
            disk: SimDisk::new(&format!("quorate-{at}"), plan.seed.wrapping_add(at as u64)),
            state: Mutex::new(SeatState {
                drift_ppm: plan.drift_ppm.get(at).copied().unwrap_or(0),
                ..SeatState::default()
            }),
        });
        let cluster = Cluster(Arc::new(Shared {
            plan: plan.clone(),
            net: Net::new(),
            log,
            seats: seats.collect(),
            nodes: Mutex::default(),
            recovering: AtomicBool::default(),
            has_lost_disks: AtomicBool::default(),
            keys: Mutex::default(),
            is_on_old_volumes: AtomicBool::default(),
            called_with_pods: Mutex::default(),
            objects: Mutex::new(Objects::new(plan.whereabouts.map_or(0, |one| one.addresses))),
            devices: Mutex::default(),
            probing_pods: Mutex::default(),
            is_moving: AtomicBool::default(),
            drain: Mutex::default(),
            membership_locked: Mutex::default(),
            next_process: AtomicU32::new(1),
        }));
        for seat in &cluster.0.seats {
            seat.disk.set_latency(cluster.sync_time());
        }
        cluster.net().set_usual(cluster.quality());
        cluster
    }

    /// The addresses for which something answers a probe.
    pub(crate) fn devices(&self) -> MutexGuard<'_, BTreeMap<IpAddr, Mac>> {
        self.0.devices.lock()
    }

    /// The addresses of the running pods of the network that probes.
    pub(crate) fn probing_pods(&self) -> MutexGuard<'_, BTreeSet<IpAddr>> {
        self.0.probing_pods.lock()
    }

    /// Records an event.
    pub fn record(&self, event: RunEvent) {
        self.0.log.record(event);
    }

    /// The events of the run.
    pub fn event_log(&self) -> &EventLog {
        &self.0.log
    }

    /// The plan of the run.
    pub fn plan(&self) -> &Plan {
        &self.0.plan
    }

    /// The network.
    pub fn net(&self) -> &Net {
        &self.0.net
    }

    /// Number of replicas.
    pub fn size(&self) -> usize {
        self.0.seats.len()
    }

    /// Name of a replica.
    pub fn name(&self, seat: usize) -> String {
        self.0.seats[seat].name.clone()
    }

    /// Address of a replica, which is also its name in the network.
    pub fn address(&self, seat: usize) -> String {
        self.0.seats[seat].address.clone()
    }

    /// Disk of a replica.
    pub fn disk(&self, seat: usize) -> SimDisk {
        self.0.seats[seat].disk.clone()
    }

    /// Process of a replica, while it runs.
    pub fn process(&self, seat: usize) -> Option<ProcessId> {
        self.0.seats[seat].state.lock().process
    }

    /// The replica, while it serves.
    pub fn replica(&self, seat: usize) -> Option<Replica<SimRuntime>> {
        self.0.seats[seat].state.lock().replica.clone()
    }

    /// The number of a new process.
    pub fn new_process(&self) -> ProcessId {
        self.0.next_process.fetch_add(1, Relaxed)
    }

    /// Is the operator busy with a recovery?
    pub fn is_recovering(&self) -> bool {
        self.0.recovering.load(Relaxed)
    }

    /// Has the disaster of the plan happened?
    pub fn has_lost_disks(&self) -> bool {
        self.0.has_lost_disks.load(Relaxed)
    }

    fn set_recovering(&self, recovering: bool) {
        self.0.recovering.store(recovering, Relaxed);
    }

    /// Has the cluster started from old volumes, and may not know that yet?
    pub fn is_on_old_volumes(&self) -> bool {
        self.0.is_on_old_volumes.load(Relaxed)
    }

    /// The objects of whereabouts in the Kubernetes API.
    pub fn objects(&self) -> MutexGuard<'_, Objects> {
        self.0.objects.lock()
    }

    /// All nodes with pods.
    pub fn nodes(&self) -> Vec<Node> {
        self.0.nodes.lock().clone()
    }

    /// Adds a node with pods.
    pub fn add_node(&self, node: Node) {
        self.0.nodes.lock().push(node);
    }

    /// Names of the nodes, also in the network.
    pub fn node_names(&self) -> Vec<String> {
        self.nodes().iter().map(Node::name).collect()
    }

    /// The leader. If several replicas consider themselves the leader, the one with the latest term.
    pub fn leader(&self) -> Option<usize> {
        let leads = |seat: usize| {
            let replica = self.replica(seat)?;
            (replica.leading() == Leading::Here).then(|| (replica.term(), seat))
        };
        (0..self.size()).filter_map(leads).max().map(|(_, seat)| seat)
    }

    /// How links carry messages without faults.
    pub fn quality(&self) -> Quality {
        let (low, high) = self.0.plan.delay_us;
        Quality::usual(Duration::from_micros(low)..=Duration::from_micros(high))
    }

    /// How long a sync takes without faults.
    pub fn sync_time(&self) -> RangeInclusive<Duration> {
        let (low, high) = self.0.plan.sync_us;
        Duration::from_micros(low)..=Duration::from_micros(high)
    }

    /// Makes the clock of a replica's machine run too fast, by this many millionths.
    pub fn set_clock(&self, seat: usize, drift_ppm: i32) {
        let mut state = self.0.seats[seat].state.lock();
        state.drift_ppm = drift_ppm;
        if let Some(process) = state.process {
            world::set_clock(process, drift_ppm);
        }
    }

    /// Asks a replica to hand over the leadership.
    pub fn hand_over(&self, seat: usize) {
        let (Some(replica), Some(process)) = (self.replica(seat), self.process(seat)) else {
            return;
        };
        world::spawn(process, async move { replica.hand_over().await });
    }

    /// Ends the running ones of these replicas at the same instant. They start again after `away`. Returns how many
    /// it ended.
    pub fn end(&self, seats: &[usize], how: Crash, away: Duration) -> usize {
        let running: BTreeMap<usize, ProcessId> =
            seats.iter().filter_map(|seat| Some((*seat, self.process(*seat)?))).collect();
        world::kill_all(&running.values().copied().collect::<Vec<ProcessId>>());
        for seat in seats {
            if running.contains_key(seat) {
                self.after_end(*seat, how, ReplicaChange::Killed, away);
            } else if how == Crash::Power {
                self.0.seats[*seat].disk.power_cut();
            }
        }
        running.len()
    }

    /// Is this the only handle to the cluster?
    pub fn is_only_handle(&self) -> bool {
        Arc::strong_count(&self.0) == 1
    }

    /// Drops all replicas, services and nodes. They refer to each other, so their memory would never be freed
    /// otherwise.
    pub fn dissolve(&self) {
        for seat in &self.0.seats {
            let replica = seat.state.lock().replica.take();
            drop(replica);
        }
        let nodes = std::mem::take(&mut *self.0.nodes.lock());
        drop(nodes);
        self.net().dissolve();
    }

    /// Cleans up after the process of a replica, and schedules its restart.
    fn after_end(&self, index: usize, how: Crash, change: ReplicaChange, away: Duration) {
        let seat = &self.0.seats[index];
        let (replica, life) = {
            let mut state = seat.state.lock();
            state.process = None;
            state.life += 1;
            state.wants_wipe |= state.lost.is_some() && change.asks_to_wipe();
            (state.replica.take(), state.life)
        };
        self.net().unserve(&seat.address);
        drop(replica);
        // A process whose disk has lost its power may have noticed that, and ended by itself.
        if how == Crash::Power || seat.disk.frozen() {
            seat.disk.power_cut();
        }
        seat.disk.release_lock();
        self.record(RunEvent::Replica { name: seat.name.clone(), change });
        let cluster = self.clone();
        world::spawn(0, async move {
            world::sleep(away).await;
            if cluster.0.seats[index].state.lock().life == life {
                cluster.start(index);
            }
        });
    }
}
