//! The node was restored from a snapshot with memory, so the cluster has seen later stamps of this boot.

use std::fs;

use quorate_proto::reason::Reason;
use quorate_proto::v1;
use serde_json::json;
use tonic::Code;

use crate::other_verbs::{alive, gc, gone, held, left};
use crate::stamps::{boot_id, stamp_of};
use crate::support::{Call, Node, Reply, Server};

/// The epoch before the restore.
const LOST: u64 = 3;

fn refuse(reason: Reason, key: &'static str, value: &str) -> Reply {
    let value: &'static str = value.to_owned().leak();
    Reply::Refuse(Code::FailedPrecondition, reason, vec![(key, value)])
}

/// A cluster that tracks the node's epochs by the rules of `docs/develop/semantics.md`. It refuses ADDs in
/// the epoch before the restore.
fn cluster(refusal: impl Fn() -> Reply + Send + 'static) -> impl FnMut(&Call) -> Reply + Send {
    let (mut boot, mut first, mut highest) = (boot_id(), LOST, LOST);
    move |call| {
        let Some((of, epoch)) = stamp_of(call) else { return Reply::Healthy };
        let is_behind = if of == boot { epoch < first } else { epoch <= highest };
        if is_behind {
            return refuse(Reason::StaleEpoch, "epoch", &highest.to_string());
        }
        if of != boot {
            (boot, first) = (of, epoch);
        }
        highest = highest.max(epoch);
        if matches!(call, Call::Allocate(_)) && first == LOST { refusal() } else { Reply::Healthy }
    }
}

fn node(server: &Server) -> Node {
    let node = Node::of(server);
    node.write_body("epoch", "epoch", &json!({"epoch": LOST, "bootId": boot_id()}));
    node
}

/// Returns a function that starts a later epoch on the node, as another run does.
fn later_epoch(node: &Node) -> impl Fn() + Send + use<> {
    let file = node.state().join("epoch");
    let before = fs::read(&file).unwrap();
    node.write_body("epoch", "epoch", &json!({"epoch": LOST + 2, "bootId": boot_id()}));
    let after = fs::read(&file).unwrap();
    fs::write(&file, before).unwrap();
    move || fs::write(&file, &after).unwrap()
}

/// A newer sandbox of the pod in the cluster.
fn newer(boot_ns: u64) -> v1::Allocation {
    let latest = Some(v1::Stamp { epoch: LOST, boot_ns });
    v1::Allocation { latest, ..held("newer", alive()) }
}

#[test]
fn a_stamp_in_the_future_starts_a_new_epoch() {
    let fenced = || refuse(Reason::Fenced, "fence", &format!("{LOST}:{}", u64::MAX));
    let superseded = || refuse(Reason::Superseded, "container_id", "newer");
    for (refusal, looks) in [(fenced as fn() -> Reply, ""), (superseded, "get ")] {
        let server = Server::with(cluster(refusal));
        server.insert(newer(u64::MAX));
        let mut node = node(&server);
        node.add_one().assert_ok();
        assert_eq!(
            server.names(),
            format!("allocate {looks}collect collect allocate allocate"),
            "a boot in between, then its own again"
        );
        let calls = server.calls();
        let between = calls.iter().find_map(|call| match call {
            Call::Collect(request) => Some(request),
            _ => None,
        });
        let between = between.unwrap();
        assert!(between.victims.is_empty() && between.boot_id != boot_id());
        assert_eq!(node.body("epoch"), json!({"epoch": LOST + 2, "bootId": boot_id()}));
        // Containers keep the real boot id, which shows whether they still exist.
        assert_eq!(server.allocations()[1].boot_id, boot_id());

        // Everything works as usual again.
        node.env("CNI_CONTAINERID", "c2").add_one().assert_ok();
        node.del().assert_silent();
        let names = server.names();
        assert!(names.ends_with("allocate allocate allocate release"), "{names}");
    }
}

#[test]
fn a_late_add_does_not_start_a_new_epoch() {
    for boot_ns in [1, 1_000_000] {
        let fenced = move || refuse(Reason::Fenced, "fence", &format!("{LOST}:{boot_ns}"));
        let superseded = || refuse(Reason::Superseded, "container_id", "newer");
        let server = Server::with(cluster(fenced));
        node(&server).add_one().assert_error(11);
        assert_eq!(server.names(), "allocate");

        let server = Server::with(cluster(superseded));
        let mut of_another_boot = newer(u64::MAX);
        of_another_boot.boot_id = "another".into();
        for newer in [newer(boot_ns), of_another_boot] {
            server.insert(newer);
            node(&server).add_one().assert_error(11);
        }
        assert_eq!(server.names(), "allocate get allocate get");
    }
}

/// The newer sandbox may be from before the restore. Only the cluster knows.
#[test]
fn without_an_explanation_a_refusal_is_not_reported() {
    let no_majority = || Reply::Refuse(Code::Unavailable, Reason::NoMajority, Vec::new());
    for silent in ["get", "collect"] {
        let server = Server::healthy();
        server.insert(newer(u64::MAX));
        let mut answer = cluster(|| refuse(Reason::Superseded, "container_id", "newer"));
        server.set_script(move |call| {
            if call.name().starts_with(silent) { no_majority() } else { answer(call) }
        });
        let node = node(&server);
        let msg = node.add_one().assert_error(11);
        assert!(msg.starts_with("NO_MAJORITY"), "{msg}");
        assert!(node.names("spool").is_empty(), "the ADD was refused: nothing is to be undone");
    }
}

/// The agent noticed the clock at the same time, started the new epoch, and released attachments from before the
/// restore.
#[test]
fn an_add_continues_in_an_epoch_that_started_meanwhile() {
    let server = Server::healthy();
    let node = node(&server);
    let start_epoch = later_epoch(&node);
    server.set_script(move |call| match stamp_of(call) {
        Some((_, LOST)) => {
            start_epoch();
            refuse(Reason::Superseded, "container_id", "newer")
        }
        _ => Reply::Healthy,
    });
    node.add_one().assert_ok();
    assert_eq!(server.names(), "allocate get allocate");
}

/// In the new epoch the ADD would succeed, although its DEL came in the old one.
#[test]
fn an_add_is_not_repeated_in_the_new_epoch_after_its_del() {
    let server = Server::healthy();
    let node = node(&server);
    let record = node.state().join("ledger/c1:eth0:net");
    fs::create_dir_all(node.state().join("ledger")).unwrap();
    let mut answer = cluster(|| refuse(Reason::Fenced, "fence", &format!("{LOST}:{}", u64::MAX)));
    server.set_script(move |call| {
        if matches!(call, Call::Collect(_)) {
            drop(fs::remove_file(&record));
        }
        answer(call)
    });
    let msg = node.add_one().assert_error(11);
    assert!(msg.starts_with("FENCED"), "{msg}");
    assert_eq!(server.names(), "allocate collect collect");
}

#[test]
fn a_del_continues_in_an_epoch_that_started_meanwhile() {
    let server = Server::healthy();
    let node = node(&server);
    node.add_one().assert_ok();
    let start_epoch = later_epoch(&node);
    server.set_script(move |_| {
        start_epoch();
        Reply::Healthy
    });
    node.del().assert_silent();
    let calls = server.calls();
    let epochs: Vec<u64> = calls.iter().filter_map(stamp_of).map(|(_, epoch)| epoch).collect();
    assert_eq!((server.names().as_str(), epochs), ("allocate release release", vec![3, 3, 5]));
}

/// The container was restarted before the restore, so its ADD in the cluster is newer than this DEL.
#[test]
fn a_container_with_a_stamp_in_the_future_can_be_deleted() {
    let server = Server::healthy();
    let node = node(&server);
    node.add_one().assert_ok();
    let mut held = server.allocations().remove(0);
    held.latest = Some(v1::Stamp { epoch: LOST, boot_ns: u64::MAX });
    let mut answer = cluster(|| Reply::Healthy);
    server.insert(held);
    server.set_script(move |call| match (answer(call), stamp_of(call)) {
        (Reply::Healthy, Some((_, LOST))) => Reply::FreesNothing,
        (reply, _) => reply,
    });
    node.del().assert_silent();
    assert_eq!(server.names(), "allocate release get collect collect release release");
    assert!(server.allocations().is_empty() && node.names("ledger").is_empty());
}

/// Before the restore another sandbox inherited the address. It no longer exists, and the first one runs again.
#[test]
fn gc_keeps_an_address_that_another_live_container_uses() {
    let server = Server::healthy();
    let mut node = node(&server);
    node.env("CNI_NETNS", &alive().path).env("CNI_NETNS_OVERRIDE", "1").add_one().assert_ok();
    let first = server.allocations().remove(0);
    let newer = v1::Allocation { addresses: first.addresses.clone(), ..held("newer", gone()) };
    server.insert(newer);
    server.insert(v1::Allocation { addresses: Vec::new(), ..first });
    server.insert(held("dead", gone()));
    let outcome = gc(&node, json!({"cni.dev/valid-attachments": []}));
    outcome.assert_silent();
    assert_eq!(left(&server), ["c1", "newer"], "{outcome:?}");
    assert!(outcome.stderr.contains("in-use"), "{outcome:?}");
    // Once that container has ended, the address is released.
    node.del().assert_silent();
    server.insert(held("witness", alive()));
    gc(&node, json!({"cni.dev/valid-attachments": []})).assert_silent();
    assert_eq!(left(&server), ["witness"]);
}

#[test]
fn an_add_names_the_older_sandbox_only_when_the_cluster_asks() {
    let unconfirmed = || refuse(Reason::Superseded, "replaces", "older");
    let server = Server::with(move |call| match call {
        Call::Allocate(request) if request.replaces.as_deref() != Some("older") => unconfirmed(),
        _ => Reply::Healthy,
    });
    node(&server).add_one().assert_ok();
    let [Call::Allocate(first), Call::Allocate(second)] = &server.calls()[..] else {
        panic!("{}", server.names());
    };
    assert_eq!(first.replaces.as_deref(), Some(""));
    assert_eq!(first.stamp, second.stamp);

    let server = Server::with(move |_call| unconfirmed());
    node(&server).add_one().assert_error(11);
    assert_eq!(server.names(), "allocate allocate allocate allocate");
}
