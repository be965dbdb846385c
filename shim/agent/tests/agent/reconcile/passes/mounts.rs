//! What the agent concludes with different mounts.

use std::process::Command;

use quorate_proto::v1;
use quorate_shim::kernel;
use quorate_testbed::agent::under;
use serde_json::Value;

use super::{hold_earlier, left};
use crate::reconcile::support::{Node, ready, reasons};

#[tokio::test]
async fn an_agent_without_the_hosts_mounts_releases_nothing_from_this_boot() {
    let node = Node::new();
    hold_earlier(&node);
    node.hold("running", node.netns.gone("running"));
    node.hold("dead", node.netns.gone("dead"));
    // The sandbox runs, but its namespace is not visible.
    let path = node.netns.path("running");
    let runtime = node.runtime(&[ready("running", &path)]);
    let outcome = node.pass(&mut node.reconciler_of(&runtime)).await;
    let expected = [("earlier", "earlier-boot"), ("running", "known"), ("dead", "blind")];
    assert_eq!(reasons(&outcome), expected);
    assert_eq!((outcome.running, outcome.seen), (1, 0));
    let why = outcome.blind.unwrap();
    assert!(why.contains(&path) && why.contains("HostToContainer"), "{why}");
}

#[tokio::test]
async fn one_invisible_sandbox_among_many_stops_all_releases() {
    let node = Node::new();
    node.hold("dead", node.netns.gone("dead"));
    let mut listed = Vec::new();
    for n in 0..5 {
        listed.push(ready(&format!("seen{n}"), &node.netns.alive(&format!("seen{n}")).path));
    }
    listed.push(ready("unseen", &node.netns.path("unseen")));
    let runtime = node.runtime(&listed);
    let outcome = node.pass(&mut node.reconciler_of(&runtime)).await;
    assert_eq!(reasons(&outcome), [("dead", "blind")]);
    assert_eq!((outcome.running, outcome.seen), (6, 5));
}

#[tokio::test]
async fn a_namespace_counts_as_gone_only_after_a_live_one_was_seen_there() {
    let node = Node::new();
    node.hold("dead", node.netns.gone("dead"));
    let runtime = node.runtime(&[]);
    let mut reconciler = node.reconciler_of(&runtime);
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!(reasons(&outcome), [("dead", "place-unproved")], "a drained node");
    // Then a pod runs for a while.
    let pod = node.netns.alive("pod");
    runtime.list(&[ready("pod", &pod.path)]);
    let other = node
        .allocation("other", v1::Netns { path: "/nowhere/x".into(), ..node.netns.gone("dead") });
    node.cluster.hold(other);
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!(reasons(&outcome), [("dead", "gone"), ("other", "netns-unknown")]);
    node.netns.end("pod");
    runtime.list(&[]);
    node.hold("later", node.netns.gone("later"));
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!(reasons(&outcome), [("other", "netns-unknown"), ("later", "gone")]);
    // A new process has seen nothing yet.
    node.hold("last", node.netns.gone("last"));
    let outcome = node.pass(&mut node.reconciler_of(&runtime)).await;
    assert_eq!(reasons(&outcome), [("other", "netns-unknown"), ("last", "place-unproved")]);
}

#[tokio::test]
async fn seeing_one_folder_proves_nothing_about_another() {
    let node = Node::new();
    let elsewhere = tempfile::tempdir().unwrap();
    let path = elsewhere.path().join("dead").to_str().unwrap().to_owned();
    node.hold("dead", v1::Netns { path, ..node.netns.gone("dead") });
    let runtime = node.runtime(&[node.witness()]);
    let outcome = node.pass(&mut node.reconciler_of(&runtime)).await;
    assert_eq!(reasons(&outcome), [("dead", "place-unproved")]);
}

#[tokio::test]
async fn a_namespace_that_the_plugin_never_saw_is_never_gone() {
    let node = Node::new();
    node.netns.alive("there");
    for name in ["absent", "there"] {
        let path = node.netns.path(name);
        node.hold(name, v1::Netns { path, device: 0, inode: 0 });
    }
    node.hold("nowhere", v1::Netns::default());
    let runtime = node.runtime(&[node.witness()]);
    let outcome = node.pass(&mut node.reconciler_of(&runtime)).await;
    let unknown = |name| (name, "netns-unknown");
    let expected = ["absent", "there", "nowhere"].map(unknown);
    assert_eq!(reasons(&outcome), expected);
}

/// A new network namespace, mounted on a file.
struct Mounted {
    path: String,
    is: bool,
}

impl Mounted {
    fn new(path: String) -> Mounted {
        std::fs::write(&path, "").unwrap();
        let made = Command::new("unshare").arg(format!("--net={path}")).arg("true").status();
        assert!(made.unwrap().success());
        Mounted { path, is: true }
    }

    /// Mounts the same namespace at a second path.
    fn again(&self, path: String) -> Mounted {
        std::fs::write(&path, "").unwrap();
        let made = Command::new("mount").args(["--bind", &self.path, &path]).status();
        assert!(made.unwrap().success());
        Mounted { path, is: true }
    }

    fn unmount(&mut self) {
        self.is = false;
        assert!(Command::new("umount").arg(&self.path).status().unwrap().success());
    }
}

impl Drop for Mounted {
    fn drop(&mut self) {
        if self.is {
            drop(Command::new("umount").arg(&self.path).status());
        }
    }
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_real_namespace_is_gone_once_it_is_unmounted_and_its_file_removed() {
    let node = Node::new();
    let mut pod = Mounted::new(node.netns.path("pod"));
    let witness = Mounted::new(node.netns.path("witness"));
    let seen = kernel::netns(&pod.path);
    assert!(seen.inode != 0 && seen != kernel::netns(&witness.path));
    node.hold("pod", seen);
    let runtime = node.runtime(&[ready("witness", &witness.path)]);
    let mut reconciler = node.reconciler_of(&runtime);
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!(reasons(&outcome), [("pod", "netns-alive")]);
    // Keeps the namespace, so that the kernel cannot give its inode number to the next one.
    let _kept = pod.again(node.netns.path("kept"));
    pod.unmount();
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!(reasons(&outcome), [("pod", "netns-covered")], "its file still exists");
    node.netns.end("pod");
    // Another namespace at the same path is a different one.
    let _another = Mounted::new(node.netns.path("pod"));
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!(reasons(&outcome), [("pod", "gone")]);
    assert_eq!(left(&node), "");
}

/// An agent in a container has its own `/proc`, without the host's processes. The same process id
/// is another process there, which may even be in the recorded namespace.
#[tokio::test]
async fn namespaces_recorded_by_process_id_are_kept_in_another_pid_namespace() {
    let node = Node::new();
    let own = kernel::netns(&format!("/proc/{}/ns/net", std::process::id()));
    node.hold("first", v1::Netns { path: "/proc/1/ns/net".into(), ..own.clone() });
    node.hold("running", own);
    node.hold("linked", node.netns.alive("linked"));
    let runtime = node.runtime(&[]);
    node.session();
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--pid", "--fork", "--mount-proc"]);
    let mut command = under(command, &node.reconcile_command(runtime.socket()));
    command.args(["--output", "json"]);
    command.args(["--min-age", "1s", "--listings-apart", "1s"]);
    let output = tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap();
    let outcome: Value = serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|error| panic!("{error}: {}", String::from_utf8_lossy(&output.stderr)));
    let reason = |line: &Value| line["reason"].as_str().unwrap().to_owned();
    let reasons: Vec<String> =
        outcome["attachments"].as_array().unwrap().iter().map(reason).collect();
    assert_eq!(reasons, ["netns-alive", "netns-elsewhere", "netns-elsewhere"]);
    assert_eq!(left(&node), "first running linked");
}

#[tokio::test]
async fn a_sandbox_is_visible_only_if_its_namespace_is_the_recorded_one() {
    let node = Node::new();
    node.hold("dead", node.netns.gone("dead"));
    let seen = node.netns.alive("running");
    node.hold("running", v1::Netns { inode: seen.inode + 1, ..seen.clone() });
    let runtime = node.runtime(&[ready("running", &seen.path)]);
    let outcome = node.pass(&mut node.reconciler_of(&runtime)).await;
    assert_eq!(reasons(&outcome), [("dead", "blind"), ("running", "known")]);
}
