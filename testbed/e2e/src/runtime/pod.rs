//! Pods as kubelet creates them: sandboxes, by calls of the CRI service.

use std::time::Duration;

use anyhow::{Context, Result};
use quorate_cri::v1::runtime_service_client::RuntimeServiceClient;
use quorate_cri::v1::{
    ContainerConfig, CreateContainerRequest, LinuxPodSandboxConfig, ListPodSandboxRequest,
    PodSandbox, PodSandboxConfig, PodSandboxMetadata, PodSandboxStatusRequest,
    RemoveContainerRequest, RemovePodSandboxRequest, RunPodSandboxRequest, StartContainerRequest,
    StopContainerRequest, StopPodSandboxRequest, VersionRequest,
};
use serde_json::Value;
use tonic::transport::Channel;
use tonic::{Request, Status};

use super::cgroups;

/// The deadline that kubelet gives its calls.
pub(crate) const DEADLINE: Duration = Duration::from_secs(120);

/// The identity of a pod, and the number of its sandbox.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Pod {
    /// Its name.
    pub(crate) name: String,
    /// Its uid. A pod that is created again with the same name has another one.
    pub(crate) uid: String,
    /// The number of the sandbox, from 0.
    pub(crate) attempt: u32,
}

impl Pod {
    /// A pod's first sandbox.
    pub(crate) fn new(name: &str) -> Pod {
        Pod { name: name.to_owned(), uid: format!("uid-of-{name}"), attempt: 0 }
    }

    /// The first sandboxes of the pods `PREFIX-0`, `PREFIX-1` and so on.
    pub(crate) fn numbered(prefix: &str, count: usize) -> Vec<Pod> {
        (0..count).map(|i| Pod::new(&format!("{prefix}-{i}"))).collect()
    }

    /// Its next sandbox.
    #[must_use]
    pub(crate) fn again(&self) -> Pod {
        Pod { attempt: self.attempt + 1, ..self.clone() }
    }

    /// The configuration of the sandbox.
    pub(crate) fn config(&self) -> PodSandboxConfig {
        PodSandboxConfig {
            metadata: Some(PodSandboxMetadata {
                name: self.name.clone(),
                uid: self.uid.clone(),
                namespace: "default".to_owned(),
                attempt: self.attempt,
            }),
            hostname: self.name.clone(),
            linux: Some(LinuxPodSandboxConfig {
                cgroup_parent: cgroups::parent(),
                ..LinuxPodSandboxConfig::default()
            }),
            ..PodSandboxConfig::default()
        }
    }
}

/// A client of a runtime's CRI service.
#[derive(Clone)]
pub(crate) struct Cri(RuntimeServiceClient<Channel>);

impl Cri {
    pub(super) fn new(channel: Channel) -> Cri {
        Cri(quorate_cri::runtime(channel))
    }

    /// Checks that the service answers.
    ///
    /// # Errors
    /// It does not.
    pub(crate) async fn version(&self) -> Result<(), Status> {
        let request = within(VersionRequest::default(), Duration::from_secs(5));
        self.0.clone().version(request).await.map(drop)
    }

    /// Creates a sandbox, and returns its id.
    ///
    /// # Errors
    /// The error of the runtime, which kubelet puts into the pod's event.
    pub(crate) async fn run(&self, pod: &Pod) -> Result<String, Status> {
        self.run_config(pod.config(), DEADLINE).await
    }

    /// The same, with another configuration and deadline.
    ///
    /// # Errors
    /// The error of the runtime.
    pub(crate) async fn run_config(
        &self,
        config: PodSandboxConfig,
        deadline: Duration,
    ) -> Result<String, Status> {
        let request = RunPodSandboxRequest { config: Some(config), runtime_handler: String::new() };
        let response = self.0.clone().run_pod_sandbox(within(request, deadline)).await?;
        Ok(response.into_inner().pod_sandbox_id)
    }

    /// Starts a container in a sandbox, and returns its id.
    ///
    /// # Errors
    /// The error of the runtime.
    pub(crate) async fn start_container(
        &self,
        sandbox: &str,
        sandbox_config: &PodSandboxConfig,
        config: ContainerConfig,
    ) -> Result<String, Status> {
        let create = CreateContainerRequest {
            pod_sandbox_id: sandbox.to_owned(),
            config: Some(config),
            sandbox_config: Some(sandbox_config.clone()),
        };
        let created = self.0.clone().create_container(within(create, DEADLINE)).await?;
        let container_id = created.into_inner().container_id;
        let start = StartContainerRequest { container_id: container_id.clone() };
        self.0.clone().start_container(within(start, DEADLINE)).await?;
        Ok(container_id)
    }

    /// Stops a container with SIGTERM, and removes it.
    ///
    /// # Errors
    /// The error of the runtime.
    pub(crate) async fn remove_container(&self, id: &str) -> Result<(), Status> {
        let container_id = id.to_owned();
        let stop = StopContainerRequest { container_id: container_id.clone(), timeout: 10 };
        self.0.clone().stop_container(within(stop, DEADLINE)).await?;
        let remove = RemoveContainerRequest { container_id };
        self.0.clone().remove_container(within(remove, DEADLINE)).await?;
        Ok(())
    }

    /// Stops and removes a sandbox.
    ///
    /// # Errors
    /// The error of the runtime.
    pub(crate) async fn remove(&self, id: &str) -> Result<(), Status> {
        let pod_sandbox_id = id.to_owned();
        let stop = StopPodSandboxRequest { pod_sandbox_id: pod_sandbox_id.clone() };
        self.0.clone().stop_pod_sandbox(within(stop, DEADLINE)).await?;
        let remove = RemovePodSandboxRequest { pod_sandbox_id };
        self.0.clone().remove_pod_sandbox(within(remove, DEADLINE)).await?;
        Ok(())
    }

    /// All sandboxes, in any state.
    ///
    /// # Errors
    /// It does not answer.
    pub(crate) async fn sandboxes(&self) -> Result<Vec<PodSandbox>> {
        let request = within(ListPodSandboxRequest::default(), DEADLINE);
        let response = self.0.clone().list_pod_sandbox(request).await.context("ListPodSandbox")?;
        Ok(response.into_inner().items)
    }

    /// The path of a sandbox's network namespace; empty if the runtime does not report one.
    ///
    /// # Errors
    /// It does not know the sandbox.
    pub(crate) async fn netns(&self, id: &str) -> Result<String> {
        let request = PodSandboxStatusRequest { pod_sandbox_id: id.to_owned(), verbose: true };
        let response = self.0.clone().pod_sandbox_status(within(request, DEADLINE)).await?;
        let info = response.into_inner().info;
        let info: Value = serde_json::from_str(info.get("info").map_or("{}", String::as_str))?;
        let namespaces = info["runtimeSpec"]["linux"]["namespaces"].as_array();
        let network = namespaces.into_iter().flatten().find(|other| other["type"] == "network");
        Ok(network.and_then(|network| network["path"].as_str()).unwrap_or_default().to_owned())
    }

    /// Removes all sandboxes.
    ///
    /// # Errors
    /// One cannot be removed.
    pub(crate) async fn remove_all(&self) -> Result<()> {
        for sandbox in self.sandboxes().await? {
            let name = || format!("removing {:?}", sandbox.metadata);
            self.remove(&sandbox.id).await.with_context(name)?;
        }
        Ok(())
    }
}

/// A request with a deadline.
fn within<T>(message: T, deadline: Duration) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(deadline);
    request
}
