//! Delivering the spool: in order, repeated for ever, without losing or blocking entries.

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt as _;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use quorate_client::Reason;
use quorate_netconf::config::servers::Servers;
use quorate_shim::notice::{self, Notice};
use quorate_shim::{clusters, spool};
use rustix::process::Signal;
use tonic::Code;

use crate::support::{Node, PATIENCE, Reply, Server, until, wait_for};

fn names(range: std::ops::Range<u32>) -> Vec<String> {
    range.map(|n| format!("c{n}")).collect()
}

#[test]
fn the_spool_is_delivered_in_order_once_the_servers_are_back() {
    let address = Server::address_of_none();
    let node = Node::new();
    for name in names(0..20) {
        node.spool(&name);
    }
    let agent = node.run(&[&format!("quorate-0={address}")]);
    wait_for("the servers to be missed", || agent.get("/readyz").1.contains("servers: TROUBLE"));
    assert_eq!((node.spooled(), agent.metric("spool_entries")), (20, 20.0));
    let server = Server::at(address);
    wait_for("an empty spool", || node.spooled() == 0);
    assert_eq!(server.released(), names(0..20));
    wait_for("the count", || agent.metric(r#"deliveries_total{outcome="delivered"}"#) == 20.0);
    assert_eq!(agent.metric("spool_entries"), 0.0);
}

/// The agent is killed while it waits for an answer. The next one repeats that entry with its old
/// stamp, so the cluster does not apply it twice.
#[test]
fn a_killed_agent_neither_loses_nor_duplicates_releases() {
    let server = Server::start();
    let node = Node::new();
    for name in names(0..10) {
        node.spool(&name);
    }
    let (reached, fifth) = mpsc::sync_channel(1);
    server.script(move |call| {
        if call.container == "c4" {
            reached.send(()).unwrap();
            return Reply::Silence;
        }
        Reply::Done
    });
    let agent = node.run(&[&server.endpoint()]);
    fifth.recv_timeout(PATIENCE).unwrap();
    drop(agent);
    assert_eq!((server.released(), node.spooled()), (names(0..5), 6));

    server.script(|_| Reply::Done);
    let _next = node.run(&[&server.endpoint()]);
    wait_for("an empty spool", || node.spooled() == 0);
    let expected: Vec<String> = names(0..5).into_iter().chain(names(4..10)).collect();
    assert_eq!(server.released(), expected);
    let distinct: BTreeSet<_> = server.state().ends.iter().cloned().collect();
    assert_eq!(distinct.len(), 10, "the repeated entry has its old stamp");
}

/// A network of the node uses the servers of another Quorate cluster.
#[test]
fn an_unreachable_cluster_does_not_delay_releases_of_another() {
    let (own, other) = (Server::start(), Server::start());
    other.state().incarnation = "another".into();
    let node = Node::new();
    let dir = node.dir().of_cluster("second");
    let endpoints = vec![other.endpoint().parse().unwrap()];
    clusters::record_servers(&dir, &Servers { endpoints, tls: None });
    node.spool("a");
    node.spool_in(&dir, "b");
    own.script(|_| Reply::Silence);
    let _agent = node.run(&[&own.endpoint()]);
    wait_for("the other cluster's release", || other.released() == ["b"]);
    own.script(|_| Reply::Done);
    wait_for("an empty spool", || node.spooled() == 0);
    assert!(own.released().iter().all(|released| released == "a"), "{:?}", own.released());
    wait_for("an empty spool of the other cluster", || spool::pending(&dir).unwrap().is_empty());
}

#[test]
fn stopping_waits_for_a_running_delivery_but_not_for_a_silent_server() {
    let server = Server::start();
    let node = Node::new();
    node.spool("c0");
    let (reached, first) = mpsc::sync_channel(1);
    server.script(move |_| {
        reached.send(()).unwrap();
        Reply::After(Duration::from_millis(500))
    });
    let mut agent = node.run(&[&server.endpoint()]);
    first.recv_timeout(PATIENCE).unwrap();
    agent.signal(Signal::TERM);
    assert_eq!(agent.end().code(), Some(0));
    assert_eq!((server.released(), node.spooled()), (names(0..1), 0));

    node.spool("c1");
    let (reached, second) = mpsc::sync_channel(16);
    server.script(move |_| {
        reached.send(()).unwrap();
        Reply::Silence
    });
    let mut agent = node.run(&[&server.endpoint()]);
    second.recv_timeout(PATIENCE).unwrap();
    let start = Instant::now();
    agent.signal(Signal::TERM);
    assert_eq!(agent.end().code(), Some(0));
    assert!(start.elapsed() < Duration::from_secs(15), "{:?}", start.elapsed());
    assert_eq!(node.spooled(), 1);
}

#[test]
fn an_entry_of_a_newer_release_waits() {
    let server = Server::start();
    let node = Node::new();
    std::fs::create_dir_all(node.dir().spool()).unwrap();
    std::fs::write(node.dir().spool().join("0-a.release"), "quorate-spool 2\n").unwrap();
    let agent = node.run(&[&server.endpoint()]);
    wait_for("a warning", || agent.log().contains("a newer release"));
    node.spool("c1");
    wait_for("the later entry", || server.released() == ["c1"] && node.spooled() == 1);
    assert_eq!(spool::pending(&node.dir()).unwrap(), ["0-a.release"]);
}

#[test]
fn a_refused_entry_is_set_aside_and_the_next_ones_are_delivered() {
    let server = Server::start();
    let node = Node::new();
    for name in names(0..6) {
        node.spool(&name);
    }
    let first = spool::pending(&node.dir()).unwrap().remove(0);
    std::fs::write(node.dir().spool().join(&first), "quorate-spool 1 torn").unwrap();
    server.script(|call| match call.container.as_str() {
        "c2" => Reply::Refuse(Code::InvalidArgument, Some(Reason::InvalidArgument)),
        // An error of unknown meaning, so the entry stays.
        "c4" => Reply::Refuse(Code::Internal, None),
        _ => Reply::Done,
    });
    let agent = node.run(&[&server.endpoint()]);
    wait_for("all entries but one to be delivered", || node.spooled() == 1);
    wait_for("the count", || agent.metric("spool_set_aside") == 2.0);
    // The results of a round are counted at its end.
    let set_aside = r#"deliveries_total{outcome="set_aside"}"#;
    wait_for("the round to end", || agent.metric(set_aside) == 2.0);
    let aside = spool::aside(&node.dir()).unwrap();
    assert_eq!(aside[0], format!("{first}.bad"));
    let released: BTreeSet<String> = server.released().into_iter().collect();
    assert_eq!(released, names(1..6).into_iter().collect::<BTreeSet<_>>());
    assert!(agent.log().contains("can never be delivered"), "{}", agent.log());

    server.script(|_| Reply::Done);
    wait_for("the last entry to be delivered", || node.spooled() == 0);
}

#[test]
fn a_new_spool_entry_is_delivered_without_waiting_for_the_timer() {
    let server = Server::start();
    let node = Node::new();
    let agent = node.run_with(&server, &["--deliver-interval", "1h"]);
    node.wait_for_pin("birth-1");
    node.spool("c1");
    let spooled = Notice { verb: "DEL".into(), spooled: true, ..Notice::default() };
    until("the socket", || notice::send(&node.dir(), &spooled).ok());
    wait_for("an empty spool", || node.spooled() == 0);
    assert_eq!(server.released(), ["c1"], "{}", agent.log());
}

/// While a plugin holds the lock, the agent does not deliver. It goes on once the lock is free.
#[test]
fn the_agent_waits_for_a_plugin_that_is_delivering() {
    let server = Server::start();
    let node = Node::new();
    node.spool("c1");
    let lock = node.dir().spool().join(".lock");
    let held = quorate_shim::lock::take(&lock, Duration::ZERO).unwrap().unwrap();
    let agent = node.run(&[&server.endpoint()]);
    wait_for("some rounds", || agent.metric(r#"deliveries_total{outcome="stopped"}"#) >= 2.0);
    assert_eq!((server.released().len(), node.spooled()), (0, 1));
    drop(held);
    wait_for("an empty spool", || node.spooled() == 0);
    assert_eq!(server.released(), ["c1"]);
    let mode = std::fs::metadata(node.dir().spool()).unwrap().permissions().mode();
    assert_eq!(mode & 0o077, 0, "only for root");
}

/// The log names the process that holds the lock.
#[test]
fn the_spool_is_delivered_without_the_lock_if_its_holder_is_frozen() {
    let server = Server::start();
    let node = Node::new();
    node.spool("c1");
    let lock = node.dir().spool().join(".lock");
    let held = quorate_shim::lock::take(&lock, Duration::ZERO).unwrap().unwrap();
    let agent = node.run_with(&server, &["--delivery-patience", "1s"]);
    wait_for("an empty spool", || node.spooled() == 0);
    assert!(agent.log().contains("has held the spool's lock for a long time"), "{}", agent.log());
    if let Some(process) = quorate_shim::lock::holder(&lock) {
        assert!(agent.log().contains(&format!("process={process}")), "{}", agent.log());
    }
    node.spool("c2");
    wait_for("an empty spool again", || node.spooled() == 0);
    assert_eq!(server.released(), ["c1", "c2"]);
    drop(held);
    node.spool("c3");
    wait_for("the agent to notice the free lock", || {
        agent.log().contains("the spool's lock is free again")
    });
}
