//! `quorate.v1.Ipam`: the service for nodes.

use std::time::Duration;

use quorate_proto::identity::is_cut;
use quorate_proto::limits::MAX_SLOTS;
use quorate_proto::storage::v1::AgentChecked;
use quorate_proto::storage::v1::command::Command;
use quorate_proto::{resource_claim, v1};
use quorate_state::access::Standing;
use quorate_state::command::ProbeAnswer;
use quorate_state::outcome::Vacancy;
use quorate_state::types::{AttachmentKey, NodeKey};
use quorate_state::{Done, Refusal, State};
use tonic::{Request, Status};

use super::access::{FORWARDED_BY, validity};
use super::edge::{Call, Edge};
use super::privacy::Privacy;
use super::route::{self, Answer, Handler, Reply, Route};
use super::{doubt, loss, status, switched_off};
use crate::codec::{command, handover, pages, parse, view};
use crate::nodes::agents::valid_check;
use crate::raft::replica::Leading;
use crate::runtime::Runtime;

/// Most earlier names of a node that count. An agent keeps eight.
const MAX_EARLIER_NAMES: usize = 16;

impl Handler for v1::AllocateRequest {
    fn route(&self) -> Route {
        Route::Leader
    }

    async fn handle<RT: Runtime>(mut self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        self.creates_no_pools = !edge.ranges_create_pools;
        let node = node_of(&self.attachment);
        hear(edge, &node, &self.machine_id);
        check_caller(edge, call, &self.caller, &node).await?;
        check_not_retired(edge, call)?;
        if self.is_in_ledger
            && let key = parse::attachment("attachment", &self.attachment)?
            && edge.replica.machine.read(|state| state.allocation(&key).is_none())
        {
            Box::pin(doubt::wait_after_start(edge, call)).await?;
        }
        if switched_off::may_wait(edge, &self) {
            Box::pin(switched_off::wait_for_predecessors(edge, call, &self)).await?;
        }
        let (header, outcome) = edge.decide(Command::Allocate(self.clone()), call).await?;
        let done = outcome.map_err(|refusal| not_allocated(edge, call, &self, &refusal))?;
        let Done::Allocated { mut allocation, fresh, sources, vacancy } = done else {
            return Err(status::unexpected(&done));
        };
        if self.slots.iter().any(|slot| slot.choices.len() > 1)
            && let Ok(add) = command::allocate(&self)
        {
            edge.replica.machine.read(|state| edge.missing_pools.note(state, &add, RT::wall_ms()));
        }
        // The ledger keeps a claim's routes only until its release, and its next pod may still find the allocation.
        if !fresh
            && self.netns.as_ref().and_then(resource_claim::name).is_some()
            && let Ok(add) = command::allocate(&self)
        {
            let machine = &edge.replica.machine;
            allocation = machine.read(|state| state.with_routes_of_pools(&add, &allocation)).into();
        }
        let doubt = doubt::about(edge, call, &allocation, vacancy).await;
        let vacated = vacancy == Vacancy::Vacated && doubt.is_none();
        let mut answer = view::allocation(&allocation);
        if is_cut(&allocation.pod.name) && !self.vm_start {
            let guests = edge.replica.machine.read(|state| state.of_unknown_guests(&allocation));
            answer.kept.extend(guests.iter().map(view::unowned));
        }
        let allocation = Some(answer);
        let sources = sources.into_iter().map(|it| view::address_source(it).into()).collect();
        Ok(v1::AllocateResponse { header, allocation, fresh, sources, vacated, doubt })
    }

    async fn receive<RT: Runtime>(edge: &Edge<RT>, request: Request<Self>) -> Reply<Self> {
        let v1::AllocateRequest { space, slots, .. } = request.get_ref();
        // A forwarded call is counted by the replica that the caller reached.
        let asked = (!request.metadata().contains_key(FORWARDED_BY))
            .then(|| (space.clone(), slots.clone()));
        let reply = route::serve(edge, request).await;
        if let (Err(error), Some((space, slots))) = (&reply, asked) {
            edge.failures.note(&edge.replica.machine, &space, &slots, error, RT::wall_ms());
        }
        reply
    }
}

/// Refuses the certificate of a retired machine, whatever machine id its request names.
fn check_not_retired<RT: Runtime>(edge: &Edge<RT>, call: Call<'_, RT>) -> Result<(), Status> {
    let Some((node, certificate)) = call.caller.and_then(validity::enrolled) else { return Ok(()) };
    let checked = edge.replica.machine.read(|state| match state.standing(&node, &certificate) {
        // It may be that of a new machine, which a restored state does not know yet.
        Standing::Unknown => Ok(()),
        _ => state.check_not_retired(&node),
    });
    checked.map_err(|refusal| status::refusal(&refusal))
}

/// The error for an ADD. For a full pool it says what fills the pool.
pub(super) fn not_allocated<RT: Runtime>(
    edge: &Edge<RT>,
    call: Call<'_, RT>,
    request: &v1::AllocateRequest,
    refusal: &Refusal,
) -> Status {
    let privacy = Privacy::of(call.caller);
    let refusal = &privacy.refusal(refusal.clone());
    let Refusal::PoolExhausted { slot, .. } = refusal else { return status::refusal(refusal) };
    let Ok(request) = command::allocate(request) else { return status::refusal(refusal) };
    let now_ms = RT::wall_ms();
    let leads = matches!(edge.replica.leading(), Leading::Here);
    let led = if leads { edge.replica.tenure().elapsed } else { Duration::ZERO };
    let is_silent = |node: &NodeKey| {
        privacy.shows(&node.cluster, &node.name) && edge.contacts.of(node).is_silent(now_ms, led)
    };
    let shortage = edge.replica.machine.read(|state| state.shortage(&request, *slot, is_silent));
    match shortage {
        Some(shortage) => status::exhausted(refusal, &privacy.shortage(shortage)),
        None => status::refusal(refusal),
    }
}

impl Handler for v1::ReleaseRequest {
    fn route(&self) -> Route {
        Route::Leader
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        check_caller(edge, call, &self.caller, &node_of(&self.attachment)).await?;
        let (header, done) = edge.write(Command::Release(self), call).await?;
        Ok(v1::ReleaseResponse { header, released: released(done)? })
    }
}

impl Handler for v1::AbortRequest {
    fn route(&self) -> Route {
        Route::Leader
    }

    async fn handle<RT: Runtime>(mut self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        check_caller(edge, call, &self.caller, &node_of(&self.attachment)).await?;
        self.doubt = self.doubt.and_then(|it| doubt::for_log(edge, it));
        let answers = parse::each("answers", &self.answers, MAX_SLOTS, command::probe_answer)?;
        let (header, done) = edge.write(Command::Abort(self), call).await?;
        // From the state, so that a repeated abort gets the same answer.
        let is_kept_back = |it: &&ProbeAnswer| {
            edge.replica.machine.read(|state| state.has_answered(&it.space, it.address))
        };
        let kept_back =
            answers.iter().filter(is_kept_back).map(|it| it.address.to_string()).collect();
        Ok(v1::AbortResponse { header, released: released(done)?, kept_back })
    }
}

impl Handler for v1::CollectRequest {
    fn route(&self) -> Route {
        Route::Leader
    }

    async fn handle<RT: Runtime>(mut self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        check_caller(edge, call, &self.caller, &self.node).await?;
        spare_living_boots(edge, &mut self)?;
        let (header, done) = edge.write(Command::Collect(self), call).await?;
        let Done::Collected(released) = done else { return Err(status::unexpected(&done)) };
        let released = released.iter().map(view::attachment).collect();
        Ok(v1::CollectResponse { header, released })
    }
}

/// Leaves out the victims whose boot still calls. A copy of its disk takes that boot for an earlier one.
fn spare_living_boots<RT: Runtime>(
    edge: &Edge<RT>,
    request: &mut v1::CollectRequest,
) -> Result<(), Status> {
    let node = parse::node("node", &request.node)?;
    let living = edge.living.beside(&node, &request.boot_id, edge.uptime());
    if living.is_empty() {
        return Ok(());
    }
    let is_living = |state: &State, victim: &v1::Victim| {
        let v1::Victim { network, container_id, ifname, .. } = victim.clone();
        let found =
            state.allocation(&AttachmentKey { node: node.clone(), network, container_id, ifname });
        found.is_some_and(|found| living.iter().any(|boot| boot.id == found.boot_id))
    };
    edge.replica.machine.read(|state| request.victims.retain(|it| !is_living(state, it)));
    Ok(())
}

impl Handler for v1::ListAttachmentsRequest {
    fn route(&self) -> Route {
        Route::Leader
    }

    fn is_routine(&self) -> bool {
        self.network.is_empty() && self.page_token.is_empty()
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        check_caller(edge, call, &self.caller, &self.node).await?;
        let node = parse::node("node", &self.node)?;
        let after = pages::attachment(&node, &self.page_token)?;
        let foreign = handover::foreign_addresses(&self.foreign)?;
        edge.linearize(call).await?;
        let (header, ((page, next_page_token), rest)) = edge.read(|state| {
            let is_whole = self.network.is_empty() && after.is_none();
            let fingerprint = is_whole.then(|| state.fingerprint(&node));
            let unchanged = is_whole && self.known == bytes_of(fingerprint);
            let found = (!unchanged)
                .then(|| state.allocations_in_network(&node, &self.network, after.as_ref()));
            let page = pages::cut(
                found.into_iter().flatten(),
                pages::size(self.page_size),
                |allocation| {
                    let key = &allocation.attachment;
                    pages::join(&[&key.container_id, &key.ifname, &key.network])
                },
            );
            let service = foreign.iter().map(|one| handover::service(state.service(one)));
            let rest = v1::ListAttachmentsResponse {
                handovers: state.open_handovers().map(|one| handover::brief(one)).collect(),
                service: service.collect(),
                fingerprint: bytes_of(fingerprint.filter(|_| page.1.is_empty())),
                unchanged,
                recovering: state.cluster().recovering.is_some(),
                ..v1::ListAttachmentsResponse::default()
            };
            (page, rest)
        });
        let allocations = page.iter().map(|allocation| view::allocation(allocation)).collect();
        Ok(v1::ListAttachmentsResponse { header, allocations, next_page_token, ..rest })
    }
}

impl Handler for v1::GetAttachmentRequest {
    fn route(&self) -> Route {
        Route::Leader
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        check_caller(edge, call, &self.caller, &node_of(&self.attachment)).await?;
        let key = parse::attachment("attachment", &self.attachment)?;
        edge.linearize(call).await?;
        let (header, found) = edge.read(|state| state.allocation(&key));
        let Some(found) = found else {
            return Ok(v1::GetAttachmentResponse { header, allocation: None, doubt: None });
        };
        let doubt = doubt::about(edge, call, &found, Vacancy::Unknown).await;
        Ok(v1::GetAttachmentResponse { header, allocation: Some(view::allocation(&found)), doubt })
    }
}

impl Handler for v1::PingRequest {
    fn route(&self) -> Route {
        Route::Leader
    }

    fn is_routine(&self) -> bool {
        self.slots.is_empty()
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        if let Some(v1::Node { cluster, name }) = &self.node {
            edge.silent.hear(cluster, name);
        }
        check_caller(edge, call, &self.caller, &None).await?;
        let space = parse::space("space", &self.space)?;
        let slots = command::slots(&self.slots)?;
        let node = self.node.as_ref().map(|_| parse::node("node", &self.node)).transpose()?;
        edge.linearize(call).await?;
        let now = edge.replica.cluster_time();
        let (header, full) = edge.read(|state| state.full(node.as_ref(), &space, &slots, now));
        let (check, next_ms) = match (node, &self.checked) {
            (Some(node), Some(checked)) => doubt::on_ping(edge, call, node, checked).await,
            _ => (None, 0),
        };
        let full = full.into_iter().map(view::full_slot).collect();
        Ok(v1::PingResponse { header, full, check, next_ms })
    }

    async fn receive<RT: Runtime>(edge: &Edge<RT>, request: Request<Self>) -> Reply<Self> {
        let v1::PingRequest { node, has_addresses, .. } = request.get_ref();
        if *has_addresses
            && edge.replica.log.is_empty()
            && let Ok(node) = parse::node("node", node)
            && edge.access.check_scope(&request).is_ok()
        {
            edge.living.hear(&node, ("", ""), true, edge.uptime());
        }
        route::serve(edge, request).await
    }
}

impl Handler for v1::ConfirmImportsRequest {
    fn route(&self) -> Route {
        Route::Leader
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        check_caller(edge, call, &self.caller, &self.node).await?;
        let (header, done) = edge.write(Command::ConfirmImports(self), call).await?;
        let Done::Confirmed(written) = done else { return Err(status::unexpected(&done)) };
        let allocations = written.iter().map(view::allocation).collect();
        Ok(v1::ConfirmImportsResponse { header, allocations })
    }
}

impl Handler for v1::PublishStatusRequest {
    fn route(&self) -> Route {
        Route::Leader
    }

    fn is_routine(&self) -> bool {
        true
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let node = parse::node("node", &self.node)?;
        edge.contacts.note_certificate(&node, call.caller);
        hear(edge, &self.node, &self.machine_id);
        // Its pods may still run under such a name, which an enrolled node cannot use in its calls.
        for earlier in self.earlier_names.iter().take(MAX_EARLIER_NAMES) {
            edge.deleted.hear_earlier_name(&earlier.cluster, &earlier.name);
            edge.silent.hear(&earlier.cluster, &earlier.name);
        }
        let mut sent = self.status.unwrap_or_default();
        let (header, news) = edge.read(|state| {
            let checked = valid_check(state, &sent);
            sent.handovers_checked = checked.map(view::revision);
            Some(checked.unwrap_or_default()).filter(|checked| state.lacks_check(&node, *checked))
        });
        if let Some(checked) = news {
            let checked = AgentChecked { node: self.node, revision: Some(view::revision(checked)) };
            edge.write(Command::AgentChecked(checked), call).await?;
        }
        // Afterwards, so that a node which an operator sees here is also in the state.
        edge.agents.keep(node, sent, edge.replica.tenure());
        Ok(v1::PublishStatusResponse { header })
    }
}

/// Compares what a node holds with the state, which records what it lacks.
///
/// The caller's incarnation is not checked: a node reports in order to pin a new one.
impl Handler for v1::ReportRequest {
    fn route(&self) -> Route {
        Route::Leader
    }

    fn is_routine(&self) -> bool {
        true
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let report = command::report(&self)?;
        edge.contacts.note(&self.node, self.caller.as_ref(), call.caller, RT::wall_ms());
        hear(edge, &self.node, &self.machine_id);
        if let Some(has_pods) = self.has_running_pods {
            let boot_id = parse::optional_name("boot_id", &self.boot_id)?;
            edge.living.hear(&report.node, (&report.machine_id, &boot_id), has_pods, edge.uptime());
        }
        // Afterwards, since `quoratectl` takes this as the sign that the leader knows whether pods run.
        edge.contacts.note_machine(&report.node, &report.machine_id);
        edge.linearize(call).await?;
        loss::check_caller(edge, call, self.caller.as_ref()).await?;
        loss::check_report(edge, call, &self, &report).await?;
        let (known, wants_foreign, awaited, is_needed) = edge.replica.machine.read(|state| {
            (
                state.cluster().clone(),
                state.is_recovering(),
                state.awaits(&report),
                state.needs(&report),
            )
        });
        let mut waits = false;
        if is_needed {
            let (_header, outcome) = edge.decide(Command::Report(self), call).await?;
            let done =
                outcome.map_err(|refusal| status::refusal_by(&known.incarnation, &refusal))?;
            waits = done == Done::Reported { waits: true };
        }
        let (header, (differences, fingerprint)) = edge.read(|state| {
            let agreement = state.agreement(&report);
            let differences =
                state.differences(report.records.iter().filter(|_| agreement.is_none()));
            let shown = |one| Privacy::of(call.caller).difference(view::difference(state, one));
            (differences.iter().map(shown).collect(), bytes_of(agreement))
        });
        // If the incarnation has changed meanwhile, the node must report again.
        waits |= header.as_ref().is_some_and(|header| header.incarnation != known.incarnation);
        let machine = edge
            .replica
            .machine
            .read(|state| state.check_machine(&report.node, &report.machine_id));
        let is_retired = machine.is_err() || check_not_retired(edge, call).is_err();
        let retired = (is_retired || known.recovering.is_none()).then_some(is_retired);
        let retirements = (report.begun.is_empty())
            .then(|| edge.replica.machine.read(|state| state.retirements(&report.node.cluster)))
            .flatten();
        Ok(v1::ReportResponse {
            header,
            differences,
            waits,
            wants_foreign,
            retired,
            fingerprint,
            awaited,
            retirements: retirements.map(view::retirements),
        })
    }
}

/// Records the call of a node, and refuses a caller that has pinned another incarnation
/// (docs/develop/agent.md#reports).
async fn check_caller<RT: Runtime>(
    edge: &Edge<RT>,
    call: Call<'_, RT>,
    caller: &Option<v1::Caller>,
    node: &Option<v1::Node>,
) -> Result<(), Status> {
    edge.contacts.note(node, caller.as_ref(), call.caller, RT::wall_ms());
    hear(edge, node, "");
    loss::check_caller(edge, call, caller.as_ref()).await?;
    let given = caller.as_ref().map(|caller| caller.incarnation.as_str()).unwrap_or_default();
    let own = edge.replica.machine.read(|state| state.cluster().incarnation.clone());
    if given.is_empty() || own.is_empty() || given == own {
        return Ok(());
    }
    Err(status::wrong_incarnation(own, given.chars().take(100).collect()))
}

/// Keeps the controller from releasing the addresses of a node that calls. The machine id is empty if the call names none.
fn hear<RT: Runtime>(edge: &Edge<RT>, node: &Option<v1::Node>, machine_id: &str) {
    if let Some(v1::Node { cluster, name }) = node {
        edge.deleted.hear(cluster, name, machine_id);
        edge.silent.hear(cluster, name);
    }
}

/// A fingerprint on the wire. It names the release, since another one may show more of an allocation.
fn bytes_of(fingerprint: Option<u128>) -> Vec<u8> {
    let release = env!("CARGO_PKG_VERSION").as_bytes();
    fingerprint.map(|it| [&it.to_be_bytes(), release].concat()).unwrap_or_default()
}

/// The node of an attachment, if the request names one.
fn node_of(attachment: &Option<v1::Attachment>) -> Option<v1::Node> {
    attachment.as_ref()?.node.clone()
}

/// The addresses that a command has released.
pub(super) fn released(done: Done) -> Result<Vec<String>, Status> {
    match done {
        Done::Released(addresses) => Ok(addresses.iter().map(ToString::to_string).collect()),
        other => Err(status::unexpected(&other)),
    }
}
