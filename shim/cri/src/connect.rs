//! Connects to a container runtime: HTTP/2 over its Unix socket.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use tokio::net::UnixStream;
use tokio::time::timeout;
use tonic::transport::{Channel, Endpoint, Uri};
use tower::service_fn;

use crate::pod_resources::pod_resources_lister_client::PodResourcesListerClient;
use crate::v1::image_service_client::ImageServiceClient;
use crate::v1::runtime_service_client::RuntimeServiceClient;

/// Largest message that is sent or accepted. A node's few hundred sandboxes with their annotations
/// are far smaller, and a faulty runtime cannot fill our memory.
pub const MAX_MESSAGE_BYTES: usize = 64 << 20;

/// A running runtime on the same machine accepts connections at once.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Why the connection failed.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// The socket cannot be opened.
    #[error("cannot connect to container runtime at {}: {source}", path.display())]
    Socket {
        /// Path of the socket, in this process's mount namespace.
        path: PathBuf,
        /// Error of the system.
        source: io::Error,
    },
    /// The socket exists, but the connection was not accepted in time.
    #[error("container runtime at {} does not accept connections", .0.display())]
    TimedOut(PathBuf),
    /// HTTP/2 could not be set up.
    #[error("cannot set up HTTP/2 with container runtime at {}: {source}", path.display())]
    Transport {
        /// The socket.
        path: PathBuf,
        /// Error of the transport.
        source: tonic::transport::Error,
    },
}

/// Connects to the runtime behind a socket. The first connection is made here, to distinguish a
/// missing runtime from one that returns errors. Later connections are made when a call needs them.
///
/// # Errors
/// If the runtime does not accept the connection within two seconds.
pub async fn connect(socket: &Path) -> Result<Channel, ConnectError> {
    let path = || socket.to_owned();
    // Connect directly first, since the transport hides the error of the system.
    match timeout(CONNECT_TIMEOUT, UnixStream::connect(socket)).await {
        Ok(Ok(stream)) => drop(stream),
        Ok(Err(source)) => return Err(ConnectError::Socket { path: path(), source }),
        Err(_elapsed) => return Err(ConnectError::TimedOut(path())),
    }
    let to_socket = socket.to_owned();
    // HTTP/2 requires an address in its headers. The connector ignores it.
    let endpoint = Endpoint::from_static("http://localhost").connect_timeout(CONNECT_TIMEOUT);
    let connecting = endpoint.connect_with_connector(service_fn(move |_address: Uri| {
        let socket = to_socket.clone();
        async move { UnixStream::connect(socket).await.map(TokioIo::new) }
    }));
    match timeout(CONNECT_TIMEOUT, connecting).await {
        Ok(connected) => {
            connected.map_err(|source| ConnectError::Transport { path: path(), source })
        }
        Err(_elapsed) => Err(ConnectError::TimedOut(path())),
    }
}

/// Client for sandboxes and containers, with our message limits. Callers must set deadlines
/// themselves.
pub fn runtime(channel: Channel) -> RuntimeServiceClient<Channel> {
    RuntimeServiceClient::new(channel)
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES)
}

/// Client for images, with our message limits. Callers must set deadlines themselves.
pub fn images(channel: Channel) -> ImageServiceClient<Channel> {
    ImageServiceClient::new(channel)
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES)
}

/// Client for the kubelet's list of pods, with our message limit. Callers must set deadlines themselves.
pub fn kubelet(channel: Channel) -> PodResourcesListerClient<Channel> {
    PodResourcesListerClient::new(channel).max_decoding_message_size(MAX_MESSAGE_BYTES)
}
