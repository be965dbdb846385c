//! The status of this replica, for `GetStatus` and for health checks.

use openraft::async_runtime::WatchReceiver;
use quorate_proto::v1;

use super::route::Edge;
use crate::raft::membership::bootstrap::NOT_INITIALIZED;
use crate::raft::phase::Phase;
use crate::raft::replica::Leading;
use crate::runtime::Runtime;

impl<RT: Runtime> Edge<RT> {
    pub(super) fn view_status(&self) -> v1::GetStatusResponse {
        let metrics = self.replica.raft.metrics().borrow_watched().clone();
        let phase = self.replica.phase();
        // Index and digest are read under one lock, so that people can compare the digests of replicas at equal indexes.
        let (applied, cluster, digest, allocations) =
            self.replica.machine.read_applied(|applied, state| {
                (applied, state.cluster().clone(), state.digest(), state.allocation_count())
            });
        let (disk, certificate, wall_ms) =
            (&self.replica.disk_space, self.certificate.as_ref(), RT::wall_ms());
        let led_ms = self.replica.tenure().elapsed.as_millis().try_into().unwrap_or(u64::MAX);
        let (last_backup_wall_ms, last_backup_place) =
            self.replica.machine.last_backup().unwrap_or_default();
        v1::GetStatusResponse {
            header: self.header(cluster.revision),
            id: self.replica.identity.id,
            name: self.replica.identity.name.clone(),
            role: phase.role().to_owned(),
            term: metrics.current_term,
            last_log_index: metrics.last_log_index.unwrap_or(0),
            committed_index: metrics.local_committed.map_or(0, |log_id| log_id.index),
            applied_index: applied.map_or(0, |log_id| log_id.index),
            checkpoint_index: self.replica.machine.checkpoint_index(),
            purged_index: metrics.purged.map_or(0, |log_id| log_id.index),
            members: self.view_members(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            allocations: u64::try_from(allocations).unwrap_or(u64::MAX),
            digest: format!("{digest:032x}"),
            cluster_clock_ms: cluster.clock.0 / 1_000_000,
            recovering: cluster.recovering.is_some(),
            cluster_version: cluster.version,
            supports: self.replica.supports,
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
            backup_max_age_ms: self.backup_max_age_s() * 1_000,
            waits_for: match phase {
                Phase::Joining(waits_for) => waits_for,
                _ => String::new(),
            },
        }
    }

    /// Fails with the reason if this replica cannot serve.
    pub fn readiness(&self) -> Result<(), String> {
        match self.replica.phase() {
            Phase::Joining(waits_for) => Err(format!("joining: waiting for {waits_for}")),
            Phase::Uninitialized => Err(NOT_INITIALIZED.to_owned()),
            Phase::Stopped(why) => Err(format!("raft stopped: {why}")),
            _ if self.replica.leading() == Leading::Unknown => Err("no leader is known".to_owned()),
            _ => Ok(()),
        }
    }
}
