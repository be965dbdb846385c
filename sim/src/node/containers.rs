//! What the container runtime and the kubelet of a node have, and what they answer to the agent.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use parking_lot::{MappedMutexGuard, MutexGuard};
use quorate_cri::pod_resources::{ListPodResourcesResponse, PodResources};
use quorate_cri::v1 as cri;
use quorate_proto::v1;
use serde_json::json;
use tonic::Status;

use super::Node;
use crate::event::{Attachment, Identity, RunEvent};

/// The folder of the network namespaces, which have the names of their containers.
pub(super) const NETNS: &str = "/run/netns/";
/// The Kubernetes namespace of the pods with claims.
pub(crate) const CLAIM_NAMESPACE: &str = "ml";

/// The containers of one boot.
#[derive(Default)]
pub(super) struct Containers {
    /// Interfaces that are up.
    pub up: BTreeSet<Attachment>,
    /// The sandboxes that the runtime lists, with their pods and the boot clock at their start.
    listed: BTreeMap<String, (v1::Pod, u64)>,
    /// Containers whose network namespace exists. Their sandboxes count as running.
    netns: BTreeSet<String>,
    /// Number of the last pod in each place.
    last_pods: BTreeMap<usize, u64>,
}

impl Containers {
    /// No containers, but the pods that ran last are started again.
    pub(super) fn restarted(&self) -> Containers {
        let last_pods = self.last_pods.iter().map(|(place, last)| (*place, last.saturating_sub(1)));
        Containers { last_pods: last_pods.collect(), ..Containers::default() }
    }
}

/// What Kubernetes knows of a node's pods with claims.
#[derive(Default)]
pub(crate) struct ClaimPods {
    /// The pod of each place that the API server has. These outlast a reboot.
    pub bound: BTreeMap<usize, ClaimPod>,
    /// Restarts of the kubelet after which it has not reached the API server yet.
    pub forgetting: usize,
    /// A claim is to be prepared again as soon as old volumes answer. Reports are delayed until then, since they would
    /// mostly start a recovery first.
    pub awaits_old_volumes: bool,
    /// New claims for which DRANET has no answer. Their aborts must release them without an operator.
    pub unanswered: BTreeSet<Attachment>,
    /// The next DEL that the agent runs is slow to start.
    pub has_slow_del: bool,
}

/// A pod with its claim.
#[derive(Clone)]
pub(crate) struct ClaimPod {
    pub names: v1::Pod,
    pub attachment: Attachment,
}

impl Node {
    pub(crate) fn claim_pods(&self) -> MappedMutexGuard<'_, ClaimPods> {
        MutexGuard::map(self.state(), |state| &mut state.claim_pods)
    }

    /// A new container id. Other nodes use the same ids.
    pub(crate) fn new_container(&self) -> String {
        let mut state = self.state();
        state.containers += 1;
        format!("c{}", state.containers)
    }

    /// The number of the next pod in a place.
    pub(crate) fn next_pod(&self, place: usize) -> u64 {
        self.containers(|all| {
            *all.last_pods.entry(place).and_modify(|last| *last += 1).or_insert(1)
        })
    }

    /// Every node has a pod in none of our networks. It shows the agent that namespaces are visible.
    pub(super) fn start_system_pod(&self) {
        self.start_sandbox("system", &v1::Pod { name: "system".to_owned(), ..v1::Pod::default() });
    }

    pub(crate) fn make_netns(&self, container: &str) {
        self.containers(|all| all.netns.insert(container.to_owned()));
    }

    pub(crate) fn has_netns(&self, container: &str) -> bool {
        self.containers(|all| all.netns.contains(container))
    }

    /// The runtime lists a sandbox as running.
    pub(crate) fn start_sandbox(&self, container: &str, pod: &v1::Pod) {
        let sandbox = (pod.clone(), self.boot_ns());
        self.make_netns(container);
        self.containers(|all| all.listed.insert(container.to_owned(), sandbox));
    }

    /// Removes its network namespace. The runtime still lists it.
    pub(crate) fn stop_sandbox(&self, container: &str) {
        self.containers(|all| all.netns.remove(container));
    }

    /// The runtime no longer lists a sandbox.
    pub(crate) fn unlist(&self, container: &str) {
        self.containers(|all| all.listed.remove(container));
    }

    /// An interface is set up with addresses from Quorate.
    pub(crate) fn up(&self, attachment: &Attachment, addresses: BTreeSet<IpAddr>) {
        self.containers(|all| all.up.insert(attachment.clone()));
        self.record(RunEvent::InterfaceUp { attachment: attachment.clone(), addresses });
    }

    /// The same with an address from whereabouts.
    pub(crate) fn up_foreign(
        &self,
        attachment: &Attachment,
        identity: Option<Identity>,
        address: IpAddr,
    ) {
        self.containers(|all| all.up.insert(attachment.clone()));
        self.record(RunEvent::ForeignUp { attachment: attachment.clone(), address, identity });
    }

    /// An interface is removed with its network namespace.
    pub(crate) fn take_down(&self, attachment: &Attachment) {
        self.stop_sandbox(&attachment.container);
        if self.containers(|all| all.up.remove(attachment)) {
            self.record(RunEvent::InterfaceDown { attachment: attachment.clone() });
        }
    }

    pub(super) fn list_sandboxes(&self) -> Vec<cri::PodSandbox> {
        let listed = self.containers(|all| all.listed.clone()).into_iter();
        let sandboxes = listed.map(|(id, (v1::Pod { namespace, name, uid, .. }, created_ns))| {
            cri::PodSandbox {
                metadata: Some(cri::PodSandboxMetadata { namespace, name, uid, attempt: 0 }),
                state: self.sandbox_state(&id).into(),
                created_at: created_ns.cast_signed(),
                id,
                ..cri::PodSandbox::default()
            }
        });
        sandboxes.collect()
    }

    fn sandbox_state(&self, id: &str) -> cri::PodSandboxState {
        match self.has_netns(id) {
            true => cri::PodSandboxState::SandboxReady,
            false => cri::PodSandboxState::SandboxNotready,
        }
    }

    pub(super) fn sandbox_status(&self, id: &str) -> Result<cri::PodSandboxStatusResponse, Status> {
        if !self.containers(|all| all.listed.contains_key(id)) {
            return Err(Status::not_found("no such sandbox"));
        }
        let status =
            cri::PodSandboxStatus { state: self.sandbox_state(id).into(), ..Default::default() };
        let info = json!({"sandboxMetadata": {"NetNSPath": netns_path(id)}});
        Ok(cri::PodSandboxStatusResponse {
            status: Some(status),
            info: [("info".to_owned(), info.to_string())].into(),
        })
    }

    /// The kubelet's list lacks pods with claims that were deleted by force.
    pub(super) fn list_pods(&self) -> ListPodResourcesResponse {
        let mut pods =
            self.containers(|all| Vec::from_iter(all.listed.values().map(|(pod, _)| pod.clone())));
        pods.retain(|pod| pod.namespace != CLAIM_NAMESPACE);
        pods.extend(self.claim_pods().bound.values().map(|pod| pod.names.clone()));
        if self.claim_pods().forgetting > 0 {
            pods.clear();
        }
        let listed = |v1::Pod { name, namespace, .. }| PodResources { name, namespace };
        ListPodResourcesResponse { pod_resources: pods.into_iter().map(listed).collect() }
    }

    fn containers<T: Default>(&self, f: impl FnOnce(&mut Containers) -> T) -> T {
        self.with_boot(|boot| f(&mut boot.containers)).unwrap_or_default()
    }
}

/// The path of a container's network namespace.
pub(crate) fn netns_path(container: &str) -> String {
    format!("{NETNS}{container}")
}
