//! Gives the replicas what they need to verify the tokens of a Kubernetes cluster without its API.

use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::session::Session;
use quorate_proto::v1;
use serde_json::Value;

use crate::{Kubernetes, KubernetesError};

/// Registers the cluster of the kubeconfig or of this pod, with the namespace and name of its agents'
/// service account. Returns a sentence about the result.
pub async fn register(
    options: &Options,
    session: &Session,
    name: &str,
    (namespace, account): (&str, &str),
) -> Result<String> {
    let kubernetes = Kubernetes::of_this_pod(options)?;
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let cluster = v1::KubernetesCluster {
        name: name.to_owned(),
        uid: text(&read(&kubernetes, "/api/v1/namespaces/kube-system").await?["metadata"]["uid"]),
        issuer: text(&read(&kubernetes, "/.well-known/openid-configuration").await?["issuer"]),
        account: format!("system:serviceaccount:{namespace}:{account}"),
        keys: read(&kubernetes, "/openid/v1/jwks").await?.to_string(),
    };
    let request = v1::RegisterClusterRequest { cluster: Some(cluster) };
    let answer = session.client.register_cluster(request, session.budget()).await;
    let changed = answer.map_err(Error::call("the Kubernetes cluster was not registered"))?.changed;
    Ok(format!(
        "Kubernetes cluster {name} is {} with its present keys",
        if changed { "now registered" } else { "already registered" }
    ))
}

async fn read(kubernetes: &Kubernetes, path: &'static str) -> Result<Value, KubernetesError> {
    let mut request = http::Request::new(Vec::new());
    *request.uri_mut() = http::Uri::from_static(path);
    match kubernetes
        .request(format!("read {path}"), kubernetes.login.client().request(request))
        .await
    {
        Err(KubernetesError::Refused { code: 404, .. }) => Err(KubernetesError::NoTokenKeys(path)),
        answer => answer,
    }
}
