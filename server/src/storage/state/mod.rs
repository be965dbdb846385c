//! The state machine: the state in memory, with checkpoints on the disk.
//!
//! Applying an entry does not touch the disk. A thread (`checkpointer`) regularly writes all changes in one atomic batch,
//! together with the last applied log id, which never exceeds what the log has synced. A restart loads the checkpoint, checks
//! its digest, and openraft replays the log from there.
//!
//! - `memory`: the state, and its changes since the last checkpoint.
//! - [`changes`]: the log of changes, and hourly counts of pools.
//! - `database`: the state database.
//! - `checkpointer`: writes the one into the other.
//! - `folders`: which database is in use.
//! - `snapshot`, `receive`: send the state to another replica, and receive it.
//! - `export`, `settings`, `restore`: write the state or only its settings to a backup, and read that back.
//! - `machine`: openraft's storage traits.
//! - `planted`: a planted bug.

use std::fmt;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use parking_lot::{Mutex, RwLock};
use quorate_proto::raft::v1 as pb;
use tokio::sync::mpsc::{self, UnboundedSender};
use tokio::sync::{oneshot, watch};

use super::Options;
use super::log::LogStore;
use super::stop_reason::{Health, StopReason};
use super::volume::Volume;
use super::watermark::Watermark;
use crate::runtime::{Runtime, Worker};
use crate::types::{LogId, StoredMembership};

pub mod changes;
mod checkpointer;
mod database;
mod export;
mod folders;
mod machine;
mod memory;
#[cfg(feature = "planted-bugs")]
mod planted;
mod receive;
mod restore;
mod settings;
mod snapshot;

pub use database::{LoadError, build};
pub use export::{Export, head_of};
pub use memory::Mark;
pub use receive::{Incoming, ReceiveError};
pub use restore::{RestoreError, RestoreTarget};
pub use settings::SettingsExport;
pub use snapshot::{Reader, Snapshot};

use checkpointer::{Answer, Checkpointer, Request};
use database::Database;
use folders::Folders;
use memory::Memory;

/// The state machine of a replica. Clones share it. Dropping the last one ends its thread.
#[derive(Clone)]
pub struct StateMachine {
    shared: Arc<Shared>,
    thread: Arc<Thread>,
}

struct Shared {
    options: Options,
    memory: RwLock<Memory>,
    /// Locked for writing only while a snapshot replaces the database.
    database: RwLock<Arc<Database>>,
    folders: Folders,
    log: LogStore,
    /// The last log id that is durable on this disk. No checkpoint may go beyond it.
    synced: Watermark,
    /// The last log id in the checkpoint.
    checkpoint: Watermark,
    /// The latest snapshot.
    current: Mutex<Option<Snapshot>>,
    incoming: Arc<AtomicUsize>,
    health: Health,
}

struct Thread {
    requests: UnboundedSender<Request>,
    stop: watch::Sender<bool>,
    worker: Option<Worker>,
}

impl fmt::Debug for StateMachine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StateMachine").field("applied", &self.applied()).finish_non_exhaustive()
    }
}

impl Drop for Thread {
    fn drop(&mut self) {
        self.stop.send_replace(true);
        if self.requests.send(Request::Stop).is_err() {
            tracing::debug!("the checkpointer had already ended");
        }
        if let Some(worker) = self.worker.take() {
            worker.join();
        }
    }
}

/// A loaded state, before its thread is started.
pub(super) struct State {
    memory: Memory,
    database: Database,
    folders: Folders,
}

impl State {
    /// Loads the state, and deletes leftover folders.
    pub(super) fn open(
        volume: &Arc<dyn Volume>,
        root: &Path,
        fresh: bool,
        options: &Options,
    ) -> Result<State, LoadError> {
        let folders = Folders::new(volume, root)?;
        let database = match folders.current()? {
            Some(folder) => Database::open(&**volume, &folder, options)?,
            None if fresh => {
                let (number, folder) = folders.next_database()?;
                let database = Database::create(&**volume, &folder, options)?;
                folders.point_to(number)?;
                database
            }
            None => return Err(LoadError::NoDatabase),
        };
        let memory = database.load(options)?;
        folders.clean(Some(&database.folder))?;
        Ok(State { memory, database, folders })
    }

    /// The last applied log id.
    pub(super) fn applied(&self) -> Option<LogId> {
        self.memory.applied
    }

    /// Version of its cluster.
    pub(super) fn version(&self) -> u32 {
        self.memory.state.cluster().version
    }

    /// The members, and the whole state as a backup.
    pub(super) fn export(
        self,
        options: &Options,
        wall_ms: u64,
    ) -> Result<(StoredMembership, Export), LoadError> {
        let folder = self.folders.scratch("snapshots")?;
        self.database.db.checkpoint(folder.path())?;
        let snapshot = Snapshot::of_folder(folder, options)?;
        Ok((self.memory.membership, Export::of(snapshot, wall_ms)?))
    }

    /// Starts the checkpointing thread.
    pub(super) fn start<RT: Runtime>(
        self,
        log: LogStore,
        synced: Watermark,
        checkpoint: Watermark,
        health: Health,
        options: Options,
    ) -> io::Result<StateMachine> {
        let shared = Arc::new(Shared {
            options,
            memory: RwLock::new(self.memory),
            database: RwLock::new(Arc::new(self.database)),
            folders: self.folders,
            log,
            synced,
            checkpoint,
            current: Mutex::new(None),
            incoming: Arc::default(),
            health,
        });
        let (sender, requests) = mpsc::unbounded_channel();
        let (stop, stopping) = watch::channel(false);
        let checkpointer = Checkpointer { shared: shared.clone(), requests, stopping };
        let worker = RT::worker("checkpointer", checkpointer.run::<RT>())?;
        let thread = Thread { requests: sender, stop, worker: Some(worker) };
        Ok(StateMachine { shared, thread: Arc::new(thread) })
    }
}

impl StateMachine {
    /// Reads the state. `f` never sees a command half applied.
    pub fn read<T>(&self, f: impl FnOnce(&quorate_state::State) -> T) -> T {
        f(&self.shared.memory.read().state)
    }

    /// The same, with the log id of the last applied entry.
    pub fn read_applied<T>(&self, f: impl FnOnce(Option<LogId>, &quorate_state::State) -> T) -> T {
        let memory = self.shared.memory.read();
        f(memory.applied, &memory.state)
    }

    /// Log id of the last applied entry.
    pub fn applied(&self) -> Option<LogId> {
        self.shared.memory.read().applied
    }

    /// Digests of the state at earlier log indexes and now, ordered by index.
    pub fn marks(&self) -> Vec<Mark> {
        self.shared.memory.read().marks()
    }

    /// Membership as of the last applied entry.
    pub fn membership(&self) -> StoredMembership {
        self.shared.memory.read().membership.clone()
    }

    /// Log index of the last checkpoint; 0 if there is none.
    pub fn checkpoint_index(&self) -> u64 {
        self.shared.checkpoint.get().map_or(0, |id| id.index)
    }

    /// Writes the present state to the disk.
    pub async fn checkpoint(&self) -> Result<(), Arc<StopReason>> {
        self.ask(Request::Checkpoint).await
    }

    /// The present state as a backup.
    pub async fn export(&self, wall_ms: u64) -> Result<Export, Arc<StopReason>> {
        let snapshot = self.ask(Request::Snapshot).await?;
        Export::of(snapshot, wall_ms)
            .map_err(|error| Arc::new(StopReason::Snapshot(Box::new(error))))
    }

    /// Starts to receive a snapshot from another replica.
    pub fn receive_snapshot(
        &self,
        manifest: pb::SnapshotManifest,
    ) -> Result<Incoming, ReceiveError> {
        let Shared { folders, incoming, options, .. } = &*self.shared;
        Incoming::new(manifest, folders, incoming, options)
    }

    /// Follows the failure state of log and state machine. After the first failure the replica has to stop.
    pub fn failed(&self) -> watch::Receiver<Option<Arc<StopReason>>> {
        self.shared.health.subscribe()
    }

    async fn ask<T>(
        &self,
        request: impl FnOnce(Answer<T>) -> Request,
    ) -> Result<T, Arc<StopReason>> {
        let (answer, result) = oneshot::channel();
        let closed = || self.shared.health.get().unwrap_or_else(|| Arc::new(StopReason::Closed));
        if self.thread.requests.send(request(answer)).is_err() {
            return Err(closed());
        }
        result.await.unwrap_or_else(|_gone| Err(closed()))
    }
}
