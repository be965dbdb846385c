//! TLS connections, below gRPC and HTTP: slow handshakes do not delay others, and probes need no certificate.

#![expect(deprecated, reason = "the provider of the product: see `tls/src/material.rs`")]

use std::future::IntoFuture as _;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use prometheus_client::registry::Registry;
use quorate_server::accept::{Connection, Handshakes, TlsIncoming};
use quorate_server::http::Secure;
use quorate_tls::{Client, Expect, Server, Source};
use rcgen::{
    BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, SanType,
};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::client::TlsStream;
use tonic::transport::server::Connected as _;

/// A CA, a replica and an administrator, as files in that folder.
fn certificates(folder: &Path) -> Source {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    std::fs::write(folder.join("ca.crt"), params.self_signed(&key).unwrap().pem()).unwrap();
    let issuer = Issuer::new(params, key);
    for (uri, name) in [("quorate://peer/q0", "q0"), ("quorate://admin/otto", "otto")] {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
        params.subject_alt_names.push(SanType::URI(uri.try_into().unwrap()));
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let certificate = params.signed_by(&key, &issuer).unwrap().pem();
        std::fs::write(folder.join(format!("{name}.crt")), certificate).unwrap();
        std::fs::write(folder.join(format!("{name}.key")), key.serialize_pem()).unwrap();
    }
    source(folder, "q0")
}

fn source(folder: &Path, name: &str) -> Source {
    Source {
        ca: folder.join("ca.crt"),
        certificate: folder.join(format!("{name}.crt")),
        key: folder.join(format!("{name}.key")),
    }
}

async fn listener() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

fn grpc(server: Server, listener: TcpListener, registry: &mut Registry) -> TlsIncoming<Connection> {
    TlsIncoming::accept(listener, Handshakes::register(registry), move |stream| {
        let server = server.clone();
        async move { server.accept(stream).await.map(Connection::from) }
    })
}

/// Waits until one failure with that reason is counted, which happens just after the connection ends.
async fn counted(registry: &Registry, reason: &str) {
    let line = format!("tls_handshake_failures_total{{reason=\"{reason}\"}} 1");
    let end = Instant::now() + Duration::from_secs(5);
    loop {
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, registry).unwrap();
        if text.lines().any(|found| found == line) {
            return;
        }
        assert!(Instant::now() < end, "no {line} in {text}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test]
async fn silent_connections_do_not_delay_others() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::new(certificates(folder.path())).unwrap();
    let otto = Client::new(&source(folder.path(), "otto").read().unwrap()).unwrap();
    let (listener, address) = listener().await;
    let mut registry = Registry::default();
    let mut incoming = grpc(server, listener, &mut registry);
    let mut silent = Vec::new();
    for _ in 0..50 {
        silent.push(TcpStream::connect(address).await.unwrap());
    }
    // One connection that does not speak TLS, and one that is closed at once.
    let mut loud = TcpStream::connect(address).await.unwrap();
    loud.write_all(b"GET / HTTP/1.1\r\n\r\n").await.unwrap();
    drop(TcpStream::connect(address).await.unwrap());

    let start = Instant::now();
    let stream = TcpStream::connect(address).await.unwrap();
    let mut stream = otto.connect(stream, Expect::Peer("q0".to_owned())).await.unwrap();
    let mut connection = incoming.next().await.unwrap();
    assert_eq!(connection.connect_info().0.to_string(), "quorate://admin/otto");
    assert!(start.elapsed() < Duration::from_secs(4), "{:?}", start.elapsed());
    stream.write_all(b"hello").await.unwrap();
    stream.flush().await.unwrap();
    let mut heard = [0; 5];
    connection.read_exact(&mut heard).await.unwrap();
    assert_eq!(&heard, b"hello");

    counted(&registry, "not_tls").await;

    // When the server stops, pending handshakes end too.
    drop(incoming);
    for stream in &mut silent {
        let ended = tokio::time::timeout(Duration::from_secs(4), stream.read(&mut [0])).await;
        assert!(matches!(ended, Ok(Ok(0) | Err(_))), "{ended:?}");
    }
}

/// A TLS connection without a client certificate.
async fn anonymous(folder: &Path, protocol: &str, address: SocketAddr) -> TlsStream<TcpStream> {
    let mut roots = RootCertStore::empty();
    let pem = std::fs::read(folder.join("ca.crt")).unwrap();
    roots.add(CertificateDer::from_pem_slice(&pem).unwrap()).unwrap();
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let mut config = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.alpn_protocols = vec![protocol.into()];
    let stream = TcpStream::connect(address).await.unwrap();
    let connector = tokio_rustls::TlsConnector::from(Arc::new(config));
    connector.connect(ServerName::try_from("localhost").unwrap(), stream).await.unwrap()
}

#[tokio::test]
async fn a_probe_needs_no_certificate() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::new(certificates(folder.path())).unwrap();
    let (listener, address) = listener().await;
    let handshakes = Handshakes::register(&mut Registry::default());
    let incoming = TlsIncoming::accept(listener, handshakes, move |stream| {
        let server = server.clone();
        async move { server.accept_anybody(stream).await }
    });
    let router = axum::Router::new().route("/readyz", axum::routing::get(async || "ok\n"));
    tokio::spawn(axum::serve(Secure::new(incoming, address), router).into_future());
    let mut stream = anonymous(folder.path(), "http/1.1", address).await;
    stream
        .write_all(b"GET /readyz HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
        .await
        .unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    assert!(answer.starts_with("HTTP/1.1 200") && answer.ends_with("ok\n"), "{answer}");
}

#[tokio::test]
async fn grpc_requires_a_client_certificate() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::new(certificates(folder.path())).unwrap();
    let (listener, address) = listener().await;
    let mut registry = Registry::default();
    let mut incoming = grpc(server, listener, &mut registry);
    // In TLS 1.3 the client finishes its handshake before the server has checked the certificate.
    let mut stream = anonymous(folder.path(), "h2", address).await;
    let ended = stream.read(&mut [0]).await;
    assert!(matches!(ended, Ok(0) | Err(_)), "{ended:?}");
    // The first connection that is served is one with a certificate.
    let otto = Client::new(&source(folder.path(), "otto").read().unwrap()).unwrap();
    let stream = TcpStream::connect(address).await.unwrap();
    let connected = otto.connect(stream, Expect::AnyPeer).await.unwrap();
    let first = incoming.next().await.unwrap();
    assert_eq!(first.connect_info().0.to_string(), "quorate://admin/otto");
    drop(connected);
    counted(&registry, "no_certificate").await;
}
