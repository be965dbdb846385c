//! The state database: records, the log of changes, and the last applied log id.
//!
//! It has no WAL. Each checkpoint is one batch with all changes and the new log id, and is flushed into one table. So after a
//! crash either the whole batch is there or nothing of it.

use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, SyncSender};
use std::thread;

use prost::Message;
use quorate_proto::storage::v1 as storage;
use quorate_state::record::Cluster;
use quorate_state::{Corrupt, Key, Loading, Record};
use rustix::process::setpriority_process;

use super::super::Options;
use super::super::durable::FileError;
use super::super::keys::{self, BadKey};
use super::super::volume::{
    self, Batch, DatabaseError, DatabaseOptions, Durability, Mode, Pair, Pairs, Purpose, Volume,
};
use super::changes::{CallLog, ChangeLog, Hours, lines};
use super::folders::Scratch;
use super::memory::{Delta, Memory};
use crate::codec::Malformed;
use crate::codec::record::RecordError;
use crate::codec::{raft as codec, record};
use crate::types::{LogId, StoredMembership};

/// Records that the reading thread sends to the building thread at a time.
const PART: usize = 1_000;
/// Most parts that wait for the building thread.
const PARTS: usize = 16;
/// Niceness of threads that load a state in the background.
const NICE: i32 = 10;

/// Why a state database cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// RocksDB cannot open or read it.
    #[error("cannot open or read the state database")]
    Database(#[from] DatabaseError),
    /// A file or folder cannot be read or written.
    #[error("cannot use the folder of the state")]
    Io(#[from] std::io::Error),
    /// The file `CURRENT` is damaged.
    #[error("the file `CURRENT`, which names the state database, is damaged")]
    Pointer(#[source] FileError),
    /// The file `CURRENT` is missing or wrong.
    #[error("the file `CURRENT`, which names the state database, is missing or wrong")]
    NoDatabase,
    /// The database has an unknown key.
    #[error("the state database has an unknown key")]
    Key(#[from] BadKey),
    /// A record cannot be decoded.
    #[error("cannot decode the record {key:?}")]
    Record {
        /// Its key.
        key: Box<Key>,
        /// The error.
        #[source]
        source: RecordError,
    },
    /// A value other than a record is missing or cannot be decoded.
    #[error("{what} of the state is missing or damaged")]
    Meta {
        /// The value.
        what: &'static str,
    },
    /// The stored membership is malformed.
    #[error("the membership in the state is malformed")]
    Membership(#[source] Malformed),
    /// The records contradict each other.
    #[error("the records of the state contradict each other")]
    Corrupt(#[from] Corrupt),
    /// The records are consistent, but not those that were written.
    #[error("the records have the digest {found:032x}, but {expected:032x} was stored with them")]
    Digest {
        /// The stored digest.
        expected: u128,
        /// The digest of the records.
        found: u128,
    },
    /// It was written by another build.
    #[error("the state has format {found}, but this build reads format {}", keys::FORMAT)]
    Format {
        /// Its format.
        found: u32,
    },
}

/// The position of a database in the log.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Meta {
    pub applied: Option<LogId>,
    pub membership: StoredMembership,
    pub digest: u128,
}

/// An open state database.
pub(super) struct Database {
    pub db: Box<dyn volume::Database>,
    pub folder: PathBuf,
}

impl Database {
    /// Opens an existing database.
    pub(super) fn open(
        volume: &dyn Volume,
        folder: &Path,
        options: &Options,
    ) -> Result<Database, LoadError> {
        let db = volume.database(folder, Mode::Existing, settings(options))?;
        check_format(&*db)?;
        Ok(Database { db, folder: folder.to_owned() })
    }

    /// Creates the database of an empty state.
    pub(super) fn create(
        volume: &dyn Volume,
        folder: &Path,
        options: &Options,
    ) -> Result<Database, LoadError> {
        let db = volume.database(folder, Mode::Create, settings(options))?;
        let database = Database { db, folder: folder.to_owned() };
        let mut empty = Memory::default();
        database.write(&empty.take())?;
        Ok(database)
    }

    /// Writes all changes, and returns once they are durable.
    pub(super) fn write(&self, delta: &Delta) -> Result<(), DatabaseError> {
        let mut batch = Batch::default();
        batch.put(keys::META_FORMAT, keys::FORMAT.to_be_bytes());
        // RocksDB inserts sorted keys much faster.
        let mut records = Vec::from_iter(&delta.records);
        records.sort_unstable_by_key(|(key, _)| *key);
        for (key, value) in records {
            match value {
                Some(value) => batch.put(key, record::encode(value)),
                None => batch.delete(key),
            }
        }
        delta.calls.write(&mut batch);
        delta.changes.write(&mut batch);
        batch.0.extend_from_slice(&delta.hours.0);
        let checkpoint = storage::Checkpoint {
            last_applied: delta.applied.as_ref().map(codec::log_id),
            membership: Some(codec::stored_membership(&delta.membership)),
            digest: delta.digest.to_be_bytes().to_vec(),
        };
        batch.put(keys::STATE_CHECKPOINT, checkpoint.encode_to_vec());
        self.db.write(batch, Durability::Table)
    }

    /// Loads the state, and checks its digest.
    pub(super) fn load(&self, options: &Options) -> Result<Memory, LoadError> {
        self.converted(load(&*self.db)?, options)
    }

    /// Converts a history of lines, if the database has one. `memory` must have been loaded from the same data.
    pub(super) fn converted(
        &self,
        mut memory: Memory,
        options: &Options,
    ) -> Result<Memory, LoadError> {
        if lines::convert(&*self.db, &memory.state, options)? {
            (memory.changes, memory.calls) = logs(&*self.db)?;
        }
        Ok(memory)
    }
}

/// Loads the state from a database that is opened read-only. Runs at low priority, because this replica serves meanwhile.
pub(super) fn load_read_only(folder: &Scratch, options: &Options) -> Result<Memory, LoadError> {
    let db = open_read_only(folder, options)?;
    thread::scope(|scope| {
        // This needs a new thread, because a thread cannot lower its niceness again. Threads that it starts inherit it.
        let loading = scope.spawn(|| {
            if let Err(error) = setpriority_process(None, NICE) {
                tracing::debug!(%error, "cannot lower the priority for loading a state");
            }
            load(&*db)
        });
        loading.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// Reads the position of a database that is opened read-only.
pub(super) fn meta_read_only(folder: &Scratch, options: &Options) -> Result<Meta, LoadError> {
    meta(&*open_read_only(folder, options)?)
}

pub(super) fn open_read_only(
    folder: &Scratch,
    options: &Options,
) -> Result<Box<dyn volume::Database>, LoadError> {
    let db = folder.volume().database(folder.path(), Mode::ReadOnly, settings(options))?;
    check_format(&*db)?;
    Ok(db)
}

/// Loads the state from a database.
pub(super) fn load(db: &dyn volume::Database) -> Result<Memory, LoadError> {
    let Meta { applied, membership, digest } = meta(db)?;
    let stored = db.scan(keys::RECORDS);
    // One thread reads and another one builds the state. This halves the start time of a replica with a million allocations.
    let (sender, parts) = mpsc::sync_channel(PARTS);
    let (read, state) = thread::scope(|scope| {
        let reading = scope.spawn(move || read(stored, &sender));
        let state = build(parts.into_iter().flatten());
        (reading.join(), state)
    });
    // Report a read error first, because it also makes the state look wrong.
    read.unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
    let state = state?;
    if state.digest() != digest {
        return Err(LoadError::Digest { expected: digest, found: state.digest() });
    }
    let hours = Hours::load(db, &state)?;
    Ok(Memory::new(state, applied, membership, logs(db)?, hours))
}

fn logs(db: &dyn volume::Database) -> Result<(ChangeLog, CallLog), LoadError> {
    let changes = ChangeLog::load(db)?;
    let calls = CallLog::load(db, &changes)?;
    Ok((changes, calls))
}

/// Sends all records to the building thread, until that ends.
fn read(stored: Pairs<'_>, parts: &SyncSender<Vec<Pair>>) -> Result<(), DatabaseError> {
    let is_record = |pair: &Pair| pair.0.as_ref() < keys::RECORDS_END;
    let mut records = stored.take_while(|stored| stored.as_ref().map_or(true, is_record));
    loop {
        let part = records.by_ref().take(PART).collect::<Result<Vec<_>, _>>()?;
        if part.is_empty() || parts.send(part).is_err() {
            return Ok(());
        }
    }
}

/// The state of these records.
///
/// # Errors
/// If one cannot be decoded, or if they contradict each other.
pub fn build(records: impl Iterator<Item = Pair>) -> Result<quorate_state::State, LoadError> {
    let mut loading = Loading::default();
    for (key, value) in records {
        // Nearly all records are allocations, which contain all parts of their key. Not decoding the key halves the time.
        if let Some(attachment) = keys::of_allocation(&key)
            && let Ok(allocation) = record::allocation(&value)
            && allocation.is_of(attachment)
        {
            loading.allocation(allocation)?;
            continue;
        }
        let key = keys::parse_record(&key)?;
        match record::decode(&key, &value) {
            Ok(record) => loading.record(key, record)?,
            Err(source) => return Err(LoadError::Record { key: Box::new(key), source }),
        }
    }
    Ok(loading.finish()?)
}

/// The cluster record of a database.
pub(super) fn cluster(db: &dyn volume::Database) -> Result<Cluster, LoadError> {
    let bytes = db.get(&keys::record(&Key::Cluster))?.unwrap_or_default();
    match record::decode(&Key::Cluster, &bytes) {
        Ok(Record::Cluster(cluster)) => Ok(cluster),
        Ok(_) => Err(LoadError::Meta { what: "the cluster record" }),
        Err(source) => Err(LoadError::Record { key: Box::new(Key::Cluster), source }),
    }
}

fn meta(db: &dyn volume::Database) -> Result<Meta, LoadError> {
    let what = "the checkpoint";
    let bytes = db.get(keys::STATE_CHECKPOINT)?.ok_or(LoadError::Meta { what })?;
    let message = storage::Checkpoint::decode(&bytes[..]).map_err(|_e| LoadError::Meta { what })?;
    let digest =
        <[u8; 16]>::try_from(&message.digest[..]).map_err(|_e| LoadError::Meta { what })?;
    let membership = message.membership.ok_or(LoadError::Meta { what })?;
    Ok(Meta {
        applied: message.last_applied.as_ref().map(codec::parse_log_id),
        membership: codec::parse_stored_membership(&membership).map_err(LoadError::Membership)?,
        digest: u128::from_be_bytes(digest),
    })
}

fn check_format(db: &dyn volume::Database) -> Result<(), LoadError> {
    let bytes = db.get(keys::META_FORMAT)?;
    let bytes = bytes.and_then(|bytes| <[u8; 4]>::try_from(bytes).ok());
    match bytes.map(u32::from_be_bytes) {
        Some(keys::FORMAT) => Ok(()),
        Some(found) => Err(LoadError::Format { found }),
        None => Err(LoadError::Meta { what: "the format version" }),
    }
}

pub(super) fn settings(options: &Options) -> DatabaseOptions {
    DatabaseOptions { purpose: Purpose::State, write_buffer: options.state_write_buffer }
}
