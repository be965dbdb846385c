//! Clusters as they really are: with missing definitions, incomplete annotations and the faults of whereabouts.

use serde_json::{Value, json};

use super::{audit, definition, findings, found, list, pod, pool, reservation};

fn annotated(mut pod: Value, wanted: &str, status: Value) -> Value {
    pod["metadata"]["annotations"] = json!({
        "k8s.v1.cni.cncf.io/networks": wanted, "k8s.v1.cni.cncf.io/network-status": status.to_string(),
    });
    pod
}

#[tokio::test]
async fn pods_of_a_missing_definition_are_judged_by_their_addresses() {
    let items = [
        definition("new", json!({"range": "10.0.0.0/24"})),
        pool("10.0.0.0-24", "10.0.0.0/24", &[(4, "a"), (5, "kept")]),
        pod("a", "Running", "new", &["10.0.0.4"]),
        pod("twin", "Running", "old", &["10.0.0.4", "fe80::1"]),
        pod("kept", "Running", "old", &["10.0.0.5", "fe80::1"]),
        pod("lost", "Running", "old", &["10.0.0.6"]),
        // No range has their address, and it may be of host-local.
        pod("x", "Running", "old", &["10.7.0.1"]),
        pod("y", "Running", "old", &["10.7.0.1"]),
        // Two networks have this range.
        definition("one", json!({"range": "10.1.0.0/24", "network_name": "one"})),
        definition("two", json!({"range": "10.1.0.0/24", "network_name": "two"})),
        pool("one-10.1.0.0-24", "10.1.0.0/24", &[(1, "p")]),
        pod("p", "Running", "one", &["10.1.0.1"]),
        pod("q", "Running", "old", &["10.1.0.1"]),
    ];
    let expected = [
        "duplicate 10.0.0.4 a twin",
        "unrecorded 10.0.0.6 lost",
        "possibleDuplicate 10.1.0.1 p q",
        "possibleDuplicate 10.7.0.1 x y",
        "unchecked old",
    ];
    assert_eq!(found(&items).await, expected);
}

#[tokio::test]
async fn addresses_outside_the_records_are_compared_on_their_link() {
    let items = [
        definition("eth1-blue", json!({"range": "10.0.0.0/24"})),
        definition("eth1-static", json!({"type": "static"})),
        definition("eth2-static", json!({"type": "static"})),
        pool("10.0.0.0-24", "10.0.0.0/24", &[(4, "a")]),
        pod("a", "Running", "eth1-blue", &["10.0.0.4"]),
        pod("beside", "Running", "eth1-static", &["10.0.0.4"]),
        pod("apart", "Running", "eth2-static", &["10.0.0.4"]),
        // The definition had another range before.
        pod("x", "Running", "eth1-blue", &["10.7.0.1"]),
        pod("y", "Running", "eth1-blue", &["10.7.0.1"]),
    ];
    assert_eq!(found(&items).await, ["duplicate 10.0.0.4 a beside", "duplicate 10.7.0.1 x y"]);
}

#[tokio::test]
async fn a_record_is_leaked_only_if_its_pod_shows_what_it_has_instead() {
    let default =
        json!({"name": "cbr0", "interface": "eth0", "ips": ["10.244.0.9"], "default": true});
    let on =
        |interface, ips: &[&str]| json!({"name": "shop/blue", "interface": interface, "ips": ips});
    let leaked = ["leaked 10.0.0.1 a"];
    for (wanted, more, expected) in [
        ("blue", vec![], &[][..]),
        (r#"[{"name": "blue", "namespace": "shop"}]"#, vec![], &[]),
        ("shop/blue@net1, blue", vec![on("net2", &["10.9.0.1"])], &[]),
        ("blue", vec![on("net1", &[])], &[]),
        ("blue", vec![on("net1", &["fe80::1"])], &[]),
        ("blue", vec![on("net1", &["fd00::1"])], &[]),
        ("", vec![], &leaked),
        ("blue", vec![on("net2", &["10.9.0.1"])], &leaked),
        ("blue,red", vec![on("net1", &["10.9.0.1"])], &leaked),
    ] {
        let status = Value::from_iter([default.clone()].into_iter().chain(more));
        let items = [
            definition("blue", json!({"range": "10.0.0.0/24"})),
            pool("10.0.0.0-24", "10.0.0.0/24", &[(1, "a")]),
            annotated(pod("a", "Running", "", &[]), wanted, status.clone()),
        ];
        assert_eq!(found(&items).await, expected, "{wanted} {status}");
    }
}

#[tokio::test]
async fn a_pod_that_shows_no_address_is_no_certain_duplicate() {
    let items = [
        definition("blue", json!({"range": "10.0.0.0/24"})),
        pool("10.0.0.0-24", "10.0.0.0/24", &[(1, "silent")]),
        pod("silent", "Running", "", &[]),
        pod("a", "Running", "blue", &["10.0.0.1"]),
    ];
    assert_eq!(found(&items).await, ["possibleDuplicate 10.0.0.1 a silent"]);
}

#[tokio::test]
async fn a_pod_with_neither_an_address_nor_a_record_is_named() {
    let items = [
        definition("blue", json!({"range": "10.0.0.0/24"})),
        pool("10.0.0.0-24", "10.0.0.0/24", &[]),
        annotated(pod("silent", "Running", "", &[]), "blue", json!([])),
        annotated(pod("starting", "Pending", "", &[]), "blue", json!([])),
    ];
    let ended = audit(list(&items), "json").await;
    assert_eq!(findings(&ended), ["unchecked blue"]);
    assert!(ended.stdout.contains("(shop/silent)"), "{}", ended.stdout);
}

#[tokio::test]
async fn offsets_of_ipv6_are_read_as_whereabouts_writes_them() {
    let items = [
        definition("half", json!({"range": "fd55::/64", "range_start": "fd55::c000:0:0:1"})),
        pool("fd55---64", "fd55::/64", &[(-0x3fff_ffff_ffff_ffff, "a"), (-2, "gone")]),
        pod("a", "Running", "half", &["fd55::c000:0:0:1"]),
        definition("wide", json!({"range": "fd66::/48", "range_start": "fd66:0:0:7::5"})),
        pool("fd66---48", "fd66::/48", &[(5, "b"), (6, "gone")]),
        pod("b", "Running", "wide", &["fd66:0:0:7::5"]),
    ];
    let ended = audit(list(&items), "json").await;
    let expected = ["leaked fd55::ffff:ffff:ffff:fffe gone", "leaked fd66:0:0:7::6 gone"];
    assert_eq!(findings(&ended), expected);
    assert!(ended.stdout.contains("{.spec.allocations.-2}"), "{}", ended.stdout);
}

#[tokio::test]
async fn a_reservation_protects_an_address_from_definitions_that_look_at_it() {
    for (owner, looks, expected) in
        [("a", true, "unmanaged"), ("gone", true, "unrecorded"), ("a", false, "unrecorded")]
    {
        let items = [
            definition("blue", json!({"range": "10.0.0.0/24"})),
            definition(
                "blue-2",
                json!({"range": "10.0.0.0/24", "enable_overlapping_ranges": looks}),
            ),
            pool("10.0.0.0-24", "10.0.0.0/24", &[]),
            reservation("10.0.0.2", owner),
            pod("a", "Running", "blue", &["10.0.0.2"]),
        ];
        assert_eq!(found(&items).await, [format!("{expected} 10.0.0.2 a")], "{owner} {looks}");
    }
}

#[tokio::test]
async fn a_pod_with_the_address_of_the_gateway_is_reported_unless_it_was_meant() {
    for (network, expected) in [("blue", &["gateway 10.0.0.1 a"][..]), ("blue-router", &[])] {
        let items = [
            definition("blue", json!({"range": "10.0.0.0/24", "gateway": "10.0.0.1"})),
            definition("blue-router", json!({"range": "10.0.0.1-10.0.0.1/24"})),
            pool("10.0.0.0-24", "10.0.0.0/24", &[(1, "a")]),
            pod("a", "Running", network, &["10.0.0.1"]),
        ];
        assert_eq!(found(&items).await, expected, "{network}");
    }
}

#[tokio::test]
async fn a_namespace_that_the_files_may_lack_has_no_leaks() {
    let of = |namespace: &str| {
        let mut pod = pod("other", "Running", "", &[]);
        pod["metadata"]["namespace"] = namespace.into();
        pod
    };
    let mut items = vec![
        definition("blue", json!({"range": "10.0.0.0/24"})),
        pool("10.0.0.0-24", "10.0.0.0/24", &[(1, "a")]),
        of("kube-system"),
    ];
    let table = audit(list(&items), "table").await.stdout;
    assert!(table.contains("No problem was found in what could be checked"), "{table}");
    assert_eq!(found(&items).await, ["unchecked 10.0.0.1 a"]);
    items.push(of("monitoring"));
    assert_eq!(found(&items).await, ["leaked 10.0.0.1 a"]);
    let page = json!({"kind": "List", "metadata": {"continue": "more"}, "items": items});
    assert_eq!(findings(&audit(page.to_string(), "json").await), ["unchecked 10.0.0.1 a"]);
}
