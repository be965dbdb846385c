//! `quorate.raft.v1.Raft`: the service that other replicas call.
//!
//! Every Raft message names its cluster and the id of its target. A message for another replica, or for this one under an
//! id that it had before it lost its disk, is refused before openraft sees it.
//!
//! - `log`: receives entries and snapshots.
//! - `membership`: who this replica is, and how others get into the cluster.
//! - `check`: refuses messages.

use futures::stream::BoxStream;
use openraft_rt_tokio::TokioRuntime;
use quorate_proto::raft::v1 as pb;
use quorate_proto::raft::v1::raft_server;
use tonic::{Request, Response, Status, Streaming};

use super::audit;
use crate::codec::peer;
use crate::raft::replica::Replica;
use crate::raft::upkeep::divergence;
use crate::runtime::Runtime;

mod check;
mod log;
mod membership;

use check::{accept, candidate, stopped, untrusted};

type Reply<T> = Result<Response<T>, Status>;

/// The peer service of a replica.
pub struct PeerService<RT: Runtime = TokioRuntime> {
    replica: Replica<RT>,
}

impl<RT: Runtime> PeerService<RT> {
    /// The service of a replica.
    pub fn of(replica: &Replica<RT>) -> PeerService<RT> {
        PeerService { replica: replica.clone() }
    }
}

#[tonic::async_trait]
impl<RT: Runtime> raft_server::Raft for PeerService<RT> {
    type AppendStream = BoxStream<'static, Result<pb::AppendResponse, Status>>;

    async fn append(
        &self,
        request: Request<Streaming<pb::AppendRequest>>,
    ) -> Reply<Self::AppendStream> {
        log::append(&self.replica, request.into_inner()).map(Response::new)
    }

    async fn snapshot(
        &self,
        request: Request<Streaming<pb::SnapshotRequest>>,
    ) -> Reply<pb::SnapshotResponse> {
        log::install(&self.replica, request.into_inner()).await.map(Response::new)
    }

    async fn vote(&self, request: Request<pb::VoteRequest>) -> Reply<pb::VoteResponse> {
        let request = candidate(&self.replica, &request.into_inner())?;
        let answer = self.replica.raft.vote(request).await.map_err(stopped)?;
        Ok(Response::new(peer::vote_response(&answer)))
    }

    async fn pre_vote(&self, request: Request<pb::VoteRequest>) -> Reply<pb::VoteResponse> {
        let request = candidate(&self.replica, &request.into_inner())?;
        let answer = self.replica.raft.pre_vote(request).await.map_err(stopped)?;
        Ok(Response::new(peer::vote_response(&answer)))
    }

    async fn transfer_leader(
        &self,
        request: Request<pb::TransferLeaderRequest>,
    ) -> Reply<pb::TransferLeaderResponse> {
        let message = request.into_inner();
        accept(&self.replica, message.envelope.as_ref())?;
        let request = peer::parse_transfer_request::<RT>(&message)?;
        if !self.replica.trust.is_full() {
            return Err(untrusted());
        }
        let answer = self.replica.raft.handle_transfer_leader(request).await.map_err(stopped)?;
        let reason = answer.as_ref().err().map(ToString::to_string).unwrap_or_default();
        Ok(Response::new(pb::TransferLeaderResponse { accepted: answer.is_ok(), reason }))
    }

    async fn identify(&self, _: Request<pb::IdentifyRequest>) -> Reply<pb::IdentifyResponse> {
        Ok(Response::new(membership::identify(&self.replica)))
    }

    async fn consult(&self, request: Request<pb::ConsultRequest>) -> Reply<pb::ConsultResponse> {
        Ok(Response::new(membership::consult(&self.replica, request.into_inner()).await))
    }

    async fn join(&self, request: Request<pb::JoinRequest>) -> Reply<pb::JoinResponse> {
        membership::join(&self.replica, request.into_inner()).await.map(Response::new)
    }

    async fn adopt(&self, request: Request<pb::AdoptRequest>) -> Reply<pb::AdoptResponse> {
        membership::adopt(&self.replica, request.get_ref())?;
        Ok(Response::new(pb::AdoptResponse {}))
    }

    async fn note(&self, request: Request<pb::NoteRequest>) -> Reply<pb::NoteResponse> {
        accept(&self.replica, request.get_ref().envelope.as_ref())?;
        audit::propose_note(&self.replica, &request.get_ref().command).await?;
        Ok(Response::new(pb::NoteResponse {}))
    }

    async fn digests(&self, request: Request<pb::DigestsRequest>) -> Reply<pb::DigestsResponse> {
        accept(&self.replica, request.get_ref().envelope.as_ref())?;
        Ok(Response::new(divergence::answer(self.replica.machine.marks())))
    }
}
