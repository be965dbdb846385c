//! Whole passes with a fake runtime and a fake cluster. Network namespaces are links in a folder.

mod claims;
mod imports;
mod ledger;
mod mounts;
mod renamed;
mod rewound;
mod runtimes;
mod sandboxes;

use std::time::Duration;

use quorate_agent::reconcile::Outcome;
use quorate_proto::v1;
use quorate_shim::kernel;

use crate::reconcile::support::{Node, Runtime, ready, reasons, stopped};

/// Containers that still hold addresses.
pub(crate) fn left(node: &Node) -> String {
    node.cluster.left().join(" ")
}

/// Adds an attachment from an earlier boot.
pub(crate) fn hold_earlier(node: &Node) {
    let mut earlier = node.allocation("earlier", v1::Netns::default());
    earlier.boot_id = "earlier".into();
    node.cluster.hold(earlier);
}

#[tokio::test]
async fn only_gone_containers_are_released_at_their_revision() {
    let node = Node::new();
    let running = node.netns.alive("running");
    let runtime = node.runtime(&[ready("running", &running.path), stopped("stopped")]);
    node.hold("running", running);
    node.hold("stopped", node.netns.gone("stopped"));
    node.hold("dead", node.netns.gone("dead"));
    node.hold("podman", node.netns.alive("podman"));
    let mut machine = node.allocation("machine", node.netns.gone("machine"));
    machine.machine_id = "another".into();
    node.cluster.hold(machine);
    hold_earlier(&node);

    let before = kernel::boot_ns();
    let outcome = node.pass(&mut node.reconciler_of(&runtime)).await;
    assert_eq!(
        reasons(&outcome),
        [
            ("running", "known"),
            ("stopped", "known"),
            ("dead", "gone"),
            ("podman", "netns-alive"),
            ("machine", "other-machine"),
            ("earlier", "earlier-boot"),
        ]
    );
    assert_eq!(left(&node), "running stopped podman machine");
    assert_eq!((outcome.released, outcome.running, outcome.seen), (2, 1, 1));
    let collected = node.cluster.state().collected.clone();
    let [collect] = &collected[..] else { panic!("{collected:?}") };
    let own = (kernel::boot_id().unwrap(), "machine".to_owned());
    assert_eq!((collect.boot_id.clone(), collect.machine_id.clone()), own);
    assert!(collect.stamp.unwrap().boot_ns >= before && collect.stamp.unwrap().epoch > 0);
    for victim in &collect.victims {
        assert_eq!(victim.revision, Some(v1::Revision { index: 7, position: 1 }));
    }
    assert_eq!(runtime.state().listings, 2);
    assert!(!runtime.state().was_filtered);
}

#[tokio::test]
async fn a_sandbox_in_either_listing_is_known() {
    let node = Node::new();
    let witness = node.netns.alive("witness");
    node.hold("first", node.netns.gone("first"));
    node.hold("second", node.netns.gone("second"));
    node.hold("neither", node.netns.gone("neither"));
    let runtime = node.runtime(&[]);
    runtime.script(move |number| {
        let other = stopped(if number == 0 { "first" } else { "second" });
        Ok(vec![ready("witness", &witness.path), other])
    });
    let outcome = node.pass(&mut node.reconciler_of(&runtime)).await;
    let expected = [("first", "known"), ("second", "known"), ("neither", "gone")];
    assert_eq!(reasons(&outcome), expected);
}

#[tokio::test]
async fn the_stamp_is_older_than_the_listings_so_that_a_later_add_keeps_its_addresses() {
    let node = Node::new();
    let witness = node.netns.alive("witness");
    let listed_at = std::sync::Arc::new(std::sync::Mutex::new(0));
    let noted = std::sync::Arc::clone(&listed_at);
    let runtime = node.runtime(&[]);
    runtime.script(move |number| {
        if number == 0 {
            *noted.lock().unwrap() = kernel::boot_ns();
        }
        Ok(vec![ready("witness", &witness.path)])
    });
    node.hold("dead", node.netns.gone("dead"));
    node.pass(&mut node.reconciler_of(&runtime)).await;
    let stamp = node.cluster.state().collected[0].stamp.unwrap();
    assert!(stamp.boot_ns < *listed_at.lock().unwrap());
}

#[tokio::test]
async fn attachments_that_changed_meanwhile_are_not_reported_as_released() {
    let node = Node::new();
    let runtime = node.runtime(&[node.witness()]);
    node.hold("dead", node.netns.gone("dead"));
    node.write(&node.record("dead", &node.netns.gone("dead")));
    node.cluster.state().refuses = true;
    let outcome = node.pass(&mut node.reconciler_of(&runtime)).await;
    assert_eq!((outcome.released, outcome.records_removed), (0, 0));
    assert!(!outcome.attachments[0].done);
    assert_eq!(node.recorded(), ["dead"]);
}

/// Adds `alive` running containers and `dead` gone ones.
async fn crowd(node: &Node, alive: usize, dead: usize) -> Runtime {
    let mut listed = Vec::new();
    for n in 0..alive {
        let netns = node.netns.alive(&format!("alive{n}"));
        listed.push(ready(&format!("alive{n}"), &netns.path));
        node.hold(&format!("alive{n}"), netns);
    }
    for n in 0..dead {
        node.hold(&format!("dead{n}"), node.netns.gone(&format!("dead{n}")));
    }
    node.runtime(&listed)
}

fn guarded(outcome: &Outcome) -> usize {
    outcome.attachments.iter().filter(|line| line.reason == "guarded").count()
}

#[tokio::test]
async fn more_than_half_of_a_node_waits_except_for_earlier_boots() {
    let node = Node::new();
    let runtime = crowd(&node, 9, 10).await;
    hold_earlier(&node);
    let mut reconciler = node.guarded(&runtime, Duration::from_secs(3_600));
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!((outcome.released, guarded(&outcome)), (1, 10));
    assert!(!left(&node).contains("earlier"));
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!((outcome.released, guarded(&outcome)), (0, 10));
    // A new process has its own guard, here without waiting time.
    let outcome = node.pass(&mut node.reconciler_of(&runtime)).await;
    assert_eq!((outcome.released, guarded(&outcome)), (10, 0));
}

#[tokio::test]
async fn a_failed_pass_restarts_the_time_of_the_guard() {
    let node = Node::new();
    let runtime = crowd(&node, 9, 10).await;
    let mut reconciler = node.guarded(&runtime, Duration::from_nanos(1));
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!((outcome.released, guarded(&outcome)), (0, 10));
    // The ledger cannot be read, since it is not a folder.
    let ledger = node.session().dir.ledger();
    std::fs::remove_dir_all(&ledger).unwrap();
    std::fs::write(&ledger, "").unwrap();
    reconciler.pass(&mut node.session(), false).await.unwrap_err();
    std::fs::remove_file(&ledger).unwrap();
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!((outcome.released, guarded(&outcome)), (0, 10));
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!((outcome.released, guarded(&outcome)), (10, 0));
}

#[tokio::test]
async fn after_a_reboot_everything_is_released_without_the_guard() {
    let node = Node::new();
    let runtime = crowd(&node, 2, 2).await;
    for n in 0..12 {
        let mut earlier = node.allocation(&format!("earlier{n}"), v1::Netns::default());
        earlier.boot_id = "earlier".into();
        node.cluster.hold(earlier);
    }
    let outcome = node.pass(&mut node.guarded(&runtime, Duration::from_secs(3_600))).await;
    assert_eq!((outcome.released, guarded(&outcome)), (14, 0));
    assert_eq!(left(&node), "alive0 alive1");
}

#[tokio::test]
async fn half_of_a_node_is_released_at_once() {
    let node = Node::new();
    let runtime = crowd(&node, 10, 10).await;
    let outcome = node.pass(&mut node.guarded(&runtime, Duration::from_secs(3_600))).await;
    assert_eq!((outcome.released, guarded(&outcome)), (10, 0));
}

#[tokio::test]
async fn a_pass_without_listing_restarts_the_time_of_the_guard() {
    let node = Node::new();
    let runtime = crowd(&node, 1, 10).await;
    let witness = node.netns.path("alive0");
    // Any time between two passes is long enough.
    let mut reconciler = node.guarded(&runtime, Duration::from_nanos(1));
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!((outcome.released, guarded(&outcome)), (0, 10));
    runtime.script(|_| Err(tonic::Status::unavailable("restarting")));
    assert_eq!(node.pass(&mut reconciler).await.released, 0);
    runtime.list(&[ready("alive0", &witness)]);
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!((outcome.released, guarded(&outcome)), (0, 10), "the time starts again");
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!((outcome.released, guarded(&outcome)), (10, 0));
}
