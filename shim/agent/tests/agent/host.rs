//! Folders that are replaced on the host, and uninstalling from a node that becomes empty.

use std::path::Path;
use std::process::Command;

use quorate_testbed::agent::under;
use rustix::process::Signal;

use crate::support::{Node, Server, remove_used_folder, until, wait_for};

/// An agent as in a container: `inside` is a mount of the host folder `host`.
fn in_a_container(node: &Node, server: &Server, host: &Path, inside: &Path) -> Command {
    let agent = node.run_command(&[&server.endpoint()]);
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--mount", "sh", "-c"]);
    command.arg("mount --bind \"$0\" \"$1\" && shift && exec \"$@\"").arg(host).arg(inside);
    under(command, &agent)
}

#[test]
fn the_agent_exits_if_a_mounted_folder_is_removed_or_moved_on_the_host() {
    let server = Server::start();
    let remove = remove_used_folder;
    let rename = |path: &Path| std::fs::rename(path, path.with_extension("old")).unwrap();
    for (name, take) in [
        ("state", &remove as &dyn Fn(&Path)),
        ("state", &rename),
        ("bin", &remove),
        ("etc", &remove),
    ] {
        let node = Node::new();
        let (host, inside) = (node.path("host"), node.path(name));
        std::fs::create_dir(&host).unwrap();
        std::fs::create_dir(&inside).unwrap();
        let mut command = in_a_container(&node, &server, &host, &inside);
        if name == "etc" {
            command.arg("--node-file").arg(inside.join("node.json"));
        }
        let mut agent = node.start(command);
        assert_eq!(agent.get("/readyz").0, 200, "{}", agent.log());
        take(&host);
        assert_eq!(agent.end().code(), Some(1), "{name}: {}", agent.log());
        let expected = format!("{} was removed or moved on the host", inside.display());
        assert!(agent.log().contains(&expected), "{}", agent.log());
    }
}

#[test]
fn uninstall_when_empty_waits_until_the_node_holds_no_addresses() {
    let server = Server::start();
    let node = Node::new();
    node.hold("c1");
    node.spool("c2");
    let mut agent = node.run_with(&server, &["--uninstall-when-empty"]);
    wait_for("the release to be delivered", || node.spooled() == 0);
    assert_eq!(server.released(), ["c2"]);
    let (code, text) = agent.get("/readyz");
    assert!(code == 503 && text.contains("emptiness: TROUBLE"), "{text}");
    assert!(agent.log().contains("10.0.0.5/24"), "the log lists the addresses: {}", agent.log());
    assert!(node.plugin().is_file(), "a DEL still needs it");

    // The container ends.
    std::fs::remove_file(node.dir().ledger().join("c1:eth0:net")).unwrap();
    wait_for("the plugin to be removed", || !node.plugin().exists());
    agent.http = until("the agent to report it", || {
        let log = agent.log();
        let line = log.lines().find(|line| line.contains("has uninstalled from this node"))?;
        Some(line.split("http=").nth(1)?.split_whitespace().next()?.to_owned())
    });
    assert!(!node.path("node.json").exists());
    let (code, text) = agent.get("/readyz");
    assert!(code == 200 && text.contains("uninstalled from this node"), "{text}");
    agent.signal(Signal::TERM);
    assert_eq!(agent.end().code(), Some(0), "{}", agent.log());
}
