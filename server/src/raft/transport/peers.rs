//! Connections to the other replicas.
//!
//! A connection is opened when it is first needed, and kept by name and address. Every reconnect resolves the host name
//! again, because all replicas may come back with new addresses at once; `address_book` helps if that fails. With TLS,
//! each connection uses the certificate that is valid at that time, and requires the one with the name of the other
//! replica. Heartbeats and votes have a connection of their own, so that they never wait behind a full append stream or
//! a snapshot.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use http::Uri;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use quorate_proto::raft::v1::raft_client::RaftClient;
use quorate_streams::Sender;
use quorate_tls::client::TlsStream;
use quorate_tls::{Expect, HandshakeError, is_loopback};
use tokio::net::TcpStream;
use tonic::transport::{Channel, Endpoint};
use tower::util::BoxCloneSyncService;
use tower::{ServiceExt, service_fn};

use super::address_book::{AddressBook, BoxError};
use crate::connection::Connection;
use crate::settings::PeerAddress;
use crate::storage::Disk;
use crate::storage::peer_file::PeerFile;

/// Largest message between replicas, in bytes. Append requests with many batches are the largest.
pub const MAX_PEER_MESSAGE: usize = 64 << 20;
/// Most time for opening a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(200);
/// The same with TLS: on a busy machine a handshake takes longer.
const TLS_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a connection with open calls may be silent before it is probed, and how long a response may take. One without
/// calls is probed with the next: at the latest when the replicas compare their states.
const KEEP_ALIVE: Duration = Duration::from_millis(500);

/// What a connection is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Purpose {
    /// Append requests with log entries.
    Append,
    /// Heartbeats, votes, leadership transfer and all other small calls.
    Control,
    /// Snapshots.
    Snapshot,
    /// Client requests that are passed on to the leader.
    Forward,
}

/// An address that this replica cannot connect to.
#[derive(Debug, thiserror::Error)]
pub enum BadAddress {
    /// It is malformed.
    #[error("peer address {address:?} is not HOST:PORT")]
    Malformed {
        /// The address.
        address: String,
        /// The parser's error.
        #[source]
        source: tonic::transport::Error,
    },
    /// Unencrypted traffic would leave this machine.
    #[error(
        "peer address {0} is not a loopback address. With --insecure a replica connects only to replicas on the same \
         machine; use TLS for others"
    )]
    PlainText(String),
}

/// The transport that generated gRPC clients use.
pub type Wire = BoxCloneSyncService<
    http::Request<tonic::body::Body>,
    http::Response<tonic::body::Body>,
    WireError,
>;

/// An error of any transport.
#[derive(Debug)]
pub struct WireError(pub Box<dyn std::error::Error + Send + Sync>);

impl fmt::Display for WireError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl std::error::Error for WireError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        Some(&*self.0)
    }
}

/// Replaces the network of this machine, for example by a simulated one.
pub trait Dial: fmt::Debug + Send + Sync {
    /// Returns the transport to the replica of that name at that address. Sends nothing yet.
    fn dial(&self, name: &str, address: &str, purpose: Purpose) -> Wire;
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    name: String,
    address: String,
    purpose: Purpose,
}

/// The connections of this replica.
#[derive(Clone, Debug, Default)]
pub struct Peers {
    tls: Option<quorate_tls::Client>,
    dialer: Option<Arc<dyn Dial>>,
    channels: Arc<Mutex<BTreeMap<Key, Wire>>>,
    /// The streams of forwarded calls, by name and address.
    streams: Arc<Mutex<BTreeMap<(String, String), Sender>>>,
    /// Used with TLS only. Without it all replicas are on this machine, and none can prove its name.
    addresses: Arc<AddressBook>,
    /// Addresses by name, from the settings. They override those in the membership.
    configured: Arc<BTreeMap<String, String>>,
    /// Replicas whose last call failed.
    unreachable: Arc<Mutex<BTreeSet<u64>>>,
    /// Replicas that lack entries which they have acknowledged.
    lost_entries: Arc<Mutex<BTreeSet<u64>>>,
}

impl Peers {
    /// Connections over TLS, or without it if `tls` is `None`.
    pub fn new(tls: Option<quorate_tls::Client>) -> Peers {
        Peers { tls, ..Peers::default() }
    }

    /// Connections over another transport.
    pub fn with(dialer: Arc<dyn Dial>) -> Peers {
        Peers { dialer: Some(dialer), ..Peers::default() }
    }

    /// The same connections, but with these addresses instead of those in the membership: all replicas may have moved at
    /// once.
    pub fn with_configured(self, configured: &[PeerAddress]) -> Peers {
        let addresses = configured.iter().map(|peer| (peer.name.clone(), peer.address.clone()));
        Peers { configured: Arc::new(addresses.collect()), ..self }
    }

    /// The same connections without configured addresses, for initializing a cluster: the addresses of the request are
    /// tested, because they become the membership.
    pub fn without_configured(&self) -> Peers {
        Peers { configured: Arc::default(), ..self.clone() }
    }

    /// Remembers on that disk where the other replicas answer, and uses what it has from earlier runs.
    pub fn remember_on(&self, disk: &Disk) {
        self.addresses.keep_in(PeerFile::on(disk));
    }

    /// The replicas that cannot be reached and whose DNS lookup failed, by name, with a sentence about each.
    pub fn failed_lookups(&self) -> BTreeMap<String, String> {
        self.addresses.failed_lookups()
    }

    /// The connection to the replica of that name. The configured address, if there is one, overrides `address`. Sends
    /// nothing yet.
    pub fn channel(&self, name: &str, address: &str, purpose: Purpose) -> Result<Wire, BadAddress> {
        let address = self.configured.get(name).map_or(address, String::as_str);
        let key = Key { name: name.to_owned(), address: address.to_owned(), purpose };
        let mut channels = self.channels.lock();
        if let Some(channel) = channels.get(&key) {
            return Ok(channel.clone());
        }
        let wire = match &self.dialer {
            Some(dialer) => dialer.dial(name, address, purpose),
            None => self.connection(name, address)?,
        };
        channels.insert(key, wire.clone());
        Ok(wire)
    }

    /// The streams in which calls are forwarded to that replica.
    pub fn streams(&self, name: &str, address: &str) -> Sender {
        self.streams.lock().entry((name.to_owned(), address.to_owned())).or_default().clone()
    }

    fn connection(&self, name: &str, address: &str) -> Result<Wire, BadAddress> {
        let endpoint = endpoint(address)?;
        let channel = match &self.tls {
            None if !is_loopback(address) => {
                return Err(BadAddress::PlainText(address.to_owned()));
            }
            None => endpoint.connect_lazy(),
            Some(tls) => secured(&endpoint, tls, &self.addresses, name),
        };
        Ok(Wire::new(channel.map_err(|error| WireError(error.into()))))
    }

    /// A client of the peer service of that replica.
    pub fn raft(
        &self,
        name: &str,
        address: &str,
        purpose: Purpose,
    ) -> Result<RaftClient<Wire>, BadAddress> {
        let channel = self.channel(name, address, purpose)?;
        Ok(RaftClient::new(channel)
            .max_decoding_message_size(MAX_PEER_MESSAGE)
            .max_encoding_message_size(MAX_PEER_MESSAGE))
    }

    /// Logs when a replica becomes unreachable or reachable again.
    pub fn note(&self, id: u64, failure: Option<&tonic::Status>) {
        let mut unreachable = self.unreachable.lock();
        match failure {
            Some(status) if unreachable.insert(id) => {
                let error = causes(status);
                tracing::warn!(id, code = ?status.code(), error, "another replica is unreachable");
            }
            None if unreachable.remove(&id) => {
                tracing::info!(id, "the other replica is reachable again");
            }
            Some(_) | None => {}
        }
    }

    /// Logs, once for each replica, that it lacks entries which it has acknowledged.
    pub fn report_lost_entries(&self, id: u64, error: &tonic::Status) {
        if self.lost_entries.lock().insert(id) {
            let error = error.message();
            tracing::error!(id, error, "another replica runs on an older copy of its disk");
        }
    }
}

fn endpoint(address: &str) -> Result<Endpoint, BadAddress> {
    let endpoint = Endpoint::from_shared(format!("http://{address}"))
        .map_err(|source| BadAddress::Malformed { address: address.to_owned(), source })?;
    Ok(endpoint
        .tcp_nodelay(true)
        .connect_timeout(CONNECT_TIMEOUT)
        .http2_keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(KEEP_ALIVE)
        .initial_stream_window_size(8 << 20)
        .initial_connection_window_size(16 << 20))
}

/// A channel over TLS. Its URI stays `http`, or tonic would use its own TLS.
fn secured(
    endpoint: &Endpoint,
    tls: &quorate_tls::Client,
    addresses: &Arc<AddressBook>,
    name: &str,
) -> Channel {
    let (tls, addresses, name) = (tls.clone(), addresses.clone(), name.to_owned());
    let connector = service_fn(move |to: Uri| -> BoxFuture<'static, _> {
        let (tls, addresses, name) = (tls.clone(), addresses.clone(), name.clone());
        Box::pin(async move {
            let address = to.authority().map(http::uri::Authority::as_str).unwrap_or_default();
            let attempt = |at| connect(at, tls.clone(), Expect::Peer(name.clone()));
            addresses.connect(&name, address, attempt).await
        })
    });
    endpoint.clone().connect_timeout(TLS_TIMEOUT).connect_with_connector_lazy(connector)
}

async fn connect(
    to: SocketAddr,
    tls: quorate_tls::Client,
    expected: Expect,
) -> Result<TokioIo<Connection<TlsStream<TcpStream>>>, BoxError> {
    let stream = TcpStream::connect(to).await?;
    stream.set_nodelay(true)?;
    let stream = tls.connect(stream, expected).await?;
    let is_trusted = tls.check_of(&stream);
    Ok(TokioIo::new(Connection::outgoing(stream, is_trusted)))
}

/// An error with all its causes in one line. What is wrong with a certificate is in the innermost one.
pub fn causes(status: &tonic::Status) -> String {
    let mut text = status.message().to_owned();
    let mut cause = std::error::Error::source(status);
    while let Some(error) = cause {
        let next = error.to_string();
        if !text.ends_with(&next) {
            text = format!("{text}: {next}");
        }
        cause = error.source();
    }
    text
}

/// Whether the call failed because of a certificate, on either side.
pub fn is_certificate(status: &tonic::Status) -> bool {
    let mut cause = std::error::Error::source(status);
    while let Some(error) = cause {
        if let Some(handshake) = error.downcast_ref::<HandshakeError>() {
            return handshake.is_certificate();
        }
        cause = error.source();
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Records the addresses that are dialed.
    #[derive(Debug, Default)]
    struct Recorder(Mutex<Vec<String>>);

    impl Dial for Recorder {
        fn dial(&self, _name: &str, address: &str, _purpose: Purpose) -> Wire {
            self.0.lock().push(address.to_owned());
            Wire::new(service_fn(|_request| async { Err(WireError("nobody".into())) }))
        }
    }

    #[test]
    fn configured_addresses_override_those_of_the_membership() {
        let recorder = Arc::new(Recorder::default());
        let moved = PeerAddress { name: "q1".to_owned(), address: "new:1".to_owned() };
        let peers = Peers::with(recorder.clone()).with_configured(&[moved]);
        for name in ["q1", "q2"] {
            peers.channel(name, "old:1", Purpose::Append).unwrap();
        }
        peers.without_configured().channel("q1", "old:2", Purpose::Append).unwrap();
        assert_eq!(*recorder.0.lock(), ["new:1", "old:1", "old:2"]);
    }

    #[tokio::test]
    async fn without_tls_nothing_leaves_this_machine() {
        let peers = Peers::default();
        for address in ["127.0.0.1:7600", "[::1]:7600", "localhost:7600", "127.9.9.9:1"] {
            assert!(peers.channel("q1", address, Purpose::Append).is_ok(), "{address}");
        }
        for address in ["10.0.0.2:7600", "q1.example.org:7600", "[::ffff:10.0.0.2]:7600"] {
            let refused = peers.channel("q1", address, Purpose::Append);
            assert!(matches!(refused, Err(BadAddress::PlainText(_))), "{address}");
        }
    }
}
