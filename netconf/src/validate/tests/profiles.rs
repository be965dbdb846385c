//! Profiles for DRANET.

use serde_json::json;

use super::text;

const VALUES: &str = "clusterName: east\ndra:\n  enabled: true\n  profiles:\n    rail0: {pools: [[rail0]]}\n    removed: null\n";

#[test]
fn values_and_their_config_map_have_the_same_profiles() {
    let map = json!({"kind": "ConfigMap", "metadata": {"name": "quorate-dra"}, "data": {"profiles.yaml": VALUES}});
    for (file, place) in [(VALUES, ""), (&map.to_string(), "ConfigMap quorate-dra ")] {
        let (shown, code) = text(file);
        assert!(shown.starts_with(&format!("network rail0, {place}dra.profiles\n")), "{shown}");
        for part in [
            "from pool rail0",
            "ADD timeout  8000 ms\n",
            "DEL timeout  2000 ms\n",
            "1 network: 0 errors, 0 warnings",
        ] {
            assert!(code == 0 && shown.contains(part), "{part}: {shown}");
        }
    }
}

#[test]
fn mistakes_in_profiles_are_named() {
    for (profiles, code, cause) in [
        ("{a: {range: x}}", 2, "ipam.range \"x\""),
        ("{a: {}}", 2, "no IP ranges specified"),
        ("{a: rail0}", 2, "ipam must be"),
        ("{a/b: {pools: [p]}}", 2, "invalid network name"),
        ("{a: {ipam: {pools: [p]}}}", 2, "remove the key ipam"),
        ("{a: {type: whereabouts, range: 10.0.0.0/24}}", 2, "always uses quorate"),
        ("{a: {pools: [p], NodeFile: /x}}", 2, "ipam.nodeFile: a profile always uses"),
        (
            "{a: {pools: [p], endpoints: ['q=10.0.0.1:7600']}}",
            2,
            "ipam.endpoints: a profile always uses",
        ),
        ("[{pools: [p]}]", 2, "must have a name for each profile"),
        ("{a: {pools: [p]}, a: {pools: [q]}}", 2, "line 2: duplicate"),
        ("{a: {pools: [p], pools: [q]}}", 2, "line 2: duplicate"),
        ("\n    a: {pools: [p]}\n  b: {pools: [q]}", 2, "unknown key \"b\""),
        ("\n  a: {pools: [p]}", 2, "unknown key \"a\""),
        ("{a: {addresses: [address: 10.0.0.5/24]}}", 2, "every claim the same addresses"),
        ("{}", 2, "dra.profiles is missing or empty"),
        ("{a: {pools: [p], addTimeoutMs: 10000}}", 0, "too long for DRANET: 8000 is used"),
        ("{a: {pools: [p], delTimeoutMs: 1000}}", 0, "a release does not read the profile"),
        ("{a: {pools: [p], dns: {domain: d}}}", 0, "DRANET does not set DNS"),
        (
            "{a: {pools: [p], routes: [{dst: 10.0.0.0/8, mtu: 9000}]}}",
            0,
            "which DRANET does not set",
        ),
    ] {
        let values = format!("dra:\n  profiles: {profiles}\n");
        let map = json!({"kind": "ConfigMap", "data": {"profiles.yaml": values}});
        for (shown, found) in [text(&values), text(&map.to_string())] {
            assert!(found == code && shown.contains(cause), "{profiles}: {found} {shown}");
            assert!(!shown.contains("when you migrate"), "{shown}");
        }
    }
    assert!(text("dra:\nprofiles: {a: {pools: [p]}}\n").0.contains("indented under the key dra"));
}
