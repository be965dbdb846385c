//! The replica as the gRPC handlers see it: writes, linearizable reads, and the headers of responses.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use openraft::Instant as _;
use openraft_rt_tokio::TokioRuntime;
use quorate_bugs::planted;
use quorate_proto::reason::Reason;
use quorate_proto::storage::v1::{Command, command};
use quorate_proto::v1;
use quorate_state::record::Cluster;
use quorate_state::types::Revision;
use quorate_state::{Done, Outcome, State};
use quorate_tls::Credential;
use tokio::sync::{Semaphore, SemaphorePermit};
use tonic::{Code, Status};

use super::access::Access;
use super::{audit, status};
use crate::codec;
use crate::enrolment::authority::NodeAuthority;
use crate::nodes::agents::Agents;
use crate::nodes::checks::{Checks, WAIT_FOR_AGENTS_S};
use crate::nodes::contacts::Contacts;
use crate::nodes::controllers::Controllers;
use crate::nodes::deleted::{DeletedNodes, MIN_SILENCE_S};
use crate::nodes::failures::Failures;
use crate::nodes::lists::NodeLists;
use crate::nodes::living::LivingMachines;
use crate::nodes::missing_pools::MissingPools;
use crate::nodes::silent::{SILENCE, SilentNodes};
use crate::raft::membership::bootstrap;
use crate::raft::replica::{Leading, ReadError, Replica};
use crate::runtime::Runtime;
use crate::types::Moment;

/// Most reads that wait for a majority at the same time; further ones are refused. Writes are limited by the queue of the
/// batcher.
const MAX_READS: usize = 4096;
/// Most reports that are handled or forwarded at the same time; further ones wait. After a loss, thousands come at once. Each
/// wakes several tasks, and heartbeats would wait behind all of these.
const MAX_REPORTS: usize = 64;
/// Most threads that read the log of changes at the same time; further reads wait.
const MAX_DISK_READS: usize = 4;
/// Most streams of `Watch` at the same time.
pub(super) const MAX_WATCHES: usize = 64;

/// The replica as the gRPC handlers see it.
pub struct Edge<RT: Runtime = TokioRuntime> {
    /// The replica.
    pub replica: Replica<RT>,
    /// Checks what each caller may do.
    pub access: Access,
    /// When each node called last.
    pub contacts: Contacts,
    /// The last status of each agent, while this replica leads.
    pub agents: Agents,
    /// The agents for which a doubt waits, while this replica leads.
    pub checks: Checks,
    /// The nodes that Kubernetes no longer has, while this replica leads.
    pub deleted: DeletedNodes,
    /// The nodes that may be switched off, while this replica leads.
    pub silent: SilentNodes,
    /// The machines that run pods, by the time of [`Edge::uptime`].
    pub living: LivingMachines,
    /// The failed allocations of its callers.
    pub failures: Failures,
    /// The pools that ADDs have skipped.
    pub missing_pools: MissingPools,
    /// What controllers have said.
    pub controllers: Controllers,
    /// Their lists of nodes, by the time of [`Edge::uptime`].
    pub node_lists: NodeLists,
    /// When a controller has last finished a recovery through this replica; 0 if none has.
    pub healed_wall_ms: Arc<AtomicU64>,
    /// The certificate of this replica, if it uses TLS.
    pub certificate: Option<quorate_tls::Server>,
    /// Signs the certificates of nodes, if this replica has an authority for that.
    pub node_authority: Option<Arc<NodeAuthority>>,
    /// How old the last backup may get, in seconds. 0 if none is expected.
    pub expects_backup_s: u64,
    /// The setting `--ranges-create-pools`.
    pub ranges_create_pools: bool,
    started: Moment<RT>,
    reads: Arc<Semaphore>,
    reports: Arc<Semaphore>,
    pub(super) disk_reads: Arc<Semaphore>,
    pub(super) watches: Arc<Semaphore>,
}

/// What a handler needs to know about a call, apart from its message.
#[derive(Debug)]
pub struct Call<'a, RT: Runtime = TokioRuntime> {
    /// When the response must be ready, so that it reaches the caller in time.
    pub deadline: Moment<RT>,
    /// The certificate of the original caller, if there is one.
    pub caller: Option<&'a Credential>,
}

impl<RT: Runtime> Clone for Call<'_, RT> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<RT: Runtime> Copy for Call<'_, RT> {}

impl<RT: Runtime> Clone for Edge<RT> {
    fn clone(&self) -> Self {
        Edge {
            replica: self.replica.clone(),
            access: self.access.clone(),
            contacts: self.contacts.clone(),
            agents: self.agents.clone(),
            checks: self.checks.clone(),
            deleted: self.deleted.clone(),
            silent: self.silent.clone(),
            living: self.living.clone(),
            started: self.started,
            failures: self.failures.clone(),
            missing_pools: self.missing_pools.clone(),
            controllers: self.controllers.clone(),
            node_lists: self.node_lists.clone(),
            healed_wall_ms: self.healed_wall_ms.clone(),
            certificate: self.certificate.clone(),
            node_authority: self.node_authority.clone(),
            expects_backup_s: self.expects_backup_s,
            ranges_create_pools: self.ranges_create_pools,
            reads: self.reads.clone(),
            reports: self.reports.clone(),
            disk_reads: self.disk_reads.clone(),
            watches: self.watches.clone(),
        }
    }
}

impl<RT: Runtime> Edge<RT> {
    /// The gRPC edge of that replica.
    pub fn new(replica: Replica<RT>, access: Access) -> Edge<RT> {
        Edge {
            replica,
            access,
            contacts: Contacts::default(),
            agents: Agents::default(),
            checks: Checks::new(Duration::from_secs(WAIT_FOR_AGENTS_S)),
            deleted: DeletedNodes::new(Duration::from_secs(MIN_SILENCE_S)),
            silent: SilentNodes::new(SILENCE, None),
            living: LivingMachines::new(Duration::from_secs(MIN_SILENCE_S)),
            started: Moment::<RT>::now(),
            failures: Failures::default(),
            missing_pools: MissingPools::default(),
            controllers: Controllers::default(),
            node_lists: NodeLists::default(),
            healed_wall_ms: Arc::default(),
            certificate: None,
            node_authority: None,
            expects_backup_s: 0,
            ranges_create_pools: true,
            reads: Arc::new(Semaphore::new(MAX_READS)),
            reports: Arc::new(Semaphore::new(MAX_REPORTS)),
            disk_reads: Arc::new(Semaphore::new(MAX_DISK_READS)),
            watches: Arc::new(Semaphore::new(MAX_WATCHES)),
        }
    }

    /// Sets for how long a machine must have been silent before its addresses are freed.
    pub fn set_min_silence(&mut self, time: Duration) {
        (self.deleted, self.living) = (DeletedNodes::new(time), LivingMachines::new(time));
    }

    /// Time since this replica began to serve.
    pub fn uptime(&self) -> Duration {
        self.started.elapsed()
    }

    /// Proposes a command, and returns the header of the response and what the command did.
    pub async fn write(
        &self,
        command: command::Command,
        call: Call<'_, RT>,
    ) -> Result<(Option<v1::Header>, Done), Status> {
        let (header, outcome) = self.decide(command, call).await?;
        Ok((header, outcome.map_err(|refusal| status::refusal(&refusal))?))
    }

    /// Like [`Edge::write`], but returns what the state machine decided, which can be a refusal.
    pub async fn decide(
        &self,
        command: command::Command,
        call: Call<'_, RT>,
    ) -> Result<(Option<v1::Header>, Outcome), Status> {
        let mut command = Command { command: Some(command), ..Command::default() };
        codec::command::command(&command)?;
        if !self.replica.is_initialized() {
            return Err(not_initialized());
        }
        audit::sign(&mut command);
        let committed =
            self.replica.propose(command, call.deadline).await.map_err(status::propose)?;
        Ok((self.header(committed.revision), committed.outcome))
    }

    /// Waits until this replica has applied everything that was committed before the call.
    pub async fn linearize(&self, call: Call<'_, RT>) -> Result<(), Status> {
        planted!(ReadsStale => return Ok(()));
        let _permit = self.reads.try_acquire().map_err(|_full| {
            let message =
                format!("{MAX_READS} reads are already waiting on this replica; try again later");
            status::refused(Code::ResourceExhausted, Reason::Overloaded, &message)
        })?;
        self.replica.read_barrier(call.deadline).await.map_err(|error| {
            let (code, reason) = match error {
                // A read can always be retried safely.
                ReadError::NotLeader
                | ReadError::NoMajority
                | ReadError::Disputed
                | ReadError::NotRaised(_) => (Code::Unavailable, Reason::NoLeader),
            };
            status::refused(code, reason, &error)
        })?;
        // Without this check a node would take an empty state for an answer, and release its addresses.
        if self.replica.is_initialized() { Ok(()) } else { Err(not_initialized()) }
    }

    /// Waits until fewer than [`MAX_REPORTS`] are under way.
    pub(super) async fn turn_of_report(
        &self,
        deadline: Moment<RT>,
    ) -> Result<SemaphorePermit<'_>, Status> {
        let Ok(Ok(turn)) = RT::timeout_at(deadline, self.reports.acquire()).await else {
            let message = "too many reports are waiting on this replica; try again later";
            return Err(status::refused(Code::ResourceExhausted, Reason::Overloaded, &message));
        };
        Ok(turn)
    }

    /// The response header of a write, with its revision.
    pub fn header(&self, revision: Revision) -> Option<v1::Header> {
        let cluster = self.replica.machine.read(|state| state.cluster().clone());
        Some(self.header_of(&cluster, revision))
    }

    /// Reads the state, and returns the result with a header of exactly that state.
    pub fn read<T>(&self, f: impl FnOnce(&State) -> T) -> (Option<v1::Header>, T) {
        let (cluster, result) =
            self.replica.machine.read(|state| (state.cluster().clone(), f(state)));
        (Some(self.header_of(&cluster, cluster.revision)), result)
    }

    /// The response header of the present state.
    pub(super) fn present_header(&self) -> Option<v1::Header> {
        self.read(|_state| ()).0
    }

    pub(super) fn header_of(&self, cluster: &Cluster, revision: Revision) -> v1::Header {
        let (leader, leader_address) = match self.replica.leading() {
            Leading::Here => {
                (self.replica.identity.name.clone(), self.replica.identity.address.clone())
            }
            Leading::There(member) => (member.name, member.address),
            Leading::Unknown => Default::default(),
        };
        v1::Header {
            cluster_version: cluster.version,
            revision: Some(codec::view::revision(revision)),
            cluster_id: cluster.cluster_id.clone(),
            incarnation: cluster.incarnation.clone(),
            leader,
            leader_address,
        }
    }

    /// What the controller does about a loss of data, as far as this replica knows.
    pub(super) fn healing(&self) -> v1::Healing {
        self.controllers.healing(self.uptime())
    }

    /// The controllers, if this replica leads.
    pub fn controller_infos(&self) -> Vec<v1::ControllerInfo> {
        match self.replica.leading() {
            Leading::Here => self.controllers.list(self.replica.tenure()),
            _ => Vec::new(),
        }
    }
}

pub(super) fn not_initialized() -> Status {
    status::refused(Code::Unavailable, Reason::NotInitialized, &bootstrap::NOT_INITIALIZED)
}
