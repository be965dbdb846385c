//! TLS connections, below gRPC and HTTP: slow handshakes do not delay others, and probes need no certificate.

#![expect(deprecated, reason = "the provider of the product: see `tls/src/material.rs`")]

use std::assert_matches;
use std::future::IntoFuture as _;
use std::net::{Ipv4Addr, SocketAddr};

use std::sync::Arc;
use std::time::{Duration, Instant};

use prometheus_client::registry::Registry;
use quorate_server::accept::{Handshakes, TlsIncoming};
use quorate_server::http::Secure;
use quorate_testbed::certificates::{Authority, Leaf};
use quorate_tls::{Client, Expect, Server};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::client::TlsStream;
use tonic::transport::server::Connected as _;

/// A CA, a replica and an administrator.
fn certificates() -> (Authority, Server, Client) {
    let authority = Authority::new();
    let leaf = Leaf { uris: &["quorate://peer/q0"], hosts: &["localhost"], ..Leaf::default() };
    authority.files("q0").replace(&authority.sign(&leaf)).unwrap();
    let server = Server::new(authority.files("q0").source()).unwrap();
    let otto = authority.issue_named("quorate://admin/otto").unwrap().client().unwrap();
    (authority, server, otto)
}

async fn listener() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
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
    let (_authority, server, otto) = certificates();
    let (listener, address) = listener().await;
    let mut registry = Registry::default();
    let mut incoming =
        TlsIncoming::grpc(listener, server, Handshakes::register(&mut registry), |_, _| {
            std::future::pending()
        });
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
    assert_eq!(
        connection.connect_info().credential.unwrap().identity.to_string(),
        "quorate://admin/otto"
    );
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
        assert_matches!(ended, Ok(Ok(0) | Err(_)));
    }
}

/// A TLS connection without a client certificate.
async fn anonymous(
    authority: &Authority,
    protocol: &str,
    address: SocketAddr,
) -> TlsStream<TcpStream> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(authority.pem.as_bytes()).unwrap()).unwrap();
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
    let (authority, server, _otto) = certificates();
    let (listener, address) = listener().await;
    let handshakes = Handshakes::register(&mut Registry::default());
    let incoming = TlsIncoming::http(listener, server, handshakes);
    let router = axum::Router::new().route("/readyz", axum::routing::get(async || "ok\n"));
    tokio::spawn(axum::serve(Secure::new(incoming, address), router).into_future());
    let mut stream = anonymous(&authority, "http/1.1", address).await;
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
    let (authority, server, otto) = certificates();
    let (listener, address) = listener().await;
    let mut registry = Registry::default();
    let mut incoming =
        TlsIncoming::grpc(listener, server, Handshakes::register(&mut registry), |_, _| {
            std::future::pending()
        });
    // In TLS 1.3 the client finishes its handshake before the server has checked the certificate.
    let mut stream = anonymous(&authority, "h2", address).await;
    let ended = stream.read(&mut [0]).await;
    assert_matches!(ended, Ok(0) | Err(_));
    // The first connection that is served is one with a certificate.
    let stream = TcpStream::connect(address).await.unwrap();
    let connected = otto.connect(stream, Expect::AnyPeer).await.unwrap();
    let first = incoming.next().await.unwrap();
    assert_eq!(
        first.connect_info().credential.unwrap().identity.to_string(),
        "quorate://admin/otto"
    );
    drop(connected);
    counted(&registry, "no_certificate").await;
}
