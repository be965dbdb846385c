//! What a call reports besides its result: a log line, a datagram to the agent, and trace context to the servers.

use std::fs;
use std::os::unix::net::UnixDatagram;

use quorate_proto::reason::Reason;
use serde_json::{Value, json};
use tonic::Code;

use crate::support::{Call, Node, Reply, Server};

/// The socket of the node's agent.
struct Agent(UnixDatagram);

impl Agent {
    fn of(node: &Node) -> Agent {
        fs::create_dir_all(node.state()).unwrap();
        let socket = UnixDatagram::bind(node.state().join("agent.sock")).unwrap();
        socket.set_nonblocking(true).unwrap();
        Agent(socket)
    }

    /// The notices since the last call. A datagram has arrived once its sender has ended.
    fn heard(&self) -> Vec<Value> {
        let mut buffer = [0; 2048];
        let mut heard = Vec::new();
        while let Ok(length) = self.0.recv(&mut buffer) {
            heard.push(serde_json::from_slice(&buffer[..length]).unwrap());
        }
        heard
    }

    fn heard_once(&self) -> Value {
        let mut heard = self.heard();
        assert_eq!(heard.len(), 1, "{heard:?}");
        heard.remove(0)
    }
}

fn lines(text: &str) -> Vec<&str> {
    text.lines().filter(|line| line.contains(": done ")).collect()
}

#[test]
fn every_call_notifies_the_agent_of_its_outcome() {
    let server = Server::healthy();
    let node = Node::of(&server);
    let agent = Agent::of(&node);
    node.add_one().assert_ok();
    let mut notice = agent.heard_once();
    assert!(notice["ms"].as_u64().unwrap() < 10_000, "{notice}");
    notice.as_object_mut().unwrap().remove("ms");
    assert_eq!(
        notice,
        json!({"version": 1, "verb": "ADD", "network": "net", "containerId": "c1", "ifname": "eth0",
               "code": 0, "reason": "", "attempts": 1, "spooled": false})
    );
    let expect = |expected: Value| {
        let notice = agent.heard_once();
        for (key, value) in expected.as_object().unwrap() {
            assert_eq!(notice[key], *value, "{key} of {notice}");
        }
    };
    node.del().assert_silent();
    expect(json!({"verb": "DEL", "code": 0, "reason": "", "spooled": false}));
    let of_version = |verb| node.run(verb, &node.config("1.1.0", json!({"range": "10.0.0.0/24"})));
    of_version("STATUS").assert_silent();
    expect(json!({"verb": "STATUS", "code": 0, "reason": "", "containerId": "c1", "attempts": 1}));
    of_version("GC").assert_silent();
    expect(json!({"verb": "GC", "code": 0, "attempts": 0}));

    // Calls that fail before they reach a server.
    node.add(json!({"range": "nonsense"})).assert_error(7);
    expect(json!({"verb": "ADD", "code": 7, "reason": "INVALID_CONFIG", "attempts": 0}));
    server.set_script(|_| Reply::Refuse(Code::ResourceExhausted, Reason::PoolExhausted, vec![]));
    node.add_one().assert_error(101);
    expect(json!({"verb": "ADD", "code": 101, "reason": "POOL_EXHAUSTED", "attempts": 1}));
    server.set_script(|_| Reply::Silence);
    node.add(json!({"range": "10.0.0.0/24", "addTimeoutMs": 300})).assert_error(11);
    expect(json!({"verb": "ADD", "code": 11, "reason": "DEADLINE_EXCEEDED", "spooled": true}));
    node.short_del().assert_silent();
    expect(json!({"verb": "DEL", "code": 0, "reason": "DEADLINE_EXCEEDED", "spooled": true}));

    // Without a node file the notice goes to the state folder in which a DEL is spooled.
    fs::remove_file(node.node_file()).unwrap();
    let ipam = json!({"range": "10.0.0.0/24", "stateDir": node.state()});
    node.add(ipam.clone()).assert_error(11);
    expect(json!({"verb": "ADD", "code": 11, "reason": "NODE_FILE", "attempts": 0}));
    node.run("DEL", &node.config("1.0.0", ipam)).assert_silent();
    expect(json!({"verb": "DEL", "code": 0, "reason": "NODE_FILE", "spooled": true}));
}

#[test]
fn an_agent_that_does_not_read_delays_no_call() {
    let server = Server::healthy();
    let node = Node::of(&server);
    let agent = Agent::of(&node);
    let full = UnixDatagram::unbound().unwrap();
    full.set_nonblocking(true).unwrap();
    let path = node.state().join("agent.sock");
    while full.send_to(b"x", &path).is_ok() {}
    let outcome = node.add_one();
    outcome.assert_ok();
    outcome.assert_within(std::time::Duration::from_secs(5));
    drop(agent);
    fs::remove_file(&path).unwrap();
    for odd in ["file", "folder"] {
        match odd {
            "file" => fs::write(&path, "").unwrap(),
            _ => fs::remove_file(&path).and_then(|()| fs::create_dir(&path)).unwrap(),
        }
        node.add_one().assert_ok();
    }
}

#[test]
fn a_call_is_one_line_in_the_log() {
    let server = Server::healthy();
    let node = Node::of(&server);
    let log = node.state().with_file_name("log");
    let ipam = json!({"range": "10.0.0.0/24", "log_file": log, "log_level": "info"});
    let outcome = node.add(ipam.clone());
    outcome.assert_ok();
    assert_eq!(outcome.stderr, "", "it is in the file");
    let text = fs::read_to_string(&log).unwrap();
    let [line] = lines(&text)[..] else { panic!("{text}") };
    for part in [
        "INFO",
        r#"verb="ADD""#,
        r#"network="net""#,
        r#"container="c1""#,
        r#"ifname="eth0""#,
        r#"addresses=["10.0.0.5/24"]"#,
        "attempts=1",
        "ms=",
        "spooled=false",
    ] {
        assert!(line.contains(part), "{part}: {line}");
    }
    // After log rotation the next run creates the file again.
    fs::remove_file(&log).unwrap();
    node.run("DEL", &node.config("1.0.0", ipam)).assert_silent();
    let text = fs::read_to_string(&log).unwrap();
    let [line] = lines(&text)[..] else { panic!("{text}") };
    assert!(line.contains(r#"addresses=["10.0.0.5"]"#), "{line}");
}

#[test]
fn concurrent_runs_share_a_log_file_line_by_line() {
    let server = Server::healthy();
    let node = Node::of(&server);
    let log = node.state().with_file_name("log");
    let ipam = json!({"range": "10.0.0.0/24", "log_file": log, "log_level": "debug", "odd": 1});
    let config = node.config("1.0.0", ipam);
    // One verb at a time: all runs are for one attachment, and a DEL may make a concurrent ADD fail.
    for verb in ["ADD", "DEL"] {
        std::thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| assert_eq!(node.run(verb, &config).code, 0));
            }
        });
    }
    let text = fs::read_to_string(&log).unwrap();
    assert_eq!(lines(&text).len(), 16);
    for line in text.lines() {
        let time = line.split_whitespace().next().unwrap();
        assert!(time.starts_with("20") && time.ends_with('Z'), "{line:?}");
        assert_eq!(line.matches(time).count(), 1, "two in one: {line:?}");
    }
}

#[test]
fn without_a_log_file_only_problems_go_to_stderr() {
    let server = Server::healthy();
    let node = Node::of(&server);
    let outcome = node.add_one();
    outcome.assert_ok();
    assert_eq!(outcome.stderr, "");
    server.set_script(|_| Reply::Refuse(Code::ResourceExhausted, Reason::PoolExhausted, vec![]));
    let outcome = node.add_one();
    outcome.assert_error(101);
    let [line] = lines(&outcome.stderr)[..] else { panic!("{outcome:?}") };
    for part in ["WARN", r#"reason="POOL_EXHAUSTED""#, "code=101", "msg=\"POOL_EXHAUSTED pool"] {
        assert!(line.contains(part), "{part}: {line}");
    }
}

#[test]
fn only_valid_trace_context_is_sent() {
    let parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
    let server = Server::healthy();
    let mut node = Node::of(&server);
    node.env("TRACEPARENT", parent).env("TRACESTATE", "vendor=a").env("BAGGAGE", "user=x y");
    node.add_one().assert_ok();
    for (name, expected) in
        [("traceparent", parent), ("tracestate", "vendor=a"), ("baggage", "user=x y")]
    {
        assert_eq!(server.header(name), [Some(expected.to_owned())], "{name}");
    }
    node.env("TRACEPARENT", "nonsense").env("BAGGAGE", "a\nb");
    node.add_one().assert_ok();
    for name in ["traceparent", "tracestate", "baggage"] {
        assert_eq!(server.header(name)[1], None, "{name}");
    }
}

/// For all causes of a failed ADD: configuration, node file, epoch, ledger, servers.
#[test]
fn the_first_120_characters_of_every_error_of_an_add_have_reason_pool_and_remedy() {
    let range = json!({"range": "10.0.0.0/24", "addTimeoutMs": 300});
    let head = |node: &Node, ipam: &Value, code: u64, parts: &[&str]| {
        let message = node.add(ipam.clone()).assert_error(code);
        let head: String = message.chars().take(120).collect();
        for part in parts {
            assert!(head.contains(part), "{part:?} is not early in {message:?}");
        }
    };
    let server = Server::healthy();
    let node = Node::of(&server);
    let long = "x".repeat(300);
    head(&node, &json!({"range": long}), 7, &["ipam.range", "10.0.0.0/24"]);
    head(&node, &json!({}), 7, &["ipam.range", "no IP ranges specified", "write one"]);
    head(&node, &json!({"subnet": "10.1.2.5/24"}), 7, &["ipam.subnet", "10.1.2.0/24"]);
    head(
        &node,
        &json!({"strict": true, "range": "10.0.0.0/24", "x": long}),
        2,
        &["ipam.x", "remove"],
    );

    fs::remove_file(node.node_file()).unwrap();
    let agent = "is the quorate agent running";
    head(&node, &range, 11, &["NODE_FILE", "pool 10.0.0.0/24", agent]);
    fs::write(node.node_file(), "{").unwrap();
    head(
        &node,
        &range,
        11,
        &["NODE_FILE", "pool 10.0.0.0/24", "restart the quorate agent to rewrite it"],
    );
    node.point_at("10.0.0.1:7600");
    head(&node, &range, 11, &["NODE_FILE", "pool 10.0.0.0/24", "set \"tls\" in the node file"]);
    node.point_at(&server.address);
    fs::create_dir_all(node.state().join("epoch")).unwrap();
    head(&node, &range, 11, &["EPOCH", "pool 10.0.0.0/24", "make the state folder writable"]);
    fs::remove_dir(node.state().join("epoch")).unwrap();
    fs::write(node.state().join("ledger"), "").unwrap();
    head(&node, &range, 11, &["LEDGER", "pool 10.0.0.0/24", "make the state folder writable"]);
    fs::remove_file(node.state().join("ledger")).unwrap();
    server.set_script(|call| match call {
        Call::Allocate(_) => Reply::Addresses(vec![Default::default()]),
        _ => Reply::Healthy,
    });
    head(&node, &range, 999, &["INTERNAL", "address", "report this"]);
    server.set_script(|_| Reply::Silence);
    let many = json!({"pools": [["a-pool-of-a-long-name", "another-pool-of-a-long-name"]],
                      "addTimeoutMs": 300});
    head(
        &node,
        &many,
        11,
        &["DEADLINE_EXCEEDED", "pool a-pool-of-a-long-name", "check that the servers run"],
    );
}
