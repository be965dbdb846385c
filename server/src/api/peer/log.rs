//! Receives what the leader replicates: log entries, and snapshots.

use std::fmt::Display;
use std::future::ready;
use std::sync::Arc;

use futures::stream::{BoxStream, StreamExt as _};
use openraft::raft::AppendEntriesRequest;
use quorate_bugs::planted;
use quorate_proto::raft::v1 as pb;
use quorate_proto::raft::v1::snapshot_request::Part;
use tonic::{Status, Streaming};

use super::check::{accept, stopped, untrusted};
use crate::codec::{peer, raft as codec};
use crate::raft::membership::identity::Identity;
use crate::raft::replica::Replica;
use crate::raft::transport::peer_progress::PeerProgress;
use crate::runtime::Runtime;
use crate::storage::{Disk, LogStore, StateMachine, StopReason};
use crate::types::{Durable, TypeConfig};

/// Passes a stream of appends to openraft, and returns its responses.
pub(super) fn append<RT: Runtime>(
    replica: &Replica<RT>,
    messages: Streaming<pb::AppendRequest>,
) -> Result<BoxStream<'static, Result<pb::AppendResponse, Status>>, Status> {
    if !replica.trust.may_follow() {
        return Err(untrusted());
    }
    let (identity, progress) = (replica.identity.clone(), replica.peer_progress.clone());
    let (log, machine) = (replica.log.clone(), replica.machine.clone());
    let receiver = Receiver { identity, disk: replica.disk.clone(), progress, log, machine };
    // A malformed or misdirected message ends the stream, and the sender opens another.
    let requests = messages.scan(receiver, |receiver, message| {
        ready(message.ok().and_then(|message| receiver.admit::<RT>(message)))
    });
    let answers = replica.raft.stream_append(requests).map(|result| match result {
        Ok(result) => Ok(peer::append_response(&result)),
        Err(fatal) => Err(stopped(fatal)),
    });
    Ok(Box::pin(answers))
}

/// The parts of a replica that a stream of appends needs.
struct Receiver {
    identity: Arc<Identity>,
    disk: Arc<Disk>,
    progress: PeerProgress,
    log: LogStore,
    machine: StateMachine,
}

impl Receiver {
    /// Checks an append. Stops this replica if the leader has seen more on its disk than it has.
    fn admit<RT: Runtime>(
        &self,
        message: pb::AppendRequest,
    ) -> Option<AppendEntriesRequest<TypeConfig<RT>>> {
        let Receiver { identity, disk, progress, log, machine } = self;
        if let Err(misdirected) = identity.accept(message.envelope.as_ref()) {
            // Frequent while a lost disk is replaced. The sender logs it once.
            tracing::debug!(%misdirected, "refused an append");
            return None;
        }
        let shut_out = message.envelope.as_ref().map_or(&[][..], |it| &it.shut_out);
        if let Err(error) = identity.shut_out(shut_out, |all| disk.shut_out(all)) {
            tracing::warn!(%error, "refused an append");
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
        // A leader of an earlier term can be one of the time that the cluster has lost.
        let is_current = message.vote.is_some_and(|it| it.term >= held.term);
        if is_current && message.envelope.as_ref().is_some_and(|it| !it.may_be_old) {
            identity.confirm();
        }
        if let (Some(from), Some(synced)) = (&message.envelope, &message.synced) {
            // A replica has stored its vote of a term before any entry of that term.
            progress.note(from.source, synced.term, Some(codec::parse_log_id(synced)));
        }
        peer::parse_append_request::<RT>(message)
            .inspect_err(|error| tracing::warn!(%error, "refused an append"))
            .ok()
    }
}

/// Stores the parts of a snapshot, and installs it.
pub(super) async fn install<RT: Runtime>(
    replica: &Replica<RT>,
    mut parts: Streaming<pb::SnapshotRequest>,
) -> Result<pb::SnapshotResponse, Status> {
    let Some(Part::Head(head)) = parts.message().await?.and_then(|message| message.part) else {
        return Err(Status::invalid_argument("a snapshot must start with its head"));
    };
    accept(replica, head.envelope.as_ref())?;
    if !replica.trust.may_follow() {
        return Err(untrusted());
    }
    let vote =
        head.vote.ok_or_else(|| Status::invalid_argument("the snapshot head has no vote"))?;
    let manifest = head
        .manifest
        .ok_or_else(|| Status::invalid_argument("the snapshot head has no manifest"))?;
    let failed = |error: &dyn Display| {
        tracing::warn!(%error, "could not receive a snapshot");
        Status::data_loss(format!("could not receive the snapshot: {error}"))
    };
    let mut incoming = replica.machine.receive_snapshot(manifest).map_err(|e| failed(&e))?;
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
    let answer = replica.raft.install_full_snapshot(vote, snapshot).await.map_err(stopped)?;
    // If this replica already knows that the snapshot's entries are committed, openraft returns at once. The leader
    // then counts this replica as having them on disk, so wait until its own log is synced.
    replica.log.barrier().await.map_err(stopped)?;
    Ok(pb::SnapshotResponse { vote: Some(codec::vote(&answer.vote)) })
}
