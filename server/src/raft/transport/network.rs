//! openraft's network: its calls to the other replicas. The receiving side is [`crate::api::peer`].

use std::future::Future;
use std::marker::PhantomData;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures::channel::mpsc;
use futures::{Stream, StreamExt};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption,
};
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, StreamAppendResult, TransferLeaderError,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, RaftNetworkFactory};
use quorate_proto::raft::v1 as pb;
use quorate_proto::raft::v1::append_response;
use quorate_proto::raft::v1::raft_client::RaftClient;
use quorate_state::planted;

use super::append_acks::PendingAppends;
use super::commit_delay::delay_commits;
use super::heartbeats::Heartbeats;
use super::peer_progress::PeerProgress;
use super::peers::{BadAddress, Peers, Purpose, Wire};
use super::snapshot;
use super::stream_guard::guard;
use crate::codec::{peer, raft as codec};
use crate::raft::membership::identity::Identity;
use crate::raft::upkeep::divergence::DISPUTED;
use crate::runtime::Runtime;
use crate::storage::{Disk, LogStore, Snapshot};
use crate::types::{Member, TypeConfig, Vote};

/// How long replication waits before it retries an unreachable peer.
const BACKOFF: Duration = Duration::from_millis(50);

/// Creates openraft's clients for the other replicas.
#[derive(Debug)]
pub struct Network<RT> {
    identity: Arc<Identity>,
    peers: Peers,
    progress: PeerProgress,
    disk: Arc<Disk>,
    log: LogStore,
    runtime: PhantomData<fn() -> RT>,
}

impl<RT: Runtime> Network<RT> {
    /// Appends say how far the `log` of this replica is durable. The other replicas remember it, as `progress` remembers
    /// what they report. No snapshot is sent from a `disk` that is disputed.
    pub fn new(
        identity: Arc<Identity>,
        peers: Peers,
        progress: PeerProgress,
        disk: Arc<Disk>,
        log: LogStore,
    ) -> Network<RT> {
        Network { identity, peers, progress, disk, log, runtime: PhantomData }
    }

    fn peer(&self, target: u64, member: &Member, bulk: Purpose) -> Peer<RT> {
        Peer {
            purpose: bulk,
            heartbeats: None,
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
pub(super) type Answers<RT> = BoxStream<'static, AppendResult<RT>>;

/// openraft's client for one other replica.
pub struct Peer<RT: Runtime> {
    /// [`Purpose::Control`] for the client that sends heartbeats.
    purpose: Purpose,
    heartbeats: Option<Heartbeats<RT>>,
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
        self.bulk.clone_client()
    }

    fn control(&self) -> Result<Client, RPCError<TypeConfig<RT>>> {
        self.control.clone_client()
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

trait CloneClient {
    fn clone_client<RT: Runtime>(&self) -> Result<Client, RPCError<TypeConfig<RT>>>;
}

impl CloneClient for Result<Client, BadAddress> {
    fn clone_client<RT: Runtime>(&self) -> Result<Client, RPCError<TypeConfig<RT>>> {
        match self {
            Ok(client) => Ok(client.clone()),
            Err(bad) => Err(RPCError::Unreachable(Unreachable::new(bad))),
        }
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
    ) -> BoxFuture<
        's,
        Result<
            BoxStream<'s, Result<StreamAppendResult<TypeConfig<RT>>, RPCError<TypeConfig<RT>>>>,
            RPCError<TypeConfig<RT>>,
        >,
    >
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig<RT>>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            let (votes, entries) = (self.log.clone(), self.log.clone());
            let input = until_superseded(input, move || votes.position().0);
            let mut input = delay_commits(input, move |last| {
                let log = entries.clone();
                async move { log.grown_past(last).await }
            });
            // openraft pauses inside the input stream while a peer is down. Connecting before the first request arrives
            // would skip that pause.
            let Some(first) = input.next().await else {
                return Ok(futures::stream::empty().boxed());
            };
            if self.purpose == Purpose::Control {
                let stream = match self.heartbeats.take().and_then(|open| open.send(&first)) {
                    Some(open) => open,
                    None => {
                        let (vote, (requests, later)) = (first.vote, mpsc::channel(0));
                        let answers = Box::pin(self.open_session(first, later)).await?;
                        Heartbeats::new(vote, requests, answers)
                    }
                };
                let answer;
                (answer, self.heartbeats) = stream.answer().await;
                return Ok(futures::stream::iter(answer).boxed());
            }
            Box::pin(self.open_session(first, input)).await
        })
    }
}

impl<RT: Runtime> Peer<RT> {
    /// Opens a stream of appends, which all come from one leader in one term.
    async fn open_session(
        &self,
        first: Append<RT>,
        later: impl Stream<Item = Append<RT>> + Send + Unpin + 'static,
    ) -> Result<Answers<RT>, RPCError<TypeConfig<RT>>> {
        let envelope = self.envelope();
        let pending = PendingAppends::default();
        let sent = pending.clone();
        let synced = self.log.synced();
        let (seen, target) = (self.progress.clone(), self.target);
        let (peers, sent_progress) = (self.peers.clone(), self.progress.clone());
        let term = first.vote.leader_id.term;
        let (input, session) = guard(futures::stream::iter([first]).chain(later));
        let requests = input.map(move |request| {
            sent.sent(request.entries.last().map(|e| e.log_id).or(request.prev_log_id));
            let seen = sent_progress.of(target).unwrap_or_default();
            peer::append_request(&request, envelope.clone(), *synced.borrow(), seen)
        });
        let answer = self.bulk()?.append(requests).await;
        let results = self.response(answer)?.filter_map(move |answer| {
            // Keeps the session open for as long as openraft reads the responses.
            let _open = &session;
            note(&seen, target, term, &answer);
            let answer = answer.and_then(|answer| {
                let answer = check_conflict(&seen, target, term, answer);
                answer.inspect_err(|lost| peers.report_lost_entries(target, lost))
            });
            std::future::ready(result(answer, &pending))
        });
        Ok(results.boxed())
    }
}

/// Ends a leader's requests once this replica has stored a vote of a later term.
///
/// openraft (0.10.0-alpha.37) checks its vote first, and reads the commit index afterwards. If its thread stalls in
/// between until this replica leads again, the request has the old vote with the new commit index, and a follower could
/// apply entries of the old term that were replaced. Here the vote is read after the commit index.
///
/// It is also read before each poll. A stream that wakes up late would find the log of the new leader, and fail one of
/// openraft's debug assertions if that is shorter than what it has sent.
fn until_superseded<RT: Runtime>(
    mut requests: impl Stream<Item = AppendEntriesRequest<TypeConfig<RT>>> + Unpin,
    stored: impl Fn() -> Option<Vote> + Clone,
) -> impl Stream<Item = AppendEntriesRequest<TypeConfig<RT>>> + Unpin {
    let (before, began) = (stored.clone(), stored().map(|vote| vote.leader_id.term));
    let requests = futures::stream::poll_fn(move |context| {
        if before().map(|vote| vote.leader_id.term) > began {
            return Poll::Ready(None);
        }
        requests.poll_next_unpin(context)
    });
    requests.take_while(move |request| {
        let term = request.vote.leader_id.term;
        std::future::ready(stored().is_none_or(|vote| vote.leader_id.term <= term))
    })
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

/// The result of an append request, for openraft.
pub(super) type AppendResult<RT> =
    Result<StreamAppendResult<TypeConfig<RT>>, RPCError<TypeConfig<RT>>>;

/// The result for openraft; `None` if the acknowledgement has to be held back (see `append_acks`).
fn result<RT: Runtime>(
    answer: Result<pb::AppendResponse, tonic::Status>,
    pending: &PendingAppends,
) -> Option<AppendResult<RT>> {
    let message = match answer {
        Ok(message) => message,
        Err(status) => return Some(Err(RPCError::Unreachable(Unreachable::new(&status)))),
    };
    match peer::parse_append_response(&message) {
        Ok(Ok(matching)) => pending.answered(&matching).then_some(Ok(Ok(matching))),
        Ok(Err(refused)) => Some(Ok(Err(refused))),
        Err(error) => Some(Err(malformed(&error))),
    }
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
        let mut client = self.bulk.clone_client::<RT>().map_err(|_bad_address| {
            StreamingError::Unreachable(Unreachable::from_string("the peer address is malformed"))
        })?;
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
    use std::cell::Cell;

    use super::*;
    use crate::types::LogId;

    #[tokio::test]
    async fn a_request_with_an_old_vote_and_a_newer_commit_index_is_not_sent() {
        let stored = Cell::new(Vote::new(3, 1));
        // The replica is elected again while the second request is made.
        let requests = futures::stream::iter([3, 5, 5]).map(|term| {
            stored.set(Vote::new(term, 1));
            AppendEntriesRequest::<TypeConfig> {
                vote: Vote::new_committed(3, 1),
                prev_log_id: None,
                entries: Vec::new(),
                leader_commit: Some(LogId::new_term_index(term, 9)),
            }
        });
        let sent = until_superseded(requests, || Some(stored.get()));
        let commits: Vec<_> = sent.map(|request| request.leader_commit).collect().await;
        assert_eq!(commits, [Some(LogId::new_term_index(3, 9))]);
    }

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
