//! Pinning the incarnation of the cluster.

use quorate_proto::v1;

use crate::support::{Node, Server, until, wait_for};

#[test]
fn a_new_incarnation_that_knows_all_addresses_is_pinned() {
    let server = Server::start();
    let node = Node::new();
    node.hold("c1");
    let agent = node.run(&[&server.endpoint()]);
    node.wait_for_pin("birth-1");
    server.state().incarnation = "birth-2".into();
    node.spool("c2");
    node.wait_for_pin("birth-2");
    wait_for("the spool to be delivered", || node.spooled() == 0);
    wait_for("the mismatch to end", || agent.metric("incarnation_mismatch") == 0.0);
    assert!(!server.state().reports.is_empty());
    assert!(
        agent
            .log()
            .contains(r#"pinning the new incarnation of the cluster old="birth-1" new="birth-2""#),
        "{}",
        agent.log()
    );
    assert!(!agent.log().contains("cannot pin"), "{}", agent.log());
}

#[test]
fn an_incarnation_that_lacks_addresses_in_use_is_not_pinned() {
    let server = Server::start();
    let node = Node::new();
    node.hold("c1");
    let agent = node.run(&[&server.endpoint()]);
    node.wait_for_pin("birth-1");
    let difference = |kept_back| v1::Difference { kept_back, ..node.difference("c1") };
    server.state().differences = vec![difference(false)];
    server.state().incarnation = "birth-2".into();
    until("the refusal to pin", || {
        let (code, text) = agent.get("/readyz");
        assert_eq!(code, 200, "the node itself is well");
        text.contains("does not know 1 addresses that are in use").then_some(())
    });
    assert_eq!(node.node_file()["incarnation"], "birth-1");
    assert_eq!(agent.metric("incarnation_mismatch"), 1.0);
    assert!(agent.log().contains("10.0.0.5"), "{}", agent.log());
    // The address is reserved, so the cluster cannot assign it again.
    server.state().differences = vec![difference(true)];
    node.wait_for_pin("birth-2");
}

/// The pin is lost with the node file, but containers still run.
#[test]
fn without_a_pinned_incarnation_a_cluster_that_lacks_addresses_is_not_pinned() {
    let server = Server::start();
    let node = Node::new();
    node.hold("c1");
    node.spool("c2");
    server.state().differences = vec![node.difference("c1")];
    let agent = node.run(&[&server.endpoint()]);
    until("the refusal to pin", || {
        let text = agent.get("/readyz").1;
        text.contains("none is pinned").then_some(())?;
        text.contains("does not know 1 addresses that are in use").then_some(())
    });
    assert_eq!(node.node_file()["incarnation"], "");
    assert_eq!(
        (server.released().len(), node.spooled()),
        (0, 1),
        "it may be another cluster's release"
    );
    server.state().differences = Vec::new();
    node.wait_for_pin("birth-1");
    wait_for("the spool to be delivered", || node.spooled() == 0);
}
