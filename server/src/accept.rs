//! Accepts TLS connections. Every handshake runs in a task of its own, so that a slow one does not delay the others, and
//! `handshake_limits` bounds their number.

use std::fmt;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::Stream;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;
use quorate_tls::server::TlsStream;
use quorate_tls::{HandshakeError, Server};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tonic::transport::server::Connected;

use crate::admission::ConnectionSlot;
use crate::api::access::Caller;
use crate::handshake_limits::{Arrival, HandshakeLimits};
use crate::log_limit::LogLimiter;

/// Most connections that wait to be served after their handshake.
const WAITING: usize = 64;
/// Pause before accepting again after an error, for example when there are no free file descriptors.
const PAUSE: Duration = Duration::from_millis(20);

/// Counts failed handshakes, and logs them at a limited rate. Clones share it.
#[derive(Clone, Debug)]
pub struct Handshakes {
    failed: Family<ReasonLabel, Counter>,
    log: Arc<LogLimiter>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ReasonLabel {
    reason: &'static str,
}

impl Handshakes {
    /// Adds the counter to that registry.
    pub fn register(registry: &mut Registry) -> Handshakes {
        let failed = Family::default();
        registry.register(
            "tls_handshake_failures",
            "Failed TLS handshakes by reason",
            failed.clone(),
        );
        Handshakes { failed, log: Arc::default() }
    }

    fn failed(&self, reason: &'static str, from: &dyn fmt::Display, error: &dyn fmt::Display) {
        self.failed.get_or_create(&ReasonLabel { reason }).inc();
        if let Some(suppressed) = self.log.permit() {
            tracing::warn!(%from, %error, reason, suppressed, "TLS handshake failed");
        }
    }
}

/// The fixed value of the label `reason`.
fn reason(error: &HandshakeError) -> &'static str {
    match error {
        HandshakeError::Theirs { .. } => "certificate",
        HandshakeError::Ours { .. } | HandshakeError::Own(_) => "own_certificate",
        HandshakeError::NoCertificate => "no_certificate",
        HandshakeError::NotTls => "not_tls",
        HandshakeError::TooSlow(_) => "timeout",
        HandshakeError::Io(_) => "ended",
        HandshakeError::Tls(_) => "protocol",
    }
}

/// The connections of a listener, after their handshakes. Dropping it stops accepting.
#[derive(Debug)]
pub struct TlsIncoming<S>(mpsc::Receiver<S>);

impl TlsIncoming<Connection> {
    /// Starts to accept connections with a client certificate.
    pub fn grpc(listener: TcpListener, server: Server, handshakes: Handshakes) -> Self {
        TlsIncoming::accept(listener, handshakes, move |stream| {
            let server = server.clone();
            async move { server.accept(stream).await.map(Connection::from) }
        })
    }
}

impl TlsIncoming<TlsStream<TcpStream>> {
    /// Starts to accept connections without a client certificate.
    pub fn http(listener: TcpListener, server: Server, handshakes: Handshakes) -> Self {
        TlsIncoming::accept(listener, handshakes, move |stream| {
            let server = server.clone();
            async move { server.accept_anybody(stream).await }
        })
    }
}

impl<S: Send + 'static> TlsIncoming<S> {
    /// Starts to accept from that listener. `shake` does the handshake.
    fn accept<F>(
        listener: TcpListener,
        handshakes: Handshakes,
        shake: impl Fn(TcpStream) -> F + Send + Sync + 'static,
    ) -> TlsIncoming<S>
    where
        F: Future<Output = Result<S, HandshakeError>> + Send + 'static,
    {
        let (ready, connections) = mpsc::channel(WAITING);
        tokio::spawn(accept(listener, handshakes, shake, ready));
        TlsIncoming(connections)
    }

    /// The next connection; `None` once the listener is closed.
    pub async fn next(&mut self) -> Option<S> {
        self.0.recv().await
    }
}

impl<S> Stream for TlsIncoming<S> {
    type Item = io::Result<S>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_recv(context).map(|connection| connection.map(Ok))
    }
}

async fn accept<S, F>(
    listener: TcpListener,
    handshakes: Handshakes,
    shake: impl Fn(TcpStream) -> F + Send + Sync + 'static,
    ready: mpsc::Sender<S>,
) where
    S: Send + 'static,
    F: Future<Output = Result<S, HandshakeError>> + Send + 'static,
{
    let refusals = handshakes.clone();
    let server = ready.clone();
    let mut limits = HandshakeLimits::new(move |arrival: Arrival, slot: ConnectionSlot| {
        let Arrival { stream, from, permit } = arrival;
        let (handshakes, ready, handshake) = (handshakes.clone(), ready.clone(), shake(stream));
        tokio::spawn(async move {
            let handshake = async {
                match handshake.await {
                    Ok(connection) => drop(ready.send(connection).await),
                    Err(error) => handshakes.failed(reason(&error), &from, &error),
                }
            };
            // The order matters: a handshake that has finished does not need its slot any more.
            tokio::select! {
                biased;
                () = handshake => {}
                () = ready.closed() => {}
                () = slot => {
                    let why = "too slow, and other connections from its address were waiting";
                    handshakes.failed("crowded_out", &from, &why);
                }
            }
            drop(permit);
        });
    });
    loop {
        let permit = tokio::select! {
            () = server.closed() => return,
            permit = limits.permit() => permit,
        };
        let accepted = tokio::select! {
            () = server.closed() => return,
            accepted = listener.accept() => accepted,
        };
        let (stream, from) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                refusals.failed("accept", &"the listener", &error);
                tokio::time::sleep(PAUSE).await;
                continue;
            }
        };
        if let Err(error) = stream.set_nodelay(true) {
            // The connection is already closed, so the handshake fails too.
            tracing::debug!(%error, "cannot set TCP_NODELAY");
        }
        if !limits.admit(stream, from, permit) {
            refusals.failed(
                "crowded_out",
                &from,
                &"too many connections from its address are waiting",
            );
        }
    }
}

/// A gRPC connection with the identity of its client.
#[derive(Debug)]
pub struct Connection {
    stream: TlsStream<TcpStream>,
    caller: Caller,
}

impl From<quorate_tls::Accepted<TcpStream>> for Connection {
    fn from(accepted: quorate_tls::Accepted<TcpStream>) -> Connection {
        let address = accepted.stream.get_ref().0.peer_addr().ok().map(|peer| peer.ip());
        Connection { stream: accepted.stream, caller: Caller(Arc::new(accepted.identity), address) }
    }
}

impl Connected for Connection {
    type ConnectInfo = Caller;

    fn connect_info(&self) -> Caller {
        self.caller.clone()
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
