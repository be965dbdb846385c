//! A node runs on without its agent, so the recovery after a restore skips it. Half of its pods have ended since the backup,
//! and pods of a second node have their addresses. All of them come back, during the recovery and after it.
//!
//! If the backup is from before an upgrade, so is the first skip. The two nodes have an address space of their own, since the
//! other judges count on an agent.

use std::net::IpAddr;
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use quorate_proto::v1;
use quorate_proto::v1::admin_client::AdminClient;
use quorate_server::codec::batch::VERSION;
use serde_json::json;
use tonic::{Code, Status};

use super::operator::{GaveUp, PATIENCE, PAUSE, timed};
use super::{Cluster, Crash};
use crate::event::{Attachment, RunEvent};
use crate::node::plugin::CniCall;
use crate::node::{Node, Role};
use crate::plan::Disaster;
use crate::pods::controller::LAUNCHER;
use crate::runtime::world::{self, chance};
use crate::wire::node_to_wire;

/// The node without an agent, and the name of the address space, the pool and the network.
const SILENT: &str = "silent";
/// The node that reports.
const RIVAL: &str = "rival";
/// A node that does not exist. The recovery cannot end before the operator has skipped it too.
const LAST: &str = "last";
/// How long the disaster waits at most for the pods of that node.
const REUSE_WITHIN: Duration = Duration::from_millis(500);

const SKIPPED_EARLY: &str = "skipped node: the upgrade comes after the skip";
const LEADER_DIED: &str = "skipped node: the leader dies after the skip";
const WAITS: &str = "skipped node: an ADD waits for the recovery";
const DISPUTED: &str = "skipped node: a repeated ADD is refused for a conflict";
const CONFLICT_ENDED: &str = "skipped node: the operator ends a conflict";

/// What happens here. A campaign must have seen all of it.
pub(crate) const STEPS: [&str; 5] = [SKIPPED_EARLY, LEADER_DIED, WAITS, DISPUTED, CONFLICT_ENDED];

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
    rivals: Vec<Pod>,
    rival: Node,
}

impl Cluster {
    /// These nodes, if the plan has them.
    pub(super) fn silent_and_rival(&self) -> Vec<v1::Node> {
        let is_restored = matches!(self.plan().disaster, Some(Disaster::Restored { .. }));
        let names = [SILENT, RIVAL, LAST].into_iter();
        names.filter(|_| is_restored && self.plan().skips_running_node).map(node_to_wire).collect()
    }
}

impl SkippedNode {
    /// Starts the pods of the silent node, if the plan has it.
    pub(crate) async fn start(cluster: &Cluster) -> Result<Option<SkippedNode>, GaveUp> {
        if cluster.silent_and_rival().is_empty() {
            return Ok(None);
        }
        let (space, name, cidr) = (SILENT.into(), SILENT.into(), "10.99.0.0/24".into());
        let spec = v1::PoolSpec { space, name, cidr, cool_down_ms: Some(0), ..Default::default() };
        let request = v1::CreatePoolRequest { spec: Some(spec) };
        let create =
            async |wire| AdminClient::new(wire).create_pool(timed(request.clone(), PATIENCE)).await;
        cluster.repeat("create a pool", create).await?;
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
            rivals: Vec::new(),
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
    }

    /// Runs beside the operator who replaces the cluster, and tries all ADDs after each step.
    pub(crate) async fn recover(&mut self, has_backup: bool) -> Result<(), GaveUp> {
        let cluster = self.cluster.clone();
        world::until(PAUSE, || cluster.is_recovering() && cluster.is_settled()).await;
        if !has_backup {
            cluster.skip(SILENT).await?;
            cluster.skip(LAST).await?;
            return cluster.skip(RIVAL).await;
        }
        if chance(30) {
            self.report().await;
        }
        cluster.skip(SILENT).await?;
        if cluster.leader_version().is_some_and(|version| version < VERSION) {
            cluster.record_step(SKIPPED_EARLY);
        }
        if chance(50) {
            self.report().await;
        }
        if chance(30) && cluster.end(cluster.leader().as_slice(), Crash::Power, PAUSE * 5) > 0 {
            cluster.record_step(LEADER_DIED);
        }
        // Until then, an ADD can get the address of another pod.
        world::until(PAUSE, || cluster.leader_version() == Some(VERSION)).await;
        self.add_all().await?;
        // After an upgrade, the recovery waits for every node again.
        cluster.skip(SILENT).await?;
        self.add_all().await?;
        self.report().await;
        cluster.skip(LAST).await?;
        while cluster.is_recovering() {
            self.add_all().await?;
            world::sleep(PAUSE).await;
        }
        self.add_all().await?;
        self.end_conflicts().await
    }

    async fn add_all(&mut self) -> Result<(), GaveUp> {
        try_join_all(self.pods.iter_mut().map(|pod| pod.add(&self.cluster, None))).await.map(drop)
    }

    /// Starts the agent of the second node, and waits for its next report.
    async fn report(&self) {
        let since = world::now();
        self.rival.start_agent();
        world::until(PAUSE, || self.rival.has_reported(since)).await;
    }

    /// Follows `docs/operate/skipped-nodes.md`. Every pod of the silent node must run then.
    async fn end_conflicts(&mut self) -> Result<(), GaveUp> {
        for rival in &mut self.rivals {
            let Some(first) = rival.address.map(|it| it.to_string()) else { continue };
            rival.end().await;
            world::until(PAUSE, || self.rival.files().spool().is_empty()).await;
            let request =
                v1::DeleteReservationRequest { space: SILENT.into(), first, last: String::new() };
            let delete = async |wire| {
                let request = timed(request.clone(), PATIENCE);
                match AdminClient::new(wire).delete_reservation(request).await {
                    Ok(_) => self.cluster.record_step(CONFLICT_ENDED),
                    // An earlier attempt has deleted it.
                    Err(status) if status.code() == Code::NotFound => {}
                    Err(status) => return Err(status),
                }
                Ok(())
            };
            self.cluster.repeat("delete a reservation", delete).await?;
        }
        self.add_all().await?;
        self.rival.kill_agent();
        self.pods.iter().find(|pod| pod.address.is_none()).map_or(Ok(()), |pod| {
            let last = format!("{} still gets no address", pod.name);
            Err(GaveUp { doing: "end the conflicts", tries: 1, last })
        })
    }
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

    /// Repeats an ADD until it succeeds, or is refused for a recovery or a conflict.
    async fn add(&mut self, cluster: &Cluster, requested: Option<IpAddr>) -> Result<(), GaveUp> {
        let (attachment, pod) = self.sandbox();
        self.node.start_sandbox(&attachment.container, &pod);
        let config = json!({"ipam": {"space": SILENT, "pools": [SILENT], "liveMigration": true}});
        let call = CniCall { config, pod, requested, ..CniCall::default() };
        let attempt = async |_wire| {
            match self.node.add(&attachment, call.clone()).await {
                Ok(mut addresses) => return Ok(addresses.pop_first()),
                Err("RECOVERING") => cluster.record_step(WAITS),
                // No other pod has the address of one that has run all the time.
                Err("ADDRESS_TAKEN") if self.is_back && self.address.is_none() => {
                    cluster.record_step(DISPUTED)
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
