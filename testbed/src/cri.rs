//! The container runtime of a node, as far as the agent uses it: lists sandboxes and the paths of their network
//! namespaces. Sandboxes that are still being created are not listed.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result};
use parking_lot::Mutex;
use quorate_cri::v1;
use quorate_cri::v1::runtime_service_server::{RuntimeService, RuntimeServiceServer};
use serde_json::json;
use tokio::net::UnixListener;
use tokio::task::JoinHandle;
use tonic::{Request, Response, Status};

/// A running server. Stops when dropped.
pub struct Runtime {
    socket: PathBuf,
    sandboxes: Sandboxes,
    serving: JoinHandle<()>,
}

#[derive(Clone, Default)]
struct Sandboxes(Arc<Mutex<BTreeMap<String, Sandbox>>>);

#[derive(Clone)]
struct Sandbox {
    ready: bool,
    netns: PathBuf,
    pod: Option<v1::PodSandboxMetadata>,
}

impl Runtime {
    /// Starts the server without any sandbox.
    ///
    /// # Errors
    /// The socket cannot be created.
    pub fn serve(socket: PathBuf) -> Result<Runtime> {
        let listener = UnixListener::bind(&socket).with_context(|| socket.display().to_string())?;
        let incoming = futures::stream::unfold(listener, async |listener| {
            let accepted = listener.accept().await.map(|(stream, _)| stream);
            Some((accepted, listener))
        });
        let sandboxes = Sandboxes::default();
        let service = RuntimeServiceServer::new(sandboxes.clone());
        let serving = tokio::spawn(async move {
            let server = tonic::transport::Server::builder().add_service(service);
            // If serving fails, the agent logs that it cannot reach the runtime.
            drop(server.serve_with_incoming(incoming).await);
        });
        Ok(Runtime { socket, sandboxes, serving })
    }

    /// Path of the socket.
    pub fn socket(&self) -> &Path {
        &self.socket
    }

    /// Adds a running sandbox.
    pub fn add(&self, id: &str, netns: &Path) {
        self.add_for(None, id, netns);
    }

    /// Adds a running sandbox, and names its pod.
    pub fn add_for(&self, pod: Option<v1::PodSandboxMetadata>, id: &str, netns: &Path) {
        let sandbox = Sandbox { ready: true, netns: netns.to_owned(), pod };
        self.sandboxes.0.lock().insert(id.to_owned(), sandbox);
    }

    /// Marks a sandbox as not ready. It is still listed.
    pub fn stop(&self, id: &str) {
        if let Some(sandbox) = self.sandboxes.0.lock().get_mut(id) {
            sandbox.ready = false;
        }
    }

    /// Removes a sandbox.
    pub fn remove(&self, id: &str) {
        self.sandboxes.0.lock().remove(id);
    }
}

impl Drop for Runtime {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

impl Sandbox {
    fn state(&self) -> i32 {
        let state = if self.ready {
            v1::PodSandboxState::SandboxReady
        } else {
            v1::PodSandboxState::SandboxNotready
        };
        state.into()
    }

    /// Answers like containerd, which puts the path of the network namespace into the untyped part.
    fn status(&self, id: String) -> v1::PodSandboxStatusResponse {
        let network = v1::NamespaceMode::Pod.into();
        let options = v1::NamespaceOption { network, ..Default::default() };
        let namespaces = Some(v1::Namespace { options: Some(options) });
        let status = v1::PodSandboxStatus {
            id,
            metadata: self.pod.clone(),
            state: self.state(),
            linux: Some(v1::LinuxPodSandboxStatus { namespaces }),
            ..Default::default()
        };
        let info = json!({"runtimeSpec": {"linux": {"namespaces": [
            {"type": "pid"}, {"type": "network", "path": self.netns}]}}});
        let info = [("info".to_owned(), info.to_string())].into();
        v1::PodSandboxStatusResponse { status: Some(status), info }
    }
}

fn not_supported<T>() -> Result<Response<T>, Status> {
    Err(Status::unimplemented("the agent does not need this"))
}

#[tonic::async_trait]
impl RuntimeService for Sandboxes {
    async fn list_pod_sandbox(
        &self,
        request: Request<v1::ListPodSandboxRequest>,
    ) -> Result<Response<v1::ListPodSandboxResponse>, Status> {
        if request.into_inner().filter.is_some() {
            return Err(Status::unimplemented("the agent lists all sandboxes"));
        }
        let sandboxes = self.0.lock();
        let items = sandboxes.iter().map(|(id, sandbox)| v1::PodSandbox {
            id: id.clone(),
            metadata: sandbox.pod.clone(),
            state: sandbox.state(),
            ..Default::default()
        });
        Ok(Response::new(v1::ListPodSandboxResponse { items: items.collect() }))
    }

    async fn pod_sandbox_status(
        &self,
        request: Request<v1::PodSandboxStatusRequest>,
    ) -> Result<Response<v1::PodSandboxStatusResponse>, Status> {
        let id = request.into_inner().pod_sandbox_id;
        match self.0.lock().get(&id) {
            Some(sandbox) => Ok(Response::new(sandbox.status(id.clone()))),
            None => Err(Status::not_found("no such sandbox")),
        }
    }

    async fn version(
        &self,
        _request: Request<v1::VersionRequest>,
    ) -> Result<Response<v1::VersionResponse>, Status> {
        not_supported()
    }

    async fn status(
        &self,
        _request: Request<v1::StatusRequest>,
    ) -> Result<Response<v1::StatusResponse>, Status> {
        not_supported()
    }

    async fn run_pod_sandbox(
        &self,
        _request: Request<v1::RunPodSandboxRequest>,
    ) -> Result<Response<v1::RunPodSandboxResponse>, Status> {
        not_supported()
    }

    async fn stop_pod_sandbox(
        &self,
        _request: Request<v1::StopPodSandboxRequest>,
    ) -> Result<Response<v1::StopPodSandboxResponse>, Status> {
        not_supported()
    }

    async fn remove_pod_sandbox(
        &self,
        _request: Request<v1::RemovePodSandboxRequest>,
    ) -> Result<Response<v1::RemovePodSandboxResponse>, Status> {
        not_supported()
    }

    async fn list_containers(
        &self,
        _request: Request<v1::ListContainersRequest>,
    ) -> Result<Response<v1::ListContainersResponse>, Status> {
        not_supported()
    }

    async fn create_container(
        &self,
        _request: Request<v1::CreateContainerRequest>,
    ) -> Result<Response<v1::CreateContainerResponse>, Status> {
        not_supported()
    }

    async fn start_container(
        &self,
        _request: Request<v1::StartContainerRequest>,
    ) -> Result<Response<v1::StartContainerResponse>, Status> {
        not_supported()
    }

    async fn stop_container(
        &self,
        _request: Request<v1::StopContainerRequest>,
    ) -> Result<Response<v1::StopContainerResponse>, Status> {
        not_supported()
    }

    async fn remove_container(
        &self,
        _request: Request<v1::RemoveContainerRequest>,
    ) -> Result<Response<v1::RemoveContainerResponse>, Status> {
        not_supported()
    }

    async fn exec_sync(
        &self,
        _request: Request<v1::ExecSyncRequest>,
    ) -> Result<Response<v1::ExecSyncResponse>, Status> {
        not_supported()
    }
}
