//! Sandboxes whose namespace is not visible, and addresses without a sandbox.

use quorate_agent::reconcile::Verdict;
use quorate_proto::v1;
use quorate_shim::kernel;

use super::left;
use crate::reconcile::support::{Node, ready, reasons};

/// As for Kata Containers in containerd: the sandbox runs, and the runtime does not report its
/// namespace.
#[tokio::test]
async fn a_sandbox_without_known_path_does_not_stop_other_releases() {
    for netns in ["", "/no/such/folder/kata"] {
        let node = Node::new();
        node.hold("dead", node.netns.gone("dead"));
        node.hold("podman", node.netns.alive("podman"));
        let listed = [node.witness(), ready("kata", netns)];
        let runtime = node.runtime(&listed);
        let outcome = node.pass(&mut node.reconciler_of(&runtime)).await;
        assert_eq!(reasons(&outcome), [("dead", "gone"), ("podman", "netns-alive")]);
        assert_eq!((outcome.running, outcome.seen, outcome.blind), (2, 1, None));
        assert!(outcome.unseen.unwrap().contains("kata"));
    }
}

#[tokio::test]
async fn a_sandbox_without_known_path_keeps_its_address_while_it_is_listed() {
    let node = Node::new();
    let witness = node.netns.alive("witness");
    let kata = ready("kata", "");
    node.hold("kata", v1::Netns::default());
    let runtime = node.runtime(&[ready("witness", &witness.path), kata]);
    let mut reconciler = node.reconciler_of(&runtime);
    assert_eq!(reasons(&node.pass(&mut reconciler).await), [("kata", "known")]);
    runtime.list(&[ready("witness", &witness.path)]);
    assert_eq!(reasons(&node.pass(&mut reconciler).await), [("kata", "netns-unknown")]);
}

fn id(digits: &str) -> String {
    digits.repeat(32)
}

#[tokio::test]
async fn an_address_without_a_sandbox_is_kept_until_an_operator_releases_it() {
    let node = Node::new();
    let witness = node.netns.alive("witness");
    let listed = ready(&id("5d"), &witness.path);
    let runtime = node.runtime(&[listed]);
    let claim = "1b4e28ba-2fa1-11d2-883f-0016d3cca427";
    node.hold(claim, kernel::netns("/dev/null"));
    let ingress = "cilium-ingress-worker-7";
    node.hold(ingress, node.netns.gone("thrown away"));
    let thread = "/proc/4294967295/task/4294967295/ns/net".to_owned();
    let of_thread = id("7f");
    node.hold(&of_thread, v1::Netns { path: thread, ..node.netns.gone("any") });
    let dead = id("0f");
    node.hold(&dead, node.netns.gone("dead"));
    let alive = "alive";
    node.hold(alive, node.netns.alive("alive"));
    node.write(&node.record(claim, &kernel::netns("/dev/null")));

    let mut reconciler = node.reconciler_of(&runtime);
    let outcome = node.pass(&mut reconciler).await;
    let without = |id| (id, "no-sandbox");
    let expected = [
        without(claim),
        without(ingress),
        without(&of_thread),
        (&dead, "gone"),
        (alive, "netns-alive"),
    ];
    assert_eq!(reasons(&outcome), expected);
    let kept = outcome.kept_by();
    assert_eq!(kept[&quorate_agent::reconcile::Keep::NoSandbox], 3);

    // An operator's confirmation does not override a live namespace or the runtime's list.
    reconciler.attest([claim, alive, &id("5d")].map(str::to_owned));
    let outcome = node.pass(&mut reconciler).await;
    let released =
        outcome.attachments.iter().filter(|line| matches!(line.verdict, Verdict::Release(_)));
    let released: Vec<_> =
        released.map(|line| (&*line.attachment.container_id, line.reason)).collect();
    assert_eq!(released, [(claim, "operator")]);
    assert_eq!(left(&node), format!("{ingress} {of_thread} {alive}"));
    assert!(node.recorded().is_empty());
}

/// Without a runtime, nothing confirms that the container is gone.
#[tokio::test]
async fn reconcile_gone_fails_if_no_runtime_answers() {
    let node = Node::new();
    let witness = node.netns.alive("witness");
    let runtime = node.runtime(&[ready(&id("5d"), &witness.path)]);
    node.hold("claim", kernel::netns("/dev/null"));
    node.session();
    let absent = node.path().join("absent.sock");
    for (socket, more, code, holders) in [
        (absent.as_path(), &["--gone", "claim"][..], 1, "claim"),
        (absent.as_path(), &["--gone", "claim", "--dry-run"], 1, "claim"),
        (absent.as_path(), &[], 0, "claim"),
        (runtime.socket(), &["--gone", "claim"], 0, ""),
    ] {
        let mut command = node.reconcile_command(socket);
        command.args(more);
        command.args(["--min-age", "1s", "--listings-apart", "50ms"]);
        let output = tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap();
        let text = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{more:?}: {text}");
        assert_eq!(left(&node), holders, "{more:?}: {text}");
        if code != 0 {
            assert!(text.contains("nothing was released for --gone claim"), "{text}");
            assert!(text.contains("absent.sock") && text.contains("--runtime-socket"), "{text}");
        }
    }
}
