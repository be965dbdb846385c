//! What Kubernetes knows that a recovery needs: the nodes, and the settings that the controller has kept.

use k8s_openapi::api::apps::v1::{DaemonSet, Deployment};
use k8s_openapi::api::core::v1::{Container, Node, PodTemplateSpec};
use kube::api::ObjectMeta;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_proto::v1::{ListedNode, NodeCondition, NodeList};

use crate::settings::{SettingsBackup, SettingsSecrets};
use crate::{Kubernetes, MARKER_NAMESPACE};

/// Quorate in the Kubernetes cluster of the kubeconfig.
pub struct Installation(pub(crate) Kubernetes);

impl Installation {
    /// `None` unless the replicas are reached through Kubernetes. With `--endpoints`, the kubeconfig may be that of another cluster.
    pub async fn find(options: &Options) -> Result<Option<Installation>> {
        if !options.endpoints.is_empty() || options.insecure {
            return Ok(None);
        }
        Ok(Box::pin(Kubernetes::find(options)).await?.map(Installation))
    }

    /// The settings that a controller has kept, with the name of their place.
    pub async fn settings(&self) -> Result<Option<(String, SettingsBackup)>> {
        let controller =
            self.0.get::<Deployment>("quorate-controller").await?.and_then(|it| it.spec);
        let namespace = controller.and_then(|it| {
            setting(&it.template, "--settings-namespace", "QUORATE_SETTINGS_NAMESPACE")
        });
        let mut secrets =
            SettingsSecrets::new(&self.0, namespace.as_deref().unwrap_or(MARKER_NAMESPACE));
        let backup = Box::pin(secrets.read()).await?.cloned();
        Ok(backup.map(|backup| (secrets.name(), backup)))
    }

    /// The nodes that get an agent. `None` if the agents' name for this cluster is not known.
    pub async fn nodes(&self) -> Result<Option<NodeList>> {
        let agents = self.0.get::<DaemonSet>("quorate-agent").await?.and_then(|it| it.spec);
        let Some(cluster) =
            agents.and_then(|it| setting(&it.template, "--cluster", "QUORATE_AGENT_CLUSTER"))
        else {
            return Ok(None);
        };
        let listed = |(name, is_ready)| {
            let condition =
                if is_ready { NodeCondition::Ready } else { NodeCondition::AddressesUnknown };
            ListedNode { name, condition: condition.into(), ..ListedNode::default() }
        };
        let nodes = linux_nodes(&self.0).await?.into_iter().map(listed).collect();
        Ok(Some(NodeList { cluster, nodes, ..NodeList::default() }))
    }
}

/// The value of `FLAG=VALUE` or else of the variable, unless Kubernetes fills it in.
fn setting(pod: &PodTemplateSpec, flag: &str, variable: &str) -> Option<String> {
    let Container { args, env, .. } = pod.spec.as_ref()?.containers.first()?;
    let given = args.iter().flatten().rev().find_map(|it| it.strip_prefix(flag)?.strip_prefix('='));
    let value =
        given.or_else(|| env.iter().flatten().find(|it| it.name == variable)?.value.as_deref());
    value.filter(|it| !it.contains("$(")).map(str::to_owned)
}

/// The nodes that get an agent, and whether each one is ready.
pub(crate) async fn linux_nodes(kubernetes: &Kubernetes) -> Result<Vec<(String, bool)>> {
    let pick = |node: Node| {
        let is_ready = is_ready(&node);
        Some((linux_name(node.metadata)?, is_ready))
    };
    Ok(kubernetes.list(kubernetes.cluster_api(), pick).await?)
}

/// The name of a Node, if it runs Linux.
pub(crate) fn linux_name(node: ObjectMeta) -> Option<String> {
    (node.labels?.get("kubernetes.io/os")? == "linux").then_some(node.name?)
}

pub(crate) fn is_ready(node: &Node) -> bool {
    let mut conditions = node.status.iter().flat_map(|status| status.conditions.iter().flatten());
    conditions.any(|is| is.type_ == "Ready" && is.status == "True")
}
