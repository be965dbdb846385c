//! A gRPC connection, which the replica can close whatever calls it carries.

use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use quorate_tls::Credential;
use quorate_tls::server::TlsStream;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::timeout;
use tonic::transport::server::Connected;

use crate::api::access::Caller;

/// The connection ends when this is dropped. `closed` returns when it has ended by itself.
pub(crate) type KeepOpen = oneshot::Sender<()>;

/// A gRPC connection with the certificate of its client.
#[derive(Debug)]
pub struct Connection<S = TlsStream<TcpStream>> {
    stream: S,
    caller: Caller,
    /// Ready once it has to end.
    kept: Option<oneshot::Receiver<()>>,
    /// How many more bytes the client may send.
    allowance: usize,
}

impl Connection {
    pub(crate) fn new(
        stream: TlsStream<TcpStream>,
        credential: Option<Arc<Credential>>,
        allowance: usize,
    ) -> (Connection, KeepOpen) {
        let address: Option<IpAddr> = stream.get_ref().0.peer_addr().ok().map(|peer| peer.ip());
        let (keep, kept) = oneshot::channel();
        (
            Connection {
                stream,
                caller: Caller { credential, address },
                kept: Some(kept),
                allowance,
            },
            keep,
        )
    }
}

impl Connection<TcpStream> {
    /// A connection without TLS, and so without limits.
    pub(crate) fn plain(stream: TcpStream) -> Self {
        let caller =
            Caller { credential: None, address: stream.peer_addr().ok().map(|peer| peer.ip()) };
        Connection { stream, caller, kept: None, allowance: usize::MAX }
    }
}

impl<S: Unpin> Connection<S> {
    /// A connection to another replica, which ends within a second once `is_trusted` says no.
    pub(crate) fn outgoing(stream: S, is_trusted: impl Fn() -> bool + Send + 'static) -> Self {
        let (mut keep, kept) = oneshot::channel();
        tokio::spawn(async move {
            while timeout(Duration::from_secs(1), keep.closed()).await.is_err() && is_trusted() {}
        });
        Connection { stream, caller: Caller::default(), kept: Some(kept), allowance: usize::MAX }
    }

    /// The stream, unless the connection has to end. Writes ask too: a client that does not read
    /// must not keep its connection that way.
    fn stream(&mut self, context: &mut Context<'_>) -> io::Result<Pin<&mut S>> {
        if self.kept.take_if(|kept| Pin::new(kept).poll(context).is_ready()).is_some() {
            self.allowance = 0;
        }
        if self.allowance == 0 {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        Ok(Pin::new(&mut self.stream))
    }
}

impl<S> Connected for Connection<S> {
    type ConnectInfo = Caller;

    fn connect_info(&self) -> Caller {
        self.caller.clone()
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Connection<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(self.stream(context)?.poll_read(context, buffer))?;
        self.allowance = self.allowance.saturating_sub(buffer.filled().len() - before);
        Poll::Ready(Ok(()))
    }
}

/// Without vectored writes: with them, HTTP/2 makes a system call for each response of 256 bytes or more.
impl<S: AsyncWrite + Unpin> AsyncWrite for Connection<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.stream(context)?.poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream(context)?.poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream(context)?.poll_shutdown(context)
    }
}
