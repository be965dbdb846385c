//! Addresses that another plugin gave.

mod watch;

use std::fs;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorate_agent::reconcile::Outcome;
use quorate_agent::report::report_twice;
use quorate_proto::v1;
use serde_json::{Value, json};

use crate::reconcile::support::{Node, Runtime, ready, reasons, stopped};

/// A node during a handover of 10.0.0.0/24, on which these sandboxes run.
fn running(ids: &[&str]) -> (Node, Runtime) {
    let (node, runtime) = without_handover(ids);
    node.cluster.hand_over("default", "10.0.0.0/24");
    (node, runtime)
}

fn without_handover(ids: &[&str]) -> (Node, Runtime) {
    let node = Node::new();
    fs::create_dir(node.cache()).unwrap();
    let listed: Vec<_> = ids.iter().map(|id| ready(id, &node.netns.alive(id).path)).collect();
    let runtime = node.runtime(&listed);
    (node, runtime)
}

fn imported(node: &Node, container: &str, pod: &str, cidrs: &[&str]) -> v1::Allocation {
    let address = |cidr: &&str| v1::Address {
        cidr: (*cidr).into(),
        space: "default".into(),
        ..Default::default()
    };
    v1::Allocation {
        attachment: Some(v1::Attachment {
            node: Some(node.session().node.identity()),
            network: "guess".into(),
            container_id: container.into(),
            ifname: "net1".into(),
        }),
        pod: Some(v1::Pod { namespace: "ns".into(), name: pod.into(), ..Default::default() }),
        addresses: cidrs.iter().map(address).collect(),
        origin: v1::Origin::Imported.into(),
        ..Default::default()
    }
}

fn import(node: &Node, container: &str, pod: &str, cidr: &str) {
    node.cluster.hold(imported(node, container, pod, &[cidr]));
}

fn cache(node: &Node, container: &str, ifname: &str, cidr: &str) {
    let ipam = json!({"type": "whereabouts", "range": cidr});
    cache_with(node, container, ifname, &ipam, &json!({"ips": [{"address": cidr}]}));
}

fn cache_with(node: &Node, container: &str, ifname: &str, ipam: &Value, result: &Value) {
    let config = json!({"name": "lan", "plugins": [{"type": "macvlan", "ipam": ipam}]});
    let file = json!({
        "kind": "cniCacheV1", "containerId": container, "ifName": ifname, "networkName": "lan",
        "config": BASE64_STANDARD.encode(config.to_string()), "netns": node.netns.path(container),
        "cniArgs": [["K8S_POD_NAMESPACE", "ns"], ["K8S_POD_NAME", container]], "result": result,
    });
    fs::write(node.cache().join(format!("lan-{container}-{ifname}")), file.to_string()).unwrap();
}

async fn pass(node: &Node, runtime: &Runtime) -> Outcome {
    node.pass(&mut node.reconciler_of(runtime)).await
}

/// The last call of a report.
async fn report(node: &Node, runtime: &Runtime) -> v1::ReportRequest {
    let mut reconciler = node.reconciler_of(runtime);
    let seen = reconciler.visibility(&mut node.session()).await.unwrap();
    report_twice(&mut node.session(), &mut reconciler, &seen, Duration::ZERO).await.unwrap();
    node.cluster.state().reports.pop().unwrap()
}

/// The attachments that are left, with their addresses.
fn held(outcome: &Outcome) -> Vec<String> {
    let left = outcome.attachments.iter().filter(|line| !line.done);
    left.map(|line| format!("{} {}", line.attachment.file_name(), line.addresses.join(" ")))
        .collect()
}

#[tokio::test]
async fn cached_results_win_over_the_import() {
    let (node, runtime) = running(&["a", "b", "c", "d"]);
    import(&node, "unknown", "a", "10.0.0.1/24");
    cache(&node, "a", "net2", "10.0.0.1/24");
    import(&node, "b", "b", "10.0.0.99/24");
    cache(&node, "b", "net1", "10.0.0.2/24");
    import(&node, "other", "c", "10.0.0.3/24");
    // Two interfaces under one guessed name, of which only one has a result.
    node.cluster.hold(imported(&node, "d", "d", &["10.0.0.4/24", "10.9.0.4/24"]));
    cache(&node, "d", "net1", "10.0.0.4/24");

    let dry = node.reconciler_of(&runtime).pass(&mut node.session(), true).await.unwrap();
    assert_eq!(
        (node.cluster.state().confirmations, node.recorded().len(), dry.released),
        (0, 0, 0)
    );
    for _repeated in 0..2 {
        let outcome = pass(&node, &runtime).await;
        assert_eq!(
            held(&outcome),
            [
                "c:net1:guess 10.0.0.3/24",
                "a:net2:lan 10.0.0.1/24",
                "b:net1:lan 10.0.0.2/24",
                "d:net1:lan 10.0.0.4/24 10.9.0.4/24"
            ]
        );
        assert_eq!(
            (outcome.handovers_checked.unwrap().index, node.cluster.state().confirmations),
            (9, 4)
        );
        assert!(outcome.import_problem.unwrap().contains("ns/c runs with an imported address"));
        assert_eq!(node.recorded(), ["a", "b", "c", "d"]);
    }
    // As with another `cniDir` of Multus: the folder exists, and stays empty.
    fs::remove_dir_all(node.cache()).unwrap();
    fs::create_dir(node.cache()).unwrap();
    assert_eq!(pass(&node, &runtime).await.handovers_checked, None);
}

#[tokio::test]
async fn missed_containers_are_added_if_they_run_and_are_in_a_handover() {
    let (node, runtime) = running(&["forced", "local", "outside", "ours", "separate", "solo"]);
    node.cluster.hand_over(&quorate_proto::space::own_space("x", "10.0.0.0/24"), "10.0.0.0/24");
    node.netns.alive("starting");
    for (container, cidr) in [
        ("forced", "10.0.0.1/24"),
        ("starting", "10.0.0.2/24"),
        ("gone", "10.0.0.3/24"),
        ("outside", "10.1.0.1/24"),
    ] {
        cache(&node, container, "net1", cidr);
    }
    let ipam = json!({"type": "host-local", "subnet": "10.0.0.0/24"});
    cache_with(&node, "local", "eth0", &ipam, &json!({"ip4": {"ip": "10.0.0.4/24"}}));
    let result = json!({"ips": [{"address": "10.0.0.5/24"}, {"address": "10.0.0.250/24"}]});
    let mut ipam = json!({"type": "quorate", "range": "10.0.0.0/24"});
    cache_with(&node, "ours", "net1", &ipam, &result);
    (ipam["type"], ipam["network_name"]) = (json!("whereabouts"), json!("x"));
    cache_with(&node, "separate", "net1", &ipam, &result);
    ipam["enable_overlapping_ranges"] = json!(false);
    ipam["addresses"] = json!([{"address": "10.0.0.250/24"}]);
    cache_with(&node, "solo", "net1", &ipam, &result);

    let outcome = pass(&node, &runtime).await;
    assert_eq!(
        held(&outcome),
        [
            "forced:net1:lan 10.0.0.1/24",
            "local:eth0:lan 10.0.0.4/24",
            "solo:net1:lan 10.0.0.5/24",
            "starting:net1:lan 10.0.0.2/24"
        ]
    );
    assert_eq!(outcome.attachments[3].pod, "ns/starting");
}

#[tokio::test]
async fn ended_pods_are_released_and_reported_as_gone() {
    let (node, runtime) = running(&["ends", "witness"]);
    import(&node, "dead", "dead", "10.0.0.1/24");
    import(&node, "ends", "ends", "10.0.0.2/24");
    assert_eq!(reasons(&pass(&node, &runtime).await), [("dead", "young"), ("ends", "young")]);
    node.cluster.age();
    node.netns.end("ends");
    runtime.list(&[]);
    assert_eq!(pass(&node, &runtime).await.released, 0, "perhaps the wrong runtime");
    runtime.list(&[ready("invisible", "")]);
    assert_eq!(reasons(&pass(&node, &runtime).await), [("dead", "blind"), ("ends", "blind")]);

    let witness = ready("witness", &node.netns.path("witness"));
    runtime.list(&[witness]);
    let claims = report(&node, &runtime).await.claims;
    assert!(matches!(&claims[..], [claim] if claim.imported && claim.gone), "{claims:?}");
    assert_eq!(reasons(&pass(&node, &runtime).await), [("dead", "gone"), ("ends", "gone")]);
    assert!(node.recorded().is_empty());
}

#[tokio::test]
async fn an_address_follows_its_pod_until_a_sandbox_has_another() {
    let (node, runtime) = running(&["db.1"]);
    let witness = node.witness();
    let replace = |by| {
        let listed = vec![witness.clone(), by];
        runtime.list(&listed);
        node.cluster.age();
    };
    import(&node, "db.1", "db", "10.0.0.1/24");
    pass(&node, &runtime).await;

    node.netns.end("db.1");
    replace(stopped("db.2"));
    assert_eq!(reasons(&pass(&node, &runtime).await), [("db.1", "known")]);
    replace(ready("db.2", &node.netns.alive("db.2").path));
    assert_eq!(held(&pass(&node, &runtime).await), ["db.2:net1:guess 10.0.0.1/24"]);
    assert_eq!(node.recorded(), ["db.2"]);

    node.netns.end("db.2");
    let mut given = imported(&node, "db.3", "db", &["10.0.0.200/24"]);
    given.set_origin(v1::Origin::Unspecified);
    node.cluster.hold(given);
    replace(ready("db.3", &node.netns.alive("db.3").path));
    assert_eq!(held(&pass(&node, &runtime).await), ["db.3:net1:guess 10.0.0.200/24"]);
}

#[tokio::test]
async fn without_a_listing_nothing_is_confirmed_or_released_even_after_a_reboot() {
    let (node, runtime) = running(&[]);
    import(&node, "new", "new", "10.0.0.1/24");
    let mut earlier = node.allocation("earlier", v1::Netns::default());
    earlier.boot_id = "earlier".into();
    earlier.set_origin(v1::Origin::Confirmed);
    node.cluster.hold(earlier);
    runtime.script(|_| Err(tonic::Status::unavailable("restarting")));
    let outcome = pass(&node, &runtime).await;
    assert_eq!(reasons(&outcome), [("new", "imported"), ("earlier", "listing-failed")]);
    assert_eq!(outcome.handovers_checked, None);
    runtime.list(&[]);
    assert_eq!(
        reasons(&pass(&node, &runtime).await),
        [("earlier", "earlier-boot"), ("new", "young")]
    );
}

#[tokio::test]
async fn a_handover_is_not_checked_while_a_container_may_be_missing() {
    let (node, runtime) = running(&["web"]);
    let fails_with = async |words: &str| {
        let outcome = pass(&node, &runtime).await;
        assert_eq!(outcome.handovers_checked, None);
        assert!(outcome.import_problem.as_ref().unwrap().contains(words), "{outcome:?}");
    };
    fs::write(node.cache().join("lan-gone-net1"), "").unwrap();
    assert!(pass(&node, &runtime).await.handovers_checked.is_some());
    for damaged in ["", "{}", "[7]"] {
        fs::write(node.cache().join("lan-web-net1"), damaged).unwrap();
        fails_with("lan-web-net1").await;
    }
    cache(&node, "web", "net1", "10.0.0.1/24");
    node.cluster.state().refuses = true;
    let mut reconciler = node.reconciler_of(&runtime);
    for lasts in [false, true] {
        let outcome = node.pass(&mut reconciler).await;
        assert_eq!((outcome.handovers_checked, outcome.import_problem.is_some()), (None, lasts));
    }
    fs::rename(node.cache().join("lan-web-net1"), node.cache().join("lan-web-net2")).unwrap();
    fails_with("differ from its name").await;
    fs::remove_dir_all(node.cache()).unwrap();
    fails_with("--cni-cache-dir").await;
}
