//! Passes over claims, with a runtime and a kubelet.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use quorate_proto::{resource_claim, v1};
use quorate_shim::attachment::Stamp;
use quorate_shim::kernel;
use quorate_shim::ledger::{self, Record};
use quorate_testbed::agent::KUBELET_SOCKET;
use quorate_testbed::kubelet::Kubelet;

use crate::reconcile::support::{Node, Sandbox, reasons};

/// The claim has the name of its pod, and the pod the uid `old`.
fn claim(node: &Node, name: &str) -> v1::Allocation {
    let pod =
        v1::Pod { namespace: "ns".into(), name: name.into(), uid: "old".into(), identity: None };
    v1::Allocation {
        pod: Some(pod),
        ..node.allocation(name, kernel::netns(&resource_claim::mark(name)))
    }
}

fn record_of(claim: &v1::Allocation) -> Record {
    Record::of(
        claim.clone(),
        Stamp { epoch: 1, boot_ns: claim.latest.unwrap().boot_ns },
        "one".into(),
    )
}

fn kubelet(node: &Node, pods: &[&str]) -> Kubelet {
    Kubelet::serve(&node.path().join(KUBELET_SOCKET), pods).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_kubelet_is_asked_only_for_claims() {
    let node = Node::new();
    node.hold("dead", node.netns.gone("dead"));
    node.cluster.hold(v1::Allocation { pod: None, ..claim(&node, "old-dranet") });
    let (runtime, kubelet) = (node.runtime(&[node.witness()]), kubelet(&node, &["ns/witness"]));
    let outcome = node.pass(&mut node.reconciler_of(&runtime)).await;
    assert_eq!(reasons(&outcome), [("dead", "gone"), ("old-dranet", "no-sandbox")]);
    assert_eq!(kubelet.state().listings, 0);
    assert_eq!(outcome.findings.stopped, [], "it may be one of two users of its address");
}

#[tokio::test(flavor = "multi_thread")]
async fn claims_wait_for_a_kubelet_that_knows_its_pods() {
    let node = Node::new();
    node.cluster.hold(claim(&node, "ended"));
    node.cluster.hold(claim(&node, "pending"));
    let runtime = node.runtime(&[node.witness()]);
    let mut reconciler = node.reconciler_of(&runtime);
    let unknown = [("ended", "pods-unknown"), ("pending", "pods-unknown")];
    let outcome = node.pass(&mut reconciler).await;
    assert_eq!(reasons(&outcome), unknown);
    assert!(outcome.kubelet_problem.unwrap().contains("--kubelet-socket"));
    let kubelet = kubelet(&node, &["ns/witness", "ns/pending"]);
    kubelet.state().has_forgotten = true;
    assert_eq!(reasons(&node.pass(&mut reconciler).await), unknown);
    kubelet.state().has_forgotten = false;
    assert_eq!(
        reasons(&node.pass(&mut reconciler).await),
        [("ended", "pod-gone"), ("pending", "pod-listed")]
    );
    assert_eq!(kubelet.state().listings, 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_sandbox_from_after_the_add_is_that_of_a_successor() {
    let node = Node::new();
    let now =
        i64::try_from(SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_nanos()).unwrap();
    let latest = Some(v1::Stamp { epoch: 1, boot_ns: kernel::boot_ns() - 3_000_000_000 });
    node.cluster.hold(v1::Allocation { latest, ..claim(&node, "witness") });
    let mut namesake = node.witness();
    namesake.pod.as_mut().unwrap().uid = "other".into();
    let (runtime, _kubelet) = (node.runtime(&[]), kubelet(&node, &["ns/witness"]));
    for (created_at, reason) in
        [(now - 6_000_000_000, "pod-listed"), (now * 2, "pod-listed"), (now, "pod-gone")]
    {
        runtime.list(&[Sandbox { created_at, ..namesake.clone() }]);
        assert_eq!(
            reasons(&node.pass(&mut node.reconciler_of(&runtime)).await),
            [("witness", reason)]
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_guard_holds_back_many_claims_at_once() {
    let node = Node::new();
    (0..10).for_each(|number| node.cluster.hold(claim(&node, &format!("pod-{number}"))));
    let (runtime, _kubelet) = (node.runtime(&[node.witness()]), kubelet(&node, &["ns/witness"]));
    let outcome = node.pass(&mut node.guarded(&runtime, Duration::from_secs(600))).await;
    assert_eq!(
        Vec::from_iter(reasons(&outcome).into_iter().map(|(_, reason)| reason)),
        ["guarded"; 10]
    );
}

/// Old volumes that lack only a repeated ADD start no recovery.
#[tokio::test(flavor = "multi_thread")]
async fn an_operator_can_release_a_claim_whose_last_add_the_cluster_has_lost() {
    let node = Node::new();
    for (name, boot_ns) in [("ended", 2), ("new", kernel::boot_ns())] {
        let stored = v1::Allocation { pod: None, ..claim(&node, name) };
        let mut record = node.record(name, stored.netns.as_ref().unwrap());
        (record.pod_uid, record.stamp.boot_ns) = (String::new(), boot_ns);
        node.write(&record);
        node.cluster.hold(stored);
    }
    let runtime = node.runtime(&[node.witness()]);
    let mut reconciler = node.reconciler_of(&runtime);
    reconciler.attest(["ended", "new"].map(str::to_owned));
    assert_eq!(
        reasons(&node.pass(&mut reconciler).await),
        [("ended", "operator"), ("new", "young")]
    );
    assert_eq!(node.recorded(), ["new"]);
}

/// The answer to a release can be lost, and a recovery would take the record for an address in use.
#[tokio::test(flavor = "multi_thread")]
async fn the_record_of_a_claim_goes_before_its_release() {
    let node = Node::new();
    let ended = claim(&node, "ended");
    node.write(&record_of(&ended));
    node.cluster.hold(ended);
    node.cluster.state().refuses = true;
    let (runtime, _kubelet) = (node.runtime(&[node.witness()]), kubelet(&node, &["ns/witness"]));
    let mut reconciler = node.reconciler_of(&runtime);
    node.pass(&mut reconciler).await;
    assert!(node.recorded().is_empty());
    node.cluster.state().refuses = false;
    assert_eq!(reasons(&node.pass(&mut reconciler).await), [("ended", "pod-gone")]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_claim_without_a_pod_gets_its_lost_record_back_once_its_add_has_ended() {
    let node = Node::new();
    node.cluster.hold(v1::Allocation { pod: None, ..claim(&node, "prepared") });
    let latest = Some(v1::Stamp { epoch: 1, boot_ns: kernel::boot_ns() });
    node.cluster.hold(v1::Allocation { pod: None, latest, ..claim(&node, "being-prepared") });
    let runtime = node.runtime(&[node.witness()]);
    node.pass(&mut node.reconciler_of(&runtime)).await;
    assert_eq!(node.recorded(), ["prepared"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_add_for_the_next_pod_keeps_its_record() {
    let node = Node::new();
    let first = record_of(&claim(&node, "passed-on"));
    node.write(&first);
    let next = Record { pod_uid: "next".into(), stamp: Stamp { epoch: 1, boot_ns: 2 }, ..first };
    let (witness, dir) = (node.witness(), node.session().dir);
    let (runtime, _kubelet) = (node.runtime(&[]), kubelet(&node, &["ns/witness"]));
    runtime.script(move |_| {
        ledger::write(&dir, &next).unwrap();
        Ok(vec![witness.clone()])
    });
    node.pass(&mut node.reconciler_of(&runtime)).await;
    assert_eq!(node.recorded(), ["passed-on"]);
}

/// After a return to a snapshot, the cluster has ADDs that never happened for the node.
#[tokio::test(flavor = "multi_thread")]
async fn only_an_add_in_the_ledger_is_that_of_a_successor() {
    let node = Node::new();
    let pending = claim(&node, "pending");
    let namesake = v1::Allocation {
        pod: pending.pod.clone().map(|pod| v1::Pod { uid: "other".into(), ..pod }),
        latest: Some(v1::Stamp { epoch: 1, boot_ns: kernel::boot_ns() - 2_000_000_000 }),
        addresses: vec![v1::Address { cidr: "10.0.0.6/24".into(), ..v1::Address::default() }],
        ..claim(&node, "second")
    };
    node.cluster.hold(pending);
    node.cluster.hold(namesake.clone());
    let runtime = node.runtime(&[node.witness()]);
    let _kubelet = kubelet(&node, &["ns/witness", "ns/pending"]);
    let mut reconciler = node.reconciler_of(&runtime);
    assert_eq!(reasons(&node.pass(&mut reconciler).await)[0], ("pending", "pod-listed"));
    node.write(&record_of(&namesake));
    assert_eq!(reasons(&node.pass(&mut reconciler).await)[0], ("pending", "pod-gone"));
}
