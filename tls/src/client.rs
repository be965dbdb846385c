//! The client side of TLS connections.

use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::{fmt, io};

use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::TlsConnector;
pub use tokio_rustls::client::TlsStream;

use crate::error::Error;
use crate::handshake::HandshakeError;
use crate::identity::Identity;
use crate::material::{Material, NodeRoots};
use crate::moment::Moment;
use crate::pem::{self, Pem, Source};
use crate::problem::{Problem, Usage};
use crate::reload::Reload;
use crate::shown::Shown;

/// The TLS server name with which a node asks for a connection without a certificate.
pub(crate) const ENROLMENT_NAME: &str = "enrol.quorate.invalid";

/// The identity that the server must prove.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Expect {
    /// The replica with this name.
    Peer(String),
    /// Any replica: the caller knows only its address.
    AnyPeer,
}

impl fmt::Display for Expect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Expect::Peer(name) => write!(f, "quorate://peer/{name}"),
            Expect::AnyPeer => f.write_str("a quorate://peer/NAME"),
        }
    }
}

/// Opens connections with one certificate. Clones are cheap and share it.
#[derive(Clone, Debug)]
pub struct Client {
    inner: Inner,
}

#[derive(Clone, Debug)]
enum Inner {
    Fixed(Arc<Material>),
    Files(Arc<Reload>),
}

impl Client {
    /// Uses a fixed certificate, key and CA.
    ///
    /// # Errors
    /// If they are invalid; see [`Error`].
    pub fn new(pem: &Pem) -> Result<Client, Error> {
        Ok(Client { inner: Inner::Fixed(Arc::new(Material::new(pem, &NodeRoots::default())?)) })
    }

    /// Reads certificate, key and CA from files, which may be replaced at any time: new connections
    /// use the new ones. If the new files are invalid, this is logged, and the previous ones stay
    /// in use.
    ///
    /// # Errors
    /// If the files are invalid at the start; see [`Error`].
    pub fn watch(source: Source) -> Result<Client, Error> {
        Ok(Client { inner: Inner::Files(Arc::new(Reload::new(source)?)) })
    }

    /// For a node that asks for a certificate of that identity. It checks the replicas against the
    /// CAs in the file, and shows no certificate itself.
    ///
    /// # Errors
    /// If the file is invalid; see [`Error`].
    pub fn enrolling(ca: &Path, identity: Identity) -> Result<Client, Error> {
        Ok(Client {
            inner: Inner::Fixed(Arc::new(Material::enrolling(&pem::read(ca)?, identity)?)),
        })
    }

    pub(crate) fn sharing(files: Arc<Reload>) -> Client {
        Client { inner: Inner::Files(files) }
    }

    /// The identity in our certificate.
    pub fn identity(&self) -> Identity {
        self.last().identity.clone()
    }

    /// The last second at which our certificate is valid.
    pub fn expires(&self) -> Moment {
        self.last().expires
    }

    /// Whether the replicas have signed our certificate.
    pub fn is_enrolled(&self) -> bool {
        self.last().enrolled.is_some()
    }

    /// What the replicas have written into the certificate, if it is from an enrolment.
    pub fn enrolled(&self) -> Option<crate::Enrolled> {
        self.last().enrolled
    }

    /// Returns a check that says whether a new handshake would still accept the server of this connection.
    pub fn check_of<IO>(&self, stream: &TlsStream<IO>) -> impl Fn() -> bool + use<IO> {
        let (inner, authorities) =
            (self.inner.clone(), self.last().authorities(&NodeRoots::default()));
        let shown = Shown::of(stream.get_ref().1, Usage::Server, authorities);
        move || match &inner {
            Inner::Fixed(_) => shown.expires().is_none_or(|last| Moment::now() <= last),
            Inner::Files(files) => shown.is_accepted(files),
        }
    }

    fn last(&self) -> Arc<Material> {
        match &self.inner {
            Inner::Fixed(material) => material.clone(),
            Inner::Files(files) => files.last(),
        }
    }

    /// Performs the handshake, and waits until the server has accepted our certificate too. So a
    /// failure always means that no request was sent, and a retry is safe. The caller sets a
    /// timeout.
    ///
    /// # Errors
    /// [`HandshakeError`]. No data was sent.
    pub async fn connect<IO>(
        &self,
        io: IO,
        expected: Expect,
    ) -> Result<TlsStream<IO>, HandshakeError>
    where
        IO: AsyncRead + AsyncWrite + Unpin,
    {
        let material = match &self.inner {
            Inner::Fixed(material) => material.clone(),
            Inner::Files(files) => files.current(),
        };
        if material.enrolled.is_none() && Moment::now() > material.expires {
            return Err(HandshakeError::Own(Error::Certificate {
                file: material.certificate_file.clone(),
                problem: Problem::Expired { since: material.expires },
            }));
        }
        let connector = TlsConnector::from(material.connecting(expected));
        // Never checked, and sent only by a client without a certificate.
        let name = ServerName::try_from(ENROLMENT_NAME)
            .map_err(|error| HandshakeError::Io(io::Error::other(error)))?;
        let failed = |error| HandshakeError::of(error, &material);
        let mut stream = connector.connect(name, io).await.map_err(failed)?;
        accepted(&mut stream).await.map_err(failed)?;
        Ok(stream)
    }
}

/// Waits until the server has accepted our certificate. In TLS 1.3, the client finishes its
/// handshake before the server has seen the certificate. A session ticket or the first data from
/// the server shows that it was accepted.
async fn accepted<IO>(stream: &mut TlsStream<IO>) -> io::Result<()>
where
    IO: AsyncRead + AsyncWrite + Unpin,
{
    std::future::poll_fn(|context| {
        let (io, session) = stream.get_mut();
        loop {
            let state = session.process_new_packets().map_err(invalid)?;
            if session.tls13_tickets_received() > 0 || state.plaintext_bytes_to_read() > 0 {
                return Poll::Ready(Ok(()));
            }
            match session.read_tls(&mut Polled { io, context }) {
                Ok(0) => return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into())),
                Ok(_some) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Poll::Pending,
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
    })
    .await
}

/// Wraps an error in the same way as tokio-rustls.
fn invalid(error: rustls::Error) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

/// Adapts an asynchronous reader to [`io::Read`]. Returns `WouldBlock` if the task has to wait.
struct Polled<'a, 'b, IO> {
    io: &'a mut IO,
    context: &'a mut Context<'b>,
}

impl<IO: AsyncRead + Unpin> io::Read for Polled<'_, '_, IO> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let mut buffer = ReadBuf::new(bytes);
        match Pin::new(&mut *self.io).poll_read(self.context, &mut buffer) {
            Poll::Ready(Ok(())) => Ok(buffer.filled().len()),
            Poll::Ready(Err(error)) => Err(error),
            Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
        }
    }
}
