//! Collects what the rules need to know about the pods of claims: the kubelet's list, and the requests of DRANET.

use std::collections::{BTreeSet, VecDeque};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_cri::pod_resources::{ListPodResourcesRequest, ListPodResourcesResponse};
use quorate_cri::{ConnectError, connect};
use quorate_proto::v1;
use quorate_shim::clock::timeout;
use quorate_shim::kernel;

use super::rules::claims::{PodAt, PodName};
use crate::host;

/// A kubelet that needs longer counts as not answering.
const LIST_TIMEOUT: Duration = Duration::from_secs(5);
/// Most pods whose last request is remembered: more than a node runs.
const MAX_REQUESTS: usize = 1_024;

/// The pods of the kubelet.
///
/// # Errors
/// Why it did not answer, and what to do.
pub(super) async fn of_kubelet(socket: &Path) -> Result<BTreeSet<PodName>, String> {
    let listing = async {
        let pods = list(socket).await?.pod_resources;
        Ok(pods.into_iter().map(|pod| (pod.namespace, pod.name)).collect())
    };
    let late = || Err(format!("no answer within {} s", LIST_TIMEOUT.as_secs()));
    timeout(LIST_TIMEOUT, listing).await.unwrap_or_else(|_elapsed| late()).map_err(|why| {
        format!(
            "cannot list the pods of the kubelet at {}: {why}. Check that it runs, and that --kubelet-socket is right",
            socket.display()
        )
    })
}

async fn list(socket: &Path) -> Result<ListPodResourcesResponse, String> {
    if let Some(host) = host::simulated() {
        return Ok(host.pods());
    }
    let channel = connect(socket).await.map_err(|error| match error {
        ConnectError::Socket { source, .. } => source.to_string(),
        _ => "it does not accept connections".to_owned(),
    })?;
    let answer = quorate_cri::kubelet(channel).list(ListPodResourcesRequest {}).await;
    Ok(answer.map_err(|status| status.to_string())?.into_inner())
}

/// When pods last asked for the addresses of a claim. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct PodRequests(Arc<Mutex<VecDeque<PodAt>>>);

impl PodRequests {
    /// Notes that a pod asks now.
    pub fn note(&self, pod: &v1::Pod) {
        let mut requests = self.lock();
        requests.retain(|(other, _)| other.uid != pod.uid);
        requests.push_front((pod.clone(), kernel::boot_ns()));
        requests.truncate(MAX_REQUESTS);
    }

    pub(super) fn all(&self) -> Vec<PodAt> {
        self.lock().iter().cloned().collect()
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<PodAt>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
