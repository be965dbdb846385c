//! The state in memory, with its changes since the last checkpoint.

use std::collections::{HashMap, VecDeque};

use quorate_proto::storage::v1 as storage;
use quorate_state::{At, Command, Outcome, Record};

use super::super::volume::Batch;
use super::super::{Options, keys};
use super::changes::{CallLog, ChangeLog, Hours, Unsaved};
use crate::codec::change;
use crate::types::{LogId, StoredMembership};

/// A digest is kept for one in this many entries.
const MARK_EVERY: u64 = 64;
/// Number of digests to keep. Together they cover more entries than a healthy replica is behind the others.
const MARKS: usize = 64;

/// The digest of the state at a log index, for comparing replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mark {
    /// Index of the last applied entry.
    pub index: u64,
    /// Digest of the state.
    pub digest: u128,
}

/// The state from which calls are answered.
#[derive(Debug, Default)]
pub(super) struct Memory {
    pub state: quorate_state::State,
    pub applied: Option<LogId>,
    pub membership: StoredMembership,
    marks: VecDeque<Mark>,
    /// Changed records, by their keys in the database.
    dirty: HashMap<Vec<u8>, Option<Record>>,
    pub changes: ChangeLog,
    pub calls: CallLog,
    pub hours: Hours,
}

/// The changes that a checkpoint writes.
#[derive(Debug)]
pub(super) struct Delta {
    pub applied: Option<LogId>,
    pub membership: StoredMembership,
    pub digest: u128,
    pub records: HashMap<Vec<u8>, Option<Record>>,
    pub changes: Unsaved,
    pub calls: Unsaved,
    pub hours: Batch,
}

impl Memory {
    /// A state that was just loaded, without changes.
    pub(super) fn new(
        state: quorate_state::State,
        applied: Option<LogId>,
        membership: StoredMembership,
        (changes, calls): (ChangeLog, CallLog),
        hours: Hours,
    ) -> Memory {
        Memory { state, applied, membership, changes, calls, hours, ..Memory::default() }
    }

    /// Applies a command, which was parsed from `message`, and records its events.
    pub(super) fn apply(
        &mut self,
        command: &Command,
        message: storage::Command,
        at: At,
        options: &Options,
    ) -> Outcome {
        self.hours.advance(&self.state, at.wall_ms);
        self.changes.advance(&self.state, at.wall_ms);
        let old_pool = match command {
            Command::UpdatePool { pool, .. } => {
                self.state.pool(&pool.spec.key).map(|old| old.spec.clone())
            }
            _ => None,
        };
        let (outcome, changes) = self.state.apply_as(command, at, change::actor_name(&message));
        let state = &self.state;
        let decision =
            change::Decision { state, command, at, outcome: &outcome, changes: &changes, old_pool };
        self.hours.count(&decision);
        {
            let mut events = decision.events(message).peekable();
            let call = events.peek().filter(|first| first.operation.is_some()).cloned();
            self.calls.append(call, state, options);
            self.changes.append(events, state, options);
        }
        self.dirty
            .extend(changes.records.into_iter().map(|(key, record)| (keys::record(&key), record)));
        outcome
    }

    /// Records that all commands of an entry are applied.
    pub(super) fn reached(&mut self, log_id: LogId) {
        self.applied = Some(log_id);
        if log_id.index.is_multiple_of(MARK_EVERY) {
            if self.marks.len() == MARKS {
                self.marks.pop_front();
            }
            self.marks.extend(self.mark());
        }
    }

    /// The digests at earlier indexes in order, and the present one.
    pub(super) fn marks(&self) -> Vec<Mark> {
        let now = self.mark().filter(|now| self.marks.back() != Some(now));
        self.marks.iter().copied().chain(now).collect()
    }

    fn mark(&self) -> Option<Mark> {
        self.applied.map(|applied| Mark { index: applied.index, digest: self.state.digest() })
    }

    /// Takes all changes since the last call.
    pub(super) fn take(&mut self) -> Delta {
        Delta {
            applied: self.applied,
            membership: self.membership.clone(),
            digest: self.state.digest(),
            records: std::mem::take(&mut self.dirty),
            changes: self.changes.take(),
            calls: self.calls.take(),
            hours: self.hours.take(),
        }
    }

    /// Records that the taken changes are on the disk.
    pub(super) fn written(&mut self, delta: &Delta) {
        self.changes.written(&delta.changes);
        self.calls.written(&delta.calls);
        self.hours.written();
    }
}
