//! Containers that were started under an earlier name of the node.

use quorate_proto::v1;

use super::left;
use crate::reconcile::support::{Node, ready, reasons};

fn old() -> v1::Node {
    v1::Node { cluster: "c".into(), name: "old".into() }
}

/// Adds a container under the old name to the cluster and the ledger.
fn hold(node: &Node, container: &str, netns: &v1::Netns) {
    let mut held = node.allocation(container, netns.clone());
    held.attachment.as_mut().unwrap().node = Some(old());
    node.cluster.hold(held);
    let mut record = node.record(container, netns);
    record.attachment.node = "old".into();
    node.write(&record);
}

#[tokio::test]
async fn attachments_under_an_earlier_name_are_released_under_that_name() {
    let node = Node::new();
    let (alive, dead) = (node.netns.alive("alive"), node.netns.gone("dead"));
    hold(&node, "alive", &alive);
    hold(&node, "dead", &dead);
    // Another machine has this name now.
    let mut other = node.allocation("other", dead);
    other.attachment.as_mut().unwrap().node = Some(old());
    other.machine_id = "another".into();
    node.cluster.hold(other);
    let runtime = node.runtime(&[ready("alive", &alive.path)]);
    let outcome = node.pass(&mut node.reconciler_of(&runtime)).await;
    assert_eq!(reasons(&outcome), [("alive", "known"), ("dead", "gone")]);
    assert_eq!(left(&node), "alive other");
    assert_eq!(node.recorded(), ["alive"]);
    let collected = node.cluster.state().collected.clone();
    assert_eq!(collected[0].node, Some(old()));
    assert_eq!(outcome.earlier_names, [("c/old".to_owned(), 1)].into());
    assert_eq!(outcome.earlier_problem, None);
}

#[tokio::test]
async fn a_lost_record_of_an_earlier_name_is_written_again() {
    let node = Node::new();
    let (lost, kept) = (node.netns.alive("lost"), node.netns.alive("kept"));
    hold(&node, "lost", &lost);
    std::fs::remove_dir_all(node.session().dir.ledger()).unwrap();
    hold(&node, "kept", &kept);
    let runtime = node.runtime(&[ready("lost", &lost.path), ready("kept", &kept.path)]);
    node.pass(&mut node.reconciler_of(&runtime)).await;
    assert_eq!(node.recorded(), ["kept", "lost"]);
}

#[tokio::test]
async fn an_earlier_name_that_the_cluster_refuses_is_reported_and_keeps_its_records() {
    let node = Node::new();
    hold(&node, "dead", &node.netns.gone("dead"));
    node.hold("own", node.netns.gone("own"));
    node.cluster.state().forbidden = Some(old());
    let runtime = node.runtime(&[node.witness()]);
    let outcome = node.pass(&mut node.reconciler_of(&runtime)).await;
    assert_eq!(reasons(&outcome), [("own", "gone")], "its own attachments are still released");
    assert_eq!((left(&node), node.recorded()), ("dead".into(), vec!["dead".to_owned()]));
    let problem = outcome.earlier_problem.unwrap();
    assert!(problem.contains("c/old") && problem.contains("node retire"), "{problem}");
}
