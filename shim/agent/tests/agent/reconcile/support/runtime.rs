//! A fake container runtime on a Unix socket, with scripted pod sandboxes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use quorate_cri::v1;
use quorate_cri::v1::runtime_service_server::{RuntimeService, RuntimeServiceServer};
use serde_json::json;
use tokio::net::UnixListener;
use tokio::task::JoinHandle;
use tokio_stream::wrappers::UnixListenerStream;
use tonic::{Request, Response, Status};

/// A pod sandbox.
#[derive(Clone, Debug)]
pub(crate) struct Sandbox {
    /// Up to the first dot, also the name of its pod.
    pub(crate) id: String,
    pub(crate) ready: bool,
    /// Path of its network namespace. `None` if it uses the host's; empty if the runtime does not
    /// report it.
    pub(crate) netns: Option<String>,
}

/// A running sandbox with its namespace at this path.
pub(crate) fn ready(id: &str, netns: &str) -> Sandbox {
    Sandbox { id: id.into(), ready: true, netns: Some(netns.into()) }
}

/// A stopped sandbox that the runtime still lists.
pub(crate) fn stopped(id: &str) -> Sandbox {
    Sandbox { id: id.into(), ready: false, netns: Some(String::new()) }
}

type Script = Box<dyn FnMut(usize) -> Result<Vec<Sandbox>, Status> + Send>;

#[derive(Default)]
struct Shared {
    /// Gives the answer for each listing by its number, from 0.
    script: Mutex<Option<Script>>,
    listings: Mutex<usize>,
    filtered: Mutex<bool>,
    last: Mutex<BTreeMap<String, Sandbox>>,
    /// Answers for single sandboxes that differ from the last listing.
    statuses: Mutex<BTreeMap<String, Option<Sandbox>>>,
    asked: Mutex<Vec<String>>,
}

/// A running server. Dropping it stops the server.
pub(crate) struct Runtime {
    pub(crate) socket: PathBuf,
    shared: Arc<Shared>,
    serving: JoinHandle<()>,
}

impl Runtime {
    /// A runtime that always lists the same sandboxes.
    pub(crate) fn listing(folder: &Path, sandboxes: &[Sandbox]) -> Runtime {
        let sandboxes = sandboxes.to_vec();
        Runtime::with(folder, move |_| Ok(sandboxes.clone()))
    }

    pub(crate) fn with(
        folder: &Path,
        script: impl FnMut(usize) -> Result<Vec<Sandbox>, Status> + Send + 'static,
    ) -> Runtime {
        let socket = folder.join("runtime.sock");
        let incoming = UnixListenerStream::new(UnixListener::bind(&socket).unwrap());
        let shared = Arc::new(Shared::default());
        let service = RuntimeServiceServer::new(Service(Arc::clone(&shared)));
        let serving = tokio::spawn(async move {
            let server = tonic::transport::Server::builder().add_service(service);
            server.serve_with_incoming(incoming).await.unwrap();
        });
        let runtime = Runtime { socket, shared, serving };
        runtime.set(script);
        runtime
    }

    /// Replaces the script. The next listing is number 0.
    pub(crate) fn set(
        &self,
        script: impl FnMut(usize) -> Result<Vec<Sandbox>, Status> + Send + 'static,
    ) {
        *self.shared.script.lock().unwrap() = Some(Box::new(script));
        *self.shared.listings.lock().unwrap() = 0;
    }

    /// Sets the status of one sandbox, independent of the listings. `None` means not found.
    pub(crate) fn set_status(&self, id: &str, sandbox: Option<Sandbox>) {
        self.shared.statuses.lock().unwrap().insert(id.into(), sandbox);
    }

    /// Number of listings since the script was set.
    pub(crate) fn listings(&self) -> usize {
        *self.shared.listings.lock().unwrap()
    }

    /// True if any listing was requested with a filter.
    pub(crate) fn was_filtered(&self) -> bool {
        *self.shared.filtered.lock().unwrap()
    }

    /// Sandboxes whose status was requested, in order.
    pub(crate) fn asked(&self) -> Vec<String> {
        self.shared.asked.lock().unwrap().clone()
    }
}

impl Drop for Runtime {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

struct Service(Arc<Shared>);

fn unimplemented<T>() -> Result<Response<T>, Status> {
    Err(Status::unimplemented("not implemented by this fake"))
}

fn state(sandbox: &Sandbox) -> i32 {
    let state = if sandbox.ready {
        v1::PodSandboxState::SandboxReady
    } else {
        v1::PodSandboxState::SandboxNotready
    };
    state.into()
}

fn status(sandbox: &Sandbox, verbose: bool) -> v1::PodSandboxStatusResponse {
    let network = match sandbox.netns {
        Some(_) => v1::NamespaceMode::Pod,
        None => v1::NamespaceMode::Node,
    };
    let options = v1::NamespaceOption { network: network.into(), ..Default::default() };
    let namespaces = Some(v1::Namespace { options: Some(options) });
    let status = v1::PodSandboxStatus {
        id: sandbox.id.clone(),
        state: state(sandbox),
        linux: Some(v1::LinuxPodSandboxStatus { namespaces }),
        ..Default::default()
    };
    let path = sandbox.netns.as_deref().unwrap_or_default();
    let info = json!({"runtimeSpec": {"linux": {"namespaces": [
        {"type": "pid"}, {"type": "network", "path": path}]}}});
    let info = verbose.then(|| ("info".to_owned(), info.to_string()));
    v1::PodSandboxStatusResponse { status: Some(status), info: info.into_iter().collect() }
}

#[tonic::async_trait]
impl RuntimeService for Service {
    async fn list_pod_sandbox(
        &self,
        request: Request<v1::ListPodSandboxRequest>,
    ) -> Result<Response<v1::ListPodSandboxResponse>, Status> {
        *self.0.filtered.lock().unwrap() |= request.into_inner().filter.is_some();
        let number = {
            let mut listings = self.0.listings.lock().unwrap();
            *listings += 1;
            *listings - 1
        };
        let listed = (self.0.script.lock().unwrap().as_mut().unwrap())(number)?;
        let items = listed.iter().map(|sandbox| v1::PodSandbox {
            metadata: Some(v1::PodSandboxMetadata {
                namespace: "ns".into(),
                name: sandbox.id.split('.').next().unwrap().into(),
                ..Default::default()
            }),
            id: sandbox.id.clone(),
            state: state(sandbox),
            ..Default::default()
        });
        let items = items.collect();
        *self.0.last.lock().unwrap() =
            listed.into_iter().map(|sandbox| (sandbox.id.clone(), sandbox)).collect();
        Ok(Response::new(v1::ListPodSandboxResponse { items }))
    }

    async fn pod_sandbox_status(
        &self,
        request: Request<v1::PodSandboxStatusRequest>,
    ) -> Result<Response<v1::PodSandboxStatusResponse>, Status> {
        let v1::PodSandboxStatusRequest { pod_sandbox_id: id, verbose } = request.into_inner();
        self.0.asked.lock().unwrap().push(id.clone());
        let scripted = self.0.statuses.lock().unwrap().get(&id).cloned();
        let sandbox = scripted.unwrap_or_else(|| self.0.last.lock().unwrap().get(&id).cloned());
        match sandbox {
            Some(sandbox) => Ok(Response::new(status(&sandbox, verbose))),
            None => Err(Status::not_found("no such sandbox")),
        }
    }

    async fn version(
        &self,
        _request: Request<v1::VersionRequest>,
    ) -> Result<Response<v1::VersionResponse>, Status> {
        unimplemented()
    }

    async fn status(
        &self,
        _request: Request<v1::StatusRequest>,
    ) -> Result<Response<v1::StatusResponse>, Status> {
        unimplemented()
    }

    async fn run_pod_sandbox(
        &self,
        _request: Request<v1::RunPodSandboxRequest>,
    ) -> Result<Response<v1::RunPodSandboxResponse>, Status> {
        unimplemented()
    }

    async fn stop_pod_sandbox(
        &self,
        _request: Request<v1::StopPodSandboxRequest>,
    ) -> Result<Response<v1::StopPodSandboxResponse>, Status> {
        unimplemented()
    }

    async fn remove_pod_sandbox(
        &self,
        _request: Request<v1::RemovePodSandboxRequest>,
    ) -> Result<Response<v1::RemovePodSandboxResponse>, Status> {
        unimplemented()
    }

    async fn list_containers(
        &self,
        _request: Request<v1::ListContainersRequest>,
    ) -> Result<Response<v1::ListContainersResponse>, Status> {
        unimplemented()
    }

    async fn create_container(
        &self,
        _request: Request<v1::CreateContainerRequest>,
    ) -> Result<Response<v1::CreateContainerResponse>, Status> {
        unimplemented()
    }

    async fn start_container(
        &self,
        _request: Request<v1::StartContainerRequest>,
    ) -> Result<Response<v1::StartContainerResponse>, Status> {
        unimplemented()
    }

    async fn stop_container(
        &self,
        _request: Request<v1::StopContainerRequest>,
    ) -> Result<Response<v1::StopContainerResponse>, Status> {
        unimplemented()
    }

    async fn remove_container(
        &self,
        _request: Request<v1::RemoveContainerRequest>,
    ) -> Result<Response<v1::RemoveContainerResponse>, Status> {
        unimplemented()
    }

    async fn exec_sync(
        &self,
        _request: Request<v1::ExecSyncRequest>,
    ) -> Result<Response<v1::ExecSyncResponse>, Status> {
        unimplemented()
    }
}
