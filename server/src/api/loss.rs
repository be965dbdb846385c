//! Notices from the calls of nodes that the cluster has gone back in time, and begins a recovery
//! (docs/develop/semantics.md#going-back-in-time).

use quorate_bugs::planted;
use quorate_proto::storage::v1::BeginRecovery;
use quorate_proto::storage::v1::command::Command;
use quorate_proto::v1;
use quorate_state::command::NodeReport;
use quorate_state::record::Cluster;
use quorate_state::types::Revision;
use tonic::Status;

use super::edge::{Call, Edge};
use crate::codec::parse;
use crate::incarnation;
use crate::raft::membership::lost_time;
use crate::raft::replica::Leading;
use crate::runtime::Runtime;

/// Begins a recovery if the caller has seen a later time than this cluster.
pub(super) async fn check_caller<RT: Runtime>(
    edge: &Edge<RT>,
    call: Call<'_, RT>,
    caller: Option<&v1::Caller>,
) -> Result<(), Status> {
    planted!(IgnoresLaterTime => return Ok(()));
    let Some(v1::Caller { incarnation: pinned, seen, .. }) = caller else { return Ok(()) };
    let seen =
        seen.as_ref().map_or(("", None), |it| (&it.incarnation, parse::revision(&it.revision)));
    let known = [(pinned.as_str(), Revision::default()), (seen.0, seen.1.unwrap_or_default())];
    let is_behind = |cluster: &Cluster| {
        known.into_iter().any(|one| incarnation::is_later(one, cluster, RT::wall_ms()))
    };
    recover_if(edge, call, known.map(|(it, _)| it), is_behind).await
}

/// Begins a recovery if the caller has a copy of the settings that this cluster has not given. Below cluster version 5, only its
/// revision and its time show that, and old disks pass both once they have run for as long as the time that they lack.
pub(super) async fn check_kept_settings<RT: Runtime>(
    edge: &Edge<RT>,
    call: Call<'_, RT>,
    request: &v1::BackupSettingsRequest,
) -> Result<(), Status> {
    let Some(seen) = &request.seen else { return Ok(()) };
    let revision = parse::revision(&seen.revision).unwrap_or_default();
    let kept = parse::revision(&request.seen_settings_kept);
    planted!(TrustsSettingsOfOldVolumes => let kept = None);
    let is_behind = |cluster: &Cluster| {
        incarnation::is_later((&seen.incarnation, revision), cluster, RT::wall_ms())
            || seen.incarnation == cluster.incarnation
                && (kept > cluster.settings_kept || request.seen_clock_ns > cluster.clock.0)
    };
    recover_if(edge, call, [&seen.incarnation, ""], is_behind).await
}

async fn recover_if<RT: Runtime>(
    edge: &Edge<RT>,
    call: Call<'_, RT>,
    known: [&str; 2],
    is_behind: impl Fn(&Cluster) -> bool,
) -> Result<(), Status> {
    let behind = || {
        edge.replica
            .machine
            .read(|state| is_behind(state.cluster()).then(|| state.cluster().clone()))
    };
    // A leader without a checkpoint has no state to compare with until it has applied its log.
    let is_replaying = !edge.replica.is_initialized() && edge.replica.leading() == Leading::Here;
    if behind().is_none() && !is_replaying {
        return Ok(());
    }
    // A new leader may not have applied all entries yet.
    Box::pin(edge.linearize(call)).await?;
    let Some(cluster) = behind() else { return Ok(()) };
    let proof = "a caller has had an answer from a later time";
    Box::pin(begin_recovery(edge, call, cluster, known, proof)).await
}

/// Begins a recovery if the state has neither an allocation that a node reports, nor its end. That is still seen after the log has
/// passed the node's revision again.
pub(super) async fn check_report<RT: Runtime>(
    edge: &Edge<RT>,
    call: Call<'_, RT>,
    request: &v1::ReportRequest,
    report: &NodeReport,
) -> Result<(), Status> {
    let incarnations = request.claims.iter().map(|sent| sent.incarnation.as_str());
    let lost = edge.replica.machine.read(|state| {
        let order = |other: &str| incarnation::order(other, state.cluster(), RT::wall_ms());
        let (of, lost) = state.first_forgotten(incarnations.zip(&report.records), order)?;
        Some((state.cluster().clone(), of, format!("it lacks {}", lost.attachment)))
    });
    let Some((cluster, of, proof)) = lost else { return Ok(()) };
    begin_recovery(edge, call, cluster, [of, ""], &proof).await
}

/// `known` are the incarnations that the caller knows.
async fn begin_recovery<RT: Runtime>(
    edge: &Edge<RT>,
    call: Call<'_, RT>,
    cluster: Cluster,
    known: [&str; 2],
    proof: &str,
) -> Result<(), Status> {
    tracing::error!(
        proof,
        "this cluster has lost allocations it had committed (its disks were probably restored from old copies). No \
         new addresses will be assigned until every node has reported the ones it holds. Run `quoratectl recover`, \
         unless the controller heals it"
    );
    let incarnation = incarnation::after::<RT>(&[&cluster.incarnation, known[0], known[1]]);
    // In a task of its own, since the caller may give up.
    drop(RT::spawn(lost_time::shut_out_silent(edge.replica.clone())));
    let begin = BeginRecovery { of: cluster.incarnation, incarnation };
    edge.write(Command::BeginRecovery(begin), call).await.map(drop)
}
