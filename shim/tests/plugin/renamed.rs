//! The node or its Kubernetes cluster is renamed while containers run.

use quorate_proto::reason::Reason;
use quorate_proto::v1;
use quorate_shim::ledger;
use quorate_shim::reclaim::records;
use quorate_shim::statedir::StateDir;
use serde_json::json;
use tonic::Code;

use crate::support::{Call, Node, Reply, Server};

/// Renames the node. Its state folder stays the same.
fn rename(node: &Node, address: &str, cluster: &str, name: &str) {
    node.point_at(address);
    node.change_node_file(json!({"cluster": cluster, "node": name}));
}

fn of(attachment: Option<&v1::Attachment>) -> String {
    let node = attachment.unwrap().node.clone().unwrap();
    format!("{}/{}", node.cluster, node.name)
}

fn released_of(server: &Server) -> Vec<String> {
    let calls = server.calls();
    let releases = calls.iter().filter_map(|call| match call {
        Call::Release(request) => Some(of(request.attachment.as_ref())),
        _ => None,
    });
    releases.collect()
}

#[test]
fn a_del_uses_the_node_name_of_its_add() {
    for (cluster, name, network) in
        [("prod", "worker-8", "net"), ("test", "worker-7", "net"), ("test", "worker-8", "renamed")]
    {
        let server = Server::healthy();
        let node = Node::of(&server);
        node.add_one().assert_ok();
        rename(&node, &server.address, cluster, name);
        let mut config = node.config("1.0.0", json!({}));
        config["name"] = json!(network);
        let outcome = node.run("DEL", &config);
        outcome.assert_silent();
        assert!(outcome.stderr.contains("prod/worker-7"), "{outcome:?}");
        assert_eq!(released_of(&server), ["prod/worker-7"]);
        let left = usize::from(network != "net");
        assert_eq!(server.allocations().len(), left, "this one has no fallback to the interface");
    }
}

/// The machine may be a copy with the records of the original, which still runs.
fn copied(node: &Node) {
    let file = format!("ledger/{}", node.names("ledger")[0]);
    let mut record = node.body(&file);
    record["bootId"] = json!("of the original");
    node.write_body("ledger", &file, &record);
}

#[test]
fn a_del_of_an_earlier_boot_releases_nothing_under_another_name() {
    let server = Server::healthy();
    let node = Node::of(&server);
    node.add_one().assert_ok();
    copied(&node);
    rename(&node, &server.address, "prod", "worker-8");
    let outcome = node.run("DEL", &node.config("1.0.0", json!({})));
    outcome.assert_silent();
    assert!(outcome.stderr.contains("prod/worker-7"), "{outcome:?}");
    assert_eq!(released_of(&server), ["prod/worker-8"]);
    assert_eq!(server.allocations().len(), 1);
}

/// A machine that was copied with its memory has the original's boot id.
#[test]
fn a_del_on_a_copy_of_a_running_machine_releases_nothing_of_the_original() {
    let server = Server::healthy();
    let node = Node::of(&server);
    node.add_one().assert_ok();
    node.change_node_file(json!({"node": "worker-8", "machineId": "copy"}));
    node.run("DEL", &node.config("1.0.0", json!({}))).assert_silent();
    assert_eq!(released_of(&server), ["prod/worker-8"]);
    assert_eq!(server.allocations().len(), 1);
}

#[test]
fn without_a_node_file_the_del_of_an_earlier_boot_is_spooled_without_a_name() {
    for (name, left) in [("worker-7", 1), ("worker-8", 2)] {
        let server = Server::healthy();
        let mut node = Node::of(&server);
        node.add_one().assert_ok();
        copied(&node);
        std::fs::remove_file(node.node_file()).unwrap();
        let config = node.config("1.0.0", json!({"stateDir": node.state()}));
        node.run("DEL", &config).assert_silent();
        rename(&node, &server.address, "prod", name);
        node.env("CNI_CONTAINERID", "c2").add_one().assert_ok();
        assert_eq!(released_of(&server), [format!("prod/{name}")]);
        assert_eq!(server.allocations().len(), left);
    }
}

#[test]
fn a_release_that_the_certificate_forbids_is_spooled_under_its_own_name() {
    let server = Server::healthy();
    let mut node = Node::of(&server);
    node.add_one().assert_ok();
    rename(&node, &server.address, "prod", "worker-8");
    server.set_script(|call| match call {
        Call::Release(_) => Reply::Refuse(Code::PermissionDenied, Reason::PermissionDenied, vec![]),
        _ => Reply::Healthy,
    });
    node.run("DEL", &node.config("1.0.0", json!({}))).assert_silent();
    let [entry] = &node.spooled()[..] else { panic!("{:?}", node.spooled()) };
    assert_eq!(
        (&entry["errand"], &entry["attachment"]["node"]),
        (&json!("release"), &json!("worker-7"))
    );
    assert_eq!(server.allocations().len(), 1);
    // With another certificate.
    server.set_script(|_| Reply::Healthy);
    node.env("CNI_CONTAINERID", "c2").add_one().assert_ok();
    assert!(node.names("spool").is_empty());
    let held = server.allocations();
    assert_eq!(held.len(), 1);
    assert_eq!(of(held[0].attachment.as_ref()), "prod/worker-8");
}

#[test]
fn a_repeated_add_keeps_its_addresses_and_a_check_finds_them() {
    let server = Server::healthy();
    let node = Node::of(&server);
    let first = node.add_one();
    first.assert_ok();
    rename(&node, &server.address, "prod", "worker-8");
    let second = node.add_one();
    second.assert_ok();
    assert_eq!(first.stdout, second.stdout);
    let held = server.allocations();
    assert_eq!(held.len(), 1);
    assert_eq!(of(held[0].attachment.as_ref()), "prod/worker-7");
}

#[test]
fn a_repeated_add_waits_until_the_cluster_has_a_record_that_the_agent_has_renamed() {
    let server = Server::healthy();
    let node = Node::of(&server);
    let first = node.add_one();
    rename(&node, &server.address, "prod", "worker-8");
    let dir = StateDir::new(node.state());
    let name = v1::Node { cluster: "prod".into(), name: "worker-8".into() };
    ledger::rename(&dir, &records::read(&dir).unwrap().records[0], name.clone()).unwrap();
    let moved = records::read(&dir).unwrap().records;

    let early = node.add_one();
    assert!(early.stdout.contains("NODE_RENAMED"), "{early:?}");
    assert_eq!(records::read(&dir).unwrap().records, moved);
    assert!(node.names("spool").is_empty());
    let [mut reported] = server.allocations().try_into().unwrap();

    reported.attachment.as_mut().unwrap().node = Some(name);
    server.insert(reported);
    let late = node.add_one();
    late.assert_ok();
    assert_eq!(late.stdout, first.stdout);
}

#[test]
fn without_a_node_file_the_ledger_record_has_the_node_name() {
    let server = Server::healthy();
    let mut node = Node::of(&server);
    node.add_one().assert_ok();
    std::fs::remove_file(node.node_file()).unwrap();
    let config = node.config("1.0.0", json!({"stateDir": node.state()}));
    node.run("DEL", &config).assert_silent();
    rename(&node, &server.address, "prod", "worker-8");
    node.env("CNI_CONTAINERID", "c2").add_one().assert_ok();
    assert!(node.names("spool").is_empty());
    assert_eq!(released_of(&server), ["prod/worker-7"]);
}
