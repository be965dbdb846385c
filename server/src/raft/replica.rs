//! A running replica, and what its callers can ask of it.

use std::sync::Arc;
use std::time::Duration;

use openraft::Instant as _;
use openraft::ReadPolicy;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{LinearizableReadError, RaftError};
use openraft_rt_tokio::TokioRuntime;
use quorate_proto::storage::v1::Command;
use quorate_state::types::ClusterTime;

use super::Raft;
use super::batcher::{Batcher, Committed, ProposeError};
use super::departure::Departure;
use super::membership::identity::Identity;
use super::membership::join::Joining;
use super::membership::members::Changes;
use super::membership::old_data::NotRaised;
use super::membership::sole_voter::SoleVoter;
use super::membership::trust::DiskTrust;
use super::transport::peer_progress::PeerProgress;
use super::transport::peers::Peers;
use super::upkeep::disk_space::DiskSpace;
use super::upkeep::divergence::DISPUTED;
use super::upkeep::leadership::Elections;
use super::upkeep::pulse::Pulse;
use crate::runtime::Runtime;
use crate::settings::PeerAddress;
use crate::storage::sources::Sources;
use crate::storage::{Disk, LogStore, StateMachine, StopReason};
use crate::types::{Member, Moment, StoredMembership, TypeConfig};

/// How long a leader that hands over waits for the next one.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(2);

/// A running replica.
pub struct Replica<RT: Runtime = TokioRuntime> {
    /// Its id, name and cluster.
    pub identity: Arc<Identity>,
    /// Its disk.
    pub disk: Arc<Disk>,
    /// The backup files on it.
    pub sources: Sources,
    /// Its log.
    pub log: LogStore,
    /// Its state machine.
    pub machine: StateMachine,
    /// Its Raft.
    pub raft: Raft<RT>,
    /// Connections to the other replicas.
    pub peers: Peers,
    /// The replicas that were given with `--peer`.
    pub configured: Vec<PeerAddress>,
    /// What the other replicas have acknowledged.
    pub peer_progress: PeerProgress,
    /// What it may do with its disk.
    pub trust: DiskTrust,
    /// What it is waiting for before it takes part.
    pub joining: Joining,
    /// Set if its disk lists no other voter. Then it has to ask its peers before it may lead.
    pub sole_voter: Option<SoleVoter>,
    /// Free space on its disk.
    pub disk_space: DiskSpace,
    /// Membership changes, while it leads.
    pub changes: Changes<RT>,
    /// Whether it was asked to stop.
    pub(super) departure: Departure,
    /// The elections that it has seen.
    pub(super) elections: Arc<Elections<RT>>,
    /// The highest cluster version that it supports.
    pub supports: u32,
    /// The membership that was on the disk at the start.
    pub(super) members_at_start: Arc<StoredMembership>,
    /// When it sends heartbeats.
    pub pulse: Pulse<RT>,
    pub(super) batcher: Batcher<RT>,
    pub(super) election_max: Duration,
}

impl<RT: Runtime> Clone for Replica<RT> {
    fn clone(&self) -> Self {
        Replica {
            identity: self.identity.clone(),
            disk: self.disk.clone(),
            sources: self.sources.clone(),
            log: self.log.clone(),
            machine: self.machine.clone(),
            raft: self.raft.clone(),
            peers: self.peers.clone(),
            configured: self.configured.clone(),
            peer_progress: self.peer_progress.clone(),
            trust: self.trust.clone(),
            joining: self.joining.clone(),
            sole_voter: self.sole_voter,
            disk_space: self.disk_space.clone(),
            changes: self.changes.clone(),
            departure: self.departure.clone(),
            elections: self.elections.clone(),
            supports: self.supports,
            members_at_start: self.members_at_start.clone(),
            pulse: self.pulse.clone(),
            batcher: self.batcher.clone(),
            election_max: self.election_max,
        }
    }
}

/// The leader, as far as this replica knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Leading {
    /// This replica leads.
    Here,
    /// That replica leads.
    There(Member),
    /// No leader is known.
    Unknown,
}

/// Why a linearizable read cannot be answered here and now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// This replica is not the leader.
    #[error("this replica is not the leader")]
    NotLeader,
    /// No majority confirmed its leadership in time.
    #[error("this replica could not confirm with a majority in time that it still leads")]
    NoMajority,
    /// The state of this replica may be wrong.
    #[error("{DISPUTED}")]
    Disputed,
    /// The data of an early release is not raised yet.
    #[error(transparent)]
    NotRaised(#[from] NotRaised),
}

impl<RT: Runtime> Replica<RT> {
    /// The current term.
    pub fn term(&self) -> u64 {
        self.raft.metrics().borrow_watched().current_term
    }

    /// The latest membership, committed or not, with its log id.
    pub(super) fn stored_membership(&self) -> Arc<StoredMembership> {
        let now = self.raft.metrics().borrow_watched().membership_config.clone();
        // openraft reports none until it has read the disk.
        if now.log_id().is_none() { self.members_at_start.clone() } else { now }
    }

    /// The cluster version of its state; 0 until it has applied the first entry.
    pub(super) fn applied_version(&self) -> u32 {
        self.machine.read(|state| state.cluster().version)
    }

    /// Whether it has applied the first entry of its cluster.
    pub fn is_initialized(&self) -> bool {
        self.applied_version() > 0
    }

    /// The present leader.
    pub fn leading(&self) -> Leading {
        match self.raft.as_leader() {
            Ok(_) => Leading::Here,
            Err(elsewhere) => elsewhere.leader_node.map_or(Leading::Unknown, Leading::There),
        }
    }

    /// Whether this replica leads and a majority has responded to it lately. Otherwise a proposal would only wait.
    pub fn has_majority(&self) -> bool {
        let Ok(leader) = self.raft.as_leader() else { return false };
        let is_only_voter = self.raft.voter_ids().count() == 1;
        let acked = leader.last_quorum_acked();
        is_only_voter || acked.is_some_and(|at| at.elapsed() < 2 * self.election_max)
    }

    /// Proposes a command and waits for its outcome until the deadline.
    pub async fn propose(
        &self,
        command: Command,
        deadline: Moment<RT>,
    ) -> Result<Committed, ProposeError> {
        self.wait_for_raise(deadline).await?;
        self.propose_at_any_version(command, deadline).await
    }

    pub(super) async fn propose_at_any_version(
        &self,
        command: Command,
        deadline: Moment<RT>,
    ) -> Result<Committed, ProposeError> {
        if !self.has_majority() {
            return Err(ProposeError::NotLeader);
        }
        if self.disk.is_disputed() {
            return Err(ProposeError::Disputed);
        }
        if self.disk_space.blocks_writes() {
            return Err(ProposeError::NoRoom);
        }
        self.batcher.propose(command, deadline).await
    }

    /// Returns once this replica has applied everything that was committed before the call.
    pub async fn read_barrier(&self, deadline: Moment<RT>) -> Result<(), ReadError> {
        if self.disk.is_disputed() {
            return Err(ReadError::Disputed);
        }
        let barrier = async {
            let linearizer = self.raft.get_read_linearizer(ReadPolicy::ReadIndex).await;
            let linearizer = linearizer.map_err(|error| match error {
                RaftError::APIError(LinearizableReadError::ForwardToLeader(_))
                | RaftError::Fatal(_) => ReadError::NotLeader,
                RaftError::APIError(LinearizableReadError::QuorumNotEnough(_)) => {
                    ReadError::NoMajority
                }
            })?;
            linearizer.await_ready(&self.raft).await.map(drop).map_err(|fatal| {
                tracing::error!(%fatal, "raft stopped during a read");
                ReadError::NotLeader
            })
        };
        RT::timeout_at(deadline, barrier).await.unwrap_or(Err(ReadError::NoMajority))?;
        Ok(self.wait_for_raise(deadline).await?)
    }

    /// Cluster time of the next entry. On a replica that does not lead, that of the last applied entry.
    pub fn cluster_time(&self) -> ClusterTime {
        let leading = self.batcher.cluster_time(&self.raft, &self.machine);
        leading.unwrap_or_else(|| self.machine.read(|state| state.clock()))
    }

    /// Number of requests that wait to be proposed.
    pub fn waiting(&self) -> usize {
        self.batcher.waiting()
    }

    /// Waits until log, state or Raft has failed, and returns the reason.
    pub async fn failed(&self) -> Arc<StopReason> {
        let mut storage = self.machine.failed();
        // The full metrics change with every message, and would wake another thread each time.
        let mut raft = self.raft.server_metrics();
        let stopped = async { while raft.changed().await.is_ok() {} };
        tokio::select! {
            biased;
            _ = storage.wait_for(Option::is_some) => {}
            () = stopped => {}
        }
        let failure = storage.borrow().clone();
        failure.unwrap_or_else(|| {
            if let Err(fatal) = &self.raft.metrics().borrow_watched().running_state {
                tracing::error!(%fatal, "raft has stopped");
            }
            Arc::new(StopReason::Closed)
        })
    }

    /// Whether that member has responded to this leader lately.
    pub fn answered_lately(&self, id: u64) -> bool {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let acknowledged = metrics.heartbeat.and_then(|all| all.get(&id).copied().flatten());
        acknowledged.is_some_and(|at| at.into_inner().elapsed() < 2 * self.election_max)
    }

    /// The other voters that responded lately, ordered by how much of the log they have, most first.
    pub(super) fn successors(&self) -> Vec<u64> {
        let replication = self.raft.metrics().borrow_watched().replication.clone();
        let voters: Vec<u64> = self.raft.voter_ids().collect();
        let mut successors: Vec<_> = replication
            .into_iter()
            .flatten()
            .filter(|(id, _)| {
                *id != self.identity.id && voters.contains(id) && self.answered_lately(*id)
            })
            .map(|(id, matched)| (matched.map(|log_id| log_id.index), id))
            .collect();
        successors.sort_unstable_by(|a, b| b.cmp(a));
        successors.into_iter().map(|(_, id)| id).collect()
    }

    /// Hands the leadership, if this replica has it, to the best of the other voters.
    pub async fn hand_over(&self) {
        let Some(successor) = self.successors().into_iter().next() else { return };
        self.hand_over_to(successor).await;
    }

    /// Hands the leadership, if this replica has it, to that voter.
    pub async fn hand_over_to(&self, successor: u64) {
        let membership = self.membership();
        let name = membership.get_node(&successor).map(|member| &member.name);
        tracing::info!(id = successor, name, "handing the leadership over");
        if let Err(fatal) = self.raft.trigger().transfer_leader(successor).await {
            tracing::warn!(%fatal, "raft stopped before the leadership was handed over");
            return;
        }
        let own = self.identity.id;
        let wait = self.raft.wait(Some(HAND_OVER_TIMEOUT));
        let another = |m: &openraft::RaftMetrics<TypeConfig<RT>>| {
            m.current_leader.is_some_and(|leader| leader != own)
        };
        if wait.metrics(another, "another replica leads").await.is_err() {
            tracing::warn!("no other replica took over in time; an election will follow");
        }
    }

    /// Stops Raft and writes a last checkpoint, so that the next start has nothing to replay.
    pub async fn stop(&self) -> Result<(), Arc<StopReason>> {
        if let Err(panicked) = self.raft.shutdown().await {
            tracing::error!(%panicked, "raft panicked while it stopped");
        }
        self.machine.checkpoint().await
    }
}
