//! Writes the log of changes, as part of a checkpoint.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use quorate_proto::storage::v1::ChangesHead;

use super::chunk::Chunk;
use crate::storage::Line;
use crate::storage::keys::EventLog;
use crate::storage::volume::Batch;

/// What has changed in the log since the last checkpoint.
#[derive(Debug)]
pub(in super::super) struct Unsaved {
    /// The chunks to write.
    pub(super) chunks: Vec<Arc<Chunk>>,
    /// Their encoded events.
    pub(super) events: BTreeMap<Line, Bytes>,
    /// The first event of the last chunk that will not grow any more.
    pub(super) last_closed: Option<Line>,
    /// The chunks to delete, oldest first.
    pub(super) dropped: Vec<Arc<Chunk>>,
    pub(super) head: ChangesHead,
    pub(super) which: EventLog,
}

impl Unsaved {
    /// Adds it to the batch of a checkpoint.
    pub(in super::super) fn write(&self, batch: &mut Batch) {
        batch.put(self.which.head(), self.head.encode_to_vec());
        for chunk in &self.dropped {
            batch.delete(self.which.summary(chunk.first));
            batch.delete(self.which.chunk(chunk.first));
        }
        for chunk in &self.chunks {
            batch.put(self.which.summary(chunk.first), chunk.summary.encode_to_vec());
            if let Some(events) = self.events.get(&chunk.first) {
                batch.put(self.which.chunk(chunk.first), events);
            }
        }
    }
}
