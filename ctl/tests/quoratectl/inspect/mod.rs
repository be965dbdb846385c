//! `audit-whereabouts`: what it finds, and what it must leave alone.

mod hostlocal;
mod input;
mod real;

use serde_json::{Value, json};

use crate::fake::{Ended, quoratectl, snapshot};
use crate::temporary_file;

fn definition(name: &str, mut ipam: Value) -> Value {
    ipam.as_object_mut().unwrap().entry("type").or_insert("whereabouts".into());
    // Definitions whose names begin alike are on one link.
    let main = json!({"type": "macvlan", "master": name.split('-').next(), "ipam": ipam});
    json!({"kind": "NetworkAttachmentDefinition", "metadata": {"namespace": "shop", "name": name},
        "spec": {"config": json!({"plugins": [main, {"type": "tuning"}]}).to_string()}})
}

fn record(kind: &str, name: &str, spec: Value) -> Value {
    json!({"apiVersion": "whereabouts.cni.cncf.io/v1alpha1", "kind": kind,
        "metadata": {"namespace": "kube-system", "name": name}, "spec": spec})
}

fn pool(name: &str, range: &str, entries: &[(i64, &str)]) -> Value {
    let entries = entries.iter().map(|(offset, pod)| match *pod {
        "" => (offset.to_string(), json!({"id": "c0ffee"})),
        pod => (
            offset.to_string(),
            json!({"id": "c0ffee", "podref": format!("shop/{pod}"), "ifname": "net1"}),
        ),
    });
    record("IPPool", name, json!({"range": range, "allocations": Value::from_iter(entries)}))
}

fn reservation(name: &str, pod: &str) -> Value {
    record("OverlappingRangeIPReservation", name, json!({"podref": format!("shop/{pod}")}))
}

/// `state` is a phase, or `Terminating`. A pod without addresses has no annotation.
fn pod(name: &str, state: &str, network: &str, ips: &[&str]) -> Value {
    let mut pod = json!({"kind": "Pod", "metadata": {"namespace": "shop", "name": name},
        "spec": {"nodeName": "worker-1"}, "status": {"phase": state}});
    if state == "Terminating" {
        pod["status"]["phase"] = "Running".into();
        pod["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z".into();
    }
    if !ips.is_empty() {
        let status = json!([{"name": "cbr0", "ips": ["10.244.0.9"], "default": true},
            {"name": format!("shop/{network}"), "interface": "net1", "ips": ips}]);
        pod["metadata"]["annotations"]["k8s.v1.cni.cncf.io/network-status"] =
            status.to_string().into();
    }
    pod
}

fn list(items: &[Value]) -> String {
    format!("{:#}", json!({"items": items, "kind": "List", "metadata": {"resourceVersion": ""}}))
}

async fn audit(file: impl AsRef<[u8]>, format: &str) -> Ended {
    let path = temporary_file(file);
    quoratectl(&["audit-whereabouts", "-f", path.path().to_str().unwrap(), "-o", format]).await
}

/// Kind, address and subjects of each finding. Also checks the exit code.
fn findings(ended: &Ended) -> Vec<String> {
    let report: Value = serde_json::from_str(&ended.stdout).expect(&ended.stderr);
    assert_eq!(ended.code, i32::from(report["healthy"] == false));
    let line = |one: &Value| {
        assert!(one["commands"][0].is_string(), "{one}");
        let words =
            [&one["kind"], &one["address"]].into_iter().chain(one["subjects"].as_array().unwrap());
        words.filter_map(Value::as_str).collect::<Vec<_>>().join(" ").replace("shop/", "")
    };
    report["findings"].as_array().unwrap().iter().map(line).collect()
}

async fn found(items: &[Value]) -> Vec<String> {
    findings(&audit(list(items), "json").await)
}

fn troubled() -> Vec<Value> {
    let entries = [
        (1, "a"),
        (2, "gone"),
        (3, "job"),
        (4, "a"),
        (5, "former"),
        (6, "new"),
        (7, ""),
        (256, "x"),
    ];
    vec![
        definition("blue", json!({"range": "10.0.0.0/24", "exclude": ["10.0.0.128/25"]})),
        pool("10.0.0.0-24", "10.0.0.0/24", &entries),
        reservation("10.0.0.2", "gone"),
        reservation("10.0.0.30", "forgotten"),
        pod("a", "Running", "blue", &["10.0.0.1"]),
        pod("b", "Running", "blue", &["10.0.0.1"]),
        pod("job", "Succeeded", "blue", &["10.0.0.3"]),
        pod("heir", "Running", "blue", &["10.0.0.5"]),
        pod("new", "Running", "blue", &["10.0.0.6"]),
        pod("old", "Terminating", "blue", &["10.0.0.6"]),
        pod("lost", "Running", "blue", &["10.0.0.20"]),
        pod("ending", "Terminating", "blue", &["10.0.0.21"]),
        pod("excluded", "Running", "blue", &["10.0.0.200"]),
    ]
}

#[tokio::test]
async fn each_wrong_address_is_reported_once() {
    let expected = [
        "duplicate 10.0.0.1 a b",
        "unrecorded 10.0.0.5 heir",
        "unrecorded 10.0.0.20 lost",
        "possibleDuplicate 10.0.0.6 new old",
        "leaked 10.0.0.2 gone",
        "leaked 10.0.0.3 job",
        "leaked 10.0.0.4 a",
        "leaked 10.0.0.30 forgotten",
        "unmanaged 10.0.0.21 ending",
        "unmanaged 10.0.0.200 excluded",
        "unchecked kube-system/10.0.0.0-24",
        "unchecked 10.0.0.7",
    ];
    let ended = audit(list(&troubled()), "json").await;
    assert_eq!((ended.code, findings(&ended)), (1, expected.map(String::from).to_vec()));
    snapshot("audit-whereabouts.json", &ended.stdout);
    snapshot("audit-whereabouts.table", &audit(list(&troubled()), "table").await.stdout);
}

#[tokio::test]
async fn everyday_life_raises_no_alarm() {
    let mut host = pod("host", "Running", "blue", &["10.0.0.1"]);
    host["spec"]["hostNetwork"] = true.into();
    let entries = [
        (1, "a"),
        (2, "starting"),
        (3, "ending"),
        (4, "virt-launcher-vm-x7k2p"),
        (5, ""),
        (6, "silent"),
    ];
    let items = [
        definition(
            "blue",
            json!({"range": "10.0.0.0/24", "addresses": [{"address": "10.0.0.99/24"}]}),
        ),
        definition("blue-fixed", json!({"Range": "10.0.0.1-10.0.0.1/24"})),
        pool("10.0.0.0-24", "10.0.0.0/24", &entries),
        pod("a", "Running", "blue", &["10.0.0.1", "10.0.0.99", "fe80::1"]),
        pod("finished", "Failed", "blue", &["10.0.0.1"]),
        host,
        pod("starting", "Pending", "", &[]),
        pod("ending", "Terminating", "blue", &["10.0.0.3", "10.0.0.99"]),
        pod("virt-launcher-vm-x7k2p", "Running", "blue", &["10.0.0.4"]),
        pod("virt-launcher-vm-b2b2b", "Running", "blue", &["10.0.0.4"]),
        pod("ancient", "Running", "blue", &["10.0.0.5"]),
        pod("silent", "Running", "", &[]),
        definition(
            "db",
            json!({"network_name": "db", "ipRanges": [{"range": "10.0.0.0/24"}, {"range": "fd00::/64"}]}),
        ),
        pool("db-10.0.0.0-24", "10.0.0.0/24", &[(1, "db-0")]),
        pool("db-fd00---64", "fd00::/64", &[(65_536, "db-0")]),
        reservation("db-fd00--1-0", "db-0"),
        pod("db-0", "Running", "db", &["10.0.0.1", "FD00:0::1:0"]),
        definition(
            "fast",
            json!({"network_name": "a-b", "range": "10.8.0.0/16", "node_slice_size": "/24"}),
        ),
        pool("a-b-worker-1-10.8.3.0-24", "10.8.3.0/24", &[(7, "sliced")]),
        pod("sliced", "Running", "fast", &["10.8.3.7"]),
        definition("moved", json!({"type": "quorate", "range": "10.9.0.0/24"})),
        pod("ours", "Running", "moved", &["10.9.0.1"]),
        json!({"apiVersion": "crd.projectcalico.org/v1", "kind": "IPPool", "spec": {"cidr": "10.244.0.0/16"}}),
    ];
    assert_eq!(found(&items).await, [""; 0]);
    snapshot("audit-whereabouts-healthy.table", &audit(list(&items), "table").await.stdout);
}

#[tokio::test]
async fn the_pool_that_records_the_pods_counts_whatever_its_name() {
    let old = |pool: Value| pool.to_string().replace(r#","ifname":"net1""#, "").parse().unwrap();
    let entries = [(1, "a"), (2, "gone")];
    let (named, unnamed) = (
        pool("red-10.9.0.0-24", "10.9.0.0/24", &entries),
        pool("10.9.0.0-24", "10.9.0.0/24", &entries),
    );
    let followed = ["leaked 10.9.0.2 gone", "unchecked blue"];
    for (name, pool, expected) in [
        // The name is in whereabouts.conf.
        ("", named, &followed[..]),
        // whereabouts is too old to read it.
        ("red", old(unnamed.clone()), &followed),
        // The name was added later, so a new pod can get the address.
        (
            "red",
            unnamed,
            &["unrecorded 10.9.0.1 a", "leaked 10.9.0.2 gone", "unchecked kube-system/10.9.0.0-24"],
        ),
    ] {
        let blue = definition("blue", json!({"range": "10.9.0.0/24", "network_name": name}));
        let items = [blue, pool, pod("a", "Running", "blue", &["10.9.0.1"])];
        assert_eq!(found(&items).await, expected, "{name:?}");
    }
}

#[tokio::test]
async fn overlaps_are_judged_by_what_keeps_the_addresses_apart() {
    let (duplicate, overlap) = ("duplicate 10.0.0.1 p q", "overlap a b");
    for (in_a, in_b, expected) in [
        (true, true, &[duplicate, "sharedRange a b"][..]),
        (true, false, &[duplicate, overlap]),
        (false, false, &["sharedRange a b"]),
    ] {
        let items = [
            definition("a", json!({"range": "10.0.0.0/24", "enable_overlapping_ranges": in_a})),
            definition("b", json!({"range": "10.0.0.0/25", "enable_overlapping_ranges": in_b})),
            definition("c", json!({"range": "10.0.0.0/23", "exclude": ["10.0.0.0/24"]})),
            pool("10.0.0.0-24", "10.0.0.0/24", &[(1, "p")]),
            pool("10.0.0.0-25", "10.0.0.0/25", &[(1, "q")]),
            pod("p", "Running", "a", &["10.0.0.1"]),
            pod("q", "Running", "b", &["10.0.0.1"]),
        ];
        assert_eq!(found(&items).await, expected, "{in_a} {in_b}");
    }
}

#[tokio::test]
async fn definitions_are_judged_one_by_one() {
    let entries: Vec<_> = (1..10).map(|offset| (offset, "p")).collect();
    let items = [
        definition("full", json!({"range": "10.0.0.0/28", "exclude": ["10.0.0.8/29", "10.0.0.2"]})),
        definition("tight", json!({"range": "10.0.0.0/28", "range_end": "10.0.0.10"})),
        definition("wide", json!({"range": "10.0.0.0/28", "range_end": "10.0.0.11"})),
        pool("10.0.0.0-28", "10.0.0.0/28", &entries),
        pod("p", "Pending", "", &[]),
        definition("eth1-a", json!({"range": "10.1.0.0/24", "network_name": "a"})),
        definition("eth1-b", json!({"range": "10.1.0.0/24", "network_name": "b"})),
        definition(
            "moved",
            json!({"range": "10.1.0.0/24", "network_name": "b", "type": "quorate"}),
        ),
        definition("broken", json!({"range": "10.1.0.0"})),
        definition("flat", json!({})),
    ];
    let expected = [
        "full full",
        "nearlyFull tight",
        "overlap eth1-a eth1-b",
        "overlap eth1-b moved",
        "unchecked broken",
        "unchecked flat",
    ];
    assert_eq!(found(&items).await, expected);
}

#[tokio::test]
async fn a_long_list_is_shortened_and_names_stay_text() {
    let entries: Vec<_> = (1..8).map(|offset| (offset, "--x'$(y)\u{1b}[2J")).collect();
    let file = list(&[pool("10.0.0.0-24", "10.0.0.0/24", &entries), pod("p", "Pending", "", &[])]);
    let command = r"describe pod -n shop 'x'\''$(y)\u{1b}[2J'";
    for (format, count) in [("table", 5), ("wide", 7)] {
        let text = audit(&file, format).await.stdout;
        assert_eq!(text.matches(command).count(), count, "{text}");
        assert!(text.contains("and 2 more") == (count == 5) && !text.contains('\u{1b}'));
    }
}
