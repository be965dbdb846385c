//! The part of the log of changes that is in memory.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use quorate_proto::storage::v1::{ChangesGap, ChangesHead};
use quorate_proto::v1;
use quorate_state::State;
use quorate_state::types::ClusterTime;

use super::chunk::{Chunk, full_weight};
use super::{Start, Unsaved, decode, gaps, with_prefix};
use crate::codec::parse;
use crate::storage::keys::EventLog;
use crate::storage::volume::Database;
use crate::storage::{Line, LoadError, Options};

const DAY_NS: u64 = 86_400 * 1_000_000_000;
/// Number of the field `ChunkEvents.events`.
const EVENTS_FIELD: u32 = 1;

/// The summaries of all chunks, and the latest events.
#[derive(Debug, Default)]
pub(in super::super) struct ChangeLog {
    which: EventLog,
    /// The chunks that take no more events, oldest first. Searches share them, and need no lock.
    pub(super) closed: Arc<VecDeque<Arc<Chunk>>>,
    /// Their weight.
    weight: u64,
    /// The encoded events of those that are not on the disk yet.
    unwritten: BTreeMap<Line, Bytes>,
    /// The last chunk, with its encoded events.
    open: Option<(Chunk, Vec<u8>)>,
    pub(super) head: ChangesHead,
    /// The last event that a checkpoint has taken.
    taken: Line,
    /// Chunks that the next checkpoint has to delete.
    dropped: Vec<Arc<Chunk>>,
}

impl ChangeLog {
    /// Reads the summaries.
    pub(in super::super) fn load(db: &dyn Database) -> Result<ChangeLog, LoadError> {
        Ok(ChangeLog::stored(db, EventLog::Changes)?.unwrap_or_default())
    }

    /// Reads a log, if the database has it.
    pub(super) fn stored(
        db: &dyn Database,
        which: EventLog,
    ) -> Result<Option<ChangeLog>, LoadError> {
        let Some(head) = db.get(which.head())? else { return Ok(None) };
        Ok(Some(ChangeLog::of(which, decode(&head)?, summaries(db, which)?)))
    }

    pub(super) fn empty(which: EventLog) -> ChangeLog {
        ChangeLog { which, ..ChangeLog::default() }
    }

    fn of(which: EventLog, head: ChangesHead, chunks: Vec<Chunk>) -> ChangeLog {
        ChangeLog {
            weight: chunks.iter().map(Chunk::weight).sum(),
            taken: chunks.last().map(Chunk::last).unwrap_or_default(),
            closed: Arc::new(chunks.into_iter().map(Arc::new).collect()),
            head,
            ..ChangeLog::empty(which)
        }
    }

    /// Appends the events of the command that `state` has just applied, and drops what exceeds the limits.
    pub(in super::super) fn append(
        &mut self,
        events: impl Iterator<Item = v1::Event>,
        state: &State,
        options: &Options,
    ) {
        let now = state.clock();
        // A chunk is as old as its last event. In a quiet cluster it would keep the others for months.
        let is_over = |chunk: &Chunk| chunk.summary.clock_ns / DAY_NS != now.0 / DAY_NS;
        if self.open.as_ref().is_some_and(|(chunk, _)| is_over(chunk)) {
            self.close();
        }
        for event in events {
            let new = || (Chunk::new(Line::of(&event)), Vec::new());
            let (chunk, encoded) = self.open.get_or_insert_with(new);
            let before = encoded.len();
            prost::encoding::message::encode(EVENTS_FIELD, &event, encoded);
            chunk.add(&event, encoded.len() - before, now);
            if chunk.weight() >= full_weight(options) {
                self.close();
            }
        }
        // Ages are in cluster time, so that a wall clock that jumps drops nothing.
        let age_ns = options.history_days.saturating_mul(DAY_NS);
        self.trim(options.history_limit, ClusterTime(now.0.saturating_sub(age_ns)));
    }

    /// Notes that a command of that time is about to be applied.
    pub(in super::super) fn advance(&mut self, state: &State, wall_ms: u64) {
        let last_event_ms = self.last_event_ms();
        gaps::extend(&mut self.head.gaps, state.cluster(), last_event_ms, wall_ms);
    }

    /// The times whose events were lost. That of a recovery which goes on lasts for ever.
    pub(super) fn gaps(&self, state: &State) -> Vec<ChangesGap> {
        let mut all = self.head.gaps.clone();
        gaps::extend(&mut all, state.cluster(), self.last_event_ms(), u64::MAX);
        all
    }

    fn last_event_ms(&self) -> u64 {
        self.chunks()
            .next_back()
            .map_or(self.head.dropped_wall_ms, |chunk| chunk.summary.latest_wall_ms)
    }

    fn close(&mut self) {
        let Some((chunk, encoded)) = self.open.take() else { return };
        self.weight += chunk.weight();
        self.unwritten.insert(chunk.first, encoded.into());
        Arc::make_mut(&mut self.closed).push_back(Arc::new(chunk.sorted()));
    }

    fn trim(&mut self, limit: u64, oldest: ClusterTime) {
        let open = self.open.as_ref().map_or(0, |(chunk, _)| chunk.weight());
        while let Some(chunk) = self.closed.front()
            && (self.weight + open > limit || chunk.summary.clock_ns < oldest.0)
        {
            self.weight -= chunk.weight();
            self.unwritten.remove(&chunk.first);
            self.head.dropped = chunk.summary.last_revision;
            self.head.dropped_wall_ms = chunk.summary.latest_wall_ms;
            if chunk.first <= self.taken {
                self.dropped.push(Arc::clone(chunk));
            }
            Arc::make_mut(&mut self.closed).pop_front();
        }
    }

    fn chunks(&self) -> impl DoubleEndedIterator<Item = &Chunk> {
        self.closed.iter().map(Arc::as_ref).chain(self.open.iter().map(|(chunk, _)| chunk))
    }

    pub(super) fn start(&self) -> Start {
        let oldest = self.chunks().next();
        Start {
            oldest: oldest.map(|chunk| chunk.first.revision),
            wall_ms: oldest
                .map_or(self.head.dropped_wall_ms, |chunk| chunk.summary.earliest_wall_ms),
            dropped: parse::revision(&self.head.dropped),
            dropped_wall_ms: self.head.dropped_wall_ms,
        }
    }

    /// A copy of the open chunk, and all events that are in memory, by the first one of their chunk.
    pub(super) fn recent(&self) -> (Option<Arc<Chunk>>, BTreeMap<Line, Bytes>) {
        let mut events = self.unwritten.clone();
        let Some((chunk, encoded)) = self.open.clone() else { return (None, events) };
        events.insert(chunk.first, encoded.into());
        (Some(Arc::new(chunk.sorted())), events)
    }

    /// Takes what has changed since the last call.
    pub(in super::super) fn take(&mut self) -> Unsaved {
        let after = self.taken;
        let last = self.chunks().next_back().map_or(after, Chunk::last);
        self.taken = last;
        let (open, events) = self.recent();
        let newest_first = self.closed.iter().chain(&open).rev();
        Unsaved {
            chunks: newest_first.take_while(|chunk| chunk.last() > after).cloned().collect(),
            events,
            last_closed: self.closed.back().map(|chunk| chunk.first),
            head: self.head.clone(),
            which: self.which,
            dropped: std::mem::take(&mut self.dropped),
        }
    }

    /// Forgets the events that searches now find on the disk.
    pub(in super::super) fn written(&mut self, saved: &Unsaved) {
        self.unwritten.retain(|first, _| Some(*first) > saved.last_closed);
    }
}

pub(super) fn summaries(db: &dyn Database, which: EventLog) -> Result<Vec<Chunk>, LoadError> {
    let prefix = which.summaries();
    let chunks = with_prefix(db, &prefix).map(|pair| {
        let (key, value) = pair?;
        Ok(Chunk { first: which.parse_summary(&key)?, summary: decode(&value)? }.sorted())
    });
    chunks.collect()
}
