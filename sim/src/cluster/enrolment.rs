//! Two more Kubernetes clusters, without pods. Nodes of one enrol and renew until their certificates end. Of the other, the
//! state has only the registration, and the operator of a recovery forgets it at first.
//!
//! A simulation has no TLS. So this proposes the commands that a leader makes once it has verified a token or a certificate.

use std::time::Duration;

use futures::channel::oneshot;
use openraft::Instant as _;
use quorate_proto::storage::v1::{self as storage, command::Command, enrol::Proof};
use quorate_proto::v1;
use quorate_server::api::access::Access;
use quorate_server::api::{Call, Edge};
use quorate_server::types::Moment;
use quorate_state::{Done, Outcome};
use rand::RngExt;

use super::Cluster;
use crate::event::RunEvent;
use crate::runtime::world::{chance, pause};
use crate::runtime::{SimRuntime, world};

/// The cluster whose nodes enrol.
pub(super) const WEST: &str = "west";
/// The cluster whose nodes have never called.
pub(super) const NORTH: &str = "north";
/// Deadline of a command.
const PATIENCE: Duration = Duration::from_millis(500);
/// So short that certificates expire in outages.
const LIFETIME_MS: u64 = 900;

const REVOKED: &str = "certificate: revoked";
const RETIRED: &str = "certificate: retired";
const REPLACED: &str = "certificate: replaced";
pub(super) const OMISSION_REFUSED: &str =
    "recovery: a list without a registered cluster is refused";

/// What happens here. A campaign must have seen all of it.
pub(crate) const STEPS: [&str; 4] = [REVOKED, RETIRED, REPLACED, OMISSION_REFUSED];

impl Cluster {
    /// Starts the other clusters, if the plan has them.
    pub fn start_enrolments(&self) {
        for rack in ["a", "b"].into_iter().filter(|_| self.plan().enrols) {
            let cluster = self.clone();
            world::spawn(0, async move {
                for number in (0_u32..).take_while(|_| !cluster.is_winding_down()) {
                    cluster.run_node(&format!("{rack}{number}")).await;
                }
            });
        }
    }

    /// The life of one node. `None` if it cannot enrol, as when its invitation was lost, or if the run ends.
    async fn run_node(&self, name: &str) -> Option<()> {
        let mut own = self.enrol(name).await?;
        while chance(75) {
            own = self.renew(name, &own).await?;
        }
        let began = world::now();
        let (step, command) = match world::rng(|rng| rng.random_range(0..3)) {
            0 => {
                let request = v1::RevokeRequest {
                    subject: format!("node/{WEST}/{name}"),
                    ..Default::default()
                };
                (
                    REVOKED,
                    Command::Revoke(storage::Revoke {
                        request: Some(request),
                        serial: world::wall_ms(0),
                    }),
                )
            }
            1 => (
                RETIRED,
                Command::RetireNode(storage::RetireNode {
                    node: Some(node(WEST, name)),
                    ..Default::default()
                }),
            ),
            _ => (REPLACED, signing(name, Proof::Renews(own.clone())).0),
        };
        self.decide(command).await?.ok()?;
        self.record_step(step);
        self.record(RunEvent::CertificateEnded { node: name.to_owned(), began });
        for _ in 0..3 {
            self.renew(name, &own).await;
        }
        Some(())
    }

    pub(super) async fn enrol(&self, name: &str) -> Option<storage::CertificateId> {
        for cluster in [WEST, NORTH] {
            self.decide(registration(cluster)).await?.ok()?;
        }
        let proof = if chance(50) {
            let invite =
                storage::Invite { node: Some(node(WEST, name)), token_hash: name.to_owned() };
            self.decide(Command::Invite(invite)).await?.ok()?;
            Proof::Invitation(name.to_owned())
        } else {
            Proof::ServiceAccount(WEST.to_owned())
        };
        let (command, key) = signing(name, proof);
        certificate(&self.decide(command).await?, key)
    }

    async fn renew(
        &self,
        name: &str,
        own: &storage::CertificateId,
    ) -> Option<storage::CertificateId> {
        pause(50, 400).await;
        let (command, key) = signing(name, Proof::Renews(own.clone()));
        let new = certificate(&self.decide(command).await?, key);
        self.record(RunEvent::RenewalAnswered { node: name.to_owned(), is_granted: new.is_some() });
        new
    }

    /// Whether the state of a replica has a recovery that must wait for [`NORTH`].
    pub(super) fn awaits_north(&self) -> bool {
        (0..self.size()).filter_map(|seat| self.replica(seat)).any(|replica| {
            replica.machine.read(|state| {
                state.cluster().recovering.is_some() && state.registrations().contains_key(NORTH)
            })
        })
    }

    /// Skips one node of each of these clusters in a recovery, and returns them for its list.
    pub(super) async fn skip_other_clusters(&self, with_north: bool) -> Vec<v1::Node> {
        let names = [WEST].into_iter().chain(with_north.then_some(NORTH));
        let nodes: Vec<_> =
            names.filter(|_| self.plan().enrols).map(|cluster| node(cluster, "idle")).collect();
        for node in &nodes {
            self.propose(Command::ExcuseNode(node.clone())).await;
        }
        nodes
    }

    /// Repeats a command until it is decided. `None` if the run ends first.
    pub(super) async fn decide(&self, command: Command) -> Option<Outcome> {
        while !self.is_winding_down() {
            // Answers get lost too, which the network would do to a call.
            if let Some(outcome) = self.propose(command.clone()).await.filter(|_| chance(85)) {
                return Some(outcome);
            }
            pause(20, 200).await;
        }
        None
    }

    /// Proposes a command in the process of the leader. `None` if its outcome is unknown.
    pub(super) async fn propose(&self, command: Command) -> Option<Outcome> {
        let seat = self.leader()?;
        let edge = Edge::new(self.replica(seat)?, Access::Open);
        let (answer, answered) = oneshot::channel();
        world::spawn(self.process(seat)?, async move {
            let call = Call { deadline: Moment::<SimRuntime>::now() + PATIENCE, caller: None };
            drop(answer.send(edge.decide(command, call).await));
        });
        Some(answered.await.ok()?.ok()?.1)
    }
}

pub(super) fn node(cluster: &str, name: &str) -> v1::Node {
    v1::Node { cluster: cluster.to_owned(), name: name.to_owned() }
}

/// The command that registers a Kubernetes cluster.
pub(super) fn registration(cluster: &str) -> Command {
    let [name, uid, issuer, account, keys] = [cluster; 5].map(str::to_owned);
    let cluster = Some(v1::KubernetesCluster { name, uid, issuer, account, keys });
    Command::RegisterCluster(storage::RegisterCluster { cluster, may_rename: false })
}

/// The command that records a new key of a node, and that key.
fn signing(name: &str, proof: Proof) -> (Command, String) {
    let key = world::rng(|rng| rng.random::<u64>()).to_string();
    let enrol = storage::Enrol {
        node: Some(node(WEST, name)),
        machine_id: name.to_owned(),
        machine_hash: name.to_owned(),
        certificate: Some(storage::CertificateId { serial: world::wall_ms(0), key: key.clone() }),
        lifetime_ms: LIFETIME_MS,
        proof: Some(proof),
    };
    (Command::Enrol(enrol), key)
}

fn certificate(outcome: &Outcome, key: String) -> Option<storage::CertificateId> {
    let Ok(Done::Enrolled { serial }) = *outcome else { return None };
    Some(storage::CertificateId { serial, key })
}
