//! The server side of TLS connections.

use std::sync::Arc;
use std::time::Duration;

use rustls::ServerConfig;
use rustls::server::StoresServerSessions;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsAcceptor;
pub use tokio_rustls::server::TlsStream;
use webpki::EndEntityCert;

use crate::client::Client;
use crate::error::Error;
use crate::handshake::HandshakeError;
use crate::identity::{Identity, Role};
use crate::material::Material;
use crate::moment::Moment;
use crate::pem::Source;
use crate::reload::Reload;
use crate::verify;

/// Timeout for a handshake. It normally takes a few round trips; one that never ends must not block
/// a connection slot.
pub const HANDSHAKE_LIMIT: Duration = Duration::from_secs(5);

/// Accepts connections with a replica's certificate. Clones are cheap and share it.
#[derive(Clone, Debug)]
pub struct Server {
    files: Arc<Reload>,
}

/// An accepted connection with the client's identity.
#[derive(Debug)]
pub struct Accepted<IO> {
    /// The connection.
    pub stream: TlsStream<IO>,
    /// The client's identity, verified.
    pub identity: Identity,
}

impl Server {
    /// Reads certificate, key and CA from files, which may be replaced at any time: new connections
    /// use the new ones. If the new files are invalid, this is logged, and the previous ones stay
    /// in use.
    ///
    /// # Errors
    /// If the files are invalid at the start, or the certificate is not that of a replica; see
    /// [`Error`].
    pub fn new(source: Source) -> Result<Server, Error> {
        let files = Reload::new(source)?;
        let material = files.last();
        if material.identity.role() != Role::Peer {
            return Err(Error::WrongRole {
                file: material.certificate_file.clone(),
                found: material.identity.clone(),
                needed: Role::Peer,
            });
        }
        Ok(Server { files: Arc::new(files) })
    }

    /// The identity in our certificate.
    pub fn identity(&self) -> Identity {
        self.files.last().identity.clone()
    }

    /// The last second at which our certificate is valid.
    pub fn expires(&self) -> Moment {
        // A follower may get no new connection for a long time, and its metric must show a renewal.
        self.files.current().expires
    }

    /// The last second at which one of the trusted CAs is valid, if that is known.
    pub fn authority_expires(&self) -> Option<Moment> {
        self.files.current().authority_expires
    }

    /// A client for connections to other replicas, with the same files.
    pub fn client(&self) -> Client {
        Client::sharing(self.files.clone())
    }

    /// Performs the handshake for gRPC (ALPN `h2`). The client needs a certificate of this cluster.
    ///
    /// # Errors
    /// [`HandshakeError`], at the latest after [`HANDSHAKE_LIMIT`].
    pub async fn accept<IO>(&self, io: IO) -> Result<Accepted<IO>, HandshakeError>
    where
        IO: AsyncRead + AsyncWrite + Unpin,
    {
        let material = self.files.current();
        let stream = shake(&material.server.mutual, io, &material).await?;
        let (_, session) = stream.get_ref();
        let certificate = session.peer_certificates().and_then(<[_]>::first);
        let certificate = certificate.ok_or(HandshakeError::NoCertificate)?;
        let theirs = |problem| HandshakeError::Theirs { problem, ca: material.ca_file.clone() };
        // The handshake has verified the certificate. Only the name has to be read again.
        let parsed = EndEntityCert::try_from(certificate)
            .map_err(|error| theirs(crate::Problem::Malformed(error)))?;
        let identity = verify::named(&parsed).map_err(theirs)?;
        Ok(Accepted { stream, identity })
    }

    /// Performs the handshake for HTTP (ALPN `http/1.1`). The client needs no certificate: probes
    /// and scrapers have none.
    ///
    /// # Errors
    /// [`HandshakeError`], at the latest after [`HANDSHAKE_LIMIT`].
    pub async fn accept_anybody<IO>(&self, io: IO) -> Result<TlsStream<IO>, HandshakeError>
    where
        IO: AsyncRead + AsyncWrite + Unpin,
    {
        let material = self.files.current();
        shake(&material.server.anonymous, io, &material).await
    }
}

async fn shake<IO>(
    config: &Arc<ServerConfig>,
    io: IO,
    material: &Material,
) -> Result<TlsStream<IO>, HandshakeError>
where
    IO: AsyncRead + AsyncWrite + Unpin,
{
    let acceptor = TlsAcceptor::from(config.clone());
    match tokio::time::timeout(HANDSHAKE_LIMIT, acceptor.accept(io)).await {
        Ok(Ok(stream)) => Ok(stream),
        Ok(Err(error)) => Err(HandshakeError::of(error, material)),
        Err(_elapsed) => Err(HandshakeError::TooSlow(HANDSHAKE_LIMIT)),
    }
}

/// Lets the server send session tickets, which show clients that their certificate was accepted,
/// but stores none. So no session is resumed, and every connection checks the certificate, which
/// may have expired meanwhile.
#[derive(Debug)]
pub(crate) struct NeverResumed;

impl StoresServerSessions for NeverResumed {
    fn put(&self, _key: Vec<u8>, _value: Vec<u8>) -> bool {
        true
    }

    fn get(&self, _key: &[u8]) -> Option<Vec<u8>> {
        None
    }

    fn take(&self, _key: &[u8]) -> Option<Vec<u8>> {
        None
    }

    fn can_cache(&self) -> bool {
        true
    }
}
