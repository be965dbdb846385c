//! Two controllers name nodes as deleted, and retire them when the leader says so: the dead nodes, and further ones without
//! pods, whose agents go on calling for a while. In some runs with racks they also name the living nodes, and release the empty
//! subnets of those that are silent.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_proto::v1;
use quorate_proto::v1::controller_client::ControllerClient;
use quorate_proto::v1::ipam_client::IpamClient;
use quorate_state::State;
use quorate_state::types::NodeKey;
use rand::RngExt;
use tonic::{Code, Response};

use super::Cluster;
use super::operator::{NAME, revision, timed};
use crate::event::{Action, Answer, RunEvent};
use crate::network::Wire;
use crate::plan::Disaster;
use crate::runtime::world::{self, pause};
use crate::wire::node_to_wire;

/// The replicas' `--min-silence-s`.
pub(crate) const SILENCE: Duration = Duration::from_millis(900);
/// How much longer the operator leaves a dead node to the controllers.
pub(crate) const HEAD_START: Duration = Duration::from_secs(2);
/// Deadline of a call.
const PATIENCE: Duration = Duration::from_millis(200);
/// It asks for less than the replicas allow.
const RULE: v1::RetirementRule = v1::RetirementRule { after_ms: 1, apart_ms: 100 };

const DEAD_RETIRED: &str = "controller: retires a node that had pods";
const SILENT_RETIRED: &str = "controller: retires a node that has stopped calling";
const REFUSED: &str = "controller: a retirement is refused";
const AFTER_RESTORE: &str = "controller: retires a node after a restore";
const AFTER_OLD_VOLUMES: &str = "controller: retires a node after old volumes";
const SUBNET_RELEASED: &str = "controller: releases a subnet";
const RELEASED_AFTER_LOSS: &str = "controller: releases a subnet after a loss";

/// What happens here. A campaign must have seen all of it.
pub(crate) const STEPS: [&str; 7] = [
    DEAD_RETIRED,
    SILENT_RETIRED,
    REFUSED,
    AFTER_RESTORE,
    AFTER_OLD_VOLUMES,
    SUBNET_RELEASED,
    RELEASED_AFTER_LOSS,
];

/// The names of the nodes without pods that are not known to be retired.
type Deleted = Arc<Mutex<BTreeSet<String>>>;

impl Cluster {
    /// Starts the controllers and their nodes, if the plan has them.
    pub fn start_controllers(&self) {
        let deleted = Deleted::default();
        for number in (0..2).filter(|_| self.plan().deletes_nodes || self.plan().changes_racks()) {
            let (cluster, names) = (self.clone(), deleted.clone());
            world::spawn(0, async move { cluster.run_controller(&names).await });
            if !self.plan().deletes_nodes {
                continue;
            }
            let (cluster, names) = (self.clone(), deleted.clone());
            world::spawn(0, async move {
                for turn in (0_u32..).take_while(|_| !cluster.is_winding_down()) {
                    cluster.run_deleted_node(format!("deleted-{number}-{turn}"), &names).await;
                }
            });
        }
    }

    fn any_replica(&self) -> Wire {
        let seat = world::rng(|rng| rng.random_range(0..self.size()));
        self.net().channel(0, NAME, &self.address(seat))
    }

    /// Repeats a DEL, which makes the node known and needs a majority, with pauses up to a little more than the silence.
    async fn run_deleted_node(&self, name: String, deleted: &Deleted) {
        deleted.lock().insert(name.clone());
        let attachment = v1::Attachment {
            node: Some(node_to_wire(&name)),
            network: "none".to_owned(),
            container_id: "none".to_owned(),
            ifname: "none".to_owned(),
        };
        for boot_ns in 1..world::rng(|rng| rng.random_range(2..8)) {
            let (attachment, stamp) =
                (Some(attachment.clone()), Some(v1::Stamp { epoch: 1, boot_ns }));
            let request =
                timed(v1::ReleaseRequest { attachment, stamp, ..Default::default() }, PATIENCE);
            let began = world::now();
            if IpamClient::new(self.any_replica()).release(request).await.is_ok() {
                self.record(RunEvent::DeletedNodeHeard { node: name.clone(), began });
            }
            pause(20, 1_000).await;
        }
    }

    async fn run_controller(&self, deleted: &Deleted) {
        let mut survived = None;
        while !self.is_winding_down() {
            pause(30, 150).await;
            if self.is_recovering() {
                survived = self.plan().disaster;
            }
            let renamed = self.nodes().into_iter().flat_map(|node| node.earlier_names());
            let names = self.dead_nodes().into_iter().chain(renamed).chain(deleted.lock().clone());
            let gone = Vec::from_iter(names);
            let living = self.node_names().into_iter().filter(|_| self.plan().changes_racks());
            let request = v1::PublishDeletedNodesRequest {
                cluster: crate::wire::CLUSTER.to_owned(),
                nodes: gone
                    .iter()
                    .cloned()
                    .chain(living)
                    .map(|name| v1::DeletedNode { name, ..Default::default() })
                    .collect(),
                rule: self.plan().deletes_nodes.then_some(RULE),
                status: None,
                subnets_after_ms: self.plan().changes_racks().then_some(RULE.after_ms),
            };
            let mut client = ControllerClient::new(self.any_replica());
            let Ok(answer) = client.publish_deleted_nodes(timed(request, PATIENCE)).await else {
                continue;
            };
            let answer = answer.into_inner();
            for node in answer.with_empty_subnets {
                pause(0, 100).await;
                self.release_subnets(node, survived).await;
            }
            for due in answer.due.into_iter().filter(|due| gone.contains(&due.name)) {
                // The node may call while a controller asks Kubernetes once more.
                pause(0, 100).await;
                if self.plan().meets_limits || !self.is_silent_with_pods(&due.name) {
                    self.retire_deleted(due.name, deleted, survived).await;
                }
            }
        }
    }

    /// Whether this is the old name of a machine that may be silent, with addresses that its new name lacks. That a
    /// retirement frees them under their pods is a stated limit.
    fn is_silent_with_pods(&self, name: &str) -> bool {
        let lately = world::now().saturating_sub(world::nanos(SILENCE / 4));
        let is_silent = self.nodes().iter().any(|node| {
            node.earlier_names().iter().any(|old| old == name) && !node.has_published(lately)
        });
        let key = NodeKey { cluster: crate::wire::CLUSTER.to_owned(), name: name.to_owned() };
        let are_all_moved = |state: &State| {
            state.allocations_of_node(&key, None).all(|it| state.is_under_two_names(&it))
        };
        let leader = self.leader().and_then(|seat| self.replica(seat));
        is_silent && !leader.is_some_and(|leader| leader.machine.read(are_all_moved))
    }

    async fn release_subnets(&self, node: String, survived: Option<Disaster>) {
        let request =
            v1::ReleaseSubnetsRequest { node: Some(node_to_wire(&node)), after_ms: RULE.after_ms };
        let call = self.begin(Action::ReleaseSubnets { node });
        let mut client = ControllerClient::new(self.any_replica());
        let answer =
            client.release_subnets(timed(request, PATIENCE)).await.map(Response::into_inner);
        if answer.as_ref().is_ok_and(|it| !it.released.is_empty()) {
            self.record_step(if survived.is_some() {
                RELEASED_AFTER_LOSS
            } else {
                SUBNET_RELEASED
            });
        }
        self.end_change(call, answer.map(|it| it.header));
    }

    async fn retire_deleted(&self, node: String, deleted: &Deleted, survived: Option<Disaster>) {
        let (call, began) = (self.begin(Action::RetireNode { node: node.clone() }), world::now());
        let request = v1::RetireDeletedNodeRequest {
            node: Some(node_to_wire(&node)),
            rule: Some(RULE),
            ..Default::default()
        };
        let mut client = ControllerClient::new(self.any_replica());
        let answer = match client.retire_deleted_node(timed(request, PATIENCE)).await {
            Ok(answer) => {
                let answer = answer.into_inner();
                if deleted.lock().remove(&node) {
                    self.record_step(SILENT_RETIRED);
                } else if !answer.released.is_empty() {
                    self.record_step(DEAD_RETIRED);
                }
                match survived {
                    Some(Disaster::Restored { .. }) => self.record_step(AFTER_RESTORE),
                    Some(Disaster::OldVolumes { .. }) => self.record_step(AFTER_OLD_VOLUMES),
                    Some(Disaster::Initialized) | None => {}
                }
                self.record(RunEvent::DeletedNodeRetired { node, began });
                Answer::Done { revision: revision(answer.header) }
            }
            Err(status) => {
                if status.code() == Code::Aborted {
                    self.record_step(REFUSED);
                }
                // A copy of the request may have succeeded.
                Answer::Unknown { why: status.message().to_owned() }
            }
        };
        self.record(RunEvent::CallEnded { call, answer });
    }
}
