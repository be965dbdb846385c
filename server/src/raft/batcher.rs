//! Joins waiting requests into log entries.
//!
//! One task owns the queue. It joins all waiting requests (limited in number and bytes) into one entry, and keeps up to
//! [`Limits::in_flight`] entries in progress. So one fdatasync and one round trip serve many callers. A request that times
//! out before it is proposed has certainly not happened. After that, a timeout leaves its outcome unknown.

use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use openraft::Instant as _;
use openraft::errors::{ClientWriteError, RaftError};
use openraft_rt_tokio::TokioRuntime;
use prost::Message;
use quorate_bugs::planted;
use quorate_proto::storage::v1::Command;
use quorate_state::Outcome;
use quorate_state::types::{ClusterTime, Revision};
use tokio::sync::{mpsc, oneshot};

use super::clock::LeaderClock;
use super::membership::old_data::NotRaised;
use crate::codec::batch;
use crate::raft::Raft;
use crate::raft::upkeep::divergence::DISPUTED;
use crate::runtime::Runtime;
use crate::storage::StateMachine;
use crate::types::{Applied, Batch, Moment, TypeConfig};

/// Limits of the queue and of the entries.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Most waiting requests; further ones are refused.
    pub queue: usize,
    /// Most requests in one entry.
    pub batch_commands: usize,
    /// An entry takes no further request once it has this many bytes. Reads and heartbeats wait while it is applied.
    pub batch_bytes: usize,
    /// Most entries that are proposed and not applied yet.
    pub in_flight: usize,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits { queue: 8192, batch_commands: 1024, batch_bytes: 256 << 10, in_flight: 4 }
    }
}

/// A command that was committed and applied.
#[derive(Clone, Debug)]
pub struct Committed {
    /// Its position in the log.
    pub revision: Revision,
    /// The result that the state machine returned for it.
    pub outcome: Outcome,
}

/// Why a command has no outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// The queue is full: not proposed.
    #[error("too many requests are waiting on this replica; try again later")]
    Overloaded,
    /// The caller's deadline passed: not proposed.
    #[error("the deadline passed before the request was proposed")]
    Expired,
    /// This replica is not the leader, or cannot reach a majority: not proposed.
    #[error("this replica is not the leader, or cannot reach a majority of the voters")]
    NotLeader,
    /// Too few voters have free disk space for a majority: not proposed.
    #[error(
        "writes are suspended: the disks of too many replicas are nearly full. Free or add space on their volumes"
    )]
    NoRoom,
    /// The state of this replica may be wrong: not proposed.
    #[error("{DISPUTED}")]
    Disputed,
    /// The data of an early release is not raised yet: not proposed.
    #[error(transparent)]
    NotRaised(#[from] NotRaised),
    /// The replica is stopping: not proposed.
    #[error("this replica is shutting down")]
    ShuttingDown,
    /// Proposed, but not confirmed in time: it may still happen.
    #[error("no majority confirmed the request in time; it may still take effect")]
    NoMajority,
    /// Proposed, then this replica failed or lost the leadership: it may have happened.
    #[error(
        "this replica lost the leadership while it handled the request, which may have taken effect"
    )]
    LeadershipLost,
}

const QUEUED: u8 = 0;
const PROPOSED: u8 = 1;
const ABANDONED: u8 = 2;

struct Proposal {
    command: Command,
    /// Decides a race: either the batcher proposes the request, or the caller gives up.
    stage: Arc<AtomicU8>,
    reply: oneshot::Sender<Result<Committed, ProposeError>>,
}

/// Handle of the batching task.
#[derive(Debug)]
pub struct Batcher<RT: Runtime = TokioRuntime> {
    queue: mpsc::Sender<Proposal>,
    clock: Arc<Mutex<LeaderClock<RT>>>,
}

impl<RT: Runtime> Clone for Batcher<RT> {
    fn clone(&self) -> Self {
        Batcher { queue: self.queue.clone(), clock: self.clock.clone() }
    }
}

impl<RT: Runtime> Batcher<RT> {
    /// Starts the task; it ends when the last handle is dropped.
    pub fn spawn(raft: Raft<RT>, machine: StateMachine, limits: Limits) -> Batcher<RT> {
        let (queue, waiting) = mpsc::channel(limits.queue);
        let clock = Arc::default();
        let task = Queue { raft, machine, limits, clock: Arc::clone(&clock), waiting, carry: None };
        drop(RT::spawn(run(task)));
        Batcher { queue, clock }
    }

    /// Cluster time for an entry proposed now; `None` if this replica is not the leader.
    pub fn cluster_time(&self, raft: &Raft<RT>, machine: &StateMachine) -> Option<ClusterTime> {
        Some(stamp(&self.clock, raft.as_leader().ok()?.term(), machine))
    }

    /// Number of waiting requests.
    pub fn waiting(&self) -> usize {
        self.queue.max_capacity() - self.queue.capacity()
    }

    /// Proposes a command and waits for its outcome until the deadline.
    pub async fn propose(
        &self,
        command: Command,
        deadline: Moment<RT>,
    ) -> Result<Committed, ProposeError> {
        let stage = Arc::new(AtomicU8::new(QUEUED));
        let (reply, outcome) = oneshot::channel();
        let proposal = Proposal { command, stage: stage.clone(), reply };
        self.queue.try_send(proposal).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => ProposeError::Overloaded,
            mpsc::error::TrySendError::Closed(_) => ProposeError::ShuttingDown,
        })?;
        match RT::timeout_at(deadline, outcome).await {
            Ok(Ok(result)) => result,
            Ok(Err(_closed)) => Err(ProposeError::LeadershipLost),
            Err(_elapsed) if claim(&stage, ABANDONED) => Err(ProposeError::Expired),
            Err(_elapsed) => Err(ProposeError::NoMajority),
        }
    }
}

/// Moves a queued request to the next stage; false if the other side was faster.
fn claim(stage: &AtomicU8, to: u8) -> bool {
    stage.compare_exchange(QUEUED, to, Ordering::AcqRel, Ordering::Acquire).is_ok()
}

type Replies = Vec<oneshot::Sender<Result<Committed, ProposeError>>>;

/// The waiting requests, and what it takes to make log entries of them.
pub(super) struct Queue<RT: Runtime> {
    pub raft: Raft<RT>,
    pub machine: StateMachine,
    limits: Limits,
    clock: Arc<Mutex<LeaderClock<RT>>>,
    waiting: mpsc::Receiver<Proposal>,
    /// The request that did not fit into the last entry.
    carry: Option<Proposal>,
}

async fn run<RT: Runtime>(mut queue: Queue<RT>) {
    planted!(AcknowledgesBeforeCommit => return super::planted::answer_early(queue).await);
    let mut in_flight = FuturesUnordered::new();
    while let Some((_term, entry, replies)) = queue.next_entry(&mut in_flight).await {
        in_flight.push(propose(queue.raft.clone(), entry, replies));
        if in_flight.len() >= queue.limits.in_flight {
            in_flight.next().await;
        }
    }
    while in_flight.next().await.is_some() {}
}

impl<RT: Runtime> Queue<RT> {
    /// Waits for requests, and returns their entry with the leader's term. Meanwhile it drives the entries in flight.
    /// `None` after the last handle was dropped.
    pub(super) async fn next_entry(
        &mut self,
        in_flight: &mut FuturesUnordered<impl Future<Output = ()>>,
    ) -> Option<(u64, Batch, Replies)> {
        loop {
            let first = match self.carry.take() {
                Some(proposal) => proposal,
                None => tokio::select! {
                    biased;
                    Some(()) = in_flight.next() => continue,
                    next = self.waiting.recv() => next?,
                },
            };
            let (commands, replies) = self.fill(first);
            if commands.is_empty() {
                continue;
            }
            let Ok(leader) = self.raft.as_leader() else {
                refuse(replies, ProposeError::NotLeader);
                continue;
            };
            let stamp = stamp(&self.clock, leader.term(), &self.machine);
            let entry = Batch(batch::encode(stamp, RT::wall_ms(), commands));
            return Some((leader.term(), entry, replies));
        }
    }

    /// Takes waiting requests for one entry, up to the limits.
    fn fill(&mut self, first: Proposal) -> (Vec<Command>, Replies) {
        let (mut commands, mut replies, mut bytes) = (Vec::new(), Vec::new(), 0);
        let mut next = Some(first);
        while let Some(proposal) = next {
            let size = proposal.command.encoded_len();
            if !commands.is_empty() && bytes + size > self.limits.batch_bytes {
                self.carry = Some(proposal);
                break;
            }
            if claim(&proposal.stage, PROPOSED) {
                bytes += size;
                commands.push(proposal.command);
                replies.push(proposal.reply);
            }
            if commands.len() >= self.limits.batch_commands {
                break;
            }
            next = self.waiting.try_recv().ok();
        }
        (commands, replies)
    }
}

fn stamp<RT: Runtime>(
    clock: &Mutex<LeaderClock<RT>>,
    term: u64,
    machine: &StateMachine,
) -> ClusterTime {
    // A panic cannot leave the clock half written, so a poisoned lock does no harm.
    let mut clock = clock.lock().unwrap_or_else(PoisonError::into_inner);
    clock.stamp(term, Moment::<RT>::now(), || {
        // The log position first: entries that are applied in between only bring the clock forward.
        let applied = machine.applied();
        let is_complete = applied.is_some_and(|applied| applied.leader_id.term == term);
        (machine.read(|state| state.clock()), is_complete)
    })
}

pub(super) async fn propose<RT: Runtime>(raft: Raft<RT>, entry: Batch, replies: Replies) {
    let error = match raft.client_write(entry).await {
        Ok(response) => return answer(response.data, replies),
        Err(error) => classify(&error),
    };
    refuse(replies, error);
}

fn refuse(replies: Replies, error: ProposeError) {
    for reply in replies {
        // An error means that the caller has given up.
        drop(reply.send(Err(error)));
    }
}

pub(super) fn answer(applied: Applied, replies: Replies) {
    let revisions: Vec<_> = (0..applied.outcomes.len()).map(|i| applied.revision(i)).collect();
    for ((reply, outcome), revision) in replies.into_iter().zip(applied.outcomes).zip(revisions) {
        drop(reply.send(Ok(Committed { revision, outcome })));
    }
}

/// What an openraft error proves. In the pinned version `ForwardToLeader` is only returned before the entry is appended.
/// For an entry that was appended and then lost, the error is `LogEntryDiscarded`.
fn classify<RT: Runtime>(
    error: &RaftError<TypeConfig<RT>, ClientWriteError<TypeConfig<RT>>>,
) -> ProposeError {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(_)) => ProposeError::NotLeader,
        RaftError::APIError(
            ClientWriteError::LogEntryDiscarded(_)
            | ClientWriteError::ChangeMembershipError(_)
            | ClientWriteError::PreconditionFailed(_),
        )
        | RaftError::Fatal(_) => ProposeError::LeadershipLost,
    }
}
