//! Opens the log: reads every entry once and checks everything before the log is used.

use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use prost::Message;
use quorate_proto::raft::v1 as pb;
use tokio::sync::Semaphore;

use super::super::Options;
use super::super::ack_file::{AckFile, Promised};
use super::super::durable::FileError;
use super::super::keys;
use super::super::stop_reason::Health;
use super::super::volume::{
    Batch, Database, DatabaseError, DatabaseOptions, Durability, Mode, Purpose, Volume,
};
use super::super::watermark::{Watermark, covers};
use super::counters::Meters;
use super::queue::Queue;
use super::tail::Tail;
use super::writer::Writer;
use super::{LogStore, RunningWriter, Shared, decode};
use crate::codec::Malformed;
use crate::codec::raft as codec;
use crate::runtime::Runtime;
use crate::types::{LogId, Vote};

/// Why the log must not be used.
#[derive(Debug, thiserror::Error)]
pub enum LogDamage {
    /// RocksDB cannot open or read it.
    #[error("cannot open or read the log database")]
    Database(#[from] DatabaseError),
    /// The ack file is damaged.
    #[error("the file `acknowledged` is damaged")]
    AckFile(#[source] FileError),
    /// The ack file is missing.
    #[error("the file `acknowledged` is missing")]
    NoAckFile,
    /// Acknowledged entries are missing.
    #[error("the log ends at {found:?}, but entries up to {acknowledged} were acknowledged")]
    Short {
        /// The last acknowledged log id.
        acknowledged: LogId,
        /// The last log id in the log.
        found: Option<LogId>,
    },
    /// An acknowledged vote is missing.
    #[error("the log has the vote {found:?}, but the replica had given {acknowledged}")]
    LowerVote {
        /// The acknowledged vote.
        acknowledged: Vote,
        /// The vote in the log.
        found: Option<Vote>,
    },
    /// An entry is missing.
    #[error("log entry {index} is missing")]
    Missing {
        /// Its index.
        index: u64,
    },
    /// A stored entry cannot be decoded.
    #[error("cannot decode log entry {index}")]
    Undecodable {
        /// Its index.
        index: u64,
        /// The error.
        #[source]
        source: prost::DecodeError,
    },
    /// A stored entry has malformed fields.
    #[error("log entry {index} is malformed")]
    Malformed {
        /// Its index.
        index: u64,
        /// What is malformed.
        #[source]
        source: Malformed,
    },
    /// An entry is stored under the wrong key.
    #[error("log entry {found} is stored at index {index}")]
    Misplaced {
        /// Index of the key.
        index: u64,
        /// Log id of the entry.
        found: LogId,
    },
    /// An entry has a lower term than the one before it.
    #[error("log entry {found} follows {before}, which has a higher term")]
    FallingTerm {
        /// The entry before.
        before: LogId,
        /// The entry.
        found: LogId,
    },
    /// The database has an unknown key.
    #[error("the log database has the unknown key {0:02x?}")]
    UnknownKey(Box<[u8]>),
    /// A value other than an entry is missing or cannot be decoded.
    #[error("{what} of the log is missing or damaged")]
    Meta {
        /// The value.
        what: &'static str,
    },
    /// The log belongs to another replica.
    #[error("the log belongs to the replica with id {found}, but this disk to {expected}")]
    OtherReplica {
        /// Id on the disk.
        expected: u64,
        /// Id in the log.
        found: u64,
    },
    /// It was written by another build.
    #[error("the log has format {found}, but this build reads format {}", keys::FORMAT)]
    Format {
        /// Its format.
        found: u32,
    },
}

/// An open log database after all checks.
pub(in crate::storage) struct Recovered {
    db: Box<dyn Database>,
    pub first: u64,
    pub last: Option<LogId>,
    pub purged: Option<LogId>,
    pub vote: Option<Vote>,
    pub committed: Option<LogId>,
}

/// Opens the database, and reads every entry once. This also verifies RocksDB's checksums.
pub(in crate::storage) fn open_database(
    volume: &dyn Volume,
    folder: &Path,
    owner: u64,
    fresh: bool,
    options: &Options,
) -> Result<Recovered, LogDamage> {
    let mode = if fresh { Mode::Create } else { Mode::Existing };
    let settings =
        DatabaseOptions { purpose: Purpose::Log, write_buffer: options.log_write_buffer };
    let db = volume.database(folder, mode, settings)?;
    check_format(&*db, fresh)?;
    match db.get(keys::LOG_OWNER)?.map(<[u8; 8]>::try_from) {
        None if fresh => put(&*db, keys::LOG_OWNER, &owner.to_be_bytes())?,
        Some(Ok(found)) if u64::from_be_bytes(found) == owner => {}
        Some(Ok(found)) => {
            let found = u64::from_be_bytes(found);
            return Err(LogDamage::OtherReplica { expected: owner, found });
        }
        None | Some(Err(_)) => return Err(LogDamage::Meta { what: "the owner id" }),
    }
    let log_id = |key, what| -> Result<Option<LogId>, LogDamage> {
        let Some(bytes) = db.get(key)? else { return Ok(None) };
        let message = pb::LogId::decode(&bytes[..]).map_err(|_e| LogDamage::Meta { what })?;
        Ok(Some(codec::parse_log_id(&message)))
    };
    let purged = log_id(keys::LOG_PURGED, "the purged log id")?;
    let committed = log_id(keys::LOG_COMMITTED, "the committed log id")?;
    let vote = match db.get(keys::LOG_VOTE)? {
        Some(bytes) => {
            let message =
                pb::Vote::decode(&bytes[..]).map_err(|_e| LogDamage::Meta { what: "the vote" })?;
            Some(codec::parse_vote(&message))
        }
        None => None,
    };
    let first = purged.map_or(0, |id| id.index + 1);
    let last = read_through(&*db, first, purged)?;
    Ok(Recovered { db, first, last, purged, vote, committed })
}

/// Checks that the entries from `first` on are complete and valid, and returns the last log id.
fn read_through(
    db: &dyn Database,
    first: u64,
    purged: Option<LogId>,
) -> Result<Option<LogId>, LogDamage> {
    let mut last = purged;
    let entries = db.scan(&keys::entry(0));
    for (index, stored) in (first..).zip(entries) {
        let (key, value) = stored?;
        match keys::entry_index(&key) {
            Some(found) if found == index => {}
            Some(_) => return Err(LogDamage::Missing { index }),
            None => return Err(LogDamage::UnknownKey(key)),
        }
        let found = decode(index, value)?.log_id;
        if let Some(before) = last
            && found.leader_id < before.leader_id
        {
            return Err(LogDamage::FallingTerm { before, found });
        }
        last = Some(found);
    }
    Ok(last)
}

fn check_format(db: &dyn Database, fresh: bool) -> Result<(), LogDamage> {
    match db.get(keys::META_FORMAT)?.map(<[u8; 4]>::try_from) {
        None if fresh => Ok(put(db, keys::META_FORMAT, &keys::FORMAT.to_be_bytes())?),
        Some(Ok(found)) if u32::from_be_bytes(found) == keys::FORMAT => Ok(()),
        Some(Ok(found)) => Err(LogDamage::Format { found: u32::from_be_bytes(found) }),
        None | Some(Err(_)) => Err(LogDamage::Meta { what: "the format version" }),
    }
}

/// Writes a value without syncing it. That is enough, because a new log has nothing to lose.
fn put(db: &dyn Database, key: &[u8], value: &[u8]) -> Result<(), DatabaseError> {
    let mut batch = Batch::default();
    batch.put(key, value);
    db.write(batch, Durability::Buffered)
}

/// Opens the ack file, or creates it on a fresh disk.
pub(in crate::storage) fn open_ack_file(
    volume: &dyn Volume,
    path: &Path,
    fresh: bool,
) -> Result<AckFile, LogDamage> {
    match AckFile::open(volume, path).map_err(LogDamage::AckFile)? {
        Some(acks) => Ok(acks),
        None if fresh => {
            AckFile::create(volume, path).map_err(|e| LogDamage::AckFile(FileError::Io(e)))
        }
        None => Err(LogDamage::NoAckFile),
    }
}

impl Recovered {
    /// Checks that everything that was acknowledged is in the log, or in the state, whose checkpoint reaches `checkpoint`.
    pub(in crate::storage) fn check(
        &self,
        promised: Promised,
        checkpoint: Option<LogId>,
    ) -> Result<(), LogDamage> {
        if let Some(acknowledged) = promised.vote
            && !self.vote.is_some_and(|vote| vote >= acknowledged)
        {
            return Err(LogDamage::LowerVote { acknowledged, found: self.vote });
        }
        if let Some(acknowledged) = promised.synced {
            let log_has = self.last >= promised.synced && covers(&self.last, &promised.synced);
            if !log_has && !covers(&checkpoint, &promised.synced) {
                return Err(LogDamage::Short { acknowledged, found: self.last });
            }
        }
        Ok(())
    }

    /// The log id at that index; `None` if the log does not have it.
    pub(in crate::storage) fn log_id(&self, index: u64) -> Result<Option<LogId>, LogDamage> {
        if self.purged.is_some_and(|purged| purged.index == index) {
            return Ok(self.purged);
        }
        let value = self.db.get(&keys::entry(index))?;
        value.map(|value| Ok(decode(index, value.into_boxed_slice())?.log_id)).transpose()
    }
}

/// Starts the writer of a checked log.
pub(in crate::storage) fn start<RT: Runtime>(
    recovered: Recovered,
    acks: AckFile,
    checkpoint: Watermark,
    health: Health,
    options: &Options,
) -> std::io::Result<LogStore> {
    let Recovered { db, first, last, purged, vote, committed } = recovered;
    let mut tail = Tail::new(first, last, purged);
    tail.vote = vote;
    tail.committed = committed;
    let free_bytes = options.log_queue_bytes.min(Semaphore::MAX_PERMITS);
    let shared = Arc::new(Shared {
        db,
        options: options.clone(),
        tail: Mutex::new(tail),
        queue: Queue::default(),
        appended: tokio::sync::Notify::new(),
        free_bytes: Arc::new(Semaphore::new(free_bytes)),
        synced: Watermark::new(last),
        checkpoint,
        health,
        meters: Meters::default(),
    });
    let writer = Writer { shared: shared.clone(), acks, last, vote };
    let worker = RT::worker("log-writer", writer.run())?;
    let writer = RunningWriter { shared: shared.clone(), worker: Some(worker) };
    Ok(LogStore { shared, _writer: Arc::new(writer) })
}
