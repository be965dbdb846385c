//! The spool of a claim, and what its agent needs to know.

use std::fs;
use std::process::{Command, Stdio};
use std::time::Duration;

use quorate_proto::reason::Reason;
use quorate_shim::{kernel, lock};
use serde_json::json;
use tonic::Code;

use crate::support::{Node, Reply, Server};

const RECORD: &str = "ledger/c1:eth0:net";

fn claim_on(server: &Server) -> Node {
    let mut node = Node::of(server);
    node.env("CNI_NETNS", "claim:rail");
    node
}

fn from_agent(node: &mut Node) -> &mut Node {
    node.env("QUORATE_BOOT_NS", &kernel::boot_ns().to_string())
}

#[test]
fn an_add_never_overtakes_the_abort_of_an_earlier_one() {
    let server = Server::with(|_| Reply::Silence);
    let node = claim_on(&server);
    let add = || node.add(json!({"range": "10.0.0.0/24", "addTimeoutMs": 700}));
    add().assert_error(11);
    let before = server.calls().len();
    fs::remove_file(node.state().join("breaker")).unwrap();
    add().assert_error(11);
    assert!(server.calls()[before..].iter().all(|call| call.name() == "abort"));
    assert_eq!(node.spooled().len(), 1);

    assert!(node.state().join("breaker").exists());
    let _held = lock::take(&node.state().join("spool/.lock"), Duration::ZERO).unwrap().unwrap();
    server.set_script(|_| Reply::Healthy);
    node.add_one().assert_ok();
    assert!(server.names().ends_with("abort allocate") && node.spooled().is_empty());
}

#[test]
fn the_next_pod_gets_the_addresses_of_a_changed_profile_after_a_spooled_release() {
    let server = Server::silent_at("release");
    let node = claim_on(&server);
    node.add_one().assert_ok();
    node.short_del().assert_silent();
    server.set_script(|_| Reply::Healthy);
    let result = node.add(json!({"range": "10.1.0.0/24"})).assert_ok();
    assert_eq!(result["ips"][0]["address"], "10.1.0.5/24");
}

#[test]
fn a_refused_release_does_not_keep_the_next_pod_from_starting() {
    let server = Server::with(|call| match call.name() {
        "release" => Reply::Refuse(Code::PermissionDenied, Reason::PermissionDenied, Vec::new()),
        _ => Reply::Healthy,
    });
    let node = claim_on(&server);
    node.del().assert_silent();
    node.add_one().assert_ok();
    assert_eq!(node.spooled().len(), 1);
}

#[test]
fn only_the_add_that_has_assigned_the_addresses_is_the_first() {
    let server = Server::healthy();
    let mut node = claim_on(&server);
    let is_first = |node: &Node| {
        node.add_one().assert_ok();
        node.body(RECORD)["isFirst"] == true
    };
    assert!(is_first(from_agent(&mut node)));
    fs::remove_file(node.state().join(RECORD)).unwrap();
    assert!(is_first(&node), "the same ADD has reached the cluster twice");
    fs::remove_file(node.state().join(RECORD)).unwrap();
    assert!(!is_first(from_agent(&mut node)), "the node has lost the record");
    let empty = Server::healthy();
    node.point_at(&empty.address);
    assert!(!is_first(from_agent(&mut node)), "the cluster has lost the allocation");
}

#[test]
fn only_the_agent_gets_an_error_for_a_release_that_is_lost() {
    let server = Server::silent_at("release");
    let mut node = claim_on(&server);
    node.add_one().assert_ok();
    node.write_file("spool", "not a folder");
    node.short_del().assert_silent();
    assert!(node.names("ledger").is_empty(), "the release may have arrived");
    let msg = from_agent(&mut node).short_del().assert_error(11);
    assert!(msg.starts_with("SPOOL") && msg.contains("neither the servers nor"), "{msg}");
    fs::remove_file(node.state().join("breaker")).unwrap();
    server.set_script(|_| Reply::Healthy);
    node.del().assert_silent();
    assert!(server.allocations().is_empty());
}

#[test]
fn the_record_of_an_unusable_answer_goes_before_its_abort() {
    let server = Server::healthy();
    let mut node = claim_on(&server);
    let (record, (sender, seen)) = (node.state().join(RECORD), std::sync::mpsc::channel());
    server.set_script(move |call| {
        sender.send((call.name(), record.exists())).unwrap();
        Reply::Healthy
    });
    node.env("CNI_ARGS", "IP=10.0.0.5/16").add_one().assert_error(7);
    assert_eq!(seen.try_iter().last(), Some(("abort", false)));
}

#[test]
fn an_add_that_begins_after_the_end_of_its_agent_sends_nothing() {
    let server = Server::healthy();
    let node = Node::of(&server);
    node.write_file("input", &node.config("1.1.0", json!({"pools": ["p"]})).to_string());
    let (_, closed) = std::io::pipe().unwrap();
    for (output, calls) in [(closed.into(), ""), (Stdio::piped(), "allocate")] {
        Command::new(env!("CARGO_BIN_EXE_quorate"))
            .envs([("CNI_COMMAND", "ADD"), ("CNI_CONTAINERID", "c1"), ("CNI_IFNAME", "eth0")])
            .envs([("CNI_NETNS", "claim:rail"), ("QUORATE_BOOT_NS", "1")])
            .stdin(fs::File::open(node.state().join("input")).unwrap())
            .stdout(output)
            .output()
            .unwrap();
        assert_eq!(server.names(), calls);
    }
}
