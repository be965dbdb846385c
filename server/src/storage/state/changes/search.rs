//! Reads the log of changes, without holding the lock of the state.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use quorate_proto::storage::v1::{ChangesGap, ChunkEvents};
use quorate_proto::v1;
use quorate_state::State;
use quorate_state::record::Cluster;
use quorate_state::types::Revision;

use super::super::database::Database;
use super::super::memory::Memory;
use super::chunk::Chunk;
use super::{ChangeLog, Filter, damaged, decode};
use crate::storage::keys::EventLog;
use crate::storage::{Line, LoadError, StateMachine};

/// A page ends after this many reads from the disk, even if it is empty.
const PAGE_READS: usize = 512;
/// A page ends once it has this many bytes. It must be well below gRPC's default limit.
const PAGE_BYTES: usize = 1 << 20;

/// Where the log begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Start {
    /// Revision of the oldest event that is kept.
    pub oldest: Option<Revision>,
    /// Its time, in milliseconds since 1970.
    pub wall_ms: u64,
    /// The last revision of which events were dropped.
    pub dropped: Option<Revision>,
    /// Its time.
    pub dropped_wall_ms: u64,
}

impl Start {
    /// Whether all events after that time are kept.
    pub fn reaches(&self, wall_ms: u64) -> bool {
        self.dropped.is_none() || (1..=wall_ms).contains(&self.dropped_wall_ms)
    }
}

/// A part of the events that match a filter.
#[derive(Debug)]
pub struct Page {
    /// In the order of the search. There may be none although others follow.
    pub events: Vec<v1::Event>,
    /// Where the search goes on; `None` at the end of the log.
    pub next: Option<Line>,
    /// Where the log began when the page was complete. No event after that was missed.
    pub start: Start,
}

/// The log of changes up to one revision.
pub struct Search<'a> {
    /// The cluster record at that revision.
    pub cluster: Cluster,
    machine: &'a StateMachine,
    which: EventLog,
    database: Arc<Database>,
    closed: Arc<VecDeque<Arc<Chunk>>>,
    open: Option<Arc<Chunk>>,
    recent: BTreeMap<Line, Bytes>,
}

impl StateMachine {
    /// The log of changes as it is now.
    pub fn changes(&self) -> Search<'_> {
        self.changes_with(|_state| ()).0
    }

    /// The same, with something of the state at that revision.
    pub fn changes_with<T>(&self, read: impl FnOnce(&State) -> T) -> (Search<'_>, T) {
        self.search(EventLog::Changes, read)
    }

    pub(super) fn search<T>(
        &self,
        which: EventLog,
        read: impl FnOnce(&State) -> T,
    ) -> (Search<'_>, T) {
        let memory = self.shared.memory.read();
        let log = log_of(&memory, which);
        let (open, recent) = log.recent();
        let search = Search {
            cluster: memory.state.cluster().clone(),
            machine: self,
            which,
            database: self.shared.database.read().clone(),
            closed: Arc::clone(&log.closed),
            open,
            recent,
        };
        (search, read(&memory.state))
    }

    /// The times whose events were lost, as those after a backup that was restored. Only those that overlap a period.
    pub fn lost_times(&self, since_ms: u64, until_ms: u64) -> Vec<v1::LostTime> {
        let memory = self.shared.memory.read();
        let mut gaps = memory.changes.gaps(&memory.state);
        // A backup of the settings has no log, so all earlier events are lost too.
        if let Some(first) =
            gaps.first_mut().filter(|it| it.from_wall_ms == memory.changes.head.dropped_wall_ms)
        {
            first.from_wall_ms = 0;
        }
        let gaps = gaps.into_iter();
        gaps.filter(|gap| gap.from_wall_ms < until_ms && since_ms < gap.until_wall_ms)
            .map(|gap| v1::LostTime {
                from_wall_ms: gap.from_wall_ms,
                until_wall_ms: if gap.until_wall_ms == u64::MAX { 0 } else { gap.until_wall_ms },
            })
            .collect()
    }

    /// During a recovery: the time up to which the cluster has all changes of its settings. 0 if it has none.
    pub fn survived_wall_ms(&self) -> u64 {
        let memory = self.shared.memory.read();
        let gaps = memory.changes.gaps(&memory.state);
        let Some(basis) = &memory.state.cluster().basis else {
            return gaps.last().map_or(0, |gap| gap.from_wall_ms);
        };
        // Recoveries that were not finished have left gaps too. The first one after the data's own recovery counts.
        let source = basis.addresses.as_ref().or(basis.settings.as_ref());
        let is_later =
            |gap: &&ChangesGap| source.is_none_or(|it| it.incarnation != gap.incarnation);
        let first = gaps.iter().rev().take_while(is_later).last();
        // The log of changes can be from an older backup than the settings.
        first.map_or(0, |gap| gap.from_wall_ms).max(basis.settings_wall_ms)
    }

    /// Where the log of changes begins.
    pub fn changes_start(&self) -> Start {
        self.start_of(EventLog::Changes)
    }

    pub(super) fn start_of(&self, which: EventLog) -> Start {
        log_of(&self.shared.memory.read(), which).start()
    }
}

fn log_of(memory: &Memory, which: EventLog) -> &ChangeLog {
    if which == EventLog::Changes { &memory.changes } else { &memory.calls.0 }
}

impl Search<'_> {
    pub(super) fn chunks(&self) -> impl Iterator<Item = &Chunk> {
        self.closed.iter().chain(&self.open).map(Arc::as_ref)
    }

    /// At most `size` events before a position, or the latest ones; newest first. Blocks.
    pub fn before(
        &self,
        filter: &Filter,
        end: Option<Line>,
        size: usize,
    ) -> Result<Page, LoadError> {
        let end = end.unwrap_or(Line::end_of(self.cluster.revision));
        let count = self.closed.partition_point(|chunk| chunk.first < end);
        let chunks = self.closed.range(..count).chain(&self.open).rev();
        self.page(filter, chunks, size, |chunk, events| {
            events.retain(|event| Line::of(event) < end);
            events.reverse();
            chunk.first.min(end)
        })
    }

    /// At most `size` events after a position, oldest first. Blocks.
    pub fn after(&self, filter: &Filter, begin: Line, size: usize) -> Result<Page, LoadError> {
        let skipped = self.closed.partition_point(|chunk| chunk.last() <= begin);
        let chunks = self.closed.range(skipped..).chain(&self.open);
        self.page(filter, chunks, size, |chunk, events| {
            events.retain(|event| Line::of(event) > begin);
            chunk.last().max(begin)
        })
    }

    /// `arrange` puts the events of a chunk into the order of the search, and returns the position behind them.
    fn page<'c>(
        &self,
        filter: &Filter,
        chunks: impl Iterator<Item = &'c Arc<Chunk>>,
        size: usize,
        arrange: impl Fn(&Chunk, &mut Vec<v1::Event>) -> Line,
    ) -> Result<Page, LoadError> {
        let (mut events, mut bytes, mut reads, mut reached) = (Vec::new(), 0, 0, None);
        let page =
            |events, next| Ok(Page { events, next, start: self.machine.start_of(self.which) });
        for chunk in chunks.filter(|chunk| filter.may_match(chunk)) {
            if reads >= PAGE_READS {
                return page(events, reached);
            }
            let mut found = self.events(chunk)?;
            reads += 1;
            let behind = arrange(chunk, &mut found);
            for event in found.into_iter().filter(|event| filter.matches(event)) {
                if events.len() >= size || bytes >= PAGE_BYTES {
                    return page(events, reached);
                }
                bytes += event.encoded_len();
                reached = Some(Line::of(&event));
                events.push(event);
            }
            reached = Some(behind);
        }
        page(events, None)
    }

    /// The events of a chunk, oldest first; none if it was dropped meanwhile.
    pub(super) fn events(&self, chunk: &Chunk) -> Result<Vec<v1::Event>, LoadError> {
        let db = &*self.database.db;
        if let Some(encoded) = self.recent.get(&chunk.first) {
            return Ok(decode::<ChunkEvents>(encoded)?.events);
        } else if let Some(encoded) = db.get(&self.which.chunk(chunk.first))? {
            return Ok(decode::<ChunkEvents>(&encoded)?.events);
        }
        let is_dropped = self.machine.start_of(self.which).dropped >= Some(chunk.last().revision);
        if is_dropped { Ok(Vec::new()) } else { Err(damaged()) }
    }
}
