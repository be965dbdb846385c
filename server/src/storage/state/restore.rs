//! Makes the first state of a cluster from backups.
//!
//! Each backup is written to a new database, and loaded with the same checks as at a start. The result is a snapshot, so a
//! crash during its installation leaves either the old or the new state.

use std::io::{self, Read};
use std::sync::Arc;

use prost::Message;
use quorate_proto::backup::{BackupError, Reader};
use quorate_proto::sources;
use quorate_proto::storage::v1 as storage;
use quorate_proto::v1::{BackupHead, Basis};
use quorate_state::types::Revision;
use quorate_state::{At, Command, Key, OtherSources, Record, State};

use super::super::keys;
use super::super::stop_reason::StopReason;
use super::super::volume::{Batch, Database, DatabaseError, Durability, Mode};
use super::checkpointer::Request;
use super::database;
use super::folders::Scratch;
use super::snapshot::Snapshot;
use super::{LoadError, StateMachine};
use crate::codec::raft::Membership;
use crate::codec::{parse, raft as codec, record};
use crate::types::{LogId, StoredMembership};

/// Most records that are written at a time.
const BATCH: usize = 50_000;

/// The cluster that gets the state.
#[derive(Clone, Debug)]
pub struct RestoreTarget {
    /// Id of the new cluster.
    pub cluster_id: String,
    /// Its incarnation.
    pub incarnation: String,
    /// Its members.
    pub membership: Membership,
    /// Its version, if there is no backup.
    pub version: u32,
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

/// A database that is deleted when this is dropped. The fields are dropped in this order.
struct Unpacked {
    db: Box<dyn Database>,
    _folder: Scratch,
}

impl StateMachine {
    /// The first state of a new cluster in recovery. It has the newest settings, allocations and history that the backups
    /// have. Blocks.
    pub fn first_state(
        &self,
        mut backups: Vec<Reader<impl Read>>,
        target: RestoreTarget,
    ) -> Result<Snapshot, RestoreError> {
        let owned = Vec::from_iter(backups.iter().map(|it| it.head().clone()));
        let heads = Vec::from_iter(&owned);
        heads.iter().try_for_each(|head| self.check_head(head))?;
        let Some(settings) = sources::newest_settings(&heads) else {
            return self.empty_state(target);
        };
        let addresses = sources::newest_addresses(&heads);
        let basis = Basis {
            addresses: addresses.and_then(|at| sources::basis_of(heads[at]).addresses),
            ..sources::basis_of(heads[settings])
        };
        // Its log of changes is the one that stays.
        let main = addresses.unwrap_or(settings);
        let (mut states, mut result) = (Vec::new(), None);
        for (at, backup) in backups.iter_mut().enumerate() {
            if at == settings || at == main || heads[at].basis.is_some() {
                let (unpacked, state, applied) = self.unpack(backup)?;
                states.push((at, state));
                result = if at == main { Some((unpacked, applied)) } else { result };
            }
        }
        let position = states.iter().position(|(at, _)| *at == settings);
        let (mut state, (unpacked, applied)) = position
            .map(|it| states.remove(it).1)
            .zip(result)
            .ok_or(RestoreError::NotInitialized)?;
        let unfinished =
            states.iter().map(|(_, it)| it).filter(|it| it.cluster().recovering.is_some());
        let others = OtherSources {
            addresses: states.iter().find(|(at, _)| Some(*at) == addresses).map(|(_, it)| it),
            unfinished: unfinished.collect(),
        };
        state.restore(&target.cluster_id, &target.incarnation, parse::basis(basis), &others);
        if !states.is_empty() || state.cluster().version != heads[main].version {
            replace_records(&*unpacked.db, &state)?;
        }
        let index = applied.index.max(state.cluster().revision.index);
        self.snapshot_of(unpacked, &state, LogId { index, ..applied }, target.membership)
    }

    /// Replaces the state of a replica whose Raft does not run.
    pub async fn install(&self, snapshot: Snapshot) -> Result<(), RestoreError> {
        self.ask(|answer| Request::Install(Box::new(snapshot), answer))
            .await
            .map_err(RestoreError::Failed)
    }

    fn check_head(&self, head: &BackupHead) -> Result<(), RestoreError> {
        let (found, supports) = (head.version, self.shared.options.supports);
        if found > supports {
            return Err(RestoreError::Version { found, supports });
        }
        if head.format != keys::FORMAT {
            return Err(RestoreError::Format { found: head.format });
        }
        Ok(())
    }

    fn new_database(&self) -> Result<Unpacked, RestoreError> {
        let folder = self.shared.folders.scratch("incoming")?;
        let db = folder.volume().database(
            folder.path(),
            Mode::Create,
            database::settings(&self.shared.options),
        )?;
        Ok(Unpacked { db, _folder: folder })
    }

    /// Writes a backup to a database, and returns that with its state and its last log id.
    fn unpack(
        &self,
        backup: &mut Reader<impl Read>,
    ) -> Result<(Unpacked, State, LogId), RestoreError> {
        let unpacked = self.new_database()?;
        while let Some(records) = backup.next_records()? {
            let mut batch = Batch::default();
            for record in records {
                batch.put(record.key, record.value);
            }
            unpacked.db.write(batch, Durability::Table)?;
        }
        let memory = database::load(&*unpacked.db)?;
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
        Ok((unpacked, memory.state, applied))
    }

    /// The state after a `cluster init` without `--fresh`.
    fn empty_state(&self, target: RestoreTarget) -> Result<Snapshot, RestoreError> {
        let RestoreTarget { cluster_id, incarnation, membership, version } = target;
        let (mut state, revision) = (State::new(), Revision { index: 1, position: 0 });
        let first = Command::Initialize { cluster_id, incarnation, version, recovering: true };
        drop(state.apply(&first, At { revision, ..At::default() }));
        self.snapshot_of(
            self.new_database()?,
            &state,
            LogId::new_term_index(1, revision.index),
            membership,
        )
    }

    /// `unpacked` must have all records of the state, apart from the cluster's.
    fn snapshot_of(
        &self,
        unpacked: Unpacked,
        state: &State,
        at: LogId,
        members: Membership,
    ) -> Result<Snapshot, RestoreError> {
        let checkpoint = storage::Checkpoint {
            last_applied: Some(codec::log_id(&at)),
            membership: Some(codec::stored_membership(&StoredMembership::new(Some(at), members))),
            digest: state.digest().to_be_bytes().to_vec(),
        };
        let mut batch = Batch::default();
        batch.put(keys::META_FORMAT, keys::FORMAT.to_be_bytes());
        batch.put(
            keys::record(&Key::Cluster),
            record::encode(&Record::Cluster(state.cluster().clone())),
        );
        batch.put(keys::STATE_CHECKPOINT, checkpoint.encode_to_vec());
        unpacked.db.write(batch, Durability::Table)?;
        let folder = self.shared.folders.scratch("snapshots")?;
        unpacked.db.checkpoint(folder.path())?;
        drop(unpacked);
        let snapshot = Snapshot::of_folder(folder, &self.shared.options)?;
        Ok(snapshot.checked(&self.shared.options)?)
    }
}

fn replace_records(db: &dyn Database, state: &State) -> Result<(), DatabaseError> {
    let mut batch = Batch::default();
    batch.delete_range(keys::RECORDS, keys::RECORDS_END);
    for (key, record) in state.records() {
        batch.put(keys::record(&key), record::encode(&record));
        if batch.0.len() >= BATCH {
            db.write(std::mem::take(&mut batch), Durability::Table)?;
        }
    }
    db.write(batch, Durability::Table)
}
