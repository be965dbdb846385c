//! The machine was restored from a snapshot with memory. The cluster knows containers that were
//! created after it.

use std::time::Duration;

use quorate_agent::reconcile::{PassSettings, Reconciler, Sockets};
use quorate_proto::v1;
use quorate_shim::ledger::Record;

use super::left;
use crate::reconcile::support::{Node, ready, reasons, stopped};

/// An attachment whose stamp is in the future for the restored clock.
fn created_after_snapshot(node: &Node, container: &str) -> v1::Allocation {
    let latest = Some(v1::Stamp { epoch: 1, boot_ns: u64::MAX });
    v1::Allocation { latest, ..node.allocation(container, node.netns.gone(container)) }
}

/// Gives the allocation the same address as the ledger record.
fn with_address_of(record: &Record, mut allocation: v1::Allocation) -> v1::Allocation {
    allocation.addresses[0].space.clone_from(&record.addresses[0].space);
    allocation
}

#[tokio::test]
async fn an_address_is_kept_while_an_older_sandbox_uses_it_again() {
    let node = Node::new();
    let older = node.netns.alive("older");
    let record = node.record("older", &older);
    node.write(&record);
    // Later, the clock has passed the stamp.
    let newer = node.allocation("newer", node.netns.gone("newer"));
    let unseen = node.allocation("unseen", v1::Netns::default());
    for newer in [created_after_snapshot(&node, "lost"), newer, unseen] {
        node.cluster.hold(with_address_of(&record, newer));
    }
    let runtime = node.runtime(&[ready("older", &older.path)]);
    let mut reconciler = node.reconciler_of(&runtime);
    // An operator can confirm that this container is gone. The older one still uses the address.
    reconciler.attest(["unseen".to_owned()]);
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!(reasons(&outcome), [("lost", "in-use"), ("newer", "in-use"), ("unseen", "in-use")]);
    assert!(node.cluster.state().collected.is_empty());
    assert_eq!(node.recorded(), ["older"]);

    // The older container ends. Its DEL releases nothing.
    node.netns.end("older");
    runtime.list(&[node.witness()]);
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!(reasons(&outcome), [("lost", "gone"), ("newer", "gone"), ("unseen", "operator")]);
    assert_eq!(left(&node), "");
    assert!(node.recorded().is_empty());
}

#[tokio::test]
async fn containers_from_after_the_snapshot_are_released_in_a_new_epoch() {
    let node = Node::new();
    node.hold("young", node.netns.gone("young"));
    node.cluster.hold(created_after_snapshot(&node, "lost"));
    node.cluster.hold(created_after_snapshot(&node, "known"));
    let listed = [node.witness(), stopped("known")];
    let runtime = node.runtime(&listed);
    // Longer than any machine has been running.
    let min_age = Duration::from_secs(1_000_000_000);
    let sockets = Sockets::Given(vec![runtime.socket().to_owned()]);
    let mut reconciler = Reconciler::new(PassSettings { min_age, ..node.settings(sockets) });
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!(reasons(&outcome), [("young", "young"), ("lost", "gone"), ("known", "known")]);
    assert_eq!(left(&node), "young known");
    // Without anything left to release, a pass starts no new epoch.
    let calls = node.cluster.state().collected.len();
    node.pass(&mut reconciler).await;
    assert_eq!(node.cluster.state().collected.len(), calls);
}
