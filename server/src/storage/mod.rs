//! The data of a replica on its disk (docs/develop/storage.md).
//!
//! The log is authoritative. Calls are answered from the state in memory, and the state on disk is a checkpoint of it. All
//! disk access goes through a [`volume`].
//!
//! ```text
//! LOCK           locked by the process that uses the folder
//! identity       the replica and cluster that it belongs to         [disk]
//! acknowledged   how far the log was acknowledged, and the vote     [ack_file]
//! peers          where the other replicas last answered             [peer_file]
//! survived.backup   the state of a lost cluster, until another runs [sources]
//! log/           the log database, with a synced WAL                [log]
//! state/CURRENT  names the state database in use                    [state]
//! state/db-N/    the state database, without WAL
//! state/snapshots/, state/incoming/, state/uploads/   emptied at each start
//! ```
//!
//! Reading order: [`volume`], [`disk`], `keys`, `ack_file`, [`log`], [`state`].

use std::io;
use std::path::PathBuf;

mod ack_file;
pub mod disk;
mod durable;
mod keys;
pub mod log;
mod options;
pub mod peer_file;
pub mod sources;
pub mod state;
pub mod stop_reason;
pub mod volume;
mod watermark;

#[cfg(test)]
mod tests;

pub use disk::{Disk, DiskError};
pub use durable::FileError;
pub use keys::{BadKey, Line, parse_record};
pub use log::{Counters, LogDamage, LogStore, SYNC_BUCKETS_US};
pub use options::Options;
pub use state::{Export, Incoming, LoadError, Mark, ReceiveError, Snapshot, StateMachine};
pub use stop_reason::StopReason;

use crate::runtime::Runtime;
use crate::types::{LogId, StoredMembership};
use state::State;
use stop_reason::Health;
use volume::DatabaseError;
use watermark::{Watermark, covers};

/// Why a replica cannot start from its disk.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The log is damaged.
    #[error(
        "the log in {} is damaged{}, so this replica must not vote. If a majority of the other replicas runs, or one of them \
         was recovered, wipe the data folder and start the replica again; it will rejoin. If not, wipe nothing, and see \
         `quorate-server recover --help`, which is for one replica only",
        folder.display(), state.map(|index| format!(", and its state reaches log index {index}")).unwrap_or_default()
    )]
    Log {
        /// The data folder.
        folder: PathBuf,
        /// Log index up to which the state on the disk reaches, if it could be read.
        state: Option<u64>,
        /// The damage.
        #[source]
        source: Box<LogDamage>,
    },
    /// The state is damaged.
    #[error(
        "the state in {} is damaged. Wipe the data folder and start the replica again; it will rejoin the cluster",
        folder.display()
    )]
    State {
        /// The data folder.
        folder: PathBuf,
        /// The damage.
        #[source]
        source: Box<LoadError>,
    },
    /// Log and state can both be read, but do not match.
    #[error(
        "log and state in {} do not match, so this replica must not vote. If a majority of the other replicas runs, or one \
         of them was recovered, wipe the data folder and start the replica again; it will rejoin. If not, wipe nothing, \
         and see `quorate-server recover --help`, which is for one replica only",
        folder.display()
    )]
    Mismatch {
        /// The data folder.
        folder: PathBuf,
        /// The difference.
        #[source]
        source: Mismatch,
    },
    /// The cluster was upgraded to a version that this build does not support.
    #[error(
        "the data in {} has cluster version {found}, but this build supports only {supports}. Start a newer build: the one that \
         was here before, or a later one",
        folder.display()
    )]
    Version {
        /// The data folder.
        folder: PathBuf,
        /// Cluster version of the data.
        found: u32,
        /// The highest version that this replica supports.
        supports: u32,
    },
    /// The disk format is that of another build.
    #[error(
        "the data in {} has format {found}, but this build reads format {}. The data is not damaged; start the build that \
         wrote it",
        folder.display(), keys::FORMAT
    )]
    Format {
        /// The data folder.
        folder: PathBuf,
        /// Its format.
        found: u32,
    },
    /// A file operation failed.
    #[error("cannot use {}; check the volume, its free space and its permissions", folder.display())]
    Io {
        /// The data folder.
        folder: PathBuf,
        /// The error.
        #[source]
        source: io::Error,
    },
}

impl OpenError {
    /// Log index up to which the state on the disk reaches, if the log is unusable and the state is not.
    pub fn state_index(&self) -> Option<u64> {
        match self {
            OpenError::Log { state, .. } => *state,
            OpenError::Mismatch { source: Mismatch::Gap { state, .. }, .. } => {
                state.map(|state| state.index)
            }
            OpenError::Mismatch { source: Mismatch::Different { state, .. }, .. } => {
                Some(state.index)
            }
            OpenError::State { .. }
            | OpenError::Version { .. }
            | OpenError::Format { .. }
            | OpenError::Io { .. } => None,
        }
    }
}

/// How log and state differ.
#[derive(Debug, thiserror::Error)]
pub enum Mismatch {
    /// Entries between the two are missing.
    #[error("the log begins after {purged}, but the state reaches only {state:?}")]
    Gap {
        /// Last entry that was purged.
        purged: LogId,
        /// Last entry in the state.
        state: Option<LogId>,
    },
    /// They have different entries at the same index.
    #[error("the state ends with entry {state}, but the log has {log} at that index")]
    Different {
        /// Last entry in the state.
        state: LogId,
        /// The log's entry of that index.
        log: LogId,
    },
}

/// Opens log and state, and checks both, also against each other.
pub fn open<RT: Runtime>(
    disk: &Disk,
    options: Options,
) -> Result<(LogStore, StateMachine), OpenError> {
    open_with::<RT>(disk, options, Limits::EachOther)
}

/// Reads the members and the state from a disk with a damaged log, for a recovery. The last moments are missing.
pub fn open_without_log(
    disk: &Disk,
    options: &Options,
    wall_ms: u64,
) -> Result<(StoredMembership, Export), OpenError> {
    let damage = |source| damaged_state(disk, source);
    let state = State::open(disk.volume(), &disk.state_dir(), false, options).map_err(damage)?;
    check_version(disk, &state, options)?;
    state.export(options, wall_ms).map_err(damage)
}

/// The error for a damaged log. `state` is the last entry in the state, if known.
fn damaged_log(disk: &Disk, state: Option<LogId>, source: LogDamage) -> OpenError {
    let folder = disk.folder().to_owned();
    match source {
        LogDamage::Database(DatabaseError(source)) | LogDamage::AckFile(FileError::Io(source))
            if is_of_volume(&source) =>
        {
            OpenError::Io { folder, source }
        }
        LogDamage::Format { found } | LogDamage::AckFile(FileError::Version { found, .. }) => {
            OpenError::Format { folder, found }
        }
        source => {
            let (state, source) = (state.map(|id| id.index), Box::new(source));
            OpenError::Log { folder, state, source }
        }
    }
}

fn damaged_state(disk: &Disk, source: LoadError) -> OpenError {
    let folder = disk.folder().to_owned();
    match source {
        LoadError::Database(DatabaseError(source))
        | LoadError::Io(source)
        | LoadError::Pointer(FileError::Io(source))
            if is_of_volume(&source) =>
        {
            OpenError::Io { folder, source }
        }
        LoadError::Format { found } => OpenError::Format { folder, found },
        source => OpenError::State { folder, source: Box::new(source) },
    }
}

fn check_version(disk: &Disk, state: &State, options: &Options) -> Result<(), OpenError> {
    let (found, supports) = (state.version(), options.supports);
    if found > supports {
        return Err(OpenError::Version { folder: disk.folder().to_owned(), found, supports });
    }
    Ok(())
}

/// Whether the volume itself failed, and not the data on it. Then wiping the data would not help.
fn is_of_volume(error: &io::Error) -> bool {
    !matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::NotFound)
}

/// What limits the purges of the log and the checkpoints of the state.
enum Limits {
    /// Each other: no entry is purged that the state on disk lacks, and no checkpoint contains an entry that the log on disk
    /// lacks.
    EachOther,
    /// Nothing: openraft's conformance suite uses log and state separately.
    #[cfg(test)]
    Nothing,
}

fn open_with<RT: Runtime>(
    disk: &Disk,
    options: Options,
    limits: Limits,
) -> Result<(LogStore, StateMachine), OpenError> {
    let folder = || disk.folder().to_owned();
    let apart = |source| OpenError::Mismatch { folder: folder(), source };
    let io_error = |source| OpenError::Io { folder: folder(), source };
    let log_damage = |source| damaged_log(disk, None, source);

    // Databases must not be created over the remains of a damaged disk. The ack file is the first file of a new replica. As
    // long as it is empty, no vote was given and no entry acknowledged, so nothing can be missing.
    let volume = disk.volume();
    let has_log = volume.exists(&disk.log_dir().join("CURRENT"));
    let untouched = !has_log && disk.identity().cluster_id.is_empty();
    let acks = log::open_ack_file(&**volume, &disk.ack_file(), untouched).map_err(log_damage)?;
    let fresh = acks.promised().is_nothing();

    let state = State::open(volume, &disk.state_dir(), fresh, &options)
        .map_err(|e| damaged_state(disk, e))?;
    check_version(disk, &state, &options)?;
    let checkpoint = state.applied();
    let log_damage = |source| damaged_log(disk, checkpoint, source);
    if fresh && checkpoint.is_some() {
        // The state contains entries, so some were acknowledged, and the ack file must say so.
        return Err(log_damage(LogDamage::NoAckFile));
    }
    let owner = disk.identity().id;
    let log = log::open_database(&**volume, &disk.log_dir(), owner, fresh, &options)
        .map_err(log_damage)?;
    log.check(acks.promised(), checkpoint).map_err(log_damage)?;
    if let Some(purged) = log.purged
        && !covers(&checkpoint, &log.purged)
    {
        return Err(apart(Mismatch::Gap { purged, state: checkpoint }));
    }
    if let Some(state) = checkpoint
        && let Some(log) = log.log_id(state.index).map_err(log_damage)?
        && log != state
    {
        return Err(apart(Mismatch::Different { state, log }));
    }

    let health = Health::new();
    let mark = Watermark::new(checkpoint);
    let purgeable = match limits {
        Limits::EachOther => mark.clone(),
        #[cfg(test)]
        Limits::Nothing => Watermark::endless(),
    };
    let log = log::start::<RT>(log, acks, purgeable, health.clone(), &options).map_err(io_error)?;
    let synced = match limits {
        Limits::EachOther => log.synced_mark(),
        #[cfg(test)]
        Limits::Nothing => Watermark::endless(),
    };
    let state = state.start::<RT>(log.clone(), synced, mark, health, options).map_err(io_error)?;
    disk.attach(&log);
    Ok((log, state))
}
