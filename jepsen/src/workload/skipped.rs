//! A node runs on without its agent, so the recovery after a restore skips it. Half of its pods have ended since the backup,
//! and pods of a second node have their addresses. All of them come back, during the recovery and after it.
//!
//! With [`FROM_RELEASE`](crate::plan::FROM_RELEASE), the operator upgrades the cluster after the skip.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::FutureExt as _;
use futures::future::join_all;
use quorate_client::Client;
use quorate_proto::v1;
use quorate_testbed::binaries::Release;
use quorate_testbed::cluster::PATIENCE;
use quorate_testbed::requests;
use rand::Rng;
use tokio::time::Instant;

use super::recovery::{self, CALL, ROUND};
use super::task::Task;
use super::{Setting, Workload};
use crate::checker::takeover::{SKIPPED, skipped};
use crate::history::call::{Answer, Owner};
use crate::history::site::{Act, Ipam, Job};
use crate::nemesis::loss::BACKUP;
use crate::stop::wait_until;

/// The workload.
pub const WORKLOAD: Workload = Workload {
    name: "skipped-node",
    about: "pods come back on a node that a recovery skips; needs restore-backup",
    // Not used: the pods have their own pace.
    rate: 20,
    prepare: |setting| prepare(setting).boxed(),
    drive: |setting| drive(setting).boxed(),
    finish: |setting| finish(setting).boxed(),
    checkers: &[skipped::check],
};

const POOL: &str = "skipped";
/// The node that reports.
const RIVAL: &str = "rival";
/// The first container of each pod, and the one with which it comes back: the same as for a claim, the next sandbox, or the
/// next launcher pod. Every second pod ends after the backup.
const CONTAINERS: [(&str, &str); 6] = [
    ("claim0.2", "claim0.2"),
    ("claim1.2", "claim1.2"),
    ("pod0.2", "pod0.4"),
    ("pod1.2", "pod1.4"),
    ("vm0.2", "vm0.4"),
    ("vm1.2", "vm1.4"),
];

/// The pods of both nodes, and the operator.
struct Nodes {
    client: Client,
    operator: Task,
    pods: Vec<Pod>,
    rivals: Vec<Pod>,
}

struct Pod {
    task: Task,
    owner: Owner,
    /// Its ledger record, while it runs.
    record: Option<v1::Claim>,
}

async fn prepare(setting: &Setting) -> Result<()> {
    let (client, cidr) = (setting.stage.client()?, "10.61.0.0/24".into());
    let spec =
        v1::PoolSpec { name: POOL.into(), cidr, cool_down_ms: Some(0), ..Default::default() };
    client.create_pool(v1::CreatePoolRequest { spec: Some(spec) }, PATIENCE).await?;
    let task = |process| Task::new(&setting.recorder, setting.plan.seed, process);
    let pod = |at, node, container: &str| Pod {
        task: task(at),
        owner: owner(node, container),
        record: None,
    };
    let pods = (1..).zip(CONTAINERS).map(|(at, (first, _))| pod(at, SKIPPED, first)).collect();
    let rivals = (7..10).map(|at| pod(at, RIVAL, &format!("rival{at}.2"))).collect();
    let mut nodes = Nodes { client, operator: task(0), pods, rivals };
    ensure!(nodes.add_all(PATIENCE).await, "a pod got no address");
    setting.kept.put(nodes);
    Ok(())
}

async fn drive(setting: &Setting) -> Result<()> {
    let mut nodes = setting.kept.take::<Nodes>().context("the pods were not started")?;
    let (mut is_saved, mut is_restored) = (false, false);
    while wait_until(Instant::now() + ROUND, &setting.stop).await {
        if !is_saved && setting.stage.folder.join(BACKUP).exists() {
            is_saved = true;
            nodes.reuse_addresses().await;
        }
        match recovery::is_running(&nodes.client, &mut nodes.operator).await {
            Ok(true) => {
                is_restored = true;
                // After a fault, the next round begins like this one.
                drop(nodes.recover(setting).await);
            }
            Ok(false) if is_restored => drop(nodes.add_all(CALL).await),
            Ok(false) | Err(_) => {}
        }
    }
    setting.kept.put(nodes);
    Ok(())
}

/// Ends the conflicts as `docs/operate/skipped-nodes.md` says. Every pod of the skipped node must run then.
async fn finish(setting: &Setting) -> Result<()> {
    let mut nodes = setting.kept.take::<Nodes>().context("the pods are gone")?;
    let client = nodes.client.clone();
    while recovery::is_running(&client, &mut nodes.operator).await? {
        nodes.recover(setting).await?;
    }
    nodes.add_all(PATIENCE).await;
    join_all(nodes.rivals.iter_mut().map(|pod| pod.stop(&client))).await;
    let listed = client.list_reservations(Default::default(), PATIENCE).await?;
    for v1::Reservation { space, first, last, .. } in listed.reservations {
        let request = v1::DeleteReservationRequest { space, first, last };
        client.delete_reservation(request, PATIENCE).await?;
    }
    ensure!(nodes.add_all(PATIENCE).await, "a pod gets no address after the conflicts have ended");
    Ok(())
}

impl Nodes {
    /// Whether all ADDs have succeeded.
    async fn add_all(&mut self, time: Duration) -> bool {
        let adds = self.pods.iter_mut().map(|pod| pod.add(&self.client, Vec::new(), time));
        !join_all(adds).await.contains(&false)
    }

    async fn reuse_addresses(&mut self) {
        for (pod, rival) in self.pods.iter_mut().step_by(2).zip(&mut self.rivals) {
            let addresses = pod.addresses();
            pod.stop(&self.client).await;
            rival.add(&self.client, addresses, CALL).await;
        }
        for (pod, (_, next)) in self.pods.iter_mut().zip(CONTAINERS) {
            pod.owner = owner(SKIPPED, next);
        }
    }

    /// Skips the node and tries to finish the recovery. From the upgrade on, all ADDs are tried after each step.
    async fn recover(&mut self, setting: &Setting) -> Result<()> {
        let version = self.skip().await?;
        if self.operator.rng.random() {
            self.report().await?;
        }
        if version <= Release::V0_2.cluster_version() {
            self.operator.begin(Act::Operate { job: Job::Upgrade, target: String::new() });
            let answer = self.client.upgrade_cluster(Default::default(), PATIENCE).await;
            self.operator.end(answer.as_ref().map(|_| Answer::Done));
            answer?;
        }
        self.add_all(CALL).await;
        // After an upgrade, the recovery waits for every node again.
        self.skip().await?;
        self.report().await?;
        self.add_all(CALL).await;
        let nodes = [SKIPPED, RIVAL].map(requests::node).to_vec();
        recovery::finish(setting, &self.client, &mut self.operator, nodes).await;
        Ok(())
    }

    /// Returns the cluster version.
    async fn skip(&self) -> Result<u32> {
        let request = v1::ExcuseNodeRequest { node: Some(requests::node(SKIPPED)) };
        let answer = self.client.excuse_node(request, CALL).await?;
        Ok(answer.header.unwrap_or_default().cluster_version)
    }

    async fn report(&self) -> Result<()> {
        let claims = self.rivals.iter().filter_map(|pod| pod.record.clone()).collect();
        let node = Some(requests::node(RIVAL));
        self.client.report(v1::ReportRequest { node, claims, ..Default::default() }, CALL).await?;
        Ok(())
    }
}

impl Pod {
    fn attachment(&self) -> v1::Attachment {
        requests::attachment(self.owner.node(), POOL, self.owner.container())
    }

    fn addresses(&self) -> Vec<String> {
        let cidrs = self.record.iter().flat_map(|record| &record.addresses);
        cidrs.map(|cidr| cidr.replace("/24", "")).collect()
    }

    /// Whether it has succeeded.
    async fn add(&mut self, client: &Client, requested: Vec<String>, time: Duration) -> bool {
        let (name, number) = self.owner.container().split_once('.').unwrap_or_default();
        let name = match self.owner.vm() {
            Some(vm) => format!("virt-launcher-{vm}-{number:x>5}"),
            None => name.to_owned(),
        };
        let request = v1::AllocateRequest {
            pod: Some(v1::Pod { uid: name.clone(), ..requests::pod("default", &name) }),
            requested,
            live_migration: true,
            ..requests::allocate(&self.attachment(), POOL)
        };
        self.task.begin(Act::Start { owner: self.owner.clone(), plugin: Ipam::Quorate });
        let answer = client.allocate(request, time).await;
        let answer = answer.map(|answer| self.record = Some(recovery::claim(answer)));
        let addresses = self.addresses();
        self.task.end(answer.as_ref().map(|()| Answer::Plugin { addresses, gateway: None }));
        answer.is_ok()
    }

    async fn stop(&mut self, client: &Client) {
        self.record = None;
        self.task.begin(Act::Stop { owner: self.owner.clone() });
        let answer = client.release(requests::release(&self.attachment()), CALL).await;
        self.task.end(answer.as_ref().map(|_| Answer::Done));
    }
}

fn owner(node: &str, container: &str) -> Owner {
    Owner::new(node, POOL, container, "eth0")
}
