//! Files that are replaced while the process is running.

use std::assert_matches;
use std::time::{Duration, Instant};

use quorate_testbed::certificates::Authority;
use quorate_tls::{Client, Expect, HandshakeError, Server};

use crate::support::{Folder, lasting, lasts, met, until};

fn named(authority: &Authority, uri: &str) -> Folder {
    Folder::new(&authority.pem, &authority.named(uri))
}

#[tokio::test]
async fn a_new_connection_shows_what_is_in_the_files_then() {
    let authority = Authority::new();
    let (peer, node) =
        (named(&authority, "quorate://peer/a"), named(&authority, "quorate://node/a"));
    let server = Server::new(peer.files.source()).unwrap();
    let client = Client::watch(node.files.source()).unwrap();
    met(&client, &server).await.unwrap();
    node.write(&authority.pem, &authority.named("quorate://node/b"));
    until(&client, &server, |client, _| client.name() == "b").await;
    peer.write(&authority.pem, &lasting(&authority, 9));
    until(&client, &server, |_, server| lasts(9, server)).await;
    // A replica uses the same files for connections to others.
    assert!(lasts(9, server.client().expires()));
}

#[test]
fn a_renewal_is_seen_without_a_new_connection() {
    let authority = Authority::new();
    let peer = named(&authority, "quorate://peer/a");
    let server = Server::new(peer.files.source()).unwrap();
    peer.write(&authority.pem, &lasting(&authority, 9));
    let start = Instant::now();
    while !lasts(9, server.expires()) {
        assert!(start.elapsed() < Duration::from_secs(30), "the old certificate is still shown");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// An operator can replace a CA in three steps, without an interruption.
#[tokio::test]
async fn a_ca_is_replaced_in_three_steps() {
    let (old, new) = (Authority::new(), Authority::new());
    let both = format!("{}{}", old.pem, new.pem);
    let issued = (old.named("quorate://peer/a"), old.named("quorate://node/a"));
    let peer = Folder::new(&old.pem, &issued.0);
    let node = Folder::new(&old.pem, &issued.1);
    let server = Server::new(peer.files.source()).unwrap();
    let client = Client::watch(node.files.source()).unwrap();
    // 1. All trust both CAs.
    peer.write(&both, &issued.0);
    node.write(&both, &issued.1);
    // 2. All get certificates from the new CA, in any order.
    node.write(&both, &new.named("quorate://node/b"));
    until(&client, &server, |client, _| client.name() == "b").await;
    peer.write(&both, &lasting(&new, 5));
    until(&client, &server, |_, server| lasts(5, server)).await;
    // 3. All trust only the new CA.
    peer.write(&new.pem, &lasting(&new, 6));
    until(&client, &server, |_, server| lasts(6, server)).await;
    let left_behind = Client::new(&old.named("quorate://node/old").inline(&both)).unwrap();
    let error = met(&left_behind, &server).await.unwrap_err();
    assert_matches!(error, HandshakeError::Ours { .. });
}

/// The other replica has no reason to close the connection itself.
#[tokio::test]
async fn a_replica_stops_trusting_the_server_of_an_open_connection_with_its_ca() {
    let (old, new) = (Authority::new(), Authority::new());
    let (both, own) = (format!("{}{}", old.pem, new.pem), new.named("quorate://peer/a"));
    let (here, there) =
        (Folder::new(&both, &own), Folder::new(&both, &old.named("quorate://peer/b")));
    let client = Server::new(here.files.source()).unwrap().client();
    let server = Server::new(there.files.source()).unwrap();
    let (near, far) = tokio::io::duplex(64 * 1024);
    let (near, far) = tokio::join!(client.connect(near, Expect::AnyPeer), server.accept(far));
    let is_trusted = client.check_of(&near.unwrap());
    assert!(is_trusted());
    here.write(&new.pem, &own);
    let start = Instant::now();
    while is_trusted() {
        assert!(start.elapsed() < Duration::from_secs(30), "the removed CA still counts");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert!(server.accepts(&far.unwrap().shown));
}
