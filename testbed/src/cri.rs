//! The container runtime of a node, as far as the agent uses it: lists sandboxes and the paths of their network
//! namespaces. Sandboxes that are still being created are not listed.
//!
//! A test either adds and removes sandboxes as they come and go, or scripts each listing.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use anyhow::{Context, Result};
use futures::Stream;
use parking_lot::{Mutex, MutexGuard};
use quorate_cri::v1;
use quorate_cri::v1::runtime_service_server::{RuntimeService, RuntimeServiceServer};
use serde_json::json;
use tokio::net::{UnixListener, UnixStream};
use tokio::task::JoinHandle;
use tonic::transport::Server;
use tonic::{Request, Response, Status};

/// A pod sandbox.
#[derive(Clone, Debug, Default)]
pub struct Sandbox {
    /// Its id.
    pub id: String,
    /// Whether it runs.
    pub ready: bool,
    /// The path of its network namespace. `None` if it uses the host's; empty if the runtime does not report it.
    pub netns: Option<String>,
    /// Its pod.
    pub pod: Option<v1::PodSandboxMetadata>,
    /// When it was created, in nanoseconds since 1970.
    pub created_at: i64,
}

/// A running sandbox with its namespace at this path. Up to the first dot, the id is also the name of its pod.
pub fn ready(id: &str, netns: &str) -> Sandbox {
    let name = id.split('.').next().unwrap_or(id).into();
    let pod = v1::PodSandboxMetadata { namespace: "ns".into(), name, ..Default::default() };
    Sandbox { id: id.into(), ready: true, netns: Some(netns.into()), pod: Some(pod), created_at: 0 }
}

/// A stopped sandbox that the runtime still lists.
pub fn stopped(id: &str) -> Sandbox {
    Sandbox { ready: false, ..ready(id, "") }
}

type Script = Box<dyn FnMut(usize) -> Result<Vec<Sandbox>, Status> + Send>;

/// What a runtime has, and what it was asked.
#[derive(Default)]
pub struct State {
    sandboxes: BTreeMap<String, Sandbox>,
    script: Option<Script>,
    /// The statuses of sandboxes that differ from the last listing, by id. `None` means not found.
    pub statuses: BTreeMap<String, Option<Sandbox>>,
    /// The number of listings since the script was set.
    pub listings: usize,
    /// Whether any listing was requested with a filter. It was refused: the agent has to list all sandboxes.
    pub was_filtered: bool,
    /// The sandboxes whose status was requested, in order.
    pub asked: Vec<String>,
}

/// The connections to a new socket, for a gRPC server.
///
/// # Errors
/// The socket cannot be created.
pub(crate) fn incoming(
    socket: &Path,
) -> Result<impl Stream<Item = std::io::Result<UnixStream>> + use<>> {
    let listener = UnixListener::bind(socket).with_context(|| socket.display().to_string())?;
    Ok(futures::stream::unfold(listener, async |listener| {
        let accepted = listener.accept().await.map(|(stream, _)| stream);
        Some((accepted, listener))
    }))
}

/// A running server. Stops when dropped.
pub struct Runtime {
    socket: PathBuf,
    state: Arc<Mutex<State>>,
    serving: JoinHandle<Result<(), tonic::transport::Error>>,
}

impl Runtime {
    /// Starts the server without any sandbox.
    ///
    /// # Errors
    /// The socket cannot be created.
    pub fn serve(socket: PathBuf) -> Result<Runtime> {
        let incoming = incoming(&socket)?;
        let state = Arc::<Mutex<State>>::default();
        let service = RuntimeServiceServer::new(Service(state.clone()));
        // If serving fails, the agent logs that it cannot reach the runtime.
        let serving =
            tokio::spawn(Server::builder().add_service(service).serve_with_incoming(incoming));
        Ok(Runtime { socket, state, serving })
    }

    /// Path of the socket.
    pub fn socket(&self) -> &Path {
        &self.socket
    }

    /// Locks its state.
    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Adds a running sandbox.
    pub fn add(&self, id: &str, netns: &Path) {
        self.add_for(None, id, netns);
    }

    /// Adds a running sandbox, and names its pod.
    pub fn add_for(&self, pod: Option<v1::PodSandboxMetadata>, id: &str, netns: &Path) {
        let created_at = UNIX_EPOCH
            .elapsed()
            .ok()
            .and_then(|since| since.as_nanos().try_into().ok())
            .unwrap_or(0);
        let sandbox = Sandbox { pod, created_at, ..ready(id, &netns.to_string_lossy()) };
        self.state().sandboxes.insert(id.to_owned(), sandbox);
    }

    /// Marks a sandbox as not ready. It is still listed.
    pub fn stop(&self, id: &str) {
        if let Some(sandbox) = self.state().sandboxes.get_mut(id) {
            sandbox.ready = false;
        }
    }

    /// Removes a sandbox.
    pub fn remove(&self, id: &str) {
        self.state().sandboxes.remove(id);
    }

    /// Lists these sandboxes from now on.
    pub fn list(&self, sandboxes: &[Sandbox]) {
        let sandboxes = sandboxes.to_vec();
        self.script(move |_| Ok(sandboxes.clone()));
    }

    /// Lets a script answer each listing by its number. The next one is number 0.
    pub fn script(
        &self,
        script: impl FnMut(usize) -> Result<Vec<Sandbox>, Status> + Send + 'static,
    ) {
        let mut state = self.state();
        state.script = Some(Box::new(script));
        state.listings = 0;
    }
}

impl Drop for Runtime {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

impl Sandbox {
    fn state(&self) -> i32 {
        use v1::PodSandboxState::{SandboxNotready, SandboxReady};
        if self.ready { SandboxReady } else { SandboxNotready }.into()
    }

    /// Answers like containerd, which puts the path of the network namespace into the untyped part.
    fn status(&self, verbose: bool) -> v1::PodSandboxStatusResponse {
        let network =
            if self.netns.is_some() { v1::NamespaceMode::Pod } else { v1::NamespaceMode::Node };
        let options = v1::NamespaceOption { network: network.into(), ..Default::default() };
        let namespaces = Some(v1::Namespace { options: Some(options) });
        let status = v1::PodSandboxStatus {
            id: self.id.clone(),
            metadata: self.pod.clone(),
            state: self.state(),
            linux: Some(v1::LinuxPodSandboxStatus { namespaces }),
            ..Default::default()
        };
        let path = self.netns.as_deref().unwrap_or_default();
        let info = json!({"runtimeSpec": {"linux": {"namespaces": [
            {"type": "pid"}, {"type": "network", "path": path}]}}});
        let info = verbose.then(|| ("info".to_owned(), info.to_string()));
        v1::PodSandboxStatusResponse { status: Some(status), info: info.into_iter().collect() }
    }
}

/// Other methods answer that they are not implemented.
struct Service(Arc<Mutex<State>>);

#[tonic::async_trait]
impl RuntimeService for Service {
    async fn version(
        &self,
        request: Request<v1::VersionRequest>,
    ) -> Result<Response<v1::VersionResponse>, Status> {
        let (version, runtime_name) = (request.into_inner().version, "fake".into());
        Ok(Response::new(v1::VersionResponse { version, runtime_name, ..Default::default() }))
    }

    async fn list_pod_sandbox(
        &self,
        request: Request<v1::ListPodSandboxRequest>,
    ) -> Result<Response<v1::ListPodSandboxResponse>, Status> {
        let state = &mut *self.0.lock();
        if request.into_inner().filter.is_some() {
            state.was_filtered = true;
            return Err(Status::unimplemented("the agent lists all sandboxes"));
        }
        state.listings += 1;
        if let Some(script) = &mut state.script {
            let listed = script(state.listings - 1)?;
            state.sandboxes = listed.into_iter().map(|one| (one.id.clone(), one)).collect();
        }
        let items = state.sandboxes.values().map(|sandbox| v1::PodSandbox {
            id: sandbox.id.clone(),
            metadata: sandbox.pod.clone(),
            state: sandbox.state(),
            created_at: sandbox.created_at,
            ..Default::default()
        });
        Ok(Response::new(v1::ListPodSandboxResponse { items: items.collect() }))
    }

    async fn pod_sandbox_status(
        &self,
        request: Request<v1::PodSandboxStatusRequest>,
    ) -> Result<Response<v1::PodSandboxStatusResponse>, Status> {
        let v1::PodSandboxStatusRequest { pod_sandbox_id: id, verbose } = request.into_inner();
        let mut state = self.0.lock();
        state.asked.push(id.clone());
        match state.statuses.get(&id).map_or(state.sandboxes.get(&id), Option::as_ref) {
            Some(sandbox) => Ok(Response::new(sandbox.status(verbose))),
            None => Err(Status::not_found("no such sandbox")),
        }
    }
}
