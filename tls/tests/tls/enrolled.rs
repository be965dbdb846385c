//! The authority for nodes, and connections without a certificate.

use std::path::Path;

use quorate_testbed::certificates::{Authority, DAY, Issued, Leaf};
use quorate_tls::{Client, Error, Expect, HandshakeError, Server};
use tokio::io::duplex;

use crate::support::met;

const NODE: &str = "quorate://node/east/a";

fn replica(main: &Authority) -> Server {
    Server::new(main.issue_named("quorate://peer/a").unwrap().source()).unwrap()
}

fn trust(server: &Server, nodes: &Authority) -> Result<(), Error> {
    server.trust_for_nodes(Path::new("nodes.crt"), &nodes.pem, nodes.fingerprint())
}

#[tokio::test]
async fn the_authority_for_nodes_counts_for_single_nodes_only() {
    let (main, nodes) = (Authority::new(), Authority::new());
    let server = replica(&main);
    let both = format!("{}{}", main.pem, nodes.pem);
    let is_accepted = async |issued: Issued| {
        met(&Client::new(&issued.inline(&both)).unwrap(), &server).await.is_ok()
    };
    assert!(!is_accepted(nodes.enrolled(NODE, (0, DAY))).await);
    trust(&server, &nodes).unwrap();
    // The state decides about their lifetime.
    for days in [-5_000, -30, 0, 30] {
        assert!(is_accepted(nodes.enrolled(NODE, (days * DAY, (days + 7) * DAY))).await, "{days}");
    }
    for other in
        ["admin/a", "peer/a", "viewer/a", "cluster/east", "node/*", "node/east/*", "node/a"]
    {
        let uri = format!("quorate://{other}");
        assert!(!is_accepted(nodes.enrolled(&uri, (0, DAY))).await, "{other}");
        assert!(!is_accepted(nodes.named(&uri)).await, "{other}");
    }
    assert!(!is_accepted(nodes.sign(&Leaf { uris: &[NODE], ..Leaf::default() })).await);
    assert!(!is_accepted(main.enrolled(NODE, (0, DAY))).await);
}

#[test]
fn the_authority_for_nodes_must_be_another_one_and_fit_its_key() {
    let (main, nodes) = (Authority::new(), Authority::new());
    let server = replica(&main);
    assert!(matches!(trust(&server, &main), Err(Error::NotOnlyForNodes { .. })));
    let mixed = server.trust_for_nodes(Path::new("nodes.crt"), &nodes.pem, main.fingerprint());
    assert!(matches!(mixed, Err(Error::KeyDoesNotFit { .. })));
}

#[tokio::test]
async fn a_node_that_enrols_checks_the_replica_first() {
    let (main, nodes) = (Authority::new(), Authority::new());
    let client = Client::enrolling(&main.files("").ca, NODE.parse().unwrap()).unwrap();
    let connect = async |server: &Server| {
        let (here, there) = duplex(64 * 1024);
        let (here, there) =
            tokio::join!(client.connect(here, Expect::AnyPeer), server.accept(there));
        here.map(|_| there.unwrap().credential)
    };
    let (server, impostor) = (replica(&main), replica(&Authority::new()));
    assert!(matches!(connect(&server).await, Err(HandshakeError::NoEnrolment)));
    [&server, &impostor].into_iter().for_each(|one| trust(one, &nodes).unwrap());
    assert_eq!(connect(&server).await.unwrap(), None);
    assert!(matches!(connect(&impostor).await, Err(HandshakeError::Theirs { .. })));
}
