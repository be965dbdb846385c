//! How a replica starts: it opens its disk, asks the other replicas about it, and then starts Raft.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use quorate_bugs::planted;

use super::Raft;
use super::batcher::{Batcher, Limits};
use super::departure::Departure;
use super::membership::identity::Identity;
use super::membership::join::Joining;
use super::membership::members::Changes;
use super::membership::startup_check::{self, PeerAnswers};
use super::membership::trust::{DiskTrust, Known, OwnLog, Trust, Voters};
use super::membership::{lost_cluster, sole_voter};
use super::replica::Replica;
use super::transport::network::Network;
use super::transport::peer_progress::PeerProgress;
use super::transport::peers::Peers;
use super::upkeep::disk_space::DiskSpace;
use super::upkeep::pulse::Pulse;
use crate::runtime::Runtime;
use crate::settings::Settings;
use crate::storage::sources::Sources;
use crate::storage::volume::Volume;
use crate::storage::{self, Disk, DiskError, LogStore, OpenError, StateMachine};
use crate::types::Durable;

/// Why a replica does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The disk belongs to another replica, is in use, or is damaged.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// It has kept the state of its lost cluster. The program starts again by itself.
    #[error(
        "this replica has kept the state of its lost cluster, and starts again as an empty one"
    )]
    Again,
    /// It cannot keep that state.
    #[error(
        "cannot keep the state of the lost cluster; check the disk and its free space, and start the replica again"
    )]
    KeepState(#[source] io::Error),
    /// The log or the state is damaged.
    #[error(transparent)]
    Storage(#[from] OpenError),
    /// openraft does not accept the timeouts.
    #[error("openraft does not accept the timeouts; correct --heartbeat-ms and --election-min-ms")]
    Config(#[from] openraft::ConfigError),
    /// openraft did not start.
    #[error("raft did not start")]
    Raft(#[source] Box<dyn std::error::Error + Send + Sync>),
}

impl<RT: Runtime> Replica<RT> {
    /// Starts a replica from its data folder on that volume. `address` is where others reach it, `peers` are its
    /// connections to them.
    pub async fn start(
        settings: &Settings,
        volume: Arc<dyn Volume>,
        address: String,
        peers: Peers,
    ) -> Result<Replica<RT>, StartError> {
        let peers = peers.with_configured(&settings.peers);
        let mut disk =
            Disk::open(volume, &settings.data_dir, &settings.name, fresh_id::<RT>(settings))?;
        peers.remember_on(&disk);
        let mut identity = identity_on(&disk, &address);
        // Before the log is opened, because the data may have to be set aside.
        let mut answers = startup_check::ask_peers::<RT>(&identity, &settings.peers, &peers).await;
        if answers.is_removed() {
            tracing::warn!(
                id = identity.id,
                "this replica was removed from the cluster: setting its data aside, and joining as a new one"
            );
            disk.set_aside(fresh_id::<RT>(settings))?;
            identity = identity_on(&disk, &address);
            answers = PeerAnswers::default();
        }
        let (log, machine) = storage::open::<RT>(&disk, storage_options(settings))?;
        let is_behind = lost_cluster::is_left_behind(&answers, &settings.peers, &disk, &machine);
        if disk.identity().recovering || !log.is_empty() && is_behind {
            return Err(leave_lost_cluster::<RT>(&disk, &log, &machine).await);
        }
        check(&answers, &identity, &log, settings)?;
        let peer_progress = PeerProgress::default();
        let disk = Arc::new(disk);
        let lease = settings.election_max();
        let network = Network::<RT>::new(&identity, &peers, &peer_progress, &disk, &log, lease);
        let members = sole_voter::stored_members::<RT>(&log, &machine).await;
        let members = members.map_err(|error| StartError::Raft(Box::new(error)))?;
        let (own, voters) = (log.position(), Voters::new(&identity, &settings.peers, &members));
        let sole_voter = sole_voter::detect(&members, &identity, &settings.peers, own.1);
        let known = match identity.cluster_id().is_empty() {
            true => Some(Known::default()),
            false => Known::from(&answers, &voters, OwnLog::of(&log, &disk), false),
        };
        planted!(ReusesNodeId => let known = Some(Known::default()));
        let level = known.map_or(Trust::Unknown, |known| known.trust(own.1));
        planted!(VotesFromOldDisk => let level = known.map_or(Trust::Full, |_| level));
        let enable_elect = sole_voter.is_none() && level == Trust::Full;
        let config = openraft::Config { enable_elect, ..settings.raft_config() };
        let config = Arc::new(config.validate()?);
        let raft = Raft::new(identity.id, config, network, log.clone(), machine.clone());
        let raft = raft.await.map_err(|fatal| StartError::Raft(Box::new(fatal)))?;
        let trusted = known.unwrap_or_default().take_vote(&raft, own).await;
        let trust = DiskTrust::new(if trusted { level } else { Trust::Unknown });
        let joining = Joining::at_start(!trust.may_follow() || sole_voter.is_some());
        let batcher = Batcher::spawn(raft.clone(), machine.clone(), limits(settings));
        Ok(Replica {
            sources: Sources::of(&disk),
            identity,
            disk,
            log,
            machine,
            raft,
            peers,
            configured: settings.peers.clone(),
            peer_progress,
            trust,
            joining,
            sole_voter,
            disk_space: DiskSpace::new(settings.min_free_mib << 20),
            changes: Changes::default(),
            departure: Departure::default(),
            elections: Arc::default(),
            supports: settings.supports(),
            members_at_start: Arc::new(members),
            pulse: Pulse::new(settings, enable_elect),
            batcher,
            election_max: settings.election_max(),
        })
    }
}

/// Keeps the state, and lets the next start set the data aside: this one has opened it.
async fn leave_lost_cluster<RT: Runtime>(
    disk: &Disk,
    log: &LogStore,
    machine: &StateMachine,
) -> StartError {
    let left = async {
        disk.begin_recovery()?;
        lost_cluster::keep_state::<RT>(disk, log, machine).await.map_err(StartError::KeepState)?;
        Ok(disk.set_aside_at_next_start()?)
    };
    left.await.err().unwrap_or(StartError::Again)
}

fn identity_on(disk: &Disk, address: &str) -> Arc<Identity> {
    let on_disk = disk.identity();
    let (name, cluster_id) = (on_disk.name, on_disk.cluster_id);
    Arc::new(
        Identity::new(on_disk.id, name, address.to_owned(), cluster_id)
            .with_shut_out(on_disk.shut_out),
    )
}

fn limits(settings: &Settings) -> Limits {
    // The parser limits `queue` to a million.
    let queue = usize::try_from(settings.queue).unwrap_or(usize::MAX);
    Limits { queue, ..Limits::default() }
}

fn storage_options(settings: &Settings) -> storage::Options {
    storage::Options {
        checkpoint_interval: Duration::from_millis(settings.checkpoint_interval_ms),
        history_limit: settings.history_limit,
        history_days: settings.history_days,
        supports: settings.supports(),
        ..storage::Options::default()
    }
}

/// The Raft id for an empty disk. It is random, so that a replica that lost its disk never votes under its old id.
fn fresh_id<RT: Runtime>(_settings: &Settings) -> u64 {
    planted!(ReusesNodeId => return super::planted::id_of(&_settings.name));
    RT::draw_id()
}

/// Refuses a disk that the other replicas know to be wrong.
fn check(
    answers: &PeerAnswers,
    identity: &Identity,
    log: &LogStore,
    settings: &Settings,
) -> Result<(), DiskError> {
    if log.is_empty() {
        return Ok(());
    }
    let folder = || settings.data_dir.clone();
    if let Some(given) = answers.other_cluster() {
        return Err(DiskError::OtherCluster {
            folder: folder(),
            found: identity.cluster_id(),
            given,
        });
    }
    let (vote, last) = log.position();
    if let Some(seen) = answers.newer_than(identity.id, (vote, last)) {
        let held = Durable::of(vote, last);
        return Err(DiskError::Older { folder: folder(), seen, held });
    }
    Ok(())
}
