//! Connects a replica to its sockets, and shuts it down in order.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::{FutureExt as _, TryStreamExt as _};
use prometheus_client::registry::Registry;
use quorate_proto::raft::v1::raft_server::RaftServer;
use quorate_proto::v1::Healing;
use quorate_proto::v1::admin_server::AdminServer;
use quorate_proto::v1::backups_server::BackupsServer;
use quorate_proto::v1::certificates_server::CertificatesServer;
use quorate_proto::v1::controller_server::ControllerServer;
use quorate_proto::v1::ipam_server::IpamServer;
use quorate_proto::v1::labels_server::LabelsServer;
use quorate_proto::v1::recovery_server::RecoveryServer;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::watch;
use tokio::task::{JoinError, JoinSet};
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic_health::pb::health_server::HealthServer;
use tower::util::MapResponseLayer;

use crate::accept::{Handshakes, TlsIncoming};
use crate::api::access::validity::Validity;
use crate::api::access::{Access, TrustedControllers};
use crate::api::peer::PeerService;
use crate::api::{Edge, end_shared_certificate, record_denials, status};
use crate::connection::Connection;
use crate::health::HealthService;
use crate::http::{self, Http, Secure};
use crate::metrics::{self, Calls};
use crate::nodes::checks::Checks;
use crate::nodes::controllers::Controllers;
use crate::nodes::silent::SilentNodes;
use crate::raft;
use crate::raft::replica::Replica;
use crate::raft::start::StartError;
use crate::raft::transport::peers::{MAX_PEER_MESSAGE, Peers};
use crate::settings::{Settings, SettingsError};
use crate::storage::StopReason;
use crate::storage::volume::real::LocalDisk;
use crate::streams::StreamService;
use crate::tls::{self, Expiry, TlsError};

/// Largest request from a node or a person, in bytes. Ten times the largest list of attachments in a `Collect`.
const MAX_REQUEST: usize = 4 << 20;
/// The same for the service that callers without a certificate reach. A key set or a token fits.
const MAX_SMALL_REQUEST: usize = 48 << 10;
/// Most calls of one connection at the same time.
const MAX_STREAMS: u32 = 4096;
/// Most connections in the kernel's queue. The usual 128 overflow after a fail-over, and a dropped one waits a second.
const BACKLOG: u32 = 4096;
/// How long running calls may take to finish after the replica is asked to stop.
const DRAIN: Duration = Duration::from_secs(3);

/// Why a replica did not start, or stopped without being asked.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The settings are wrong.
    #[error(transparent)]
    Settings(#[from] SettingsError),
    /// The certificate cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// An address cannot be listened on.
    #[error(
        "cannot listen on {address}; stop the process that uses it, or choose another --listen or --http-listen"
    )]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The error.
        #[source]
        source: io::Error,
    },
    /// The replica did not start.
    #[error(transparent)]
    Start(#[from] StartError),
    /// A server task panicked.
    #[error("a server task of this replica panicked; please report this bug")]
    Server(#[source] JoinError),
    /// gRPC reflection could not be set up.
    #[error("cannot set up gRPC reflection")]
    Reflection(#[source] tonic_reflection::server::Error),
    /// Going on would be unsafe.
    #[error("this replica had to stop. Everything that it acknowledged is on its disk")]
    Failed(#[source] Arc<StopReason>),
    /// The last checkpoint could not be written. Nothing is lost, because the log has everything.
    #[error("cannot write the last checkpoint; the next start replays the log instead")]
    Stop(#[source] Arc<StopReason>),
}

impl ServeError {
    /// Whether the program has to start again by itself: the replica is leaving a lost cluster.
    pub fn needs_restart(&self) -> bool {
        match self {
            ServeError::Failed(reason) => matches!(**reason, StopReason::ClusterLost),
            other => matches!(other, ServeError::Start(StartError::Again)),
        }
    }
}

/// Checks the settings and the files of the certificate.
pub fn check(settings: &Settings) -> Result<(), ServeError> {
    settings.check()?;
    tls::node_authority(settings, tls::open(settings)?.as_ref())?;
    Ok(())
}

/// Runs a replica until `signal` returns, and for `--stop-wait-s` longer if it is needed and no second signal comes.
/// Then hands over, finishes running calls and writes a last checkpoint.
pub async fn run(settings: Settings, mut signal: impl AsyncFnMut()) -> Result<(), ServeError> {
    settings.check()?;
    let tls = tls::open(&settings)?;
    let node_authority = tls::node_authority(&settings, tls.as_ref())?;
    let grpc = bind(settings.listen)?;
    let web = listen(bind(settings.http_listen)?, settings.http_listen)?;
    let address = match &settings.advertise {
        Some(address) => address.clone(),
        None => grpc.local_addr().unwrap_or(settings.listen).to_string(),
    };
    let peers = Peers::new(tls.as_ref().map(quorate_tls::Server::client));
    let replica = Replica::start(&settings, Arc::new(LocalDisk), address.clone(), peers).await?;
    // Not earlier: loading the state can take seconds. A caller that is refused asks another replica at once.
    let grpc = listen(grpc, settings.listen)?;
    let mut registry = Registry::with_prefix("quorate");
    let calls = Calls::register(&mut registry);
    let secured = tls.map(|server| Secured::new(server, &settings, &replica, &mut registry));
    let access = secured.as_ref().map_or(Access::Open, |secured| {
        let (own, validity) = (secured.server.identity(), secured.validity.clone());
        Access::by_roles(own, validity, trusted_controllers(&settings), &mut registry)
    });
    let mut edge = Edge::new(replica.clone(), access);
    edge.certificate = secured.as_ref().map(|secured| secured.server.clone());
    edge.node_authority.clone_from(&node_authority);
    configure(&mut edge, &settings);
    metrics::register(&mut registry, &edge);
    let http = Http { edge: edge.clone(), registry: Arc::new(registry) };
    // On loopback, probes and scrapers do not need TLS.
    let web_secured = secured.clone().filter(|_| !settings.http_listen.ip().is_loopback());

    let (draining, drained) = watch::channel(false);
    // The servers have tasks of their own, so that they still handle votes while this one hands over.
    let mut servers = JoinSet::new();
    servers.spawn(record_denials(replica.clone(), edge.access.clone()).map(Ok));
    if let Some(secured) = &secured {
        servers.spawn(secured.validity.clone().follow(secured.server.clone()).map(Ok));
        servers.spawn(end_shared_certificate(edge.clone(), settings.shared_wait()).map(Ok));
    }
    if let Some(authority) = node_authority {
        servers.spawn(authority.follow().map(Ok));
    }
    servers.spawn(serve_grpc(grpc, secured, edge, calls.clone(), until(drained.clone())));
    servers.spawn(serve_http(web, web_secured, http, until(drained)));
    raft::spawn_tasks(&replica, settings.snapshot_after_bytes);
    tracing::info!(
        name = replica.identity.name,
        id = replica.identity.id,
        address,
        cluster = replica.identity.cluster_id(),
        "replica is up"
    );
    let stop = async {
        signal().await;
        raft::departure::wait(&replica, settings.stop_wait(), signal()).await;
    };
    tokio::select! {
        biased;
        Some(ended) = servers.join_next() => return ended.unwrap_or_else(|e| Err(ServeError::Server(e))),
        failure = replica.failed() => return Err(ServeError::Failed(failure)),
        () = stop => {}
    }
    tracing::info!("stopping: handing over, then finishing running calls");
    replica.hand_over().await;
    draining.send_replace(true);
    if tokio::time::timeout(DRAIN, calls.ended()).await.is_err() {
        tracing::warn!(seconds = DRAIN.as_secs(), "some calls did not finish in time");
    }
    // This also ends the append streams of other replicas, which are not counted as running calls.
    replica.stop().await.map_err(ServeError::Stop)?;
    tracing::info!("stopped");
    Ok(())
}

/// Tells the edge what to expect of nodes, backups and controllers.
fn configure(edge: &mut Edge, settings: &Settings) {
    edge.set_min_silence(Duration::from_secs(settings.min_silence_s));
    edge.checks = Checks::new(Duration::from_secs(settings.wait_for_agents_s));
    edge.expects_backup_s = settings.backup_max_age_s;
    edge.ranges_create_pools = settings.ranges_create_pools;
    edge.controllers = Controllers::expecting(settings.expected_controller.clone());
    if !settings.healing_controller.is_empty() {
        // Pods can call an empty replica before the controller does.
        edge.controllers.hear_healing(Healing::Ready, edge.uptime());
    }
    edge.silent = SilentNodes::new(settings.silence(), settings.expected_controller.clone());
}

fn trusted_controllers(settings: &Settings) -> TrustedControllers {
    TrustedControllers {
        pools: settings.pool_controller.clone(),
        healing: settings.healing_controller.clone(),
    }
}

/// What is needed to accept TLS connections.
#[derive(Clone, Debug)]
struct Secured {
    server: quorate_tls::Server,
    handshakes: Handshakes,
    /// Longest lifetime of a connection.
    age: Duration,
    validity: Arc<Validity>,
}

impl Secured {
    fn new(
        server: quorate_tls::Server,
        settings: &Settings,
        replica: &Replica,
        registry: &mut Registry,
    ) -> Secured {
        registry.register_collector(Box::new(Expiry(server.clone())));
        Secured {
            server,
            handshakes: Handshakes::register(registry),
            age: Duration::from_secs(settings.tls_connection_age_s),
            validity: Arc::new(Validity::new(replica.clone(), &settings.refuse)),
        }
    }
}

fn bind(address: SocketAddr) -> Result<TcpSocket, ServeError> {
    let open = || {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        Ok(socket)
    };
    open().map_err(|source| ServeError::Listen { address, source })
}

fn listen(socket: TcpSocket, address: SocketAddr) -> Result<TcpListener, ServeError> {
    socket.listen(BACKLOG).map_err(|source| ServeError::Listen { address, source })
}

async fn until(mut drained: watch::Receiver<bool>) {
    // An error means that the sender was dropped, which also ends serving.
    drop(drained.wait_for(|draining| *draining).await);
}

async fn serve_grpc(
    listener: TcpListener,
    secured: Option<Secured>,
    edge: Edge,
    calls: Calls,
    stop: impl Future<Output = ()>,
) -> Result<(), ServeError> {
    let peers = PeerService::of(&edge.replica);
    let health = HealthServer::new(HealthService(edge.clone()));
    let reflection = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(quorate_proto::DESCRIPTORS)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    let v1 = reflection().build_v1().map_err(ServeError::Reflection)?;
    // Many tools, such as grpcurl, know only this version.
    let v1alpha = reflection().build_v1alpha().map_err(ServeError::Reflection)?;
    let address = listener.local_addr().ok();
    let builder = match &secured {
        None => Server::builder(),
        Some(secured) => Server::builder().max_connection_age(secured.age),
    };
    let router = builder
        .initial_stream_window_size(8 << 20)
        .initial_connection_window_size(16 << 20)
        .max_concurrent_streams(MAX_STREAMS)
        // After a loss of the majority, many callers cancel at once. With the default of 20, h2 would take that for an
        // attack and close the connection.
        .http2_max_pending_accept_reset_streams(Some(MAX_STREAMS as usize))
        // Longer than the time between two calls of an agent, so that thousands of them need no pings.
        .http2_keepalive_interval(Some(Duration::from_secs(20)))
        .http2_keepalive_timeout(Some(Duration::from_secs(10)))
        .layer(calls.clone())
        .layer(edge.access.clone())
        .layer(MapResponseLayer::new(status::name_oversized))
        .add_service(
            RaftServer::new(peers)
                .max_decoding_message_size(MAX_PEER_MESSAGE)
                .max_encoding_message_size(MAX_PEER_MESSAGE),
        )
        .add_service(IpamServer::new(edge.clone()).max_decoding_message_size(MAX_REQUEST))
        .add_service(StreamService::server(edge.clone(), calls))
        .add_service(LabelsServer::new(edge.clone()).max_decoding_message_size(MAX_REQUEST))
        .add_service(ControllerServer::new(edge.clone()).max_decoding_message_size(MAX_REQUEST))
        .add_service(BackupsServer::new(edge.clone()).max_decoding_message_size(MAX_REQUEST))
        .add_service(RecoveryServer::new(edge.clone()).max_decoding_message_size(MAX_REQUEST))
        .add_service(
            CertificatesServer::new(edge.clone()).max_decoding_message_size(MAX_SMALL_REQUEST),
        )
        .add_service(AdminServer::new(edge).max_decoding_message_size(MAX_REQUEST))
        .add_service(health)
        .add_service(v1)
        .add_service(v1alpha);
    let served = match secured {
        None => {
            let incoming =
                TcpIncoming::from(listener).with_nodelay(Some(true)).map_ok(Connection::plain);
            router.serve_with_incoming_shutdown(incoming, stop).await
        }
        Some(secured) => {
            let server = secured.server.clone();
            let ended = move |credential, shown| {
                secured.validity.clone().ended(server.clone(), credential, shown)
            };
            let incoming = TlsIncoming::grpc(listener, secured.server, secured.handshakes, ended);
            router.serve_with_incoming_shutdown(incoming, stop).await
        }
    };
    served.map_err(|error| ServeError::Listen {
        address: address.unwrap_or(([0, 0, 0, 0], 0).into()),
        source: io::Error::other(error),
    })
}

async fn serve_http(
    listener: TcpListener,
    secured: Option<Secured>,
    http: Http,
    stop: impl Future<Output = ()> + Send + 'static,
) -> Result<(), ServeError> {
    let address = listener.local_addr().unwrap_or(([0, 0, 0, 0], 0).into());
    let router = http::router(http);
    let served = match secured {
        None => axum::serve(listener, router).with_graceful_shutdown(stop).await,
        Some(secured) => {
            let incoming = TlsIncoming::http(listener, secured.server, secured.handshakes);
            axum::serve(Secure::new(incoming, address), router).with_graceful_shutdown(stop).await
        }
    };
    served.map_err(|source| ServeError::Listen { address, source })
}
