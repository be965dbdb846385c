//! Files as people save and export them.

use serde_json::{Value, json};

use super::{judge, text};
use crate::validate::Options;

const DEFINITION: &str = "\
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata:
  name: blue
spec:
  config: |
    {
      \"cniVersion\": \"1.1.0\",
      \"type\": \"macvlan\",
      \"ipam\": {\"type\": \"quorate\", \"range\": \"10.0.0.0/24\"}
    }
";

/// Text, and exit code.
fn shown(bytes: &[u8]) -> (String, u8) {
    let answer = Options { file: "f".to_owned(), json: false, strict: false, ..Options::default() }
        .judge(bytes);
    (answer.stdout + &answer.stderr, answer.code)
}

#[test]
fn every_encoding_and_line_ending_gives_the_same_answer() {
    let plain = shown(DEFINITION.as_bytes());
    assert_eq!(plain.1, 0, "{}", plain.0);
    for text in [DEFINITION.to_owned(), DEFINITION.replace('\n', "\r\n")] {
        let le: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let be: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
        for bytes in [
            text.as_bytes().to_vec(),
            [b"\xef\xbb\xbf", text.as_bytes()].concat(),
            [b"\xff\xfe", &le[..]].concat(),
            [b"\xfe\xff", &be[..]].concat(),
        ] {
            assert_eq!(shown(&bytes), plain);
        }
    }
    let (text, code) = shown(b"# f\xfcr Pods\nkind: Pod\n");
    assert!(code == 2 && text.contains("line 1 is not UTF-8"), "{text}");
}

#[test]
fn what_is_wrong_inside_a_definition_is_named_with_its_line_in_the_file() {
    for (from, to, expected) in [
        ("\"macvlan\",", "\"macvlan\", // main", "line 9: a comment"),
        ("\"10.0.0.0/24\"}", "\"10.0.0.0/24\",}", "line 10: a comma before a closing bracket"),
        ("\"type\": \"macvlan\"", "'type': \"macvlan\"", "line 9: a single quote"),
        ("\"macvlan\",", "\"macvlan\"", "line 10: expected `,` or `}`"),
    ] {
        let (text, code) = text(&DEFINITION.replace(from, to));
        assert!(code == 2 && text.contains(expected), "{to}: {text}");
    }
}

#[test]
fn a_configuration_that_is_an_object_is_judged_and_refused_as_kubernetes_does() {
    let file = "kind: NetworkAttachmentDefinition\nmetadata: {name: blue}\nspec:\n  config:\n    \
                type: macvlan\n    ipam: {type: quorate, range: 10.0.0.0/24}\n";
    let (text, code) = text(file);
    assert!(text.contains("spec.config is an object, which Kubernetes refuses"), "{text}");
    assert!(text.contains("10.0.0.1 to 10.0.0.254") && code == 2, "{text}");
}

#[test]
fn networks_without_ipam_are_skipped_in_an_export() {
    let item = |name: &str, config: Value| {
        json!({"kind": "NetworkAttachmentDefinition", "metadata": {"name": name, "namespace": "n"},
            "spec": {"config": config.to_string()}})
    };
    let file = json!({"kind": "List", "items": [
        item("a", json!({"type": "macvlan", "ipam": {}})),
        item("b", json!({"type": "ovn-k8s-cni-overlay", "topology": "layer2"})),
        item("c", json!({"type": "macvlan", "IPAM": {"Type": "whereabouts", "range": "10.0.0.0/24"}})),
        item("d", json!({"plugins": [{"type": "bridge", "ipam": {"type": ""}}, {"type": "tuning"}]})),
    ]});
    let answer = judge(&file.to_string(), true, false);
    let document: Value = serde_json::from_str(&answer.stdout).unwrap();
    assert_eq!(answer.code, 0, "{document}");
    assert_eq!(document["networks"].as_array().unwrap().len(), 1);
    let skipped = document["skipped"].as_array().unwrap();
    assert_eq!(skipped.len(), 3, "{skipped:?}");
    assert!(skipped[0].as_str().unwrap().contains("n/a uses no IPAM"), "{skipped:?}");
}

#[test]
fn documents_of_every_kind_stand_in_one_file() {
    let one = json!({"kind": "NetworkAttachmentDefinition", "metadata": {"name": "a"},
        "spec": {"config": "{\"ipam\": {\"range\": \"10.0.0.0/24\"}}"}})
    .to_string();
    for file in [
        format!("{one}\n{one}"),
        format!("[{one}, {one}]"),
        format!("{one}\n---\n{one}\n"),
        format!("---\n{one}\n---\n{DEFINITION}...\n"),
    ] {
        let (text, code) = text(&file);
        assert!(
            code == 0 && text.ends_with("2 networks: 0 errors, 0 warnings\n"),
            "{file}: {text}"
        );
    }
    let plain = r#"{"name": "n", "ipam": {"range": "10.0.0.0/24"}}"#;
    let (text, code) = text(&format!("{plain}{plain}"));
    assert!(code == 2 && text.contains("trailing characters"), "as an ADD: {text}");
}

#[test]
fn objects_of_operators_are_read_or_say_what_to_write() {
    let ipam = r#"{"type": "whereabouts", "range": "10.0.0.0/24"}"#;
    let raw = format!(r#"{{"cniVersion": "1.0.0", "type": "ipvlan", "ipam": {ipam}}}"#);
    let network = |additional: Value| {
        json!({"kind": "Network", "apiVersion": "operator.openshift.io/v1",
            "metadata": {"name": "cluster"}, "spec": {"additionalNetworks": [additional]}})
    };
    for (file, expected, code) in [
        (
            json!({"kind": "SriovNetwork", "metadata": {"name": "s"}, "spec": {"ipam": ipam}}),
            { "network s, SriovNetwork s\n" },
            0,
        ),
        (
            json!({"kind": "MacvlanNetwork", "metadata": {"name": "m"}, "spec": {"ipam": ipam}}),
            { "10.0.0.1 to 10.0.0.254: 254 addresses" },
            0,
        ),
        (json!({"kind": "MacvlanNetwork", "spec": {}, "ipam": ipam}), "ipam is beside spec", 2),
        (
            json!({"kind": "SriovNetwork", "spec": {"ipam": "{"}}),
            "spec.ipam is not valid JSON: line 1",
            2,
        ),
        (json!({"kind": "SriovNetwork", "spec": {"vlan": 7}}), "has no network with an IPAM", 2),
        (
            network(json!({"name": "r", "type": "Raw", "rawCNIConfig": raw})),
            { "network r, Network cluster additionalNetworks[0] r\n" },
            0,
        ),
        (
            network(json!({"name": "d", "simpleMacvlanConfig": {"master": "eth1"}})),
            { "gets its addresses from DHCP: to use quorate, set type Raw and rawCNIConfig" },
            2,
        ),
        (
            json!({"type": "multus", "delegates": [{"name": "n", "ipam": {"range": "10.0.0.0/24"}}]}),
            { "network n, delegates[0]\n" },
            0,
        ),
    ] {
        let (text, got) = text(&file.to_string());
        assert!(text.contains(expected) && got == code, "{file}: {text}");
    }
}

#[test]
fn networks_on_two_vlans_with_one_subnet_are_told_of_network_name() {
    let network = |name: &str, vlan: u32, ipam: Value| {
        let config = json!({"type": "macvlan", "master": format!("eth0.{vlan}"), "ipam": ipam});
        json!({"kind": "NetworkAttachmentDefinition", "metadata": {"name": name},
            "spec": {"config": config.to_string()}})
    };
    let shown = |a: Value, b: Value| {
        let file = json!([a, b]).to_string();
        let answer = judge(&file, true, false);
        assert_eq!(answer.code, 0, "{}", answer.stderr);
        answer.stderr.matches("which is on another link").count()
    };
    let subnet = |kind: &str| json!({"type": kind, "subnet": "10.0.0.0/24"});
    let named = json!({"type": "quorate", "subnet": "10.0.0.0/24", "network_name": "b"});
    for kind in ["host-local", "quorate"] {
        assert_eq!(shown(network("a", 10, subnet(kind)), network("b", 20, subnet(kind))), 2);
        assert_eq!(shown(network("a", 10, subnet(kind)), network("b", 10, subnet(kind))), 0);
        assert_eq!(shown(network("a", 10, subnet(kind)), network("b", 20, named.clone())), 0);
    }
}

#[test]
fn input_beyond_the_limits_is_refused_at_once() {
    let many = |key: &str, value: Value| {
        let ipam = json!({"range": "10.0.0.0/24", key: value});
        json!({"name": "n", "ipam": ipam}).to_string()
    };
    let nets: Vec<String> = (0..300).map(|n| format!("10.0.{}.{}", n / 256, n % 256)).collect();
    let routes: Vec<Value> = (0..1_001).map(|_| json!({"dst": "10.0.0.0/8"})).collect();
    let junk: serde_json::Map<String, Value> =
        (0..60_000).map(|n| (format!("exclud{n}"), json!(n))).collect();
    let mut crowded = json!({"name": "n", "ipam": {"range": "10.0.0.0/24", "dns": junk.clone()}});
    crowded["ipam"].as_object_mut().unwrap().extend(junk);
    for (file, expected) in [
        (many("exclude", json!(nets)), "ipam.exclude has 300 elements: at most 256 are allowed"),
        (many("routes", json!(routes)), "ipam.routes has 1001 elements: at most 1000 are allowed"),
        (many("x", json!("x".repeat(1 << 20))), "longer than 1048576 bytes"),
        (crowded.to_string(), "longer than 1048576 bytes"),
        (many(&"x".repeat(100_000), json!(7)), "0 errors, 1 warning"),
    ] {
        let started = std::time::Instant::now();
        let (text, _) = text(&file);
        assert!(text.contains(expected), "{}", text.chars().take(400).collect::<String>());
        assert!(text.len() < 10_000 && started.elapsed().as_secs() < 5, "{:?}", started.elapsed());
    }
}
