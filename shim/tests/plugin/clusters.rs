//! Networks that use another Quorate cluster than the node file.

use std::fs;

use serde_json::{Value, json};

use crate::support::{Call, Node, Outcome, Reply, Server};

/// Two clusters, and a node whose node file names the first.
struct Two {
    first: Server,
    second: Server,
    node: Node,
}

impl Two {
    fn new() -> Two {
        let (first, second) = (Server::healthy(), Server::healthy());
        let node = Node::of(&first);
        Two { first, second, node }
    }

    /// Runs a verb on a network that names the second cluster.
    fn run(&self, verb: &str, container: &str) -> Outcome {
        self.run_at(&self.second.address, verb, container)
    }

    fn run_at(&self, address: &str, verb: &str, container: &str) -> Outcome {
        let endpoints = json!([format!("q-9={address}")]);
        self.run_with(verb, container, json!({"endpoints": endpoints}))
    }

    fn run_with(&self, verb: &str, container: &str, mut ipam: Value) -> Outcome {
        ipam["range"] = json!("10.0.0.0/24");
        ipam["delTimeoutMs"] = json!(300);
        self.node.run_as(container, verb, &self.node.config("1.1.0", ipam))
    }

    /// Runs a verb on a network without endpoints.
    fn run_own(&self, verb: &str, container: &str) -> Outcome {
        self.run_with(verb, container, json!({}))
    }

    /// The state folder of the second cluster, relative to that of the node.
    fn folder(&self) -> String {
        let [name] = &self.node.names("other-clusters")[..] else {
            panic!("{:?}", self.node.names("other-clusters"))
        };
        format!("other-clusters/{name}")
    }

    fn held(&self) -> (usize, usize) {
        (self.first.allocations().len(), self.second.allocations().len())
    }
}

#[test]
fn a_spooled_release_goes_to_its_own_cluster() {
    let two = Two::new();
    two.run("ADD", "job").assert_ok();
    two.second.set_script(|_| Reply::Silence);
    two.run("DEL", "job").assert_silent();
    assert!(two.node.names("spool").is_empty() && two.node.names("ledger").is_empty());
    assert!(!two.node.names("").contains(&"breaker".to_owned()), "the first one answers");
    assert_eq!(two.node.names(&format!("{}/spool", two.folder())).len(), 1);
    two.run_own("ADD", "web").assert_ok();
    two.run_own("STATUS", "").assert_silent();
    assert_eq!(two.first.names(), "allocate ping");

    two.second.set_script(|_| Reply::Healthy);
    two.run("ADD", "next").assert_ok();
    assert_eq!(two.held(), (1, 1));
    assert!(two.node.names(&format!("{}/spool", two.folder())).is_empty());
}

#[test]
fn the_pinned_incarnation_is_not_sent_to_another_cluster() {
    let two = Two::new();
    two.run("ADD", "job").assert_ok();
    two.run_own("ADD", "web").assert_ok();
    let pinned = |server: &Server| match &server.calls()[0] {
        Call::Allocate(request) => request.caller.clone().unwrap_or_default().incarnation,
        other => panic!("{other:?}"),
    };
    assert_eq!((pinned(&two.first), pinned(&two.second)), ("birth-1".into(), String::new()));
}

#[test]
fn a_del_goes_to_the_cluster_that_assigned_the_addresses() {
    let two = Two::new();
    two.run("ADD", "job").assert_ok();
    two.run_own("ADD", "web").assert_ok();
    // Multus sends this if the network's definition was deleted or changed.
    two.run_own("DEL", "job").assert_silent();
    assert_eq!(two.held(), (1, 0));
    let absent = Server::healthy();
    two.run("ADD", "job").assert_ok();
    two.run_at(&absent.address, "DEL", "job").assert_silent();
    assert_eq!((two.held(), absent.names().as_str()), ((1, 0), ""));

    // Without a node file it is spooled for the right cluster.
    two.run("ADD", "job").assert_ok();
    let file = fs::read(two.node.node_file()).unwrap();
    fs::remove_file(two.node.node_file()).unwrap();
    two.run_with("DEL", "job", json!({"stateDir": two.node.state()})).assert_silent();
    assert!(two.node.names("spool").is_empty());
    fs::write(two.node.node_file(), file).unwrap();
    two.run("STATUS", "").assert_silent();
    assert_eq!(two.held(), (1, 0));
}

#[test]
fn records_of_an_older_plugin_are_found() {
    let two = Two::new();
    two.run("ADD", "job").assert_ok();
    let record = two.node.state().join(two.folder()).join("ledger/job:eth0:net");
    fs::create_dir_all(two.node.state().join("ledger")).unwrap();
    fs::rename(record, two.node.state().join("ledger/job:eth0:net")).unwrap();
    let mut record = two.node.body("ledger/job:eth0:net");
    record.as_object_mut().unwrap().remove("isOfLedger").unwrap();
    two.node.write_body("ledger", "ledger/job:eth0:net", &record);
    two.run("DEL", "job").assert_silent();
    assert_eq!((two.held(), two.node.names("ledger").len()), ((0, 0), 0));
    assert_eq!(two.first.names(), "");
}

/// Without an agent there is no pinned incarnation by which to tell the clusters apart.
#[test]
fn a_del_goes_to_the_nodes_own_cluster_although_the_network_now_names_another_one() {
    let two = Two::new();
    two.node.change_node_file(json!({"incarnation": ""}));
    two.run_own("ADD", "job").assert_ok();
    two.run("DEL", "job").assert_silent();
    assert_eq!((two.held(), two.second.names().as_str()), ((0, 0), ""));
}

/// The agent reports the main ledger to a recovering cluster, so the record must be there.
#[test]
fn the_nodes_own_cluster_is_recognized_under_another_address() {
    let two = Two::new();
    two.run_at(&two.first.address, "ADD", "job").assert_ok();
    assert_eq!(two.node.names("ledger"), ["job:eth0:net"]);
    assert!(two.node.names("other-clusters").is_empty());

    two.second.set_incarnation("birth-1");
    two.run("ADD", "web").assert_ok();
    assert_eq!(two.node.names("ledger"), ["job:eth0:net", "web:eth0:net"]);
    assert!(two.node.names(&format!("{}/ledger", two.folder())).is_empty());
    // The first server plays the same cluster.
    two.run("DEL", "web").assert_silent();
    assert!(two.first.names().starts_with("allocate release"), "{}", two.first.names());
    assert_eq!(two.node.names("ledger"), ["job:eth0:net"]);
}
