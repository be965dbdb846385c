//! Addresses that other plugins give outside a handover, and their DELs.

use std::collections::BTreeSet;
use std::path::Path;

use quorate_agent::reconcile::records;

use super::*;

/// A node of a cluster that serves 10.0.0.0/24, on which these sandboxes have addresses of it from
/// whereabouts: .1, .2 and so on.
fn watched(ids: &[&str]) -> (Node, Runtime) {
    let (node, runtime) = without_handover(ids);
    node.cluster.serve("10.0.0.", v1::Service::Served);
    for (last, id) in (1..).zip(ids) {
        cache(&node, id, "net1", &format!("10.0.0.{last}/24"));
    }
    (node, runtime)
}

#[tokio::test]
async fn the_addresses_of_every_other_plugin_are_recorded_if_the_cluster_serves_them() {
    let (node, runtime) = watched(&["web", "unserved", "local", "odd", "own"]);
    cache(&node, "unserved", "net1", "10.1.0.1/24");
    for (last, id, ipam) in [
        (3, "local", json!({"type": "host-local", "subnet": "10.0.0.0/24"})),
        (
            4,
            "odd",
            json!({"type": "static", "space": "no", "addresses": [{"address": "10.0.0.4/24"}]}),
        ),
        (5, "own", json!({"type": "quorate", "range": "10.0.0.0/24"})),
    ] {
        cache_with(
            &node,
            id,
            "net1",
            &ipam,
            &json!({"ips": [{"address": format!("10.0.0.{last}/24")}]}),
        );
    }
    for _repeated in 0..2 {
        assert_eq!(
            held(&pass(&node, &runtime).await),
            ["local:net1:lan 10.0.0.3/24", "odd:net1:lan 10.0.0.4/24", "web:net1:lan 10.0.0.1/24"]
        );
        assert_eq!(node.recorded(), ["local", "odd", "web"]);
        let state = node.cluster.state();
        assert!(state.allocations.iter().all(|it| it.addresses[0].space == "default"));
        assert_eq!(state.confirmations, 3);
    }
}

#[tokio::test]
async fn an_agent_that_releases_nothing_still_records_them() {
    let (node, runtime) = watched(&["web"]);
    node.reconciler_of(&runtime).watch(&mut node.session()).await.unwrap();
    assert_eq!(node.cluster.left(), ["web"]);
}

#[tokio::test]
async fn a_range_that_was_given_back_is_forgotten() {
    let (node, runtime) = watched(&["web"]);
    pass(&node, &runtime).await;
    node.cluster.serve("10.0.0.", v1::Service::Returned);
    for _repeated in 0..2 {
        assert_eq!(pass(&node, &runtime).await.import_problem, None);
        assert_eq!(
            (node.cluster.left().len(), node.recorded().len(), node.cluster.state().confirmations),
            (0, 0, 2)
        );
    }
}

#[tokio::test]
async fn stale_results_are_not_read_however_many_there_are() {
    let (node, runtime) = watched(&["web-1"]);
    node.cluster.hand_over("default", "10.0.0.0/24");
    cache(&node, "dead", "net1", "10.0.0.9/24");
    for number in 0..1_500 {
        let stale = node.cache().join(format!("lan-{number:064x}-net1"));
        fs::hard_link(node.cache().join("lan-dead-net1"), stale).unwrap();
    }
    let outcome = pass(&node, &runtime).await;
    assert_eq!(held(&outcome), ["web-1:net1:lan 10.0.0.1/24"]);
    assert!(outcome.handovers_checked.is_some());
}

#[tokio::test]
async fn a_recovery_gets_them_with_the_report_or_learns_that_some_may_be_missing() {
    let (node, runtime) = watched(&["web"]);
    let result = json!({"ips": [{"address": "10.0.0.1/24", "gateway": "10.0.0.254"}],
        "routes": [{"dst": "0.0.0.0/0", "gw": "10.0.0.253"}]});
    cache_with(
        &node,
        "web",
        "net1",
        &json!({"type": "whereabouts", "range": "10.0.0.0/24"}),
        &result,
    );
    cache(&node, "dead", "net1", "10.0.0.9/24");
    assert!(report(&node, &runtime).await.foreign.is_empty());

    node.cluster.state().recovering = true;
    let sent = report(&node, &runtime).await;
    let [claim] = &sent.foreign[..] else { panic!("{sent:?}") };
    assert_eq!(
        (claim.addresses.join(" "), claim.routers.join(" ")),
        ("10.0.0.1/24".into(), "10.0.0.253 10.0.0.254".into())
    );
    assert!(!sent.unclear);
    runtime.script(|_| Err(tonic::Status::unavailable("restarting")));
    assert!(report(&node, &runtime).await.unclear);
}

#[tokio::test]
async fn a_record_forgets_a_kept_address_only_if_it_is_a_spare_that_a_whole_cluster_lacks() {
    let (node, runtime) = watched(&["launcher"]);
    pass(&node, &runtime).await;
    let kept = |last, spare| v1::KeptAddress {
        cidr: format!("10.0.0.{last}/24"),
        space: "default".into(),
        spare,
        unowned: false,
    };
    let (guest, spare, next) = (kept(7, false), kept(8, true), kept(9, true));
    let reported_after = async |listed: &[&v1::KeptAddress]| {
        for held in &mut node.cluster.state().allocations {
            held.kept = listed.iter().copied().cloned().collect();
        }
        for _repeated in 0..2 {
            pass(&node, &runtime).await;
        }
        let claim = report(&node, &runtime).await.claims.remove(0);
        claim.kept.into_iter().map(|one| one.cidr).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(reported_after(&[&guest, &spare]).await, "10.0.0.7/24 10.0.0.8/24");
    node.cluster.state().recovering = true;
    assert_eq!(reported_after(&[&next]).await, "10.0.0.7/24 10.0.0.9/24 10.0.0.8/24");
    node.cluster.state().recovering = false;
    assert_eq!(reported_after(&[&next]).await, "10.0.0.7/24 10.0.0.9/24");

    let many: Vec<_> = (100..164).map(|last| kept(last, true)).collect();
    let reported = reported_after(&Vec::from_iter(&many)).await;
    assert_eq!(reported.split(' ').count(), 64, "a report with more is refused");
    assert!(reported.starts_with("10.0.0.7/24 10.0.0.100/24"), "{reported}");
}

#[tokio::test]
async fn the_record_of_a_gone_launcher_pod_stays_until_a_recovery_ends() {
    let (node, runtime) = watched(&["virt-launcher-erp-aaaaa", "web", "witness"]);
    let mut reconciler = node.reconciler_of(&runtime);
    node.pass(&mut reconciler).await;
    node.cluster.state().allocations.clear();
    node.cluster.state().recovering = true;
    for id in ["virt-launcher-erp-aaaaa", "web"] {
        fs::remove_file(node.cache().join(format!("lan-{id}-net1"))).unwrap();
        node.netns.end(id);
    }
    let listed = vec![ready("witness", &node.netns.path("witness"))];
    runtime.list(&listed);
    // Old enough for a pass to remove them.
    for mut record in records::read(&node.session().dir).unwrap().records {
        record.stamp.boot_ns = 1;
        node.write(&record);
    }

    assert_eq!(reconciler.deletions().release(&mut node.session()).await.unwrap(), 1);
    node.pass(&mut reconciler).await;
    assert_eq!(node.recorded(), ["virt-launcher-erp-aaaaa", "witness"]);
    node.cluster.state().recovering = false;
    node.pass(&mut reconciler).await;
    assert_eq!(node.recorded(), ["witness"]);
}

#[tokio::test]
async fn a_del_releases_at_once_but_a_removed_file_alone_does_not() {
    let ids = ["deleted", "cleaned", "listed", "stopped"];
    let (node, runtime) = watched(&ids);
    let mut reconciler = node.reconciler_of(&runtime);
    node.pass(&mut reconciler).await;
    let marks = || fs::read_dir(node.session().dir.imported()).unwrap().count();
    assert_eq!(marks(), 4);

    for id in ["deleted", "cleaned", "listed"] {
        fs::remove_file(node.cache().join(format!("lan-{id}-net1"))).unwrap();
    }
    ["deleted", "listed", "stopped"].into_iter().for_each(|id| node.netns.end(id));
    let listed =
        vec![stopped("deleted"), stopped("cleaned"), ready("listed", ""), stopped("stopped")];
    runtime.list(&listed);
    // A pass in between must not forget which files were there.
    let outcome = node.pass(&mut reconciler).await;
    let not_running: Vec<_> =
        outcome.findings.stopped.iter().map(|one| one.container_id.as_str()).collect();
    assert_eq!(not_running, ["deleted", "stopped"]);

    let mut deletions = reconciler.deletions();
    deletions.due().await;
    assert_eq!(deletions.release(&mut node.session()).await.unwrap(), 1);
    assert_eq!(node.cluster.left(), ["cleaned", "listed", "stopped"]);
    assert_eq!((node.recorded().len(), marks()), (3, 3));
}

#[tokio::test]
async fn they_come_back_on_a_node_without_a_machine_id_also_after_a_reboot() {
    let (node, runtime) = watched(&["witness"]);
    let mut earlier = imported(&node, "earlier", "earlier", &["10.0.0.8/24"]);
    earlier.set_origin(v1::Origin::Confirmed);
    earlier.boot_id = "earlier".into();
    node.cluster.hold(earlier);
    import(&node, "dead", "dead", "10.0.0.9/24");
    for _pass in 0..2 {
        let mut session = node.session();
        session.node.machine_id.clear();
        node.reconciler_of(&runtime).pass(&mut session, false).await.unwrap();
        node.cluster.age();
    }
    assert_eq!(node.cluster.left(), ["witness"]);
}

/// The addresses on the further interfaces of a node's pods, from lines such as
/// `10.52.0.10 node-2/cni-a6aae94d/data0`.
fn on_interfaces(state: &Path, node: &str) -> BTreeSet<String> {
    let text = fs::read_to_string(state.join("interfaces.txt")).unwrap();
    let lines = text.lines().filter(|line| line.contains(&format!(" {node}/")));
    lines.map(|line| line.split(' ').next().unwrap().to_owned()).collect()
}

#[tokio::test]
#[ignore = "needs the files of a real cluster"]
async fn the_cached_results_of_a_real_cluster_give_the_addresses_of_its_interfaces() {
    let files = tempfile::tempdir().unwrap();
    let states = quorate_testbed::real_cluster::unpack(files.path()).unwrap();
    for (state, name) in ["1-whereabouts-healthy", "3-before-takeover"]
        .map(|state| ["node-1", "node-2", "node-3"].map(|name| (state, name)))
        .concat()
    {
        let folder = states.join(state);
        let (node, runtime) = without_handover(&[]);
        node.cluster.serve("", v1::Service::Served);
        // The default network, which has host-local.
        node.cluster.serve("10.244.", v1::Service::Unspecified);
        let mut sandboxes = Vec::new();
        for part in ["results", "multus/results"] {
            for entry in fs::read_dir(folder.join(name).join(part)).unwrap().map(Result::unwrap) {
                fs::copy(entry.path(), node.cache().join(entry.file_name())).unwrap();
                let file = entry.file_name().into_string().unwrap();
                let id = file
                    .strip_prefix("multus-cni-network-")
                    .and_then(|rest| rest.strip_suffix("-eth0"));
                sandboxes.extend(id.map(|id| ready(id, &node.netns.alive(id).path)));
            }
        }
        runtime.list(&sandboxes);
        let outcome = pass(&node, &runtime).await;
        assert_eq!(outcome.import_problem, None);
        let cidrs = outcome.attachments.iter().flat_map(|line| &line.addresses);
        let found: BTreeSet<_> =
            cidrs.map(|cidr| cidr.split('/').next().unwrap().to_owned()).collect();
        assert_eq!(found, on_interfaces(&folder, name), "{state} {name}");
    }
}
