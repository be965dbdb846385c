//! The worker that writes the log. It writes all queued commands in one batch with one sync.

use std::sync::Arc;
use std::time::Instant;

use prost::Message;
use quorate_bugs::planted;

use super::super::ack_file::{AckFile, Promised};
use super::super::keys;
use super::super::stop_reason::{StopReason, reply, to_io};
use super::super::volume::{Batch, Durability};
use super::super::watermark::covers;
use super::Shared;
use super::queue::Command;
use crate::codec::raft as codec;
use crate::types::{Entry, LogId, Vote};

/// The writer, with the end of the log on the disk.
pub(super) struct Writer {
    pub shared: Arc<Shared>,
    pub acks: AckFile,
    /// The last entry on the disk, or the last purged one.
    pub last: Option<LogId>,
    pub vote: Option<Vote>,
}

/// What has to be done for a batch apart from writing it.
#[derive(Default)]
struct Effect {
    /// It must be synced.
    synced: bool,
    /// The lowest log id to which it truncates the log.
    cut: Option<Option<LogId>>,
    truncations: usize,
}

impl Writer {
    /// Writes until the queue is closed, or something fails.
    pub(super) async fn run(mut self) {
        while let Some(commands) = self.shared.queue.take().await {
            let (batch, effect) = self.encode_all(&commands);
            match self.write(batch, effect).await {
                Ok(truncations) => self.finish(commands, truncations),
                Err(failure) => {
                    let failure = self.shared.health.fail(failure);
                    self.shared.close();
                    refuse(commands, &failure);
                    while let Some(rest) = self.shared.queue.take().await {
                        refuse(rest, &failure);
                    }
                    return;
                }
            }
        }
    }

    /// Writes a batch and updates the ack file. Returns the number of truncations in the batch.
    async fn write(&mut self, batch: Batch, effect: Effect) -> Result<usize, StopReason> {
        let promised = self.acks.promised();
        if let Some(cut) = effect.cut
            && !covers(&cut, &promised.synced)
        {
            self.acks
                .lower(Promised { synced: cut, ..promised })
                .map_err(StopReason::Acknowledged)?;
        }
        let started = Instant::now();
        // An empty batch comes from a barrier, which only needs the sync.
        let synced = effect.synced || batch.is_empty();
        let durability = if synced { Durability::Synced } else { Durability::Buffered };
        self.shared.db.wait(durability).await;
        self.shared.db.write(batch, durability).map_err(StopReason::Log)?;
        if effect.synced {
            self.shared.meters.synced(started.elapsed());
            let promised = Promised { synced: self.last, vote: self.vote };
            if promised != self.acks.promised() {
                self.acks.raise(promised).map_err(StopReason::Acknowledged)?;
            }
        }
        Ok(effect.truncations)
    }

    fn encode_all(&mut self, commands: &[Command]) -> (Batch, Effect) {
        let mut batch = Batch::default();
        let mut effect = Effect::default();
        for command in commands {
            self.encode(command, &mut batch, &mut effect);
        }
        (batch, effect)
    }

    fn encode(&mut self, command: &Command, batch: &mut Batch, effect: &mut Effect) {
        match command {
            Command::Append { entries, .. } => {
                let bytes = entries.iter().map(|entry| put_entry(batch, entry)).sum();
                let last = entries.last().map(|entry| entry.log_id).or(self.last);
                self.shared.meters.appended(entries.len(), bytes);
                planted!(SkipsFsync if !super::planted::is_due(self.last, last) => return self.last = last);
                self.last = last;
                effect.synced = true;
            }
            Command::Vote { vote, .. } => {
                effect.synced = true;
                batch.put(keys::LOG_VOTE, codec::vote(vote).encode_to_vec());
                self.vote = Some(*vote);
            }
            Command::Truncate { after } => {
                effect.synced = true;
                effect.truncations += 1;
                let from = after.map_or(0, |id| id.index + 1);
                batch.delete_range(&keys::entry(from)[..], keys::ENTRIES_END);
                self.last = *after;
                effect.cut = Some(match effect.cut {
                    Some(cut) if covers(after, &cut) => cut,
                    _ => *after,
                });
            }
            Command::Purge { upto } => {
                batch.put(keys::LOG_PURGED, codec::log_id(upto).encode_to_vec());
                let from = &keys::entry(0)[..];
                batch.delete_range(from, &keys::entry(upto.index.saturating_add(1))[..]);
                if !covers(&self.last, &Some(*upto)) {
                    self.last = Some(*upto);
                }
            }
            Command::Committed { committed: Some(id) } => {
                batch.put(keys::LOG_COMMITTED, codec::log_id(id).encode_to_vec());
            }
            Command::Committed { committed: None } => batch.delete(keys::LOG_COMMITTED),
            Command::Barrier { .. } => effect.synced = true,
        }
    }

    /// Reports to all callers that their commands are durable.
    fn finish(&self, commands: Vec<Command>, truncations: usize) {
        {
            let mut tail = self.shared.tail.lock();
            tail.truncations -= truncations;
            tail.vote = self.vote;
            // While a truncation is queued, the log on the disk is not the one that readers see.
            if tail.truncations == 0 {
                let synced = self.last;
                planted!(SkipsFsync => let synced = self.acks.promised().synced);
                self.shared.synced.set(synced);
                tail.evict(self.last, self.shared.options.log_tail_bytes);
            }
        }
        for command in commands {
            match command {
                Command::Append { flushed, permits, .. } => {
                    drop(permits);
                    flushed(Ok(()));
                }
                Command::Vote { done, .. } | Command::Barrier { done } => {
                    reply(done, Ok(()));
                }
                Command::Truncate { .. } | Command::Purge { .. } | Command::Committed { .. } => {}
            }
        }
    }
}

fn put_entry(batch: &mut Batch, entry: &Entry) -> usize {
    let value = codec::entry(entry).encode_to_vec();
    batch.put(keys::entry(entry.log_id.index), &value);
    value.len()
}

/// Reports to all callers that their commands have failed.
fn refuse(commands: Vec<Command>, failure: &Arc<StopReason>) {
    for command in commands {
        match command {
            Command::Append { flushed, .. } => flushed(Err(to_io(failure.clone()))),
            Command::Vote { done, .. } | Command::Barrier { done } => {
                reply(done, Err(failure.clone()));
            }
            Command::Truncate { .. } | Command::Purge { .. } | Command::Committed { .. } => {}
        }
    }
}
