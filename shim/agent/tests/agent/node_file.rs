//! The node file is updated when settings, services or certificates change.

use std::os::unix::fs::PermissionsExt as _;

use quorate_shim::node::NodeFile;
use quorate_testbed::certificates::{Authority, ClientAuth, Leaf};
use serde_json::json;

use crate::support::{Node, Server, until, wait_for};

#[test]
fn the_node_file_has_identity_and_endpoints_and_only_root_can_read_it() {
    let node = Node::new();
    let mut command = node.identified("install");
    command.args(["--insecure", "--add-timeout-ms", "7000"]);
    command.env("QUORATE_0_SERVICE_HOST", "127.0.0.1").env("QUORATE_0_SERVICE_PORT", "7600");
    command.env("QUORATE_1_SERVICE_HOST", "::1").env("QUORATE_1_SERVICE_PORT_GRPC", "7610");
    assert!(command.status().unwrap().success());
    let expected = json!({
        "cluster": "prod", "node": "worker-7", "machineId": "machine-1", "incarnation": "",
        "endpoints": [{"name": "quorate-0", "address": "127.0.0.1:7600"},
                      {"name": "quorate-1", "address": "[::1]:7610"}],
        "insecure": true, "stateDir": node.path("state"), "addTimeoutMs": 7000,
    });
    assert_eq!(node.node_file(), expected);
    NodeFile::read(&node.path("node.json")).unwrap();
    let mode = std::fs::metadata(node.path("node.json")).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    assert!(node.plugin().is_file());
}

#[test]
fn renewed_certificates_are_written_only_as_a_matching_pair() {
    let node = Node::new();
    let authority = Authority::new();
    let issue =
        |uri| authority.sign(&Leaf { uris: &[uri], usages: &[ClientAuth], ..Leaf::default() });
    let files = authority.files("node");
    files.replace(&issue("quorate://node/*")).unwrap();
    let mut command = node.identified("run");
    command.args(["--http-listen", "127.0.0.1:0", "--no-reconcile", "--refresh-interval", "50ms"]);
    command.args(["--endpoint", "quorate-0=127.0.0.1:1"]);
    command.args(files.arguments());
    let agent = node.start(command);
    let (certificate, key) = (&files.certificate, &files.key);
    let text = |path| std::fs::read_to_string(path).unwrap();
    let in_file = |part: &str| node.node_file()["tls"][part].as_str().map(str::to_owned);
    assert_eq!(in_file("certificate"), Some(text(certificate)));
    assert_eq!(in_file("key"), Some(text(key)));
    assert!(agent.metric("certificate_expires_timestamp_seconds") > 1e9);

    // Certificate and key do not match while the files are replaced one by one.
    let old = node.node_file();
    let other = issue("quorate://node/worker-7");
    std::fs::write(certificate, other.certificate).unwrap();
    agent.wait_until_unready(&["node file: MISSING"]);
    assert_eq!(node.node_file(), old, "the old file stays");
    std::fs::write(key, other.key).unwrap();
    wait_for("the new pair", || in_file("key") == Some(text(key)));
    assert_eq!(in_file("certificate"), Some(text(certificate)));
    wait_for("readiness", || agent.get("/readyz").0 == 200);

    files.replace(&issue("quorate://node/worker-8")).unwrap();
    wait_for("the wrong certificate to be reported", || {
        agent.get("/readyz").1.contains("this node needs quorate://node/prod/worker-7")
    });
    assert_ne!(in_file("key"), Some(text(key)));
}

#[test]
fn a_lost_or_damaged_node_file_is_written_again_and_new_endpoints_keep_the_pin() {
    let server = Server::start();
    let node = Node::new();
    let agent = node.run(&[&server.endpoint()]);
    let pinned = || (node.node_file()["incarnation"] == "birth-1").then_some(());
    until("the pin", pinned);
    for spoil in ["", "{\"cluster\": ", "{}"] {
        std::fs::write(node.path("node.json"), spoil).unwrap();
        until("a good one", pinned);
    }
    std::fs::remove_file(node.path("node.json")).unwrap();
    until("a new one", pinned);
    let written = agent.metric("node_file_writes_total");
    assert!(written >= 5.0, "{written}");
    drop(agent);

    // The same cluster at another address.
    let more = "quorate-1=127.0.0.1:1";
    let agent = node.run(&[&server.endpoint(), more]);
    assert_eq!(node.node_file()["endpoints"].as_array().unwrap().len(), 2);
    assert!(pinned().is_some());
    assert_eq!(agent.metric("node_file_writes_total"), 1.0, "not again without need");
}

#[test]
fn a_renamed_node_remembers_its_earlier_names() {
    let node = Node::new();
    let named = |cluster: &str, name: &str| {
        let mut command = node.command("install");
        command.args(["--cluster", cluster, "--node-name", name, "--insecure"]);
        command.args(["--endpoint", "quorate-0=127.0.0.1:1"]);
        command.arg("--plugin").arg(node.path("built"));
        command.arg("--machine-id-file").arg(node.path("machine-id"));
        let output = command.output().unwrap();
        assert!(output.status.success(), "{output:?}");
        let text = String::from_utf8(output.stderr).unwrap();
        (node.node_file()["earlierNames"].clone(), text.contains("another name"))
    };
    assert_eq!(named("prod", "worker-7"), (json!(null), false));
    let mut pinned = node.node_file();
    pinned["incarnation"] = json!("birth-1");
    std::fs::write(node.path("node.json"), pinned.to_string()).unwrap();
    let first = json!({"cluster": "prod", "node": "worker-7"});
    assert_eq!(named("prod", "worker-8"), (json!([first]), true));
    assert_eq!(named("prod", "worker-8"), (json!([first]), false));
    let second = json!({"cluster": "prod", "node": "worker-8"});
    assert_eq!(named("test", "worker-8"), (json!([first, second]), true));
    let third = json!({"cluster": "test", "node": "worker-8"});
    assert_eq!(named("prod", "worker-7"), (json!([second, third]), true), "back again");
    assert_eq!(node.node_file()["incarnation"], "birth-1", "the service is the same");
    // On a copied disk, the names in the file are those of the other machine.
    std::fs::write(node.path("machine-id"), "machine-2\n").unwrap();
    assert_eq!(named("prod", "worker-9"), (json!(null), false));
    assert_eq!(node.node_file()["incarnation"], "");
}

#[test]
fn a_missing_replica_is_reported_and_stays_in_the_node_file() {
    let node = Node::new();
    let run = |services: &[usize]| {
        let mut command = node.run_command(&[]);
        command.args(["--replicas", "3"]);
        for position in services {
            command.env(format!("QUORATE_{position}_SERVICE_HOST"), "127.0.0.1");
            command.env(format!("QUORATE_{position}_SERVICE_PORT"), format!("{}", 7600 + position));
        }
        let agent = node.start(command);
        let metric = |name: &str| agent.metric(name);
        let known = (metric("replicas_known"), metric("replicas_expected"));
        let endpoints = node.node_file()["endpoints"].as_array().unwrap().len();
        (agent.get("/readyz"), known, endpoints, agent.log())
    };
    let ((code, text), known, endpoints, log) = run(&[1]);
    assert_eq!((code, known, endpoints), (200, (1.0, 3.0), 1));
    assert!(
        text.contains("replicas: TROUBLE: this agent was started with 1 of 3 replicas"),
        "{text}"
    );
    assert!(log.contains("ERROR") && log.contains("1 of 3 replicas"), "{log}");

    let ((_, text), known, endpoints, _) = run(&[0, 1, 2]);
    assert!(text.contains("replicas: ok: 3 known"), "{text}");
    assert_eq!((known, endpoints), ((3.0, 3.0), 3));

    // The next agent starts while two of the services are missing.
    let ((_, text), known, endpoints, _) = run(&[2]);
    assert!(text.contains("started with 1 of 3 replicas; the node file has 3"), "{text}");
    assert_eq!((known, endpoints), ((3.0, 3.0), 3));
    assert_eq!(node.node_file()["endpoints"][0]["address"], "127.0.0.1:7600");
}

/// The disk is a copy from another machine, and the agent cannot write its own node file yet.
#[test]
fn a_node_file_of_another_machine_is_removed() {
    let node = Node::new();
    let install = |more: &[&str]| {
        let mut command = node.identified("install");
        command.args(["--endpoint", "quorate-0=127.0.0.1:1"]).args(more).output().unwrap().status
    };
    let without_certificates = ["--tls-ca", "/none", "--tls-cert", "/none", "--tls-key", "/none"];
    assert!(install(&["--insecure"]).success());
    assert!(!install(&without_certificates).success());
    assert!(node.path("node.json").exists(), "same machine, so the file stays");
    std::fs::write(node.path("machine-id"), "machine-2\n").unwrap();
    assert!(!install(&without_certificates).success());
    assert!(!node.path("node.json").exists());
}

/// Nodes of k3d have no machine id, and the agent's mount makes an empty file.
#[test]
fn an_empty_or_missing_machine_id_only_causes_one_warning() {
    for is_missing in [false, true] {
        let (server, node) = (Server::start(), Node::new());
        let file = node.path("machine-id");
        if is_missing { std::fs::remove_file(file) } else { std::fs::write(file, "") }.unwrap();
        node.spool("c1");
        let agent = node.run(&[&server.endpoint()]);
        wait_for("some rounds", || server.state().reports.len() > 5 && node.spooled() == 0);
        assert_eq!(agent.get("/readyz").0, 200);
        assert_eq!(node.node_file()["incarnation"], "birth-1");
        assert_eq!(agent.log().matches("no machine id").count(), 1, "{}", agent.log());
    }
}
