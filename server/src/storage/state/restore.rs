//! Restores the state from a backup.
//!
//! The backup is written to a new database, loaded with the same checks as at a start, and then installed like a snapshot. A
//! crash leaves either the old or the new state.

use std::io::{self, Read};
use std::sync::Arc;

use prost::Message;
use quorate_proto::backup::{BackupError, Reader};
use quorate_proto::storage::v1 as storage;
use quorate_state::{Key, Record};

use super::super::keys;
use super::super::stop_reason::StopReason;
use super::super::volume::{Batch, DatabaseError, Durability, Mode};
use super::checkpointer::Request;
use super::database;
use super::snapshot::Snapshot;
use super::{LoadError, StateMachine};
use crate::codec::{raft as codec, record};
use crate::types::{LogId, StoredMembership};

/// The cluster that gets the state.
#[derive(Clone, Debug)]
pub struct RestoreTarget {
    /// Id of the new cluster.
    pub cluster_id: String,
    /// Its incarnation.
    pub incarnation: String,
    /// Its members.
    pub membership: StoredMembership,
}

/// Why a backup was not restored.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The file is damaged, incomplete, or not a backup.
    #[error("cannot read the backup")]
    Backup(#[from] BackupError),
    /// Its records have another disk format.
    #[error(
        "the backup has format {found}, but this build reads format {}; use the build that made it",
        keys::FORMAT
    )]
    Format {
        /// Its format.
        found: u32,
    },
    /// This build does not support the version of its cluster.
    #[error(
        "the backup has cluster version {found}, but this build supports only {supports}; use a newer build"
    )]
    Version {
        /// Version of the cluster.
        found: u32,
        /// The highest version that this replica supports.
        supports: u32,
    },
    /// Its records are not a valid state.
    #[error("the backup does not contain a valid state")]
    Load(#[from] LoadError),
    /// Its cluster was not initialized.
    #[error("the backup comes from a cluster that was not initialized yet, and contains nothing")]
    NotInitialized,
    /// A file operation failed.
    #[error("cannot write the state")]
    Io(#[from] io::Error),
    /// The new database cannot be written.
    #[error("cannot write the state")]
    Database(#[from] DatabaseError),
    /// The storage has stopped.
    #[error("cannot install the state")]
    Failed(#[source] Arc<StopReason>),
}

impl StateMachine {
    /// Replaces the state by that of a backup, for a new cluster in recovery. Returns the last log id in the state. Blocks.
    pub async fn restore(
        &self,
        backup: &mut Reader<impl Read>,
        target: RestoreTarget,
    ) -> Result<LogId, RestoreError> {
        let options = &self.shared.options;
        let (found, supports) = (backup.head().version, options.supports);
        if found > supports {
            return Err(RestoreError::Version { found, supports });
        }
        if backup.head().format != keys::FORMAT {
            return Err(RestoreError::Format { found: backup.head().format });
        }
        let folder = self.shared.folders.scratch("incoming")?;
        let volume = folder.volume();
        let db = volume.database(folder.path(), Mode::Create, database::settings(options))?;
        while let Some(records) = backup.next_records()? {
            let mut batch = Batch::default();
            for record in records {
                batch.put(record.key, record.value);
            }
            db.write(batch, Durability::Table)?;
        }
        let mut memory = database::load(&*db, options)?;
        if !memory.state.is_whole() {
            return Err(LoadError::Meta { what: "an allocation" }.into());
        }
        let applied = memory.applied.ok_or(RestoreError::NotInitialized)?;
        if memory.state.cluster().recovering.is_some() {
            tracing::warn!(
                "this data is from a recovery that was not finished, so it can lack pods that are older than it. Skip \
                 a node only if you could have skipped it in that recovery too"
            );
        }
        memory.state.start_recovery(&target.cluster_id, &target.incarnation);

        let checkpoint = storage::Checkpoint {
            last_applied: Some(codec::log_id(&applied)),
            membership: Some(codec::stored_membership(&target.membership)),
            digest: memory.state.digest().to_be_bytes().to_vec(),
        };
        let cluster = Record::Cluster(memory.state.cluster().clone());
        let mut batch = Batch::default();
        batch.put(keys::record(&Key::Cluster), record::encode(&cluster));
        batch.put(keys::STATE_CHECKPOINT, checkpoint.encode_to_vec());
        db.write(batch, Durability::Table)?;
        let snapshot = self.shared.folders.scratch("snapshots")?;
        db.checkpoint(snapshot.path())?;
        drop(db);
        let snapshot = Snapshot::of_folder(snapshot, options)?;
        let install = |answer| Request::Install(Box::new(snapshot), answer);
        self.ask(install).await.map_err(RestoreError::Failed)?;
        Ok(applied)
    }
}
