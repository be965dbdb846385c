//! Records the calls of operators, in the log of changes and as a log line.
//!
//! The command of a call carries its record, so that both are committed together. A call that proposes no command is
//! recorded afterwards by a note.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::{Duration, Instant};

use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver as _;
use openraft_rt_tokio::TokioRuntime;
use prost::Message;
use quorate_proto::raft::v1::NoteRequest;
use quorate_proto::reason::{Effect, Reason};
use quorate_proto::storage::v1::{Command, command};
use quorate_proto::v1;
use tokio::sync::oneshot;
use tonic::Status;
use tonic_types::StatusExt as _;

use super::access::Access;
use super::status;
use crate::codec::{Malformed, change};
use crate::raft::batcher::ProposeError;
use crate::raft::replica::{Leading, Replica};
use crate::raft::transport::peers::Purpose;
use crate::runtime::Runtime;
use crate::types::Moment;

/// Most time for writing a note. It covers an election.
const NOTE_TIMEOUT: Duration = Duration::from_secs(3);
/// Most time that a response waits for its note.
const NOTE_WAIT: Duration = Duration::from_secs(1);
/// Time between two attempts to write a note.
const RETRY: Duration = Duration::from_millis(20);
/// Time between two looks at the refused calls.
const DENIALS_EVERY: Duration = Duration::from_secs(1);

tokio::task_local! {
    /// The operator's call that is being handled. No handler has to pass it on, so none can forget to.
    static CURRENT: Arc<Record>;
}

struct Record {
    actor: v1::Actor,
    /// `None` for a call of the service for nodes, whose events only name the actor.
    call: Option<v1::Event>,
    is_proposed: AtomicBool,
}

impl Record {
    fn new(actor: v1::Actor, call: Option<v1::Event>) -> Arc<Record> {
        Arc::new(Record { actor, call, is_proposed: AtomicBool::new(false) })
    }

    fn sign(&self, command: &mut Command) {
        (command.actor, command.call) = (Some(self.actor.clone()), self.call.clone());
        self.is_proposed.store(true, SeqCst);
    }
}

/// Adds the operator's call, if there is one, to a command that is about to be proposed.
pub(super) fn sign(command: &mut Command) {
    CURRENT.try_with(|record| record.sign(command)).unwrap_or_default();
}

/// Runs a handler whose commands name an actor.
pub(super) fn on_behalf_of<F: Future>(
    actor: v1::Actor,
    handler: F,
) -> impl Future<Output = F::Output> {
    CURRENT.scope(Record::new(actor, None), Box::pin(handler))
}

/// Runs a handler on this replica, and records its call.
pub(super) async fn record<RT: Runtime, A>(
    replica: &Replica<RT>,
    actor: v1::Actor,
    description: v1::Event,
    deadline: Moment<RT>,
    handler: impl Future<Output = Result<A, Status>>,
) -> Result<A, Status> {
    let record = Record::new(actor, Some(description));
    let (ended, result) = oneshot::channel();
    // A task of its own, because this one is dropped if the caller goes away.
    let recording = RT::spawn(finish(replica.clone(), Arc::clone(&record), result));
    let answer = CURRENT.scope(record, handler).await;
    drop(ended.send(answer.as_ref().err().map(failure).unwrap_or_default()));
    drop(RT::timeout_at(deadline.min(Moment::<RT>::now() + NOTE_WAIT), recording).await);
    answer
}

/// Writes notes of the calls that certificates did not allow. Never ends.
pub async fn record_denials(replica: Replica, access: Access) {
    let Access::Roles(roles) = &access else { return std::future::pending().await };
    loop {
        tokio::time::sleep(DENIALS_EVERY).await;
        let next = || roles.denials.lock().due(Instant::now());
        while let Some(due) = next() {
            let sent = send(&replica, &due.note, Moment::<TokioRuntime>::now() + NOTE_TIMEOUT);
            // Without a leader, it waits for the next turn.
            if sent.await.is_err_and(|error| is_retried(&failure(&error))) {
                break;
            }
            roles.denials.lock().written(&due, Instant::now());
            if let Command {
                command: Some(command::Command::Note(result)),
                actor: Some(actor),
                call: Some(call),
            } = &due.note
            {
                log(actor, call, result);
            }
        }
    }
}

fn failure(error: &Status) -> v1::Operation {
    let reason =
        error.get_details_error_info().map_or_else(|| "OTHER".to_owned(), |info| info.reason);
    v1::Operation {
        reason,
        message: change::cut(error.message().to_owned()),
        ..v1::Operation::default()
    }
}

/// Whether the cluster could not take the call, so that its client repeats it.
fn is_retried(result: &v1::Operation) -> bool {
    // A change of members that runs out of time may have added a learner.
    Reason::parse(&result.reason).is_some_and(|reason| {
        reason.effect() == Effect::NotProposed && reason != Reason::DeadlineBeforeProposal
    })
}

fn log(actor: &v1::Actor, call: &v1::Event, result: &v1::Operation) {
    let Some(operation) = &call.operation else { return };
    tracing::info!(
        actor = actor.name,
        address = actor.address,
        method = operation.method,
        arguments = operation.arguments,
        result = if result.reason.is_empty() { "OK" } else { &result.reason },
        error = (!result.message.is_empty()).then_some(result.message.as_str()),
        "audit"
    );
}

/// Waits for the result of a call. Then writes the log line, and a note if no command carried the record.
async fn finish<RT: Runtime>(
    replica: Replica<RT>,
    record: Arc<Record>,
    result: oneshot::Receiver<v1::Operation>,
) {
    let result = result.await.unwrap_or_else(|_dropped| v1::Operation {
        reason: "CANCELLED".to_owned(),
        message: "the caller did not wait for the result; the call may have taken effect"
            .to_owned(),
        ..v1::Operation::default()
    });
    let Some(call) = &record.call else { return };
    log(&record.actor, call, &result);
    if record.is_proposed.load(SeqCst) || is_retried(&result) || !replica.is_initialized() {
        return;
    }
    let mut note = Command { command: Some(command::Command::Note(result)), ..Command::default() };
    record.sign(&mut note);
    let deadline = Moment::<RT>::now() + NOTE_TIMEOUT;
    while let Err(error) = send(&replica, &note, deadline).await {
        let error = failure(&error);
        if error.reason != Reason::NoLeader.as_str() || Moment::<RT>::now() >= deadline {
            let (method, error) = (call.operation.as_ref().map(|it| &it.method), error.message);
            tracing::warn!(method, error, "a call may be missing in the log of changes");
            return;
        }
        RT::sleep(RETRY).await;
    }
}

/// Gives a note to the leader. That is another replica after a transfer, and can be one after `cluster init`.
async fn send<RT: Runtime>(
    replica: &Replica<RT>,
    note: &Command,
    deadline: Moment<RT>,
) -> Result<(), Status> {
    let command = note.encode_to_vec();
    let id = replica.raft.metrics().borrow_watched().current_leader;
    let leader = id.and_then(|id| Some((id, replica.membership().get_node(&id)?.clone())));
    let (Some((id, leader)), Leading::There(_)) = (leader, replica.leading()) else {
        return propose_note(replica, &command).await;
    };
    let client = replica.peers.raft(&leader.name, &leader.address, Purpose::Control);
    let mut client = client.map_err(|bad| Status::unavailable(bad.to_string()))?;
    let request =
        NoteRequest { envelope: Some(replica.identity.envelope(id)), command: command.into() };
    let answer = RT::timeout_at(deadline, client.note(request)).await;
    answer.map_err(|_elapsed| status::propose(ProposeError::NoMajority))?.map(drop)
}

/// Proposes an encoded note, and no other command.
pub(super) async fn propose_note<RT: Runtime>(
    replica: &Replica<RT>,
    encoded: &[u8],
) -> Result<(), Status> {
    let Ok(note @ Command { command: Some(command::Command::Note(_)), .. }) =
        Command::decode(encoded)
    else {
        return Err(Malformed::new("command", "", "is not a note").into());
    };
    // A new leader may not have applied the first entry yet.
    if !replica.is_initialized() {
        return Err(status::propose(ProposeError::NotLeader));
    }
    let deadline = Moment::<RT>::now() + NOTE_TIMEOUT;
    replica.propose(note, deadline).await.map(drop).map_err(status::propose)
}
