//! The cluster does not answer: deadlines, the spool and the breaker.

use std::time::Duration;

use serde_json::json;

use crate::other_verbs::{gc, left};
use crate::support::{Call, Node, Reply, Server};

const BRIEF: Duration = Duration::from_millis(1_500);

#[test]
fn after_a_refused_connection_there_is_nothing_to_undo() {
    let node = Node::without_server();
    let outcome = node.add(json!({"range": "10.0.0.0/24", "addTimeoutMs": 500}));
    let message = outcome.assert_error(11);
    assert!(message.starts_with("UNAVAILABLE pool 10.0.0.0/24"), "{message}");
    outcome.assert_within(Duration::from_secs(3));
    assert!(node.names("spool").is_empty() && node.names("ledger").is_empty());
}

#[test]
fn an_undeliverable_del_is_spooled_and_delivered_by_the_next_run() {
    let server = Server::healthy();
    let node = Node::of(&server);
    node.add_one().assert_ok();
    let address = server.address.clone();
    drop(server);
    let config = node.config("1.0.0", json!({"delTimeoutMs": 600}));
    let outcome = node.run("DEL", &config);
    outcome.assert_silent();
    outcome.assert_within(Duration::from_secs(3));
    assert!(node.names("ledger").is_empty(), "the spool knows it now");
    let [entry] = &node.spooled()[..] else { panic!("{:?}", node.names("spool")) };
    assert_eq!(entry["errand"], "release");

    // The server is still down and the breaker is open, so the DEL is spooled quickly.
    let outcome = node.run("DEL", &config);
    outcome.assert_silent();
    outcome.assert_within(BRIEF);
    assert_eq!(node.names("spool").len(), 2, "endpoint {address}");

    // The server is back. The breaker is still open, and the first success closes it.
    let server = Server::healthy();
    node.point_at(&server.address);
    node.run("DEL", &config).assert_silent();
    assert!(node.names("spool").is_empty());
    assert!(!node.state().join("breaker").exists());
    let spooled: Vec<bool> = server
        .calls()
        .iter()
        .map(|call| match call {
            Call::Release(release) => release.spooled,
            other => panic!("{other:?}"),
        })
        .collect();
    assert_eq!(spooled, [false, true, true]);
}

#[test]
fn after_a_failure_the_next_calls_are_short() {
    let server = Server::with(|_| Reply::Silence);
    let node = Node::of(&server);
    let outcome = node.add(json!({"range": "10.0.0.0/24", "addTimeoutMs": 1_500}));
    assert!(!outcome.assert_error(11).contains("cut short"), "{outcome:?}");
    assert!(outcome.elapsed > Duration::from_millis(1_000), "the whole time limit: {outcome:?}");
    let config = node.config("1.0.0", json!({}));
    for _ in 0..2 {
        let outcome = node.add_one();
        let message = outcome.assert_error(11);
        assert!(message.contains("this attempt was cut short after 0.8 s"), "{message}");
        assert!(message.contains("full time again in "), "{message}");
        outcome.assert_within(BRIEF);
        let outcome = node.run("DEL", &config);
        outcome.assert_silent();
        outcome.assert_within(BRIEF);
    }
    server.set_script(|_| Reply::Healthy);
    node.add_one().assert_ok();
    assert!(!node.state().join("breaker").exists());
    let outcome = node.run("DEL", &config);
    outcome.assert_silent();
    assert!(node.names("spool").is_empty(), "all is delivered");
}

#[test]
fn without_a_node_file_a_del_is_spooled_and_an_add_names_the_file() {
    let server = Server::healthy();
    let mut node = Node::of(&server);
    node.add_one().assert_ok();
    std::fs::remove_file(node.node_file()).unwrap();
    let message = node.add_one().assert_error(11);
    assert!(message.contains(node.node_file().to_str().unwrap()), "{message}");
    assert!(message.contains("mount namespace"), "{message}");

    // The ledger record would have the node's name.
    std::fs::remove_dir_all(node.state().join("ledger")).unwrap();
    let config = node.config("1.0.0", json!({"stateDir": node.state()}));
    node.run("DEL", &config).assert_silent();
    let [entry] = &node.spooled()[..] else { panic!("{:?}", node.names("spool")) };
    assert_eq!((&entry["attachment"]["node"], &entry["errand"]), (&json!(""), &json!("release")));

    // The node file is back: the entry gets the node's name.
    node.point_at(&server.address);
    node.env("CNI_CONTAINERID", "c2").add_one().assert_ok();
    assert_eq!(left(&server), ["c2"]);
    assert!(node.names("spool").is_empty());
}

#[test]
fn a_remote_endpoint_without_tls_is_refused() {
    let node = Node::with_endpoint("10.0.0.1:7400");
    let message = node.add_one().assert_error(11);
    assert!(message.contains("not on loopback"), "{message}");
}

/// A node with one spooled release, and a server that never answers that one and is slow to answer others.
fn slow(late: Duration, of_del: bool) -> (Server, Node) {
    let node = Node::with_spooled_del();
    std::fs::remove_file(node.state().join("breaker")).unwrap();
    let server = Server::with(move |call| match call {
        Call::Release(release) if release.spooled || !of_del => Reply::Silence,
        _ => Reply::After(late),
    });
    node.point_at(&server.address);
    (server, node)
}

#[test]
fn spooled_calls_do_not_extend_the_deadline() {
    // Spooled calls have 500 ms in a DEL, of which 200 are left here.
    let (_server, node) = slow(Duration::from_millis(1_500), true);
    let outcome = node.run("DEL", &node.config("1.0.0", json!({"delTimeoutMs": 2_000})));
    outcome.assert_within(Duration::from_millis(2_000)).assert_silent();
    assert_eq!(node.names("spool").len(), 1);

    // Those of an ADD's own attachment have 200 ms, but must leave it half of its time.
    let (_server, node) = slow(Duration::ZERO, false);
    let outcome = node.add(json!({"range": "10.0.0.0/24", "addTimeoutMs": 250}));
    outcome.assert_within(BRIEF).assert_ok();
    assert_eq!(node.names("spool").len(), 1);
}

#[test]
fn spooled_calls_in_a_gc_end_with_it() {
    // Spooled calls have 2 s, and the GC has 10 s in all.
    let (_server, node) = slow(Duration::from_millis(8_800), false);
    let outcome = gc(&node, json!({"cni.dev/valid-attachments": []}));
    outcome.assert_within(Duration::from_secs(10)).assert_silent();
}
