//! A full disk. The agent runs in its own mount namespace with a small tmpfs, which the test reads
//! through `/proc`.

use std::path::PathBuf;
use std::process::Command;

use quorate_testbed::agent::under;

use crate::support::node::plugin;
use crate::support::{Node, Server, until, wait_for};

#[test]
fn a_full_disk_is_reported_and_the_plugin_is_updated_once_there_is_space() {
    let server = Server::start();
    let node = Node::new();
    let disk = node.path("bin");
    std::fs::create_dir(&disk).unwrap();
    // Two plugins of this size do not fit on the disk.
    let big = plugin(&"x".repeat(600 << 10));
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--mount", "sh", "-c"]);
    command.arg("mount -t tmpfs -o size=1m none \"$0\" && exec \"$@\"").arg(&disk);
    let agent = node.run_command(&[&server.endpoint()]);
    let agent = node.start(under(command, &agent));
    let seen: PathBuf = format!("/proc/{}/root{}", agent.child.id(), disk.display()).into();
    let installed = seen.join("quorate");
    let before = std::fs::read(&installed).unwrap();
    std::fs::write(seen.join("filler"), &big).unwrap();
    std::fs::write(node.path("built"), &big).unwrap();
    agent.wait_until_unready(&["plugin: MISSING", "o space"]);
    assert_eq!(std::fs::read(&installed).unwrap(), before, "the old one stays");
    std::fs::remove_file(seen.join("filler")).unwrap();
    until("the new plugin", || (std::fs::read(&installed).ok()? == big.as_bytes()).then_some(()));
    let left = std::fs::read_dir(&seen).unwrap().count();
    assert_eq!(left, 1, "nothing half-written stays");
    wait_for("readiness", || agent.get("/readyz").0 == 200);
}
