//! A node runs on without its agent, so the recovery after a restore skips it. Half of its pods have ended since the backup,
//! and pods of a second node have their addresses. All of them come back, during the recovery and after it. The node has also
//! started pods that the backup lacks. New pods get none of their addresses, although these pods are cut off. If the plan probes,
//! an operator then accepts the risk, and they answer.
//!
//! At last its agent starts, and an operator releases the address of a running pod by force. A pod of another plugin answers a
//! probe too. The two nodes have an address space of their own, since the other judges count on an agent.

mod kept_back;

use std::net::{IpAddr, Ipv4Addr};
use std::pin::pin;
use std::time::Duration;

use futures::future::{join_all, select, try_join_all};
use quorate_proto::mac::Mac;
use quorate_proto::reason::IN_DOUBT;
use quorate_proto::v1;
use quorate_proto::v1::admin_client::AdminClient;
use quorate_proto::v1::ipam_client::IpamClient;
use quorate_server::codec::view;
use quorate_shim::failure::ADDRESS_IN_USE;
use quorate_state::{FORCED_REUSE_AFTER_MS, Key, LOWEST_VERSION, Record, State};
use serde_json::{Value, json};
use tonic::Status;

use super::operator::{GaveUp, PATIENCE, PAUSE, timed};
use super::{Cluster, Crash};
use crate::event::{Attachment, Probed, RunEvent};
use crate::network::Wire;
use crate::node::plugin::CniCall;
use crate::node::{Node, Role};
use crate::plan::Disaster;
use crate::pods::blue::cache_result;
use crate::pods::controller::LAUNCHER;
use crate::runtime::world::{self, chance};
use crate::wire::{node_to_wire, to_wire};

/// The node without an agent, and the name of the address space, the pool and the network.
const SILENT: &str = "silent";
/// The node that reports.
const RIVAL: &str = "rival";
/// A node that does not exist. The recovery cannot end before the operator has skipped it too.
const LAST: &str = "last";
/// How long the disaster waits at most for the pods of that node.
const REUSE_WITHIN: Duration = Duration::from_millis(500);

/// How many pods it starts after the backup, and how many the other node starts after the recovery.
const LATE_PODS: u8 = 2;
/// A range whose lower half has the addresses of those pods.
const RANGE_OF_LATE: &str = "10.99.0.7-10.99.0.10/24";
/// The address of a pod of another plugin: the first of its range while a node is unreported.
const FOREIGN: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 99, 0, 102));
/// How long the agent may take to import that pod.
const IMPORT_WITHIN: Duration = Duration::from_secs(2);

const LEADER_DIED: &str = "skipped node: the leader dies after the skip";
const WAITS: &str = "skipped node: an ADD waits for the recovery";
const DISPUTED: &str = "skipped node: a repeated ADD is refused for a conflict";
const UNKNOWN: &str = "skipped node: pods start while its own are unknown";
const PROTECTED: &str = "skipped node: a report undoes an operator's release";
const DOUBTED: &str = "skipped node: an ADD is refused in doubt";
const ANSWERED: &str = "skipped node: its pod answers a probe";
const IMPORTED: &str = "skipped node: a pod that has answered a probe is imported";
const OUTLIVED: &str = "skipped node: networks outlive their pool";
const ROUTER_REFUSED: &str = "skipped node: a network names a pod as its router";
const POOL_LOST: &str = "skipped node: the range of a lost pool gets no address";

/// What happens here. A campaign must have seen all of it.
pub(crate) const STEPS: [&str; 11] = [
    LEADER_DIED,
    WAITS,
    DISPUTED,
    UNKNOWN,
    PROTECTED,
    DOUBTED,
    ANSWERED,
    IMPORTED,
    OUTLIVED,
    ROUTER_REFUSED,
    POOL_LOST,
];

/// How a pod comes back.
#[derive(Clone, Copy)]
enum Return {
    /// With the same attachment, as a claim does.
    Repeated,
    NextSandbox,
    NextLauncher,
}

/// A pod, or the launcher pods of one virtual machine.
struct Pod {
    node: Node,
    name: String,
    returns: Return,
    is_back: bool,
    /// Set while it runs.
    address: Option<IpAddr>,
}

/// The pods of both nodes.
pub(crate) struct SkippedNode {
    cluster: Cluster,
    pods: Vec<Pod>,
    /// The silent node's pods that the backup lacks.
    late: Vec<Pod>,
    rivals: Vec<Pod>,
    /// Whether one of them has an address of a pool that is newer than the backup.
    uses_newer_pool: bool,
    silent: Node,
    rival: Node,
}

impl Cluster {
    /// These nodes, if the plan has them.
    pub(super) fn silent_and_rival(&self) -> Vec<v1::Node> {
        let is_restored = matches!(self.plan().disaster, Some(Disaster::Restored { .. }));
        let names = [SILENT, RIVAL, LAST].into_iter();
        names.filter(|_| is_restored && self.plan().skips_running_node).map(node_to_wire).collect()
    }

    /// Whether addresses are in doubt because of an unreported node. Other doubts end by themselves.
    fn doubts_a_node(&self) -> bool {
        self.leader_knows(|state| state.doubted_node().is_some())
    }

    pub(super) fn leader_knows(&self, fact: impl FnOnce(&State) -> bool) -> bool {
        let leader = self.leader().and_then(|seat| self.replica(seat));
        leader.is_some_and(|it| it.machine.read(fact))
    }

    /// Skips the unreported nodes again, by force. The scenario of the silent node does that at its own time.
    pub(super) async fn accept_risks_of_others(&self) -> Result<(), GaveUp> {
        self.accept_risks(|name| name != SILENT).await
    }

    /// The same for the unreported nodes with these names.
    pub(crate) async fn accept_risks(&self, counts: impl Fn(&str) -> bool) -> Result<(), GaveUp> {
        let skip = async |wire: Wire| {
            let leader = self.leader().and_then(|seat| self.replica(seat));
            let leader = leader.ok_or_else(|| Status::unavailable("no leader"))?;
            let is_doubted = |(key, record)| match (key, record) {
                (Key::Node(key), Record::Node(it))
                    if it.skipped.is_some() && !it.is_risk_accepted =>
                {
                    Some(key)
                }
                _ => None,
            };
            let mut doubted =
                leader.machine.read(|state| Vec::from_iter(state.records().filter_map(is_doubted)));
            doubted.retain(|it| counts(&it.name));
            for node in doubted {
                let request = v1::ExcuseNodeRequest { node: Some(view::node(&node)), force: true };
                AdminClient::new(wire.clone()).excuse_node(timed(request, PATIENCE)).await?;
            }
            Ok(())
        };
        self.repeat("accept the risk", skip).await
    }
}

impl SkippedNode {
    /// Starts the pods of the silent node, if the plan has it.
    pub(crate) async fn start(cluster: &Cluster) -> Result<Option<SkippedNode>, GaveUp> {
        if cluster.silent_and_rival().is_empty() {
            return Ok(None);
        }
        create_pool(cluster, SILENT, "10.99.0.0/24", &[]).await?;
        let [silent, rival] = [SILENT, RIVAL].map(|name| {
            let node = Node::new(cluster, Role::Scripted, node_to_wire(name), name);
            node.boot();
            node.install();
            node
        });
        let ways = [Return::Repeated, Return::NextSandbox, Return::NextLauncher].repeat(2);
        let pods = ways.into_iter().enumerate().map(|(at, way)| Pod::new(&silent, at, way));
        let mut node = SkippedNode {
            cluster: cluster.clone(),
            pods: pods.collect(),
            late: Vec::new(),
            rivals: Vec::new(),
            uses_newer_pool: false,
            silent: silent.clone(),
            rival,
        };
        node.add_all().await?;
        Ok(Some(node))
    }

    /// After the backup: ends half of the pods, and gives their addresses to the other node as far as the faults allow.
    pub(crate) async fn reuse_addresses(&mut self) {
        let cluster = &self.cluster;
        let reuse = async |at: usize, pod: &mut Pod| {
            let (address, mut rival) = (pod.address, Pod::new(&self.rival, at, Return::Repeated));
            pod.end().await;
            rival.add(cluster, address).await.ok().map(|()| rival)
        };
        let half = self.pods.iter_mut().enumerate().step_by(2);
        let all = join_all(half.map(|(at, pod)| world::timeout(REUSE_WITHIN, reuse(at, pod))));
        self.rivals = all.await.into_iter().flatten().flatten().collect();
        self.pods.iter_mut().for_each(|pod| pod.is_back = true);
        let start = async |at: u8| {
            let mut pod = Pod::new(&self.silent, 10 + usize::from(at), Return::Repeated);
            // These addresses follow those of the first pods.
            pod.add(cluster, Some(IpAddr::from([10, 99, 0, 7 + at]))).await.ok().map(|()| pod)
        };
        let all = join_all((0..LATE_PODS).map(|at| world::timeout(REUSE_WITHIN, start(at))));
        self.late = all.await.into_iter().flatten().flatten().collect();
        self.uses_newer_pool =
            world::timeout(REUSE_WITHIN, self.use_newer_pool()).await.is_ok_and(|runs| runs);
    }

    /// Runs beside the operator who replaces the cluster, and tries all ADDs after each step.
    pub(crate) async fn recover(&mut self, has_backup: bool) -> Result<(), GaveUp> {
        let cluster = self.cluster.clone();
        world::until(PAUSE, || cluster.is_recovering() && cluster.is_settled()).await;
        if has_backup && chance(30) {
            self.report().await;
        }
        world::until(PAUSE, || cluster.leader_version() >= Some(LOWEST_VERSION)).await;
        if !has_backup {
            cluster.skip(SILENT).await?;
            cluster.skip(LAST).await?;
            return cluster.skip(RIVAL).await;
        }
        cluster.skip(SILENT).await?;
        if chance(50) {
            self.report().await;
        }
        if chance(30) && cluster.end(cluster.leader().as_slice(), Crash::Power, PAUSE * 5) > 0 {
            cluster.record_step(LEADER_DIED);
        }
        self.add_all().await?;
        self.report().await;
        cluster.skip(LAST).await?;
        while cluster.is_recovering() {
            self.add_all().await?;
            world::sleep(PAUSE).await;
        }
        self.add_all().await?;
        self.start_new_pods().await?;
        self.aim_at_cut_off_pods().await;
        if cluster.plan().probes {
            self.start_probing_pods().await?;
        }
        self.change_space().await?;
        self.cluster.accept_risks(|_| true).await?;
        self.use_lost_pool().await;
        self.end_conflicts().await?;
        self.release_by_force().await?;
        self.outlive_a_pool().await?;
        self.keep_back_from_a_pool().await?;
        if cluster.plan().probes {
            self.import_answering_pod().await?;
        }
        Ok(())
    }

    async fn add_all(&mut self) -> Result<(), GaveUp> {
        try_join_all(self.pods.iter_mut().map(|pod| pod.add(&self.cluster, None))).await.map(drop)
    }

    async fn report(&self) {
        report(&self.rival).await;
    }

    /// Starts pods that must not get the addresses of the late ones, which the cluster does not know.
    async fn start_new_pods(&mut self) -> Result<(), GaveUp> {
        for at in 0..usize::from(LATE_PODS) {
            let mut pod = Pod::new(&self.rival, 10 + at, Return::Repeated);
            pod.add(&self.cluster, None).await?;
            self.rivals.push(pod);
        }
        if !self.late.is_empty() {
            self.cluster.record_step(UNKNOWN);
        }
        Ok(())
    }

    /// Asks for the addresses of the late pods, which answer no probe: by filling their range, and by a range with nothing else.
    async fn aim_at_cut_off_pods(&mut self) {
        for at in 40..43 {
            self.try_pod(at, json!({"space": SILENT, "range": RANGE_OF_LATE})).await;
        }
        let only = |last| {
            let range = format!("10.99.0.{last}-10.99.0.{last}/24");
            json!({"space": SILENT, "range": range, "probe": false})
        };
        self.try_pod(43, only(7)).await;
        self.try_after_kill(44, only(8)).await;
    }

    /// The first ADD of a pod is killed, often before its abort. Its DEL comes before or after the ADD of the next sandbox.
    async fn try_after_kill(&mut self, number: usize, ipam: Value) {
        let (node, pod) = (self.rival.clone(), Pod::new(&self.rival, number, Return::NextSandbox));
        let (killed, names) = pod.sandbox();
        let call = CniCall { config: json!({"ipam": ipam}), pod: names, ..CniCall::default() };
        select(pin!(node.add(&killed, call)), pin!(world::pause(0, 10))).await;
        if chance(70) {
            node.del(&killed, false).await;
        }
        self.try_sandbox(Pod { is_back: true, ..pod }, ipam).await;
        node.del(&killed, false).await;
    }

    /// One attempt to start a pod on the second node.
    async fn try_pod(&mut self, number: usize, ipam: Value) {
        self.try_sandbox(Pod::new(&self.rival, number, Return::Repeated), ipam).await;
    }

    async fn try_sandbox(&mut self, mut pod: Pod, ipam: Value) {
        let (attachment, names) = pod.sandbox();
        self.rival.start_sandbox(&attachment.container, &names);
        let call = CniCall { config: json!({"ipam": ipam}), pod: names, ..CniCall::default() };
        match self.rival.add(&attachment, call).await {
            Ok(mut addresses) if !self.rival.has_skipped_probe(&attachment.container) => {
                pod.uses(addresses.pop_first());
            }
            Err(IN_DOUBT) => self.cluster.record_step(DOUBTED),
            _ => {}
        }
        self.rivals.push(pod);
    }

    /// Accepts the risk, and fills the range of the late pods. Only the probe keeps the new pods from their addresses.
    async fn start_probing_pods(&mut self) -> Result<(), GaveUp> {
        self.cluster.accept_risks(|_| true).await?;
        // The ADDs that have failed in doubt have left those addresses to cool down.
        world::sleep(Duration::from_millis(FORCED_REUSE_AFTER_MS * 11 / 10)).await;
        let late = self.late.iter().filter_map(|pod| pod.address);
        self.cluster.devices().extend(late.map(|address| (address, Mac::default())));
        for at in 30..36 {
            self.try_pod(at, json!({"space": SILENT, "range": RANGE_OF_LATE, "probe": true})).await;
        }
        let mut late = self.late.iter().filter_map(|pod| pod.address);
        if self.cluster.leader_knows(|state| late.any(|it| state.has_answered(SILENT, it))) {
            self.cluster.record_step(ANSWERED);
        }
        Ok(())
    }

    /// The network gets another space under its running pods. The next pod must not get the address of one of them.
    async fn change_space(&mut self) -> Result<(), GaveUp> {
        let Some(address) = self.rivals.iter().find_map(|pod| pod.address) else { return Ok(()) };
        self.cluster.accept_risks(|_| true).await?;
        let range = format!("{address}-{address}/24");
        self.try_pod(50, json!({"space": "changed", "range": range, "probe": false})).await;
        Ok(())
    }

    /// After the silent node has reported, no reservation of a probe may be left.
    async fn check_reservations(&self) -> Result<(), GaveUp> {
        let request = v1::ListReservationsRequest { space: SILENT.into(), ..Default::default() };
        let list = async |wire| {
            AdminClient::new(wire).list_reservations(timed(request.clone(), PATIENCE)).await
        };
        for left in self.cluster.repeat("list reservations", list).await?.into_inner().reservations
        {
            self.cluster.record(RunEvent::Probed(Probed::StillReserved(left.first)));
        }
        Ok(())
    }

    /// The silent node reports. An operator then releases a late pod's address, which its next report must protect again.
    async fn release_by_force(&self) -> Result<(), GaveUp> {
        let Some(pod) = self.late.first() else { return Ok(()) };
        report(&self.silent).await;
        if self.cluster.plan().probes {
            self.check_reservations().await?;
        }
        let (attachment, address) = (Some(to_wire(&pod.sandbox().0)), pod.address);
        let release = async |wire: Wire| {
            let request = v1::GetAttachmentRequest { caller: None, attachment: attachment.clone() };
            let found =
                IpamClient::new(wire.clone()).get_attachment(timed(request, PATIENCE)).await?;
            // An earlier attempt has released it.
            let Some(found) = found.into_inner().allocation else { return Ok(()) };
            let request = v1::ReleaseAddressRequest {
                waits_for: String::new(),
                space: SILENT.into(),
                address: address.map(|it| it.to_string()).unwrap_or_default(),
                attachment: attachment.clone(),
                if_revision: found.revision,
            };
            AdminClient::new(wire).release_address(timed(request, PATIENCE)).await.map(drop)
        };
        self.cluster.repeat("release an address", release).await?;
        report(&self.silent).await;
        let mut rival = Pod { is_back: true, ..Pod::new(&self.rival, 20, Return::Repeated) };
        rival.add(&self.cluster, address).await?;
        self.cluster.record_step(PROTECTED);
        self.silent.kill_agent();
        Ok(())
    }

    /// A pod of another plugin answers a probe while its agent is away. The agent then imports it, which explains the answer.
    async fn import_answering_pod(&mut self) -> Result<(), GaveUp> {
        let cluster = self.cluster.clone();
        let (attachment, names) = Pod::new(&self.silent, 60, Return::Repeated).sandbox();
        self.silent.make_netns(&attachment.container);
        self.silent.start_sandbox(&attachment.container, &names);
        let ipam = json!({"type": "whereabouts", "network_name": SILENT, "range": "10.99.0.0/24"});
        cache_result(&self.silent, &attachment, &names, &ipam, FOREIGN);
        cluster.devices().insert(FOREIGN, Mac::default());
        let range = "10.99.0.100-10.99.0.103/24";
        self.try_pod(60, json!({"space": SILENT, "range": range, "probe": true})).await;
        if !cluster.leader_knows(|state| state.has_answered(SILENT, FOREIGN)) {
            return Ok(());
        }
        self.silent.start_agent();
        let is_imported = || {
            cluster.leader_knows(|state| {
                state.owners_from(SILENT, FOREIGN).any(|(it, _)| it == FOREIGN)
            })
        };
        if world::timeout(IMPORT_WITHIN, world::until(PAUSE, is_imported)).await.is_ok() {
            cluster.record_step(IMPORTED);
            self.check_reservations().await?;
        }
        self.silent.kill_agent();
        Ok(())
    }

    /// Ends the pods of the second node. Every pod of the silent node must run then, with nothing to clean up.
    async fn end_conflicts(&mut self) -> Result<(), GaveUp> {
        // So far, the doubt has guarded the disputed addresses too.
        self.cluster.accept_risks(|_| true).await?;
        self.add_all().await?;
        for rival in &mut self.rivals {
            rival.end().await;
        }
        world::until(PAUSE, || self.rival.files().spool().is_empty()).await;
        self.add_all().await?;
        self.rival.kill_agent();
        self.pods.iter().find(|pod| pod.address.is_none()).map_or(Ok(()), |pod| {
            let last = format!("{} still gets no address", pod.name);
            Err(GaveUp { doing: "end the conflicts", tries: 1, last })
        })
    }
}

/// Creates a pool without a cool-down in the space of these nodes.
async fn create_pool(
    cluster: &Cluster,
    name: &str,
    cidr: &str,
    exclude: &[&str],
) -> Result<(), GaveUp> {
    let exclude = exclude.iter().map(ToString::to_string).collect();
    let (space, name, cidr) = (SILENT.into(), name.into(), cidr.into());
    let spec =
        v1::PoolSpec { space, name, cidr, exclude, cool_down_ms: Some(0), ..Default::default() };
    let request = v1::CreatePoolRequest { spec: Some(spec) };
    let create =
        async |wire| AdminClient::new(wire).create_pool(timed(request.clone(), PATIENCE)).await;
    cluster.repeat("create a pool", create).await.map(drop)
}

/// Starts the agent of a node, and waits for its next report.
async fn report(node: &Node) {
    let since = world::now();
    node.start_agent();
    world::until(PAUSE, || node.has_reported(since)).await;
}

impl Pod {
    fn new(node: &Node, number: usize, returns: Return) -> Pod {
        let name = format!("{}{number}", node.name());
        Pod { node: node.clone(), name, returns, is_back: false, address: None }
    }

    /// Its present sandbox.
    fn sandbox(&self) -> (Attachment, v1::Pod) {
        let changing = format!("{}-{:x>5}", self.name, if self.is_back { 4 } else { 2 });
        let (container, name) = match self.returns {
            Return::Repeated => (self.name.clone(), self.name.clone()),
            Return::NextSandbox => (changing, self.name.clone()),
            Return::NextLauncher => (changing.clone(), format!("{LAUNCHER}{changing}")),
        };
        let attachment = Attachment {
            node: self.node.name(),
            network: SILENT.into(),
            container,
            ifname: "eth0".into(),
        };
        (attachment, v1::Pod { namespace: SILENT.into(), uid: name.clone(), name, identity: None })
    }

    /// Repeats an ADD until it succeeds, or is refused for a recovery, a conflict or a doubt.
    async fn add(&mut self, cluster: &Cluster, requested: Option<IpAddr>) -> Result<(), GaveUp> {
        let (attachment, pod) = self.sandbox();
        self.node.start_sandbox(&attachment.container, &pod);
        let config = json!({"ipam": {"space": SILENT, "pools": [SILENT], "liveMigration": true}});
        let call = CniCall { config, pod, requested, ..CniCall::default() };
        let is_target = self.is_back && matches!(self.returns, Return::NextLauncher);
        let has_ended = self.is_back && self.address.is_none();
        let attempt = async |_wire| {
            match self.node.add(&attachment, call.clone()).await {
                Ok(mut addresses) => return Ok(addresses.pop_first()),
                Err("RECOVERING") => cluster.record_step(WAITS),
                // No other pod has the address of one that has run all the time.
                Err("ADDRESS_TAKEN") if has_ended => cluster.record_step(DISPUTED),
                // The target of a migration never probes, and a pod that has ended has no claim to its address.
                Err(IN_DOUBT) if (is_target || has_ended) && cluster.doubts_a_node() => {
                    cluster.record_step(DOUBTED)
                }
                Err(ADDRESS_IN_USE) => {
                    cluster.record(RunEvent::AssignedInUse { pod: self.name.clone() });
                }
                Err(reason) => return Err(Status::unknown(reason)),
            }
            Ok(None)
        };
        if let Some(address) = cluster.repeat("start a pod", attempt).await? {
            self.uses(Some(address));
        }
        Ok(())
    }

    async fn end(&mut self) {
        let (attachment, _) = self.sandbox();
        self.uses(None);
        self.node.stop_sandbox(&attachment.container);
        self.node.del(&attachment, false).await;
    }

    fn uses(&mut self, address: Option<IpAddr>) {
        self.address = address;
        self.node.record(RunEvent::PodUses {
            pod: self.name.clone(),
            address: address.map(|it| it.to_string()),
        });
    }
}
