//! The cluster as a whole: its status, its initialization, upgrades, and the end of a recovery.

use openraft::async_runtime::WatchReceiver;
use quorate_proto::reason::Reason;
use quorate_proto::storage::v1::command::Command;
use quorate_proto::v1;
use quorate_state::Done;
use tonic::{Code, Status};

use super::members::{view_member, view_members};
use crate::api::access::unconfirmed;
use crate::api::edge::{Call, Edge};
use crate::api::route::{Answer, Handler, Route};
use crate::api::status;
use crate::codec::describe::Description;
use crate::codec::raft::MAX_MEMBERS;
use crate::codec::{Malformed, parse};
use crate::raft::membership::bootstrap::{self, BootstrapError};
use crate::raft::membership::upgrade;
use crate::raft::phase::Phase;
use crate::runtime::Runtime;
use crate::settings::PeerAddress;

impl Handler for v1::GetStatusRequest {
    fn route(&self) -> Route {
        Route::Here
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, _: Call<'_, RT>) -> Answer<Self> {
        let metrics = edge.replica.raft.metrics().borrow_watched().clone();
        let phase = edge.replica.phase();
        // Index and digest are read under one lock, so that people can compare the digests of replicas at equal indexes.
        let (applied, cluster, digest, allocations) =
            edge.replica.machine.read_applied(|applied, state| {
                (applied, state.cluster().clone(), state.digest(), state.allocation_count())
            });
        let (disk, certificate, wall_ms) =
            (&edge.replica.disk_space, edge.certificate.as_ref(), RT::wall_ms());
        let led_ms = edge.replica.tenure().elapsed.as_millis().try_into().unwrap_or(u64::MAX);
        let (last_backup_wall_ms, last_backup_place) =
            edge.replica.machine.last_backup().unwrap_or_default();
        Ok(v1::GetStatusResponse {
            header: edge.header(cluster.revision),
            id: edge.replica.identity.id,
            name: edge.replica.identity.name.clone(),
            role: phase.role().to_owned(),
            term: metrics.current_term,
            last_log_index: metrics.last_log_index.unwrap_or(0),
            committed_index: metrics.local_committed.map_or(0, |log_id| log_id.index),
            applied_index: applied.map_or(0, |log_id| log_id.index),
            checkpoint_index: edge.replica.machine.checkpoint_index(),
            purged_index: metrics.purged.map_or(0, |log_id| log_id.index),
            members: view_members(&edge.replica),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            allocations: u64::try_from(allocations).unwrap_or(u64::MAX),
            digest: format!("{digest:032x}"),
            cluster_clock_ms: cluster.clock.0 / 1_000_000,
            recovering: cluster.recovering.is_some(),
            cluster_version: cluster.version,
            supports: edge.replica.supports,
            disk: (disk.free() < u64::MAX)
                .then(|| v1::DiskStatus { free_bytes: disk.free(), min_free_bytes: disk.least() }),
            certificate_expires_s: certificate.map_or(0, |ours| ours.expires().unix()),
            authority_expires_s: certificate
                .and_then(|ours| ours.authority_expires())
                .map_or(0, |end| end.unix()),
            wall_ms,
            leads_since_wall_ms: if phase == Phase::Leader {
                wall_ms.saturating_sub(led_ms)
            } else {
                0
            },
            last_backup_wall_ms,
            last_backup_place,
            healing: edge.healing().into(),
            backup_max_age_ms: edge.expects_backup_s * 1_000,
            missing_pools: edge
                .replica
                .machine
                .read(|state| edge.missing_pools.list(state, wall_ms)),
            controllers: edge.controller_infos(),
            waits_for: match phase {
                Phase::Joining(waits_for) => waits_for,
                _ => String::new(),
            },
        })
    }
}

impl Handler for v1::InitClusterRequest {
    fn route(&self) -> Route {
        let call = Description::default().flag("fresh", self.fresh).members(&self.members);
        Route::ChangeHere(Box::new(call))
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let v1::InitClusterRequest { members: named, fresh } = self;
        parse::bounded("members", &named, MAX_MEMBERS)?;
        if fresh
            && edge.replica.log.is_empty()
            && let Some(node) = edge.living.any(edge.uptime())
        {
            return Err(status::pods_running(&format_args!(
                "pods on node {node} use addresses of an earlier cluster, and a fresh one would assign them again. Run \
                 `quoratectl recover`, or leave out --fresh"
            )));
        }
        let mut members = Vec::with_capacity(named.len());
        for member in named {
            let name = parse::name("members.name", &member.name)?;
            members.push(PeerAddress { name, address: member.address });
        }
        let found = bootstrap::init(&edge.replica, members, fresh, call.deadline).await;
        let found = found.map_err(bootstrap_failed)?;
        let members = found.iter().map(|(id, member)| view_member(*id, member, true));
        Ok(v1::InitClusterResponse { header: edge.present_header(), members: members.collect() })
    }
}

pub(super) fn bootstrap_failed(error: BootstrapError) -> Status {
    match &error {
        BootstrapError::AlreadyInitialized { .. } => {
            status::refused(Code::AlreadyExists, Reason::AlreadyInitialized, &error)
        }
        BootstrapError::NoMembers
        | BootstrapError::Duplicate(_)
        | BootstrapError::WrongName { .. } => {
            Malformed::new("members", "", error.to_string()).into()
        }
        BootstrapError::Certificate { .. } => {
            Malformed::new("members.name", "", error.to_string()).into()
        }
        BootstrapError::Address(_) => {
            Malformed::new("members.address", "", error.to_string()).into()
        }
        BootstrapError::Unreachable { .. } | BootstrapError::KeptState(_) => {
            status::refused(Code::Unavailable, Reason::NotInitialized, &error)
        }
        BootstrapError::Raft(_) | BootstrapError::NoLeader => {
            status::refused(Code::Unavailable, Reason::NoLeader, &error)
        }
    }
}

impl Handler for v1::UpgradeClusterRequest {
    fn route(&self) -> Route {
        Route::change(|call| call.list("version", (self.version != 0).then_some(self.version)))
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let prepared = upgrade::prepare(&edge.replica, self.version, call.deadline).await;
        let (command, _lock) = prepared.map_err(status::change)?;
        let (header, done) = edge.write(command, call).await?;
        let Done::Version(version) = done else { return Err(status::unexpected(&done)) };
        Ok(v1::UpgradeClusterResponse { header, version })
    }
}

impl Handler for v1::FinishRecoveryRequest {
    fn route(&self) -> Route {
        Route::change(|call| call.nodes(&self.nodes))
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        edge.linearize(call).await?;
        // First, so that no crash leaves a working cluster with all certificates.
        let certificates_wait = self.settings_may_be_old && unconfirmed::begin(edge, call).await?;
        let (header, _recovered) = edge.write(Command::FinishRecovery(self), call).await?;
        Ok(v1::FinishRecoveryResponse { header, certificates_wait })
    }
}
