//! `quorate.v1.Ipam`: the service for nodes.

use std::time::Duration;

use quorate_proto::storage::v1::BeginRecovery;
use quorate_proto::storage::v1::command::Command;
use quorate_proto::v1::ipam_client::IpamClient;
use quorate_proto::v1::{self, ipam_server::Ipam};
use quorate_state::command::NodeReport;
use quorate_state::types::{AttachmentKey, NodeKey};
use quorate_state::{Done, Refusal, Rule};
use tonic::{Request, Response, Status};

use super::access::FORWARDED_BY;
use super::route::{Call, Edge};
use super::{pages, status};
use crate::codec::{command, handover, parse, view};
use crate::raft::membership::bootstrap::random_id;
use crate::raft::replica::Leading;
use crate::runtime::Runtime;

type Answer<T> = Result<Response<T>, Status>;

/// Makes the same call on the leader.
macro_rules! to_leader {
    ($method:ident) => {
        |channel, request| async move { IpamClient::new(channel).$method(request).await }
    };
}

#[tonic::async_trait]
impl<RT: Runtime> Ipam for Edge<RT> {
    async fn allocate(
        &self,
        request: Request<v1::AllocateRequest>,
    ) -> Answer<v1::AllocateResponse> {
        let local = |message, call| self.do_allocate(message, call);
        let v1::AllocateRequest { space, slots, .. } = request.get_ref();
        // A forwarded call is counted by the replica that the caller reached.
        let asked = (!request.metadata().contains_key(FORWARDED_BY))
            .then(|| (space.clone(), slots.clone()));
        let answer = self.lead(request, local, to_leader!(allocate)).await;
        if let (Err(error), Some((space, slots))) = (&answer, asked) {
            self.count_failure(&space, &slots, error);
        }
        answer
    }

    async fn release(&self, request: Request<v1::ReleaseRequest>) -> Answer<v1::ReleaseResponse> {
        let local = |message, call| self.do_release(message, call);
        self.lead(request, local, to_leader!(release)).await
    }

    async fn abort(&self, request: Request<v1::AbortRequest>) -> Answer<v1::AbortResponse> {
        let local = |message, call| self.do_abort(message, call);
        self.lead(request, local, to_leader!(abort)).await
    }

    async fn collect(&self, request: Request<v1::CollectRequest>) -> Answer<v1::CollectResponse> {
        let local = |message, call| self.do_collect(message, call);
        self.lead(request, local, to_leader!(collect)).await
    }

    async fn list_attachments(
        &self,
        request: Request<v1::ListAttachmentsRequest>,
    ) -> Answer<v1::ListAttachmentsResponse> {
        let local = |message, call| self.do_list_attachments(message, call);
        self.lead(request, local, to_leader!(list_attachments)).await
    }

    async fn get_attachment(
        &self,
        request: Request<v1::GetAttachmentRequest>,
    ) -> Answer<v1::GetAttachmentResponse> {
        let local = |message, call| self.do_get_attachment(message, call);
        self.lead(request, local, to_leader!(get_attachment)).await
    }

    async fn ping(&self, request: Request<v1::PingRequest>) -> Answer<v1::PingResponse> {
        let local = |message, call| self.do_ping(message, call);
        self.lead(request, local, to_leader!(ping)).await
    }

    async fn report(&self, request: Request<v1::ReportRequest>) -> Answer<v1::ReportResponse> {
        let local = |message, call| self.do_report(message, call);
        self.lead(request, local, to_leader!(report)).await
    }

    async fn confirm_imports(
        &self,
        request: Request<v1::ConfirmImportsRequest>,
    ) -> Answer<v1::ConfirmImportsResponse> {
        let local = |message, call| self.write_confirmations(message, call);
        self.lead(request, local, to_leader!(confirm_imports)).await
    }

    async fn publish_status(
        &self,
        request: Request<v1::PublishStatusRequest>,
    ) -> Answer<v1::PublishStatusResponse> {
        let local = |message, call| self.keep_status(message, call);
        self.lead(request, local, to_leader!(publish_status)).await
    }
}

impl<RT: Runtime> Edge<RT> {
    async fn do_allocate(
        &self,
        request: v1::AllocateRequest,
        call: Call<RT>,
    ) -> Result<v1::AllocateResponse, Status> {
        self.check_caller(request.caller.as_ref(), &node_of(&request.attachment))?;
        let (revision, outcome) = self.decide(Command::Allocate(request.clone()), call).await?;
        let done = outcome.map_err(|refusal| self.not_allocated(&request, &refusal))?;
        let Done::Allocated { allocation, fresh } = done else { return Err(unexpected(&done)) };
        let allocation = Some(view::allocation(&allocation));
        Ok(v1::AllocateResponse { header: self.header(revision), allocation, fresh })
    }

    /// The error for an ADD. For a full pool it says what fills the pool.
    pub(super) fn not_allocated(&self, request: &v1::AllocateRequest, refusal: &Refusal) -> Status {
        let Refusal::PoolExhausted { slot, .. } = refusal else { return status::refusal(refusal) };
        let Ok(request) = command::allocate(request) else { return status::refusal(refusal) };
        let now_ms = RT::wall_ms();
        let leads = matches!(self.replica.leading(), Leading::Here);
        let led = if leads { self.replica.tenure().elapsed } else { Duration::ZERO };
        let is_silent = |node: &NodeKey| self.contacts.of(node).is_silent(now_ms, led);
        let shortage =
            self.replica.machine.read(|state| state.shortage(&request, *slot, is_silent));
        match shortage {
            Some(shortage) => status::exhausted(refusal, &shortage),
            None => status::refusal(refusal),
        }
    }

    async fn do_release(
        &self,
        request: v1::ReleaseRequest,
        call: Call<RT>,
    ) -> Result<v1::ReleaseResponse, Status> {
        self.check_caller(request.caller.as_ref(), &node_of(&request.attachment))?;
        let (revision, done) = self.write(Command::Release(request), call).await?;
        let released = released(done)?;
        Ok(v1::ReleaseResponse { header: self.header(revision), released })
    }

    async fn do_abort(
        &self,
        request: v1::AbortRequest,
        call: Call<RT>,
    ) -> Result<v1::AbortResponse, Status> {
        self.check_caller(request.caller.as_ref(), &node_of(&request.attachment))?;
        let (revision, done) = self.write(Command::Abort(request), call).await?;
        let released = released(done)?;
        Ok(v1::AbortResponse { header: self.header(revision), released })
    }

    async fn do_collect(
        &self,
        request: v1::CollectRequest,
        call: Call<RT>,
    ) -> Result<v1::CollectResponse, Status> {
        self.check_caller(request.caller.as_ref(), &request.node)?;
        let (revision, done) = self.write(Command::Collect(request), call).await?;
        let Done::Collected(released) = done else { return Err(unexpected(&done)) };
        let released = released.iter().map(view::attachment).collect();
        Ok(v1::CollectResponse { header: self.header(revision), released })
    }

    async fn do_list_attachments(
        &self,
        request: v1::ListAttachmentsRequest,
        call: Call<RT>,
    ) -> Result<v1::ListAttachmentsResponse, Status> {
        self.check_caller(request.caller.as_ref(), &request.node)?;
        let node = parse::node("node", &request.node).map_err(|e| status::malformed(&e))?;
        let after =
            pages::split::<3>(&request.page_token)?.map(|[container_id, ifname, network]| {
                AttachmentKey {
                    node: node.clone(),
                    container_id: container_id.to_owned(),
                    ifname: ifname.to_owned(),
                    network: network.to_owned(),
                }
            });
        let foreign =
            handover::foreign_addresses(&request.foreign).map_err(|e| status::malformed(&e))?;
        self.linearize(call).await?;
        let size = pages::size(request.page_size);
        let (header, ((page, next_page_token), rest)) = self.read(|state| {
            let found = state.allocations_of_node(&node, after.as_ref()).filter(|allocation| {
                request.network.is_empty() || allocation.attachment.network == request.network
            });
            let page = pages::cut(found, size, |allocation| {
                let key = &allocation.attachment;
                pages::join(&[&key.container_id, &key.ifname, &key.network])
            });
            let open = state.handovers().filter(|one| !one.spec.returned);
            let service = foreign.iter().map(|one| handover::service(state.service(one)));
            let rest = v1::ListAttachmentsResponse {
                handovers: open.map(|one| handover::brief(one)).collect(),
                service: service.collect(),
                recovering: state.cluster().recovering.is_some(),
                ..v1::ListAttachmentsResponse::default()
            };
            (page, rest)
        });
        let allocations = page.iter().map(|allocation| view::allocation(allocation)).collect();
        Ok(v1::ListAttachmentsResponse { header, allocations, next_page_token, ..rest })
    }

    async fn do_get_attachment(
        &self,
        request: v1::GetAttachmentRequest,
        call: Call<RT>,
    ) -> Result<v1::GetAttachmentResponse, Status> {
        self.check_caller(request.caller.as_ref(), &node_of(&request.attachment))?;
        let key = parse::attachment("attachment", &request.attachment)
            .map_err(|e| status::malformed(&e))?;
        self.linearize(call).await?;
        let (header, found) = self.read(|state| state.allocation(&key));
        let allocation = found.map(|allocation| view::allocation(&allocation));
        Ok(v1::GetAttachmentResponse { header, allocation })
    }

    async fn do_ping(
        &self,
        request: v1::PingRequest,
        call: Call<RT>,
    ) -> Result<v1::PingResponse, Status> {
        self.check_caller(request.caller.as_ref(), &None)?;
        let space = parse::space("space", &request.space).map_err(|e| status::malformed(&e))?;
        let slots = command::slots(&request.slots).map_err(|e| status::malformed(&e))?;
        self.linearize(call).await?;
        let now = self.replica.cluster_time();
        let (header, full) = self.read(|state| state.full(&space, &slots, now));
        Ok(v1::PingResponse { header, full: full.into_iter().map(view::full_slot).collect() })
    }

    /// Compares what a node holds with the state. During a recovery, the state also takes over the node's claims.
    ///
    /// The caller's incarnation is not checked: a node reports in order to pin a new one.
    async fn do_report(
        &self,
        request: v1::ReportRequest,
        call: Call<RT>,
    ) -> Result<v1::ReportResponse, Status> {
        let report = command::report(&request).map_err(|e| status::malformed(&e))?;
        self.contacts.note(&request.node, request.caller.as_ref(), RT::wall_ms());
        self.linearize(call).await?;
        self.check_for_lost_allocations(&request, &report, call).await?;
        let known = self.replica.machine.read(|state| state.cluster().clone());
        let mut waits = false;
        if known.recovering.is_some() {
            let (_revision, done) = self.write(Command::Report(request), call).await?;
            waits = done == Done::Reported { waits: true };
        }
        let (header, differences) = self.read(|state| {
            let differences = state.differences(&report.claims);
            differences.iter().map(|one| view::difference(state, one)).collect()
        });
        // If the incarnation has changed meanwhile, the node must report again.
        waits |= header.as_ref().is_some_and(|header| header.incarnation != known.incarnation);
        let wants_foreign =
            known.recovering.is_some() && known.version >= Rule::WatchesForeign.since();
        Ok(v1::ReportResponse { header, differences, waits, wants_foreign })
    }

    /// Starts a recovery if the state has lost an allocation that this cluster had committed.
    ///
    /// A node reports only allocations that the cluster confirmed. If the state knows neither such an allocation nor its
    /// end, the disks of a majority were restored from old copies, and the cluster could assign addresses that are in use.
    async fn check_for_lost_allocations(
        &self,
        request: &v1::ReportRequest,
        report: &NodeReport,
        call: Call<RT>,
    ) -> Result<(), Status> {
        let (incarnation, lost) = self.replica.machine.read(|state| {
            let cluster = state.cluster();
            let mut claims = request.claims.iter().zip(&report.claims);
            let lost = claims.find(|(sent, claim)| {
                sent.incarnation == cluster.incarnation && state.has_forgotten(claim)
            });
            (cluster.incarnation.clone(), lost.map(|(_, claim)| claim.attachment.clone()))
        });
        let Some(attachment) = lost else { return Ok(()) };
        tracing::error!(
            %attachment,
            "this cluster has lost allocations it had committed (its disks were probably restored from old copies). No \
             new addresses will be assigned until every node has reported the ones it holds; see `quoratectl recovery \
             status`"
        );
        let begin = BeginRecovery { of: incarnation, incarnation: random_id::<RT>() };
        self.write(Command::BeginRecovery(begin), call).await.map(drop)
    }
}

/// The node of an attachment, if the request names one.
fn node_of(attachment: &Option<v1::Attachment>) -> Option<v1::Node> {
    attachment.as_ref()?.node.clone()
}

fn released(done: Done) -> Result<Vec<String>, Status> {
    match done {
        Done::Released(addresses) => Ok(addresses.iter().map(ToString::to_string).collect()),
        other => Err(unexpected(&other)),
    }
}

/// The error if the state machine returned the wrong type of outcome for a command: a bug, not a bad request.
pub(super) fn unexpected(done: &Done) -> Status {
    tracing::error!(
        ?done,
        "the state machine returned the wrong type of outcome; please report this bug"
    );
    status::internal("the state machine returned the wrong type of outcome")
}
