//! Pipes in place of files. They must not block a run.

use std::time::Duration;

use serde_json::json;

use crate::support::{Node, Server};

/// Enough time on a busy machine. A run that is blocked by a pipe would never end.
const BOUND: Duration = Duration::from_secs(5);

#[test]
fn a_pipe_as_lock_file_does_not_block() {
    let server = Server::healthy();
    let node = Node::of(&server);
    node.pipe("state/epoch.lock");
    let outcome = node.add_one();
    let message = outcome.assert_within(BOUND).assert_error(11);
    assert!(message.contains("epoch.lock") && message.contains("regular"), "{message}");
    // A DEL is sent nevertheless.
    node.del().assert_within(BOUND).assert_silent();
    assert_eq!(server.names(), "release");

    let node = Node::with_spooled_del();
    node.pipe("state/spool/.lock");
    node.point_at(&server.address);
    let outcome = node.short_del();
    outcome.assert_within(BOUND).assert_silent();
    assert!(outcome.stderr.contains("cannot lock the spool"), "{outcome:?}");
    assert_eq!((server.names().as_str(), node.names("spool").len()), ("release release", 1));
}

#[test]
fn a_pipe_as_any_other_state_file_does_not_block() {
    for file in ["epoch", "breaker", "leader", "spool/0-a.release", "ledger/c1:eth0:net"] {
        let server = Server::healthy();
        let node = Node::of(&server);
        node.pipe(&format!("state/{file}"));
        for outcome in [node.add_one(), node.del(), node.add_one()] {
            assert_eq!(outcome.assert_within(BOUND).code, 0, "{file}: {outcome:?}");
        }
        let config = node.config("1.1.0", json!({"range": "10.0.0.0/24"}));
        node.run("STATUS", &config).assert_within(BOUND).assert_silent();
        assert_eq!(node.names("ledger"), ["c1:eth0:net"], "{file}");
    }
}

#[test]
fn a_pipe_in_the_configuration_does_not_block() {
    let server = Server::healthy();
    let node = Node::of(&server);
    let log = node.pipe("log");
    let ipam = json!({"range": "10.0.0.0/24", "log_file": log, "log_level": "debug"});
    node.add(ipam).assert_within(BOUND).assert_ok();
    let resolver = node.pipe("resolv.conf");
    let outcome = node.add(json!({"range": "10.0.0.0/24", "resolvConf": resolver}));
    assert!(outcome.assert_within(BOUND).assert_error(7).contains("regular"), "{outcome:?}");

    std::fs::remove_file(node.node_file()).unwrap();
    node.pipe("node.json");
    node.add_one().assert_within(BOUND).assert_error(11);
    let config = node.config("1.0.0", json!({"stateDir": node.state()}));
    node.run("DEL", &config).assert_within(BOUND).assert_silent();
    assert_eq!(node.spooled().len(), 1);
}

#[test]
fn a_log_file_that_is_stdout_is_refused() {
    for log in ["/dev/stdout", "/proc/self/fd/1"] {
        let server = Server::healthy();
        let node = Node::of(&server);
        let ipam = json!({"range": "10.0.0.0/24", "log_file": log, "log_level": "debug"});
        let outcome = node.add(ipam);
        outcome.assert_ok();
        assert!(outcome.stderr.contains("this is stdout"), "{outcome:?}");
    }
}
