//! A node with pods: its boots, its files, and the programs that run on it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use quorate_proto::v1;
use quorate_proto::v1::ipam_client::IpamClient;

use super::files::NodeFiles;
use super::kubelet::Pod;
use super::watch::{self, CachedResult};
use super::{Network, agent, blue, dranet, kubelet, node_to_wire, racks};
use crate::cluster::{Cluster, deleted};
use crate::event::{Action, Answer, Attachment, CallId, Moment, RunEvent, Stamp};
use crate::network::Wire;
use crate::runtime::{ProcessId, world};

/// A node. Clones share it.
#[derive(Clone)]
pub struct Node(Arc<Shared>);

struct Shared {
    name: String,
    /// It runs only one pod of the network of whereabouts, so the cluster may know nothing but its agent.
    is_spare: bool,
    cluster: Cluster,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    files: NodeFiles,
    remembered: agent::Remembered,
    claim_pods: dranet::ClaimPods,
    /// The current boot, while the node is up.
    boot: Option<Boot>,
    boots: u64,
    containers: u64,
    /// It never comes back.
    dead: bool,
    /// An operator has retired it.
    retired: bool,
    /// It starts no new pods.
    winding_down: bool,
    /// Its agent does nothing until this time.
    agent_hangs: Moment,
    /// When its agent began the last report of which every part was answered.
    reported: Moment,
}

/// One boot of a node.
struct Boot {
    id: String,
    process: ProcessId,
    began: Moment,
    /// Time that the machine was suspended. The boot clock includes it.
    suspended_ns: u64,
    /// If the machine was put back to a snapshot: the boot clock at that snapshot.
    returned_to: Option<u64>,
    /// Number of the last pod in each place.
    last_pods: Vec<u64>,
    /// Calls that have not ended. If the node dies, their end is recorded for the judge.
    calls: BTreeSet<CallId>,
    /// Interfaces that are up, with their addresses.
    up: BTreeMap<Attachment, BTreeSet<IpAddr>>,
    /// Sandboxes that the container runtime lists.
    listed: BTreeSet<String>,
    /// Containers whose network namespace exists.
    netns: BTreeSet<String>,
    /// Number of places that still run pods.
    pods: usize,
    /// When the agent began its last round, if it found nothing to do in it.
    clean: Option<Moment>,
}

/// A snapshot of a machine with its memory.
struct MachineSnapshot {
    files: NodeFiles,
    boot_id: String,
    boot_ns: u64,
}

/// How long a machine is suspended after its snapshot, in nanoseconds: about a day, and longer than any run.
const SUSPENDED_NS: u64 = 100_000_000_000_000;

impl Boot {
    fn new(id: String, process: ProcessId, pods: usize) -> Boot {
        Boot {
            id,
            process,
            began: world::local_ns(process),
            suspended_ns: 0,
            returned_to: None,
            last_pods: vec![0; pods],
            calls: BTreeSet::new(),
            up: BTreeMap::new(),
            listed: BTreeSet::new(),
            netns: BTreeSet::new(),
            pods,
            clean: None,
        }
    }

    /// Adjusts the stamp that the judge sees. It orders the calls of a boot by their stamps, but after a return to a
    /// snapshot the boot clock shows earlier times again. This puts such calls after all earlier ones. A
    /// claim outlasts a boot, so its calls also come after those of earlier boots. `boot_id` is that of the stamp.
    fn put_in_order(&self, action: &mut Action, boot_id: &str) {
        let (Action::Add { attachment, stamp, .. }
        | Action::Del { attachment, stamp, .. }
        | Action::Abort { attachment, stamp, .. }) = action
        else {
            return;
        };
        if self.returned_to.is_some_and(|at| stamp.ns > at) {
            stamp.ns += 2 * SUSPENDED_NS;
        }
        if dranet::is_claim(attachment) {
            let boots: u64 =
                boot_id.rsplit('-').next().and_then(|number| number.parse().ok()).unwrap_or(0);
            stamp.ns += boots * 10 * SUSPENDED_NS;
        }
    }
}

impl Node {
    /// What its agent need not fetch or send again.
    pub(super) fn remembered(&self) -> MappedMutexGuard<'_, agent::Remembered> {
        MutexGuard::map(self.0.state.lock(), |state| &mut state.remembered)
    }

    /// Its pods with claims.
    pub(super) fn claim_pods(&self) -> MappedMutexGuard<'_, dranet::ClaimPods> {
        MutexGuard::map(self.0.state.lock(), |state| &mut state.claim_pods)
    }

    /// A node that has not booted yet.
    pub fn new(cluster: &Cluster, at: usize) -> Node {
        let (name, is_spare) = (format!("node-{at}"), at >= cluster.plan().nodes);
        Node(Arc::new(Shared { name, is_spare, cluster: cluster.clone(), state: Mutex::default() }))
    }

    /// Its name, also in the network.
    pub fn name(&self) -> String {
        self.0.name.clone()
    }

    /// Its name as a message.
    pub(super) fn identity(&self) -> v1::Node {
        node_to_wire(&self.0.name)
    }

    pub(super) fn is_spare(&self) -> bool {
        self.0.is_spare
    }

    pub(super) fn cluster(&self) -> &Cluster {
        &self.0.cluster
    }

    /// Boots the node, and starts its pods and its agent.
    pub fn boot(&self) {
        let pods = if self.is_spare() { 0 } else { self.0.cluster.plan().pods };
        {
            let mut state = self.0.state.lock();
            state.boots += 1;
            // The agent writes it, also if the plugin never runs.
            state.files.machine_id = Some(self.machine_id());
            let id = format!("{}-boot-{}", self.0.name, state.boots);
            state.boot = Some(Boot::new(id, self.0.cluster.new_process(), pods));
        }
        self.record(RunEvent::NodeBooted { node: self.name() });
        self.start_programs();
    }

    fn start_programs(&self) {
        let running = self.with_boot(|boot| (boot.process, boot.pods));
        let Some((process, pods)) = running else { return };
        for pod in 0..pods {
            world::spawn(process, kubelet::run(self.clone(), pod));
        }
        world::spawn(process, agent::run(self.clone()));
        for _ in 0..self.0.cluster.plan().racks.map_or(0, |racks| racks.pods) {
            self.add_place(racks::run(self.clone()));
        }
        if self.0.cluster.plan().racks.is_some() && self.0.cluster.plan().disaster.is_some() {
            self.add_place(racks::outlast_disaster(self.clone()));
        }
        dranet::start(self, self.0.cluster.plan().claims.map_or(0, |claims| claims.pods));
        let Some(network) = self.0.cluster.plan().whereabouts else { return };
        world::spawn(process, watch::release_deleted(self.clone()));
        for _ in 0..if self.is_spare() { 1 } else { network.pods } {
            self.add_place(blue::run(self.clone()));
        }
    }

    /// Makes the agent hang for a while. False if the node was not up.
    pub async fn hang_agent(&self, lasts: Duration) -> bool {
        let until = world::after(lasts);
        let lives = {
            let mut state = self.0.state.lock();
            state.agent_hangs = state.agent_hangs.max(until);
            state.boot.is_some()
        };
        world::sleep(lasts).await;
        lives
    }

    /// Waits while the agent hangs.
    pub(super) async fn until_agent_runs(&self) {
        loop {
            let left = self.0.state.lock().agent_hangs.saturating_sub(world::now());
            if left == 0 {
                return;
            }
            world::sleep(Duration::from_nanos(left)).await;
        }
    }

    /// Has the agent made a whole report that began at `since` or later?
    pub fn has_reported(&self, since: Moment) -> bool {
        self.0.state.lock().reported >= since
    }

    pub(super) fn set_reported(&self, began: Moment) {
        self.0.state.lock().reported = began;
    }

    /// Puts the machine back to a snapshot with its memory. After the snapshot it is suspended for a day and then
    /// runs for `lives_on`, before all of that is undone on it. Its pods are set up again. False if it went down
    /// meanwhile.
    pub async fn return_to_snapshot(&self, lives_on: Duration) -> bool {
        let Some(before) = self.suspend() else { return false };
        world::sleep(lives_on).await;
        let same = self.boot_id() == before.boot_id;
        let Some(last_pods) = self.with_boot(|boot| boot.last_pods.clone()).filter(|_| same) else {
            return false;
        };
        self.stop_programs(false);
        {
            let mut state = self.0.state.lock();
            let pods = last_pods.len();
            let mut boot = Boot::new(before.boot_id, self.0.cluster.new_process(), pods);
            // One nanosecond after the snapshot, so that no new stamp equals an old one.
            boot.suspended_ns = before.boot_ns + 1;
            boot.returned_to = Some(before.boot_ns);
            // Kubernetes still wants the pods that ran last, so they are started again.
            boot.last_pods = last_pods.into_iter().map(|last| last.saturating_sub(1)).collect();
            let undone = std::mem::replace(&mut state.files, before.files);
            // No pod of the snapshot runs again. A sandbox shows that by its network namespace; a claim that has given up
            // its addresses since is released again.
            state.files.ledger.retain(|of, record| {
                !dranet::is_claim(of)
                    || undone.ledger.get(of).is_some_and(|last| last.cidrs == record.cidrs)
            });
            state.boot = Some(boot);
        }
        self.start_programs();
        true
    }

    /// Takes a snapshot of the machine, and suspends it for a day.
    fn suspend(&self) -> Option<MachineSnapshot> {
        let boot_ns = self.boot_ns();
        let mut state = self.0.state.lock();
        let files = state.files.clone();
        let boot = state.boot.as_mut()?;
        boot.suspended_ns += SUSPENDED_NS;
        Some(MachineSnapshot { files, boot_id: boot.id.clone(), boot_ns })
    }

    /// Copies the node's disk to another machine. The container runtime there ends all sandboxes that it finds on the
    /// disk, and starts one. Returns how many of those sandboxes still run on this node.
    pub async fn clone_disk(&self) -> usize {
        let (name, files) = (format!("{}-copy", self.0.name), self.files().clone());
        // The DELs of imported sandboxes go to whereabouts.
        let given = files.ledger.iter().filter(|(_, record)| !record.imported);
        let sandboxes: Vec<Attachment> = given.map(|(attachment, _)| attachment.clone()).collect();
        let alive = sandboxes.iter().filter(|one| self.has_netns(&one.container)).count();
        let boot = Boot::new(format!("{name}-boot"), self.0.cluster.new_process(), 0);
        let state = State { files, boot: Some(boot), ..State::default() };
        let cluster = self.0.cluster.clone();
        let copy =
            Node(Arc::new(Shared { name, is_spare: false, cluster, state: Mutex::new(state) }));
        kubelet::end_copied(&copy, &sandboxes).await;
        alive
    }

    /// Cuts the node's power, and boots it again after `away`. False if it was not up.
    pub async fn reboot(&self, away: Duration) -> bool {
        if !self.down(false) {
            return false;
        }
        world::sleep(away).await;
        self.boot();
        true
    }

    /// Ends the node for good. An operator retires it after `until`. False if it was not up.
    pub async fn die(&self, until: Duration) -> bool {
        if !self.down(true) {
            return false;
        }
        world::sleep(until).await;
        let cluster = self.0.cluster.clone();
        let node = self.clone();
        // Not awaited: the fault must end even if there is no majority to retire the node.
        world::spawn(0, async move {
            if cluster.plan().deletes_nodes && cluster.plan().disaster.is_none() {
                world::sleep(deleted::HEAD_START).await;
            }
            if cluster.retire(&node.0.name).await.is_ok() {
                node.0.state.lock().retired = true;
            }
        });
        true
    }

    fn down(&self, for_good: bool) -> bool {
        let ran = self.stop_programs(for_good);
        if ran {
            self.record(RunEvent::NodeDied { node: self.name(), for_good });
        }
        ran
    }

    /// Ends all programs on the node. False if it was not up.
    fn stop_programs(&self, for_good: bool) -> bool {
        let boot = {
            let mut state = self.0.state.lock();
            state.dead |= for_good && state.boot.is_some();
            state.boot.take()
        };
        let Some(boot) = boot else { return false };
        world::kill(boot.process);
        for call in boot.calls {
            self.record(RunEvent::CallEnded { call, answer: Answer::CallerDied });
        }
        for attachment in boot.up.into_keys() {
            self.record(RunEvent::InterfaceDown { attachment });
        }
        true
    }

    /// Deletes some files, chosen by `pick`. False if there were none.
    pub fn lose_files(&self, pick: u64) -> bool {
        let mut state = self.0.state.lock();
        let files = &mut state.files;
        let mut lost = false;
        if pick & 1 == 0 {
            lost |= files.epoch.take().is_some();
        }
        if pick & 2 == 0 {
            lost |= !std::mem::take(&mut files.spool).is_empty();
        }
        if pick & 4 == 0 {
            lost |= !std::mem::take(&mut files.ledger).is_empty();
        }
        files.breaker = None;
        lost
    }

    /// Is the node up?
    pub fn lives(&self) -> bool {
        self.0.state.lock().boot.is_some()
    }

    /// Has the node ended for good?
    pub fn is_dead(&self) -> bool {
        self.0.state.lock().dead
    }

    /// Ends all pods, and starts no new ones.
    pub fn wind_down(&self) {
        self.0.state.lock().winding_down = true;
    }

    pub(crate) fn is_winding_down(&self) -> bool {
        self.0.state.lock().winding_down
    }

    /// Is all work done, as seen by an agent round that began at `since` or later? A dead node is done when it is
    /// retired.
    pub fn is_done(&self, since: Moment) -> bool {
        let state = self.0.state.lock();
        if state.dead {
            return state.retired;
        }
        let looked = |boot: &Boot| boot.clean.is_some_and(|at| at >= since);
        let idle = |boot: &Boot| boot.pods == 0 && looked(boot) && boot.calls.is_empty();
        state.files.spool.is_empty() && state.boot.as_ref().is_some_and(idle)
    }

    /// The files of plugin and agent.
    pub(super) fn files(&self) -> MappedMutexGuard<'_, NodeFiles> {
        MutexGuard::map(self.0.state.lock(), |state| &mut state.files)
    }

    /// The boot id; empty if the node is down.
    pub(super) fn boot_id(&self) -> String {
        self.0.state.lock().boot.as_ref().map(|boot| boot.id.clone()).unwrap_or_default()
    }

    /// Starts this many containers at the same time, and ends them again. Returns how many got an address.
    pub async fn refill(&self, network: Network, containers: u32) -> u64 {
        self.files().breaker = None;
        kubelet::refill(self, network, containers).await
    }

    /// The machine id, which stays the same after a reboot.
    pub(super) fn machine_id(&self) -> String {
        format!("machine-of-{}", self.0.name)
    }

    /// Were the files copied from another machine?
    pub(super) fn is_copy(&self) -> bool {
        let machine_id = self.machine_id();
        self.files().is_copied_to(&machine_id)
    }

    /// The boot clock (CLOCK_BOOTTIME), in nanoseconds.
    pub(super) fn boot_ns(&self) -> u64 {
        let state = self.0.state.lock();
        let Some(boot) = &state.boot else { return 0 };
        world::local_ns(boot.process).saturating_sub(boot.began) + boot.suspended_ns
    }

    /// A stamp with the current epoch and this time of the boot clock.
    pub(super) fn stamp(&self, ns: u64) -> Stamp {
        let boot_id = self.boot_id();
        Stamp { epoch: self.files().current(&boot_id), ns }
    }

    /// Raises the epoch above `beyond`, and returns it.
    pub(super) fn raise_epoch(&self, beyond: u64) -> u64 {
        let boot_id = self.boot_id();
        self.files().raise(&boot_id, beyond)
    }

    /// Addresses of the replicas.
    pub(super) fn endpoints(&self) -> Vec<String> {
        (0..self.0.cluster.size()).map(|seat| self.0.cluster.address(seat)).collect()
    }

    /// A client for the replica at an address.
    pub(super) fn client(&self, address: &str) -> IpamClient<Wire> {
        IpamClient::new(self.0.cluster.net().channel(world::current(), &self.0.name, address))
    }

    /// A new container id. Other nodes use the same ids.
    pub(super) fn new_container(&self) -> String {
        let mut state = self.0.state.lock();
        state.containers += 1;
        format!("c{}", state.containers)
    }

    pub(super) fn record(&self, event: RunEvent) {
        self.0.cluster.record(event);
    }

    /// The number of the next pod in a place.
    pub(super) fn next_pod(&self, place: usize) -> u64 {
        let next = self.with_boot(|boot| {
            boot.last_pods[place] += 1;
            boot.last_pods[place]
        });
        next.unwrap_or_default()
    }

    /// Records the beginning of a call.
    pub(super) fn begin(&self, action: Action, within: Duration) -> CallId {
        self.begin_as(&self.boot_id(), action, within)
    }

    /// The same for a call whose stamp is of this boot.
    pub(super) fn begin_as(&self, boot_id: &str, mut action: Action, within: Duration) -> CallId {
        let call = self.0.cluster.event_log().next_call();
        self.with_boot(|boot| {
            boot.calls.insert(call);
            boot.put_in_order(&mut action, boot_id);
        });
        let within = world::nanos(within);
        self.record(RunEvent::CallBegan { call, by: self.name(), action, within });
        call
    }

    /// Records the end of a call.
    pub(super) fn end(&self, call: CallId, answer: Answer) {
        self.with_boot(|boot| boot.calls.remove(&call));
        self.record(RunEvent::CallEnded { call, answer });
    }

    pub(super) fn make_netns(&self, container: &str) {
        self.with_boot(|boot| boot.netns.insert(container.to_owned()));
    }

    /// An interface is up, and the runtime lists its sandbox.
    pub(super) fn up(&self, attachment: &Attachment, addresses: BTreeSet<IpAddr>) {
        self.with_boot(|boot| {
            boot.listed.insert(attachment.container.clone());
            boot.up.insert(attachment.clone(), addresses.clone());
        });
        self.record(RunEvent::InterfaceUp { attachment: attachment.clone(), addresses });
    }

    /// The same with an address from whereabouts.
    pub(super) fn up_foreign(&self, attachment: &Attachment, pod: &Pod, address: IpAddr) {
        let result = CachedResult { address, pod: pod.names.clone() };
        self.files().results.insert(attachment.clone(), result);
        self.with_boot(|boot| {
            boot.listed.insert(attachment.container.clone());
            boot.up.insert(attachment.clone(), BTreeSet::from([address]));
        });
        let (attachment, identity) = (attachment.clone(), pod.identity.clone());
        self.record(RunEvent::ForeignUp { attachment, address, identity });
    }

    /// An interface is removed with its network namespace.
    pub(super) fn take_down(&self, attachment: &Attachment) {
        let was = self.with_boot(|boot| {
            boot.netns.remove(&attachment.container);
            boot.up.remove(attachment)
        });
        if was.flatten().is_some() {
            self.record(RunEvent::InterfaceDown { attachment: attachment.clone() });
        }
    }

    /// The runtime no longer lists a sandbox.
    pub(super) fn unlist(&self, container: &str) {
        self.with_boot(|boot| boot.listed.remove(container));
    }

    /// Sandboxes that the runtime lists.
    pub(super) fn listed(&self) -> BTreeSet<String> {
        self.with_boot(|boot| boot.listed.clone()).unwrap_or_default()
    }

    /// Does the network namespace of a container exist?
    pub(crate) fn has_netns(&self, container: &str) -> bool {
        self.with_boot(|boot| boot.netns.contains(container)).unwrap_or(false)
    }

    /// Runs one more place for pods, until it ends or the node goes down. Does nothing if the node is down.
    pub(super) fn add_place(&self, place: impl Future<Output = ()> + 'static) {
        let process = self.with_boot(|boot| {
            boot.pods += 1;
            boot.process
        });
        if let Some(process) = process {
            world::spawn(process, place);
        }
    }

    /// A place runs no more pods.
    pub(super) fn pod_ended(&self) {
        self.with_boot(|boot| boot.pods -= 1);
    }

    /// Have all pods ended?
    pub fn is_quiet(&self) -> bool {
        self.with_boot(|boot| boot.pods == 0).unwrap_or(false)
    }

    /// The agent finished a round. `clean` is when it began, if it found nothing to do.
    pub(super) fn set_clean(&self, clean: Option<Moment>) {
        self.with_boot(|boot| boot.clean = clean);
    }

    fn with_boot<T>(&self, f: impl FnOnce(&mut Boot) -> T) -> Option<T> {
        self.0.state.lock().boot.as_mut().map(f)
    }
}

/// Whether a return to a snapshot lies between two stamps as the judge sees them, and has undone the first. The cluster
/// takes that one for the newer.
pub(crate) fn is_undone_before(first: Stamp, second: Stamp) -> bool {
    let (first, second) = (first.ns / SUSPENDED_NS, second.ns / SUSPENDED_NS);
    first % 10 == 1 && second == first + 1
}
