//! Which connections are accepted, and the errors on both sides if not.

#![expect(deprecated, reason = "the provider of the product: see `tls/src/material.rs`")]

use std::assert_matches;
use std::sync::Arc;
use std::time::Duration;

use quorate_testbed::certificates::{Authority, ClientAuth, DAY, Issued, Leaf, ServerAuth};
use quorate_tls::client::TlsStream;
use quorate_tls::handshake::CertificateAlert;
use quorate_tls::problem::Usage;
use quorate_tls::{
    Accepted, Client, Error, Expect, HandshakeError, Identity, Problem, Role, Server,
};
use rustls::crypto::ring::default_provider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::sign::{CertifiedKey, SingleCertAndKey};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};

use crate::support::Folder;

/// A CA and its replica. The host name is for the clients of other programs, which check it.
fn replica() -> (Authority, Server) {
    let authority = Authority::new();
    let leaf =
        Leaf { uris: &["quorate://peer/quorate-1"], hosts: &["localhost"], ..Leaf::default() };
    let files = authority.files("quorate-1");
    files.replace(&authority.sign(&leaf)).unwrap();
    let server = Server::new(files.source()).unwrap();
    (authority, server)
}

fn client(ca: &str, issued: &Issued) -> Client {
    Client::new(&issued.inline(ca)).unwrap()
}

fn peer(name: &str) -> Expect {
    Expect::Peer(name.to_owned())
}

type Both = (
    Result<TlsStream<DuplexStream>, HandshakeError>,
    Result<Accepted<DuplexStream>, HandshakeError>,
);

async fn meet(client: &Client, server: &Server, expected: Expect) -> Both {
    let (here, there) = duplex(64 * 1024);
    tokio::join!(client.connect(here, expected), server.accept(there))
}

/// An update of rustls once chose P-384, which doubled the cost of an ADD.
#[tokio::test]
async fn keys_are_exchanged_by_x25519_at_the_first_attempt() {
    let (authority, server) = replica();
    let client = client(&authority.pem, &authority.named("quorate://node/*"));
    let (_, session) = meet(&client, &server, peer("quorate-1")).await.0.unwrap().into_inner();
    assert_eq!(session.negotiated_key_exchange_group().unwrap().name(), rustls::NamedGroup::X25519);
    assert_eq!(session.handshake_kind(), Some(rustls::HandshakeKind::Full));
}

#[tokio::test]
async fn both_sides_know_each_other_and_talk() {
    let (authority, server) = replica();
    for uri in ["quorate://node/*", "quorate://peer/quorate-2", "quorate://viewer/grafana"] {
        let client = client(&authority.pem, &authority.named(uri));
        let (here, there) = meet(&client, &server, peer("quorate-1")).await;
        let (mut here, mut there) = (here.unwrap(), there.unwrap());
        assert_eq!(there.credential.clone().unwrap().identity.to_string(), uri);
        assert_eq!(client.identity(), there.credential.clone().unwrap().identity);
        assert_eq!(here.get_ref().1.alpn_protocol(), Some(&b"h2"[..]));
        here.write_all(b"ping").await.unwrap();
        there.stream.write_all(b"pong").await.unwrap();
        let (mut heard, mut said) = ([0; 4], [0; 4]);
        there.stream.read_exact(&mut heard).await.unwrap();
        here.read_exact(&mut said).await.unwrap();
        assert_eq!((&heard, &said), (b"ping", b"pong"));
    }
}

/// The client waits for the server to accept its certificate. Data that the server sends first must
/// not be lost.
#[tokio::test]
async fn the_first_bytes_of_a_server_arrive() {
    let (authority, server) = replica();
    let client = client(&authority.pem, &authority.named("quorate://node/*"));
    let (here, there) = duplex(64 * 1024);
    let greeting = async {
        let mut accepted = server.accept(there).await.unwrap();
        accepted.stream.write_all(b"hello").await.unwrap();
        accepted
    };
    let (here, _there) = tokio::join!(client.connect(here, Expect::AnyPeer), greeting);
    let mut heard = [0; 5];
    here.unwrap().read_exact(&mut heard).await.unwrap();
    assert_eq!(&heard, b"hello");
}

#[tokio::test]
async fn a_replica_must_be_the_one_that_is_expected() {
    let (authority, server) = replica();
    let client = client(&authority.pem, &authority.named("quorate://node/*"));
    let (here, there) = meet(&client, &server, peer("quorate-2")).await;
    let error = here.unwrap_err();
    let HandshakeError::Theirs { problem: Problem::Unexpected { found, .. }, .. } = &error else {
        panic!("{error:?}");
    };
    assert_eq!(found.to_string(), "quorate://peer/quorate-1");
    assert!(error.is_certificate());
    assert_eq!(
        error.to_string(),
        "the other side's certificate is quorate://peer/quorate-1, and not \
         quorate://peer/quorate-2: the address probably leads to another replica (trusted CAs: /etc/node.json \
         (tls.ca))"
    );
    assert!(
        matches!(there, Err(HandshakeError::Ours { reason: CertificateAlert::NotOurs, .. })),
        "{there:?}"
    );
}

/// A node that listens at a replica's address is refused, although it has a certificate.
#[tokio::test]
async fn a_server_of_another_role_is_refused_by_both() {
    let authority = Authority::new();
    let node = authority.named("quorate://node/worker-1");
    let folder = Folder::new(&authority.pem, &node);
    let error = Server::new(folder.files.source()).unwrap_err();
    assert!(matches!(&error, Error::WrongRole { needed: Role::Peer, .. }), "{error}");

    let impostor = rustls_server(&authority, &node);
    let client = client(&authority.pem, &authority.named("quorate://node/*"));
    for expected in [Expect::AnyPeer, peer("worker-1")] {
        let (here, there) = duplex(64 * 1024);
        let (here, there) = tokio::join!(client.connect(here, expected), impostor.accept(there));
        let error = here.unwrap_err();
        assert!(there.is_err());
        let found = |problem: &Problem| matches!(problem, Problem::Unexpected { found, .. } if found.role() == Role::Node);
        assert!(
            matches!(&error, HandshakeError::Theirs { problem, .. } if found(problem)),
            "{error:?}"
        );
    }
}

/// Shows a certificate, and signs with its key without checking that they fit.
fn showing(authority: &Authority, issued: &Issued) -> Arc<SingleCertAndKey> {
    let chain = [&issued.certificate, &authority.pem];
    let chain = chain.map(|pem| CertificateDer::from_pem_slice(pem.as_bytes()).unwrap());
    let key = PrivateKeyDer::from_pem_slice(issued.key.as_bytes()).unwrap();
    let key = default_provider().key_provider.load_private_key(key).unwrap();
    Arc::new(CertifiedKey::new(chain.into(), key).into())
}

/// A TLS server of another program.
fn rustls_server(authority: &Authority, issued: &Issued) -> tokio_rustls::TlsAcceptor {
    let provider = Arc::new(default_provider());
    let config = rustls::ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_cert_resolver(showing(authority, issued));
    Arc::new(config).into()
}

#[tokio::test]
async fn a_replica_with_a_bad_certificate_is_refused_and_the_error_says_why() {
    let authority = Authority::new();
    let trusting = client(&authority.pem, &authority.named("quorate://node/*"));
    let uris: &[&str] = &["quorate://peer/quorate-1"];
    let usages = &[ClientAuth][..];
    let valid = |valid| authority.sign(&Leaf { uris, valid, ..Leaf::default() });
    let cases: [(&str, Issued); 8] = [
        ("signed by another CA", Authority::new().named(uris[0])),
        ("expired at 20", valid((-DAY, -60))),
        ("not valid before 20", valid((60, DAY))),
        ("not valid for servers", authority.sign(&Leaf { uris, usages, ..Leaf::default() })),
        ("not valid for servers", authority.sign(&Leaf { uris, usages: &[], ..Leaf::default() })),
        ("no quorate:// URI", authority.named("spiffe://peer/quorate-1")),
        ("invalid URI", authority.named("quorate://peer/a b")),
        (
            "several quorate:// URIs",
            authority.sign(&Leaf { uris: &[uris[0], "QUORATE://admin/a"], ..Leaf::default() }),
        ),
    ];
    for (says, issued) in cases {
        let impostor = rustls_server(&authority, &issued);
        let (here, there) = duplex(64 * 1024);
        let (here, there) =
            tokio::join!(trusting.connect(here, peer("quorate-1")), impostor.accept(there));
        let error = here.unwrap_err();
        assert!(error.is_certificate() && there.is_err());
        assert!(error.to_string().contains(says), "{says}: {error}");
    }
}

#[tokio::test]
async fn a_client_of_another_ca_is_refused_before_it_sends_anything() {
    let (authority, server) = replica();
    let other = Authority::new();
    // The client trusts both CAs, so that only the server refuses.
    let client =
        client(&format!("{}{}", authority.pem, other.pem), &other.named("quorate://node/*"));
    let (here, there) = meet(&client, &server, Expect::AnyPeer).await;
    let (here, there) = (here.unwrap_err(), there.unwrap_err());
    assert!(
        matches!(&here, HandshakeError::Ours { reason: CertificateAlert::OtherCa, .. }),
        "{here:?}"
    );
    assert!(here.is_certificate());
    assert_eq!(
        here.to_string(),
        "the other side refused the certificate in /etc/node.json (tls.certificate) \
         (quorate://node/*): it does not trust the CA that signed it; issue a certificate with its \
         CA"
    );
    assert!(
        matches!(&there, HandshakeError::Theirs { problem: Problem::OtherCa, .. }),
        "{there:?}"
    );
}

#[tokio::test]
async fn a_client_that_shows_nothing_usable_is_refused() {
    let (authority, server) = replica();
    let uris: &[&str] = &["quorate://node/*"];
    let usages = &[ServerAuth][..];
    let valid = |valid| authority.sign(&Leaf { uris, valid, ..Leaf::default() });
    let cases: [(&str, Option<Issued>); 5] = [
        ("no certificate", None),
        ("no quorate:// URI", Some(authority.sign(&Leaf::default()))),
        ("not valid for clients", Some(authority.sign(&Leaf { uris, usages, ..Leaf::default() }))),
        ("expired at", Some(valid((-DAY, -60)))),
        ("not valid before", Some(valid((60, DAY)))),
    ];
    for (says, issued) in cases {
        let (here, there) = duplex(64 * 1024);
        let connector = rustls_client(&authority, issued.as_ref());
        let host = ServerName::try_from("localhost").unwrap();
        let connecting = async {
            // The client finishes its handshake before the server checks the certificate, and gets
            // the error when it reads.
            let mut stream = connector.connect(host, here).await?;
            stream.read_u8().await
        };
        let (here, there) = tokio::join!(connecting, server.accept(there));
        assert!(here.is_err());
        let error = there.unwrap_err();
        assert!(error.is_certificate() && error.to_string().contains(says), "{says}: {error}");
    }
}

/// Certificates are public, so only the signature shows who has the key.
#[tokio::test]
async fn a_certificate_without_its_key_is_refused_on_both_sides() {
    let (authority, server) = replica();
    let mut copied = authority.named("quorate://peer/quorate-2");
    copied.key = authority.named("quorate://node/*").key;

    let (here, there) = duplex(64 * 1024);
    let connecting = rustls_client(&authority, Some(&copied));
    let connecting = connecting.connect(ServerName::try_from("localhost").unwrap(), here);
    let (_here, there) = tokio::join!(connecting, server.accept(there));
    assert!(there.is_err(), "the server accepted it");

    let client = client(&authority.pem, &authority.named("quorate://node/*"));
    let (here, there) = duplex(64 * 1024);
    let accepting = rustls_server(&authority, &copied).accept(there);
    let (_here, there) = tokio::join!(client.connect(here, Expect::AnyPeer), accepting);
    assert!(there.is_err(), "the client completed the handshake");
}

/// A TLS client of another program, which trusts that CA.
fn rustls_client(authority: &Authority, issued: Option<&Issued>) -> tokio_rustls::TlsConnector {
    let mut roots = rustls::RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(authority.pem.as_bytes()).unwrap()).unwrap();
    let provider = Arc::new(default_provider());
    let builder = rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots);
    let config = match issued {
        None => builder.with_no_client_auth(),
        Some(issued) => builder.with_client_cert_resolver(showing(authority, issued)),
    };
    Arc::new(config).into()
}

/// No session is resumed, even if the client has a ticket and tries to: it must send its
/// certificate again.
#[tokio::test]
async fn no_session_is_resumed() {
    let (authority, server) = replica();
    let connector = rustls_client(&authority, Some(&authority.named("quorate://node/*")));
    for round in 0..3 {
        let (here, there) = duplex(64 * 1024);
        let host = ServerName::try_from("localhost").unwrap();
        let (here, there) = tokio::join!(connector.connect(host, here), server.accept(there));
        let (mut here, mut there) = (here.unwrap(), there.unwrap());
        // The ticket arrives before the data.
        there.stream.write_u8(1).await.unwrap();
        there.stream.flush().await.unwrap();
        here.read_u8().await.unwrap();
        let session = here.get_ref().1;
        assert!(session.tls13_tickets_received() > 0);
        assert_eq!(session.handshake_kind(), Some(rustls::HandshakeKind::Full), "{round}");
    }
}

/// Probes use HTTP, and have no certificate.
#[tokio::test]
async fn anybody_may_speak_http() {
    let (authority, server) = replica();
    let (here, there) = duplex(64 * 1024);
    let host = ServerName::try_from("localhost").unwrap();
    let connector = rustls_client(&authority, None);
    let (here, there) = tokio::join!(connector.connect(host, here), server.accept_anybody(there));
    here.unwrap().write_all(b"GET").await.unwrap();
    let mut heard = [0; 3];
    there.unwrap().read_exact(&mut heard).await.unwrap();
    assert_eq!(&heard, b"GET");
}

#[tokio::test]
async fn plain_text_against_tls_says_so() {
    let (authority, server) = replica();
    let (mut here, there) = duplex(64 * 1024);
    here.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
    let error = server.accept(there).await.unwrap_err();
    assert_matches!(error, HandshakeError::NotTls);

    let client = client(&authority.pem, &authority.named("quorate://node/*"));
    let (here, mut there) = duplex(64 * 1024);
    // A SETTINGS frame, the first data of an HTTP/2 server without TLS.
    there.write_all(&[0, 0, 0, 4, 0, 0, 0, 0, 0]).await.unwrap();
    let error = client.connect(here, Expect::AnyPeer).await.unwrap_err();
    assert_matches!(error, HandshakeError::NotTls);
    assert!(!error.is_certificate());
}

#[tokio::test]
async fn a_peer_that_goes_away_is_no_certificate_error() {
    let (authority, server) = replica();
    let client = client(&authority.pem, &authority.named("quorate://node/*"));
    let (here, there) = duplex(64 * 1024);
    drop(there);
    let error = client.connect(here, Expect::AnyPeer).await.unwrap_err();
    assert_matches!(error, HandshakeError::Io(_));
    let (here, there) = duplex(64 * 1024);
    drop(here);
    let error = server.accept(there).await.unwrap_err();
    assert_matches!(error, HandshakeError::Io(_));
}

#[tokio::test]
async fn a_certificate_that_expires_while_the_process_lives_is_named_by_its_file() {
    let authority = Authority::new();
    let leaf = Leaf { uris: &["quorate://node/a"], valid: (-DAY, 1), ..Leaf::default() };
    let client = client(&authority.pem, &authority.sign(&leaf));
    let expires = client.expires();
    while quorate_tls::Moment::now() <= expires {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let (here, _there) = duplex(64 * 1024);
    let error = client.connect(here, Expect::AnyPeer).await.unwrap_err();
    let HandshakeError::Own(Error::Certificate { file, problem }) = &error else {
        panic!("{error:?}");
    };
    assert_eq!(file, "/etc/node.json (tls.certificate)");
    assert_eq!(*problem, Problem::Expired { since: expires });
}

#[test]
fn what_cannot_be_used_is_refused_when_it_is_loaded() {
    let authority = Authority::new();
    let good = authority.named("quorate://node/*");
    let other = authority.named("quorate://node/*");
    let uris: &[&str] = &["quorate://node/*"];
    let load = |ca: &str, certificate: &str, key: &str| {
        let issued = Issued { certificate: certificate.into(), key: key.into() };
        Client::new(&issued.inline(ca)).map(|_| ()).unwrap_err()
    };
    let half = &good.certificate[..good.certificate.len() / 2];
    let with = |leaf| {
        let issued = authority.sign(&leaf);
        load(&authority.pem, &issued.certificate, &issued.key)
    };
    let valid = |valid| with(Leaf { uris, valid, ..Leaf::default() });
    let usages = &[ServerAuth][..];
    let cases: [(Error, &str, &str); 12] = [
        (load("", &good.certificate, &good.key), "(tls.ca)", "no certificate"),
        (load("nonsense", &good.certificate, &good.key), "(tls.ca)", "no certificate"),
        (load(&good.certificate, &good.certificate, &good.key), "(tls.certificate)", "not signed"),
        (load(&authority.pem, half, &good.key), "(tls.certificate)", "not valid PEM"),
        (load(&authority.pem, &good.key, &good.key), "(tls.certificate)", "no certificate"),
        (load(&authority.pem, &good.certificate, ""), "(tls.key)", "no private key"),
        (load(&authority.pem, &good.certificate, &good.certificate), "(tls.key)", "no private key"),
        (load(&authority.pem, &good.certificate, &other.key), "(tls.key)", "does not match"),
        (
            load(&Authority::new().pem, &good.certificate, &good.key),
            "(tls.certificate)",
            "(tls.ca)",
        ),
        (valid((-DAY, -60)), "(tls.certificate)", "expired at 20"),
        (valid((60, DAY)), "(tls.certificate)", "not valid before"),
        (
            with(Leaf { uris, usages, ..Leaf::default() }),
            "(tls.certificate)",
            "clients (clientAuth)",
        ),
    ];
    for (error, file, says) in cases {
        let text = error.to_string();
        assert!(text.contains("/etc/node.json") && text.contains(file), "{text}");
        assert!(text.contains(says), "{says}: {text}");
    }
}

#[test]
fn a_replica_needs_both_usages_and_a_client_one() {
    let authority = Authority::new();
    let usages = &[ClientAuth][..];
    let node = authority.sign(&Leaf { uris: &["quorate://node/a"], usages, ..Leaf::default() });
    assert_eq!(client(&authority.pem, &node).identity(), Identity::new(Role::Node, "a").unwrap());
    let peer = authority.sign(&Leaf { uris: &["quorate://peer/a"], usages, ..Leaf::default() });
    let error = Client::new(&peer.inline(&authority.pem)).map(|_| ()).unwrap_err();
    assert!(
        matches!(&error, Error::Certificate { problem: Problem::Usage(Usage::Server), .. }),
        "{error}"
    );
}

#[test]
fn several_cas_may_be_trusted_while_one_replaces_another() {
    let (old, new) = (Authority::new(), Authority::new());
    let both = format!("{}{}", old.pem, new.pem);
    for authority in [&old, &new] {
        client(&both, &authority.named("quorate://node/*"));
    }
}

#[tokio::test]
async fn a_ca_between_need_not_say_what_it_signs_for_but_is_bound_by_it() {
    let authority = Authority::new();
    let chained = |between: &Authority, leaf: &Leaf<'_>| {
        let Issued { certificate, key } = between.sign(leaf);
        Issued { certificate: format!("{certificate}{}", between.pem), key }
    };
    let of = |uri| [uri];
    let silent = authority.below(&[]);
    let (a, n) = (of("quorate://peer/a"), of("quorate://node/n"));
    let replica = chained(&silent, &Leaf { uris: &a, ..Leaf::default() });
    let node = chained(&silent, &Leaf { uris: &n, usages: &[ClientAuth], ..Leaf::default() });
    let folder = Folder::new(&authority.pem, &replica);
    let server = Server::new(folder.files.source()).unwrap();
    let (met, accepted) = meet(&client(&authority.pem, &node), &server, peer("a")).await;
    met.unwrap();
    assert_eq!(
        accepted.unwrap().credential.clone().unwrap().identity.to_string(),
        "quorate://node/n"
    );

    let load = |issued: &Issued| {
        let error = Client::new(&issued.inline(&authority.pem)).map(|_| ()).unwrap_err();
        let usage =
            matches!(&error, Error::Certificate { problem: Problem::Usage(Usage::Client), .. });
        assert!(usage, "{error}");
    };
    load(&chained(&silent, &Leaf { uris: &n, usages: &[], ..Leaf::default() }));
    load(&chained(&silent, &Leaf { uris: &n, usages: &[ServerAuth], ..Leaf::default() }));
    let of_servers = authority.below(&[ServerAuth]);
    load(&chained(&of_servers, &Leaf { uris: &n, usages: &[ClientAuth], ..Leaf::default() }));
}
