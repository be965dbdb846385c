//! Ledger reports: differences between ledger and cluster, and when a new incarnation may be
//! pinned.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use quorate_agent::reconcile::{Sockets, Visibility};
use quorate_agent::report::{LedgerReport, report_twice};
use quorate_proto::v1;
use quorate_shim::{kernel, ledger};
use quorate_testbed::cri::ready;

use crate::reconcile::rules::attachment;
use crate::reconcile::support::Node;

/// The cluster says that the container's address belongs to `holder`.
fn difference(container: &str, holder: Option<&str>) -> v1::Difference {
    v1::Difference {
        attachment: Some(attachment(container).to_wire()),
        address: "10.0.0.5".into(),
        space: "default".into(),
        holder: holder.map(|holder| attachment(holder).to_wire()),
        ..v1::Difference::default()
    }
}

async fn report_seeing(node: &Node, visibility: &Visibility) -> LedgerReport {
    let mut without_runtime = node.reconciler(Sockets::IfThere(Vec::new()));
    report_twice(&mut node.session(), &mut without_runtime, visibility, Duration::ZERO)
        .await
        .unwrap()
}

/// A report from a process that sees the node's folder of namespaces.
async fn report(node: &Node) -> LedgerReport {
    let place = kernel::netns_location(&node.netns.path("any")).unwrap();
    let visibility =
        Visibility { with_live_netns: BTreeSet::from([place]), ..Visibility::default() };
    report_seeing(node, &visibility).await
}

#[tokio::test]
async fn the_whole_ledger_is_reported_in_pages() {
    let node = Node::new();
    assert_eq!(report(&node).await.incarnation, "second", "an empty ledger too");
    let netns = node.netns.gone("any");
    for n in 0..1_001 {
        node.write(&node.record(&format!("c{n}"), &netns));
    }
    let found = report(&node).await;
    assert_eq!((found.records, found.differences.len()), (1_001, 0));
    assert!(found.may_pin());
    let reports = node.cluster.state().reports.clone();
    let sizes: Vec<usize> = reports.iter().map(|report| report.claims.len()).collect();
    assert_eq!(sizes, [0, 0, 0, 1_000, 1], "each report opens with an empty part");
    let last = &reports[4];
    assert_eq!((last.machine_id.as_str(), &last.boot_id), ("machine", &kernel::boot_id().unwrap()));
    let claim = &last.claims[0];
    assert_eq!(claim.attachment, Some(attachment("c9").to_wire()));
    assert_eq!((&claim.addresses[0], &claim.spaces[0]), (&"10.0.0.5/24".into(), &"default".into()));
    assert_eq!(claim.stamp, Some(v1::Stamp { epoch: 1, boot_ns: 1 }));
    assert_eq!(claim.netns, Some(netns));
    assert_eq!(claim.pod.clone().unwrap().uid, "uid of c9");
}

#[tokio::test]
async fn a_report_has_the_last_address_that_a_lost_cluster_gave() {
    let node = Node::new();
    let (dir, late) = (node.session().dir, node.record("late", &node.netns.alive("late")));
    node.cluster.state().last_act = Some(Box::new(move || ledger::write(&dir, &late).unwrap()));
    assert_eq!(report(&node).await.incarnation, "second");
    let parts = node.cluster.state().reports.clone();
    let last_parts = parts.iter().filter(|part| !part.more);
    let sent: Vec<_> =
        last_parts.map(|part| (part.incarnation.as_str(), part.claims.len())).collect();
    assert_eq!(sent, [("first", 1), ("second", 1)]);
}

#[tokio::test]
async fn a_running_container_that_the_cluster_does_not_know_prevents_pinning() {
    for (holder, twice) in [(Some("other"), true), (None, true), (Some("other"), false)] {
        let node = Node::new();
        node.write(&node.record("alive", &node.netns.alive("alive")));
        let difference = difference("alive", holder);
        // A DEL that is still running looks the same for a moment.
        let second = if twice { vec![difference.clone()] } else { Vec::new() };
        node.cluster.state().next_differences = vec![vec![difference], second];
        let found = report(&node).await;
        assert_eq!(found.differences.len(), usize::from(twice), "{holder:?}");
        assert_eq!(found.may_pin(), !twice, "{holder:?}");
        if let [one] = &found.differences[..] {
            assert!(one.alive);
            assert_eq!(one.holder, holder.map(attachment));
        }
    }
}

#[tokio::test]
async fn a_record_that_its_del_has_left_is_removed_unless_the_container_may_run_again() {
    // The namespace, when the cluster says that the attachment ended, and whether the record stays.
    for (name, ended_boot_ns, stays) in
        [("unseen", 2, false), ("unseen", 0, true), ("unseen", u64::MAX, true), ("alive", 2, true)]
    {
        let node = Node::new();
        let netns = if name == "alive" { node.netns.alive(name) } else { v1::Netns::default() };
        node.write(&node.record(name, &netns));
        let answer = vec![v1::Difference { ended_boot_ns, ..difference(name, None) }];
        node.cluster.state().next_differences = vec![answer.clone(), answer];
        let may_pin = report(&node).await.may_pin();
        assert_eq!(
            (node.recorded().len() == 1, may_pin),
            (stays, !stays),
            "{name} {ended_boot_ns}"
        );
    }
}

#[tokio::test]
async fn a_difference_found_only_by_the_second_comparison_waits_for_the_next_report() {
    let node = Node::new();
    for name in ["first", "second"] {
        node.write(&node.record(name, &node.netns.alive(name)));
    }
    let answers = ["first", "second"].map(|name| vec![difference(name, None)]);
    node.cluster.state().next_differences = answers.to_vec();
    let found = report(&node).await;
    assert_eq!(found.differences, []);
    assert!(!found.may_pin(), "the two comparisons differ");
}

#[tokio::test]
async fn an_address_assigned_to_another_container_between_two_comparisons_is_reported() {
    let node = Node::new();
    node.write(&node.record("alive", &node.netns.alive("alive")));
    let answers = [None, Some("other")].map(|holder| vec![difference("alive", holder)]);
    node.cluster.state().next_differences = answers.to_vec();
    let found = report(&node).await;
    assert_eq!(found.differences[0].holder, Some(attachment("other")));
    assert!(!found.may_pin());
}

#[tokio::test]
async fn gone_containers_prevent_pinning_only_if_they_may_still_be_running() {
    let node = Node::new();
    node.write(&node.record("dead", &node.netns.gone("dead")));
    let mut before = node.record("before", &node.netns.gone("before"));
    before.boot_id = "earlier".into();
    node.write(&before);
    let both = vec![difference("dead", None), difference("before", Some("other"))];
    node.cluster.state().next_differences = vec![both.clone(), both.clone(), both];
    let found = report(&node).await;
    assert_eq!(found.differences.len(), 2);
    assert!(found.may_pin());
    // A process that sees no namespaces cannot tell that the container is gone.
    let found = report_seeing(&node, &Visibility::default()).await;
    let alive: Vec<bool> = found.differences.iter().map(|one| one.alive).collect();
    assert_eq!(alive, [true, false]);
    assert!(!found.may_pin());
}

/// Only a pass removes such a record, and no pass runs before the new incarnation is pinned.
#[tokio::test]
async fn an_import_without_a_namespace_prevents_pinning_only_while_its_sandbox_may_run() {
    for (running, may_pin) in [(&["other"][..], true), (&["other", "old"], false), (&[], false)] {
        let node = Node::new();
        node.write(&ledger::Record { imported: true, ..node.record("old", &v1::Netns::default()) });
        node.cluster.state().next_differences = vec![vec![difference("old", None)]; 2];
        let sandboxes = running.iter().map(|id| ready(id, &node.netns.alive(id).path));
        let runtime = node.runtime(&Vec::from_iter(sandboxes));
        let (mut session, mut reconciler) = (node.session(), node.reconciler_of(&runtime));
        let visibility = reconciler.visibility(&mut session).await.unwrap();
        let found = report_twice(&mut session, &mut reconciler, &visibility, Duration::ZERO).await;
        assert_eq!(found.unwrap().may_pin(), may_pin, "{running:?}");
    }
}

#[tokio::test]
async fn the_second_comparison_reports_what_runs_then() {
    let node = Node::new();
    let netns = node.netns.alive("late");
    node.write(&node.record("late", &netns));
    node.cluster.state().next_differences = vec![vec![difference("late", None)]; 2];
    let runtime = node.runtime(&[ready("late", &netns.path)]);
    // It has not listed the sandboxes before the first comparison.
    let (mut session, mut reconciler) = (node.session(), node.reconciler_of(&runtime));
    report_twice(&mut session, &mut reconciler, &Visibility::default(), Duration::ZERO)
        .await
        .unwrap();
    let parts = node.cluster.state().reports.clone();
    let runs = Vec::from_iter(parts.iter().flat_map(|part| &part.claims).map(|it| it.running));
    assert_eq!(runs, [false, true]);
}

#[tokio::test]
async fn a_running_container_with_another_boot_id_prevents_pinning() {
    let node = Node::new();
    let mut alive = node.record("alive", &node.netns.alive("alive"));
    alive.boot_id = "as the containers see it".into();
    node.write(&alive);
    node.cluster.state().next_differences =
        vec![vec![difference("alive", None)], vec![difference("alive", None)]];
    assert!(!report(&node).await.may_pin());
}

#[tokio::test]
async fn an_address_taken_over_by_a_newer_sandbox_of_the_pod_is_not_reported() {
    let node = Node::new();
    let netns = node.netns.alive("any");
    let (old, mut new) = (node.record("old", &netns), node.record("new", &netns));
    new.stamp.boot_ns = 2;
    new.pod_uid.clone_from(&old.pod_uid);
    let answer = vec![difference("old", Some("new"))];
    for (pod, alarm) in [(old.pod_uid.as_str(), false), ("another pod", true), ("", true)] {
        new.pod_uid = pod.into();
        let old = if pod.is_empty() {
            ledger::Record { pod_uid: String::new(), ..old.clone() }
        } else {
            old.clone()
        };
        node.write(&old);
        node.write(&new);
        node.cluster.state().next_differences = vec![answer.clone(), answer.clone()];
        let found = report(&node).await;
        assert_eq!(found.differences[0].alive, alarm, "{pod}");
        assert_eq!(found.may_pin(), !alarm);
        // Without a difference, the second answer was not used.
        node.cluster.state().next_differences = vec![];
    }
}

#[tokio::test]
async fn containers_under_an_earlier_name_are_not_claimed_and_prevent_pinning_while_they_run() {
    let node = Node::new();
    node.write(&node.record("own", &node.netns.alive("own")));
    let mut foreign = node.record("foreign", &node.netns.alive("foreign"));
    foreign.attachment.node = "its old name".into();
    node.write(&foreign);
    let found = report(&node).await;
    assert_eq!((found.records, found.under_earlier_name, found.may_pin()), (1, 1, false));
    node.netns.end("foreign");
    let found = report(&node).await;
    assert_eq!((found.records, found.under_earlier_name, found.may_pin()), (1, 0, true));
    for report in node.cluster.state().reports.iter().filter(|part| !part.more) {
        assert_eq!(
            report.claims.len(),
            1,
            "one claim under another name would make the cluster refuse all"
        );
    }
}

#[tokio::test]
async fn an_unreadable_record_prevents_pinning() {
    let node = Node::new();
    node.write(&node.record("dead", &node.netns.gone("dead")));
    let ledger = node.session().dir.ledger();
    fs::write(ledger.join("torn"), "quorate-ledger 1 9").unwrap();
    let found = report(&node).await;
    assert_eq!((found.records, &found.damaged[..]), (1, &["torn".to_owned()][..]));
    assert!(!found.may_pin());
}

#[tokio::test]
async fn a_new_certificate_during_a_report_does_not_hold_up_a_recovery() {
    let node = Node::new();
    node.cluster.state().has_newer_certificate = true;
    let mut reconciler = node.reconciler(Sockets::IfThere(Vec::new()));
    report_twice(&mut node.session(), &mut reconciler, &Visibility::default(), Duration::ZERO)
        .await
        .unwrap_err();
    node.cluster.state().has_newer_certificate = false;
    report(&node).await;
    assert!(!node.cluster.state().reports.last().unwrap().unclear);
}

#[tokio::test]
async fn a_replaced_machine_keeps_its_mark_while_it_reports_without_its_own_certificate() {
    let node = Node::new();
    let dir = node.session().dir;
    fs::create_dir_all(dir.path()).unwrap();
    fs::write(dir.path().join("retired"), "").unwrap();
    for retired in [Some(false), Some(true), Some(false), None] {
        node.cluster.state().retired = retired;
        report(&node).await;
    }
    assert!(node.cluster.state().reports.last().unwrap().unclear);
}
