//! Starting and stopping the agent, and what it repairs while it runs.

use std::os::unix::fs::PermissionsExt as _;

use quorate_shim::notice::{self, Notice};
use rustix::process::Signal;

use crate::support::node::{Agent, plugin};
use crate::support::{Node, Server, remove_used_folder, until, wait_for};

#[test]
fn a_removed_or_changed_plugin_is_installed_again() {
    let server = Server::start();
    let node = Node::new();
    let agent = node.run(&[&server.endpoint()]);
    let built = std::fs::read(node.path("built")).unwrap();
    let in_place = || {
        let mode = std::fs::metadata(node.plugin()).ok()?.permissions().mode();
        (std::fs::read(node.plugin()).ok()? == built && mode & 0o777 == 0o755).then_some(())
    };
    assert!(in_place().is_some(), "installed before the agent reports that it runs");
    // An installation is over only once it is counted: the folder is synced after the file appears.
    let installed = |times| in_place().filter(|()| agent.metric("plugin_installs_total") >= times);
    std::fs::remove_file(node.plugin()).unwrap();
    until("the plugin to come back", || installed(2.0));
    std::fs::write(node.plugin(), "half").unwrap();
    until("the plugin to be whole again", || installed(3.0));
    remove_used_folder(&node.path("bin"));
    until("the folder to come back", || installed(4.0));
    let left = std::fs::read_dir(node.path("bin")).unwrap().count();
    assert_eq!(left, 1, "nothing half-written stays");
    assert_eq!(agent.metric("plugin_installed"), 1.0);
}

#[test]
fn readiness_depends_on_the_node_and_not_on_the_servers() {
    let address = Server::address_of_none();
    let node = Node::new();
    let agent = node.run(&[&format!("quorate-0={address}")]);
    until("the lost servers to be shown", || {
        let (code, text) = agent.get("/readyz");
        assert_eq!(code, 200, "{text}");
        text.contains("servers: TROUBLE: no majority answers").then_some(())
    });
    assert_eq!(agent.get("/livez").0, 200);
    std::fs::remove_file(node.path("built")).unwrap();
    agent.wait_until_unready(&["plugin: MISSING", "--plugin"]);
    std::fs::write(node.path("built"), plugin("a new one")).unwrap();
    wait_for("readiness", || agent.get("/readyz").0 == 200);
    let _server = Server::at(address);
    wait_for("contact", || agent.get("/readyz").1.contains("last contact"));
    assert!(agent.metric("last_contact_seconds") < 10.0);
    assert_eq!(agent.metric("ready"), 1.0);
}

#[test]
fn a_plugin_that_cannot_run_here_is_not_installed_and_the_cause_is_named() {
    let server = Server::start();
    let node = Node::new();
    let agent = node.run(&[&server.endpoint()]);
    let works = std::fs::read(node.plugin()).unwrap();
    let half = std::fs::read("/proc/self/exe").unwrap()[..100_000].to_vec();
    // A processor type that does not exist.
    let mut foreign = half.clone();
    foreign[18..20].copy_from_slice(&[0xfe, 0xca]);
    for (content, cause) in [
        (foreign, "built for another processor (ELF machine 51966), but this node is"),
        (half, "cut off"),
        (b"#!/no/such/shell\n".to_vec(), "/no/such/shell"),
        (b"#!/bin/sh\necho hello\n".to_vec(), "hello"),
        (b"text".to_vec(), "not a program"),
    ] {
        std::fs::write(node.path("built"), content).unwrap();
        agent.wait_until_unready(&[cause, "stays in place"]);
        assert_eq!(std::fs::read(node.plugin()).unwrap(), works, "{cause}");
        assert_eq!(agent.metric("plugin_installed"), 0.0);
    }
    std::fs::write(node.path("built"), plugin("a new one")).unwrap();
    wait_for("readiness", || agent.get("/readyz").0 == 200);
    assert_ne!(std::fs::read(node.plugin()).unwrap(), works);
    let left = std::fs::read_dir(node.path("bin")).unwrap().count();
    assert_eq!(left, 1, "nothing half-written stays");
}

#[test]
fn stopping_the_agent_removes_nothing() {
    let server = Server::start();
    let node = Node::new();
    let mut agent = node.run(&[&server.endpoint()]);
    node.wait_for_pin("birth-1");
    node.hold("c1");
    let before = node.node_file();
    agent.signal(Signal::TERM);
    assert_eq!(agent.end().code(), Some(0), "{}", agent.log());
    assert_eq!(node.node_file(), before);
    for path in ["bin/quorate", "state/ledger", "state/spool", "state/agent.sock"] {
        assert!(node.path(path).exists(), "{path}");
    }
    // The next agent continues with the same files.
    let next = node.run(&[&server.endpoint()]);
    assert_eq!(node.node_file(), before, "{}", next.log());
}

#[test]
fn a_lost_state_folder_is_created_again() {
    let server = Server::start();
    let node = Node::new();
    let agent = node.run(&[&server.endpoint()]);
    let socket = node.path("state").join(notice::SOCKET);
    wait_for("the socket", || socket.exists());
    remove_used_folder(&node.path("state"));
    wait_for("the socket to come back", || socket.exists());
    assert_eq!(agent.get("/readyz").0, 200);
    node.spool("c1");
    wait_for("an empty spool", || node.spooled() == 0);
    assert_eq!(server.released(), ["c1"]);
}

#[test]
fn one_agent_a_node() {
    let server = Server::start();
    let node = Node::new();
    let first = node.run(&[&server.endpoint()]);
    let mut second = Agent::spawn(node.run_command(&[&server.endpoint()]), &node.path("second"));
    assert_eq!(second.end().code(), Some(4));
    assert!(second.log().contains("another agent is running on this node"), "{}", second.log());
    assert_eq!(first.get("/livez").0, 200);
    drop(first);
    node.run(&[&server.endpoint()]);
}

#[test]
fn valid_and_invalid_notifications_are_counted() {
    let server = Server::start();
    let node = Node::new();
    let agent = node.run(&[&server.endpoint()]);
    let socket = node.path("state").join(notice::SOCKET);
    wait_for("the socket", || socket.exists());
    let failed = Notice {
        version: notice::VERSION,
        verb: "ADD".into(),
        code: 11,
        reason: "NO_LEADER".into(),
        ms: 10_000,
        ..Notice::default()
    };
    let send = |notice: &Notice| notice::send(&node.dir(), notice).unwrap();
    until("notices to be received", || {
        notice::send(&node.dir(), &Notice { verb: "STATUS".into(), ..failed.clone() }).ok()
    });
    send(&failed);
    send(&failed);
    send(&Notice { code: 0, reason: String::new(), ms: 5, ..failed });
    let sender = std::os::unix::net::UnixDatagram::unbound().unwrap();
    sender.send_to(b"garbage", &socket).unwrap();
    wait_for("the garbage to be counted", || agent.metric("notices_ignored_total") == 1.0);
    let of = |code: u32, reason: &str| {
        agent.metric(&format!(r#"calls_total{{verb="ADD",code="{code}",reason="{reason}"}}"#))
    };
    assert_eq!((of(11, "NO_LEADER"), of(0, "")), (2.0, 1.0));
    assert_eq!(agent.metric(r#"call_duration_seconds_count{verb="ADD"}"#), 3.0);
    assert_eq!(agent.metric(r#"call_duration_seconds_sum{verb="ADD"}"#), 20.005);
    // The socket is created again if it was removed.
    std::fs::remove_file(&socket).unwrap();
    wait_for("the socket to come back", || socket.exists());
}
