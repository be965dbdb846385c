//! A node runs on without its agent, so the recovery after a restore skips it. Half of its pods have ended since the backup,
//! and pods of a second node have their addresses. All of them come back, during the recovery and after it.
//!
//! If the backup is from before an upgrade, so is the first skip. The two nodes have an address space of their own, since the
//! other judges count on an agent.

use std::time::Duration;

use futures::future::{join_all, try_join_all};
use quorate_proto::reason::Reason;
use quorate_proto::v1;
use quorate_proto::v1::admin_client::AdminClient;
use quorate_proto::v1::ipam_client::IpamClient;
use quorate_server::codec::batch::VERSION;
use tonic::{Code, Status};

use super::operator::{GaveUp, PATIENCE, PAUSE, timed};
use super::{Cluster, Crash};
use crate::client::call::classify;
use crate::client::controller::LAUNCHER;
use crate::client::{chance, node_to_wire};
use crate::event::RunEvent;
use crate::plan::Disaster;
use crate::runtime::world;

/// The node without an agent, and the name of the address space, the pool and the network.
const SILENT: &str = "silent";
/// The node that reports.
const RIVAL: &str = "rival";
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
    node: &'static str,
    name: String,
    returns: Return,
    is_back: bool,
    /// Set while it runs.
    allocation: Option<v1::Allocation>,
}

/// The pods of both nodes.
pub(crate) struct SkippedNode {
    cluster: Cluster,
    pods: Vec<Pod>,
    rivals: Vec<Pod>,
}

impl Cluster {
    /// Both nodes, if the plan has them.
    pub(super) fn silent_and_rival(&self) -> Vec<v1::Node> {
        let is_restored = matches!(self.plan().disaster, Some(Disaster::Restored { .. }));
        let names = [SILENT, RIVAL].into_iter();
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
        let ways = [Return::Repeated, Return::NextSandbox, Return::NextLauncher].repeat(2);
        let pods = ways.into_iter().enumerate().map(|(at, way)| Pod::new(SILENT, at, way));
        let mut node =
            SkippedNode { cluster: cluster.clone(), pods: pods.collect(), rivals: Vec::new() };
        node.add_all().await?;
        Ok(Some(node))
    }

    /// After the backup: ends half of the pods, and gives their addresses to the other node as far as the faults allow.
    pub(crate) async fn reuse_addresses(&mut self) {
        let cluster = &self.cluster;
        let reuse = async |at: usize, pod: &mut Pod| {
            let (address, mut rival) = (pod.address(), Pod::new(RIVAL, at, Return::Repeated));
            pod.end(cluster).await.ok()?;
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
            return cluster.skip(RIVAL).await;
        }
        if chance(30) {
            self.report(true).await?;
        }
        cluster.skip(SILENT).await?;
        if cluster.leader_version().is_some_and(|version| version < VERSION) {
            cluster.record_step(SKIPPED_EARLY);
        }
        if chance(50) {
            self.report(true).await?;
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
        self.report(false).await?;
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

    /// Reports the pods of the second node. With `more`, the recovery cannot end yet.
    async fn report(&self, more: bool) -> Result<(), GaveUp> {
        let claim = |v1::Allocation { attachment, addresses, latest, pod, .. }| {
            let (addresses, spaces) = addresses.into_iter().map(|it| (it.cidr, it.space)).unzip();
            v1::Claim { attachment, addresses, spaces, pod, stamp: latest, ..Default::default() }
        };
        let claims = self.rivals.iter().filter_map(|it| it.allocation.clone()).map(claim).collect();
        let node = Some(node_to_wire(RIVAL));
        let part = v1::ReportRequest { node, claims, more, ..Default::default() };
        let send = async |wire| IpamClient::new(wire).report(timed(part.clone(), PATIENCE)).await;
        self.cluster.repeat("report a node", send).await.map(drop)
    }

    /// Follows `docs/operate/skipped-nodes.md`. Every pod of the silent node must run then.
    async fn end_conflicts(&mut self) -> Result<(), GaveUp> {
        for rival in &mut self.rivals {
            let Some(first) = rival.address() else { continue };
            rival.end(&self.cluster).await?;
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
        self.pods.iter().find(|pod| pod.allocation.is_none()).map_or(Ok(()), |pod| {
            let last = format!("{} still gets no address", pod.name);
            Err(GaveUp { doing: "end the conflicts", tries: 1, last })
        })
    }
}

impl Pod {
    fn new(node: &'static str, number: usize, returns: Return) -> Pod {
        Pod { node, name: format!("{node}{number}"), returns, is_back: false, allocation: None }
    }

    fn address(&self) -> Option<String> {
        let cidr = &self.allocation.as_ref()?.addresses.first()?.cidr;
        cidr.split_once('/').map(|(address, _)| address.to_owned())
    }

    fn request(&self, requested: Option<String>) -> v1::AllocateRequest {
        let changing = format!("{}-{:x>5}", self.name, if self.is_back { 4 } else { 2 });
        let (container_id, name) = match self.returns {
            Return::Repeated => (self.name.clone(), self.name.clone()),
            Return::NextSandbox => (changing, self.name.clone()),
            Return::NextLauncher => (changing.clone(), format!("{LAUNCHER}{changing}")),
        };
        let (node, network, ifname) = (Some(node_to_wire(self.node)), SILENT.into(), "eth0".into());
        let choice = Some(v1::pool_choice::Choice::Pool(SILENT.into()));
        let slot = v1::Slot { choices: vec![v1::PoolChoice { choice }], space: SILENT.into() };
        v1::AllocateRequest {
            attachment: Some(v1::Attachment { node, network, container_id, ifname }),
            stamp: Some(stamp()),
            pod: Some(v1::Pod {
                namespace: SILENT.into(),
                uid: name.clone(),
                name,
                identity: None,
            }),
            slots: vec![slot],
            requested: Vec::from_iter(requested),
            live_migration: true,
            ..Default::default()
        }
    }

    /// Repeats an ADD until it succeeds, or is refused for a recovery or a conflict.
    async fn add(&mut self, cluster: &Cluster, requested: Option<String>) -> Result<(), GaveUp> {
        let request = self.request(requested);
        let refused = |status: Status| {
            match classify(&status).reason {
                Some(Reason::Recovering) => cluster.record_step(WAITS),
                // No other pod has the address of one that has run all the time.
                Some(Reason::AddressTaken) if self.is_back && self.allocation.is_none() => {
                    cluster.record_step(DISPUTED);
                }
                _ => return Err(status),
            }
            Ok(None)
        };
        let send = async |wire| {
            let answer = IpamClient::new(wire).allocate(timed(request.clone(), PATIENCE)).await;
            answer.map(|answer| answer.into_inner().allocation).or_else(refused)
        };
        if let Some(allocation) = cluster.repeat("start a pod", send).await? {
            self.allocation = Some(allocation);
            cluster.record(RunEvent::PodUses { pod: self.name.clone(), address: self.address() });
        }
        Ok(())
    }

    async fn end(&mut self, cluster: &Cluster) -> Result<(), GaveUp> {
        let attachment = self.allocation.take().and_then(|it| it.attachment);
        cluster.record(RunEvent::PodUses { pod: self.name.clone(), address: None });
        let del = v1::ReleaseRequest { attachment, stamp: Some(stamp()), ..Default::default() };
        let send = async |wire| IpamClient::new(wire).release(timed(del.clone(), PATIENCE)).await;
        cluster.repeat("end a pod", send).await.map(drop)
    }
}

fn stamp() -> v1::Stamp {
    v1::Stamp { epoch: 1, boot_ns: world::now() }
}
