//! The server side of TLS connections.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use rustls::server::{Acceptor, StoresServerSessions};
use tokio::io::{AsyncRead, AsyncWrite};
pub use tokio_rustls::server::TlsStream;
use tokio_rustls::{LazyConfigAcceptor, TlsAcceptor};

use crate::client::{Client, ENROLMENT_NAME};
use crate::credential::{Credential, Fingerprint};
use crate::error::Error;
use crate::handshake::HandshakeError;
use crate::identity::Identity;
use crate::moment::Moment;
use crate::pem::{Source, Text};
use crate::problem::Usage;
use crate::reload::Reload;
use crate::shown::Shown;
use crate::verify;

/// Accepts connections with a replica's certificate. Clones are cheap and share it.
///
/// A handshake has no time limit here. The caller sets one, which also covers its own queues.
#[derive(Clone, Debug)]
pub struct Server {
    files: Arc<Reload>,
}

/// An accepted connection with the client's identity.
#[derive(Debug)]
pub struct Accepted<IO> {
    /// The connection.
    pub stream: TlsStream<IO>,
    /// The client's certificate, verified. `None` for a node that has come to enrol.
    pub credential: Option<Credential>,
    /// For [`Server::accepts`].
    pub shown: Shown,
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
        files.last().servers()?;
        Ok(Server { files: Arc::new(files) })
    }

    /// Accepts the nodes that these CAs have signed, and from now on also clients that come to enrol.
    ///
    /// # Errors
    /// If the text, which is from that file, has no valid CA, or the first one does not have the key
    /// `signer`, or is trusted for all roles.
    pub fn trust_for_nodes(
        &self,
        file: &Path,
        authorities: &str,
        signer: Fingerprint,
    ) -> Result<(), Error> {
        let text = Text { text: authorities.to_owned(), origin: file.display().to_string() };
        self.files.nodes.set(self.files.last().node_roots(&text, signer)?);
        Ok(())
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

    /// A fingerprint for each CA that is trusted now, including those for nodes.
    pub fn authorities(&self) -> BTreeSet<Fingerprint> {
        self.files.current().authorities(&self.files.nodes)
    }

    /// Whether a new handshake would accept the certificate of an open connection.
    pub fn accepts(&self, shown: &Shown) -> bool {
        shown.is_accepted(&self.files)
    }

    /// A client for connections to other replicas, with the same files.
    pub fn client(&self) -> Client {
        Client::sharing(self.files.clone())
    }

    /// Performs the handshake for gRPC (ALPN `h2`). The client needs a certificate of this cluster,
    /// unless it asks to enrol.
    ///
    /// # Errors
    /// See [`HandshakeError`].
    pub async fn accept<IO>(&self, io: IO) -> Result<Accepted<IO>, HandshakeError>
    where
        IO: AsyncRead + AsyncWrite + Unpin,
    {
        self.accept_limited(io, || true).await
    }

    /// The same, but a node that asks to enrol is dropped before any cryptography unless `may_enrol`
    /// agrees. Otherwise thousands of nodes would keep the replica too busy to enrol any of them.
    ///
    /// # Errors
    /// As [`Server::accept`].
    pub async fn accept_limited<IO>(
        &self,
        io: IO,
        may_enrol: impl FnOnce() -> bool,
    ) -> Result<Accepted<IO>, HandshakeError>
    where
        IO: AsyncRead + AsyncWrite + Unpin,
    {
        let material = self.files.current();
        let servers = material.servers().map_err(HandshakeError::Own)?;
        let authorities = material.authorities(&self.files.nodes);
        let handshake = async {
            let start = LazyConfigAcceptor::new(Acceptor::default(), io).await?;
            let enrols = start.client_hello().server_name() == Some(ENROLMENT_NAME)
                && !self.files.nodes.get().is_empty();
            if enrols && !may_enrol() {
                return Ok(None);
            }
            let config = if enrols { &servers.enrolling } else { &servers.mutual };
            start.into_stream(config.clone()).await.map(Some)
        };
        let stream = handshake.await.map_err(|error| HandshakeError::of(error, &material))?;
        let stream = stream.ok_or(HandshakeError::TooManyEnrolments)?;
        // The handshake has verified the certificate. It only has to be read again.
        let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let theirs = |problem| HandshakeError::Theirs { problem, ca: material.ca_file.clone() };
        let credential = certificate.map(verify::credential).transpose().map_err(theirs)?;
        let shown = Shown::of(stream.get_ref().1, Usage::Client, authorities);
        Ok(Accepted { stream, credential, shown })
    }

    /// Performs the handshake for HTTP (ALPN `http/1.1`). The client needs no certificate: probes
    /// and scrapers have none.
    ///
    /// # Errors
    /// See [`HandshakeError`].
    pub async fn accept_anybody<IO>(&self, io: IO) -> Result<TlsStream<IO>, HandshakeError>
    where
        IO: AsyncRead + AsyncWrite + Unpin,
    {
        let material = self.files.current();
        let config = material.servers().map_err(HandshakeError::Own)?.anonymous.clone();
        let accepted = TlsAcceptor::from(config).accept(io).await;
        accepted.map_err(|error| HandshakeError::of(error, &material))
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
