//! Accepts TLS connections. Every handshake runs in a task of its own, so that a slow one does not delay the others.
//! `handshake_limits` bounds their number, and `handshake_turns` decides when each begins.

use std::fmt;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use futures::{FutureExt as _, Stream};
use parking_lot::Mutex;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;
use quorate_tls::server::TlsStream;
use quorate_tls::{Credential, HandshakeError, Server, Shown};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::timeout_at;

use crate::admission::ConnectionSlot;
use crate::connection::{Connection, KeepOpen};
use crate::enrolment::rate::Attempts;
use crate::handshake_limits::{Arrival, HANDSHAKE_LIMIT, HandshakeLimits};
use crate::handshake_turns::HandshakeTurns;
use crate::log_limit::LogLimiter;

/// Most connections that wait to be served after their handshake.
const WAITING: usize = 64;
/// Most bytes from a client without a valid certificate: enough to enrol, or to learn why it is refused.
const UNTRUSTED_BYTES: usize = 64 << 10;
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
        HandshakeError::NoCertificate | HandshakeError::NoEnrolment => "no_certificate",
        HandshakeError::TooManyEnrolments => "crowded_out",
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
    /// Starts to accept connections with a client certificate, and those of nodes that enrol. The future of
    /// `ended` is ready once a connection with that certificate must end.
    pub fn grpc<F: Future<Output = ()> + Send + 'static>(
        listener: TcpListener,
        server: Server,
        handshakes: Handshakes,
        ended: impl Fn(Arc<Credential>, Shown) -> F + Clone + Send + Sync + 'static,
    ) -> Self {
        let attempts = Arc::new(Mutex::new(Attempts::default()));
        let turns = Arc::new(HandshakeTurns::default());
        TlsIncoming::accept(listener, handshakes, move |stream| {
            let (server, ended, attempts) = (server.clone(), ended.clone(), attempts.clone());
            let turns = turns.clone();
            async move {
                let from = stream.peer_addr().ok().map(|from| from.ip());
                let may_enrol = || attempts.lock().admit(from, Instant::now());
                turns.wait(&stream).await.map_err(HandshakeError::Io)?;
                let accepted = server.accept_limited(stream, may_enrol).await?;
                let credential = accepted.credential.map(Arc::new);
                let mut end = credential.clone().map(|it| Box::pin(ended(it, accepted.shown)));
                drop(end.take_if(|end| end.now_or_never().is_some()));
                let allowance = if end.is_some() { usize::MAX } else { UNTRUSTED_BYTES };
                let (connection, mut keep) =
                    Connection::new(accepted.stream, credential, allowance);
                let Some(end) = end else { return Ok((connection, Some(keep))) };
                tokio::spawn(async move {
                    tokio::select! {
                        () = keep.closed() => {}
                        () = end => {}
                    }
                });
                Ok((connection, None))
            }
        })
    }
}

impl TlsIncoming<TlsStream<TcpStream>> {
    /// Starts to accept connections without a client certificate.
    pub fn http(listener: TcpListener, server: Server, handshakes: Handshakes) -> Self {
        TlsIncoming::accept(listener, handshakes, move |stream| {
            let server = server.clone();
            async move { Ok((server.accept_anybody(stream).await?, None)) }
        })
    }
}

impl<S: Send + 'static> TlsIncoming<S> {
    /// Starts to accept from that listener. `shake` does the handshake. If it also returns a [`KeepOpen`], the
    /// client has proved nothing, and the whole connection has the limits of a handshake.
    fn accept<F>(
        listener: TcpListener,
        handshakes: Handshakes,
        shake: impl Fn(TcpStream) -> F + Send + Sync + 'static,
    ) -> TlsIncoming<S>
    where
        F: Future<Output = Result<(S, Option<KeepOpen>), HandshakeError>> + Send + 'static,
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
    F: Future<Output = Result<(S, Option<KeepOpen>), HandshakeError>> + Send + 'static,
{
    let refusals = handshakes.clone();
    let server = ready.clone();
    let mut limits = HandshakeLimits::new(move |arrival: Arrival, slot: ConnectionSlot| {
        let Arrival { stream, from, permit } = arrival;
        let (handshakes, ready, handshake) = (handshakes.clone(), ready.clone(), shake(stream));
        tokio::spawn(async move {
            let end = tokio::time::Instant::now() + HANDSHAKE_LIMIT;
            let handshake = async {
                let too_slow = Err(HandshakeError::TooSlow(HANDSHAKE_LIMIT));
                match timeout_at(end, handshake).await.unwrap_or(too_slow) {
                    Ok((connection, untrusted)) => {
                        drop(ready.send(connection).await);
                        if let Some(mut keep) = untrusted {
                            drop(timeout_at(end, keep.closed()).await);
                        }
                    }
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

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::net::SocketAddr;

    use quorate_testbed::certificates::Authority;
    use tokio::io::AsyncReadExt as _;
    use tokio::task::yield_now;
    use tokio::time::timeout;

    use super::*;

    const PATIENCE: Duration = Duration::from_secs(60);

    /// What a replica needs to accept connections.
    struct Parts {
        server: Server,
        handshakes: Handshakes,
        _authority: Authority,
    }

    impl Parts {
        fn new() -> Parts {
            let authority = Authority::new();
            let files = authority.issue_named("quorate://peer/a").unwrap();
            let handshakes = Handshakes::register(&mut Registry::default());
            Parts {
                server: Server::new(files.source()).unwrap(),
                handshakes,
                _authority: authority,
            }
        }

        fn grpc(&self, listener: TcpListener) -> TlsIncoming<Connection> {
            let never = |_credential, _shown| std::future::pending();
            TlsIncoming::grpc(listener, self.server.clone(), self.handshakes.clone(), never)
        }

        fn failures(&self, reason: &'static str) -> u64 {
            self.handshakes.failed.get_or_create(&ReasonLabel { reason }).get()
        }
    }

    async fn listen() -> (TcpListener, SocketAddr) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        (listener, address)
    }

    #[tokio::test]
    async fn other_work_goes_on_between_handshakes() {
        let (parts, (listener, address)) = (Parts::new(), listen().await);
        // Plain text ends a handshake in its first step, so the counter shows when each begins.
        let _callers = [address; 20].map(|address| {
            let mut caller = std::net::TcpStream::connect(address).unwrap();
            caller.write_all(b"GET / HTTP/1.1\r\n").unwrap();
            caller
        });
        let _incoming = parts.grpc(listener);
        let other_work = tokio::spawn(async move {
            let (mut begun, mut most_in_a_row) = (0, 0);
            while begun < 20 {
                yield_now().await;
                let before = std::mem::replace(&mut begun, parts.failures("not_tls"));
                most_in_a_row = most_in_a_row.max(begun - before);
            }
            most_in_a_row
        });
        let most_in_a_row = timeout(PATIENCE, other_work).await.unwrap().unwrap();
        assert!(most_in_a_row <= 2, "{most_in_a_row}");
    }

    #[tokio::test]
    async fn a_handshake_that_does_not_go_on_is_closed_on_both_ports() {
        let (parts, grpc, http) = (Parts::new(), listen().await, listen().await);
        let _grpc = parts.grpc(grpc.0);
        let _http = TlsIncoming::http(http.0, parts.server.clone(), parts.handshakes.clone());
        let mut callers = Vec::new();
        for address in [grpc.1, http.1] {
            // Nothing, and the first bytes of a TLS record.
            for sent in [&[][..], &[22, 3, 1]] {
                let caller = TcpStream::connect(address).await.unwrap();
                caller.writable().await.unwrap();
                assert_eq!(caller.try_write(sent).unwrap(), sent.len());
                callers.push(caller);
            }
        }
        for mut caller in callers {
            assert_eq!(timeout(PATIENCE, caller.read(&mut [0])).await.unwrap().unwrap(), 0);
        }
        assert_eq!(parts.failures("timeout"), 4);
    }
}
