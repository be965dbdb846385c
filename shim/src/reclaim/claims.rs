//! When the attachment of a ResourceClaim is gone (`docs/develop/agent.md#claims`).
//!
//! A claim is prepared before its pod has a sandbox, and keeps its addresses while one sandbox after another fails. So
//! the pod decides: the runtimes know it by its uid, the kubelet only by its name.

use std::collections::BTreeSet;

use quorate_bugs::planted;
use quorate_proto::v1;

use super::{Keep, Release, Verdict};
use crate::ledger::Record;

/// Namespace and name of a pod.
pub type PodName = (String, String);

/// The name by which the kubelet lists a pod.
pub fn name_of(pod: &v1::Pod) -> PodName {
    (pod.namespace.clone(), pod.name.clone())
}

/// A sandbox that a runtime lists.
#[derive(Clone, Debug)]
pub struct PodSandbox {
    /// Its pod.
    pub pod: v1::Pod,
    /// Whether it runs.
    pub is_running: bool,
    /// CLOCK_BOOTTIME at its creation, in nanoseconds; 0 if that is unknown.
    pub created_ns: u64,
}

/// The pod that has got a claim's addresses in this boot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Holder {
    /// There is none, or DRANET has not named it.
    None,
    /// Its uid.
    Pod(String),
    /// The ledger has no record, and the cluster does not answer. So it can be any pod.
    Unknown,
}

impl Holder {
    /// Whether it may have a running sandbox. The claim keeps its addresses then, even if the kubelet has released it: the
    /// kubelet does that early for a pod that was deleted by force.
    pub fn may_run(&self, sandboxes: &[PodSandbox]) -> bool {
        match self {
            Holder::None => false,
            Holder::Pod(uid) => is_running(uid, sandboxes),
            Holder::Unknown => sandboxes.iter().any(|sandbox| sandbox.is_running),
        }
    }
}

fn is_running(pod_uid: &str, sandboxes: &[PodSandbox]) -> bool {
    sandboxes.iter().any(|sandbox| sandbox.is_running && sandbox.pod.uid == pod_uid)
}

/// One listing of all runtimes, and the kubelet's answer after it.
#[derive(Clone, Debug, Default)]
pub struct PodListing {
    /// The sandboxes in any state.
    pub sandboxes: Vec<PodSandbox>,
    /// The kubelet's pods; `None` if it did not answer.
    pub of_kubelet: Option<BTreeSet<PodName>>,
}

/// A pod, and the CLOCK_BOOTTIME of something that it did, in nanoseconds.
pub type PodAt = (v1::Pod, u64);

/// The pod and the last ADD of each ledger record of a boot.
///
/// The cluster's list would not do: after a return to a snapshot, it has ADDs that seem later than those since.
pub fn added(boot_id: &str, ledger: &[Record]) -> Vec<PodAt> {
    // The stamp of an import is that of its confirmation.
    let adds = ledger.iter().filter(|one| one.boot_id == boot_id && !one.imported);
    adds.map(|one| (one.pod(), one.stamp.boot_ns)).collect()
}

/// What is known about the pods of the node. The default knows nothing.
#[derive(Clone, Debug, Default)]
pub struct Pods {
    /// Two listings, some seconds apart.
    pub listings: [PodListing; 2],
    /// The last ADD of each ledger record of this boot.
    pub added: Vec<PodAt>,
    /// Recent requests for a claim's addresses, also those that failed.
    pub requested: Vec<PodAt>,
}

impl Pods {
    /// The verdict for a claim of this boot whose last ADD, at `latest_ns`, is older than `min_age_ns`.
    pub fn judge(&self, pod: &v1::Pod, latest_ns: u64, min_age_ns: u64) -> Verdict {
        if self.runs(pod) {
            return Verdict::Keep(Keep::Known);
        }
        if self.sandboxes().any(|sandbox| sandbox.pod.uid == pod.uid) {
            return Verdict::Keep(Keep::PodListed);
        }
        if self.has_successor(pod, latest_ns, min_age_ns) {
            return Verdict::Release(Release::PodGone);
        }
        planted!(JudgesClaimsBySandbox => return Verdict::Release(Release::PodGone));
        match (self.is_listed(pod), self.is_kubelet_complete()) {
            (true, _) => Verdict::Keep(Keep::PodListed),
            (false, false) => Verdict::Keep(Keep::PodsUnknown),
            (false, true) => Verdict::Release(Release::PodGone),
        }
    }

    /// Why a claim of an earlier boot is kept, if it is. The kubelet prepares it again, and its pod should get the same
    /// addresses then. No interface has them until then, so a release is safe whatever is unknown.
    pub fn reason_to_keep_after_reboot(&self, pod: &v1::Pod) -> Option<Keep> {
        if self.runs(pod) {
            return Some(Keep::Known);
        }
        (self.is_listed(pod) && !self.has_successor(pod, 0, 0)).then_some(Keep::PodListed)
    }

    /// Whether both answers of the kubelet have every pod that runs in both listings, and there is such a pod. A kubelet
    /// that has restarted without its API server lists only static pods.
    pub fn is_kubelet_complete(&self) -> bool {
        planted!(TrustsRestartedKubelet => return true);
        let [first, second] = self.listings.each_ref().map(|listing| {
            let running = listing.sandboxes.iter().filter(|sandbox| sandbox.is_running);
            running.map(|sandbox| name_of(&sandbox.pod)).collect::<BTreeSet<_>>()
        });
        let running = &first & &second;
        let has_all = |listing: &PodListing| {
            listing.of_kubelet.as_ref().is_some_and(|listed| listed.is_superset(&running))
        };
        !running.is_empty() && self.listings.iter().all(has_all)
    }

    /// Whether any pod has asked for the addresses of a claim since this time of CLOCK_BOOTTIME.
    pub fn has_request_since(&self, since_ns: u64) -> bool {
        self.requested.iter().any(|(_, at_ns)| *at_ns >= since_ns)
    }

    fn sandboxes(&self) -> impl Iterator<Item = &PodSandbox> {
        self.listings.iter().flat_map(|listing| &listing.sandboxes)
    }

    fn runs(&self, pod: &v1::Pod) -> bool {
        self.listings.iter().any(|listing| is_running(&pod.uid, &listing.sandboxes))
    }

    fn is_listed(&self, pod: &v1::Pod) -> bool {
        let name = name_of(pod);
        self.listings.iter().flat_map(|listing| &listing.of_kubelet).any(|all| all.contains(&name))
    }

    /// Whether a newer pod has the name, which proves that this one was deleted.
    ///
    /// Another uid is not enough: a pod that was deleted by force can still run while its successor waits for the device.
    /// And a successor may never get a sandbox, if it needs this very address. So its request counts too, if it is too late
    /// to be a delayed one of a predecessor.
    fn has_successor(&self, pod: &v1::Pod, latest_ns: u64, delay_ns: u64) -> bool {
        let is_namesake = |other: &v1::Pod| {
            (&other.namespace, &other.name) == (&pod.namespace, &pod.name)
                && !other.uid.is_empty()
                && other.uid != pod.uid
        };
        // The time of a sandbox comes from the wall clock, so an older ADD overrules it.
        let has_older_add = |other: &v1::Pod| {
            self.added.iter().any(|(added, at_ns)| added.uid == other.uid && *at_ns < latest_ns)
        };
        let runs_since = self.sandboxes().any(|sandbox| {
            sandbox.is_running
                && sandbox.created_ns > latest_ns
                && is_namesake(&sandbox.pod)
                && !has_older_add(&sandbox.pod)
        });
        let mut requests = self.requested.iter().chain(&self.added);
        runs_since
            || requests.any(|(other, at_ns)| {
                *at_ns > latest_ns.saturating_add(delay_ns) && is_namesake(other)
            })
    }
}
