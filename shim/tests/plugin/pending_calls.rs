//! What can happen between spooling a call and delivering it, and its effect on the ledger.

use std::fs;
use std::time::{Duration, Instant};

use quorate_proto::v1;
use serde_json::{Value, json};

use crate::support::{Call, Node, Reply, Server};

/// Addresses that cannot be written as a result, so the plugin has to release them.
fn untellable(call: &Call) -> Reply {
    match call {
        Call::Allocate(_) => Reply::Addresses(vec![v1::Address {
            cidr: "nonsense".into(),
            ..v1::Address::default()
        }]),
        Call::Abort(_) => Reply::Silence,
        _ => Reply::Healthy,
    }
}

fn brief() -> Value {
    json!({"range": "10.0.0.0/24", "addTimeoutMs": 600})
}

#[test]
fn an_add_that_cannot_be_printed_leaves_an_abort_and_no_record() {
    let server = Server::with(untellable);
    let mut node = Node::of(&server);
    node.add(brief()).assert_error(999);
    assert_eq!(node.spooled()[0]["errand"], "abort");
    assert!(node.names("ledger").is_empty(), "the spool knows of it");

    fs::remove_file(node.state().join("breaker")).unwrap();
    server.set_script(|_| Reply::Healthy);
    node.env("CNI_CONTAINERID", "c2").add_one().assert_ok();
    assert!(node.names("spool").is_empty());
    assert_eq!(node.names("ledger"), ["c2:eth0:net"]);
}

#[test]
fn a_repeated_add_that_cannot_be_printed_keeps_the_first_record() {
    let server = Server::healthy();
    let node = Node::of(&server);
    node.add_one().assert_ok();
    server.insert({
        let mut held = server.allocations().remove(0);
        held.addresses[0].cidr = "nonsense".into();
        held
    });
    node.add_one().assert_error(999);
    assert_eq!(server.names(), "allocate allocate", "after a recovery, an abort would release it");
    assert_eq!(node.names("ledger"), ["c1:eth0:net"]);
}

#[test]
fn a_late_release_of_a_renamed_network_removes_the_old_record() {
    for old in ["old".to_owned(), "o".repeat(253)] {
        let server = Server::healthy();
        let mut node = Node::of(&server);
        let mut config = node.config("1.0.0", json!({"range": "10.0.0.0/24"}));
        config["name"] = json!(old);
        node.run("ADD", &config).assert_ok();
        let held = server.allocations().remove(0);
        drop(server);
        node.short_del().assert_silent();
        assert_eq!((node.names("ledger").len(), node.spooled().len()), (1, 1));

        // The real service finds the attachment by its interface. This server just answers so.
        let server = Server::healthy();
        let mut renamed = held;
        renamed.attachment.as_mut().unwrap().network = "net".into();
        server.insert(renamed);
        node.point_at(&server.address);
        node.env("CNI_CONTAINERID", "c2");
        node.short_del().assert_silent();
        assert!(node.names("spool").is_empty());
        assert!(node.names("ledger").is_empty(), "{old}");
    }
}

#[test]
fn a_late_release_keeps_the_record_of_a_newer_add() {
    let mut node = Node::with_spooled_del();
    fs::remove_file(node.state().join("breaker")).unwrap();
    let server = Server::healthy();
    node.point_at(&server.address);
    // Another run is delivering slowly, and the ADD does not wait for it.
    let lock = fs::File::create(node.state().join("spool/.lock")).unwrap();
    lock.lock().unwrap();
    let outcome = node.add_one();
    outcome.assert_within(Duration::from_secs(5)).assert_ok();
    assert_eq!((server.names().as_str(), node.spooled().len()), ("allocate", 1));
    lock.unlock().unwrap();
    node.env("CNI_CONTAINERID", "c2");
    node.short_del().assert_silent();
    assert_eq!(server.names(), "allocate release release");
    assert!(node.names("spool").is_empty());
    assert_eq!(node.names("ledger"), ["c1:eth0:net"]);
}

/// The DEL removes the file that the ADD has begun, before the answer to the ADD arrives.
#[test]
fn an_add_that_meets_a_del_keeps_its_record_only_if_it_keeps_the_address() {
    for del_came_last in [true, false] {
        let server = Server::healthy();
        let node = Node::of(&server);
        fs::create_dir_all(node.state().join("ledger")).unwrap();
        let record = node.state().join("ledger/c1:eth0:net");
        server.set_script(move |call| match call {
            Call::Allocate(_) => {
                let start = Instant::now();
                while fs::remove_file(&record).is_err() {
                    assert!(start.elapsed() < Duration::from_secs(10), "no record was begun");
                    std::thread::yield_now();
                }
                Reply::Healthy
            }
            Call::GetAttachment(_) if del_came_last => Reply::HoldsNothing,
            _ => Reply::Healthy,
        });
        let outcome = node.add_one();
        match del_came_last {
            true => assert!(outcome.assert_error(11).starts_with("FENCED"), "{outcome:?}"),
            false => drop(outcome.assert_ok()),
        }
        assert_eq!(node.names("ledger").is_empty(), del_came_last);
    }
}

#[test]
fn concurrent_runs_deliver_every_spooled_call_once() {
    let mut node = Node::without_server();
    for number in 0..20 {
        node.env("CNI_CONTAINERID", &format!("gone-{number}"));
        node.short_del().assert_silent();
    }
    fs::remove_file(node.state().join("breaker")).unwrap();
    let server = Server::healthy();
    node.point_at(&server.address);
    node.env("CNI_CONTAINERID", "c1");
    std::thread::scope(|scope| {
        for _ in 0..6 {
            scope.spawn(|| node.del().assert_silent());
        }
    });
    node.short_del().assert_silent();
    let mut delivered: Vec<String> = server
        .calls()
        .iter()
        .filter_map(|call| match call {
            Call::Release(release) => release.attachment.clone(),
            _ => None,
        })
        .map(|attachment| attachment.container_id)
        .filter(|id| id != "c1")
        .collect();
    assert!(node.names("spool").is_empty());
    let in_order: Vec<String> = (0..20).map(|number| format!("gone-{number}")).collect();
    assert_eq!(delivered, in_order);
    delivered.dedup();
    assert_eq!(delivered.len(), 20);
}
