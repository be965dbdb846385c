//! `quorate.raft.v1.Raft`: the service that other replicas call.
//!
//! Every Raft message names its cluster and the id of its target. A message for another replica, or for this one under an
//! id that it had before it lost its disk, is refused before openraft sees it.

use std::pin::Pin;
use std::sync::Arc;

use futures::{Stream, StreamExt};
use openraft::raft::{TransferLeaderResponse, VoteRequest};
use openraft_rt_tokio::TokioRuntime;
use quorate_proto::raft::v1 as pb;
use quorate_proto::raft::v1::raft_server;
use quorate_proto::raft::v1::snapshot_request::Part;
use quorate_proto::reason::Reason;
use quorate_state::planted;
use tonic::{Code, Request, Response, Status, Streaming};

use crate::api::{audit, status};
use crate::codec::{Malformed, parse, peer, raft as codec};
use crate::raft::handle::Raft;
use crate::raft::membership::applicants::{self, Applicant, Step};
use crate::raft::membership::identity::{Identity, Misdirected};
use crate::raft::membership::startup_check;
use crate::raft::replica::{Leading, Replica};
use crate::raft::transport::peers::Purpose;
use crate::raft::upkeep::divergence;
use crate::runtime::Runtime;
use crate::storage::disk::InitOptions;
use crate::storage::{Disk, LogStore, StateMachine, StopReason};
use crate::types::Durable;
use crate::types::{Member, TypeConfig};

/// Longest address of a replica. A host name has at most 253 characters.
const MAX_ADDRESS: usize = 300;

/// The peer service of a replica.
pub struct PeerService<RT: Runtime = TokioRuntime> {
    identity: Arc<Identity>,
    disk: Arc<Disk>,
    log: LogStore,
    machine: StateMachine,
    raft: Raft<RT>,
    replica: Replica<RT>,
}

impl<RT: Runtime> PeerService<RT> {
    /// The service of a replica.
    pub fn of(replica: &Replica<RT>) -> PeerService<RT> {
        PeerService {
            identity: replica.identity.clone(),
            disk: replica.disk.clone(),
            log: replica.log.clone(),
            machine: replica.machine.clone(),
            raft: replica.raft.clone(),
            replica: replica.clone(),
        }
    }

    fn who(&self) -> pb::IdentifyResponse {
        pb::IdentifyResponse {
            id: self.identity.id,
            name: self.identity.name.clone(),
            address: self.identity.address.clone(),
            cluster_id: self.identity.cluster_id(),
            has_data: !self.log.is_empty(),
            short_of_room: self.replica.disk_space.is_short(),
            supports: self.replica.supports,
            learnt: self.disk.is_learnt(),
            duty: self.replica.duty().into(),
            answering: self.replica.answering(),
        }
    }

    /// The request of a candidate that this replica may vote for.
    fn candidate(&self, message: &pb::VoteRequest) -> Result<VoteRequest<TypeConfig<RT>>, Status> {
        self.accept(message.envelope.as_ref())?;
        let request = peer::parse_vote_request::<RT>(message).map_err(malformed)?;
        if !self.replica.trust.may_vote_for(request.last_log_id) {
            return Err(untrusted());
        }
        Ok(request)
    }

    fn accept(&self, envelope: Option<&pb::Envelope>) -> Result<(), Status> {
        self.identity.accept(envelope).map_err(|misdirected| {
            status::refused(Code::FailedPrecondition, Reason::WrongReplica, &misdirected)
        })
    }
}

fn malformed(error: Malformed) -> Status {
    status::malformed(&error)
}

/// The error while this replica must not acknowledge anything from its disk.
fn untrusted() -> Status {
    Status::unavailable(
        "this replica has just started, and is still checking with the other replicas whether its disk is up to date",
    )
}

/// The error after Raft has stopped; the process is about to end.
fn stopped(error: impl std::fmt::Display) -> Status {
    Status::unavailable(format!("raft has stopped on this replica: {error}"))
}

type AppendStream = Pin<Box<dyn Stream<Item = Result<pb::AppendResponse, Status>> + Send>>;

#[tonic::async_trait]
impl<RT: Runtime> raft_server::Raft for PeerService<RT> {
    type AppendStream = AppendStream;

    async fn append(
        &self,
        request: Request<Streaming<pb::AppendRequest>>,
    ) -> Result<Response<AppendStream>, Status> {
        if !self.replica.trust.may_follow() {
            return Err(untrusted());
        }
        let (identity, progress) = (self.identity.clone(), self.replica.peer_progress.clone());
        let (log, machine) = (self.log.clone(), self.machine.clone());
        // A malformed or misdirected message ends the stream, and the sender opens another.
        let requests = request.into_inner().scan((), move |(), message| {
            let parsed = message.ok().and_then(|message| {
                if let Err(misdirected) = identity.accept(message.envelope.as_ref()) {
                    // Frequent while a lost disk is replaced. The sender logs it once.
                    tracing::debug!(%misdirected, "refused an append");
                    return None;
                }
                progress.count_append();
                let seen_here = Durable {
                    term: message.seen_term,
                    last: message.seen_last.as_ref().map(codec::parse_log_id),
                };
                let (vote, last) = log.position();
                // After a snapshot, the state is ahead of the log for a moment.
                let held = Durable::of(vote, last.max(machine.applied()));
                let is_older = seen_here > held;
                planted!(ReusesNodeId | LeavesBehind => let is_older = false);
                if is_older {
                    log.fail(StopReason::Older { seen: seen_here, held });
                    return None;
                }
                if let (Some(from), Some(synced)) = (&message.envelope, &message.synced) {
                    // A replica has stored its vote of a term before any entry of that term.
                    progress.note(from.source, synced.term, Some(codec::parse_log_id(synced)));
                }
                peer::parse_append_request::<RT>(message)
                    .inspect_err(|error| tracing::warn!(%error, "refused an append"))
                    .ok()
            });
            std::future::ready(parsed)
        });
        let answers = self.raft.stream_append(requests).map(|result| match result {
            Ok(result) => Ok(peer::append_response(&result)),
            Err(fatal) => Err(stopped(fatal)),
        });
        Ok(Response::new(Box::pin(answers)))
    }

    async fn vote(
        &self,
        request: Request<pb::VoteRequest>,
    ) -> Result<Response<pb::VoteResponse>, Status> {
        let request = self.candidate(&request.into_inner())?;
        let answer = self.raft.vote(request).await.map_err(stopped)?;
        Ok(Response::new(peer::vote_response(&answer)))
    }

    async fn pre_vote(
        &self,
        request: Request<pb::VoteRequest>,
    ) -> Result<Response<pb::VoteResponse>, Status> {
        let request = self.candidate(&request.into_inner())?;
        let answer = self.raft.pre_vote(request).await.map_err(stopped)?;
        Ok(Response::new(peer::vote_response(&answer)))
    }

    async fn transfer_leader(
        &self,
        request: Request<pb::TransferLeaderRequest>,
    ) -> Result<Response<pb::TransferLeaderResponse>, Status> {
        let message = request.into_inner();
        self.accept(message.envelope.as_ref())?;
        let request = peer::parse_transfer_request::<RT>(&message).map_err(malformed)?;
        if !self.replica.trust.is_full() {
            return Err(untrusted());
        }
        let answer: TransferLeaderResponse<TypeConfig<RT>> =
            self.raft.handle_transfer_leader(request).await.map_err(stopped)?;
        let reason = answer.as_ref().err().map(ToString::to_string).unwrap_or_default();
        Ok(Response::new(pb::TransferLeaderResponse { accepted: answer.is_ok(), reason }))
    }

    async fn snapshot(
        &self,
        request: Request<Streaming<pb::SnapshotRequest>>,
    ) -> Result<Response<pb::SnapshotResponse>, Status> {
        let mut parts = request.into_inner();
        let Some(Part::Head(head)) = parts.message().await?.and_then(|message| message.part) else {
            return Err(Status::invalid_argument("a snapshot must start with its head"));
        };
        self.accept(head.envelope.as_ref())?;
        if !self.replica.trust.may_follow() {
            return Err(untrusted());
        }
        let vote =
            head.vote.ok_or_else(|| Status::invalid_argument("the snapshot head has no vote"))?;
        let manifest = head
            .manifest
            .ok_or_else(|| Status::invalid_argument("the snapshot head has no manifest"))?;
        let failed = |error: &dyn std::fmt::Display| {
            tracing::warn!(%error, "could not receive a snapshot");
            Status::data_loss(format!("could not receive the snapshot: {error}"))
        };
        let mut incoming = self.machine.receive_snapshot(manifest).map_err(|e| failed(&e))?;
        while let Some(message) = parts.message().await? {
            let Some(Part::Chunk(chunk)) = message.part else {
                return Err(Status::invalid_argument("a snapshot has only one head"));
            };
            // Writing a chunk blocks, so it must not run on the threads that handle votes.
            incoming = RT::spawn_blocking(move || incoming.write(&chunk).map(|()| incoming))
                .await
                .map_err(|e| failed(&e))?
                .map_err(|e| failed(&e))?;
        }
        let snapshot = RT::spawn_blocking(move || incoming.finish())
            .await
            .map_err(|e| failed(&e))?
            .map_err(|e| failed(&e))?;
        let covers = snapshot.meta().last_log_id.map_or(0, |last| last.index);
        tracing::info!(covers, bytes = snapshot.length(), "installing a snapshot from the leader");
        let snapshot = openraft::Snapshot { meta: snapshot.meta().clone(), snapshot };
        let vote = codec::parse_vote(&vote);
        let answer = self.raft.install_full_snapshot(vote, snapshot).await.map_err(stopped)?;
        // If this replica already knows that the snapshot's entries are committed, openraft returns at once. The leader
        // then counts this replica as having them on disk, so wait until its own log is synced.
        self.replica.log.barrier().await.map_err(stopped)?;
        Ok(Response::new(pb::SnapshotResponse { vote: Some(codec::vote(&answer.vote)) }))
    }

    async fn identify(
        &self,
        _request: Request<pb::IdentifyRequest>,
    ) -> Result<Response<pb::IdentifyResponse>, Status> {
        Ok(Response::new(self.who()))
    }

    async fn consult(
        &self,
        request: Request<pb::ConsultRequest>,
    ) -> Result<Response<pb::ConsultResponse>, Status> {
        let message = request.into_inner();
        let who = self.who();
        if who.cluster_id != message.cluster_id {
            return Ok(Response::new(pb::ConsultResponse {
                who: Some(who),
                ..pb::ConsultResponse::default()
            }));
        }
        let standing = startup_check::standing(&self.replica, message.id).await;
        let seen = self.replica.peer_progress.of(message.id).unwrap_or_default();
        let (vote, last) = self.log.position();
        let leader = match self.replica.leading() {
            Leading::There(leader) => leader,
            Leading::Here | Leading::Unknown => Member::default(),
        };
        Ok(Response::new(pb::ConsultResponse {
            who: Some(who),
            standing: standing.into(),
            seen_term: seen.term,
            seen_last: seen.last.as_ref().map(codec::log_id),
            membership: self.machine.membership().log_id().as_ref().map(codec::log_id),
            leader_name: leader.name,
            leader_address: leader.address,
            vote: vote.as_ref().map(codec::vote),
            last: last.as_ref().map(codec::log_id),
            applied: self.machine.applied().as_ref().map(codec::log_id),
            cannot_lead: startup_check::cannot_lead(&self.replica),
        }))
    }

    async fn join(
        &self,
        request: Request<pb::JoinRequest>,
    ) -> Result<Response<pb::JoinResponse>, Status> {
        let message = request.into_inner();
        let own = self.identity.cluster_id();
        if own.is_empty() || own != message.cluster_id {
            let error = Misdirected::Cluster { own, given: message.cluster_id };
            return Err(status::refused(Code::FailedPrecondition, Reason::WrongReplica, &error));
        }
        let name = parse::name("name", &message.name).map_err(malformed)?;
        if message.id == 0 || message.address.len() > MAX_ADDRESS {
            return Err(malformed(Malformed::new("address", &message.address, "is not HOST:PORT")));
        }
        // The new replica may not know the leader, because the members have changed since it was configured.
        if let Leading::There(leader) = self.replica.leading()
            && !message.passed_on
        {
            let client = self.replica.peers.raft(&leader.name, &leader.address, Purpose::Control);
            let mut client =
                client.map_err(|bad| status::refused(Code::Unavailable, Reason::NoLeader, &bad))?;
            return client.join(pb::JoinRequest { passed_on: true, ..message }).await;
        }
        let member = Member { name, address: message.address };
        let applicant = Applicant { id: message.id, member, supports: message.supports };
        let step = applicants::admit(&self.replica, applicant).await.map_err(status::change)?;
        let (member, waits_for) = match step {
            Step::Done => (true, String::new()),
            Step::Waits(what) => (false, what),
        };
        Ok(Response::new(pb::JoinResponse { member, waits_for }))
    }

    async fn note(
        &self,
        request: Request<pb::NoteRequest>,
    ) -> Result<Response<pb::NoteResponse>, Status> {
        self.accept(request.get_ref().envelope.as_ref())?;
        audit::propose_note(&self.replica, &request.get_ref().command).await?;
        Ok(Response::new(pb::NoteResponse {}))
    }

    async fn digests(
        &self,
        request: Request<pb::DigestsRequest>,
    ) -> Result<Response<pb::DigestsResponse>, Status> {
        self.accept(request.get_ref().envelope.as_ref())?;
        Ok(Response::new(divergence::answer(self.machine.marks())))
    }

    async fn adopt(
        &self,
        request: Request<pb::AdoptRequest>,
    ) -> Result<Response<pb::AdoptResponse>, Status> {
        let message = request.into_inner();
        if message.target != self.identity.id {
            return Err(status::refused(
                Code::FailedPrecondition,
                Reason::WrongReplica,
                &format!("this replica has id {}, not {}", self.identity.id, message.target),
            ));
        }
        let known = self.identity.cluster_id() == message.cluster_id;
        if !known && !self.log.is_empty() {
            return Err(status::refused(
                Code::FailedPrecondition,
                Reason::AlreadyInitialized,
                &format!("replica {} already has data of a cluster", self.identity.name),
            ));
        }
        let options = InitOptions { fresh: message.fresh, version: message.version };
        let persist = || self.disk.adopt(&message.cluster_id, options);
        let taken = self
            .identity
            .adopt(&message.replaces, &message.cluster_id, persist)
            .map_err(|error| status::refused(Code::Internal, Reason::StorageFailed, &error))?;
        if !taken {
            return Err(status::refused(
                Code::Aborted,
                Reason::AlreadyInitialized,
                &"another `cluster init` is in progress. Check `quoratectl cluster status`, then try again",
            ));
        }
        Ok(Response::new(pb::AdoptResponse {}))
    }
}
