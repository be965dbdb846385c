//! Which containers GC considers gone. A folder of links to the namespaces of running processes plays `/run/netns`.
//! An empty one looks as `/run/netns` does in another mount namespace.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, symlink};
use std::path::Path;

use quorate_proto::v1;
use serde_json::{Value, json};

use crate::other_verbs::{gc, held, left};
use crate::support::{Node, Outcome, Server};

/// A namespace that was recorded in the folder and no longer exists.
fn absent(folder: &Path, name: &str) -> v1::Netns {
    let path = folder.join(name).to_str().unwrap().to_owned();
    let own = fs::metadata("/proc/self/ns/net").unwrap();
    v1::Netns { path, device: own.dev(), inode: own.ino() }
}

/// A namespace that exists.
fn present(folder: &Path, name: &str) -> v1::Netns {
    let path = folder.join(name);
    let own = format!("/proc/{}/ns/net", std::process::id());
    symlink(own, &path).unwrap();
    absent(folder, name)
}

/// A namespace whose path now leads to another one.
fn replaced(folder: &Path, name: &str) -> v1::Netns {
    let mut netns = present(folder, name);
    netns.inode += 1;
    netns
}

fn listing(containers: &[&str]) -> Value {
    let list = containers.iter().map(|id| json!({"containerID": id, "ifname": "eth0"}));
    json!({"cni.dev/valid-attachments": list.collect::<Vec<_>>()})
}

/// Runs GC with these attachments, and returns those that remain.
fn collect(held_by: &[(&str, v1::Netns)], listed: &[&str]) -> (Vec<String>, Outcome) {
    collect_on(|_node| (), held_by, listed)
}

fn collect_on(
    prepare: impl Fn(&mut Node),
    held_by: &[(&str, v1::Netns)],
    listed: &[&str],
) -> (Vec<String>, Outcome) {
    let server = Server::healthy();
    let mut node = Node::of(&server);
    prepare(&mut node);
    let mut earlier = held("earlier", v1::Netns::default());
    earlier.boot_id = "an earlier boot".into();
    server.insert(earlier);
    for (container, netns) in held_by {
        server.insert(held(container, netns.clone()));
    }
    let outcome = gc(&node, listing(listed));
    outcome.assert_silent();
    (left(&server), outcome)
}

#[test]
fn imported_addresses_are_left_to_the_agent() {
    let server = Server::healthy();
    let mut guessed = held("guessed", v1::Netns::default());
    guessed.set_origin(v1::Origin::Confirmed);
    server.insert(guessed);
    gc(&Node::of(&server), listing(&["real"])).assert_silent();
    assert_eq!(left(&server), ["guessed"]);
}

#[test]
fn without_visible_namespaces_only_earlier_boots_are_released() {
    let folder = tempfile::tempdir().unwrap();
    let (empty, missing) = (folder.path(), &folder.path().join("missing"));
    for place in [empty, missing] {
        for listed in [&[][..], &["b"], &["unknown"]] {
            let held_by = [("a", absent(place, "a")), ("b", absent(place, "b"))];
            let (left, outcome) = collect(&held_by, listed);
            assert_eq!(left, ["a", "b"], "{place:?} {listed:?}: {outcome:?}");
            let says = outcome.stderr.contains("visible");
            assert!(says || place == missing && listed != ["b"], "{outcome:?}");
        }
    }
}

#[test]
fn a_namespace_missing_next_to_a_live_one_is_released() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let alive = present(folder, "alive");
    let held_by = [("alive", alive), ("dead", absent(folder, "d")), ("new", replaced(folder, "n"))];
    for listed in [&["alive"][..], &[]] {
        assert_eq!(collect(&held_by, listed).0, ["alive"], "{listed:?}");
    }
}

#[test]
fn every_listed_namespace_must_be_the_recorded_one() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    fs::write(folder.join("plain"), "").unwrap();
    let alive = present(folder, "alive");
    let missing = absent(&folder.join("missing"), "m");
    let other = [replaced(folder, "r"), absent(folder, "gone"), absent(folder, "plain"), missing];
    for other in other {
        let held_by = [("alive", alive.clone()), ("dead", absent(folder, "d")), ("other", other)];
        let (left, outcome) = collect(&held_by, &["alive", "other"]);
        assert_eq!(left, ["alive", "dead", "other"], "{outcome:?}");
        assert!(outcome.stderr.contains("listed container is not visible"), "{outcome:?}");
    }
}

#[test]
fn a_live_namespace_proves_nothing_about_another_folder() {
    let (here, there) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let held_by =
        [("alive", present(here.path(), "alive")), ("dead", absent(there.path(), "dead"))];
    assert_eq!(collect(&held_by, &["alive"]).0, ["alive", "dead"]);
    let process = crate::other_verbs::alive();
    let held_by = [("alive", process), ("dead", absent(there.path(), "dead"))];
    assert_eq!(collect(&held_by, &["alive"]).0, ["alive", "dead"]);
}

/// In a container, `/proc` does not show the host's processes, but process 1 exists there too.
#[test]
fn process_ids_prove_nothing_in_another_pid_namespace() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let first = v1::Netns { path: "/proc/1/ns/net".into(), ..absent(folder, "any") };
    let running = crate::other_verbs::alive();
    let linked = present(folder, "linked");
    let held_by = [("first", first), ("running", running), ("linked", linked)];
    let (left, outcome) = collect_on(Node::among_own_processes, &held_by, &[]);
    assert_eq!(left, ["first", "linked", "running"], "{outcome:?}");
    assert!(outcome.stderr.contains("may resolve differently"), "{outcome:?}");
}

/// GC and the agent use the same rules.
#[test]
fn uncertain_attachments_are_kept() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let server = Server::healthy();
    let node = Node::of(&server);
    let runtimes = "5d".repeat(32);
    server.insert(held(&runtimes, present(folder, "alive")));
    server.insert(held(&"0f".repeat(32), absent(folder, "dead")));
    let mut no_boot = held(&"1f".repeat(32), absent(folder, "no boot"));
    no_boot.boot_id.clear();
    server.insert(no_boot);
    let never_seen = v1::Netns { device: 0, inode: 0, ..absent(folder, "never seen") };
    server.insert(held(&"2f".repeat(32), never_seen));
    // From callers without a sandbox.
    let thread = "/proc/4294967295/task/4294967295/ns/net".to_owned();
    server.insert(held(&"3f".repeat(32), v1::Netns { path: thread, ..absent(folder, "any") }));
    let null = fs::metadata("/dev/null").unwrap();
    let null = v1::Netns { path: "/dev/null".into(), device: null.dev(), inode: null.ino() };
    server.insert(held(&"4f".repeat(32), null));
    server.insert(held("cilium-ingress-worker-7", absent(folder, "thrown away")));
    let outcome = gc(&node, listing(&[&runtimes]));
    outcome.assert_silent();
    let left = left(&server);
    assert!(!left.contains(&"0f".repeat(32)), "{outcome:?}");
    assert_eq!(left.len(), 6, "{left:?} {outcome:?}");
}

#[test]
fn a_plain_file_may_be_a_mount_in_another_namespace() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("plain"), "").unwrap();
    let alive = present(folder.path(), "alive");
    let held_by = [("alive", alive), ("dead", absent(folder.path(), "plain"))];
    assert_eq!(collect(&held_by, &["alive"]).0, ["alive", "dead"]);
}

#[test]
fn a_listed_attachment_of_an_earlier_boot_need_not_be_visible() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::healthy();
    let node = Node::of(&server);
    let mut earlier = held("earlier", absent(folder.path(), "earlier"));
    earlier.boot_id = "an earlier boot".into();
    server.insert(earlier);
    server.insert(held("alive", present(folder.path(), "alive")));
    server.insert(held("dead", absent(folder.path(), "dead")));
    gc(&node, listing(&["alive", "earlier"])).assert_silent();
    assert_eq!(left(&server), ["alive", "earlier"]);
}

#[test]
fn live_containers_are_kept_whatever_their_boot_id() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::healthy();
    let node = Node::of(&server);
    for (name, netns) in [
        ("alive", present(folder.path(), "alive")),
        ("other", replaced(folder.path(), "other")),
        ("gone", absent(folder.path(), "gone")),
    ] {
        let mut earlier = held(name, netns);
        earlier.boot_id = "as the containers see it".into();
        server.insert(earlier);
    }
    gc(&node, listing(&[])).assert_silent();
    assert_eq!(left(&server), ["alive"]);
}
