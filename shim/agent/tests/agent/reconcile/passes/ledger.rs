//! The ledger after a pass, and dry runs.

use std::fs::{self, File};
use std::time::{Duration, SystemTime};

use quorate_proto::v1;
use quorate_shim::clock::Instant;
use quorate_shim::spool::{self, Entry, PendingCall};

use crate::reconcile::support::{Node, ready};
use crate::support::Server;

/// An abort may be that of a repeated ADD, and then the pod keeps its address.
#[tokio::test]
async fn only_a_spooled_release_keeps_a_lost_record_from_being_written_again() {
    let (node, mut sandboxes) = (Node::new(), Vec::new());
    for (name, call) in [("deleted", PendingCall::Release), ("repeated", PendingCall::Abort)] {
        let netns = node.netns.alive(name);
        let record = node.record(name, &netns);
        let (attachment, stamp, boot_id) = (record.attachment, record.stamp, record.boot_id);
        let entry = Entry { call, attachment, stamp, boot_id, previous: Vec::new() };
        spool::put(&node.session().dir, &entry).unwrap();
        sandboxes.push(ready(name, &netns.path));
        node.hold(name, netns);
    }
    let runtime = node.runtime(&sandboxes);
    node.pass(&mut node.reconciler_of(&runtime)).await;
    assert_eq!(node.recorded(), ["repeated"]);
}

#[tokio::test]
async fn ledger_records_of_gone_containers_are_removed() {
    let node = Node::new();
    let (alive, running) = (node.netns.alive("alive"), node.netns.alive("running"));
    let (dead, lost) = (node.netns.gone("dead"), node.netns.gone("lost"));
    let runtime = node.runtime(&[ready("running", &running.path)]);
    node.hold("dead", dead.clone());
    node.hold("running", running.clone());
    for (name, netns) in
        [("alive", &alive), ("running", &running), ("dead", &dead), ("lost", &lost)]
    {
        node.write(&node.record(name, netns));
    }
    // From earlier boots, so their containers are gone even if the paths exist again.
    let other = v1::Netns { inode: alive.inode + 1, ..alive.clone() };
    for (name, machine) in [("before", "machine"), ("moved", "another")] {
        let mut record = node.record(name, &other);
        record.boot_id = "earlier".into();
        record.machine_id = machine.into();
        node.write(&record);
    }
    let mut renamed = node.record("renamed", &dead);
    renamed.attachment.node = "its old name".into();
    node.write(&renamed);
    let state = node.session().dir;
    for name in ["torn", "cut"] {
        fs::write(state.ledger().join(name), "quorate-ledger 1 9").unwrap();
    }
    // Damaged by a power cut in an earlier boot.
    let up = Duration::from_nanos(quorate_shim::kernel::boot_ns());
    let before = SystemTime::now() - up - Duration::from_secs(3600);
    File::options()
        .write(true)
        .open(state.ledger().join("cut"))
        .unwrap()
        .set_modified(before)
        .unwrap();

    let outcome = node.pass(&mut node.reconciler_of(&runtime)).await;
    assert!(!state.ledger().join("cut").exists());
    assert_eq!(node.recorded(), ["alive", "running"]);
    assert_eq!((outcome.released, outcome.records_removed), (1, 5));
    assert_eq!(outcome.damaged_records, ["torn"]);
    let reasons: Vec<_> = outcome
        .records
        .iter()
        .map(|line| (line.attachment.container_id.as_str(), line.reason, line.done))
        .collect();
    let expected = [
        ("alive", "netns-alive", false),
        ("before", "earlier-boot", true),
        ("lost", "gone", true),
        ("moved", "earlier-boot", true),
        ("renamed", "gone", true),
    ];
    assert_eq!(reasons, expected);
}

#[tokio::test]
async fn a_dry_run_shows_what_would_be_released_and_changes_nothing() {
    let node = Node::new();
    let witness = node.netns.alive("witness");
    let runtime = node.runtime(&[ready("witness", &witness.path)]);
    let (dead, lost) = (node.netns.gone("dead"), node.netns.gone("lost"));
    node.hold("dead", dead.clone());
    node.hold("witness", witness);
    node.write(&node.record("dead", &dead));
    node.write(&node.record("lost", &lost));
    let mut reconciler = node.reconciler_of(&runtime);
    let outcome = reconciler.pass(&mut node.session(), true).await.unwrap();
    assert_eq!((outcome.released, outcome.records_removed), (1, 2));
    assert_eq!(node.recorded(), ["dead", "lost"]);
    assert!(node.cluster.state().collected.is_empty());
    let json = serde_json::to_value(&outcome).unwrap();
    assert_eq!(json["dryRun"], true);
    let line = &json["attachments"][0];
    assert_eq!((&line["verdict"], &line["reason"]), (&"release".into(), &"gone".into()));
    assert_eq!((&line["done"], &line["addresses"][0]), (&false.into(), &"10.0.0.5/24".into()));
    assert!(line["ageS"].as_u64().is_some(), "{line}");
    assert_eq!(json["attachments"][1]["verdict"], "keep");
    // A real pass then does what the dry run showed.
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!((outcome.released, outcome.records_removed), (1, 2));
    assert_eq!(node.recorded(), ["witness"], "a running pod gets its record back");
}

#[tokio::test]
async fn a_cluster_that_does_not_answer_is_an_error_and_changes_nothing() {
    let mut node = Node::new();
    let runtime = node.runtime(&[node.witness()]);
    node.write(&node.record("lost", &node.netns.gone("lost")));
    node.cluster.address = Server::address_of_none();
    let mut session = node.session();
    session.deadline = Instant::now() + Duration::from_millis(300);
    assert!(node.reconciler_of(&runtime).pass(&mut session, false).await.is_err());
    assert_eq!(node.recorded(), ["lost"]);
    assert_eq!(runtime.state().listings, 0);
}
