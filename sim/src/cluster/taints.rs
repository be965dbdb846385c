//! Two nodes take turns to be tainted as out of service, rightly or wrongly, while two controllers watch.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use futures::future::{Either, join, select};
use quorate_proto::v1;
use quorate_proto::v1::admin_client::AdminClient;
use quorate_proto::v1::controller_client::ControllerClient;
use quorate_state::State;
use quorate_state::types::NodeKey;
use serde_json::json;
use tonic::Status;

use super::losses::retry;
use super::operator::{GaveUp, NAME, timed};
use super::workloads::Pod;
use super::{Cluster, Crash, WAIT_FOR_AGENTS};
use crate::event::{LostAddress, RunEvent};
use crate::node::{Node, Role};
use crate::runtime::world::{self, chance};
use crate::wire::{CLUSTER, node_to_wire};

/// How long a node must be silent, as with default settings.
pub(super) const SILENCE: Duration = Duration::from_secs(WAIT_FOR_AGENTS.as_secs() / 3);
/// Deadline of a call.
const PATIENCE: Duration = Duration::from_millis(500);
/// Name of the pool, the network and the namespace.
const POOL: &str = "tainted";

const OFF: &str = "taints: the pods of a node that is off keep their addresses";
const WAITS: &str = "taints: a successor asks before the release";
const HEARD: &str = "taints: a tainted node is heard";
const SILENT: &str = "taints: the report of a tainted node undoes the release";
/// What happens here. A campaign must have seen all of it.
pub(crate) const STEPS: [&str; 4] = [OFF, WAITS, HEARD, SILENT];

struct Taints<'a> {
    cluster: &'a Cluster,
    /// The name of the tainted node.
    tainted: RefCell<Option<String>>,
}

impl Cluster {
    /// Taints a node in each round. The pods of a StatefulSet and of a virtual machine move if it is really off.
    ///
    /// # Errors
    /// A pod does not start, or the cluster does not record one.
    pub async fn taint_nodes(&self) -> Result<(), GaveUp> {
        if !self.leader_knows(State::has_version_5) {
            return Ok(());
        }
        let run = Taints { cluster: self, tainted: RefCell::default() };
        match select(pin!(run.rounds()), pin!(join(run.control(), run.control()))).await {
            Either::Left((result, _)) => result,
            Either::Right((_, rounds)) => rounds.await,
        }
    }
}

impl Taints<'_> {
    async fn rounds(&self) -> Result<(), GaveUp> {
        let spec =
            v1::PoolSpec { name: POOL.into(), cidr: "10.93.0.0/24".into(), ..Default::default() };
        let request = v1::CreatePoolRequest { spec: Some(spec) };
        let create =
            async |wire| AdminClient::new(wire).create_pool(timed(request.clone(), PATIENCE)).await;
        self.cluster.repeat("create a pool", create).await?;
        let [mut own, mut other] = ["x", "y"]
            .map(|name| Node::new(self.cluster, Role::Scripted, node_to_wire(name), name));
        for node in [&own, &other] {
            node.boot();
            node.start_agent();
        }
        let mut pods = Vec::new();
        for workload in ["db-0", "virt-launcher-vm-"] {
            pods.push(start(&own, workload).await?);
        }
        for _ in 0..3 {
            if chance(60) {
                self.switch_off((&own, &other), &mut pods).await?;
                (own, other) = (other, own);
            } else if chance(50) {
                self.taint_heard(&own).await;
            } else {
                self.taint_silent(&own, &other).await?;
            }
        }
        Ok(())
    }

    async fn switch_off(
        &self,
        (off, other): (&Node, &Node),
        pods: &mut [Pod],
    ) -> Result<(), GaveUp> {
        off.power_off(false);
        for pod in pods.iter() {
            off.record(RunEvent::PodUses { pod: pod.attachment.container.clone(), address: None });
        }
        // The leader can have been on that node.
        if chance(30) {
            self.cluster.end(self.cluster.leader().as_slice(), Crash::Power, SILENCE);
        }
        world::sleep(if chance(50) { SILENCE } else { Duration::ZERO }).await;
        self.tainted.replace(Some(off.name()));
        world::pause(0, 1_000).await;
        if self.holds_any(off) == Some(true) {
            self.cluster.record_step(WAITS);
        }
        for pod in pods {
            let successor = start(other, pod.workload).await?;
            if successor.address != pod.address {
                other.record(RunEvent::LostAddress(LostAddress::OtherAddress(
                    pod.workload.to_owned(),
                )));
            }
            *pod = successor;
        }
        self.cluster.record_step(OFF);
        self.tainted.take();
        off.boot();
        off.start_agent();
        Ok(())
    }

    async fn taint_heard(&self, node: &Node) {
        let since = world::now();
        self.tainted.replace(Some(node.name()));
        while world::now() < since + world::nanos(2 * SILENCE) {
            world::pause(20, 50).await;
            if self.holds_any(node) == Some(false) {
                return node
                    .record(RunEvent::LostAddress(LostAddress::HeardNodeReleased(node.name())));
            }
        }
        self.tainted.take();
        self.cluster.record_step(HEARD);
    }

    /// Its pods run on. Other pods must not get their addresses while the pool has room.
    async fn taint_silent(&self, node: &Node, other: &Node) -> Result<(), GaveUp> {
        let until_it_holds = async |any| {
            retry("wait for a tainted node", async || (self.holds_any(node)? == any).then_some(()))
                .await
        };
        node.kill_agent();
        self.tainted.replace(Some(node.name()));
        until_it_holds(false).await?;
        start(other, "web-").await?;
        self.tainted.take();
        node.start_agent();
        until_it_holds(true).await?;
        self.cluster.record_step(SILENT);
        Ok(())
    }

    /// Whether a node has an address of a workload that returns. `None` without a leader.
    fn holds_any(&self, node: &Node) -> Option<bool> {
        let key = NodeKey { cluster: CLUSTER.to_owned(), name: node.name() };
        let leader = self.cluster.replica(self.cluster.leader()?)?;
        let holds =
            |state: &State| state.allocations_of_node(&key, None).any(|it| it.pod.name == "db-0");
        Some(leader.machine.read(holds))
    }

    /// One controller, for ever.
    async fn control(&self) {
        loop {
            world::pause(200, 600).await;
            drop(world::timeout(4 * PATIENCE, self.control_once()).await);
        }
    }

    async fn control_once(&self) -> Result<(), Status> {
        let address = self.cluster.address(self.cluster.any_seat());
        let mut client = ControllerClient::new(self.cluster.net().channel(0, NAME, &address));
        let question = |in_service| {
            timed(v1::AskAboutNodesRequest { cluster: CLUSTER.to_owned(), in_service }, PATIENCE)
        };
        let is_tainted = |name: &String| self.tainted.borrow().as_ref() == Some(name);
        let answer = client.ask_about_nodes(question(Vec::new())).await?.into_inner();
        let in_service = answer.awaited.into_iter().filter(|name| !is_tainted(name)).collect();
        client.ask_about_nodes(question(in_service)).await?;
        // Unlike the real one, it also asks at random times, which the leader must refuse.
        let careless = self.tainted.borrow().clone().filter(|_| chance(20));
        for name in
            BTreeSet::from_iter(answer.silent.into_iter().filter(is_tainted).chain(careless))
        {
            let node = Some(node_to_wire(&name));
            client.release_node(timed(v1::ReleaseNodeRequest { node }, PATIENCE)).await?;
        }
        Ok(())
    }
}

/// Starts a pod as a kubelet does: with one sandbox after the other, until an ADD succeeds.
async fn start(node: &Node, workload: &'static str) -> Result<Pod, GaveUp> {
    let attempt = async || Pod::try_start(node, POOL, workload, json!({})).await;
    retry("start a pod", attempt).await
}
