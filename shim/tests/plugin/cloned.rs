//! A machine that was cloned from a node's disk: it has that node's files, but another `/etc/machine-id`.

use std::fs;

use quorate_shim::node::NodeFile;
use quorate_shim::{kernel, node_copy};
use serde_json::{Value, json};

use crate::support::{Call, Node, Server, with_keys};

const ORIGINAL: &str = "0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a";
const CLONE: &str = "c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1";

/// A node file as the agent writes it on this machine.
fn write_node_file(node: &Node, server: &Server, change: Value) {
    node.point_at(&server.address);
    node.change_node_file(with_keys(json!({"machineId": ORIGINAL}), change));
}

/// A node on the original machine with a running container, `c1`.
fn original(server: &Server) -> Node {
    let mut node = Node::of(server);
    write_node_file(&node, server, json!({}));
    node.on_machine(Some(ORIGINAL));
    node.add_one().assert_ok();
    node
}

#[test]
fn a_clone_releases_and_gets_nothing_until_it_has_its_own_node_file() {
    for written in [json!({"machineId": CLONE}), json!({"node": "worker-8", "machineId": CLONE})] {
        let server = Server::healthy();
        let mut node = original(&server);
        // The original must deliver its spooled release itself.
        let attachment = json!({"cluster": "", "node": "", "network": "net", "containerId": "c1",
            "ifname": "eth0"});
        let entry = json!({"errand": "release", "attachment": attachment,
            "stamp": {"epoch": 9, "bootNs": u64::MAX}, "bootId": ""});
        node.write_body("spool", "spool/0-old.release", &entry);
        let before = server.names();

        node.on_machine(Some(CLONE));
        let outcome = node.del();
        outcome.assert_silent();
        assert!(outcome.stderr.contains("run the quorate agent"), "{outcome:?}");
        let mut gc = node.config("1.1.0", json!({}));
        gc["cni.dev/valid-attachments"] = json!([]);
        node.run("GC", &gc).assert_error(11);
        node.run("STATUS", &node.config("1.1.0", json!({}))).assert_error(50);
        let msg = node.env("CNI_CONTAINERID", "c2").add_one().assert_error(11);
        let shown: String = msg.chars().take(120).collect();
        assert!(shown.starts_with("MACHINE_CHANGED pool 10.0.0.0/24: "), "{msg}");
        assert!(
            shown.contains("run the quorate agent, which writes a node file for this machine"),
            "{msg}"
        );
        assert!(msg.contains(ORIGINAL) && msg.contains(CLONE), "{msg}");
        assert_eq!(server.names(), before);
        assert_eq!((server.allocations().len(), node.names("spool").len()), (1, 1));

        // Nothing has changed for the original.
        node.on_machine(Some(ORIGINAL));
        node.status().assert_silent();

        fs::remove_file(node.state().join("spool/0-old.release")).unwrap_or_default();
        write_node_file(&node, &server, written);
        node.on_machine(Some(CLONE));
        node.add_one().assert_ok();
        node.del().assert_silent();
        assert!(server.names().ends_with("allocate release"), "{}", server.names());
    }
}

#[test]
fn without_a_node_file_a_clone_spools_nothing() {
    let server = Server::healthy();
    let mut node = original(&server);
    fs::remove_file(node.node_file()).unwrap();
    let config = node.config("1.0.0", json!({"stateDir": node.state()}));
    node.on_machine(Some(CLONE)).run("DEL", &config).assert_silent();
    assert!(node.names("spool").is_empty());
    assert_eq!(node.names("ledger").len(), 1);
    node.on_machine(Some(ORIGINAL)).run("DEL", &config).assert_silent();
    assert_eq!(node.names("spool").len(), 1);
}

#[test]
fn a_machine_without_a_usable_id_works() {
    for id in [None, Some(""), Some("\n"), Some("uninitialized\n")] {
        let server = Server::healthy();
        let mut node = original(&server);
        node.on_machine(id).del().assert_silent();
        node.add_one().assert_ok();
        node.on_machine(Some(ORIGINAL)).del().assert_silent();
        assert_eq!(server.names(), "allocate release allocate release", "{id:?}");

        // It is not sent to the cluster either.
        for file in [json!({"machineId": ""}), json!({"machineId": "uninitialized"})] {
            write_node_file(&node, &server, file);
            node.on_machine(id).add_one().assert_ok();
            let calls = server.calls();
            let Some(Call::Allocate(request)) = calls.last() else { panic!("{calls:?}") };
            assert_eq!(request.machine_id, "", "{id:?}");
            node.del().assert_silent();
        }
    }
}

#[test]
fn after_an_upgrade_the_machine_is_recorded() {
    let server = Server::healthy();
    let node = original(&server);
    for content in [None, Some(""), Some("quorate-machine 1 2 00000000\n{}\n")] {
        match content {
            None => fs::remove_file(node.state().join("machine")).unwrap(),
            Some(text) => fs::write(node.state().join("machine"), text).unwrap(),
        }
        node.del().assert_silent();
        node.add_one().assert_ok();
        assert_eq!(node.body("machine")["machineId"], ORIGINAL);
    }
    assert_eq!(server.names(), "allocate release allocate release allocate release allocate");
}

#[test]
fn a_container_without_the_nodes_etc_uses_the_copy_of_this_boot_and_a_clone_does_not() {
    let server = Server::healthy();
    let mut node = original(&server);
    node_copy::keep(&NodeFile::read(&node.node_file()).unwrap());
    let mut config =
        node.config("1.0.0", json!({"range": "10.0.0.0/24", "stateDir": node.state()}));
    config["ipam"].as_object_mut().unwrap().remove("nodeFile");

    // The image has a machine id of its own.
    node.on_machine(Some(CLONE));
    node.run_as("c2", "ADD", &config).assert_ok();
    node.run_as("c2", "DEL", &config).assert_silent();
    assert!(server.names().ends_with("allocate release"), "{}", server.names());
    node.on_machine(Some(ORIGINAL));
    node.status().assert_silent();

    let copies = node.state().join("node-file");
    fs::rename(copies.join(kernel::boot_id().unwrap()), copies.join("another-boot")).unwrap();
    node.on_machine(Some(CLONE));
    let message = node.run_as("c3", "ADD", &config).assert_error(11);
    assert!(message.starts_with("NODE_FILE"), "{message}");
    node_copy::keep(&NodeFile::read(&node.node_file()).unwrap());
    assert_eq!(node.names("node-file"), [kernel::boot_id().unwrap()]);
}
