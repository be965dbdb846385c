//! Creates a new cluster from the only replica that still has its disk, after the majority is lost.
//!
//! The state of the survivor is written to a file like a backup, its old data is set aside, and the file is then restored
//! as in [`crate::restore`]. After an interruption the disk cannot return to its cluster: the state
//! may by then contain entries that were never committed.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fmt;

use openraft::EntryPayload;
use openraft_rt_tokio::TokioRuntime;

use crate::codec::raft::Membership;
use crate::raft::membership::identity::Identity;
use crate::raft::membership::lost_cluster::{entries, replay};
use crate::raft::membership::startup_check;
use crate::raft::transport::peers::Peers;
use crate::restore::{
    NewCluster, NewClusterError, create_cluster_from, open_disk, storage_options,
};
use crate::runtime::Runtime;
use crate::settings::{PeerAddress, Settings};
use crate::storage::sources::Sources;
use crate::storage::{self, Disk, LogDamage, LogStore, OpenError, StateMachine};
use crate::tls;

/// What a survivor has, for the operator who decides whether it is the right one to recover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Survivor {
    /// Its log is sound.
    Log {
        /// Term of the last entry.
        term: u64,
        /// Index of the last entry.
        index: u64,
    },
    /// Its log is damaged, so only the state can be recovered.
    State {
        /// Log index up to which the state reaches, if known.
        index: Option<u64>,
    },
    /// Its state was already saved by a recovery that was interrupted.
    Saved,
}

impl fmt::Display for Survivor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Survivor::Log { term, index } => {
                write!(f, "the log of this replica ends at index {index} (term {term})")
            }
            Survivor::State { index: Some(index) } => write!(
                f,
                "the log of this replica is damaged, and its state reaches log index {index}; later changes are lost"
            ),
            Survivor::State { index: None } => {
                f.write_str("the log of this replica is damaged, and the latest changes are lost")
            }
            Survivor::Saved => f.write_str("finishing a recovery that was interrupted"),
        }
    }
}

/// Turns the replica on this disk into a new cluster, with everything in its log. What only the lost disks had is gone. If
/// the log is damaged, the state alone is used, which is about a second older. The old data stays in `aside-*` of the data
/// folder.
///
/// `confirm` is asked after all checks, and before anything is changed.
pub async fn recover(
    settings: &Settings,
    confirm: impl FnOnce(Survivor) -> bool,
) -> Result<NewCluster, NewClusterError> {
    let confirm = |survivor| match confirm(survivor) {
        true => Ok(()),
        false => Err(NewClusterError::NotConfirmed(settings.name.clone())),
    };
    let disk = open_disk(settings)?;
    let sources = Sources::of(&disk);
    let kept = sources.kept_file();
    let save = |state| {
        sources
            .keep(state)
            .map_err(|source| NewClusterError::File { path: kept.to_owned(), source })
    };
    if disk.identity().cluster_id.is_empty() {
        if sources.kept().is_none() {
            return Err(NewClusterError::Empty { folder: settings.data_dir.clone() });
        }
        // The file is complete, or it would not have its final name.
        confirm(Survivor::Saved)?;
        return create_cluster_from(settings, &disk, kept).await;
    }
    let now = TokioRuntime::wall_ms();
    match storage::open::<TokioRuntime>(&disk, storage_options(settings)) {
        Ok((log, machine)) => {
            let members = latest_membership(&log, &machine).await?;
            check_others(settings, &disk, &members, true).await?;
            let last = log.position().1.max(machine.applied());
            let (term, index) = last.map_or((0, 0), |last| (last.leader_id.term, last.index));
            confirm(Survivor::Log { term, index })?;
            disk.begin_recovery()?;
            replay(&log, &machine).await.map_err(NewClusterError::Log)?;
            save(machine.export(now).await.map_err(NewClusterError::Failed)?)?;
        }
        Err(damage @ (OpenError::Log { .. } | OpenError::Mismatch { .. }))
            if !is_of_another_replica(&damage) =>
        {
            let (members, state) =
                storage::open_without_log(&disk, &storage_options(settings), now)?;
            check_others(settings, &disk, members.membership(), false).await?;
            tracing::warn!(
                error = damage.source().map(tracing::field::display),
                "the log is damaged; using the state without it"
            );
            confirm(Survivor::State { index: damage.state_index() })?;
            disk.begin_recovery()?;
            save(state)?;
        }
        Err(error) => return Err(error.into()),
    }
    // The log stays open for as long as its `Disk` exists.
    drop(disk);
    let mut disk = open_disk(settings)?;
    disk.set_aside(TokioRuntime::draw_id())?;
    create_cluster_from(settings, &disk, kept).await
}

/// Whether the log belongs to another replica. Then the state may be too.
fn is_of_another_replica(damage: &OpenError) -> bool {
    matches!(damage, OpenError::Log { source, .. } if matches!(**source, LogDamage::OtherReplica { .. }))
}

/// Refuses if the cluster can go on without a recovery, or if another replica is a better choice. `is_sound` says whether
/// the log of this replica is: if not, any running voter may have more.
async fn check_others(
    settings: &Settings,
    disk: &Disk,
    membership: &Membership,
    is_sound: bool,
) -> Result<(), NewClusterError> {
    let on_disk = disk.identity();
    let identity = Identity::new(on_disk.id, on_disk.name, settings.address(), on_disk.cluster_id);
    let tls = tls::open(settings)?;
    let peers = Peers::new(tls.as_ref().map(quorate_tls::Server::client));
    peers.remember_on(disk);
    // Addresses in the settings override those in the membership.
    let recorded = membership.nodes().map(|(_, member)| (&member.name, &member.address));
    let configured = settings.peers.iter().map(|peer| (&peer.name, &peer.address));
    let all: BTreeMap<&String, &String> = recorded.chain(configured).collect();
    let all: Vec<PeerAddress> = all
        .into_iter()
        .map(|(name, address)| PeerAddress { name: name.clone(), address: address.clone() })
        .collect();
    let answers = startup_check::ask_peers::<TokioRuntime>(&identity, &all, &peers).await;
    let mut others: BTreeSet<u64> = membership.voter_ids().collect();
    let voters = others.len();
    if voters == 0 {
        // This replica was still waiting to join, and has no data of the cluster.
        return Err(NewClusterError::Empty { folder: settings.data_dir.clone() });
    }
    others.remove(&identity.id);
    let running = answers.with_data(&others);
    let present = usize::from(is_sound) + running;
    if present * 2 > voters {
        return Err(NewClusterError::MajorityIsThere { present, voters });
    }
    if !is_sound && running > 0 {
        return Err(NewClusterError::AnotherRuns);
    }
    Ok(())
}

/// The latest membership on this disk, committed or not. Applies nothing, because the replica may still go on as a member
/// of its old cluster.
async fn latest_membership(
    log: &LogStore,
    machine: &StateMachine,
) -> Result<Membership, NewClusterError> {
    let mut membership = machine.membership().membership().clone();
    let mut next = machine.applied().map_or(0, |applied| applied.index + 1);
    while let Some(entries) = entries(log, next).await.map_err(NewClusterError::Log)? {
        for entry in entries {
            next = entry.log_id.index + 1;
            if let EntryPayload::Membership(newer) = entry.payload {
                membership = newer;
            }
        }
    }
    Ok(membership)
}
