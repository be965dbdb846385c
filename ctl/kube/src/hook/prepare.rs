//! Runs before Helm changes anything. Only then can old volumes be told from those of this installation.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use quorate_ctl_core::error::Result;
use quorate_ctl_core::output::print_note;
use quorate_ctl_core::query;
use quorate_ctl_core::session::Session;
use quorate_ctl_core::view::findings::{OUTDATED_MS, node_of};
use quorate_proto::v1;

use super::error::HookError;
use super::{Controller, Hook, Replicas, Shared};
use crate::{History, Kubernetes, NAME};

pub(super) async fn run(hook: &Hook<'_>, skip_replica_check: bool) -> Result<()> {
    let kubernetes = Kubernetes::of_this_pod(hook.options)?;
    let (history, is_upgrade) = hook
        .retry(async || {
            let is_upgrade = kubernetes.get::<StatefulSet>(NAME).await?.is_some();
            let mut marker = hook.marker(&kubernetes).await?;
            // Replicas with old volumes would lead at once, and know nothing of the other installation's addresses.
            if let Some(other) = marker.installed_in().filter(|last| *last != kubernetes.namespace)
                && marker.history() == History::InUse
                && has_claims(&kubernetes).await?
            {
                return Err(HookError::OutdatedVolumes(other).into());
            }
            let history = match (marker.exists(), marker.history()) {
                // Anything may have happened since the first attempt, also an initialization by hand.
                (true, History::New) => History::Empty,
                (true, history) => history,
                (false, _) if is_upgrade || has_volumes(&kubernetes).await? => History::InUse,
                (false, _) => History::New,
            };
            prepare_settings(hook, &kubernetes, !is_upgrade && history != History::InUse).await?;
            marker.set(history).await?;
            Ok((history, is_upgrade))
        })
        .await?;
    // An installation that has never worked is mended by an upgrade.
    if !is_upgrade || history != History::InUse {
        return Ok(());
    }
    let check = async || {
        let session = kubernetes.session(hook.options).await?;
        check_replicas(&session, hook.arguments.controller).await?;
        if hook.arguments.enrolment == Some(Shared::Refuse) {
            check_shared_is_unused(&session).await?;
        }
        Ok(())
    };
    if !skip_replica_check {
        return hook.retry(check).await;
    }
    match Box::pin(check()).await {
        Err(error) if !matches!(error.of_part(), Some(HookError::MemberDropped(_))) => {
            print_note("going on although a replica may be missing");
            Ok(())
        }
        result => result,
    }
}

/// Creates the controller's Secrets. A new installation must not get the settings of one that was uninstalled.
async fn prepare_settings(hook: &Hook<'_>, kubernetes: &Kubernetes, is_new: bool) -> Result<()> {
    let Some(controller) = hook.arguments.controller else { return Ok(()) };
    let secrets = hook.settings(kubernetes);
    if is_new {
        secrets.forget().await?;
    }
    if controller != Controller::Off {
        secrets.create().await?;
    }
    Ok(())
}

/// Nodes that are off do not count: they enrol when they are back.
async fn check_shared_is_unused(session: &Session) -> Result<()> {
    if matches!(Replicas::ask(session).await, Replicas::Uninitialized | Replicas::Lost) {
        return Ok(());
    }
    let uses_it = |agent: &&v1::AgentInfo| {
        agent.certificate() == v1::CertificateKind::Shared && agent.age_ms < OUTDATED_MS
    };
    match query::agents(session, None).await?.iter().find(uses_it) {
        Some(agent) => {
            Err(HookError::SharedInUse(format!("node {} still uses", node_of(agent))).into())
        }
        None => Ok(()),
    }
}

/// Whether replicas have left volumes, also in a namespace that was deleted since.
async fn has_volumes(kubernetes: &Kubernetes) -> Result<bool> {
    let volume =
        |volume: PersistentVolume| volume.spec?.claim_ref?.name.filter(|name| is_ours(name));
    Ok(has_claims(kubernetes).await?
        || !kubernetes.list(kubernetes.cluster_api(), volume).await?.is_empty())
}

/// Whether the replicas of this namespace would get existing volumes.
async fn has_claims(kubernetes: &Kubernetes) -> Result<bool> {
    let claim = |claim: PersistentVolumeClaim| claim.metadata.name.filter(|name| is_ours(name));
    Ok(!kubernetes.list(kubernetes.api(), claim).await?.is_empty())
}

fn is_ours(claim: &str) -> bool {
    claim.strip_prefix("data-quorate-").is_some_and(|ordinal| ordinal.parse::<u32>().is_ok())
}

/// The session's endpoints are the replicas after the upgrade. Those that it adds need not answer.
async fn check_replicas(session: &Session, controller: Option<Controller>) -> Result<()> {
    let members = match Replicas::ask(session).await {
        Replicas::Led(leader) => leader.members,
        Replicas::Uninitialized => return Ok(()),
        // Restarts cannot stop what has stopped already, and the next hook waits for the healing.
        Replicas::Lost if controller == Some(Controller::Heals) => return Ok(()),
        Replicas::Lost => return Err(HookError::Lost.into()),
        // The leader may be a replica that the upgrade would delete.
        Replicas::Unknown(states) => {
            let answer = session.client.list_members(v1::ListMembersRequest {}, session.budget());
            answer.await.ok().ok_or(HookError::ReplicaMissing(states))?.members
        }
    };
    let mut missing = Vec::new();
    for member in members.into_iter().filter(|member| member.voter) {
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
            missing.push(member.name);
        }
    }
    if !missing.is_empty() {
        return Err(HookError::ReplicaMissing(missing.join(", ")).into());
    }
    print_note("no replica is missing");
    Ok(())
}
