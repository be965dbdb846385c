//! Makes a connection: TCP, then TLS if there are certificates, within one timeout.

use std::error::Error;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use hyper_util::rt::TokioIo;
use quorate_tls::{Expect, HandshakeError, Problem};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_util::either::Either;
use tonic::Code;
use tonic::transport::{Channel, Uri};

use crate::endpoint::Endpoint;
use crate::protocol::{self, Protocol};

/// A connection without or with TLS.
type Stream = Either<TcpStream, Box<quorate_tls::client::TlsStream<TcpStream>>>;

/// Interval and timeout of HTTP/2 pings while a call is waiting. A peer that has vanished is
/// noticed after twice this time.
const KEEP_ALIVE: Duration = Duration::from_secs(2);

/// Settings for new connections.
#[derive(Clone, Debug)]
pub(crate) struct Connect {
    pub(crate) tls: Option<quorate_tls::Client>,
    pub(crate) timeout: Duration,
}

/// Why there is no connection. In all cases, no request was sent.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConnectError {
    #[error(transparent)]
    Tcp(io::Error),
    #[error(transparent)]
    Tls(HandshakeError),
    #[error("timed out after {0:.1?}")]
    TooSlow(Duration),
    #[error("{0} is not a loopback address: connections to other machines need TLS certificates")]
    PlainText(Endpoint),
    #[error("{0} uses TLS, but this side does not: set the TLS certificate, key and CA")]
    NeedsTls(Endpoint),
    #[error("{0} does not use TLS, but this side does: that replica was started with --insecure")]
    HasNoTls(Endpoint),
    #[error("{0} {HTTP_PORT}")]
    Http(Endpoint),
}

/// Explanation for a port that serves HTTP but not gRPC.
pub(crate) const HTTP_PORT: &str = "serves HTTP, not gRPC: this is probably the port for metrics and health; use the port \
                                    of --listen instead (7600 by default)";

impl ConnectError {
    /// Whether a retry would fail in the same way.
    fn is_permanent(&self) -> bool {
        match self {
            ConnectError::Tls(error) => error.is_certificate(),
            ConnectError::PlainText(_)
            | ConnectError::NeedsTls(_)
            | ConnectError::HasNoTls(_)
            | ConnectError::Http(_) => true,
            ConnectError::Tcp(_) | ConnectError::TooSlow(_) => false,
        }
    }

    /// The matching gRPC code.
    fn code(&self) -> Code {
        match self {
            ConnectError::Tls(error) if error.is_certificate() => Code::Unauthenticated,
            ConnectError::PlainText(_) => Code::Unauthenticated,
            ConnectError::Tls(_)
            | ConnectError::NeedsTls(_)
            | ConnectError::HasNoTls(_)
            | ConnectError::Http(_)
            | ConnectError::Tcp(_)
            | ConnectError::TooSlow(_) => Code::Unavailable,
        }
    }
}

/// Finds a [`ConnectError`] among the causes of an error. Returns its code, and whether it is
/// permanent.
pub(crate) fn classify(error: &(dyn Error + 'static)) -> (Code, bool) {
    find(error).map_or((Code::Unavailable, false), |error| (error.code(), error.is_permanent()))
}

/// Whether there is no connection because the other side uses TLS and this one does not.
pub(crate) fn needs_tls(error: &(dyn Error + 'static)) -> bool {
    matches!(find(error), Some(ConnectError::NeedsTls(_)))
}

/// Whether there is no connection because the other side's certificate has expired.
pub(crate) fn has_expired_server(error: &(dyn Error + 'static)) -> bool {
    matches!(
        find(error),
        Some(ConnectError::Tls(HandshakeError::Theirs { problem: Problem::Expired { .. }, .. }))
    )
}

fn find<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a ConnectError> {
    let mut cause = Some(error);
    while let Some(error) = cause {
        if let Some(found) = error.downcast_ref::<ConnectError>() {
            return Some(found);
        }
        cause = error.source();
    }
    None
}

impl Connect {
    /// Opens a connection. A broken connection is opened again when it is next used, with the
    /// certificates of that time.
    pub(crate) async fn channel(
        &self,
        endpoint: &Endpoint,
    ) -> Result<Channel, tonic::transport::Error> {
        let (connect, target) = (self.clone(), Arc::new(endpoint.clone()));
        let connector = tower::service_fn(move |_: Uri| {
            let (connect, target) = (connect.clone(), target.clone());
            async move { connect.stream(&target).await }
        });
        tonic::transport::Endpoint::from_shared(format!("http://{}", endpoint.address))?
            .http2_keep_alive_interval(KEEP_ALIVE)
            // A link on which a connection may take long is slow for pings too.
            .keep_alive_timeout(KEEP_ALIVE.max(self.timeout))
            .connect_with_connector(connector)
            .await
    }

    async fn stream(&self, target: &Endpoint) -> Result<TokioIo<Stream>, ConnectError> {
        match timeout(self.timeout, self.open(target)).await {
            Ok(opened) => opened.map(TokioIo::new),
            Err(_elapsed) => Err(ConnectError::TooSlow(self.timeout)),
        }
    }

    async fn open(&self, target: &Endpoint) -> Result<Stream, ConnectError> {
        if self.tls.is_none() && !target.is_loopback() {
            return Err(ConnectError::PlainText(target.clone()));
        }
        let tcp = TcpStream::connect(&target.address).await.map_err(ConnectError::Tcp)?;
        tcp.set_nodelay(true).map_err(ConnectError::Tcp)?;
        match &self.tls {
            None => Ok(Either::Left(tcp)),
            Some(tls) => match tls.connect(tcp, expected(target)).await {
                Ok(stream) => Ok(Either::Right(Box::new(stream))),
                Err(HandshakeError::NotTls) => Err(match protocol::probe(&target.address).await {
                    Some(Protocol::Http) => ConnectError::Http(target.clone()),
                    _ => ConnectError::HasNoTls(target.clone()),
                }),
                Err(error) => Err(ConnectError::Tls(error)),
            },
        }
    }
}

/// The identity that the server must prove. An endpoint without a name may be any replica.
fn expected(endpoint: &Endpoint) -> Expect {
    if endpoint.name == endpoint.address {
        Expect::AnyPeer
    } else {
        Expect::Peer(endpoint.name.clone())
    }
}
