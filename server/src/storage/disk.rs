//! The data folder of a replica: which replica and cluster it belongs to, and the lock for its process.
//!
//! The Raft id is stored here and nowhere else (docs/develop/replication.md#identity). So a replica
//! that lost its disk gets a new id, and can never vote under its old one. The file is synced
//! before the id is used.

use std::any::Any;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use prost::Message;
use quorate_proto::storage::v1::Identity;

use super::durable::{self, FileError, Format};
use super::log::LogStore;
use super::volume::Volume;
use crate::types::Durable;

const FORMAT: Format = Format { magic: *b"QUORDISK", version: 1 };

/// The data folder of a replica, locked for this process.
pub struct Disk {
    volume: Arc<dyn Volume>,
    folder: PathBuf,
    identity: Mutex<Identity>,
    /// The log on it, once it is open.
    log: OnceLock<LogStore>,
    _lock: Box<dyn Any + Send + Sync>,
}

impl fmt::Debug for Disk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Disk").field("folder", &self.folder).finish_non_exhaustive()
    }
}

/// How a cluster is initialized. The default is for a replica that joins an existing cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InitOptions {
    /// The operator has confirmed that no node holds an address.
    pub fresh: bool,
    /// The cluster version that all members support; 0 for a replica that joins.
    pub version: u32,
    /// The cluster begins with a snapshot, and not with an empty log.
    pub formed: bool,
    /// Ids of the lost clusters whose place it takes.
    pub replaced: Vec<String>,
}

/// Why a data folder cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DiskError {
    /// Another process uses it.
    #[error(
        "{} is in use by another process, and replicas cannot share a data folder. Stop the other one, or give this one a \
         folder of its own",
        folder.display()
    )]
    InUse {
        /// The data folder.
        folder: PathBuf,
    },
    /// It belongs to another replica.
    #[error(
        "{} belongs to replica {found}, but this one is {expected}. Give it the volume of {expected}, or an empty folder, \
         with which it will rejoin the cluster",
        folder.display()
    )]
    OtherReplica {
        /// The data folder.
        folder: PathBuf,
        /// Name of this replica.
        expected: String,
        /// Name on the disk.
        found: String,
    },
    /// It belongs to another cluster.
    #[error(
        "{} has data of cluster {found}, but the other replicas belong to cluster {given}. If this replica is meant to join \
         {given}, wipe the folder",
        folder.display()
    )]
    OtherCluster {
        /// The data folder.
        folder: PathBuf,
        /// Cluster id on the disk.
        found: String,
        /// Cluster id of the other replicas.
        given: String,
    },
    /// This replica has acknowledged more than the disk has.
    #[error(
        "{} has {held}, but this replica had acknowledged {seen}: it is an older copy of the volume, and must not be used. \
         If a majority of the other voters runs, wipe the data folder and start the replica again; it will rejoin. If not, \
         wipe nothing, and see `quorate-server recover --help`",
        folder.display()
    )]
    Older {
        /// The data folder.
        folder: PathBuf,
        /// What it had acknowledged.
        seen: Durable,
        /// What the disk has.
        held: Durable,
    },
    /// An earlier comparison showed that the state on it is wrong.
    #[error(
        "the state in {} differed from that of the majority, so it must not be used. Wipe the data folder and start the \
         replica again; it will rejoin",
        folder.display()
    )]
    Diverged {
        /// The data folder.
        folder: PathBuf,
    },
    /// Its log is not open yet: a bug.
    #[error("tried to join a cluster before opening the log in {} (a bug; please report it)", folder.display())]
    NotOpen {
        /// The data folder.
        folder: PathBuf,
    },
    /// The identity file is damaged.
    #[error(
        "{} is damaged, so it is unknown which replica this data belongs to. Wipe the data folder {} and start the replica \
         again; it will rejoin",
        path.display(), folder.display()
    )]
    Damaged {
        /// The data folder.
        folder: PathBuf,
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        #[source]
        source: FileError,
    },
    /// There is data without an identity file.
    #[error(
        "{} has a log but no identity file, so it is unknown which replica this data belongs to. Restore the file, or wipe \
         the data folder and start the replica again; it will rejoin",
        folder.display()
    )]
    Nameless {
        /// The data folder.
        folder: PathBuf,
    },
    /// A file operation failed.
    #[error("cannot {doing} {}; check the volume, its free space and its permissions", path.display())]
    Io {
        /// The operation.
        doing: &'static str,
        /// The file or folder.
        path: PathBuf,
        /// The error.
        #[source]
        source: io::Error,
    },
}

impl Disk {
    /// Locks the folder for this process, and checks that it belongs to the replica `name`. An empty folder is given to
    /// that replica, with the Raft id `fresh_id`.
    pub fn open(
        volume: Arc<dyn Volume>,
        folder: &Path,
        name: &str,
        fresh_id: u64,
    ) -> Result<Disk, DiskError> {
        volume.make(folder).map_err(|e| DiskError::io("create", folder, e))?;
        let lock = volume.lock(folder).map_err(|e| DiskError::io("lock", folder, e))?;
        let lock = lock.ok_or_else(|| DiskError::InUse { folder: folder.to_owned() })?;
        check_free_space(&*volume, folder)?;
        let path = folder.join("identity");
        let damaged = |source| match source {
            FileError::Io(source) => DiskError::io("read", &path, source),
            source => DiskError::Damaged { folder: folder.to_owned(), path: path.clone(), source },
        };
        let identity = match durable::read(&*volume, &path, FORMAT).map_err(damaged)? {
            Some(content) => {
                let found =
                    Identity::decode(&content[..]).map_err(|e| damaged(FileError::Content(e)))?;
                // Finish what a crash interrupted: setting the data aside, or creating a cluster from a backup.
                if found.set_aside && found.name == name {
                    move_aside(&*volume, folder, fresh_id, name)?
                } else if found.founding && found.name == name {
                    clear(&*volume, folder, found)?
                } else {
                    found
                }
            }
            None if volume.exists(&folder.join("log")) => {
                return Err(DiskError::Nameless { folder: folder.to_owned() });
            }
            None => {
                let fresh = fresh(fresh_id, name);
                write(&*volume, &path, &fresh)?;
                fresh
            }
        };
        if identity.name != name {
            return Err(DiskError::OtherReplica {
                folder: folder.to_owned(),
                expected: name.to_owned(),
                found: identity.name,
            });
        }
        if identity.diverged {
            return Err(DiskError::Diverged { folder: folder.to_owned() });
        }
        Ok(Disk {
            volume,
            folder: folder.to_owned(),
            identity: Mutex::new(identity),
            log: OnceLock::new(),
            _lock: lock,
        })
    }

    /// The content of the identity file.
    pub fn identity(&self) -> Identity {
        self.identity.lock().clone()
    }

    /// Whether the replica learned of its cluster from its peers, and was not there when the cluster was initialized.
    pub fn is_learnt(&self) -> bool {
        self.identity.lock().version == 0
    }

    /// Durably assigns the disk to that cluster. Fails if the log has data of another one.
    ///
    /// The log must be open before, because a disk that belongs to a cluster and has no log counts as damaged.
    pub fn adopt(&self, cluster_id: &str, options: InitOptions) -> Result<(), DiskError> {
        let mut identity = self.identity.lock();
        let known = identity.cluster_id == cluster_id;
        let Some(log) = self.log.get() else {
            return Err(DiskError::NotOpen { folder: self.folder.clone() });
        };
        if known && !log.is_empty() {
            return Ok(());
        }
        if !identity.cluster_id.is_empty() && !log.is_empty() {
            return Err(DiskError::OtherCluster {
                folder: self.folder.clone(),
                found: identity.cluster_id.clone(),
                given: cluster_id.to_owned(),
            });
        }
        let InitOptions { fresh, version, formed, replaced } = options;
        // If `cluster init` is repeated, the cluster counts as fresh only if every attempt said so.
        let fresh = fresh && (!known || identity.fresh);
        let (cluster_id, founding) = (cluster_id.to_owned(), false);
        let adopted =
            Identity { cluster_id, fresh, version, founding, formed, replaced, ..identity.clone() };
        write(&*self.volume, &self.folder.join("identity"), &adopted)?;
        *identity = adopted;
        Ok(())
    }

    /// Moves the data to `aside-*`, and turns the disk into that of an empty replica with the id `fresh_id`. Data that was
    /// set aside earlier is deleted.
    pub fn set_aside(&mut self, fresh_id: u64) -> Result<(), DiskError> {
        let mut identity = self.identity.lock();
        let marked = Identity { set_aside: true, ..identity.clone() };
        write(&*self.volume, &self.folder.join("identity"), &marked)?;
        *identity = move_aside(&*self.volume, &self.folder, fresh_id, &marked.name)?;
        Ok(())
    }

    /// Durably records that a cluster is being created from a backup. If that is interrupted before [`Disk::adopt`], the
    /// disk is empty when it is opened again.
    pub fn begin_founding(&self) -> Result<(), DiskError> {
        self.mark(|identity| identity.founding = true)
    }

    /// Durably records that this disk never returns to its cluster. Uncommitted entries may be applied from now on.
    pub fn begin_recovery(&self) -> Result<(), DiskError> {
        self.mark(|identity| identity.recovering = true)
    }

    /// Durably records that the next start has to set the data aside.
    pub(crate) fn set_aside_at_next_start(&self) -> Result<(), DiskError> {
        self.mark(|identity| identity.set_aside = true)
    }

    /// Durably records that the state on this disk is wrong and must not be used again.
    pub fn condemn(&self) -> Result<(), DiskError> {
        self.mark(|identity| identity.diverged = true)
    }

    /// Durably records whether the state on this disk is disputed: it may be wrong, and no majority has decided yet.
    pub fn dispute(&self, disputed: bool) -> Result<(), DiskError> {
        self.mark(|identity| identity.disputed = disputed)
    }

    /// Durably records the replicas with which this one exchanges no messages.
    pub(crate) fn shut_out(&self, ids: &[u64]) -> Result<(), DiskError> {
        self.mark(|identity| identity.shut_out = ids.to_vec())
    }

    /// See [`Disk::dispute`].
    pub fn is_disputed(&self) -> bool {
        self.identity.lock().disputed
    }

    fn mark(&self, mark: impl FnOnce(&mut Identity)) -> Result<(), DiskError> {
        let mut identity = self.identity.lock();
        let mut marked = identity.clone();
        mark(&mut marked);
        write(&*self.volume, &self.folder.join("identity"), &marked)?;
        *identity = marked;
        Ok(())
    }

    /// The volume of the folder.
    pub(crate) fn volume(&self) -> &Arc<dyn Volume> {
        &self.volume
    }

    /// Free bytes on the volume.
    pub fn free(&self) -> io::Result<u64> {
        self.volume.free(&self.folder)
    }

    /// The data folder.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Folder of the log database.
    pub fn log_dir(&self) -> PathBuf {
        self.folder.join("log")
    }

    /// Folder of the state databases.
    pub fn state_dir(&self) -> PathBuf {
        self.folder.join("state")
    }

    /// Stores a handle of the open log.
    pub(super) fn attach(&self, log: &LogStore) {
        // A second log cannot be opened: RocksDB has a lock of its own.
        self.log.get_or_init(|| log.clone());
    }

    /// Path of the ack file.
    pub(super) fn ack_file(&self) -> PathBuf {
        self.folder.join("acknowledged")
    }
}

impl DiskError {
    fn io(doing: &'static str, path: &Path, source: io::Error) -> DiskError {
        DiskError::Io { doing, path: path.to_owned(), source }
    }
}

/// Free bytes that RocksDB needs to open its databases. It aborts if the disk fills up while it does, so check before.
const LEAST_FREE: u64 = 256 << 10;

fn check_free_space(volume: &dyn Volume, folder: &Path) -> Result<(), DiskError> {
    let free = volume.free(folder).map_err(|e| DiskError::io("check free space of", folder, e))?;
    if free < LEAST_FREE {
        let full =
            io::Error::new(io::ErrorKind::StorageFull, format!("only {free} bytes are free"));
        return Err(DiskError::io("write to", folder, full));
    }
    Ok(())
}

/// Files and folders that belong to one Raft id.
const DATA: [&str; 3] = ["state", "log", "acknowledged"];

/// Moves the data aside. Safe to repeat after a crash: what was moved already is skipped.
fn move_aside(
    volume: &dyn Volume,
    folder: &Path,
    fresh_id: u64,
    name: &str,
) -> Result<Identity, DiskError> {
    for part in DATA {
        let (from, to) = (folder.join(part), folder.join(format!("aside-{part}")));
        if !volume.exists(&from) {
            continue;
        }
        if part != "acknowledged" {
            volume.remove(&to).map_err(|e| DiskError::io("remove", &to, e))?;
        }
        volume.rename(&from, &to).map_err(|e| DiskError::io("set aside", &from, e))?;
    }
    volume.sync_folder(folder).map_err(|e| DiskError::io("sync", folder, e))?;
    let fresh = fresh(fresh_id, name);
    write(volume, &folder.join("identity"), &fresh)?;
    Ok(fresh)
}

/// Removes the remains of a cluster that was not completely created.
fn clear(volume: &dyn Volume, folder: &Path, found: Identity) -> Result<Identity, DiskError> {
    for part in DATA {
        let path = folder.join(part);
        volume.remove(&path).map_err(|e| DiskError::io("remove", &path, e))?;
    }
    volume.sync_folder(folder).map_err(|e| DiskError::io("sync", folder, e))?;
    let cleared = Identity { founding: false, ..found };
    write(volume, &folder.join("identity"), &cleared)?;
    Ok(cleared)
}

fn fresh(id: u64, name: &str) -> Identity {
    let format = FORMAT.version;
    Identity { format, id, name: name.to_owned(), ..Identity::default() }
}

fn write(volume: &dyn Volume, path: &Path, identity: &Identity) -> Result<(), DiskError> {
    durable::write(volume, path, FORMAT, &identity.encode_to_vec())
        .map_err(|e| DiskError::io("write", path, e))
}

#[cfg(test)]
#[path = "disk_tests.rs"]
mod tests;
