//! What goes on beside the takeovers of a run with whereabouts: its reconciler, a tool that puts an old definition back,
//! `quoratectl apply` and `quoratectl address release`.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures::future::join3;
use quorate_proto::v1;
use quorate_proto::v1::admin_client::AdminClient;
use rand::seq::IndexedRandom;

use super::operator::{NAME, revision};
use super::{Cluster, takeover};
use crate::event::{Action, Answer, Attachment, HandoverStep, Pool, RunEvent};
use crate::node::{Node, RENAMED};
use crate::plan::Whereabouts;
use crate::runtime::world::{self, chance, pause};
use crate::whereabouts::{CIDR, Definition, NEIGHBOUR};
use crate::wire;

/// A part of the range that no pod gets, so that the operator can exclude it.
const UNUSED: &str = "10.8.0.132/30";

const APPLIED: &str = "operator: pool applied";
const RELEASED: &str = "operator: address released";
const RELEASED_IMPORT: &str = "operator: imported address released";

/// What the operator does. A campaign must have seen all of it.
pub(crate) const STEPS: [&str; 3] = [APPLIED, RELEASED, RELEASED_IMPORT];

impl Cluster {
    /// Starts whereabouts and the operator, if the plan has them.
    pub fn start_takeovers(&self) {
        let Some(plan) = self.plan().whereabouts else { return };
        let neighbour = plan.has_neighbour.then_some(NEIGHBOUR);
        let addresses = self.objects().addresses.iter().copied().chain(neighbour).collect();
        // Its cool-down changes, and whereabouts does not keep it.
        self.record(RunEvent::RangeDefined(Pool {
            name: CIDR.to_owned(),
            addresses,
            cool_down_ms: 0,
        }));
        self.0.is_moving.store(true, Relaxed);
        let cluster = self.clone();
        world::spawn(0, async move {
            let takeovers = Box::pin(takeover::run(cluster.clone(), plan));
            join3(takeovers, cluster.run_tools(plan), Box::pin(cluster.maintain(plan))).await;
            cluster.0.is_moving.store(false, Relaxed);
        });
    }

    /// Can the operator still send changes?
    pub fn is_moving(&self) -> bool {
        self.0.is_moving.load(Relaxed)
    }

    pub(super) fn is_winding_down(&self) -> bool {
        self.nodes().iter().any(Node::is_winding_down)
    }

    pub(crate) fn record_step(&self, step: &'static str) {
        self.record(RunEvent::Step { name: NAME.to_owned(), step });
    }

    async fn run_tools(&self, plan: Whereabouts) {
        while !self.is_winding_down() {
            pause(100, 400).await;
            self.objects().reconcile();
            let is_changed = self.objects().definition != Definition::Whereabouts;
            if plan.is_careless && is_changed && chance(5) {
                self.change_definition(false);
            }
        }
    }

    async fn maintain(&self, plan: Whereabouts) {
        let apply_from = world::now() + plan.apply_ms * 1_000_000;
        while !self.is_winding_down() {
            if world::now() >= apply_from && chance(60) {
                self.apply_pool(plan).await;
            }
            let gone = self
                .gone(|node, owner| node.name() == owner.node && !node.has_netns(&owner.container))
                .await;
            if let Some(one) = world::rng(|rng| gone.unwrap_or_default().choose(rng).cloned()) {
                self.release_address(one).await;
            }
            pause(200, 600).await;
        }
    }

    /// Declares the pool of the range, as a dry run has shown it.
    async fn apply_pool(&self, plan: Whereabouts) {
        let cool_down_ms = Some(if chance(70) { 0 } else { self.plan().cool_down_ms });
        let exclude = Vec::from_iter((plan.has_neighbour && chance(30)).then(|| UNUSED.to_owned()));
        let pools = vec![v1::PoolSpec {
            cidr: CIDR.to_owned(),
            cool_down_ms,
            exclude,
            ..Default::default()
        }];
        let send = async |dry_run, if_diff| {
            let pools = pools.clone();
            let request = v1::ApplyPoolsRequest { pools, dry_run, if_diff, ..Default::default() };
            self.ask(request, AdminClient::apply_pools).await
        };
        let Ok(planned) = send(true, String::new()).await else { return };
        if planned.unchanged == 0 && send(false, planned.diff).await.is_ok() {
            self.record_step(APPLIED);
        }
    }

    /// The addresses of the containers that are gone by this test. `None` without an answer.
    async fn gone(
        &self,
        is_gone: impl Fn(&Node, &Attachment) -> bool,
    ) -> Option<Vec<v1::AddressInfo>> {
        let (mut all, nodes) = (self.addresses("").await?, self.nodes());
        all.retain(|one| {
            let key = one.allocation.as_ref().and_then(|owner| owner.attachment.as_ref());
            key.map(wire::from_wire)
                .is_some_and(|owner| nodes.iter().any(|node| is_gone(node, &owner)))
        });
        Some(all)
    }

    async fn release_address(&self, gone: v1::AddressInfo) {
        let owner = gone.allocation.unwrap_or_default();
        let step =
            if owner.origin() == v1::Origin::Unspecified { RELEASED } else { RELEASED_IMPORT };
        let victim = wire::from_wire(&owner.attachment.clone().unwrap_or_default());
        let (node, victims) = (victim.node.clone(), vec![(victim, wire::revision(owner.revision))]);
        let call = self.begin(Action::Collect { node, victims });
        let request = v1::ReleaseAddressRequest {
            waits_for: String::new(),
            space: gone.space,
            address: gone.address,
            attachment: owner.attachment,
            if_revision: owner.revision,
        };
        let answer = match self.ask(request, AdminClient::release_address).await {
            Ok(done) => {
                self.record_step(step);
                Answer::Released { addresses: Vec::new(), revision: revision(done.header) }
            }
            Err(status) => Answer::Unknown { why: status.message().to_owned() },
        };
        self.record(RunEvent::CallEnded { call, answer });
    }

    /// Gives the whole range to Quorate when all pods have ended. Only what an import has recorded for a name without
    /// an agent is released by hand: the agents must have released the rest.
    pub async fn abandon_takeover(&self) {
        if self.plan().whereabouts.is_none() {
            return;
        }
        loop {
            let left = self.gone(|node, owner| has_left(node, &owner.node)).await;
            let is_import = |one: &v1::AddressInfo| {
                one.allocation.as_ref().is_some_and(|owner| owner.origin() == v1::Origin::Imported)
            };
            let left = left.map(|all| all.into_iter().find(is_import));
            let stored =
                self.handovers().await.map(|all| [all.handovers, all.returned].concat().pop());
            match (left, stored) {
                (Some(None), Some(None)) => return,
                (Some(Some(import)), _) => self.release_address(import).await,
                (_, Some(handover @ Some(_))) => {
                    let request = v1::SetHandoverRequest { handover, end: true, checked_by: None };
                    self.set_handover(HandoverStep::End, request).await;
                }
                _ => {}
            }
            world::sleep(Duration::from_millis(50)).await;
        }
    }
}

/// Whether a node has died under this name, or has given it up. A late copy of an import can come after its retirement.
fn has_left(node: &Node, name: &str) -> bool {
    match node.name().strip_prefix(name) {
        Some("") => node.is_dead(),
        Some(rest) => rest.starts_with(RENAMED),
        None => false,
    }
}
