//! Gives a new volume to a replica whose own is on a node that is gone (docs/operate/replicas.md#a-replicas-node-is-gone).

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::{
    Node, NodeSelectorRequirement, NodeSelectorTerm, PersistentVolume, PersistentVolumeClaim, Pod,
};
use kube::ResourceExt as _;
use kube::api::{DeleteParams, ListParams, Preconditions};
use kube::core::PartialObjectMeta;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::replicas::look;
use quorate_ctl_recovery::Look;
use quorate_text::duration::roughly;
use tokio::time::Instant;

use super::Controller;
use crate::{Kubernetes, Object};

/// The replicas that wait for a volume which no node has, and since when.
#[derive(Default)]
pub(super) struct Stranded(BTreeMap<String, Instant>);

impl Stranded {
    /// Takes every look. A volume is deleted only if each look for this long has shown that it is not needed.
    pub(super) async fn check(
        &mut self,
        controller: &Controller,
        look: &Look,
        wait: Duration,
    ) -> Result<()> {
        let before = std::mem::take(&mut self.0);
        for name in look.dispensable() {
            let Some((pod, claim)) = find(&controller.kubernetes, &name).await? else { continue };
            let since = before.get(&name).copied().unwrap_or_else(Instant::now);
            if !before.contains_key(&name) {
                let note = format!(
                    "the volume of {name} is on a node that is gone. Unless that returns within {}, the controller gives the \
                     replica a new volume",
                    roughly(wait.as_millis().try_into().unwrap_or(u64::MAX))
                );
                controller.announce_replicas("VolumeStranded", &note).await;
            }
            self.0.insert(name.clone(), since);
            if since.elapsed() >= wait {
                replace(controller, &name, (&pod, &claim)).await?;
            }
        }
        Ok(())
    }
}

/// The pod and the claim of a replica, if no node has its volume.
async fn find(kubernetes: &Kubernetes, name: &str) -> Result<Option<(Pod, PersistentVolumeClaim)>> {
    let Some(pod) = kubernetes.get::<Pod>(name).await? else { return Ok(None) };
    let claim = kubernetes.get::<PersistentVolumeClaim>(&format!("data-{name}")).await?;
    let Some(claim) = claim else { return Ok(None) };
    let Some(name) = claim.spec.as_ref().and_then(|it| it.volume_name.as_ref()) else {
        return Ok(None);
    };
    let (what, api) = (format!("read PersistentVolume {name}"), kubernetes.cluster_api());
    let volume: Option<PersistentVolume> = kubernetes.request(what, api.get_opt(name)).await?;
    let Some(volume) = volume else { return Ok(None) };
    let bound = claim.creation_timestamp().max(volume.creation_timestamp());
    let spec = volume.spec.unwrap_or_default();
    let Some(affinity) = spec.node_affinity.and_then(|it| it.required) else { return Ok(None) };
    // A new machine under the old name gets the pod, but lacks the folder.
    let cannot_mount =
        spec.local.is_some() && pod.spec.as_ref().is_some_and(|it| it.node_name.is_some());
    let may_have_it = |node: PartialObjectMeta<Node>| {
        (!cannot_mount || node.creation_timestamp() <= bound).then_some(())
    };
    for term in &affinity.node_selector_terms {
        let Some(selector) = selector_of(term) else { return Ok(None) };
        if !kubernetes
            .list_where("nodes", kubernetes.cluster_api(), selector, may_have_it)
            .await?
            .is_empty()
        {
            return Ok(None);
        }
    }
    Ok(Some((pod, claim)))
}

/// Lists the nodes of a term. `None` if a list cannot express it.
fn selector_of(term: &NodeSelectorTerm) -> Option<ListParams> {
    let label = |NodeSelectorRequirement { key, operator, values }: &NodeSelectorRequirement| {
        let values = values.as_deref().unwrap_or_default().join(",");
        match operator.as_str() {
            "In" => Some(format!("{key} in ({values})")),
            "NotIn" => Some(format!("{key} notin ({values})")),
            "Exists" => Some(key.clone()),
            "DoesNotExist" => Some(format!("!{key}")),
            _ => None,
        }
    };
    let field = |it: &NodeSelectorRequirement| match (it.operator.as_str(), it.values.as_deref()?) {
        ("In", [value]) => Some(format!("{}={value}", it.key)),
        _ => None,
    };
    let labels: Vec<String> =
        term.match_expressions.iter().flatten().map(label).collect::<Option<_>>()?;
    let fields: Vec<String> =
        term.match_fields.iter().flatten().map(field).collect::<Option<_>>()?;
    Some(ListParams::default().labels(&labels.join(",")).fields(&fields.join(",")))
}

async fn replace(
    controller: &Controller,
    name: &String,
    (pod, claim): (&Pod, &PersistentVolumeClaim),
) -> Result<()> {
    // The requests to Kubernetes can have taken long.
    if !look(&controller.session).await?.0.dispensable().contains(name) {
        return Ok(());
    }
    if claim.metadata.deletion_timestamp.is_none() {
        delete(&controller.kubernetes, claim).await?;
        controller.health.count("volume_replaced");
        let note = format!(
            "the controller has deleted the claim of {name}, which copies the data from the other replicas"
        );
        controller.announce_replicas("VolumeReplaced", &note).await;
    }
    // Kubernetes keeps the claim while a pod on a node uses it.
    delete(&controller.kubernetes, pod).await
}

/// Deletes exactly this object, and not one that has taken its name.
async fn delete<K: Object<Scope = NamespaceResourceScope>>(
    kubernetes: &Kubernetes,
    object: &K,
) -> Result<()> {
    let (name, uid) = (object.name_any(), object.uid());
    let only = DeleteParams::default().preconditions(Preconditions { uid, resource_version: None });
    let (what, api) = (format!("delete {} {name}", K::kind(&())), kubernetes.api::<K>());
    match kubernetes.request(what, api.delete(&name, &only)).await {
        // Another controller was faster.
        Err(error) if !error.is_outdated() => Err(error.into()),
        Ok(_) | Err(_) => Ok(()),
    }
}
