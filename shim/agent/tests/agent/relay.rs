//! The agent's end of the relay. `testbed/tests/system/plugin/relay.rs` has it between the real plugin and real replicas.

use std::io::{ErrorKind, Read as _};
use std::os::unix::fs::PermissionsExt as _;
use std::sync::Arc;
use std::time::Duration;

use quorate_proto::reason::Reason;
use quorate_proto::v1;
use quorate_scripted::{Arrived, Call, Server, header, refusal};
use quorate_shim::node::NodeFile;
use quorate_shim::relay::SOCKET;
use quorate_shim::relay::wire::{self, Answer, Request};
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::sync::Notify;
use tonic::Code;

use crate::support::{Agent, Node, PATIENCE, wait_for};

const TRACEPARENT: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

/// An agent, and a replica that answers an ADD as the name of its space says.
struct Site {
    agent: Agent,
    node: Node,
    server: Server,
    /// Lets the replica answer an ADD in the space `held`.
    go_on: Arc<Notify>,
}

impl Site {
    fn start(node: Node) -> Site {
        let go_on = Arc::new(Notify::new());
        let of_server = go_on.clone();
        let server = Server::start(move |call| {
            let go_on = of_server.clone();
            async move {
                let space = if let Call::Allocate(add) = call { add.space } else { String::new() };
                match space.as_str() {
                    "leaderless" => {
                        return Err(refusal(Code::Unavailable, Reason::NoLeader, "", &[]));
                    }
                    "held" => go_on.notified().await,
                    _ => {}
                }
                header(v1::Header { incarnation: "of-agent".into(), ..Default::default() })
            }
        });
        let agent = node.run(&[&format!("a={}", server.address())]);
        node.wait_for_pin("of-agent");
        Site { agent, node, server, go_on }
    }

    fn wait_for_state(&self, text: &str) {
        wait_for(text, || self.agent.get("/readyz").1.contains(text));
    }

    /// A connection on which the agent has greeted.
    async fn connect(&self) -> std::io::Result<UnixStream> {
        self.wait_for_state("relay: ok");
        let mut socket = UnixStream::connect(self.node.dir().path().join(SOCKET)).await?;
        let node = NodeFile::read(&self.node.path("node.json")).unwrap();
        assert_eq!(socket.read_u128().await?, wire::greeting(&node));
        Ok(socket)
    }

    async fn send(&self, call: &wire::Call) -> UnixStream {
        let mut socket = self.connect().await.unwrap();
        wire::send(&mut socket, call).await.unwrap();
        socket
    }

    async fn is_decided(&self, space: &str) -> bool {
        answer(self.send(&add(space)).await).await.unwrap().is_decided()
    }

    fn adds(&self) -> Vec<Arrived> {
        let all = self.server.arrived().into_iter();
        all.filter(|it| matches!(it.call, Call::Allocate(_))).collect()
    }
}

fn add(space: &str) -> wire::Call {
    let request = v1::AllocateRequest { space: space.into(), ..Default::default() };
    wire::Call {
        budget_us: PATIENCE.as_micros().try_into().unwrap(),
        incarnation: "of-plugin".into(),
        traceparent: Some(TRACEPARENT.into()),
        request: Some(Request::Allocate(Box::new(request))),
        ..Default::default()
    }
}

async fn answer(mut socket: UnixStream) -> Option<Answer> {
    wire::receive(&mut socket).await.ok()
}

#[tokio::test]
async fn a_call_gets_one_attempt_with_the_plugins_incarnation_and_trace() {
    let site = Site::start(Node::new());
    assert!(site.is_decided("").await);
    assert!(!site.is_decided("leaderless").await);
    let [first, _second] = &site.adds()[..] else { panic!("{:?}", site.adds()) };
    let Call::Allocate(request) = &first.call else { unreachable!() };
    assert_eq!(request.caller.as_ref().unwrap().incarnation, "of-plugin");
    assert_eq!(first.metadata.get("traceparent").unwrap(), TRACEPARENT);
    for outcome in ["decided", "failed"] {
        let series = format!("relayed_calls_total{{outcome=\"{outcome}\"}}");
        assert_eq!(site.agent.metric(&series), 1.0, "{outcome}");
    }
}

#[tokio::test]
async fn a_call_is_not_sent_after_its_time() {
    let site = Site::start(Node::new());
    let (mut socket, budget) = (site.connect().await.unwrap(), Duration::from_millis(200));
    site.agent.pause();
    let budget_us = budget.as_micros().try_into().unwrap();
    wire::send(&mut socket, &wire::Call { budget_us, ..add("late") }).await.unwrap();
    tokio::time::sleep(budget).await;
    site.agent.signal(Signal::CONT);
    assert!(answer(socket).await.is_none());
    assert!(site.is_decided("").await);
    assert_eq!(site.adds().len(), 1);
}

#[tokio::test]
async fn malformed_calls_reach_no_replica() {
    let site = Site::start(Node::new());
    let too_long = u32::try_from(wire::MAX_BYTES + 1).unwrap().to_be_bytes();
    for bytes in [
        &too_long[..],
        b"GET / HTTP/1.1\r\n\r\n",
        &[0, 0, 0, 2, 0xff, 0xff],
        &[0, 0, 0, 9, 8],
        &[0; 4],
    ] {
        let mut socket = site.connect().await.unwrap();
        socket.write_all(bytes).await.unwrap();
        socket.shutdown().await.unwrap();
        assert!(answer(socket).await.is_none(), "{bytes:?}");
    }
    assert!(site.is_decided("").await);
    assert_eq!(site.adds().len(), 1);
}

#[tokio::test]
async fn a_busy_agent_greets_no_further_plugin() {
    let site = Site::start(Node::new());
    let mut held = Vec::new();
    for _call in 0..128 {
        held.push(site.send(&add("held")).await);
    }
    assert_eq!(site.connect().await.unwrap_err().kind(), ErrorKind::UnexpectedEof);
    drop(held);
    let failed = "relayed_calls_total{outcome=\"failed\"}";
    wait_for("the end of the calls", || site.agent.metric(failed) == 128.0);
    assert!(site.is_decided("").await);
}

/// The plugin then knows that its call was not sent.
#[test]
fn an_agent_that_cannot_use_its_certificate_does_not_greet() {
    let site = Site::start(Node::new());
    site.wait_for_state("relay: ok");
    let path = site.node.path("node.json");
    let mut file: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    let damaged = "-----BEGIN CERTIFICATE-----";
    file["tls"] = json!({"ca": damaged, "certificate": damaged, "key": damaged});
    file["insecure"] = false.into();
    // The agent repairs its node file from time to time.
    wait_for("a connection without a greeting", || {
        std::fs::write(&path, file.to_string()).unwrap();
        NodeFile::read(&path).unwrap();
        let socket = std::os::unix::net::UnixStream::connect(site.node.dir().path().join(SOCKET));
        socket.unwrap().read(&mut [0]).unwrap() == 0
    });
}

#[tokio::test]
async fn a_connection_on_which_a_plugin_has_given_up_is_replaced() {
    let site = Site::start(Node::new());
    let socket = site.send(&add("held")).await;
    wait_for("the ADD", || site.adds().len() == 1);
    drop(socket);
    let failed = "relayed_calls_total{outcome=\"failed\"}";
    wait_for("the end of the call", || site.agent.metric(failed) == 1.0);
    assert!(site.is_decided("").await && site.is_decided("").await);
    let from = Vec::from_iter(site.adds().iter().map(|it| it.from));
    assert!(from[0] != from[1] && from[1] == from[2], "{from:?}");
}

#[tokio::test]
async fn an_agent_that_stops_answers_the_calls_that_it_has_taken() {
    let mut site = Site::start(Node::new());
    let socket = site.send(&add("held")).await;
    wait_for("the ADD", || site.adds().len() == 1);
    site.agent.signal(Signal::TERM);
    let path = site.node.dir().path().join(SOCKET);
    wait_for("a closed socket", || std::os::unix::net::UnixStream::connect(&path).is_err());
    site.go_on.notify_one();
    assert!(answer(socket).await.unwrap().is_decided());
    assert!(site.agent.end().success());
}

#[tokio::test]
async fn the_socket_is_kept_in_place_and_only_its_owner_can_open_it() {
    let node = Node::new();
    let path = node.dir().path().join(SOCKET);
    std::fs::create_dir_all(node.dir().path()).unwrap();
    std::fs::write(&path, "").unwrap();
    let site = Site::start(node);
    site.wait_for_state("not a socket. Remove it. The plugin calls the replicas itself");
    assert_eq!(site.agent.get("/readyz").0, 200);
    for _removal in 0..2 {
        std::fs::remove_file(&path).unwrap();
        let mode = || path.metadata().map(|it| it.permissions().mode() & 0o777);
        wait_for("the socket", || mode().is_ok_and(|mode| mode == 0o600));
        assert!(site.is_decided("").await);
    }
}
