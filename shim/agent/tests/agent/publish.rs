//! The status that the agent sends to the leader.

use crate::support::{Node, Server, until, wait_for};

#[test]
fn the_first_status_is_sent_at_the_start() {
    let (server, node) = (Server::start(), Node::new());
    let _agent = node.run_with(&server, &["--status-interval", "1h"]);
    let status = until("a status", || server.state().statuses.last().cloned());
    assert!(status.ready && status.plugin_installed && status.replicas_known == 1, "{status:?}");
}

#[test]
fn a_status_is_a_sign_of_life_for_the_machine_and_its_earlier_names() {
    let (server, node) = (Server::start(), Node::new());
    node.install(&server);
    let mut file = node.node_file();
    file["earlierNames"] = serde_json::json!([{"cluster": "prod", "node": "before"}]);
    std::fs::write(node.path("node.json"), file.to_string()).unwrap();
    let _agent = node.run_with(&server, &[]);
    wait_for("a status", || !server.state().statuses.is_empty());
    let (machine_id, earlier) = server.state().sender.clone();
    assert_eq!(file["machineId"], machine_id);
    assert_eq!(Vec::from_iter(earlier.iter().map(|name| &name.name)), ["before"]);
}

#[test]
fn a_replica_without_the_call_causes_no_warning() {
    let (server, node) = (Server::start(), Node::new());
    let agent = node.run_with(&server, &["--status-interval", "50ms"]);
    wait_for("some statuses", || server.state().statuses.len() > 3);
    let log = agent.log();
    let mut lines = log.lines().filter(|line| !line.contains("container runtime"));
    assert!(lines.all(|line| !line.contains("WARN") && !line.contains("ERROR")), "{log}");
}

#[test]
fn a_node_with_another_incarnation_sends_its_troubles() {
    let (server, node) = (Server::start(), Node::new());
    node.hold("c1");
    let _agent = node.run_with(&server, &["--status-interval", "50ms"]);
    node.wait_for_pin("birth-1");
    server.state().differences = vec![node.difference("c1")];
    server.state().incarnation = "birth-2".into();
    node.spool("c2");
    until("the troubles", || {
        let status = server.state().statuses.last().cloned()?;
        let troubles =
            (status.incarnation_mismatch, status.ledger_differences, status.spool?.entries);
        (troubles == (true, 1, 1)).then_some(())
    });
}

#[test]
fn a_status_says_whether_the_ledger_was_compared() {
    let (server, node) = (Server::start(), Node::new());
    server.state().has_newer_certificate = true;
    let _agent =
        node.run_with(&server, &["--status-interval", "1h", "--reconcile-interval", "100ms"]);
    let is_unchecked = || server.state().statuses.last().map(|status| status.ledger_unchecked);
    assert!(until("a status", is_unchecked));
    server.state().has_newer_certificate = false;
    wait_for("a status after the first report", || is_unchecked() == Some(false));
}
