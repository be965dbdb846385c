//! Every file of the node in every possible state, and how each verb handles it.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::{Node, Outcome, Server};

const BOUND: Duration = Duration::from_secs(5);

/// What is at a path instead of a valid file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Damage {
    Lost,
    Empty,
    Torn,
    Garbage,
    Flipped,
    Endless,
    Folder,
    Pipe,
    Dangling,
    Loop,
}

use Damage::{Dangling, Empty, Endless, Flipped, Folder, Garbage, Loop, Lost, Pipe, Torn};

const ALL: [Damage; 10] =
    [Lost, Empty, Torn, Garbage, Flipped, Endless, Folder, Pipe, Dangling, Loop];

impl Damage {
    /// Replaces the file by it.
    fn to(self, path: &Path) {
        let good =
            fs::read(path).unwrap_or_else(|_| b"quorate-epoch 1 9 0badc0de\n{\"epoch\":".to_vec());
        drop(fs::remove_file(path));
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        let write = |bytes: &[u8]| fs::write(path, bytes).unwrap();
        match self {
            Lost => {}
            Empty => write(b""),
            Torn => write(&good[..good.len() / 2]),
            Garbage => write(b"\xff\0garbage\n\0"),
            Flipped => {
                let mut flipped = good;
                let last = flipped.len() - 5;
                flipped[last] ^= 0x10;
                write(&flipped);
            }
            Endless => write(&vec![b'x'; 300 << 10]),
            Folder => fs::create_dir(path).unwrap(),
            Pipe => assert!(Command::new("mkfifo").arg(path).status().unwrap().success()),
            Dangling => symlink(path.with_extension("nowhere"), path).unwrap(),
            Loop => symlink(path, path).unwrap(),
        }
    }

    fn undo(self, path: &Path) {
        match self {
            Folder => drop(fs::remove_dir_all(path)),
            _ => drop(fs::remove_file(path)),
        }
    }
}

fn verb(node: &Node, verb: &str) -> Outcome {
    let mut config =
        node.config("1.1.0", json!({"range": "10.0.0.0/24", "stateDir": node.state()}));
    config["prevResult"] = json!({"cniVersion": "1.1.0", "ips": [{"address": "10.0.0.5/24"}]});
    config["cni.dev/valid-attachments"] = json!([]);
    let outcome = node.run(verb, &config);
    outcome.assert_within(BOUND);
    outcome
}

#[test]
fn without_a_good_node_file_only_del_succeeds_and_spools() {
    for damage in ALL {
        // A node file has no checksum, so it may be valid in spite of a flipped bit.
        if damage == Flipped {
            continue;
        }
        let server = Server::healthy();
        let node = Node::of(&server);
        damage.to(&node.node_file());
        let path = node.node_file();
        for (name, code) in [("ADD", 11), ("CHECK", 11), ("GC", 11), ("STATUS", 50)] {
            let message = verb(&node, name).assert_error(code);
            assert!(message.starts_with("NODE_FILE"), "{damage:?} {name}: {message}");
            assert!(message.contains(path.to_str().unwrap()), "{damage:?} {name}: {message}");
        }
        verb(&node, "DEL").assert_silent();
        assert_eq!((server.names().as_str(), node.spooled().len()), ("", 1), "{damage:?}");
        damage.undo(&path);
        node.point_at(&server.address);
        verb(&node, "STATUS").assert_silent();
        assert!(node.names("spool").is_empty(), "{damage:?}: what was spooled is delivered");
    }
}

#[test]
fn an_epoch_file_is_replaced_if_possible_and_otherwise_stops_all_but_del() {
    for damage in ALL {
        let server = Server::healthy();
        let node = Node::of(&server);
        node.add_one().assert_ok();
        let path = node.state().join("epoch");
        damage.to(&path);
        let hopeless = matches!(damage, Folder | Loop);
        let add = node.add_one();
        if hopeless {
            let message = add.assert_error(11);
            assert!(message.starts_with("EPOCH pool 10.0.0.0/24: make"), "{damage:?}: {message}");
            assert!(verb(&node, "STATUS").assert_error(50).starts_with("EPOCH"), "{damage:?}");
        } else {
            add.assert_ok();
            verb(&node, "STATUS").assert_silent();
            assert_eq!(node.body("epoch")["epoch"], 1, "{damage:?}");
        }
        verb(&node, "DEL").assert_silent();
        assert!(server.allocations().is_empty(), "{damage:?}");
        damage.undo(&path);
        node.add_one().assert_ok();
    }
}

#[test]
fn a_damaged_record_is_replaced_by_add_and_removed_by_del() {
    for damage in ALL {
        let server = Server::healthy();
        let node = Node::of(&server);
        node.add_one().assert_ok();
        let path = node.state().join("ledger/c1:eth0:net");
        damage.to(&path);
        if damage == Folder {
            assert!(node.add_one().assert_error(11).starts_with("LEDGER pool"), "{damage:?}");
            assert_eq!(server.allocations().len(), 1, "the first ADD's address stays");
        } else {
            node.add_one().assert_ok();
            assert_eq!(node.body("ledger/c1:eth0:net")["podUid"], "uid", "{damage:?}");
            damage.undo(&path);
            damage.to(&path);
        }
        verb(&node, "DEL").assert_silent();
        assert!(server.allocations().is_empty(), "{damage:?}");
        let left = fs::symlink_metadata(&path).is_ok();
        assert_eq!(left, damage == Folder, "{damage:?}");
    }
}

#[test]
fn damaged_hint_files_are_ignored() {
    for file in ["breaker", "leader"] {
        for damage in ALL {
            let server = Server::healthy();
            let node = Node::of(&server);
            node.add_one().assert_ok();
            let path = node.state().join(file);
            damage.to(&path);
            for name in ["ADD", "CHECK", "GC", "STATUS", "DEL"] {
                assert_eq!(verb(&node, name).code, 0, "{file} {damage:?} {name}");
            }
            drop(server);
            node.short_del().assert_within(BOUND).assert_silent();
            assert_eq!(node.names("spool").len(), 1, "{file} {damage:?}");
        }
    }
}

/// There is something else in place of a folder.
#[test]
fn an_unusable_folder_fails_add_but_not_del() {
    for (folder, reason) in [("ledger", "LEDGER"), ("spool", "SPOOL")] {
        for damage in [Empty, Pipe, Loop, Dangling] {
            let server = Server::healthy();
            let node = Node::of(&server);
            let path = node.state().join(folder);
            damage.to(&path);
            let message = verb(&node, "STATUS").assert_error(50);
            assert!(message.starts_with(reason), "{folder} {damage:?}: {message}");
            let add = node.add_one();
            match folder {
                "ledger" => assert!(add.assert_error(11).starts_with("LEDGER"), "{damage:?}"),
                _ => drop(add.assert_ok()),
            }
            verb(&node, "DEL").assert_silent();
            assert!(server.allocations().is_empty(), "{folder} {damage:?}");
            drop(server);
            node.short_del().assert_within(BOUND).assert_silent();
            damage.undo(&path);
        }
    }
}

/// Everything is lost, but the cluster knows the node's epoch and the owner of the address.
#[test]
fn a_node_that_lost_its_state_folder_continues() {
    let server = Server::healthy();
    let node = Node::of(&server);
    let first = node.add_one().assert_ok();
    fs::remove_dir_all(node.state()).unwrap();
    assert_eq!(node.add_one().assert_ok(), first);
    assert_eq!(node.names("ledger"), ["c1:eth0:net"]);
    fs::remove_dir_all(node.state()).unwrap();
    verb(&node, "DEL").assert_silent();
    assert!(server.allocations().is_empty());
    fs::remove_dir_all(node.state()).unwrap();
    fs::write(node.state(), "not a folder").unwrap();
    assert!(node.add_one().assert_error(11).starts_with("EPOCH"));
    verb(&node, "STATUS").assert_error(50);
    verb(&node, "DEL").assert_silent();
}

/// A plugin can be killed between any two steps.
#[test]
fn leftovers_of_a_killed_plugin_are_removed_and_block_nothing() {
    let server = Server::healthy();
    let node = Node::of(&server);
    node.add_one().assert_ok();
    node.write_body(
        "spool",
        "spool/0-a.release",
        &json!({
        "errand": "release", "stamp": {"epoch": 1, "bootNs": 1}, "attachment": {"cluster": "",
        "node": "", "network": "net", "containerId": "c9", "ifname": "eth0"}}),
    );
    let hour_ago = std::time::SystemTime::now() - Duration::from_secs(3_600);
    for folder in ["", "ledger", "spool"] {
        let path = node.state().join(folder).join(".tmp-77-half");
        let file = fs::File::create(path).unwrap();
        file.set_modified(hour_ago).unwrap();
    }
    node.add_one().assert_ok();
    for folder in ["", "ledger", "spool"] {
        assert!(!node.state().join(folder).join(".tmp-77-half").exists(), "{folder}");
    }
    let _: Value = node.body("ledger/c1:eth0:net");
}
