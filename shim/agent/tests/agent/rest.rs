//! What a node without changes asks of the cluster.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use quorate_netconf::cni::Code;
use quorate_proto::v1;
use quorate_scripted::{Call, Server, answer, header};
use quorate_shim::notice::{self, Notice};

use crate::support::{Agent, Node, wait_for};

/// A node with one container, and a cluster that agrees.
struct Site {
    agent: Agent,
    node: Node,
    server: Server,
    fingerprint: Arc<Mutex<Vec<u8>>>,
}

impl Site {
    fn start() -> Site {
        let (node, fingerprint) = (Node::new(), Arc::new(Mutex::new(vec![1])));
        node.hold("c1");
        let held = v1::Allocation {
            attachment: Some(node.attachment("unrecorded").to_wire()),
            machine_id: "another".into(),
            ..Default::default()
        };
        let shared = fingerprint.clone();
        let server = Server::start(move |call| {
            let fingerprint = shared.lock().unwrap().clone();
            let own = v1::Header { incarnation: "birth-1".into(), ..Default::default() };
            std::future::ready(match call {
                Call::Report(_) => answer(v1::ReportResponse {
                    header: Some(own),
                    fingerprint,
                    ..Default::default()
                }),
                Call::ListAttachments(list) => {
                    let unchanged = !fingerprint.is_empty() && list.known == fingerprint;
                    let allocations = Vec::from_iter((!unchanged).then(|| held.clone()));
                    answer(v1::ListAttachmentsResponse {
                        header: Some(own),
                        allocations,
                        fingerprint,
                        unchanged,
                        ..Default::default()
                    })
                }
                _ => header(own),
            })
        });
        let mut command = node.identified("run");
        command.args([
            "--http-listen=127.0.0.1:0",
            "--reconcile-interval=50ms",
            "--insecure",
            "--status-interval=50ms",
        ]);
        command.arg(format!("--endpoint=a={}", server.address()));
        Site { agent: node.start(command), node, server, fingerprint }
    }

    fn count(&self, is_it: impl Fn(&Call) -> bool) -> usize {
        self.server.calls().into_iter().filter(is_it).count()
    }

    fn wait_for_passes(&self) {
        let lists = || self.count(|call| matches!(call, Call::ListAttachments(_)));
        let before = lists();
        wait_for("some passes", || lists() > before + 4);
    }
}

#[test]
fn all_calls_share_a_connection_until_a_call_of_the_plugin_fails() {
    let site = Site::start();
    let connections =
        || BTreeSet::from_iter(site.server.arrived().iter().map(|call| call.from)).len();
    let failed =
        |code| Notice { version: notice::VERSION, verb: "ADD".into(), code, ..Notice::default() };
    site.wait_for_passes();
    notice::send(&site.node.dir(), &failed(Code::PoolExhausted.number())).unwrap();
    site.wait_for_passes();
    assert_eq!(connections(), 1, "{}", site.agent.log());
    notice::send(&site.node.dir(), &failed(Code::TryAgain.number())).unwrap();
    wait_for("a new connection", || connections() == 2);
}

#[test]
fn the_ledger_is_sent_again_only_if_it_or_the_cluster_has_changed() {
    let site = Site::start();
    let sent = || {
        site.wait_for_passes();
        site.count(|call| matches!(call, Call::Report(report) if !report.more))
    };
    assert_eq!(sent(), 1);
    site.node.hold("c2");
    assert_eq!(sent(), 2);
    *site.fingerprint.lock().unwrap() = vec![2];
    assert_eq!(sent(), 3);
    // As in a recovery.
    site.fingerprint.lock().unwrap().clear();
    assert!(sent() > 6);
}

#[test]
fn a_list_that_is_not_sent_again_still_counts() {
    let site = Site::start();
    site.wait_for_passes();
    assert_eq!(
        site.count(|call| matches!(call, Call::ListAttachments(list) if list.known.is_empty())),
        1
    );
    let names_it = || {
        site.count(|call| matches!(call, Call::PublishStatus(status) if format!("{status:?}").contains("\"unrecorded\"")))
    };
    let before = names_it();
    wait_for("more findings", || names_it() > before + 3);
}
