//! Events as release 0.1.0 stores them: one line each under its address, and a second key by age.
//!
//! Cluster version 1 goes on writing them, so that the old release can use the disk. After the upgrade they stay where
//! they are until they are dropped.

use std::io;

use prost::Message;
use quorate_proto::storage::v1::{ChangesHead, ChunkEvents};
use quorate_proto::v1;
use quorate_state::State;

use super::chunk::{Chunk, full_weight};
use super::{damaged, decode, with_prefix};
use crate::codec::{change, view};
use crate::storage::volume::{Batch, Database, DatabaseError, Pairs};
use crate::storage::{Line, LoadError, Options, keys};

/// Divides the lines into chunks. Reads them all, in the order of their keys.
pub(super) fn summarize(
    db: &dyn Database,
    state: &State,
    options: &Options,
) -> Result<(ChangesHead, Vec<Chunk>), LoadError> {
    let (mut chunks, mut count, full) = (Vec::new(), 0_u64, full_weight(options));
    for pair in with_prefix(db, keys::AGES) {
        let line = keys::parse_age(&pair?.0)?;
        if count.is_multiple_of(full) {
            chunks.push(Chunk::new(line, true));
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
    let mut head = ChangesHead::default();
    if count + full > options.history_limit {
        let first = chunks.first();
        let revision = first.map_or(state.cluster().revision, |chunk| chunk.first.revision);
        head.dropped = Some(view::revision(revision));
        head.dropped_wall_ms = first.map_or(0, |chunk| chunk.summary.earliest_wall_ms);
    }
    Ok((head, chunks.into_iter().map(Chunk::sorted).collect()))
}

/// The events of a chunk, or only those of one address, which saves a disk read for each other one. `None` if some are
/// missing.
pub(super) fn read(
    db: &dyn Database,
    chunk: &Chunk,
    address: Option<&str>,
) -> Result<Option<Vec<v1::Event>>, LoadError> {
    let (mut events, mut count) = (Vec::new(), 0);
    for pair in ages(db, chunk.first, chunk.last()) {
        let (key, value) = pair?;
        let (line, of) = (keys::parse_age(&key)?, keys::parse_age_value(&value)?);
        count += 1;
        if address.is_none_or(|address| address == of.address.to_string()) {
            let Some(value) = db.get(&keys::history(&of.space, of.address, line))? else {
                return Ok(None);
            };
            events.push(v1::Event { ordinal: line.ordinal, ..decode(&value)? });
        }
    }
    Ok((count == chunk.summary.events).then_some(events))
}

/// Writes those of the encoded events that follow `after`.
pub(super) fn put(batch: &mut Batch, encoded: &[u8], after: Line) -> io::Result<()> {
    let events = ChunkEvents::decode(encoded)?.events;
    for event in events.iter().filter(|event| Line::of(event) > after) {
        let (line, address) = (Line::of(event), event.address.parse().map_err(io::Error::other)?);
        batch.put(keys::history(&event.space, address, line), event.encode_to_vec());
        batch.put(keys::age(line), keys::age_value(&event.space, address));
    }
    Ok(())
}

/// Deletes `last` and all older lines.
pub(super) fn delete_up_to(
    db: &dyn Database,
    batch: &mut Batch,
    last: Line,
) -> Result<(), DatabaseError> {
    for pair in ages(db, Line::default(), last) {
        let (key, value) = pair?;
        if let (Ok(line), Ok(of)) = (keys::parse_age(&key), keys::parse_age_value(&value)) {
            batch.delete(keys::history(&of.space, of.address, line));
        }
    }
    batch.delete_range(keys::AGES, [&keys::age(last)[..], &[0]].concat());
    Ok(())
}

fn ages(db: &dyn Database, first: Line, last: Line) -> Pairs<'_> {
    let (pairs, last) = (db.scan(&keys::age(first)), keys::age(last));
    Box::new(pairs.take_while(move |pair| pair.as_ref().map_or(true, |(key, _)| **key <= *last)))
}
