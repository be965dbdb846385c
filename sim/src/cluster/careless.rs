//! A careless operator, who retires, accepts, skips and renames two living machines at random, with and without `--force`, and
//! releases the addresses of their pods. New pods often ask for an address that is in use.
//!
//! That can give duplicates, which the other judges allow nowhere. So these machines have an address space of their own.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_proto::storage::v1::command::Command;
use quorate_proto::v1;
use quorate_proto::v1::admin_client::AdminClient;
use rand::RngExt;
use rand::seq::IteratorRandom;
use serde_json::{Value, json};
use tonic::Code;

use super::Cluster;
use super::deleted::SILENCE;
use super::operator::{PATIENCE, PAUSE, timed};
use crate::event::{Attachment, Careless, Moment, RunEvent};
use crate::network::Wire;
use crate::node::plugin::CniCall;
use crate::node::{Node, RENAMED, Role};
use crate::runtime::world::{self, chance, pause};
use crate::wire::node_to_wire;

/// The address space, the pool and the network.
const SPACE: &str = "careless";
/// The first names of the machines, and their ids.
const MACHINES: [&str; 2] = ["careless-a", "careless-b"];
/// Pods that run on each at a time.
const PLACES: usize = 2;
/// How often the operator looks whether a report has come, or a replica has been called.
const POLL: Duration = Duration::from_millis(10);

const REFUSED: &str = "careless: a living machine is not retired";
const OLD_NAME_KEPT: &str = "careless: an old name that has a claim is not retired";
const RETIRED: &str = "careless: a living machine is retired";
const RELEASED: &str = "careless: the address of a running pod is released";
const ACCEPTED: &str = "careless: a machine is accepted, as its error advises";
const MISTAKEN: &str = "careless: the wrong machine is accepted";
const SKIPPED: &str = "careless: a living machine is skipped";
const NEW_NAME: &str = "careless: a machine is renamed";
const PROTECTED: &str = "careless: a report protects a pod again";
const NOT_FRESH: &str = "careless: a fresh cluster is refused";
/// What happens here. A campaign must have seen all of it.
pub(crate) const STEPS: [&str; 10] = [
    OLD_NAME_KEPT,
    REFUSED,
    RETIRED,
    RELEASED,
    ACCEPTED,
    MISTAKEN,
    SKIPPED,
    NEW_NAME,
    PROTECTED,
    NOT_FRESH,
];

/// The two machines. Clones share them.
#[derive(Clone)]
struct Site {
    cluster: Cluster,
    nodes: [Node; 2],
    /// The running pods by name, each with the number of its machine.
    pods: Arc<Mutex<BTreeMap<String, (usize, IpAddr)>>>,
    /// The claim that each machine has prepared.
    claims: Arc<Mutex<[Option<String>; 2]>>,
    /// Whether the last ADD on each machine has said that it is retired.
    is_retired: Arc<Mutex<[bool; 2]>>,
}

impl Cluster {
    /// All names that these machines can have, if the plan has them.
    pub(super) fn careless_nodes(&self) -> Vec<v1::Node> {
        let names =
            MACHINES.into_iter().flat_map(|name| [name.to_owned(), format!("{name}{RENAMED}")]);
        names
            .filter(|_| self.plan().has_careless_operator)
            .map(|name| node_to_wire(&name))
            .collect()
    }

    /// Starts the machines and their operator.
    pub fn start_careless_operator(&self) {
        if !self.plan().has_careless_operator {
            return;
        }
        let nodes = MACHINES.map(|name| Node::new(self, Role::Scripted, node_to_wire(name), name));
        let (pods, claims, is_retired) = Default::default();
        let site = Site { cluster: self.clone(), nodes, pods, claims, is_retired };
        for (machine, node) in site.nodes.iter().enumerate() {
            node.boot();
            node.start_agent();
            for place in 0..PLACES {
                world::spawn(0, site.clone().run_pods(machine, place));
            }
            if self.plan().has_careless_claims {
                world::spawn(0, site.clone().run_claims(machine));
            }
        }
        world::spawn(0, site.clone().skip_in_recoveries());
        world::spawn(0, site.operate());
    }

    /// After the loss of all disks: tries `cluster init --fresh` on a replica that a node with pods has called.
    pub(super) async fn try_fresh_cluster(&self) {
        if !self.plan().has_careless_operator {
            return;
        }
        let called = || self.0.called_with_pods.lock().clone();
        world::timeout(PATIENCE, world::until(POLL, || called().is_some()))
            .await
            .unwrap_or_default();
        let Some(seat) = (0..self.size()).find(|seat| Some(self.address(*seat)) == called()) else {
            return;
        };
        let request = timed(v1::InitClusterRequest { fresh: true, ..Default::default() }, PATIENCE);
        match self.admin(seat).init_cluster(request).await {
            Ok(_) => {
                self.record(RunEvent::Careless(Careless::FreedUnderPods("cluster init --fresh")))
            }
            Err(_) => self.record_step(NOT_FRESH),
        }
    }

    /// Notes that the empty replica at this address has heard of running pods.
    pub(crate) fn note_called_with_pods(&self, address: &str) {
        *self.0.called_with_pods.lock() = Some(address.to_owned());
    }
}

fn network() -> Value {
    json!({"ipam": {"space": SPACE, "pools": [SPACE]}})
}

fn attachment(pod: &str) -> Attachment {
    Attachment {
        node: String::new(),
        network: SPACE.into(),
        container: pod.into(),
        ifname: "eth0".into(),
    }
}

impl Site {
    fn record(&self, event: Careless) {
        self.cluster.record(RunEvent::Careless(event));
    }

    fn admin(&self) -> AdminClient<Wire> {
        self.cluster.admin(world::rng(|rng| rng.random_range(0..self.cluster.size())))
    }

    fn any_pod(&self, only: Option<usize>) -> Option<(String, IpAddr)> {
        let pods = self.pods.lock();
        let wanted = pods.iter().filter(|(_, (machine, _))| only.is_none_or(|it| it == *machine));
        world::rng(|rng| wanted.choose(rng)).map(|(name, (_, address))| (name.clone(), *address))
    }

    /// Runs one pod after the other. Those of the first place stay long, and the others try to take their addresses.
    async fn run_pods(self, machine: usize, place: usize) {
        let node = &self.nodes[machine];
        while !self.cluster.is_winding_down() {
            let name = format!("{}-{}", MACHINES[machine], node.new_container());
            let pod = v1::Pod {
                namespace: SPACE.into(),
                name: name.clone(),
                uid: name.clone(),
                identity: None,
            };
            node.start_sandbox(&name, &pod);
            let requested = self.any_pod(None).filter(|_| chance(40)).map(|(_, address)| address);
            let config = network();
            let began = world::now();
            let added = node
                .add(&attachment(&name), CniCall { config, pod, requested, ..CniCall::default() })
                .await;
            self.is_retired.lock()[machine] = added == Err("NODE_RETIRED");
            if let Some(address) = added.ok().and_then(|mut all| all.pop_first()) {
                self.pods.lock().insert(name.clone(), (machine, address));
                self.record(Careless::Starts { pod: name.clone(), machine, address, began });
                pause(50, if place == 0 { 6_000 } else { 200 }).await;
                self.pods.lock().remove(&name);
                self.record(Careless::Ends(name.clone()));
            }
            node.stop_sandbox(&name);
            node.del(&attachment(&name), false).await;
            node.unlist(&name);
            pause(20, 150).await;
        }
    }

    /// Prepares one claim after the other. No report can say that their pods run.
    async fn run_claims(self, machine: usize) {
        let node = &self.nodes[machine];
        while !self.cluster.is_winding_down() {
            let uid = format!("{}{}", Attachment::CLAIM, node.new_container());
            let call = CniCall { config: network(), is_claim: true, ..CniCall::default() };
            if node.add(&attachment(&uid), call).await.is_ok() {
                self.claims.lock()[machine] = Some(uid.clone());
                pause(500, 6_000).await;
                self.claims.lock()[machine] = None;
            }
            node.del(&attachment(&uid), false).await;
            pause(20, 150).await;
        }
    }

    /// The claim of a machine, and the name that its ledger record has.
    fn claim(&self, machine: usize) -> Option<(String, String)> {
        let uid = self.claims.lock()[machine].clone()?;
        let record = self.nodes[machine].files().record(&attachment(&uid))?;
        Some((uid, record.attachment.node))
    }

    /// Skips each name sooner or later, whether its machine reports or not.
    async fn skip_in_recoveries(self) {
        loop {
            world::until(PAUSE, || self.cluster.is_recovering()).await;
            for node in self.cluster.careless_nodes() {
                pause(0, 100).await;
                let request =
                    timed(v1::ExcuseNodeRequest { node: Some(node), force: false }, PATIENCE);
                if self.admin().excuse_node(request).await.is_ok() {
                    self.cluster.record_step(SKIPPED);
                }
            }
        }
    }

    async fn operate(self) {
        while !self.cluster.is_winding_down() {
            self.make_pool().await;
            pause(50, 300).await;
            let machine = world::rng(|rng| rng.random_range(0..MACHINES.len()));
            let node = &self.nodes[machine];
            if self.is_retired.lock()[machine]
                && self.accept(machine, MACHINES[machine], false).await
            {
                self.cluster.record_step(ACCEPTED);
            }
            match world::rng(|rng| rng.random_range(0..8)) {
                0 | 1 => self.retire_after_report(machine).await,
                2 => drop(self.retire(machine, &self.any_name(machine), true).await),
                3 | 4 => self.release(machine).await,
                5 if self.accept(machine, MACHINES[1 - machine], chance(50)).await => {
                    self.cluster.record_step(MISTAKEN)
                }
                6 if !node.name().ends_with(RENAMED) => {
                    node.take_new_name();
                    self.cluster.record_step(NEW_NAME);
                    if self.claim(machine).is_some() {
                        self.retire_after_report(machine).await;
                    }
                }
                _ => node.kill_agent(),
            }
            pause(0, 300).await;
            if chance(70) {
                self.report(machine).await;
            }
        }
        self.nodes.iter().for_each(Node::kill_agent);
    }

    /// Creates the pool, also after it was lost.
    async fn make_pool(&self) {
        let (space, name, cidr) = (SPACE.into(), SPACE.into(), "10.98.0.0/27".into());
        let spec = v1::PoolSpec { space, name, cidr, cool_down_ms: Some(0), ..Default::default() };
        drop(
            self.admin()
                .create_pool(timed(v1::CreatePoolRequest { spec: Some(spec) }, PATIENCE))
                .await,
        );
    }

    async fn accept(&self, machine: usize, machine_id: &str, force: bool) -> bool {
        let node = Some(node_to_wire(&self.nodes[machine].name()));
        let request = v1::AcceptNodeRequest { node, machine_id: machine_id.to_owned(), force };
        self.admin().accept_node(timed(request, PATIENCE)).await.is_ok()
    }

    /// A machine's present name, or its first one.
    fn any_name(&self, machine: usize) -> String {
        if chance(30) { MACHINES[machine].to_owned() } else { self.nodes[machine].name() }
    }

    /// Retires one name of a machine. Returns when the answer came, and the containers that have lost their addresses.
    async fn retire(
        &self,
        machine: usize,
        name: &str,
        force: bool,
    ) -> Result<(Moment, Vec<String>), Code> {
        let request = v1::RetireNodeRequest {
            node: Some(node_to_wire(name)),
            machine_id: String::new(),
            force,
        };
        self.record(Careless::Frees(machine));
        let answer = self.admin().retire_node(timed(request, PATIENCE)).await;
        let answered = world::now();
        self.settle(machine).await;
        let released = answer.map_err(|status| status.code()).inspect_err(|code| {
            if *code == Code::FailedPrecondition {
                self.cluster.record_step(REFUSED);
            }
        })?;
        let released =
            Vec::from_iter(released.into_inner().released.into_iter().map(|it| it.container_id));
        if name == self.nodes[machine].name() && !released.is_empty() {
            self.cluster.record_step(RETIRED);
        }
        Ok((answered, released))
    }

    /// Without `--force`, the leader that has just heard of a running pod or a claim must refuse.
    async fn retire_after_report(&self, machine: usize) {
        self.nodes[machine].kill_agent();
        self.cluster.net().drain().await;
        let term = || {
            self.cluster.leader().and_then(|seat| self.cluster.replica(seat)).map(|it| it.term())
        };
        let (since, first_term, claim) = (world::now(), term(), self.claim(machine));
        let reported = self.report(machine).await;
        let claim = claim.filter(|_| self.nodes[machine].has_reported(since));
        let name = claim.as_ref().map_or_else(|| self.any_name(machine), |(_, name)| name.clone());
        let is_present = name == self.nodes[machine].name();
        let (answered, released) = match self.retire(machine, &name, false).await {
            Ok(done) => done,
            Err(Code::FailedPrecondition) if claim.is_some() && !is_present => {
                return self.cluster.record_step(OLD_NAME_KEPT);
            }
            Err(_) => return,
        };
        let is_running = |pod: &String| self.pods.lock().contains_key(pod);
        let frees_pods = is_present && !released.is_empty() && reported.iter().any(is_running);
        let frees_claim =
            claim == self.claim(machine) && claim.is_some_and(|(uid, _)| released.contains(&uid));
        // The leader's clock may run at double speed.
        let is_soon = answered - since < world::nanos(SILENCE / 3);
        if is_soon && first_term.is_some() && first_term == term() && (frees_pods || frees_claim) {
            self.record(Careless::FreedUnderPods("node retire"));
        }
    }

    async fn release(&self, machine: usize) {
        let Some((_, address)) = self.any_pod(Some(machine)) else { return };
        let request = v1::ListAddressesRequest { space: SPACE.into(), ..Default::default() };
        let Ok(listed) = self.admin().list_addresses(timed(request, PATIENCE)).await else {
            return;
        };
        let is_it = |it: &v1::AddressInfo| {
            let owner = it.allocation.as_ref().and_then(|it| it.attachment.as_ref());
            it.address == address.to_string()
                && owner.is_some_and(|it| it.container_id.starts_with(MACHINES[machine]))
        };
        let Some(v1::AddressInfo { space, address, allocation: Some(owner), .. }) =
            listed.into_inner().addresses.into_iter().find(is_it)
        else {
            return;
        };
        let request = v1::ReleaseAddressRequest {
            waits_for: String::new(),
            space,
            address,
            attachment: owner.attachment,
            if_revision: owner.revision,
        };
        self.record(Careless::Frees(machine));
        if self.admin().release_address(timed(request, PATIENCE)).await.is_ok() {
            self.cluster.record_step(RELEASED);
        }
        self.settle(machine).await;
    }

    /// Waits until no copy of the operator's last request can take effect any more.
    async fn settle(&self, machine: usize) {
        // A follower may have forwarded it.
        self.cluster.net().drain().await;
        self.cluster.net().drain().await;
        if self.cluster.decide(Command::Note(Default::default())).await.is_some() {
            self.record(Careless::HasFreed(machine));
        }
    }

    /// Restarts a machine's agent, and waits for its report. Returns the pods that ran before, if it has come.
    async fn report(&self, machine: usize) -> Vec<String> {
        let (node, began) = (&self.nodes[machine], world::now());
        let pods = Vec::from_iter(
            self.pods
                .lock()
                .iter()
                .filter(|(_, (on, _))| *on == machine)
                .map(|(name, _)| name.clone()),
        );
        node.kill_agent();
        node.start_agent();
        world::until(POLL, || node.has_reported(began) || self.cluster.is_winding_down()).await;
        if !node.has_reported(began) {
            return Vec::new();
        }
        if !pods.is_empty() {
            self.record(Careless::Reported { pods: pods.clone(), began });
            self.cluster.record_step(PROTECTED);
        }
        pods
    }
}
