//! Writes the log of changes, as part of a checkpoint.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use quorate_proto::storage::v1::ChangesHead;

use super::chunk::Chunk;
use super::lines;
use crate::storage::keys::EventLog;
use crate::storage::volume::{Batch, Database, DatabaseError};
use crate::storage::{Line, keys};

/// What has changed in the log since the last checkpoint.
#[derive(Debug)]
pub(in super::super) struct Unsaved {
    /// The last event that is on the disk already.
    pub(super) after: Line,
    /// The chunks to write.
    pub(super) chunks: Vec<Arc<Chunk>>,
    /// Their encoded events, unless only the summary is new.
    pub(super) events: BTreeMap<Line, Bytes>,
    /// The first event of the last chunk that will not grow any more.
    pub(super) last_closed: Option<Line>,
    /// The chunks to delete, oldest first.
    pub(super) dropped: Vec<Arc<Chunk>>,
    /// Number of events that are stored as lines afterwards. Release 0.1.0 needs it.
    pub(super) lines: u64,
    pub(super) head: ChangesHead,
    /// False at cluster version 1, which stores nothing but lines and gaps.
    pub(super) with_summaries: bool,
    pub(super) which: EventLog,
}

impl Unsaved {
    /// Adds it to the batch of a checkpoint.
    pub(in super::super) fn write(
        &self,
        db: &dyn Database,
        batch: &mut Batch,
    ) -> Result<(), DatabaseError> {
        if let Some(chunk) = self.dropped.iter().rfind(|chunk| chunk.summary.in_lines) {
            lines::delete_up_to(db, batch, chunk.last())?;
        }
        for chunk in &self.chunks {
            match self.events.get(&chunk.first) {
                Some(events) if chunk.summary.in_lines => lines::put(batch, events, self.after)?,
                Some(events) => batch.put(self.which.chunk(chunk.first), events),
                None => {}
            }
        }
        if self.which == EventLog::Changes {
            batch.put(keys::STATE_HISTORY_COUNT, self.lines.to_be_bytes());
        }
        if !self.with_summaries {
            if !self.head.gaps.is_empty() {
                batch.put(keys::STATE_GAPS, self.head.encode_to_vec());
            }
            return Ok(());
        }
        batch.put(self.which.head(), self.head.encode_to_vec());
        for chunk in &self.dropped {
            batch.delete(self.which.summary(chunk.first));
            batch.delete(self.which.chunk(chunk.first));
        }
        for chunk in &self.chunks {
            batch.put(self.which.summary(chunk.first), chunk.summary.encode_to_vec());
        }
        Ok(())
    }
}
