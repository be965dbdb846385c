//! Calls over TLS.

use std::time::{Duration, Instant};

use crate::fake::{OK, Replica, black_hole, listen};
use quorate_client::options::CONNECT_TIMEOUT;
use quorate_client::{Client, Effect, Endpoint, Options, OptionsError};
use quorate_proto::v1;
use quorate_testbed::certificates::Authority;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tonic::Code;

/// Long enough for any successful call on a busy machine, and longer than a hopeless one may take.
const AMPLE: Duration = Duration::from_secs(30);

/// A TLS endpoint in front of a scripted replica. `shown` is the name in its certificate.
async fn door(authority: &Authority, name: &str, shown: &str, replica: &Replica) -> Endpoint {
    let files = authority.issue_named(&format!("quorate://peer/{shown}")).unwrap();
    let server = quorate_tls::Server::new(files.source()).unwrap();
    let behind = replica.endpoint.address.clone();
    let serve = move |tcp| {
        let (server, behind) = (server.clone(), behind.clone());
        async move {
            let Ok(mut accepted) = server.accept(tcp).await else { return };
            let mut behind = TcpStream::connect(behind).await.unwrap();
            // It ends when either side does; errors do not matter here.
            drop(tokio::io::copy_bidirectional(&mut accepted.stream, &mut behind).await);
        }
    };
    listen(name, serve).await
}

/// Adds a delay in both directions, as for a replica that is far away.
async fn far(to: &Endpoint, delay: Duration) -> Endpoint {
    async fn carry(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, delay: Duration) {
        let mut bytes = vec![0; 1 << 16];
        while let Ok(some) = from.read(&mut bytes).await
            && some > 0
        {
            tokio::time::sleep(delay).await;
            if to.write_all(&bytes[..some]).await.is_err() {
                return;
            }
        }
    }
    let near = to.address.clone();
    let serve = move |caller: TcpStream| {
        let (near, (from_caller, to_caller)) =
            (TcpStream::connect(near.clone()), caller.into_split());
        async move {
            let (from_near, to_near) = near.await.unwrap().into_split();
            tokio::join!(carry(from_caller, to_near, delay), carry(from_near, to_caller, delay))
        }
    };
    listen(&to.name, serve).await
}

fn options(authority: &Authority, endpoints: &[&Endpoint]) -> Options {
    let tls = quorate_tls::Client::new(&authority.named("quorate://node/*").inline(&authority.pem));
    Options {
        tls: Some(tls.unwrap()),
        ..Options::new(endpoints.iter().copied().cloned().collect())
    }
}

fn client(authority: &Authority, endpoints: &[&Endpoint]) -> Client {
    Client::new(options(authority, endpoints)).unwrap()
}

#[tokio::test]
async fn a_replica_is_identified_by_its_certificate_and_any_will_do_without_a_name() {
    let authority = Authority::new();
    let replica = Replica::start("q1", &[OK]);
    for name in ["q1", ""] {
        let endpoint = door(&authority, name, "q1", &replica).await;
        let client = client(&authority, &[&endpoint]);
        client.ping(v1::PingRequest::default(), AMPLE).await.unwrap();
    }
    assert_eq!(replica.calls(), 2);
}

#[tokio::test]
async fn the_others_answer_where_one_shows_a_wrong_certificate() {
    let authority = Authority::new();
    let (wrong, right) = (Replica::start("q1", &[OK]), Replica::start("q2", &[OK]));
    let first = door(&authority, "q1", "q9", &wrong).await;
    let second = door(&authority, "q2", "q2", &right).await;
    // The first replica is chosen at random.
    for _ in 0..8 {
        let client = client(&authority, &[&first, &second]);
        client.delete_pool(v1::DeletePoolRequest::default(), AMPLE).await.unwrap();
    }
    assert_eq!((wrong.calls(), right.calls()), (0, 8));
}

#[tokio::test]
async fn a_call_that_no_replica_can_answer_fails_at_once_and_says_what_to_do() {
    let authority = Authority::new();
    let replica = Replica::start("q1", &[OK]);
    let first = door(&authority, "q1", "q9", &replica).await;
    let second = door(&authority, "q2", "q9", &replica).await;
    let client = client(&authority, &[&first, &second]);
    let started = Instant::now();
    let error = client.allocate(v1::AllocateRequest::default(), AMPLE).await.unwrap_err();
    assert!(started.elapsed() < AMPLE / 2, "{:?}", started.elapsed());
    assert_eq!((error.code, error.reason), (Code::Unauthenticated, None));
    assert_eq!((error.effect, error.attempts), (Effect::NotProposed, 2));
    assert!(
        error.message.starts_with("no connection: the other side's certificate is "),
        "{error}"
    );
    let text = error.to_string();
    for part in ["quorate://peer/q9, and not quorate://peer/q", "(tls.ca)", " from q"] {
        assert!(text.contains(part), "{part}: {text}");
    }
    assert_eq!(replica.calls(), 0);
}

/// The server checks the certificate last, when the client could already send its request. The
/// client must wait.
#[tokio::test]
async fn a_client_that_is_refused_has_sent_nothing() {
    let (ours, theirs) = (Authority::new(), Authority::new());
    let replica = Replica::start("q1", &[OK]);
    let endpoint = door(&theirs, "q1", "q1", &replica).await;
    let pem = ours.named("quorate://node/*").inline(&format!("{}{}", ours.pem, theirs.pem));
    let mut options = Options::new(vec![endpoint]);
    options.tls = Some(quorate_tls::Client::new(&pem).unwrap());
    let client = Client::new(options).unwrap();
    for _ in 0..20 {
        // A request that must not be repeated.
        let call = client.delete_pool(v1::DeletePoolRequest::default(), AMPLE).await;
        let error = call.unwrap_err();
        assert_eq!((error.code, error.effect), (Code::Unauthenticated, Effect::NotProposed));
        assert_eq!(error.attempts, 1);
        for part in ["/etc/node.json (tls.certificate)", "quorate://node/*", "does not trust"] {
            assert!(error.message.contains(part), "{part}: {error}");
        }
    }
    assert_eq!(replica.calls(), 0);
}

#[tokio::test]
async fn a_handshake_that_hangs_is_no_connection_and_the_next_replica_is_asked() {
    let authority = Authority::new();
    let replica = Replica::start("q2", &[OK]);
    let hole = black_hole("q1").await;
    let only = client(&authority, &[&hole]);
    let request = v1::DeletePoolRequest::default();
    let error = only.delete_pool(request.clone(), Duration::from_secs(1)).await.unwrap_err();
    assert_eq!((error.code, error.effect), (Code::Unavailable, Effect::NotProposed));
    let open = door(&authority, "q2", "q2", &replica).await;
    for _ in 0..4 {
        let both = client(&authority, &[&hole, &open]);
        both.delete_pool(request.clone(), AMPLE).await.unwrap();
    }
}

/// Only one side uses TLS.
#[tokio::test]
async fn one_side_without_tls_is_named() {
    let authority = Authority::new();
    let replica = Replica::start("q1", &[OK]);
    let secured = client(&authority, &[&replica.endpoint]);
    let started = Instant::now();
    let error = secured.ping(v1::PingRequest::default(), AMPLE).await.unwrap_err();
    assert_eq!((error.code, error.effect), (Code::Unavailable, Effect::NotProposed));
    assert!(error.message.contains("does not use TLS"), "{error}");

    let endpoint = door(&authority, "q1", "q1", &replica).await;
    let plain = Client::new(Options::new(vec![endpoint])).unwrap();
    // A request that must not be repeated.
    let error = plain.delete_pool(v1::DeletePoolRequest::default(), AMPLE).await.unwrap_err();
    assert_eq!((error.code, error.effect), (Code::Unavailable, Effect::NotProposed));
    assert!(error.message.contains("uses TLS, but this side does not"), "{error}");
    assert!(error.needs_tls());
    assert!(started.elapsed() < AMPLE / 2, "{:?}", started.elapsed());
    assert_eq!(replica.calls(), 0);
}

#[tokio::test]
async fn a_port_of_http_is_named() {
    let answer = |mut tcp: TcpStream| async move {
        assert_ne!(tcp.read(&mut [0; 1024]).await.unwrap(), 0);
        tcp.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await.unwrap();
    };
    let endpoint = listen("q1", answer).await;
    let authority = Authority::new();
    let client = client(&authority, &[&endpoint]);
    let error = client.ping(v1::PingRequest::default(), AMPLE).await.unwrap_err();
    assert!(error.message.contains("serves HTTP, not gRPC"), "{error}");
}

/// The network is slow, as with a port-forward to another continent: the handshake alone takes
/// longer than the normal timeout.
#[tokio::test]
async fn a_distant_replica_is_reached_with_a_longer_timeout() {
    let authority = Authority::new();
    let replica = Replica::start("q1", &[OK]);
    let open = door(&authority, "q1", "q1", &replica).await;
    let distant = far(&open, CONNECT_TIMEOUT * 3 / 5).await;
    let request = v1::DeletePoolRequest::default();
    let strict = client(&authority, &[&distant]);
    let error = strict.delete_pool(request.clone(), CONNECT_TIMEOUT * 2).await.unwrap_err();
    assert_eq!((error.effect, replica.calls()), (Effect::NotProposed, 0), "{error}");

    let patient = |endpoints: &[&Endpoint]| {
        Client::new(Options { connect_timeout: AMPLE, ..options(&authority, endpoints) }).unwrap()
    };
    patient(&[&distant]).delete_pool(request.clone(), AMPLE).await.unwrap();
    assert_eq!(replica.calls(), 1);

    // Both replicas are reachable, and only one gets the request.
    let other = far(&open, CONNECT_TIMEOUT * 3 / 5).await;
    let other = Endpoint { name: other.address.clone(), ..other };
    patient(&[&distant, &other]).delete_pool(request.clone(), AMPLE).await.unwrap();
    assert_eq!(replica.calls(), 2);

    // A dead replica does not delay the other one.
    let hole = black_hole("q2").await;
    for calls in 3..7 {
        let started = Instant::now();
        patient(&[&hole, &open]).delete_pool(request.clone(), AMPLE).await.unwrap();
        assert!(started.elapsed() < AMPLE / 2, "{:?}", started.elapsed());
        assert_eq!(replica.calls(), calls);
    }
}

#[tokio::test]
async fn plain_text_does_not_leave_the_machine() {
    let far: Endpoint = "q1=192.0.2.1:7600".parse().unwrap();
    let refused = Client::new(Options::new(vec![far.clone()])).map(|_| ()).unwrap_err();
    assert_eq!(refused, OptionsError::PlainText(far.clone()));

    let near: Endpoint = "q1=127.0.0.1:1".parse().unwrap();
    let client = Client::new(Options::new(vec![near])).unwrap();
    let error = client.status_of(&far, AMPLE).await.unwrap_err();
    assert_eq!((error.code, error.effect), (Code::Unauthenticated, Effect::NotProposed));
    assert!(error.message.contains("192.0.2.1:7600 is not a loopback address"), "{error}");
}
