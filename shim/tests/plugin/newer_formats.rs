//! Files that a newer release left before a rollback: they stay for it, and this release works beside them.

use std::fs;
use std::path::PathBuf;

use serde_json::json;

use crate::support::{Node, Server};

/// Writes a file of format 2, whose header and body this release does not understand.
fn newer(node: &Node, kind: &str, file: &str) -> (PathBuf, String) {
    let text = format!("quorate-{kind} 2 new\nunknown");
    node.write_file(file, &text);
    (node.state().join(file), text)
}

fn is_unchanged((path, text): &(PathBuf, String)) -> bool {
    fs::read_to_string(path).is_ok_and(|found| found == *text)
}

#[test]
fn spool_entries_wait_and_do_not_hold_up_later_ones() {
    let node = Node::without_server();
    node.run_as("gone", "DEL", &node.config("1.0.0", json!({"delTimeoutMs": 300}))).assert_silent();
    fs::remove_file(node.state().join("breaker")).unwrap();
    // More than an ADD delivers, and before the other one.
    let files: Vec<_> =
        (0..8).map(|i| newer(&node, "spool", &format!("spool/0-{i}.release"))).collect();
    let server = Server::healthy();
    node.point_at(&server.address);
    let outcome = node.add_one();
    outcome.assert_ok();
    assert_eq!(server.names(), "allocate release");
    assert!(files.iter().all(is_unchanged) && node.names("spool").len() == files.len());
    assert!(outcome.stderr.contains("a newer release"), "{outcome:?}");
}

#[test]
fn epoch_and_machine_stay_and_this_release_keeps_its_own() {
    let server = Server::healthy();
    let mut node = Node::of(&server);
    let files = [newer(&node, "epoch", "epoch"), newer(&node, "machine", "machine")];
    node.on_machine(Some("original")).add_one().assert_ok();
    assert_eq!(node.body("epoch.format-1")["epoch"], 1);
    node.del().assert_silent();
    let refused = node.on_machine(Some("clone")).add_one().assert_error(11);
    assert!(refused.starts_with("MACHINE_CHANGED"), "{refused}");
    assert!(files.iter().all(is_unchanged));
}

#[test]
fn the_servers_of_another_cluster_stay() {
    let (own, other) = (Server::healthy(), Server::healthy());
    let node = Node::of(&own);
    let ipam = json!({"range": "10.0.0.0/24", "endpoints": [format!("q={}", other.address)]});
    node.add(ipam.clone()).assert_ok();
    let folder = node.names("other-clusters").remove(0);
    let file = newer(&node, "servers", &format!("other-clusters/{folder}/servers"));
    node.add(ipam).assert_ok();
    // This DEL does not name the servers.
    node.del().assert_silent();
    assert!(is_unchanged(&file) && other.allocations().is_empty());
}

#[test]
fn a_ledger_record_stays_until_the_cluster_has_ended_its_attachment() {
    let server = Server::healthy();
    let node = Node::of(&server);
    node.add_one().assert_ok();
    let (held, unknown) = (
        newer(&node, "ledger", "ledger/c1:eth0:net"),
        newer(&node, "ledger", "ledger/c2:eth0:net"),
    );
    node.run_as("c2", "DEL", &node.config("1.0.0", json!({}))).assert_silent();
    assert!(is_unchanged(&held) && is_unchanged(&unknown));
    node.del().assert_silent();
    assert_eq!(node.names("ledger"), ["c2:eth0:net"]);
}
