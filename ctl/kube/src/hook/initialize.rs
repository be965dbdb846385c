//! Initializes empty replicas, in the way that the marker allows.
//!
//! **Invariant:** `--fresh` is sent at most once for a marker, since the marker is changed before the request.

use std::collections::HashSet;

use k8s_openapi::api::apps::v1::DaemonSet;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::output::print_note;
use quorate_ctl_core::session::Session;
use quorate_ctl_core::{initialize, query};
use quorate_proto::v1;

use super::error::HookError;
use super::{Controller, Hook, Replicas, register};
use crate::installation::linux_nodes;
use crate::{History, Kubernetes};

pub(super) async fn run(hook: &Hook<'_>, cluster: &str) -> Result<()> {
    let kubernetes = Kubernetes::of_this_pod(hook.options)?;
    let history = hook.retry(async || initialize(hook, &kubernetes, cluster).await).await?;
    print_note("the cluster assigns addresses");
    // Without a controller, its settings would grow old, and a later one could load them.
    if hook.arguments.controller == Some(Controller::Off) {
        hook.retry(async || hook.settings(&kubernetes).forget().await).await?;
    }
    // In an upgrade, nodes keep their plugin while their agents are replaced.
    if history != History::InUse {
        hook.retry(async || check_agents(&kubernetes).await).await?;
        if hook.arguments.enrolment.is_some() {
            hook.retry(async || check_calls(hook, &kubernetes, cluster).await).await?;
        }
        print_note("the agents are ready");
    }
    Ok(())
}

/// Returns the history that the marker had before.
async fn initialize(hook: &Hook<'_>, kubernetes: &Kubernetes, cluster: &str) -> Result<History> {
    let session = kubernetes.session(hook.options).await?;
    let mut marker = hook.marker(kubernetes).await?;
    let history = marker.history();
    let heals = hook.arguments.controller == Some(Controller::Heals)
        && Box::pin(hook.settings(kubernetes).read()).await?.is_some();
    match Replicas::ask(&session).await {
        Replicas::Unknown(states) => return Err(HookError::ReplicasNotReady(states).into()),
        Replicas::Uninitialized | Replicas::Lost if heals => return Err(HookError::Healing.into()),
        Replicas::Lost => return Err(HookError::Lost.into()),
        Replicas::Uninitialized => {
            let fresh = history == History::New;
            if fresh {
                marker.set(History::Empty).await?;
            }
            initialize::run(&session, &[], fresh).await?;
        }
        Replicas::Led(_) => {}
    }
    // Before a recovery: new nodes can report only after they have enrolled.
    if hook.arguments.enrolment.is_some() {
        match Box::pin(register::refresh(hook, kubernetes, cluster)).await {
            // The nodes have certificates, and the CronJob tries again.
            Err(error) if history == History::InUse && !error.is_unreachable() => {
                print_note(&format!("warning: new nodes cannot enrol: {error}"))
            }
            result => result?,
        }
    }
    let is_recovering = query::is_recovering(&session).await?;
    if is_recovering && heals {
        return Err(HookError::Healing.into());
    }
    let gives_addresses = !is_recovering
        || (history != History::InUse && finish_if_empty(&session, kubernetes, cluster).await?);
    marker.set(History::InUse).await?;
    if gives_addresses { Ok(history) } else { Err(HookError::Recovering.into()) }
}

/// Finishes the recovery once every node has reported that it holds nothing. Returns false if one holds an address:
/// then there was a cluster that the marker does not know, and it may have had reservations.
async fn finish_if_empty(
    session: &Session,
    kubernetes: &Kubernetes,
    cluster: &str,
) -> Result<bool> {
    let known = query::node_infos(session).await?;
    if known.iter().any(|info| info.attachments > 0) {
        return Ok(false);
    }
    let reported = known.into_iter().filter(|info| info.standing() == v1::ReportStanding::Reported);
    let reported: HashSet<v1::Node> = reported.filter_map(|info| info.node).collect();
    let node = |(name, _)| v1::Node { cluster: cluster.to_owned(), name };
    let nodes: Vec<_> = linux_nodes(kubernetes).await?.into_iter().map(node).collect();
    if let Some(silent) = nodes.iter().find(|node| !reported.contains(node)) {
        return Err(HookError::NodeSilent(format!("{cluster}/{}", silent.name)).into());
    }
    let answer = session.client.finish_recovery(
        v1::FinishRecoveryRequest { nodes, ..Default::default() },
        session.budget(),
    );
    answer.await.map_err(Error::call("the recovery was not finished"))?;
    Ok(true)
}

/// Fails until every node that is ready has an agent that is.
async fn check_agents(kubernetes: &Kubernetes) -> Result<()> {
    let wanted = linux_nodes(kubernetes).await?.iter().filter(|(_, is_ready)| *is_ready).count();
    let status = kubernetes.get::<DaemonSet>("quorate-agent").await?.and_then(|set| set.status);
    let ready = status.and_then(|status| usize::try_from(status.number_ready).ok()).unwrap_or(0);
    if ready < wanted {
        return Err(HookError::AgentsNotReady { ready, wanted }.into());
    }
    Ok(())
}

/// Fails until the agent of every node that is ready has called. An agent counts as ready even while it waits to enrol.
pub(super) async fn check_calls(
    hook: &Hook<'_>,
    kubernetes: &Kubernetes,
    cluster: &str,
) -> Result<()> {
    let known = query::node_infos_of(&kubernetes.session(hook.options).await?, cluster).await?;
    let known: HashSet<String> =
        known.into_iter().filter_map(|info| Some(info.node?.name)).collect();
    let silent = linux_nodes(kubernetes)
        .await?
        .into_iter()
        .find(|(name, is_ready)| *is_ready && !known.contains(name));
    silent.map_or(Ok(()), |(name, _)| Err(HookError::AgentSilent(name).into()))
}
