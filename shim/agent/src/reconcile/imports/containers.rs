//! What the node knows about its containers, from the runtimes and from cached results.

use std::collections::BTreeMap;

use quorate_proto::v1;
use quorate_shim::attachment::Attachment;
use quorate_shim::kernel::{self, NetnsState};

use super::cache::CachedResult;
use crate::reconcile::runtimes::Listing;
use crate::reconcile::visibility::CheckedSandbox;

/// A pod sandbox that a runtime lists, or a container whose network namespace exists.
#[derive(Debug, Default)]
pub(super) struct Container {
    pub(super) pod: v1::Pod,
    /// The runtime says so, or its network namespace exists.
    pub(super) runs: bool,
    /// Its network namespace, if this process sees it.
    pub(super) netns: Option<v1::Netns>,
    pub(super) results: Vec<CachedResult>,
}

/// The containers of the node.
#[derive(Debug, Default)]
pub(super) struct Containers {
    pub(super) by_id: BTreeMap<String, Container>,
    /// Their ids, by namespace and name of the pod.
    by_pod: BTreeMap<(String, String), Vec<String>>,
}

impl Containers {
    /// Joins the sources. Results that lost DELs and earlier boots have left behind are dropped.
    pub(super) fn look(
        listing: &Listing,
        checked: &[CheckedSandbox],
        results: Vec<CachedResult>,
    ) -> Containers {
        let mut by_id: BTreeMap<String, Container> = BTreeMap::new();
        for (id, pod) in &listing.all {
            by_id.entry(id.clone()).or_default().pod = pod.clone();
        }
        for id in listing.ready() {
            by_id.entry(id.to_owned()).or_default().runs = true;
        }
        for one in checked {
            by_id.entry(one.sandbox.clone()).or_default().netns =
                one.path.as_deref().and_then(live);
        }
        for result in results {
            let id = &result.attachment.container_id;
            let runs = by_id.get(id).is_some_and(|container| container.runs);
            // The process id in an old result may belong to another process by now.
            let netns =
                live(&result.netns).filter(|_| runs || !kernel::is_by_process(&result.netns));
            let may_await_del = result.netns.is_empty() && by_id.contains_key(id);
            if !runs && netns.is_none() && !may_await_del {
                continue;
            }
            let container = by_id.entry(id.clone()).or_default();
            container.runs |= netns.is_some();
            container.netns = netns.or(container.netns.take());
            if container.pod.name.is_empty() {
                container.pod = result.pod.clone();
            }
            container.results.push(result);
        }
        let mut by_pod: BTreeMap<_, Vec<String>> = BTreeMap::new();
        for (id, Container { pod, .. }) in by_id.iter().filter(|(_, one)| !one.pod.name.is_empty())
        {
            by_pod.entry((pod.namespace.clone(), pod.name.clone())).or_default().push(id.clone());
        }
        Containers { by_id, by_pod }
    }

    /// The results of all containers.
    pub(super) fn results(&self) -> impl Iterator<Item = &CachedResult> {
        self.by_id.values().flat_map(|container| &container.results)
    }

    /// The result of an interface.
    pub(super) fn result_of(&self, attachment: &Attachment) -> Option<&CachedResult> {
        let mut results = self.by_id.get(&attachment.container_id)?.results.iter();
        results.find(|one| {
            (&one.attachment.network, &one.attachment.ifname)
                == (&attachment.network, &attachment.ifname)
        })
    }

    pub(super) fn runs(&self, id: &str) -> bool {
        self.by_id.get(id).is_some_and(|container| container.runs)
    }

    /// The containers of pods with this name. The UID does not count: whereabouts passes an address
    /// on by name, and a static pod has another UID on its node than in the API.
    pub(super) fn of_pod(&self, pod: &v1::Pod) -> Vec<(&String, &Container)> {
        let ids = self.by_pod.get(&(pod.namespace.clone(), pod.name.clone()));
        ids.into_iter().flatten().filter_map(|id| self.by_id.get_key_value(id)).collect()
    }
}

/// The network namespace at a path, if there is one.
fn live(path: &str) -> Option<v1::Netns> {
    let netns = kernel::netns(path);
    let is_clear = || !kernel::is_by_process(path) || kernel::sees_all_processes();
    (kernel::netns_state(&netns) == NetnsState::Alive && is_clear()).then_some(netns)
}
