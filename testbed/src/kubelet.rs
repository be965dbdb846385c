//! The kubelet of a node, as far as the agent uses it: lists the names of its pods.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use anyhow::Result;
use parking_lot::{Mutex, MutexGuard};
use quorate_cri::pod_resources::pod_resources_lister_server::{
    PodResourcesLister, PodResourcesListerServer,
};
use quorate_cri::pod_resources::{ListPodResourcesRequest, ListPodResourcesResponse, PodResources};
use tokio::task::JoinHandle;
use tonic::transport::Server;
use tonic::{Request, Response, Status};

use crate::cri::incoming;

/// What a kubelet has, and what it was asked.
#[derive(Default)]
pub struct KubeletState {
    /// Its pods, each as `NAMESPACE/NAME`.
    pub pods: BTreeSet<String>,
    /// It has restarted without its API server, and lists none of them.
    pub has_forgotten: bool,
    /// The number of listings.
    pub listings: usize,
}

/// A running server. Stops when dropped.
pub struct Kubelet {
    state: Arc<Mutex<KubeletState>>,
    serving: JoinHandle<Result<(), tonic::transport::Error>>,
}

impl Kubelet {
    /// Starts the server with these pods.
    ///
    /// # Errors
    /// The socket cannot be created.
    pub fn serve(socket: &Path, pods: &[&str]) -> Result<Kubelet> {
        let pods = pods.iter().map(|pod| (*pod).to_owned()).collect();
        let state = Arc::new(Mutex::new(KubeletState { pods, ..KubeletState::default() }));
        let service = PodResourcesListerServer::new(Service(state.clone()));
        let serving = tokio::spawn(
            Server::builder().add_service(service).serve_with_incoming(incoming(socket)?),
        );
        Ok(Kubelet { state, serving })
    }

    /// Locks its state.
    pub fn state(&self) -> MutexGuard<'_, KubeletState> {
        self.state.lock()
    }
}

impl Drop for Kubelet {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

struct Service(Arc<Mutex<KubeletState>>);

#[tonic::async_trait]
impl PodResourcesLister for Service {
    async fn list(
        &self,
        _: Request<ListPodResourcesRequest>,
    ) -> Result<Response<ListPodResourcesResponse>, Status> {
        let state = &mut *self.0.lock();
        state.listings += 1;
        let known = state
            .pods
            .iter()
            .filter(|_| !state.has_forgotten)
            .filter_map(|pod| pod.split_once('/'));
        let pods = known.map(|(namespace, name)| PodResources {
            namespace: namespace.into(),
            name: name.into(),
        });
        Ok(Response::new(ListPodResourcesResponse { pod_resources: pods.collect() }))
    }
}
