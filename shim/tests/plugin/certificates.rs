//! Unusable certificates, and nodes and servers of which only one uses TLS.

use std::io::{Read as _, Write as _};
use std::net::TcpListener;

use quorate_testbed::certificates::{Authority, ClientAuth, Issued, Leaf};
use serde_json::{Value, json};

use crate::support::{Node, Server};

const NODE: &str = "quorate://node/worker-7";

/// `tls` of a node file, with a certificate that a new CA makes.
fn tls(make: impl Fn(&Authority) -> Issued) -> Value {
    let authority = Authority::new();
    let Issued { certificate, key } = make(&authority);
    json!({"ca": authority.pem, "certificate": certificate, "key": key})
}

fn valid(authority: &Authority) -> Issued {
    authority.sign(&Leaf { uris: &[NODE], usages: &[ClientAuth], ..Leaf::default() })
}

fn with(node: &Node, server: &Server, tls: &Value) {
    node.write_node_file(json!({
        "cluster": "prod", "node": "worker-7", "machineId": "machine", "stateDir": node.state(),
        "endpoints": [{"name": "quorate-1", "address": server.address}], "tls": tls,
    }));
}

#[test]
fn unusable_certificates_are_a_problem_of_the_node() {
    let server = Server::healthy();
    let node = Node::of(&server);
    let expired = tls(|authority| authority.expired(NODE));
    let mut garbage = tls(valid);
    garbage["key"] = json!("-----BEGIN PRIVATE KEY-----\nnonsense");
    let mut torn = tls(valid);
    torn["certificate"] = json!("");
    for (what, tls, says) in [
        ("expired", expired, "2020-02-01"),
        ("garbage", garbage, "tls.key"),
        ("torn", torn, "tls.certificate"),
    ] {
        with(&node, &server, &tls);
        let message = node.add_one().assert_error(11);
        assert!(message.starts_with("NODE_FILE pool 10.0.0.0/24: "), "{what}: {message}");
        assert!(message.contains(says), "{what}: {message}");
        let config =
            node.config("1.1.0", json!({"range": "10.0.0.0/24", "stateDir": node.state()}));
        assert!(node.run("STATUS", &config).assert_error(50).contains(says), "{what}");
        let spooled = node.spooled().len();
        node.run("DEL", &config).assert_silent();
        assert_eq!(node.spooled().len(), spooled + 1, "{what}");
    }
    assert_eq!(server.names(), "");
}

#[test]
fn a_server_that_needs_tls_is_recognized_and_the_node_file_named() {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = server.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for mut connection in server.incoming().flatten() {
            let mut request = [0; 1024];
            if connection.read(&mut request).is_ok() {
                // A TLS alert: handshake failure.
                drop(connection.write_all(&[0x15, 3, 3, 0, 2, 2, 40]));
            }
        }
    });
    let message = Node::with_endpoint(&address).add_one().assert_error(11);
    let remedy =
        "UNAVAILABLE pool 10.0.0.0/24: set \"tls\" instead of \"insecure\" in the node file";
    assert!(message.starts_with(remedy), "{message}");
    assert!(message.contains("uses TLS") && !message.contains("--"), "{message}");
}

/// Nothing is sent in plain text instead.
#[test]
fn a_server_without_tls_is_not_used() {
    let server = Server::healthy();
    let node = Node::of(&server);
    with(&node, &server, &tls(valid));
    let outcome = node.add(json!({"range": "10.0.0.0/24", "addTimeoutMs": 500}));
    let message = outcome.assert_error(11);
    assert!(message.starts_with("UNAVAILABLE pool"), "{message}");
    assert_eq!(server.names(), "");
    assert!(node.names("spool").is_empty(), "nothing can have been done");
}

#[test]
fn a_configuration_may_bring_its_own_certificates_as_files() {
    let server = Server::healthy();
    let node = Node::of(&server);
    let folder = node.node_file().parent().unwrap().to_owned();
    let ipam = json!({
        "range": "10.0.0.0/24", "addTimeoutMs": 500, "endpoints": [format!("q={}", server.address)],
        "tls": {"caFile": folder.join("ca"), "certificateFile": folder.join("c"),
                "keyFile": folder.join("k")},
    });
    let message = node.add(ipam.clone()).assert_error(11);
    assert!(message.starts_with("NODE_FILE") && message.contains("/ca"), "{message}");
    node.run("DEL", &node.config("1.0.0", ipam.clone())).assert_silent();
    assert_eq!(node.spooled().len(), 1, "its server is not asked in plain text");
    let tls = tls(valid);
    for (file, key) in [("ca", "ca"), ("c", "certificate"), ("k", "key")] {
        std::fs::write(folder.join(file), tls[key].as_str().unwrap()).unwrap();
    }
    let message = node.add(ipam).assert_error(11);
    assert!(message.starts_with("UNAVAILABLE pool"), "a handshake was tried: {message}");
    // Another address alone stays on loopback.
    let ipam = json!({"range": "10.0.0.0/24", "endpoints": [format!("q={}", server.address)]});
    node.point_at("127.0.0.1:1");
    std::fs::remove_file(node.state().join("breaker")).unwrap();
    node.add(ipam).assert_ok();
}
