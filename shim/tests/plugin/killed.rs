//! A plugin that is killed at any of its steps, as runtimes do after a timeout. The next ADD or DEL must work.

use serde_json::{Value, json};

use crate::support::{Node, Server};

/// System calls that change or read something outside of the process.
const STEPS: [&str; 10] = [
    "openat",
    "write",
    "fsync",
    "fdatasync",
    "rename",
    "unlink",
    "mkdir",
    "flock",
    "connect",
    "writev",
];
/// More than any run makes of one kind.
const MOST: usize = 60;

/// Kills the verb at every step, each time on a new node that `prepare` has set up.
fn at_every_step(
    verb: &str,
    prepare: impl Fn(&Server, &mut Node),
    judge: impl Fn(&Server, &Node, &str),
) {
    let mut kills = 0;
    for step in STEPS {
        for time in 1..=MOST {
            let server = Server::healthy();
            let mut node = Node::of(&server);
            prepare(&server, &mut node);
            node.traced(step, &format!("{step}:signal=SIGKILL:when={time}"));
            let config = node.config("1.0.0", json!({"range": "10.0.0.0/24"}));
            let killed = node.is_killed(verb, &config);
            node.untraced();
            judge(&server, &node, &format!("{verb} killed: {killed}, at {step} {time}"));
            if !killed {
                break;
            }
            assert!(time < MOST, "{step} never ends");
            kills += 1;
        }
    }
    assert!(kills > 20, "only {kills} steps were tried");
}

fn nothing_is_left(server: &Server, node: &Node, place: &str) {
    assert!(server.allocations().is_empty(), "{place}");
    for folder in ["ledger", "spool"] {
        assert!(node.names(folder).is_empty(), "{place}: {folder}");
    }
}

#[test]
fn the_del_after_a_killed_add_leaves_nothing() {
    at_every_step(
        "ADD",
        |_, _| (),
        |server, node, place| {
            node.del().assert_silent();
            nothing_is_left(server, node, place);
        },
    );
}

#[test]
fn repeating_a_killed_add_returns_its_address() {
    at_every_step(
        "ADD",
        |_, _| (),
        |server, node, place| {
            let result: Value = node.add_one().assert_ok();
            assert_eq!(result["ips"][0]["address"], "10.0.0.5/24", "{place}");
            assert_eq!(server.allocations().len(), 1, "{place}");
            let record = node.body("ledger/c1:eth0:net");
            assert_eq!(record["addresses"][0]["cidr"], "10.0.0.5/24", "{place}");
            assert_eq!(node.names("ledger").len(), 1, "{place}");
        },
    );
}

#[test]
fn repeating_a_killed_del_leaves_nothing() {
    let prepare = |_: &Server, node: &mut Node| drop(node.add_one().assert_ok());
    at_every_step("DEL", prepare, |server, node, place| {
        node.del().assert_silent();
        nothing_is_left(server, node, place);
    });
}

/// The spool entry is complete or missing, and the ledger record is only removed after it was written.
#[test]
fn a_del_killed_while_spooling_loses_nothing() {
    for step in ["openat", "write", "fsync", "rename", "mkdir", "unlink"] {
        for time in 1..=MOST {
            let server = Server::healthy();
            let mut node = Node::of(&server);
            node.add_one().assert_ok();
            let address = server.address.clone();
            node.point_at("127.0.0.1:1");
            node.traced(step, &format!("{step}:signal=SIGKILL:when={time}"));
            let killed = node.is_killed("DEL", &node.config("1.0.0", json!({"delTimeoutMs": 100})));
            node.untraced();
            let (ledger, spool) = (node.names("ledger").len(), node.names("spool").len());
            assert!(ledger + spool >= 1, "{step} {time}: neither knows of it");
            node.point_at(&address);
            drop(std::fs::remove_file(node.state().join("breaker")));
            let config = node.config("1.0.0", json!({}));
            node.run("DEL", &config).assert_silent();
            nothing_is_left(&server, &node, &format!("{step} {time}"));
            if !killed {
                break;
            }
        }
    }
}

/// A recovery would take such a record for an address in use, although the cluster may have given it to another owner.
#[test]
fn the_record_of_a_claim_never_outlasts_its_release() {
    let prepare = |_: &Server, node: &mut Node| {
        node.env("CNI_NETNS", "claim:rail").add_one().assert_ok();
    };
    at_every_step("DEL", prepare, |server, node, place| {
        let (ledger, spool) = (node.names("ledger").len(), node.names("spool").len());
        match server.allocations().len() {
            0 => assert_eq!(ledger, 0, "{place}"),
            _ => assert!(ledger + spool >= 1, "{place}: neither knows of it"),
        }
        node.del().assert_silent();
        nothing_is_left(server, node, place);
    });
}
