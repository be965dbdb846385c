//! openraft's storage traits for the state machine.

use std::io;
use std::sync::Arc;

use futures::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend};
use quorate_bugs::planted;
use quorate_state::At;
use quorate_state::types::Revision;

use super::super::stop_reason::{StopReason, to_io};
use super::checkpointer::Request;
use super::snapshot::Snapshot;
use super::{Shared, StateMachine};
use crate::codec::batch;
use crate::runtime::Runtime;
use crate::types::{Applied, Batch, Entry, LogId, SnapshotMeta, StoredMembership, TypeConfig};

/// A snapshot as openraft's type.
type RaftSnapshot = openraft::alias::SnapshotOf<TypeConfig, Snapshot>;

impl<RT: Runtime> RaftStateMachine<TypeConfig<RT>> for StateMachine {
    type SnapshotData = Snapshot;
    type SnapshotBuilder = StateMachine;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let memory = self.shared.memory.read();
        Ok((memory.applied, memory.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig<RT>>>> + Unpin + OptionalSend,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            check_order(&self.shared, entry.log_id.index)?;
            let applied = apply(&self.shared, entry)?;
            if let Some(responder) = responder {
                responder.send(applied);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> StateMachine {
        self.clone()
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: Snapshot,
    ) -> io::Result<()> {
        if snapshot.meta() != meta {
            return Err(io::Error::other("the snapshot does not cover the announced log entries"));
        }
        let install = |answer| Request::Install(Box::new(snapshot), answer);
        self.ask(install).await.map_err(to_io)
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<RaftSnapshot>> {
        Ok(self.shared.current.lock().clone().map(for_raft))
    }
}

impl<RT: Runtime> RaftSnapshotBuilder<TypeConfig<RT>> for StateMachine {
    type SnapshotData = Snapshot;

    async fn build_snapshot(&mut self) -> io::Result<RaftSnapshot> {
        self.ask(Request::Snapshot).await.map(for_raft).map_err(to_io)
    }
}

fn for_raft(snapshot: Snapshot) -> RaftSnapshot {
    RaftSnapshot { meta: snapshot.meta().clone(), snapshot }
}

impl StateMachine {
    /// Applies the next entry of the log without Raft.
    pub fn replay(&self, entry: Entry) -> io::Result<()> {
        apply(&self.shared, entry).map(drop)
    }
}

/// Stops the replica unless that index follows the last applied one. An entry that is skipped or applied twice could give
/// an address a second owner.
fn check_order(shared: &Shared, index: u64) -> io::Result<()> {
    #[cfg(test)]
    if shared.options.applies_in_any_order {
        return Ok(());
    }
    let expected = shared.memory.read().applied.map_or(0, |last| last.index.saturating_add(1));
    if index == expected {
        return Ok(());
    }
    Err(to_io(shared.health.fail(StopReason::OutOfOrder { index, expected })))
}

/// Applies an entry. If it cannot be decoded, the replica has to stop: skipping it would make its state differ from the
/// others.
fn apply(shared: &Arc<Shared>, entry: Entry) -> io::Result<Applied> {
    let Entry { log_id, payload } = entry;
    let index = log_id.index;
    let decoded = match &payload {
        EntryPayload::Normal(Batch(bytes)) => Some(
            batch::decode(bytes, shared.options.supports)
                .map_err(|source| to_io(shared.health.fail(StopReason::Apply { index, source })))?,
        ),
        EntryPayload::Blank | EntryPayload::Membership(_) => None,
    };
    let mut memory = shared.memory.write();
    let mut outcomes = Vec::new();
    if let Some(batch) = decoded {
        outcomes.reserve(batch.commands.len());
        for (position, (command, message)) in (0..).zip(batch.commands.iter().zip(batch.messages)) {
            let revision = Revision { index, position };
            let at = At { revision, clock: batch.clock, wall_ms: batch.wall_ms };
            planted!(AppliesByOwnClock => let at = super::planted::by_own_clock(shared, at));
            outcomes.push(memory.apply(command, message, at, &shared.options));
        }
    }
    if let EntryPayload::Membership(membership) = payload {
        memory.membership = StoredMembership::new(Some(log_id), membership);
    }
    memory.reached(log_id);
    Ok(Applied { index, outcomes })
}
