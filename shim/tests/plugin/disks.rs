//! Disks that are full, read-only or failing: no address is printed without a record, no DEL fails, and once there is
//! space again everything is cleaned up.

use std::fs;
use std::time::Duration;

use serde_json::json;

use crate::support::{Mounts, Node, Server};

const BOUND: Duration = Duration::from_secs(5);

/// Both kinds of unwritable disks, and how to repair each.
type Disk = (&'static str, fn(&Mounts), fn(&Mounts));
const DISKS: [Disk; 2] = [
    ("full", |disk| disk.fill(), |disk| disk.empty()),
    ("read-only", |disk| disk.set_read_only(true), |disk| disk.set_read_only(false)),
];

/// Visible files in a folder of the disk.
fn names(disk: &Mounts, folder: &str) -> Vec<String> {
    let Ok(listing) = fs::read_dir(disk.path(folder)) else { return Vec::new() };
    let names = listing.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names.filter(|name| !name.starts_with('.')).collect()
}

#[test]
fn on_an_unwritable_disk_an_add_fails_because_of_the_epoch() {
    for (kind, break_it, cure) in DISKS {
        let server = Server::healthy();
        let mut node = Node::of(&server);
        let disk = node.on_a_small_disk("64k");
        break_it(&disk);
        let outcome = node.add_one();
        let message = outcome.assert_within(BOUND).assert_error(11);
        assert!(message.starts_with("EPOCH pool 10.0.0.0/24: make"), "{kind}: {message}");
        assert_eq!(server.names(), "", "{kind}: the cluster was not asked");
        let message = node.status().assert_error(50);
        assert!(message.contains("make the state folder writable"), "{kind}: {message}");
        // A DEL continues without storing the epoch.
        node.del().assert_within(BOUND).assert_silent();
        assert_eq!(server.names(), "release", "{kind}");
        cure(&disk);
        node.add_one().assert_ok();
        node.status().assert_silent();
    }
}

#[test]
fn addresses_that_cannot_be_recorded_are_released_at_once() {
    for (kind, break_it, cure) in DISKS {
        let server = Server::healthy();
        let mut node = Node::of(&server);
        let disk = node.on_a_small_disk("64k");
        node.add_one().assert_ok();
        node.del().assert_silent();
        break_it(&disk);
        node.env("CNI_CONTAINERID", "c2");
        let outcome = node.add_one();
        let message = outcome.assert_within(BOUND).assert_error(11);
        assert!(message.starts_with("LEDGER pool 10.0.0.0/24: make"), "{kind}: {message}");
        assert!(server.allocations().is_empty(), "{kind}");
        let message = node.status().assert_error(50);
        assert!(message.starts_with("LEDGER: make the state folder writable"), "{kind}: {message}");
        cure(&disk);
        node.add_one().assert_ok();
        assert_eq!(names(&disk, "ledger"), ["c2:eth0:net"], "{kind}");
    }
}

/// If an abort can be neither delivered nor spooled, the following DEL releases the addresses.
#[test]
fn an_unknown_outcome_on_an_unwritable_disk_is_undone_by_the_del() {
    for (kind, break_it, _) in DISKS {
        let server = Server::silent_at("allocate");
        let mut node = Node::of(&server);
        let disk = node.on_a_small_disk("64k");
        node.del().assert_silent();
        break_it(&disk);
        let outcome = node.add(json!({"range": "10.0.0.0/24", "addTimeoutMs": 500}));
        outcome.assert_within(BOUND).assert_error(11);
        assert!(outcome.stderr.contains("cannot spool the abort"), "{kind}: {outcome:?}");
        node.del().assert_within(BOUND).assert_silent();
        assert!(server.names().ends_with("release"), "{kind}: {}", server.names());
    }
}

#[test]
fn a_del_on_an_unwritable_disk_succeeds_with_and_without_servers() {
    for (kind, break_it, cure) in DISKS {
        let server = Server::healthy();
        let mut node = Node::of(&server);
        let disk = node.on_a_small_disk("64k");
        node.add_one().assert_ok();
        break_it(&disk);
        let address = server.address.clone();
        let outcome = node.del();
        outcome.assert_within(BOUND).assert_silent();
        assert!(server.allocations().is_empty(), "{kind}");
        drop(server);
        let outcome = node.short_del();
        outcome.assert_within(BOUND).assert_silent();
        assert!(outcome.stderr.contains("cannot release or spool"), "{kind}: {outcome:?}");
        fs::remove_file(node.node_file()).unwrap();
        let ipam = json!({"stateDir": node.state()});
        node.run("DEL", &node.config("1.0.0", ipam)).assert_within(BOUND).assert_silent();

        // Once there is space again the same DEL is spooled.
        cure(&disk);
        node.point_at(&address);
        let outcome = node.short_del();
        outcome.assert_silent();
        assert_eq!(names(&disk, "spool").len(), 1, "{kind}: {outcome:?}");
        assert!(names(&disk, "ledger").is_empty(), "{kind}");
    }
}

/// Existing spool entries can be delivered, but not removed.
#[test]
fn spooled_calls_on_a_read_only_disk_are_repeated_without_harm() {
    let mut node = Node::without_server();
    let disk = node.on_a_small_disk("64k");
    node.short_del().assert_silent();
    fs::remove_file(disk.path("breaker")).unwrap();
    disk.set_read_only(true);
    let server = Server::healthy();
    node.point_at(&server.address);
    node.del().assert_silent();
    disk.set_read_only(false);
    node.del().assert_silent();
    assert!(names(&disk, "spool").is_empty());
    assert!(server.calls().len() >= 3, "{}", server.names());
}

#[test]
fn a_full_disk_leaves_no_half_written_file_that_looks_complete() {
    let server = Server::healthy();
    let mut node = Node::of(&server);
    let disk = node.on_a_small_disk("64k");
    node.add_one().assert_ok();
    let before = fs::read(disk.path("ledger/c1:eth0:net")).unwrap();
    disk.fill();
    node.add_one().assert_error(11);
    assert_eq!(fs::read(disk.path("ledger/c1:eth0:net")).unwrap(), before, "the old one stays");
    assert_eq!(server.allocations().len(), 1, "an earlier ADD's address is not given back");
    let hidden = fs::read_dir(disk.path("ledger")).unwrap().count();
    assert_eq!(hidden, 1, "nothing but the record");
}

/// The calls in a trace with their threads, in the order in which they ended. A call is in two lines if another
/// thread was active in between.
fn calls(text: &str) -> Vec<(&str, String)> {
    let mut begun: Vec<(&str, &str)> = Vec::new();
    let mut calls = Vec::new();
    for line in text.lines() {
        let (thread, call) = line.split_once(' ').unwrap();
        let call = call.trim_start();
        if let Some(start) = call.strip_suffix("<unfinished ...>") {
            begun.push((thread, start));
        } else if let Some((_, end)) = call.split_once(" resumed>") {
            let of_thread = begun.iter().position(|(other, _)| *other == thread).unwrap();
            calls.push((thread, format!("{}{end}", begun.remove(of_thread).1)));
        } else {
            calls.push((thread, call.to_owned()));
        }
    }
    calls
}

/// The steps of an ADD that determine what survives a power cut, in order.
fn steps(node: &mut Node) -> (Vec<&'static str>, String) {
    let trace = node.traced("fsync,fdatasync,rename,write,openat", "");
    node.add_one().assert_ok();
    let text = fs::read_to_string(trace).unwrap();
    let mut began = "";
    let mut steps = Vec::new();
    for (thread, call) in calls(&text) {
        let is_name = call.contains("/ledger/c1:eth0:net");
        let step = match call.split('(').next().unwrap() {
            "write" if call.contains("quorate-ledger") => "content",
            "write" if call.starts_with("write(1,") => "result",
            "openat" if is_name && call.contains("O_EXCL") && !call.contains("EEXIST") => {
                began = thread;
                "name"
            }
            "rename" if is_name => "name",
            "fsync" if thread == began => "sync of the name",
            "fsync" | "fdatasync" => "sync",
            _ => continue,
        };
        steps.push(step);
    }
    (steps, text)
}

/// The record's name becomes durable while the request is in flight, then its content, and only then the result is
/// printed. If there was an earlier record, the new content becomes durable before the name.
#[test]
fn an_add_is_on_disk_before_it_is_printed() {
    let server = Server::healthy();
    let mut node = Node::of(&server);
    // The first ADD on a node creates the folders.
    node.add_one().assert_ok();
    node.del().assert_silent();
    let (fresh, text) = steps(&mut node);
    assert_eq!(fresh, ["name", "sync of the name", "content", "sync", "result"], "{text}");
    let (repeated, text) = steps(&mut node);
    assert_eq!(repeated, ["content", "sync", "name", "sync", "result"], "{text}");
}

#[test]
fn addresses_are_released_if_a_sync_fails() {
    // The sync of the folder fails, that of the content, or both.
    for failing in ["fsync:error=EIO", "fdatasync:error=EIO", "fsync,fdatasync:error=EIO"] {
        let server = Server::healthy();
        let mut node = Node::of(&server);
        node.add_one().assert_ok();
        node.del().assert_silent();
        node.traced("fsync,fdatasync", failing);
        let message = node.add_one().assert_error(11);
        assert!(message.starts_with("LEDGER pool 10.0.0.0/24: make"), "{failing}: {message}");
        assert!(server.allocations().is_empty(), "{failing}");
        assert!(node.names("ledger").is_empty(), "{failing}");
    }
    // The same for a record that replaces another one.
    for failing in ["fsync:error=EIO:when=1", "fsync:error=EIO:when=2", "fsync:error=EIO"] {
        let server = Server::healthy();
        let mut node = Node::of(&server);
        node.add_one().assert_ok();
        node.traced("fsync", failing);
        let message = node.add_one().assert_error(11);
        assert!(message.starts_with("LEDGER pool 10.0.0.0/24: make"), "{failing}: {message}");
        assert_eq!(server.allocations().len(), 1, "{failing}: an earlier ADD's");
        assert_eq!(node.names("ledger").len(), 1, "{failing}");
        node.traced("fsync", "fsync:error=EIO");
        drop(server);
        let outcome = node.short_del();
        outcome.assert_silent();
        assert!(outcome.stderr.contains("cannot release or spool"), "{failing}: {outcome:?}");
    }
}
