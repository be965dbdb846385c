//! Keeps this Kubernetes cluster registered, with its own replicas or with those of another one.

use k8s_openapi::api::apps::v1::StatefulSet;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::output::print_note;
use quorate_ctl_core::query;
use quorate_ctl_core::session::Session;

use super::Hook;
use super::error::HookError;
use crate::{Kubernetes, NAME, registration};

/// The service account of the chart's agents.
const ACCOUNT: &str = "quorate-agent";

/// Registers the cluster.
pub(super) async fn refresh(hook: &Hook<'_>, kubernetes: &Kubernetes, cluster: &str) -> Result<()> {
    let session = kubernetes.session(hook.options).await?;
    register(hook, kubernetes, &session, cluster).await
}

/// Runs before a chart without replicas is installed, so that no agent starts under a name that is taken.
pub(super) async fn join(hook: &Hook<'_>, kubernetes: &Kubernetes, cluster: &str) -> Result<()> {
    if kubernetes.get::<StatefulSet>(NAME).await?.is_some() {
        return Err(HookError::HasReplicas.into());
    }
    register(hook, kubernetes, &kubernetes.session(hook.options).await?, cluster).await
}

/// Fails while pods of this cluster have addresses from the replicas that it has joined.
pub(super) async fn leave(hook: &Hook<'_>, kubernetes: &Kubernetes, cluster: &str) -> Result<()> {
    let unknown = |why: Error| HookError::UseUnknown(why.to_string());
    let session = kubernetes.session(hook.options).await.map_err(unknown)?;
    if query::first_node(&session, cluster).await.map_err(unknown)?.recovering {
        return Err(HookError::UseUnknown("the cluster is recovering".to_owned()).into());
    }
    let nodes = query::node_infos_of(&session, cluster).await.map_err(unknown)?;
    match nodes.iter().map(|node| node.attachments.saturating_sub(node.imported)).sum() {
        0 => {
            print_note(&format!(
                "no address is in use. Next, an admin runs `quoratectl kubernetes forget {cluster}`"
            ));
            Ok(())
        }
        count => Err(HookError::AddressesInUse(count).into()),
    }
}

async fn register(
    hook: &Hook<'_>,
    kubernetes: &Kubernetes,
    session: &Session,
    cluster: &str,
) -> Result<()> {
    let account = (kubernetes.namespace.as_str(), ACCOUNT);
    print_note(&registration::register(hook.options, session, cluster, account).await?);
    Ok(())
}
