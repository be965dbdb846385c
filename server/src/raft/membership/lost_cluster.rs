//! How a replica leaves a cluster that can never run again (docs/develop/replication.md#a-lost-cluster).
//!
//! It keeps its state in a file, sets its data aside, and starts again as an empty replica. Each of these steps begins with a
//! mark on the disk, so a crash only delays it. [`super::form`] then makes a new cluster from that file.

use std::io;
use std::time::Duration;

use openraft::storage::RaftLogReader;
use quorate_bugs::planted;
use quorate_proto::sources;

use super::startup_check::{self, PeerAnswers};
use super::trust::everybody;
use crate::codec::view;
use crate::raft::replica::{Leading, Replica};
use crate::runtime::Runtime;
use crate::settings::PeerAddress;
use crate::storage::sources::Sources;
use crate::storage::state::head_of;
use crate::storage::{Disk, DiskError, LogStore, StateMachine, StopReason};
use crate::types::{Entry, TypeConfig};

/// Time for the response to leave before the replica stops.
const STOP_AFTER: Duration = Duration::from_millis(50);

/// Whether the cluster on this replica's disk was closed, or has lost so many voters that it cannot elect a leader.
pub(crate) async fn is_lost<RT: Runtime>(replica: &Replica<RT>) -> bool {
    if replica.log.is_empty() {
        return false;
    }
    if replica.machine.read(|state| state.cluster().is_closed) {
        return true;
    }
    let members = replica.stored_membership();
    let all = everybody(&replica.configured, &members);
    let answers = startup_check::ask_peers::<RT>(&replica.identity, &all, &replica.peers).await;
    planted!(CountsSilentAsLost if 2 * answers.answered().len() < all.len() => return true);
    answers.lack_majority(replica.identity.id, &members, &all)
}

/// Whether most replicas have gone on in another cluster, which this one has to join.
///
/// That is the successor of its own cluster, or an earlier attempt to form one. The founder of that attempt can return before
/// the new cluster has a leader, and win the empty replicas back. A cluster that still recovers has assigned nothing, so it
/// gives way.
pub(crate) fn is_left_behind(
    answers: &PeerAnswers,
    configured: &[PeerAddress],
    disk: &Disk,
    machine: &StateMachine,
) -> bool {
    let has_won = |earlier: &String| answers.majority_is_in(earlier, configured);
    answers.is_replaced(configured)
        || disk.identity().replaced.iter().any(has_won)
            && machine.read(|state| state.cluster().recovering.is_some())
}

/// Why a running replica has to start again with an empty disk, if it has to.
pub(super) fn reason_to_leave<RT: Runtime>(
    replica: &Replica<RT>,
    answers: &PeerAnswers,
    configured: &[PeerAddress],
) -> Option<StopReason> {
    if answers.is_removed() {
        return Some(StopReason::Removed);
    }
    is_left_behind(answers, configured, &replica.disk, &replica.machine)
        .then_some(StopReason::ClusterLost)
}

/// Gives the cluster up, and stops the replica. Its next start goes on with [`keep_state`].
pub(crate) fn leave<RT: Runtime>(replica: &Replica<RT>) -> Result<(), DiskError> {
    replica.disk.begin_recovery()?;
    let log = replica.log.clone();
    drop(RT::spawn(async move {
        RT::sleep(STOP_AFTER).await;
        log.fail(StopReason::ClusterLost);
    }));
    Ok(())
}

/// Keeps the state of a replica whose Raft does not run, unless the state that it has kept earlier is newer.
pub(crate) async fn keep_state<RT: Runtime>(
    disk: &Disk,
    log: &LogStore,
    machine: &StateMachine,
) -> io::Result<()> {
    planted!(KeepsNoState => return Ok(()));
    replay(log, machine).await?;
    let (files, now) = (Sources::of(disk), RT::wall_ms());
    let own = machine.read(|state| head_of(state.cluster(), now));
    let is_older =
        files.kept().is_some_and(|kept| sources::newest_settings(&[&own, &kept]) == Some(1));
    if own.cluster_id.is_empty() || is_older {
        return Ok(());
    }
    let term = machine.applied().map_or(0, |last| last.leader_id.term);
    let state = machine.export(now).await.map_err(io::Error::other)?;
    files.keep(state.with_past(disk.identity().replaced, term))
}

/// Deletes the kept state once this replica is part of a cluster that has no use for it.
pub(super) fn forget_kept_state<RT: Runtime>(replica: &Replica<RT>) {
    let Some(kept) = replica.sources.kept() else { return };
    let may_be_needed = replica.machine.read(|state| {
        let cluster = state.cluster();
        let is_newer =
            cluster.basis.as_deref().is_some_and(|it| sources::improves(&kept, &view::basis(it)));
        cluster.version == 0 || cluster.is_closed || is_newer
    });
    if !may_be_needed
        && replica.leading() != Leading::Unknown
        && let Err(error) = replica.sources.forget_kept()
    {
        tracing::debug!(%error, "cannot delete the state that was kept of a lost cluster");
    }
}

/// Applies the rest of the log, committed or not: an entry may have been acknowledged by this replica and one that is
/// lost.
pub(crate) async fn replay(log: &LogStore, machine: &StateMachine) -> io::Result<()> {
    let next = || machine.applied().map_or(0, |applied| applied.index + 1);
    while let Some(entries) = entries(log, next()).await? {
        entries.into_iter().try_for_each(|entry| machine.replay(entry))?;
    }
    Ok(())
}

/// The next entries of the log; `None` at its end.
pub(crate) async fn entries(log: &LogStore, from: u64) -> io::Result<Option<Vec<Entry>>> {
    let mut reader = log.clone();
    let entries =
        RaftLogReader::<TypeConfig>::limited_get_log_entries(&mut reader, from, u64::MAX).await?;
    Ok((!entries.is_empty()).then_some(entries))
}
