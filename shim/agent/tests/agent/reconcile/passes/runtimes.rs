//! Runtimes that are missing, do not answer, or change their answers.

use quorate_agent::reconcile::Sockets;
use quorate_proto::v1;
use tonic::Status;

use super::{hold_earlier, left};
use crate::reconcile::support::{Node, Sandbox, ready, reasons};

#[tokio::test]
async fn without_a_complete_listing_only_earlier_boots_are_released() {
    for failing in [0, 1] {
        let node = Node::new();
        let witness = node.netns.alive("witness");
        node.hold("dead", node.netns.gone("dead"));
        hold_earlier(&node);
        let runtime = node.runtime(&[]);
        runtime.script(move |number| {
            if number == failing {
                return Err(Status::unavailable("starting"));
            }
            Ok(vec![ready("witness", &witness.path)])
        });
        let outcome = node.pass(&mut node.reconciler_of(&runtime)).await;
        let expected = [("dead", "listing-failed"), ("earlier", "earlier-boot")];
        assert_eq!(reasons(&outcome), expected, "{failing}");
        assert!(outcome.runtime_problem.unwrap().contains("starting"));
        assert_eq!(left(&node), "dead");
    }
}

#[tokio::test]
async fn one_silent_runtime_makes_the_listing_incomplete() {
    let node = Node::new();
    let runtime = node.runtime(&[node.witness()]);
    node.hold("dead", node.netns.gone("dead"));
    let absent = node.path().join("absent.sock");
    let both = vec![runtime.socket().to_owned(), absent.clone()];
    let outcome = node.pass(&mut node.reconciler(Sockets::Given(both.clone()))).await;
    assert_eq!(reasons(&outcome), [("dead", "listing-failed")]);
    assert!(outcome.runtime_problem.unwrap().contains("absent.sock"));
    // A missing optional socket is ignored.
    let outcome = node.pass(&mut node.reconciler(Sockets::IfThere(both))).await;
    assert_eq!(reasons(&outcome), [("dead", "gone")]);
}

#[tokio::test]
async fn without_a_runtime_nothing_from_this_boot_is_released() {
    let node = Node::new();
    node.netns.alive("witness");
    node.hold("witness", node.netns.gone("witness"));
    node.hold("dead", node.netns.gone("dead"));
    hold_earlier(&node);
    let absent = Sockets::IfThere(vec![node.path().join("absent.sock")]);
    let outcome = node.pass(&mut node.reconciler(absent)).await;
    let expected = [("witness", "no-runtime"), ("dead", "no-runtime"), ("earlier", "earlier-boot")];
    assert_eq!(reasons(&outcome), expected);
    assert!(outcome.runtime_problem.is_some());
}

#[tokio::test]
async fn a_socket_without_cri_is_ignored_unless_it_was_configured() {
    let node = Node::new();
    let docker = node.runtime(&[]);
    docker.script(|_| Err(Status::unimplemented("unknown service runtime.v1")));
    let runtime = node.runtime_at("other.sock", &[node.witness()]);
    node.hold("dead", node.netns.gone("dead"));
    let both = vec![docker.socket().to_owned(), runtime.socket().to_owned()];
    let outcome = node.pass(&mut node.reconciler(Sockets::Given(both.clone()))).await;
    assert_eq!(reasons(&outcome), [("dead", "listing-failed")]);
    let alone = Sockets::IfThere(vec![docker.socket().to_owned()]);
    let outcome = node.pass(&mut node.reconciler(alone)).await;
    assert_eq!(reasons(&outcome), [("dead", "no-runtime")]);
    let outcome = node.pass(&mut node.reconciler(Sockets::IfThere(both))).await;
    assert_eq!(reasons(&outcome), [("dead", "gone")]);
    // A socket that has answered once must keep answering.
    node.hold("dead", node.netns.gone("dead"));
    docker.list(&[]);
    let both = vec![docker.socket().to_owned(), runtime.socket().to_owned()];
    let mut reconciler = node.reconciler(Sockets::IfThere(both));
    node.pass(&mut reconciler).await;
    node.hold("dead", node.netns.gone("dead"));
    docker.script(|_| Err(Status::unimplemented("unknown service runtime.v1")));
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!(reasons(&outcome), [("dead", "listing-failed")]);
}

#[tokio::test]
async fn a_runtime_that_has_answered_before_must_keep_answering() {
    let node = Node::new();
    let witness = node.netns.alive("witness");
    let going = node.runtime(&[ready("known", &witness.path)]);
    let staying = node.runtime_at("other.sock", &[ready("witness", &witness.path)]);
    let sockets = vec![going.socket().to_owned(), staying.socket().to_owned()];
    let mut reconciler = node.reconciler(Sockets::IfThere(sockets));
    node.hold("known", node.netns.gone("known"));
    assert_eq!(reasons(&node.pass(&mut reconciler).await), [("known", "known")]);
    std::fs::remove_file(going.socket()).unwrap();
    going.script(|_| Err(Status::unavailable("stopping")));
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!(reasons(&outcome), [("known", "listing-failed")]);
}

#[tokio::test]
async fn a_sandbox_that_stops_during_the_check_does_not_count_as_invisible() {
    let node = Node::new();
    let stopping = ready("stopping", &node.netns.path("stopping"));
    let vanished = ready("vanished", &node.netns.path("vanished"));
    node.hold("dead", node.netns.gone("dead"));
    let listed = vec![node.witness(), stopping.clone(), vanished];
    let runtime = node.runtime(&listed);
    let mut reconciler = node.reconciler_of(&runtime);
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!(reasons(&outcome), [("dead", "blind")], "they run and are not visible");
    runtime.state().statuses.insert("stopping".into(), Some(Sandbox { ready: false, ..stopping }));
    runtime.state().statuses.insert("vanished".into(), None);
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!(reasons(&outcome), [("dead", "gone")]);
}

#[tokio::test]
async fn the_runtime_is_asked_once_for_each_namespace() {
    let node = Node::new();
    let (a, b) = (node.netns.alive("a"), node.netns.alive("b"));
    let host = Sandbox { id: "host".into(), ready: true, ..Sandbox::default() };
    let listed = vec![ready("a", &a.path), host];
    let runtime = node.runtime(&listed);
    let mut reconciler = node.reconciler_of(&runtime);
    for _ in 0..2 {
        let outcome = node.pass(&mut reconciler).await;
        assert_eq!((outcome.sandboxes, outcome.running, outcome.seen), (2, 1, 1));
    }
    assert_eq!(runtime.state().asked, ["a", "host"]);
    let more = vec![listed[0].clone(), ready("b", &b.path)];
    runtime.list(&more);
    node.pass(&mut reconciler).await;
    assert_eq!(runtime.state().asked, ["a", "host", "b"]);
}

#[tokio::test]
async fn without_a_path_from_the_runtime_the_recorded_one_is_checked() {
    let node = Node::new();
    let silent = node.netns.alive("silent");
    node.hold("dead", node.netns.gone("dead"));
    let runtime = node.runtime(&[ready("silent", "")]);
    let mut reconciler = node.reconciler_of(&runtime);
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!(reasons(&outcome), [("dead", "blind")]);
    assert!(outcome.blind.unwrap().contains("silent"));
    node.hold("silent", silent);
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!(reasons(&outcome), [("dead", "gone"), ("silent", "known")]);
}

#[tokio::test]
async fn a_runtime_that_gave_no_path_is_asked_again() {
    let node = Node::new();
    let running = node.netns.alive("running");
    node.hold("dead", node.netns.gone("dead"));
    let runtime = node.runtime(&[ready("running", "")]);
    let mut reconciler = node.reconciler_of(&runtime);
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!(reasons(&outcome), [("dead", "blind")]);
    runtime.state().statuses.insert("running".into(), Some(ready("running", &running.path)));
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!(reasons(&outcome), [("dead", "gone")]);
}

#[tokio::test]
async fn a_path_with_a_process_id_counts_only_if_it_leads_to_the_recorded_namespace() {
    let node = Node::new();
    let own = quorate_shim::kernel::netns(&format!("/proc/{}/ns/net", std::process::id()));
    let absent = v1::Netns { path: "/proc/4294967295/ns/net".into(), ..own.clone() };
    node.hold("dead", absent);
    let runtime = node.runtime(&[ready("running", &own.path)]);
    let mut reconciler = node.reconciler_of(&runtime);
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!(reasons(&outcome), [("dead", "blind")], "it may be another process with this id");
    let other = v1::Netns { inode: own.inode + 1, ..own.clone() };
    node.write(&node.record("running", &other));
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!(reasons(&outcome), [("dead", "blind")]);
    node.write(&node.record("running", &own));
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!(reasons(&outcome), [("dead", "gone")]);
}
