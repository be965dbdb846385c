//! A runtime gives the same container id and interface to a second sandbox, or a claim passes to another pod.

use std::fs;
use std::path::Path;

use quorate_testbed::worker::Namespace;
use serde_json::json;

use crate::support::{Node, Server};

fn in_sandbox<'a>(node: &'a mut Node, path: &str) -> &'a mut Node {
    node.env("CNI_NETNS", path)
}

#[test]
fn a_second_sandbox_neither_gets_nor_releases_addresses_of_the_first() {
    let server = Server::healthy();
    let mut node = Node::of(&server);
    let (first, second) = (Namespace::create().unwrap(), Namespace::create().unwrap());
    in_sandbox(&mut node, &first.path()).add_one().assert_ok();
    let msg = in_sandbox(&mut node, &second.path()).add_one().assert_error(11);
    assert!(msg.starts_with("CONTAINER_IN_USE pool 10.0.0.0/24: send its DEL first"), "{msg}");
    assert!(msg.contains(&first.path()) && msg.contains(&second.path()), "{msg}");
    // The runtime removes the sandbox that it could not set up.
    node.del().assert_silent();
    assert_eq!((server.names().as_str(), node.names("ledger").len()), ("allocate", 1));

    // The same sandbox with another path, then the DEL of the first one.
    let link = node.state().join("link");
    std::os::unix::fs::symlink(first.path(), &link).unwrap();
    in_sandbox(&mut node, link.to_str().unwrap()).add_one().assert_ok();
    in_sandbox(&mut node, &first.path()).del().assert_silent();
    in_sandbox(&mut node, &second.path()).add_one().assert_ok();
    assert_eq!(server.names(), "allocate allocate release allocate");
}

#[test]
fn a_sandbox_that_is_restarted_in_a_new_namespace_keeps_its_addresses() {
    let server = Server::healthy();
    let mut node = Node::of(&server);
    let first = Namespace::create().unwrap();
    in_sandbox(&mut node, &first.path()).add_one().assert_ok();
    drop(first);
    let second = Namespace::create().unwrap();
    in_sandbox(&mut node, &second.path()).add_one().assert_ok();
    assert_eq!(server.allocations().len(), 1);
    // The runtime may pass no path, one that no longer exists, or a plain file.
    for path in ["", "/no/such/folder/netns", "/dev/null"] {
        in_sandbox(&mut node, path).del().assert_silent();
        assert!(server.allocations().is_empty(), "{path:?}");
        in_sandbox(&mut node, &second.path()).add_one().assert_ok();
    }
}

#[test]
fn a_second_sandbox_that_is_already_gone_releases_nothing() {
    let server = Server::healthy();
    let mut node = Node::of(&server);
    let first = Namespace::create().unwrap();
    let folder = node.state().join("netns");
    fs::create_dir_all(&folder).unwrap();
    in_sandbox(&mut node, &first.path()).add_one().assert_ok();
    let gone = folder.join("second");
    in_sandbox(&mut node, gone.to_str().unwrap()).del().assert_silent();
    assert_eq!(server.names(), "allocate");
    assert!(!Path::new(&gone).exists());
}

#[test]
fn a_claim_does_not_get_its_earlier_address_from_old_volumes() {
    let server = Server::healthy();
    let mut node = Node::of(&server);
    in_sandbox(&mut node, "claim:rail").add_one().assert_ok();
    let mut old = server.allocations().remove(0);
    old.addresses[0].cidr = "10.0.0.9/24".into();
    node.del().assert_silent();
    node.add_one().assert_ok();
    server.insert(old.clone());
    let msg = node.add_one().assert_error(11);
    assert!(msg.starts_with("RECOVERING") && msg.contains("has lost data"), "{msg}");
    assert_eq!(node.body("ledger/c1:eth0:net")["addresses"][0]["cidr"], "10.0.0.5/24");

    // An operator has released the address, and a killed ADD has got another one.
    old.made = server.allocations()[0].latest;
    server.insert(old);
    assert_eq!(node.add_one().assert_ok()["ips"][0]["address"], "10.0.0.9/24");
}

#[test]
fn a_repeated_add_never_prints_only_some_addresses() {
    let ipam = || json!({"ranges": [[{"subnet": "10.0.0.0/24"}], [{"subnet": "fd00::/64"}]]});
    let sandbox = Namespace::create().unwrap();
    for netns in ["claim:rail", &sandbox.path()] {
        let server = Server::healthy();
        let mut node = Node::of(&server);
        // A configuration that gains a range leaves the answer as it is.
        let first = in_sandbox(&mut node, netns).add_one().assert_ok();
        assert_eq!(node.add(ipam()).assert_ok()["ips"], first["ips"]);
        // Also after a release that has not reached the cluster.
        fs::remove_file(node.state().join("ledger/c1:eth0:net")).unwrap();
        assert_eq!(node.add(ipam()).assert_ok()["ips"], first["ips"]);
        node.del().assert_silent();

        node.add(ipam()).assert_ok();
        let (record, mut half) = (node.body("ledger/c1:eth0:net"), server.allocations().remove(0));
        half.addresses.remove(0);
        server.insert(half);
        let msg = node.add(ipam()).assert_error(11);
        assert!(msg.starts_with("ADDRESS_TAKEN") && msg.contains("delete the pod"), "{msg}");
        assert_eq!(node.body("ledger/c1:eth0:net"), record);
    }
}

#[test]
fn a_del_that_outlives_its_agent_is_older_than_the_next_add() {
    let server = Server::healthy();
    let mut node = Node::of(&server);
    let started = quorate_shim::kernel::boot_ns();
    in_sandbox(&mut node, "claim:rail").add_one().assert_ok();
    node.point_at("127.0.0.1:1");
    node.env("QUORATE_BOOT_NS", &started.to_string()).short_del().assert_silent();
    assert_eq!(node.spooled()[0]["stamp"]["bootNs"], started);
    assert_eq!(node.names("ledger").len(), 1);
}
