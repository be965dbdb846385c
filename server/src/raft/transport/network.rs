//! openraft's network: its calls to the other replicas. The receiving side is [`crate::api::peer`].

use std::future::Future;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use futures::channel::mpsc;
use futures::{Stream, StreamExt};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption,
};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderError,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, RaftNetworkFactory};
use quorate_bugs::planted;
use quorate_proto::raft::v1 as pb;
use quorate_proto::raft::v1::append_response;
use quorate_proto::raft::v1::raft_client::RaftClient;

use super::commit_delay::delay_commits;
use super::heartbeats::Heartbeats;
use super::peer_progress::PeerProgress;
use super::peers::{BadAddress, Peers, Purpose, Wire};
use super::snapshot;
use crate::codec::{peer, raft as codec};
use crate::raft::membership::identity::{Identity, Misdirected};
use crate::raft::upkeep::divergence::DISPUTED;
use crate::runtime::Runtime;
use crate::storage::{Disk, LogStore, Snapshot};
use crate::types::{Member, TypeConfig, Vote};

/// How long replication waits before it retries an unreachable peer.
const BACKOFF: Duration = Duration::from_millis(50);
/// How often a stream of appends checks whether its term is over.
const TERM_CHECK: Duration = Duration::from_secs(5);

/// Creates openraft's clients for the other replicas.
#[derive(Debug)]
pub struct Network<RT> {
    identity: Arc<Identity>,
    peers: Peers,
    progress: PeerProgress,
    disk: Arc<Disk>,
    log: LogStore,
    lease: Duration,
    runtime: PhantomData<fn() -> RT>,
}

impl<RT: Runtime> Network<RT> {
    /// Appends say how far the `log` of this replica is durable. The other replicas remember it, as `progress` remembers
    /// what they report. No snapshot is sent from a `disk` that is disputed. A heartbeat is given up after the leader's
    /// `lease`, which its answer could no longer extend.
    pub fn new(
        identity: &Arc<Identity>,
        peers: &Peers,
        progress: &PeerProgress,
        disk: &Arc<Disk>,
        log: &LogStore,
        lease: Duration,
    ) -> Network<RT> {
        Network {
            identity: identity.clone(),
            peers: peers.clone(),
            progress: progress.clone(),
            disk: disk.clone(),
            log: log.clone(),
            lease,
            runtime: PhantomData,
        }
    }

    fn peer(&self, target: u64, member: &Member, bulk: Purpose) -> Peer<RT> {
        Peer {
            purpose: bulk,
            heartbeats: None,
            lease: self.lease,
            identity: self.identity.clone(),
            peers: self.peers.clone(),
            progress: self.progress.clone(),
            disk: self.disk.clone(),
            log: self.log.clone(),
            target,
            bulk: self.peers.raft(&member.name, &member.address, bulk),
            control: self.peers.raft(&member.name, &member.address, Purpose::Control),
        }
    }
}

impl<RT: Runtime> RaftNetworkFactory<TypeConfig<RT>> for Network<RT> {
    type Network = Peer<RT>;

    async fn new_client(&mut self, target: u64, member: &Member) -> Peer<RT> {
        self.peer(target, member, Purpose::Append)
    }

    async fn new_heartbeat_client(&mut self, target: u64, member: &Member) -> Peer<RT> {
        self.peer(target, member, Purpose::Control)
    }

    async fn new_snapshot_client(&mut self, target: u64, member: &Member) -> Peer<RT> {
        self.peer(target, member, Purpose::Snapshot)
    }
}

type Client = RaftClient<Wire>;
pub(super) type Append<RT> = AppendEntriesRequest<TypeConfig<RT>>;
pub(super) type Answer<RT> = Result<AppendResult<TypeConfig<RT>>, RPCError<TypeConfig<RT>>>;
pub(super) type Answers<RT> = BoxStream<'static, Answer<RT>>;

/// openraft's client for one other replica.
pub struct Peer<RT: Runtime> {
    /// [`Purpose::Control`] for the client that sends heartbeats.
    purpose: Purpose,
    heartbeats: Option<Heartbeats<RT>>,
    lease: Duration,
    identity: Arc<Identity>,
    peers: Peers,
    progress: PeerProgress,
    disk: Arc<Disk>,
    log: LogStore,
    target: u64,
    bulk: Result<Client, BadAddress>,
    control: Result<Client, BadAddress>,
}

impl<RT: Runtime> Peer<RT> {
    fn envelope(&self) -> pb::Envelope {
        self.identity.envelope(self.target)
    }

    fn bulk(&self) -> Result<Client, RPCError<TypeConfig<RT>>> {
        self.client(&self.bulk)
    }

    fn control(&self) -> Result<Client, RPCError<TypeConfig<RT>>> {
        self.client(&self.control)
    }

    fn client(
        &self,
        made: &Result<Client, BadAddress>,
    ) -> Result<Client, RPCError<TypeConfig<RT>>> {
        if self.identity.is_shut_out(self.target) {
            return Err(RPCError::Unreachable(Unreachable::new(&Misdirected::ShutOut(
                self.target,
            ))));
        }
        made.as_ref().cloned().map_err(|bad| RPCError::Unreachable(Unreachable::new(bad)))
    }

    /// Turns a failed call into an error after which openraft waits before it tries again, and logs when a peer becomes
    /// unreachable or reachable.
    fn response<T>(
        &self,
        answer: Result<tonic::Response<T>, tonic::Status>,
    ) -> Result<T, RPCError<TypeConfig<RT>>> {
        self.peers.note(self.target, answer.as_ref().err());
        answer
            .map(tonic::Response::into_inner)
            .map_err(|status| RPCError::Unreachable(Unreachable::new(&status)))
    }
}

fn malformed<RT: Runtime>(error: &crate::codec::Malformed) -> RPCError<TypeConfig<RT>> {
    RPCError::Network(NetworkError::new(error))
}

fn timed<T>(message: T, option: &RPCOption) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    request.set_timeout(option.hard_ttl());
    request
}

impl<RT: Runtime> NetStreamAppend<TypeConfig<RT>> for Peer<RT> {
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Answer<RT>>, RPCError<TypeConfig<RT>>>>
    where
        S: Stream<Item = Append<RT>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            let log = self.log.clone();
            let mut input = delay_commits(input, move |last| {
                let log = log.clone();
                async move { log.grown_past(last).await }
            });
            let Some(first) = input.next().await else {
                return Ok(futures::stream::empty().boxed());
            };
            if self.purpose == Purpose::Control {
                // openraft sends no other heartbeat until this one has ended. Keep-alives would not end it if the
                // follower is alive and waits for its disk. openraft's own limit is the time until the next heartbeat. Busy
                // replicas take longer for each one, so the leader would lose its majority.
                let answer = RT::timeout(self.lease, self.heartbeat(first)).await;
                let answer = answer.map_err(|_elapsed| {
                    RPCError::Network(NetworkError::from_string(
                        "the heartbeat was not answered in time",
                    ))
                })??;
                return Ok(futures::stream::iter(answer).boxed());
            }
            let term_is_over = end_of_term::<RT>(self.log.clone(), first.vote.leader_id.term);
            let answers = Box::pin(self.open_session(first, input)).await?;
            Ok(answers.take_until(term_is_over).boxed())
        })
    }
}

/// Returns once this replica has voted in a later term. openraft reads the answers of a stopped replication to their end,
/// so a follower whose disk hangs would otherwise keep one task for each term.
async fn end_of_term<RT: Runtime>(log: LogStore, term: u64) {
    while log.position().0.is_none_or(|vote| vote.leader_id.term <= term) {
        RT::sleep(TERM_CHECK).await;
    }
}

impl<RT: Runtime> Peer<RT> {
    /// Sends a heartbeat, and waits for its answer. `None` if the follower has ended the stream.
    async fn heartbeat(
        &mut self,
        request: Append<RT>,
    ) -> Result<Option<Answer<RT>>, RPCError<TypeConfig<RT>>> {
        let stream = match self.heartbeats.take().and_then(|open| open.send(&request)) {
            Some(open) => open,
            None => {
                let (vote, (requests, later)) = (request.vote, mpsc::channel(0));
                let answers = Box::pin(self.open_session(request, later)).await?;
                Heartbeats::new(vote, requests, answers)
            }
        };
        let answer;
        (answer, self.heartbeats) = stream.answer().await;
        Ok(answer)
    }

    /// Opens a stream of appends, which all come from one leader in one term.
    async fn open_session(
        &self,
        first: Append<RT>,
        later: impl Stream<Item = Append<RT>> + Send + Unpin + 'static,
    ) -> Result<Answers<RT>, RPCError<TypeConfig<RT>>> {
        let identity = self.identity.clone();
        let synced = self.log.synced();
        let (seen, target) = (self.progress.clone(), self.target);
        let (peers, sent_progress) = (self.peers.clone(), self.progress.clone());
        let term = first.vote.leader_id.term;
        let requests = futures::stream::iter([first]).chain(later).map(move |request| {
            let seen = sent_progress.of(target).unwrap_or_default();
            peer::append_request(&request, identity.envelope(target), *synced.borrow(), seen)
        });
        let answer = self.bulk()?.append(requests).await;
        let results = self.response(answer)?.map(move |answer| {
            note(&seen, target, term, &answer);
            let answer = answer.and_then(|answer| {
                let answer = check_conflict(&seen, target, term, answer);
                answer.inspect_err(|lost| peers.report_lost_entries(target, lost))
            });
            let message =
                answer.map_err(|status| RPCError::Unreachable(Unreachable::new(&status)))?;
            peer::parse_append_response(&message).map_err(|error| malformed(&error))
        });
        Ok(results.boxed())
    }
}

/// Remembers what a follower has acknowledged. It does so only after the entries are durable.
fn note(
    seen: &PeerProgress,
    id: u64,
    term: u64,
    answer: &Result<pb::AppendResponse, tonic::Status>,
) {
    let Ok(pb::AppendResponse { result: Some(append_response::Result::Matched(matched)) }) = answer
    else {
        return;
    };
    seen.note(id, term, matched.log_id.as_ref().map(codec::parse_log_id));
}

/// Fails if a follower reports a conflict at an entry that it has acknowledged in the same term: it runs on an older copy
/// of its disk. openraft would take this for a bug of its own. A follower of this build notices it too, and stops.
fn check_conflict(
    seen: &PeerProgress,
    id: u64,
    term: u64,
    answer: pb::AppendResponse,
) -> Result<pb::AppendResponse, tonic::Status> {
    planted!(LeavesBehind => return Ok(answer));
    let Some(append_response::Result::Conflict(at)) = &answer.result else { return Ok(answer) };
    let Some(last) = seen.note_conflict(id, term, at.index) else { return Ok(answer) };
    Err(tonic::Status::data_loss(format!(
        "it lacks log entry {} but had acknowledged everything up to {}. An older copy of its volume, or an older \
         snapshot of its machine, was restored. Stop it, wipe its data folder and start it again",
        at.index, last.index
    )))
}

impl<RT: Runtime> NetVote<TypeConfig<RT>> for Peer<RT> {
    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig<RT>>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig<RT>>, RPCError<TypeConfig<RT>>> {
        let message = timed(peer::vote_request(&request, self.envelope()), &option);
        let answer = self.control()?.vote(message).await;
        let answer = peer::parse_vote_response::<RT>(&self.response(answer)?);
        let answer = answer.map_err(|error| malformed(&error))?;
        if answer.vote_granted {
            self.progress.note(self.target, request.vote.leader_id.term, None);
        }
        Ok(answer)
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig<RT>>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig<RT>>, RPCError<TypeConfig<RT>>> {
        let message = timed(peer::vote_request(&request, self.envelope()), &option);
        let answer = self.control()?.pre_vote(message).await;
        peer::parse_vote_response(&self.response(answer)?).map_err(|error| malformed(&error))
    }
}

impl<RT: Runtime> NetSnapshot<TypeConfig<RT>> for Peer<RT> {
    type SnapshotData = Snapshot;

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: openraft::alias::SnapshotOf<TypeConfig<RT>, Snapshot>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig<RT>>, StreamingError<TypeConfig<RT>>> {
        let failed = |status: &tonic::Status| StreamingError::Unreachable(Unreachable::new(status));
        // A replica that installed this state would make a majority for it, right or wrong.
        if self.disk.is_disputed() {
            return Err(StreamingError::Unreachable(Unreachable::from_string(DISPUTED)));
        }
        let mut client =
            self.bulk().map_err(|error| StreamingError::Unreachable(Unreachable::new(&error)))?;
        let head = pb::SnapshotHead {
            envelope: Some(self.envelope()),
            vote: Some(codec::vote(&vote)),
            manifest: Some(snapshot.snapshot.manifest().clone()),
        };
        let parts = snapshot::parts::<RT>(head, &snapshot.snapshot);
        let answer = tokio::select! {
            biased;
            closed = cancel => return Err(StreamingError::Closed(closed)),
            answer = client.snapshot(timed(parts, &option)) => {
                answer.map_err(|status| failed(&status))?
            }
        };
        let answer = answer.into_inner().vote.ok_or_else(|| {
            StreamingError::Network(NetworkError::from_string("the response has no vote"))
        })?;
        let answer = codec::parse_vote(&answer);
        if answer == vote {
            self.progress.note_snapshot(
                self.target,
                vote.leader_id.term,
                snapshot.meta.last_log_id,
            );
        }
        Ok(SnapshotResponse { vote: answer })
    }
}

impl<RT: Runtime> NetTransferLeader<TypeConfig<RT>> for Peer<RT> {
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig<RT>>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig<RT>>, RPCError<TypeConfig<RT>>> {
        let message = timed(peer::transfer_request(&request, self.envelope()), &option);
        let answer = self.control()?.transfer_leader(message).await;
        let answer = self.response(answer)?;
        if answer.accepted {
            return Ok(Ok(()));
        }
        tracing::info!(
            target_id = self.target,
            reason = answer.reason,
            "the other replica declined the leadership"
        );
        let expected = *request.from_leader();
        Ok(Err(TransferLeaderError::VoteChanged { expected, actual: expected }))
    }
}

impl<RT: Runtime> NetBackoff<TypeConfig<RT>> for Peer<RT> {
    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(BACKOFF)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::LogId;

    #[test]
    fn a_conflict_at_an_acknowledged_entry_is_an_error() {
        let seen = PeerProgress::default();
        seen.note(7, 3, Some(LogId::new_term_index(3, 50)));
        let conflict = |index| pb::AppendResponse {
            result: Some(append_response::Result::Conflict(codec::log_id(&LogId::new_term_index(
                3, index,
            )))),
        };
        let passes = |term, index| check_conflict(&seen, 7, term, conflict(index)).is_ok();
        assert!(passes(3, 51), "it has not acknowledged this entry");
        assert!(!passes(3, 50) && !passes(3, 1));
        assert!(passes(4, 50), "the leader of a later term may have truncated its log");
    }
}
