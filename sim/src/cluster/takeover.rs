//! An operator who moves the network `blue` between whereabouts and Quorate, again and again. The model of
//! `quoratectl takeover` and `quoratectl import`, in `ctl/migrate/`.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use futures::future::{join, join_all};
use quorate_proto::v1;
use quorate_proto::v1::admin_client::AdminClient;
use rand::RngExt;
use tonic::{Request, Response, Status};

use super::Cluster;
use super::operator::{revision, timed};
use crate::event::{Action, Answer, HandoverStep, RunEvent};
use crate::network::Wire;
use crate::node::Node;
use crate::plan::Whereabouts;
use crate::pods::blue::LONGEST_ADD_MS;
use crate::runtime::world::{self, chance, pause};
use crate::whereabouts::{CIDR, Definition, Entry, with_prefix};
use crate::wire::{self, CLUSTER};

/// Deadline of a call.
const PATIENCE: Duration = Duration::from_millis(500);
/// Time between two attempts, and between two questions about the agents.
const POLL: Duration = Duration::from_millis(40);
/// The wait for ADDs that have read the old definition.
const WAIT: Duration = Duration::from_millis(LONGEST_ADD_MS + 10);

const TAKEN_OVER: &str = "takeover: complete";
const GIVEN_BACK: &str = "takeover: range given back";
const IMPORTED: &str = "takeover: import alone, complete";
const INTERRUPTED: &str = "takeover: interrupted";
const ONLY_TYPE: &str = "definition: only `type` changed";
const PUT_BACK: &str = "definition: old one put back";

/// What happens to the network. A campaign must have seen all of it.
pub(crate) const STEPS: [&str; 6] =
    [TAKEN_OVER, GIVEN_BACK, IMPORTED, INTERRUPTED, ONLY_TYPE, PUT_BACK];

/// Moves the network until the nodes wind down.
pub(super) async fn run(cluster: Cluster, plan: Whereabouts) {
    let start = world::sleep(Duration::from_millis(plan.start_ms));
    let is_installed = cluster.wait_for_installation().await.is_some();
    start.await;
    if is_installed && plan.has_neighbour && plan.is_careless {
        cluster.change_type_unseen().await;
    }
    // Whether Quorate has the whole range after a takeover or an import.
    let mut is_moved = false;
    while is_installed && !cluster.is_winding_down() {
        let is_quorate = cluster.objects().definition == Definition::Quorate;
        if plan.is_careless && chance(35) {
            cluster.change_definition(!is_quorate);
            is_moved = false;
        } else if let Some(mut one) = Move::load(&cluster).await {
            let (done, step) = match (is_quorate, is_moved) {
                (false, _) => (one.take_over().await, TAKEN_OVER),
                (true, false) => (one.import_alone().await, IMPORTED),
                (true, true) => (one.give_back().await, GIVEN_BACK),
            };
            is_moved = done.is_some() && step != GIVEN_BACK;
            if !cluster.is_winding_down() {
                cluster.record_step(if done.is_some() { step } else { INTERRUPTED });
            }
        }
        pause(100, 900).await;
    }
}

/// One run of a command. Its methods return `None` if the handover or the definition was changed by somebody else, the
/// cluster recovers, or the nodes wind down.
struct Move<'a> {
    cluster: &'a Cluster,
    handover: v1::Handover,
    /// See [`crate::whereabouts::Objects::setbacks`].
    setbacks: u32,
    /// What the next change waits for in the cluster.
    checked_by: Option<v1::CheckedBy>,
}

impl Move<'_> {
    /// Goes on with the stored handover, if there is one.
    async fn load(cluster: &Cluster) -> Option<Move<'_>> {
        let stored = cluster.persist(async || cluster.handovers().await).await?.handovers.pop();
        let handover =
            stored.unwrap_or_else(|| v1::Handover { cidr: CIDR.to_owned(), ..Default::default() });
        Some(Move { cluster, handover, setbacks: cluster.objects().setbacks, checked_by: None })
    }

    async fn take_over(&mut self) -> Option<()> {
        self.close().await?;
        self.define(Definition::Excluding).await?;
        self.import().await?;
        self.open_part();
        self.save(HandoverStep::Divide).await?;
        self.define(Definition::Quorate).await?;
        self.import().await?;
        self.save(HandoverStep::End).await
    }

    /// The definition names Quorate already.
    async fn import_alone(&mut self) -> Option<()> {
        self.handover.importing = true;
        self.save(HandoverStep::Divide).await?;
        world::sleep(WAIT).await;
        self.import().await?;
        self.save(HandoverStep::End).await
    }

    async fn give_back(&mut self) -> Option<()> {
        // The part opens in a second call. A takeover is so short here that a late copy of the first one could
        // replace the returned handover.
        self.close().await?;
        self.open_part();
        self.save(HandoverStep::Divide).await?;
        self.export().await?;
        self.define(Definition::Excluding).await?;
        self.close().await?;
        self.export().await?;
        self.define(Definition::Whereabouts).await?;
        self.handover.returned = true;
        self.save(HandoverStep::Return).await
    }

    /// Quorate gives no address of the range.
    async fn close(&mut self) -> Option<()> {
        self.handover.part.clear();
        self.handover.importing = false;
        self.save(HandoverStep::Divide).await
    }

    /// The next change opens the addresses of the part for which whereabouts has no entry.
    fn open_part(&mut self) {
        let objects = self.cluster.objects();
        let open = objects.part().iter().filter(|one| !objects.entries.contains_key(*one));
        self.handover.part = open.map(|address| format!("{address}/32")).collect();
    }

    fn is_on_course(&self) -> Option<()> {
        (self.cluster.objects().setbacks == self.setbacks).then_some(())
    }

    /// Changes the definition, and waits for the ADDs that have read the old one.
    async fn define(&self, definition: Definition) -> Option<()> {
        self.is_on_course()?;
        self.cluster.objects().definition = definition;
        world::sleep(WAIT).await;
        Some(())
    }

    /// Stores the handover. If an answer is lost, the notes show whether the change was made.
    async fn save(&mut self, step: HandoverStep) -> Option<()> {
        let (cluster, end) = (self.cluster, step == HandoverStep::End);
        self.handover.progress = world::now().to_string();
        let (handover, checked_by) = (Some(self.handover.clone()), self.checked_by.take());
        let request = v1::SetHandoverRequest { handover, end, checked_by };
        loop {
            // Each change would make the nodes of a recovery report again.
            let is_recovering = cluster.leader_state().is_some_and(|state| state.is_recovering);
            self.is_on_course().filter(|()| !cluster.is_winding_down() && !is_recovering)?;
            if let Some(saved) = cluster.set_handover(step, request.clone()).await {
                self.handover = saved.handover.unwrap_or_default();
                return Some(());
            }
            world::sleep(POLL).await;
            let all = cluster.persist(async || cluster.handovers().await).await?;
            let is_new = self.handover.revision.is_none();
            let stored =
                all.handovers.into_iter().chain(all.returned.into_iter().filter(|_| !is_new));
            match stored.last() {
                None if end => return Some(()),
                Some(stored) if stored.progress == self.handover.progress => {
                    self.handover = stored;
                    return Some(());
                }
                stored
                    if stored.as_ref().and_then(|one| one.revision) == self.handover.revision => {}
                _ => return None,
            }
        }
    }

    /// Imports the entries of the pods that the API has, and waits until the agents have checked their containers.
    async fn import(&mut self) -> Option<()> {
        let cluster = self.cluster;
        let (mut entries, pods) = {
            let objects = cluster.objects();
            (objects.entries.clone(), objects.pods.clone())
        };
        entries.retain(|_, entry| !entry.is_exported && pods.contains(&entry.pod.uid));
        let with_pods = entries.values().map(|entry| entry.attachment.node.clone()).collect();
        if !entries.is_empty() {
            let attachments = entries.into_iter().map(imported).collect();
            let request = v1::ImportRequest { attachments, dry_run: false };
            // A restore may have lost the handover, so only the next change shows whether to try again.
            while cluster.ask(request.clone(), AdminClient::import).await.is_err() {
                world::sleep(POLL).await;
                self.save(HandoverStep::Divide).await?;
            }
        }
        // Gives the handover a revision after the import, for the agents to reach.
        self.save(HandoverStep::Divide).await?;
        self.wait_for_agents(with_pods).await
    }

    async fn wait_for_agents(&mut self, with_pods: BTreeSet<String>) -> Option<()> {
        let (cluster, since) = (self.cluster, self.handover.revision);
        loop {
            let (mut missing, listed) = (with_pods.clone(), cluster.agents().await?);
            for agent in listed.agents {
                let v1::Node { cluster, name } = agent.node.unwrap_or_default();
                if cluster != CLUSTER {
                    continue;
                }
                if wire::revision(agent.handovers_checked) >= wire::revision(since) {
                    missing.remove(&name);
                } else {
                    missing.insert(name);
                }
            }
            let dead = cluster.nodes().into_iter().filter(Node::is_dead);
            let skipped: Vec<String> = dead.map(|node| node.name()).collect();
            if missing.iter().all(|name| skipped.contains(name)) {
                self.checked_by =
                    Some(v1::CheckedBy { cluster: CLUSTER.to_owned(), since, skipped });
                return Some(());
            }
            world::sleep(POLL).await;
            // After a restore, the agents may never reach that revision.
            let stored = cluster.persist(async || cluster.handovers().await).await?.handovers;
            self.is_on_course().filter(|()| stored.iter().any(|one| one.revision == since))?;
        }
    }

    /// Writes entries for the addresses that Quorate has given and no longer gives.
    async fn export(&self) -> Option<()> {
        let cluster = self.cluster;
        let mut holdings = cluster.persist(async || cluster.addresses(CIDR).await).await?;
        // An entry has one owner, and the last one wins: a launcher pod that has the address on its interface.
        holdings.sort_by_key(|one| {
            let mut own = one.allocation.iter().flat_map(|owner| &owner.addresses);
            own.any(|held| held.cidr.split('/').next() == Some(&one.address))
        });
        for v1::AddressInfo { address, allocation, .. } in holdings {
            let is_open = self.handover.part.contains(&format!("{address}/32"));
            let given =
                allocation.filter(|one| one.origin() == v1::Origin::Unspecified && !is_open);
            let (Some(given), Ok(address)) = (given, address.parse()) else { continue };
            let attachment = wire::from_wire(&given.attachment.unwrap_or_default());
            let entry = Entry { attachment, pod: given.pod.unwrap_or_default(), is_exported: true };
            cluster.objects().entries.insert(address, entry);
        }
        Some(())
    }
}

/// An entry as an import names it. The interface is sometimes a wrong guess.
fn imported((address, mut entry): (IpAddr, Entry)) -> v1::ForeignAttachment {
    if chance(30) {
        "net9".clone_into(&mut entry.attachment.ifname);
    }
    v1::ForeignAttachment {
        attachment: Some(wire::to_wire(&entry.attachment)),
        pod: Some(entry.pod),
        addresses: vec![with_prefix(address)],
        spaces: vec![String::new()],
        ..v1::ForeignAttachment::default()
    }
}

impl Cluster {
    /// A person changes only `type`, or a tool puts the first definition back.
    pub(super) fn change_definition(&self, to_quorate: bool) {
        {
            let mut objects = self.objects();
            objects.definition =
                if to_quorate { Definition::Quorate } else { Definition::Whereabouts };
            objects.setbacks += 1;
        }
        self.record(RunEvent::DefinitionChanged);
        self.record_step(if to_quorate { ONLY_TYPE } else { PUT_BACK });
    }

    /// Changes `type` while the agents hang, so that only a doubt protects the latest pods of whereabouts.
    async fn change_type_unseen(&self) {
        let nodes = self.nodes();
        let hang = join_all(nodes.iter().map(|node| node.hang_agent(Duration::from_secs(1))));
        let change = async {
            pause(300, 700).await;
            self.change_definition(true);
        };
        join(hang, change).await;
    }

    /// Waits for a status of each agent. Nothing can protect
    /// a pod that only a node knows whose agent has never run.
    async fn wait_for_installation(&self) -> Option<()> {
        let (since, mut seen) = (world::now(), BTreeSet::new());
        while !self.nodes().iter().all(|node| node.is_dead() || seen.contains(&node.name())) {
            world::sleep(POLL).await;
            let waited_ms = (world::now() - since) / 1_000_000;
            let agents = self.agents().await?.agents.into_iter();
            let new = agents.filter(|agent| agent.status.is_some() && agent.age_ms < waited_ms);
            seen.extend(new.filter_map(|agent| Some(agent.node?.name)));
        }
        Some(())
    }

    /// One attempt to change the handover.
    pub(super) async fn set_handover(
        &self,
        step: HandoverStep,
        request: v1::SetHandoverRequest,
    ) -> Option<v1::SetHandoverResponse> {
        let call = self.begin(Action::SetHandover(step));
        let saved = self.ask(request, AdminClient::set_handover).await;
        let answer = match &saved {
            Ok(saved) => Answer::Done { revision: revision(saved.header.clone()) },
            Err(status) => Answer::Unknown { why: status.message().to_owned() },
        };
        self.record(RunEvent::CallEnded { call, answer });
        self.record_leader();
        saved.ok()
    }

    pub(super) async fn handovers(&self) -> Option<v1::ListHandoversResponse> {
        let request = v1::ListHandoversRequest::default();
        self.ask(request, AdminClient::list_handovers).await.ok()
    }

    /// The addresses in use inside a network, or all if it is empty.
    pub(crate) async fn addresses(&self, cidr: &str) -> Option<Vec<v1::AddressInfo>> {
        let request = v1::ListAddressesRequest {
            cidr: cidr.to_owned(),
            page_size: 1_000,
            ..Default::default()
        };
        let answer = self.ask(request, AdminClient::list_addresses).await;
        Some(answer.ok()?.addresses)
    }

    async fn agents(&self) -> Option<v1::ListAgentsResponse> {
        self.persist(async || {
            let request = v1::ListAgentsRequest::default();
            self.ask(request, AdminClient::list_agents).await.ok()
        })
        .await
    }

    /// Asks one of the replicas.
    pub(super) async fn ask<Q, A>(
        &self,
        request: Q,
        send: impl AsyncFn(&mut AdminClient<Wire>, Request<Q>) -> Result<Response<A>, Status>,
    ) -> Result<A, Status> {
        let seat = world::rng(|rng| rng.random_range(0..self.size()));
        let mut admin = self.admin(seat);
        Ok(Box::pin(send(&mut admin, timed(request, PATIENCE))).await?.into_inner())
    }

    /// Repeats an attempt until it succeeds. `None` if the nodes wind down first.
    async fn persist<T>(&self, attempt: impl AsyncFn() -> Option<T>) -> Option<T> {
        while !self.is_winding_down() {
            if let Some(done) = attempt().await {
                return Some(done);
            }
            world::sleep(POLL).await;
        }
        None
    }
}
