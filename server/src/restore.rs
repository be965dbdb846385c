//! Creates a new cluster from a backup.
//!
//! One replica becomes a cluster of its own, with a new id and incarnation, and starts in recovery
//! (docs/develop/semantics.md#recovery): it assigns no new addresses until every node has reported.
//! The other replicas join it with empty disks. [`recover`] uses the same steps for the data of a
//! surviving replica.
//!
//! [`recover`]: crate::recover

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use openraft::storage::RaftLogStorage;
use openraft_rt_tokio::TokioRuntime;
use quorate_proto::backup::{BackupError, Reader};

use crate::codec::raft::Membership;
use crate::incarnation;
use crate::raft::membership::bootstrap::random_id;
use crate::runtime::Runtime;
use crate::settings::Settings;
use crate::storage::disk::InitOptions;
use crate::storage::state::{LoadError, RestoreError, RestoreTarget};
use crate::storage::volume::real::LocalDisk;
use crate::storage::{self, Disk, DiskError, LogStore, OpenError, StopReason};
use crate::tls::TlsError;
use crate::types::{LogId, Member, TypeConfig, Vote};

/// Why no new cluster was created. Nothing was changed, unless the message says otherwise.
#[derive(Debug, thiserror::Error)]
pub enum NewClusterError {
    /// The data folder cannot be used.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The data in it is damaged.
    #[error(transparent)]
    Storage(#[from] OpenError),
    /// There is no certificate for asking the other replicas.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The operator did not confirm the recovery.
    #[error("not confirmed; nothing was changed. Type {0} when asked, or give --confirm {0}")]
    NotConfirmed(String),
    /// The data folder is in use.
    #[error(
        "{} has data of cluster {cluster}, but a backup can only be restored into an empty folder. Give another \
         --data-dir, or move this folder away",
        folder.display()
    )]
    NotEmpty {
        /// The data folder.
        folder: PathBuf,
        /// Id of the cluster.
        cluster: String,
    },
    /// There is nothing to recover.
    #[error(
        "{} has no data of a cluster, so there is nothing to recover here. Start the replicas, and run `quoratectl recover`",
        folder.display()
    )]
    Empty {
        /// The data folder.
        folder: PathBuf,
    },
    /// A majority of the voters still has its data.
    #[error(
        "{present} of {voters} voters of this cluster have their data, which is a majority, so no recovery is needed. \
         Start them and make sure that they reach each other"
    )]
    MajorityIsThere {
        /// The voters that responded, and this one.
        present: usize,
        /// All voters.
        voters: usize,
    },
    /// The log of this replica is damaged, and another voter has a sound one.
    #[error(
        "the log in this folder is damaged, but another voter of this cluster runs. Start every voter whose disk survives: \
         once a majority runs, nothing is lost. Only if the others are lost for good, stop the one that runs, and recover \
         the replica with the highest log index. `quoratectl cluster status` shows the index of a running replica; a \
         damaged one prints its index when you start it"
    )]
    AnotherRuns,
    /// A file cannot be read or written.
    #[error("cannot use {}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The error.
        #[source]
        source: io::Error,
    },
    /// The file is not a backup.
    #[error("{} is not a usable backup", path.display())]
    Backup {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        #[source]
        source: BackupError,
    },
    /// The backup could not be installed. The data folder counts as empty.
    #[error("{} was not restored", path.display())]
    Restore {
        /// The file.
        path: PathBuf,
        /// The error.
        #[source]
        source: RestoreError,
    },
    /// The state cannot be read.
    #[error("cannot read the state")]
    Load(#[from] LoadError),
    /// The log cannot be read or written.
    #[error("cannot read or write the log")]
    Log(#[source] io::Error),
    /// The storage has stopped.
    #[error("the storage has stopped")]
    Failed(#[source] Arc<StopReason>),
}

/// A new cluster of one replica.
#[derive(Clone, Debug)]
pub struct NewCluster {
    /// Its id.
    pub cluster_id: String,
    /// Address of its replica.
    pub address: String,
    /// Number of attachments in its state.
    pub allocations: usize,
}

/// Restores a backup into an empty data folder.
pub async fn restore(settings: &Settings, from: &Path) -> Result<NewCluster, NewClusterError> {
    let disk = open_disk(settings)?;
    if !disk.identity().cluster_id.is_empty() {
        let (folder, cluster) = (settings.data_dir.clone(), disk.identity().cluster_id);
        return Err(NewClusterError::NotEmpty { folder, cluster });
    }
    create_cluster_from(settings, &disk, from).await
}

pub(crate) fn open_disk(settings: &Settings) -> Result<Disk, NewClusterError> {
    let volume = Arc::new(LocalDisk);
    Ok(Disk::open(volume, &settings.data_dir, &settings.name, TokioRuntime::draw_id())?)
}

pub(crate) fn storage_options(settings: &Settings) -> storage::Options {
    let (history_limit, supports) = (settings.history_limit, settings.supports());
    let history_days = settings.history_days;
    storage::Options { history_limit, history_days, supports, ..storage::Options::default() }
}

pub(crate) async fn create_cluster_from(
    settings: &Settings,
    disk: &Disk,
    from: &Path,
) -> Result<NewCluster, NewClusterError> {
    let path = || from.to_owned();
    let file = File::open(from).map_err(|source| NewClusterError::File { path: path(), source })?;
    let backup = Reader::open(BufReader::new(file))
        .map_err(|source| NewClusterError::Backup { path: path(), source })?;
    let created = create_cluster::<TokioRuntime>(settings, disk, backup).await;
    created.map_err(|error| match error {
        NewClusterError::Restore { source, .. } => {
            NewClusterError::Restore { path: path(), source }
        }
        other => other,
    })
}

/// Creates a cluster with the state of a backup on an empty disk. Its replica is the only member.
pub async fn create_cluster<RT: Runtime>(
    settings: &Settings,
    disk: &Disk,
    backup: Reader<impl Read>,
) -> Result<NewCluster, NewClusterError> {
    disk.begin_founding()?;
    let (mut log, machine) = storage::open::<RT>(disk, storage_options(settings))?;
    let (cluster_id, id) = (random_id::<RT>(), disk.identity().id);
    let member = Member { name: settings.name.clone(), address: settings.address() };
    let membership = Membership::new(vec![[id].into()], BTreeMap::from([(id, member)]))
        .map_err(|error| NewClusterError::Log(io::Error::other(error)))?;
    let target = RestoreTarget {
        cluster_id: cluster_id.clone(),
        incarnation: incarnation::after::<RT>(&[&backup.head().incarnation]),
        membership,
        version: backup.head().version,
    };
    let failed = |source| NewClusterError::Restore { path: PathBuf::new(), source };
    let snapshot = machine.first_state(vec![backup], target).map_err(failed)?;
    let at = snapshot.meta().last_log_id.ok_or_else(|| failed(RestoreError::NotInitialized))?;
    machine.install(snapshot).await.map_err(failed)?;
    start_log_after::<RT>(&mut log, at, id).await.map_err(NewClusterError::Log)?;
    disk.adopt(&cluster_id, InitOptions::default())?;
    let allocations = machine.read(quorate_state::State::allocation_count);
    Ok(NewCluster { cluster_id, address: settings.address(), allocations })
}

/// Makes an empty log look as after a snapshot from a leader: it begins behind the state, in a term with a vote.
async fn start_log_after<RT: Runtime>(log: &mut LogStore, at: LogId, id: u64) -> io::Result<()> {
    let vote = Vote::new(at.leader_id.term, id);
    RaftLogStorage::<TypeConfig<RT>>::save_vote(log, &vote).await?;
    RaftLogStorage::<TypeConfig<RT>>::purge(log, at).await?;
    log.barrier().await.map_err(io::Error::other)
}
