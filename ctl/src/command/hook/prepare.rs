//! Runs before Helm changes anything. Only then can old volumes be told from those of this installation.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};

use super::{Hook, HookError, Replicas, print_note};
use crate::error::Result;
use crate::kubernetes::{History, Kubernetes, NAME};
use crate::session::Session;

pub(super) async fn run(hook: &Hook<'_>, skip_replica_check: bool) -> Result<()> {
    let kubernetes = Kubernetes::of_this_pod(hook.cli).await?;
    let (history, is_upgrade) = hook
        .retry(async || {
            let is_upgrade = kubernetes.get::<StatefulSet>(NAME).await?.is_some();
            let mut marker = hook.marker(&kubernetes).await?;
            let history = match (marker.exists(), marker.history()) {
                // Anything may have happened since the first attempt, also an initialization by hand.
                (true, History::New) => History::Empty,
                (true, history) => history,
                (false, _) if is_upgrade || has_volumes(&kubernetes).await? => History::InUse,
                (false, _) => History::New,
            };
            marker.set(history).await?;
            Ok((history, is_upgrade))
        })
        .await?;
    // An installation that has never worked is mended by an upgrade.
    if is_upgrade && history == History::InUse && !skip_replica_check {
        hook.retry(async || check_replicas(&Session::through(hook.cli, &kubernetes).await?).await)
            .await?;
        print_note("no replica is missing");
    }
    Ok(())
}

/// Whether replicas have left volumes, also in a namespace that was deleted since.
async fn has_volumes(kubernetes: &Kubernetes) -> Result<bool> {
    let is_ours = |claim: &String| {
        claim.strip_prefix("data-quorate-").is_some_and(|ordinal| ordinal.parse::<u32>().is_ok())
    };
    let claim = |claim: PersistentVolumeClaim| claim.metadata.name.filter(is_ours);
    let volume = |volume: PersistentVolume| volume.spec?.claim_ref?.name.filter(is_ours);
    Ok(!kubernetes.list(kubernetes.api(), claim).await?.is_empty()
        || !kubernetes.list(kubernetes.cluster_api(), volume).await?.is_empty())
}

/// The session's endpoints are the replicas after the upgrade. Those that it adds need not answer.
async fn check_replicas(session: &Session) -> Result<()> {
    let leader = match Replicas::ask(session).await {
        Replicas::Led(leader) => leader,
        Replicas::Uninitialized => return Ok(()),
        Replicas::Unknown(states) => return Err(HookError::ReplicaMissing(states).into()),
    };
    for member in leader.members.into_iter().filter(|member| member.voter) {
        let endpoint = session.endpoints.iter().find(|endpoint| endpoint.name == member.name);
        let Some(endpoint) = endpoint else {
            return Err(HookError::MemberDropped(member.name).into());
        };
        // The leader takes a moment to notice a loss, and a replica with an empty disk answers under another id.
        let status = session.client.status_of(endpoint, session.budget()).await;
        let votes = status.is_ok_and(|status| {
            status.id == member.id && matches!(status.role.as_str(), "leader" | "follower")
        });
        if !votes || member.answers == Some(false) {
            return Err(HookError::ReplicaMissing(member.name).into());
        }
    }
    Ok(())
}
