//! The subcommands other than `run`.

use std::time::{Duration, SystemTime};

use quorate_proto::v1;
use quorate_shim::ledger;
use serde_json::Value;

use crate::support::node::stderr;
use crate::support::{Node, Server, wait_for};

#[test]
fn uninstall_is_refused_while_the_node_holds_addresses() {
    let server = Server::start();
    let node = Node::new();
    let mut agent = node.run(&[&server.endpoint()]);
    let uninstall = |more: &[&str]| node.command("uninstall").args(more).output().unwrap();
    let running = uninstall(&["--force"]);
    assert_eq!(running.status.code(), Some(4), "{}", stderr(&running));
    agent.signal(rustix::process::Signal::TERM);
    assert!(agent.end().success());

    node.hold("c1");
    node.spool("c2");
    let refused = uninstall(&[]);
    let text = stderr(&refused);
    assert_eq!(refused.status.code(), Some(1), "{text}");
    for part in ["10.0.0.5/24", "container c1", "ns/pod", "is not delivered", "--force"] {
        assert!(text.contains(part), "{part}: {text}");
    }
    assert!(node.plugin().exists() && node.path("node.json").exists());
    let copy = node.path("state/node-file").join(quorate_shim::kernel::boot_id().unwrap());
    assert_eq!(std::fs::read(copy).unwrap(), std::fs::read(node.path("node.json")).unwrap());

    assert!(uninstall(&["--force"]).status.success());
    for path in ["bin/quorate", "node.json", "state/agent.sock", "state/node-file"] {
        assert!(!node.path(path).exists(), "{path}");
    }
    assert_eq!(node.spooled(), 1, "the spool stays");
    assert!(node.dir().ledger().read_dir().unwrap().count() == 1);

    // An empty node needs no --force, and uninstalling twice is not an error.
    std::fs::remove_dir_all(node.dir().ledger()).unwrap();
    std::fs::remove_dir_all(node.dir().spool()).unwrap();
    node.spool_in(&node.dir().of_cluster("second"), "c3");
    assert!(
        stderr(&uninstall(&[])).contains("is not delivered"),
        "the spool of another cluster counts too"
    );
    std::fs::remove_dir_all(node.dir().clusters()).unwrap();
    assert!(uninstall(&[]).status.success());
}

/// The ledger may be lost, or an ADD may still be running and not have recorded its addresses yet.
#[test]
fn uninstall_does_not_trust_an_empty_ledger() {
    let server = Server::start();
    let node = Node::new();
    node.install(&server);
    let refused = |code: i32, part: &str| {
        let refused = node.command("uninstall").output().unwrap();
        let text = stderr(&refused);
        assert_eq!(refused.status.code(), Some(code), "{text}");
        assert!(text.contains(part) && text.contains("--force"), "{part}: {text}");
        assert!(node.plugin().exists() && node.path("node.json").exists());
    };
    std::fs::create_dir_all(node.dir().ledger()).unwrap();
    let begun = ledger::begin(&node.dir(), &node.attachment("c1")).unwrap();
    assert!(begun.is_some());
    refused(1, "ledger c1:eth0:net: its ADD is still running");
    let hour_ago = SystemTime::now() - Duration::from_secs(3_600);
    let path = node.dir().ledger().join("c1:eth0:net");
    std::fs::File::options().write(true).open(path).unwrap().set_modified(hour_ago).unwrap();

    server.state().allocations = vec![v1::Allocation {
        attachment: Some(node.attachment("c2").to_wire()),
        addresses: vec![v1::Address { cidr: "10.0.0.6/24".into(), ..Default::default() }],
        ..Default::default()
    }];
    refused(1, "container c2 holds 10.0.0.6/24");
    server.state().allocations = Vec::new();
    let address = server.address;
    drop(server);
    refused(3, "cannot ask the cluster");
    let _server = Server::at(address);
    let output = node.command("uninstall").output().unwrap();
    assert!(output.status.success(), "the record of a killed ADD is ignored: {}", stderr(&output));
    assert!(!node.plugin().exists() && !node.path("node.json").exists());
}

#[test]
fn addresses_from_another_plugin_do_not_stop_an_uninstall() {
    let (server, node) = (Server::start(), Node::new());
    node.install(&server);
    node.hold("c1");
    let record = ledger::read(&node.dir().ledger().join("c1:eth0:net")).unwrap().unwrap();
    ledger::write(&node.dir(), &ledger::Record { imported: true, ..record }).unwrap();
    server.state().allocations = vec![v1::Allocation {
        attachment: Some(node.attachment("c1").to_wire()),
        origin: v1::Origin::Confirmed.into(),
        ..Default::default()
    }];
    let output = node.command("uninstall").output().unwrap();
    assert!(output.status.success() && !node.plugin().exists(), "{}", stderr(&output));
}

#[test]
fn a_damaged_record_is_not_an_empty_ledger() {
    let node = Node::new();
    node.hold("c1");
    let file = node.dir().ledger().read_dir().unwrap().next().unwrap().unwrap().path();
    std::fs::write(&file, "torn").unwrap();
    let refused = node.command("uninstall").output().unwrap();
    assert_eq!(refused.status.code(), Some(1));
    assert!(stderr(&refused).contains("ledger c1:eth0:net"), "{}", stderr(&refused));
}

#[test]
fn status_says_how_to_repair_a_spool_that_is_not_a_folder() {
    let node = Node::new();
    node.hold("c1");
    std::fs::write(node.path("state/spool"), "").unwrap();
    let unused = Server::address_of_none().to_string();
    let text = stderr(&node.command("status").args(["--http-listen", &unused]).output().unwrap());
    assert!(text.contains("Check the disk") && !text.contains("uninstall"), "{text}");
}

#[test]
fn status_shows_the_node_with_an_agent_and_without() {
    let server = Server::start();
    let node = Node::new();
    node.hold("c1");
    let status = |more: &[&str]| {
        let output = node.command("status").args(more).output().unwrap();
        assert!(output.status.success(), "{}", stderr(&output));
        String::from_utf8(output.stdout).unwrap()
    };
    let nobody = Server::address_of_none().to_string();
    let text = status(&["--http-listen", &nobody]);
    for part in ["is MISSING", "node.json: ", "does not answer", "1 attachments, 1 addresses"] {
        assert!(text.contains(part), "{part}: {text}");
    }
    let agent = node.run(&[&server.endpoint()]);
    wait_for("contact", || agent.get("/readyz").1.contains("last contact"));
    drop(server);
    node.spool("c2");
    let shown: Value =
        serde_json::from_str(&status(&["-o", "json", "--http-listen", &agent.http])).unwrap();
    assert_eq!(shown["nodeFile"]["node"], "worker-7");
    assert_eq!(shown["plugin"]["installed"], true);
    assert_eq!(shown["ledger"]["attachments"], 1);
    assert_eq!(shown["spool"]["entries"][0]["containerId"], "c2");
    assert_eq!(shown["agent"]["ready"], true);
    assert!(shown["agent"]["lastContactSeconds"].is_u64(), "{shown}");
    let yaml = status(&["-o", "yaml", "--http-listen", &agent.http]);
    assert!(yaml.contains("errand: release"), "{yaml}");
    let text = status(&["--http-listen", &agent.http]);
    for part in ["worker-7 of cluster prod", "birth-1", "agent: ready", "CONTAINER", "c2"] {
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[test]
fn invalid_command_lines_exit_with_code_2_and_a_reason() {
    let node = Node::new();
    type Case<'a> = (&'a [&'a str], i32, &'a str);
    let cases: [Case<'_>; 6] = [
        (&[], 2, "--tls-ca, --tls-cert and --tls-key are missing"),
        (&["--insecure"], 2, "QUORATE_0_SERVICE_HOST"),
        (&["--insecure", "--endpoint", "q=10.0.0.1:7600"], 2, "not on loopback"),
        (&["--insecure", "--endpoint", "nonsense"], 2, "HOST:PORT"),
        (&["--tls-ca", "/no/ca", "--tls-cert", "/no/c", "--tls-key", "/no/k"], 2, "--endpoint"),
        (&["--insecure", "--endpoint", "q=127.0.0.1:1", "--plugin", "/no/plugin"], 2, "--plugin"),
    ];
    for (arguments, code, part) in cases {
        let mut command = node.command("install");
        command.args(["--cluster", "prod", "--node-name", "worker-7"]);
        if !arguments.contains(&"--plugin") {
            command.arg("--plugin").arg(node.path("built"));
        }
        let output = command.args(arguments).output().unwrap();
        let text = stderr(&output);
        assert_eq!(output.status.code(), Some(code), "{arguments:?}: {text}");
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[test]
fn an_agent_without_any_replica_exits_so_that_its_container_is_restarted() {
    let node = Node::new();
    let output = node.run_command(&[]).output().unwrap();
    let text = stderr(&output);
    assert_eq!(output.status.code(), Some(2), "{text}");
    assert!(text.contains("QUORATE_0_SERVICE_HOST") && text.contains("--endpoint"), "{text}");
}

#[test]
fn settings_and_completion_are_shown() {
    let node = Node::new();
    let mut command = node.run_command(&["quorate-0=127.0.0.1:7600"]);
    let output = command.arg("--print-config").output().unwrap();
    let shown: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(shown["cluster"], "prod");
    assert_eq!(shown["refreshInterval"], "50ms");
    assert_eq!(shown["minAge"], "360s");
    assert!(!node.path("node.json").exists(), "nothing is installed");
    let output = node.command("completion").arg("bash").output().unwrap();
    assert!(String::from_utf8(output.stdout).unwrap().contains("reconcile"));
}

#[test]
fn settings_that_can_never_work_are_rejected_before_anything_is_installed() {
    let node = Node::new();
    let files = ["--tls-ca", "/no/ca", "--tls-cert", "/no/cert", "--tls-key", "/no/key"];
    let with = |base: &[&'static str], more: &[&'static str]| [base, more].concat();
    let local = ["--insecure", "--endpoint", "quorate-0=127.0.0.1:1"];
    let known = ["--cluster", "prod", "--node-name", "worker-7"];
    let cases = [
        (with(&local, &["--cluster", "", "--node-name", "n"]), "cluster must have 1 to 253"),
        (with(&local, &["--cluster", "a b", "--node-name", "n"]), "cluster must have 1 to 253"),
        (with(&local, &["--cluster", "c", "--node-name", ""]), "node must have 1 to 253"),
        (with(&known, &["--insecure", "--endpoint", "q=10.0.0.1:7600"]), "not on loopback"),
        (with(&known, &["--endpoint", "q=10.0.0.1:7600"]), "--tls-ca, --tls-cert"),
        (with(&known, &files[..4]), "--tls-key is missing"),
        (with(&known, &["--tls-ca", "/no/ca", "--insecure"]), "cannot be used with"),
    ];
    for (arguments, part) in cases {
        for subcommand in ["run", "install"] {
            for show in [&[][..], &["--print-config"]] {
                let mut command = node.command(subcommand);
                command.arg("--plugin").arg(node.path("built"));
                let output = command.args(&arguments).args(show).output().unwrap();
                let text = stderr(&output);
                assert_eq!(output.status.code(), Some(2), "{subcommand} {arguments:?}: {text}");
                assert!(text.contains(part), "{part}: {text}");
                assert_eq!(output.stdout.is_empty(), show.is_empty(), "{arguments:?}");
            }
        }
    }
    for path in ["bin", "state", "node.json"] {
        assert!(!node.path(path).exists(), "{path}");
    }
    let mut command = node.identified("run");
    let output = command.args(files).arg("--print-config").output().unwrap();
    assert!(output.status.success(), "the files may be created later: {}", stderr(&output));
}

#[test]
fn a_dry_run_writes_nothing_on_the_node() {
    let server = Server::start();
    let node = Node::new();
    node.install(&server);
    std::fs::remove_dir_all(node.path("state")).unwrap();
    let mut command = node.command("reconcile");
    command.args(["--dry-run", "-o", "json"]);
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", stderr(&output));
    let shown: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert!(shown["runtimeProblem"].is_string(), "{shown}");
    assert!(!node.path("state").exists());
}
