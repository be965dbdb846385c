//! Converts the history of release 0.1.0 to chunks. That release stored each event as a *line* under its address, and a
//! second key by age. Data that releases up to 0.4.0 have upgraded can still have such lines, with summaries.
//!
//! Each batch leaves a database from which the conversion can go on, so a crash only delays it.

use prost::Message;
use quorate_proto::storage::v1::{ChangesHead, ChunkEvents};
use quorate_proto::v1;
use quorate_state::State;

use super::chunk::{Chunk, full_weight};
use super::log::summaries;
use super::{damaged, decode, with_prefix};
use crate::codec::{change, view};
use crate::storage::keys::EventLog::Changes;
use crate::storage::volume::{Batch, Database, Durability};
use crate::storage::{LoadError, Options, keys};

/// Most chunks that are written at a time.
const BATCH: usize = 512;

/// Returns whether there was anything to convert.
pub(in super::super) fn convert(
    db: &dyn Database,
    state: &State,
    options: &Options,
) -> Result<bool, LoadError> {
    if db.get(Changes.head())?.is_none() {
        let (head, chunks) = summarize(db, state, options)?;
        let mut batch = Batch::default();
        batch.put(Changes.head(), head.encode_to_vec());
        for chunk in chunks {
            batch.put(Changes.summary(chunk.first), chunk.summary.encode_to_vec());
        }
        db.write(batch, Durability::Table)?;
    } else if with_prefix(db, keys::AGES).next().is_none() {
        return Ok(false);
    }
    let mut left = summaries(db, Changes)?;
    left.retain(|chunk| chunk.summary.in_lines);
    for part in left.chunks_mut(BATCH) {
        let mut batch = Batch::default();
        for chunk in part {
            chunk.summary.in_lines = false;
            batch.put(Changes.chunk(chunk.first), events_of(db, chunk, state)?.encode_to_vec());
            batch.put(Changes.summary(chunk.first), chunk.summary.encode_to_vec());
        }
        db.write(batch, Durability::Table)?;
    }
    let mut batch = Batch::default();
    batch.delete_range(keys::HISTORIES, Changes.summaries());
    db.write(batch, Durability::Table)?;
    Ok(true)
}

/// Divides the lines into chunks. Reads them all, in the order of their keys.
fn summarize(
    db: &dyn Database,
    state: &State,
    options: &Options,
) -> Result<(ChangesHead, Vec<Chunk>), LoadError> {
    let (mut chunks, mut count, full) = (Vec::new(), 0_u64, full_weight(options));
    for pair in with_prefix(db, keys::AGES) {
        let line = keys::parse_age(&pair?.0)?;
        if count.is_multiple_of(full) {
            let mut chunk = Chunk::new(line);
            chunk.summary.in_lines = true;
            chunks.push(chunk);
        }
        count += 1;
    }
    for pair in with_prefix(db, keys::HISTORIES) {
        let (key, value) = pair?;
        let line = keys::parse_history(&key)?;
        let mut event = v1::Event { ordinal: line.ordinal, ..decode(&value)? };
        change::complete_pools(&mut event, state);
        let following = chunks.partition_point(|chunk| chunk.first <= line);
        chunks[..following].last_mut().ok_or_else(damaged)?.add(&event, value.len(), state.clock());
    }
    // The disk does not say whether lines were dropped. That is assumed if the log is full.
    let gaps = decode::<ChangesHead>(&db.get(keys::STATE_GAPS)?.unwrap_or_default())?.gaps;
    let mut head = ChangesHead { gaps, ..ChangesHead::default() };
    if count + full > options.history_limit {
        let first = chunks.first();
        let revision = first.map_or(state.cluster().revision, |chunk| chunk.first.revision);
        head.dropped = Some(view::revision(revision));
        head.dropped_wall_ms = first.map_or(0, |chunk| chunk.summary.earliest_wall_ms);
    }
    Ok((head, chunks.into_iter().map(Chunk::sorted).collect()))
}

fn events_of(db: &dyn Database, chunk: &Chunk, state: &State) -> Result<ChunkEvents, LoadError> {
    let mut events = Vec::new();
    for (_, pair) in (0..chunk.summary.events).zip(db.scan(&keys::age(chunk.first))) {
        let (key, value) = pair?;
        let (line, of) = (keys::parse_age(&key)?, keys::parse_age_value(&value)?);
        let value = db.get(&keys::history(&of.space, of.address, line))?.ok_or_else(damaged)?;
        let mut event = v1::Event { ordinal: line.ordinal, ..decode(&value)? };
        change::complete_pools(&mut event, state);
        events.push(event);
    }
    Ok(ChunkEvents { events })
}
