//! Passes calls to the leader, within the caller's deadline.
//!
//! A follower forwards a call that needs the leader, at most one hop. The response header names the leader, so that the
//! caller can go there directly next time.

use std::error::Error;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use openraft::Instant as _;
use openraft_rt_tokio::TokioRuntime;
use quorate_proto::reason::Reason;
use quorate_proto::storage::v1::{Command, command};
use quorate_proto::v1;
use quorate_state::planted;
use quorate_state::record::Cluster;
use quorate_state::types::Revision;
use quorate_state::{Done, Outcome, State};
use quorate_tls::Role;
use tokio::sync::Semaphore;
use tonic::metadata::{AsciiMetadataValue, MetadataMap};
use tonic::{Code, Request, Response, Status};
use tonic_types::StatusExt;

use super::access::scope::Scoped;
use super::access::{self, Access, CALLER, CALLER_ADDRESS, Caller, FORWARDED_BY};
use super::agents::Agents;
use super::contacts::Contacts;
use super::failures::Failures;
use super::watch::MAX_WATCHES;
use super::{audit, status};
use crate::codec;
use crate::raft::membership::bootstrap;
use crate::raft::phase::Phase;
use crate::raft::replica::{Leading, ReadError, Replica};
use crate::raft::transport::peers::{Purpose, Wire};
use crate::runtime::Runtime;
use crate::types::{Member, Moment};

/// The timeout of a call without one.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest timeout of a call.
const MAX_TIMEOUT: Duration = Duration::from_secs(120);
/// Request headers that are forwarded to the leader.
const FORWARDED_HEADERS: [&str; 3] = ["traceparent", "tracestate", "baggage"];

/// Most reads that wait for a majority at the same time; further ones are refused. Writes are limited by the queue of the
/// batcher.
const MAX_READS: usize = 4096;
/// Most threads that read the log of changes at the same time; further reads wait.
const MAX_DISK_READS: usize = 4;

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
    /// The failed allocations of its callers.
    pub failures: Failures,
    /// The certificate of this replica, if it uses TLS.
    pub certificate: Option<quorate_tls::Server>,
    /// The setting `--backup-max-age-s`.
    pub expects_backup_s: u64,
    reads: Arc<Semaphore>,
    pub(super) disk_reads: Arc<Semaphore>,
    pub(super) watches: Arc<Semaphore>,
}

/// What a handler needs to know about a call, apart from its message.
#[derive(Debug)]
pub struct Call<RT: Runtime = TokioRuntime> {
    /// When the response must be ready, so that it reaches the caller in time.
    pub deadline: Moment<RT>,
}

impl<RT: Runtime> Clone for Call<RT> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<RT: Runtime> Copy for Call<RT> {}

impl<RT: Runtime> Clone for Edge<RT> {
    fn clone(&self) -> Self {
        Edge {
            replica: self.replica.clone(),
            access: self.access.clone(),
            contacts: self.contacts.clone(),
            agents: self.agents.clone(),
            failures: self.failures.clone(),
            certificate: self.certificate.clone(),
            expects_backup_s: self.expects_backup_s,
            reads: self.reads.clone(),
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
            failures: Failures::default(),
            certificate: None,
            expects_backup_s: 0,
            reads: Arc::new(Semaphore::new(MAX_READS)),
            disk_reads: Arc::new(Semaphore::new(MAX_DISK_READS)),
            watches: Arc::new(Semaphore::new(MAX_WATCHES)),
        }
    }

    /// Handles a call that needs the leader, if the caller may make it: here if this replica leads, otherwise by forwarding
    /// it.
    pub async fn lead<Q: Scoped, A, L, R>(
        &self,
        request: Request<Q>,
        local: impl FnOnce(Q, Call<RT>) -> L,
        remote: impl FnOnce(Wire, Request<Q>) -> R,
    ) -> Result<Response<A>, Status>
    where
        L: Future<Output = Result<A, Status>>,
        R: Future<Output = Result<Response<A>, Status>>,
    {
        let caller = self.access.authorize(&request)?;
        let deadline = deadline::<RT>(request.metadata())?;
        match self.replica.leading() {
            Leading::Here if caller.iter().any(|caller| caller.0.role() == Role::Admin) => {
                let actor = access::actor(&request);
                audit::on_behalf_of(actor, local(request.into_inner(), Call { deadline }))
                    .await
                    .map(Response::new)
            }
            Leading::Here => {
                local(request.into_inner(), Call { deadline }).await.map(Response::new)
            }
            Leading::There(member) if request.metadata().get(FORWARDED_BY).is_none() => {
                self.forward(&member, request, caller, deadline, remote).await
            }
            Leading::There(_) | Leading::Unknown => Err(self.no_leader()),
        }
    }

    async fn forward<Q, A, R>(
        &self,
        leader: &Member,
        request: Request<Q>,
        caller: Option<Caller>,
        deadline: Moment<RT>,
        remote: impl FnOnce(Wire, Request<Q>) -> R,
    ) -> Result<Response<A>, Status>
    where
        R: Future<Output = Result<Response<A>, Status>>,
    {
        let channel = self
            .replica
            .peers
            .channel(&leader.name, &leader.address, Purpose::Forward)
            .map_err(|bad| status::refused(Code::Unavailable, Reason::NoLeader, &bad))?;
        let address = access::address(&request);
        let (metadata, _extensions, message) = request.into_parts();
        let mut onward = Request::new(message);
        for key in FORWARDED_HEADERS {
            if let Some(value) = metadata.get(key) {
                onward.metadata_mut().insert(key, value.clone());
            }
        }
        onward.metadata_mut().insert(FORWARDED_BY, header(&self.replica.identity.name)?);
        if let Some(address) = address {
            onward.metadata_mut().insert(CALLER_ADDRESS, header(&address.to_string())?);
        }
        if let Some(Caller(identity, _)) = caller {
            onward.metadata_mut().insert(CALLER, header(&identity.to_string())?);
        }
        onward.set_timeout(deadline.saturating_duration_since(Moment::<RT>::now()));
        remote(channel, onward).await.map_err(|status| forwarding_failed(leader, status))
    }

    fn no_leader(&self) -> Status {
        let message = match self.replica.phase() {
            Phase::Uninitialized => return self.not_initialized(),
            Phase::Joining(waits_for) => {
                format!("this replica does not take part yet: it is waiting for {waits_for}")
            }
            _ => "there is no leader: a majority of the replicas must be up and reach each other"
                .to_owned(),
        };
        status::refused(Code::Unavailable, Reason::NoLeader, &message)
    }

    fn not_initialized(&self) -> Status {
        status::refused(Code::Unavailable, Reason::NotInitialized, &bootstrap::NOT_INITIALIZED)
    }

    /// Proposes a command, and returns what it did.
    pub async fn write(
        &self,
        command: command::Command,
        call: Call<RT>,
    ) -> Result<(Revision, Done), Status> {
        let (revision, outcome) = self.decide(command, call).await?;
        outcome.map(|done| (revision, done)).map_err(|refusal| status::refusal(&refusal))
    }

    /// Proposes a command, and returns what the state machine decided, which can be a refusal.
    pub async fn decide(
        &self,
        mut command: command::Command,
        call: Call<RT>,
    ) -> Result<(Revision, Outcome), Status> {
        let version = self.replica.machine.read(|state| state.cluster().version);
        codec::batch::drop_newer_fields(&mut command, version);
        let mut command = Command { command: Some(command), ..Command::default() };
        codec::command::command(&command).map_err(|error| status::malformed(&error))?;
        if version == 0 {
            return Err(self.not_initialized());
        }
        let is_upgrade = matches!(command.command, Some(command::Command::RaiseVersion(_)));
        let needed = codec::batch::version_of(&command);
        if needed > version && !is_upgrade {
            return Err(version_too_low(needed, version));
        }
        if version.max(needed) >= codec::batch::SECOND {
            audit::sign(&mut command);
        }
        let committed =
            self.replica.propose(command, call.deadline).await.map_err(status::propose)?;
        Ok((committed.revision, committed.outcome))
    }

    /// Waits until this replica has applied everything that was committed before the call.
    pub async fn linearize(&self, call: Call<RT>) -> Result<(), Status> {
        planted!(ReadsStale => return Ok(()));
        let _permit = self.reads.try_acquire().map_err(|_full| {
            let message =
                format!("{MAX_READS} reads are already waiting on this replica; try again later");
            status::refused(Code::ResourceExhausted, Reason::Overloaded, &message)
        })?;
        self.replica.read_barrier(call.deadline).await.map_err(|error| {
            let (code, reason) = match error {
                // A read can always be retried safely.
                ReadError::NotLeader | ReadError::NoMajority | ReadError::Disputed => {
                    (Code::Unavailable, Reason::NoLeader)
                }
            };
            status::refused(code, reason, &error)
        })?;
        // Without this check a node would take an empty state for an answer, and release its addresses.
        let is_initialized = self.replica.machine.read(|state| state.cluster().version > 0);
        if is_initialized { Ok(()) } else { Err(self.not_initialized()) }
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

    /// Records the call of a node, and refuses a caller that has pinned another incarnation
    /// (docs/develop/agent.md#reports).
    pub fn check_caller(
        &self,
        caller: Option<&v1::Caller>,
        node: &Option<v1::Node>,
    ) -> Result<(), Status> {
        self.contacts.note(node, caller, RT::wall_ms());
        let given = caller.map(|caller| caller.incarnation.as_str()).unwrap_or_default();
        let own = self.replica.machine.read(|state| state.cluster().incarnation.clone());
        if given.is_empty() || own.is_empty() || given == own {
            return Ok(());
        }
        Err(status::wrong_incarnation(own, given.chars().take(100).collect()))
    }
}

/// The error for a call that the cluster's version does not have yet.
pub(super) fn version_too_low(needed: u32, version: u32) -> Status {
    let message = format!(
        "this needs cluster version {needed}, but the cluster is at version {version}. Install a build that supports \
         {needed} on all replicas, then run `quoratectl cluster upgrade`"
    );
    status::refused(Code::FailedPrecondition, Reason::VersionUnsupported, &message)
}

/// A name as a header value.
fn header(name: &str) -> Result<AsciiMetadataValue, Status> {
    name.parse().map_err(|_not_ascii| {
        Status::internal(format!("the name {name:?} is not valid in a header"))
    })
}

/// The status for a forwarded call that failed. An error from the leader itself is returned unchanged. After a transport
/// error it is unknown whether the leader handled the call, unless it was never connected.
fn forwarding_failed(leader: &Member, error: Status) -> Status {
    // A leader of an older release lacks newer methods, and says so without a reason.
    if error.get_error_details().error_info().is_some() || error.code() == Code::Unimplemented {
        return error;
    }
    let message = format!("the leader, {leader}, did not respond: {}", error.message());
    let mut cause = error.source();
    while let Some(error) = cause {
        if error.is::<tonic::ConnectError>() {
            return status::refused(Code::Unavailable, Reason::NoLeader, &message);
        }
        cause = error.source();
    }
    status::refused(Code::Unavailable, Reason::NoMajority, &message)
}

/// The deadline from the `grpc-timeout` header, less a little for the way back.
fn deadline<RT: Runtime>(metadata: &MetadataMap) -> Result<Moment<RT>, Status> {
    let time = match metadata.get("grpc-timeout") {
        Some(value) => value.to_str().ok().and_then(parse_timeout).ok_or_else(|| {
            Status::invalid_argument("grpc-timeout must be 1 to 8 digits and a unit, one of HMSmun")
        })?,
        None => DEFAULT_TIMEOUT,
    };
    let time = time.min(MAX_TIMEOUT);
    let way_back = (time / 20).min(Duration::from_millis(20));
    Ok(Moment::<RT>::now() + (time - way_back))
}

/// Parses a timeout of the gRPC protocol: up to 8 digits and a unit.
fn parse_timeout(text: &str) -> Option<Duration> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    if digits.is_empty() || digits.len() > 8 || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    let number: u64 = digits.parse().ok()?;
    Some(match unit {
        "H" => Duration::from_secs(number * 3600),
        "M" => Duration::from_secs(number * 60),
        "S" => Duration::from_secs(number),
        "m" => Duration::from_millis(number),
        "u" => Duration::from_micros(number),
        "n" => Duration::from_nanos(number),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_of_the_grpc_protocol_are_parsed() {
        for (text, expected) in [
            ("5S", Some(Duration::from_secs(5))),
            ("200m", Some(Duration::from_millis(200))),
            ("99999999n", Some(Duration::from_nanos(99_999_999))),
            ("2M", Some(Duration::from_secs(120))),
            ("", None),
            ("S", None),
            ("5", None),
            ("-5S", None),
            ("123456789S", None),
            ("5é", None),
        ] {
            assert_eq!(parse_timeout(text), expected, "{text:?}");
        }
    }

    #[test]
    fn after_a_transport_error_the_outcome_is_unknown() {
        let leader = Member { name: "quorate-1".into(), address: "127.0.0.1:1".into() };
        let reason = |status: Status| {
            status.get_error_details().error_info().map(|info| info.reason.clone())
        };
        let lost = forwarding_failed(&leader, Status::unavailable("broken pipe"));
        assert_eq!(reason(lost).as_deref(), Some("NO_MAJORITY"));
        let refused = status::refused(Code::Aborted, Reason::RevisionMismatch, &"changed");
        assert_eq!(
            reason(forwarding_failed(&leader, refused)).as_deref(),
            Some("REVISION_MISMATCH")
        );
    }
}
