//! The thread that writes checkpoints of the state. No other thread writes the state database.
//!
//! It also makes and installs snapshots, so that these never run at the same time: a snapshot directly follows a checkpoint,
//! and there are no checkpoints during an installation.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{Either, select};
use openraft::Instant as _;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::{oneshot, watch};

use super::super::stop_reason::{StopReason, reply};
use super::super::volume::Durability;
use super::super::watermark::covers;
use super::database::Database;
use super::snapshot::Snapshot;
use super::{LoadError, Shared};
use crate::runtime::Runtime;
use crate::types::{LogId, Moment};

/// A request to the thread. The queue needs no limit, because every caller waits for the result.
pub(super) enum Request {
    /// Write the present state to the disk.
    Checkpoint(Answer<()>),
    /// The same, and make a snapshot of it.
    Snapshot(Answer<Snapshot>),
    /// Replace the state by a snapshot.
    Install(Box<Snapshot>, Answer<()>),
    /// End the thread.
    Stop,
}

/// Receives the result of a request.
pub(super) type Answer<T> = oneshot::Sender<Result<T, Arc<StopReason>>>;

/// The data of the thread.
pub(super) struct Checkpointer {
    pub shared: Arc<Shared>,
    pub requests: UnboundedReceiver<Request>,
    pub stopping: watch::Receiver<bool>,
}

/// Why a checkpoint was not written.
enum Halt {
    Failed(StopReason),
    Stopping,
}

impl From<StopReason> for Halt {
    fn from(failure: StopReason) -> Halt {
        Halt::Failed(failure)
    }
}

impl Checkpointer {
    /// Handles requests, and writes a checkpoint in every interval, until it is stopped or something fails.
    pub(super) async fn run<RT: Runtime>(mut self) {
        let interval = self.shared.options.checkpoint_interval;
        let mut due = Moment::<RT>::now() + interval;
        loop {
            let halted = match RT::timeout_at(due, self.requests.recv()).await {
                Err(_elapsed) => {
                    due = Moment::<RT>::now() + interval.max(Duration::from_millis(1));
                    self.checkpoint().await
                }
                Ok(Some(Request::Checkpoint(answer))) => {
                    self.answer(answer, self.checkpoint().await)
                }
                Ok(Some(Request::Snapshot(answer))) => self.answer(answer, self.snapshot().await),
                Ok(Some(Request::Install(snapshot, answer))) => {
                    self.answer(answer, self.install(*snapshot).await)
                }
                Ok(Some(Request::Stop) | None) => return,
            };
            match halted {
                Ok(()) => {}
                Err(Halt::Stopping) => return,
                Err(Halt::Failed(failure)) => {
                    self.shared.health.fail(failure);
                    return;
                }
            }
        }
    }

    /// Sends a result to its caller. After a failure, ends the loop.
    fn answer<T>(&self, answer: Answer<T>, result: Result<T, Halt>) -> Result<(), Halt> {
        let result = match result {
            Ok(value) => Ok(value),
            Err(Halt::Failed(failure)) => Err(self.shared.health.fail(failure)),
            Err(Halt::Stopping) => {
                reply(answer, Err(Arc::new(StopReason::Closed)));
                return Err(Halt::Stopping);
            }
        };
        let failed = result.is_err();
        reply(answer, result);
        if failed { Err(Halt::Stopping) } else { Ok(()) }
    }

    /// Writes all changes since the last checkpoint, and waits until they are durable.
    async fn checkpoint(&self) -> Result<(), Halt> {
        let delta = {
            let mut memory = self.shared.memory.write();
            if memory.applied == self.shared.checkpoint.get() {
                return Ok(());
            }
            memory.take()
        };
        self.wait_for_log(delta.applied).await?;
        let database = self.shared.database.read().clone();
        database.db.wait(Durability::Table).await;
        database.write(&delta).map_err(StopReason::Checkpoint)?;
        self.shared.memory.write().written(&delta);
        self.shared.checkpoint.set(delta.applied);
        Ok(())
    }

    /// Waits until the log on this disk has all entries of the checkpoint. openraft applies an entry once a majority has it,
    /// which can be before it is synced here.
    async fn wait_for_log(&self, applied: Option<LogId>) -> Result<(), Halt> {
        let mut synced = self.shared.synced.subscribe();
        let mut stopping = self.stopping.clone();
        let mut failed = self.shared.health.subscribe();
        let synced = pin!(synced.wait_for(|synced| covers(synced, &applied)));
        let stopping = pin!(stopping.wait_for(|stopping| *stopping));
        let failed = pin!(failed.wait_for(Option::is_some));
        match select(synced, select(stopping, failed)).await {
            Either::Left((Ok(_), _)) => Ok(()),
            Either::Left((Err(_), _)) | Either::Right(_) => Err(Halt::Stopping),
        }
    }

    async fn snapshot(&self) -> Result<Snapshot, Halt> {
        self.checkpoint().await?;
        let folder = self.shared.folders.scratch("snapshots").map_err(StopReason::Folder)?;
        let database = self.shared.database.read().clone();
        database.db.checkpoint(folder.path()).map_err(StopReason::Checkpoint)?;
        let snapshot = Snapshot::of_folder(folder, &self.shared.options).map_err(broken)?;
        *self.shared.current.lock() = Some(snapshot.clone());
        Ok(snapshot)
    }

    /// Replaces the state by a snapshot. A crash leaves either the old or the new state, depending on which database the
    /// file `CURRENT` names.
    async fn install(&self, snapshot: Snapshot) -> Result<(), Halt> {
        // A truncation that came before must be on the disk first. Otherwise the deleted entries could come back after the
        // new state.
        self.shared.log.barrier().await.map_err(|_failed| Halt::Stopping)?;
        let options = &self.shared.options;
        let volume = self.shared.folders.volume();
        let loaded = snapshot.load(options).map_err(broken)?;
        let (number, folder) = self.shared.folders.next_database().map_err(StopReason::Folder)?;
        snapshot.link_into(&folder).map_err(StopReason::Folder)?;
        let database = Database::open(&**volume, &folder, options).map_err(broken)?;
        let loaded = database.converted(loaded, options).map_err(broken)?;
        self.shared.folders.point_to(number).map_err(StopReason::Folder)?;

        let applied = loaded.applied;
        let old = {
            // Both change under one lock, because the log of changes is partly in each.
            let mut memory = self.shared.memory.write();
            // This also discards unsaved changes of the old state.
            *memory = loaded;
            std::mem::replace(&mut *self.shared.database.write(), Arc::new(database))
        };
        self.shared.checkpoint.set(applied);
        *self.shared.current.lock() = Some(snapshot);
        let folder = old.folder.clone();
        drop(old);
        volume.remove(&folder).map_err(StopReason::Folder)?;
        Ok(())
    }
}

fn broken(error: LoadError) -> StopReason {
    StopReason::Snapshot(Box::new(error))
}
