//! The status that the agent sends to the leader.

use quorate_proto::v1;

use crate::support::node::Agent;
use crate::support::{Node, Server, until};

fn run(node: &Node, server: &Server, interval: &str) -> Agent {
    let mut command = node.run_command(&[&server.endpoint()]);
    command.args(["--status-interval", interval]);
    node.start(command)
}

#[test]
fn the_first_status_is_sent_at_the_start() {
    let (server, node) = (Server::start(), Node::new());
    let _agent = run(&node, &server, "1h");
    let status = until("a status", || server.statuses().pop());
    assert!(status.ready && status.plugin_installed && status.replicas_known == 1, "{status:?}");
}

#[test]
fn a_replica_without_the_call_causes_no_warning() {
    let (server, node) = (Server::start(), Node::new());
    let agent = run(&node, &server, "50ms");
    until("some statuses", || (server.statuses().len() > 3).then_some(()));
    let log = agent.log();
    let mut lines = log.lines().filter(|line| !line.contains("container runtime"));
    assert!(lines.all(|line| !line.contains("WARN") && !line.contains("ERROR")), "{log}");
}

#[test]
fn a_node_with_another_incarnation_sends_its_troubles() {
    let (server, node) = (Server::start(), Node::new());
    node.hold("c1", "10.0.0.5");
    let _agent = run(&node, &server, "50ms");
    until("the pin", || (node.node_file()["incarnation"] == "birth-1").then_some(()));
    let attachment = Some(node.attachment("c1").to_wire());
    let (address, space) = ("10.0.0.5".into(), "default".into());
    server.set_differences(vec![v1::Difference {
        attachment,
        address,
        space,
        ..Default::default()
    }]);
    server.set_incarnation("birth-2");
    node.spool("c2");
    until("the troubles", || {
        let status = server.statuses().pop()?;
        let troubles =
            (status.incarnation_mismatch, status.ledger_differences, status.spool?.entries);
        (troubles == (true, 1, 1)).then_some(())
    });
}
