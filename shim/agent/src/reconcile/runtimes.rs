//! Asks the container runtimes of the node for their pod sandboxes, and for the network namespaces
//! of the running ones.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use quorate_cri::v1::runtime_service_client::RuntimeServiceClient;
use quorate_cri::{ConnectError, connect, runtime, v1};
use quorate_proto::v1::{Netns, Pod};
use quorate_shim::clock::{self, Instant, timeout};
use quorate_shim::kernel::{self, NetnsState};
use quorate_shim::ledger::Record;
use quorate_shim::reclaim::pod_of_claim;
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::nanoseconds;
use super::rules::claims::PodSandbox;
use super::sandbox::{self, ReportedNetns};
use super::visibility::CheckedSandbox;
use crate::host;

/// Usual sockets of containerd, CRI-O, k3s and RKE2, k0s, MicroK8s and cri-dockerd.
pub const USUAL: [&str; 6] = [
    "/run/containerd/containerd.sock",
    "/run/crio/crio.sock",
    "/run/k3s/containerd/containerd.sock",
    "/run/k0s/containerd.sock",
    "/var/snap/microk8s/common/run/containerd.sock",
    "/run/cri-dockerd.sock",
];

/// A runtime that needs longer for a listing counts as not answering.
const LIST_TIMEOUT: Duration = Duration::from_secs(10);
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

/// Why there is no complete listing.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A runtime cannot be reached.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// The runtime returned an error.
    #[error("container runtime at {} returned an error: {status}", socket.display())]
    Call {
        /// Its socket.
        socket: PathBuf,
        /// Its error.
        status: Box<Status>,
    },
    /// The runtime did not answer in time.
    #[error("container runtime at {} did not answer within {} s", socket.display(), after.as_secs())]
    TimedOut {
        /// Its socket.
        socket: PathBuf,
        /// Time limit.
        after: Duration,
    },
}

impl Error {
    /// True if the socket does not offer version 1 of the CRI.
    fn is_no_such_service(&self) -> bool {
        matches!(self, Error::Call { status, .. } if status.code() == Code::Unimplemented)
    }
}

/// Which sockets to ask.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Sockets {
    /// Those of [`USUAL`] that exist.
    Usual,
    /// Those of the given ones that exist.
    IfThere(Vec<PathBuf>),
    /// All of the given ones. A missing socket is an error.
    Given(Vec<PathBuf>),
}

/// The pod sandboxes of all runtimes.
#[derive(Clone, Debug, Default)]
pub struct Listing {
    /// Ids of all sandboxes in any state, with their pods.
    pub all: BTreeMap<String, Pod>,
    /// Ids of running sandboxes, with the socket of their runtime.
    ready: BTreeMap<String, PathBuf>,
    /// When each was created, in nanoseconds since 1970.
    created: BTreeMap<String, i64>,
}

impl Listing {
    /// Ids of running sandboxes.
    pub fn ready(&self) -> impl Iterator<Item = &str> {
        self.ready.keys().map(String::as_str)
    }

    /// Whether the sandbox with this id runs.
    pub fn is_ready(&self, id: &str) -> bool {
        self.ready.contains_key(id)
    }

    /// The sandboxes that run.
    pub(crate) fn running(&self) -> Running {
        let pods = self.ready().filter_map(|id| self.all.get(id));
        Running {
            sandboxes: self.ready().map(str::to_owned).collect(),
            pods: pods.map(|pod| pod.uid.clone()).collect(),
        }
    }

    /// All sandboxes, as the rules for claims need them.
    pub(crate) fn sandboxes(&self) -> Vec<PodSandbox> {
        let (now, now_ns) = (clock::wall(), kernel::boot_ns());
        let created_ns = |id: &String| {
            let created = Duration::from_nanos(u64::try_from(*self.created.get(id)?).ok()?);
            now_ns.checked_sub(nanoseconds(now.duration_since(UNIX_EPOCH + created).ok()?))
        };
        let sandbox = |(id, pod): (&String, &Pod)| PodSandbox {
            pod: pod.clone(),
            is_running: self.is_ready(id),
            created_ns: created_ns(id).unwrap_or(0),
        };
        self.all.iter().map(sandbox).collect()
    }
}

/// The running sandboxes of a listing. Empty if there is none.
#[derive(Debug, Default)]
pub(crate) struct Running {
    sandboxes: BTreeSet<String>,
    /// The uids of their pods.
    pods: BTreeSet<String>,
}

impl Running {
    /// Whether the sandbox of a ledger record runs. For a claim, that is any sandbox of its pod in the same boot.
    pub(crate) fn has(&self, record: &Record, boot_id: &str) -> bool {
        match pod_of_claim(&record.network_namespace(), Some(&record.pod())) {
            Some(pod) => record.boot_id == boot_id && self.pods.contains(&pod.uid),
            None => self.sandboxes.contains(&record.attachment.container_id),
        }
    }

    /// Whether the sandbox of an imported record has stopped, and it has no network namespace that could show that. A runtime
    /// without any sandbox may not be the one that runs the pods.
    pub(crate) fn lacks_import(&self, record: &Record) -> bool {
        record.imported
            && record.netns_inode == 0
            && !self.sandboxes.is_empty()
            && !self.sandboxes.contains(&record.attachment.container_id)
    }
}

/// Result of [`Runtimes::check`].
#[derive(Debug, Default)]
pub struct SandboxCheck {
    /// Running sandboxes with their own network namespace.
    pub checked: Vec<CheckedSandbox>,
    /// The first sandbox that was not checked because time ran out.
    pub unasked: Option<String>,
}

/// Connections to the container runtimes.
#[derive(Debug)]
pub struct Runtimes {
    sockets: Sockets,
    /// Sockets that have answered before. If one disappears, that is an error.
    answered: BTreeSet<PathBuf>,
    clients: BTreeMap<PathBuf, RuntimeServiceClient<Channel>>,
    /// Known locations by sandbox id. They do not change, so the runtime is asked only once for
    /// each.
    reported: BTreeMap<String, ReportedNetns>,
}

impl Runtimes {
    /// Does not connect yet.
    pub fn new(sockets: Sockets) -> Runtimes {
        Runtimes {
            sockets,
            answered: BTreeSet::new(),
            clients: BTreeMap::new(),
            reported: BTreeMap::new(),
        }
    }

    /// Sockets that have answered.
    pub fn answered(&self) -> impl Iterator<Item = &Path> {
        self.answered.iter().map(PathBuf::as_path)
    }

    /// Lists all sandboxes of all runtimes. `Ok(None)` if there is no runtime.
    ///
    /// # Errors
    /// If an expected runtime does not answer. An incomplete list would make running containers
    /// look gone.
    pub async fn list(&mut self) -> Result<Option<Listing>, Error> {
        let mut listing = None;
        for socket in self.present() {
            let listed = self.list_one(&socket).await;
            if listed.is_err() {
                self.clients.remove(&socket);
            }
            // The containerd that Docker installs offers no CRI, and has no pod sandboxes.
            if listed.as_ref().is_err_and(Error::is_no_such_service) && self.is_optional(&socket) {
                tracing::debug!(socket = %socket.display(), "ignoring a socket without CRI service");
                continue;
            }
            let listing: &mut Listing = listing.get_or_insert_default();
            for item in listed? {
                if item.state() == v1::PodSandboxState::SandboxReady {
                    listing.ready.insert(item.id.clone(), socket.clone());
                }
                listing.created.insert(item.id.clone(), item.created_at);
                let v1::PodSandboxMetadata { namespace, name, uid, .. } =
                    item.metadata.unwrap_or_default();
                listing.all.insert(item.id, Pod { namespace, name, uid, identity: None });
            }
            self.answered.insert(socket);
        }
        Ok(listing)
    }

    fn present(&self) -> Vec<PathBuf> {
        let candidates = match &self.sockets {
            Sockets::Given(sockets) => return sockets.clone(),
            Sockets::IfThere(sockets) => sockets.clone(),
            Sockets::Usual => USUAL.map(PathBuf::from).to_vec(),
        };
        // If a socket cannot be checked, assume that it exists.
        let is_there = |socket: &PathBuf| {
            self.answered.contains(socket) || socket.try_exists().unwrap_or(true)
        };
        candidates.into_iter().filter(is_there).collect()
    }

    fn is_optional(&self, socket: &Path) -> bool {
        !matches!(self.sockets, Sockets::Given(_)) && !self.answered.contains(socket)
    }

    async fn client(&mut self, socket: &Path) -> Result<RuntimeServiceClient<Channel>, Error> {
        if let Some(client) = self.clients.get(socket) {
            return Ok(client.clone());
        }
        let client = runtime(connect(socket).await?);
        self.clients.insert(socket.to_owned(), client.clone());
        Ok(client)
    }

    async fn list_one(&mut self, socket: &Path) -> Result<Vec<v1::PodSandbox>, Error> {
        if let Some(host) = host::simulated() {
            return within(socket, LIST_TIMEOUT, host.sandboxes()).await;
        }
        let mut client = self.client(socket).await?;
        let everything = v1::ListPodSandboxRequest { filter: None };
        let listing = within(socket, LIST_TIMEOUT, client.list_pod_sandbox(everything)).await?;
        Ok(listing.into_inner().items)
    }

    /// Checks whether this process sees the network namespace of each running sandbox that has its
    /// own. If it does not, the runtime is asked again whether the sandbox still runs. `recorded`
    /// has the namespaces that the plugin recorded, by container id, for runtimes that do not
    /// report them.
    pub async fn check(
        &mut self,
        listing: &Listing,
        recorded: &BTreeMap<String, Netns>,
        deadline: Instant,
    ) -> SandboxCheck {
        self.reported.retain(|id, _| listing.ready.contains_key(id));
        let mut look = SandboxCheck::default();
        for (id, socket) in &listing.ready {
            let in_time = Instant::now() < deadline;
            if !in_time && !self.reported.contains_key(id) {
                look.unasked.get_or_insert_with(|| id.clone());
                continue;
            }
            let path = match self.reported_netns(id, socket).await {
                ReportedNetns::Host => continue,
                ReportedNetns::Path(path) => Some(path),
                ReportedNetns::Unknown => None,
            };
            let one = CheckedSandbox::look(id.clone(), path, recorded.get(id));
            if one.state != NetnsState::Alive && in_time && !self.is_ready(id, socket).await {
                continue;
            }
            look.checked.push(one);
        }
        look
    }

    async fn reported_netns(&mut self, id: &str, socket: &Path) -> ReportedNetns {
        if let Some(location) = self.reported.get(id) {
            return location.clone();
        }
        let location = match self.status(id, socket, true).await {
            Ok(status) => sandbox::reported_netns(&status),
            // It has ended since the listing.
            Err(Error::Call { status, .. }) if status.code() == Code::NotFound => {
                ReportedNetns::Unknown
            }
            Err(error) => {
                tracing::warn!(sandbox = id, %error, "cannot get the status of a pod sandbox");
                ReportedNetns::Unknown
            }
        };
        if location != ReportedNetns::Unknown {
            self.reported.insert(id.to_owned(), location.clone());
        }
        location
    }

    /// True unless the runtime clearly says that the sandbox does not run.
    async fn is_ready(&mut self, id: &str, socket: &Path) -> bool {
        match self.status(id, socket, false).await {
            Ok(response) => response
                .status
                .is_none_or(|status| status.state() == v1::PodSandboxState::SandboxReady),
            Err(Error::Call { status, .. }) => status.code() != Code::NotFound,
            Err(_unclear) => true,
        }
    }

    async fn status(
        &mut self,
        id: &str,
        socket: &Path,
        verbose: bool,
    ) -> Result<v1::PodSandboxStatusResponse, Error> {
        if let Some(host) = host::simulated() {
            return within(socket, STATUS_TIMEOUT, host.sandbox_status(id)).await;
        }
        let mut client = self.client(socket).await?;
        let request = v1::PodSandboxStatusRequest { pod_sandbox_id: id.to_owned(), verbose };
        let answer = within(socket, STATUS_TIMEOUT, client.pod_sandbox_status(request)).await?;
        Ok(answer.into_inner())
    }
}

async fn within<T>(
    socket: &Path,
    after: Duration,
    call: impl Future<Output = Result<T, Status>>,
) -> Result<T, Error> {
    let socket = || socket.to_owned();
    match timeout(after, call).await {
        Ok(answer) => {
            answer.map_err(|status| Error::Call { socket: socket(), status: Box::new(status) })
        }
        Err(_elapsed) => Err(Error::TimedOut { socket: socket(), after }),
    }
}
