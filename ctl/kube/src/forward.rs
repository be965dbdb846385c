//! Reaches the replicas through the API server, as `kubectl port-forward` does.
//!
//! Each connection gets a port-forward of its own. So when a pod is replaced, the client's next connection leads to the
//! new one. TLS runs from end to end: other users of this machine gain nothing from the local ports.

use std::net::Ipv4Addr;
use std::sync::Once;

use futures::StreamExt as _;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use quorate_client::Endpoint;
use quorate_ctl_core::output::print_note;
use tokio::net::{TcpListener, TcpStream};

use crate::{Kubernetes, KubernetesError, NAME, Result};

/// The replicas' port for gRPC.
const PORT: u16 = 7600;
/// Most replicas that get a local port. No Raft cluster is that large.
const MAX_REPLICAS: i32 = 16;
/// Most connections to one replica at a time.
const MAX_CONNECTIONS: usize = 8;

impl Kubernetes {
    /// Opens a local port for each replica, which leads to it until the program ends.
    pub(crate) async fn forward_replicas(&self) -> Result<Vec<Endpoint>> {
        let set = self.get::<StatefulSet>(NAME).await?;
        let set = set.ok_or_else(|| KubernetesError::NotInstalled(self.namespace.clone()))?;
        let replicas = set.spec.and_then(|spec| spec.replicas).unwrap_or(1);
        if replicas < 1 {
            return Err(KubernetesError::ScaledToZero(self.namespace.clone()));
        }
        let mut endpoints = Vec::new();
        for ordinal in 0..replicas.min(MAX_REPLICAS) {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await;
            let listener = listener.map_err(KubernetesError::Listen)?;
            let address = listener.local_addr().map_err(KubernetesError::Listen)?.to_string();
            let name = format!("{NAME}-{ordinal}");
            tokio::spawn(self.clone().serve(listener, name.clone()));
            endpoints.push(Endpoint { name, address });
        }
        Ok(endpoints)
    }

    async fn serve(self, listener: TcpListener, pod: String) {
        let connections = futures::stream::unfold(listener, |listener| async {
            Some((listener.accept().await.ok()?.0, listener))
        });
        let explained = Once::new();
        let forward = |connection| async {
            // The client only sees that the connection ends, and tries again.
            if let Err(error) = self.forward(connection, &pod).await {
                explained.call_once(|| print_note(&format!("note: {error}")));
            }
        };
        connections.for_each_concurrent(MAX_CONNECTIONS, forward).await;
    }

    async fn forward(&self, mut local: TcpStream, pod: &str) -> Result<()> {
        let what = format!("forward a port to pod {}/{pod}", self.namespace);
        let mut forward = self.request(what, self.api::<Pod>().portforward(pod, &[PORT])).await?;
        if let (Some(mut remote), Ok(())) = (forward.take_stream(PORT), local.set_nodelay(true)) {
            // The client reports a broken connection itself.
            drop(tokio::io::copy_bidirectional(&mut local, &mut remote).await);
        }
        forward.abort();
        Ok(())
    }
}
