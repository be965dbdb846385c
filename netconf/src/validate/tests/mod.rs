use serde_json::{Value, json};

use super::{Answer, Options, UsageError, answer};

mod agree;
mod files;
mod pods;
mod profiles;

fn judge(file: &str, json: bool, strict: bool) -> Answer {
    Options { file: "net.yaml".to_owned(), json, strict, ..Options::default() }
        .judge(file.as_bytes())
}

fn text(file: &str) -> (String, u8) {
    let answer = judge(file, false, false);
    (answer.stdout + &answer.stderr, answer.code)
}

fn network(ipam: Value) -> String {
    json!({"cniVersion": "1.1.0", "name": "blue", "type": "macvlan", "ipam": ipam}).to_string()
}

/// The whole output, as people see it.
#[test]
fn a_network_is_explained_key_by_key() {
    let file = network(json!({
        "type": "quorate", "range": "10.20.0.0/24", "range_end": "10.20.0.99",
        "exclude": ["10.20.0.0/28"], "gateway": "10.20.0.20", "network_name": "lab",
        "pools": [["v6", "v6-old"]], "routes": [{"dst": "10.0.0.0/8", "gw": "10.20.0.20"}],
        "addresses": [{"address": "192.0.2.1/24"}], "dns": {"nameservers": ["10.20.0.53"]},
        "addTimeoutMs": 3000, "statusOnExhaustion": true, "endpoints": ["q-0=10.0.0.9:7600"],
        "tls": {"caFile": "/ca", "certificateFile": "/cert", "keyFile": "/key"},
        "log_level": "loud", "kubernetes": {"kubeconfig": "/k"}, "identty": "db",
    }));
    let expected = "\
network blue
  cniVersion   1.1.0
  address 1    from 10.20.0.0/24, space lab
               10.20.0.1 to 10.20.0.99: 83 addresses, the lowest free one first
               gateway 10.20.0.20
               excludes 10.20.0.0/28
  address 2    from pool v6, else pool v6-old, space lab
               see `quoratectl pool list`
               see `quoratectl pool list`
  static       192.0.2.1/24, not reserved in the cluster
  routes       10.0.0.0/8 via 10.20.0.20
  nameservers  10.20.0.53
  servers      q-0=10.0.0.9:7600
  ADD timeout  3000 ms
  DEL timeout  5000 ms unless the node file sets another
  node file    /etc/cni/net.d/quorate.d/node.json
  certificates /ca, /cert, /key
  STATUS       fails while one of the pools is full
  log          standard error
  note         ipam.kubernetes is not needed: the cluster in the node file stores the addresses
  note         gateway=10.20.0.20 is not assigned to pods from 10.20.0.0/24
  warning      ipam.identty=\"db\" is an unknown field, and ignored: did you mean \"identity\"?
  warning      ipam.log_level=loud is unknown, using \"warn\": write error, warn, info, debug or trace

1 network: 0 errors, 2 warnings
";
    assert_eq!(text(&file), (expected.to_owned(), 0));
}

#[test]
fn exit_codes_tell_errors_from_warnings() {
    let fine = network(json!({"type": "quorate", "range": "10.0.0.0/24"}));
    let odd = network(json!({"type": "quorate", "range": "10.0.0.0/24", "x": 1}));
    let strict =
        network(json!({"type": "quorate", "range": "10.0.0.0/24", "x": 1, "strict": true}));
    let wrong = network(json!({"type": "quorate", "range": "10.0.0.0"}));
    for (file, lenient, by_option) in [(&fine, 0, 0), (&odd, 0, 1), (&strict, 2, 2), (&wrong, 2, 2)]
    {
        let codes = [false, true].map(|strict| judge(file, false, strict).code);
        assert_eq!(codes, [lenient, by_option], "{file}");
    }
}

#[test]
fn keys_that_never_reach_the_plugin_are_errors() {
    let ipam = r#""type": "quorate", "range": "10.5.0.0/24""#;
    let twice = format!(
        r#"{{"cniVersion": "1.0.0", "name": "a", "type": "macvlan",
            "ipam": {{{ipam}, "exclude": ["10.5.0.1/32"], "exclude": ["10.5.0.9/32"]}}}}"#
    );
    let definition = json!({"apiVersion": "k8s.cni.cncf.io/v1", "kind": "NetworkAttachmentDefinition",
        "metadata": {"name": "a"}, "spec": {"config": twice}});
    let above = format!(
        r#"{{"cniVersion": "1.0.0", "name": "a", "exclude": ["10.5.0.1/32"],
            "plugins": [{{"type": "macvlan", "ipam": {{{ipam}}}}}]}}"#
    );
    for (file, part) in [
        (definition.to_string(), "join the two"),
        (twice, "join the two"),
        (above, "move it into ipam"),
    ] {
        let answer = judge(&file, false, false);
        assert!(answer.code == 2 && answer.stdout.contains(part), "{answer:?}");
    }
}

#[test]
fn a_wrong_range_is_not_blamed_on_its_gateway() {
    let file = network(json!({
        "type": "quorate", "range": "10.3.0.0/24", "range_start": "10.4.0.5", "gateway": "10.3.0.1",
    }));
    let said = judge(&file, false, false).stdout;
    assert!(said.contains("ipam.range_start") && !said.contains("ipam.gateway"), "{said}");
}

#[test]
fn every_error_has_field_value_and_remedy() {
    let file = network(json!({
        "type": "quorate", "range": "10.0.0.0/24", "range_start": "10.0.1.1", "gateway": "foo",
        "ipRanges": [{"range": "fd00::/64", "exclude": ["fd00::/64"]}],
    }));
    let answer = judge(&file, true, false);
    assert_eq!(answer.code, 2);
    let document: Value = serde_json::from_str(&answer.stdout).unwrap();
    let errors = document["networks"][0]["errors"].as_array().unwrap();
    let shown: Vec<[&str; 3]> = errors
        .iter()
        .map(|error| ["field", "value", "remedy"].map(|key| error[key].as_str().unwrap()))
        .collect();
    assert_eq!(
        shown,
        [
            ["ipam.gateway", "foo", "not an IP address: write one such as 10.0.0.1 or fd00::1"],
            ["ipam.range_start", "10.0.1.1", {
                "not in 10.0.0.0/24: correct it, or set \"lenient\": true"
            }],
            ["range", "fd00::/64", "exclusions and gateways leave no address in it: remove some"],
        ]
    );
    assert_eq!(document["errors"], 3);
    let address = &document["networks"][0]["plan"]["addresses"][0];
    assert_eq!(address["choices"][0]["range"], "fd00::/64", "the rest is planned: {document}");
    assert_eq!(address["space"], "default");
}

#[test]
fn a_version_that_cannot_tell_the_result_is_an_error() {
    let ipam = json!({"type": "quorate", "range": "10.0.0.0/24", "addresses": [{"address": "10.9.9.9/8"}]});
    let file = json!({"name": "n", "ipam": ipam}).to_string();
    let (shown, code) = text(&file);
    assert_eq!(code, 2);
    assert!(
        shown.contains("error        CNI version 0.1.0 does not support more than 1"),
        "{shown}"
    );
    assert!(
        shown.contains("note         cniVersion=0.1.0 does not include CHECK, GC and STATUS"),
        "{shown}"
    );
}

const DEFINITIONS: &str = r#"
apiVersion: v1
kind: ConfigMap
metadata: {name: other}
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: storage, namespace: prod}
spec:
  config: |
    {"cniVersion": "1.1.0", "type": "macvlan", "ipam": {"type": "whereabouts",
     "range": "10.56.217.0/24", "enable_overlapping_ranges": false}}
---
apiVersion: v1
kind: List
items:
  - kind: NetworkAttachmentDefinition
    metadata: {name: on-disk}
    spec: {}
  - kind: NetworkAttachmentDefinition
    metadata: {name: chain}
    spec:
      config: '{"cniVersion": "1.1.0", "name": "chain-net", "plugins": [
        {"type": "bridge", "ipam": {"type": "host-local", "ranges": [[{"subnet": "10.9.0.0/30"}]]}},
        {"type": "tuning"},
        {"type": "sbr", "ipam": {"type": "dhcp"}}]}'
  - kind: NetworkAttachmentDefinition
    metadata: {name: broken}
    spec: {config: '{"a":'}
"#;

#[test]
fn definitions_and_lists_of_plugins_are_found_in_yaml() {
    let answer = judge(DEFINITIONS, true, false);
    let document: Value = serde_json::from_str(&answer.stdout).unwrap();
    let networks = document["networks"].as_array().unwrap();
    let shown = |network: &Value| {
        let of = |key: &str| network[key].as_str().unwrap().to_owned();
        (of("place"), of("name"))
    };
    let shown: Vec<(String, String)> = networks.iter().map(shown).collect();
    let expected = [
        ("NetworkAttachmentDefinition prod/storage", "storage"),
        ("NetworkAttachmentDefinition chain plugins[0] (bridge)", "chain-net"),
        ("NetworkAttachmentDefinition broken", ""),
    ];
    assert_eq!(shown, expected.map(|(place, name)| (place.to_owned(), name.to_owned())));
    assert_eq!(networks[0]["plan"]["addresses"][0]["space"], "own::10.56.217.0/24");
    let warning = networks[0]["warnings"][0]["text"].as_str().unwrap();
    assert_eq!(
        warning,
        "ipam.type=\"whereabouts\" must become \"quorate\" when you migrate the network"
    );
    let range = &networks[1]["plan"]["addresses"][0]["choices"][0];
    assert_eq!((&range["gateway"], &range["count"]), (&json!("10.9.0.1"), &json!("1")));
    let error = networks[2]["errors"][0]["text"].as_str().unwrap();
    assert!(error.starts_with("spec.config is not valid JSON"), "{error}");
    let skipped = document["skipped"].as_array().unwrap();
    for (line, part) in
        skipped
            .iter()
            .zip(["ConfigMap other is not a network", "on-disk has no spec", { "\"dhcp\"" }])
    {
        assert!(line.as_str().unwrap().contains(part), "{line}");
    }
    assert_eq!((skipped.len(), answer.code), (3, 2));
}

#[test]
fn a_file_without_networks_is_an_error() {
    for (file, part) in [
        ("", "contains no network for quorate"),
        ("{", "not valid JSON: line 1: the text ends too early"),
        ("a: [", "neither valid JSON nor YAML"),
        ("7", "must be an object, not 7"),
        ("kind: Pod", "contains no network for quorate: Pod is not a network"),
        (r#"{"name": "n", "ipam": {"type": "dhcp"}}"#, "uses the IPAM plugin \"dhcp\""),
        (r#"{"name": "n", "type": "loopback"}"#, "uses no IPAM"),
        (r#"{"name": "n", "plugins": [{"type": "tuning"}]}"#, "has no plugin with an ipam section"),
    ] {
        let (shown, code) = text(file);
        assert!(shown.contains(part), "{file}: {shown}");
        assert_eq!(code, 2, "{file}");
    }
}

#[test]
fn arguments_are_read_in_any_order() {
    let parse = |arguments: &[&str]| {
        let arguments: Vec<String> = arguments.iter().map(|text| (*text).to_owned()).collect();
        Options::parse(&arguments)
    };
    let all = Options { file: "f".to_owned(), json: true, strict: true, ..Options::default() };
    assert_eq!(parse(&["-o", "json", "f", "--strict"]), Ok(Some(all.clone())));
    assert_eq!(parse(&["f", "--strict", "--output=json"]), Ok(Some(all)));
    assert_eq!(parse(&["f", "-h"]), Ok(None));
    assert_eq!(parse(&["-"]).unwrap().unwrap().file, "-");
    assert_eq!(parse(&[]), Err(UsageError::NoFile));
    assert_eq!(parse(&["f", "g"]), Err(UsageError::SecondFile("g".to_owned())));
    assert_eq!(parse(&["f", "-o"]), Err(UsageError::Output(String::new())));
    assert_eq!(parse(&["f", "-x"]), Err(UsageError::Unknown("-x".to_owned())));
    let answer = |arguments: &[&str]| answer(arguments.iter().map(Into::into));
    assert!(answer(&[]).is_none() && answer(&["--help"]).is_none());
    assert_eq!(answer(&["validate", "--help"]).unwrap().code, 0);
    let missing = answer(&["validate", "/none/file"]).unwrap();
    assert!(
        missing.code == 2 && missing.stderr.contains("/none/file cannot be read"),
        "{missing:?}"
    );
}

#[test]
fn no_file_makes_it_panic() {
    let mut planned = 0;
    for bytes in crate::mutations::of(DEFINITIONS).take(3_000) {
        let options =
            Options { file: "f".to_owned(), json: true, strict: false, ..Options::default() };
        planned += usize::from(options.judge(&bytes).stdout.contains("\"plan\": {"));
    }
    assert!(planned > 300, "too few of the files are read at all: {planned}");
}

#[test]
fn a_file_without_networks_is_reported_in_a_whole_sentence() {
    let other = network(json!({"type": "static"}));
    let none = "quorate validate: net.yaml contains no network for quorate";
    for (file, why) in [
        ("", ""),
        (other.as_str(), ": the configuration uses the IPAM plugin \"static\""),
        ("{\"plugins\": []}", ": the configuration has no plugin with an ipam section"),
    ] {
        assert_eq!(text(file), (format!("{none}{why}\n"), 2));
    }
}

#[test]
fn bounds_of_host_local_beside_a_range_say_what_they_need() {
    let (shown, code) = text(&network(json!({"range": "10.0.0.0/24", "rangeStart": "10.0.0.9"})));
    assert_eq!(code, 2);
    let error = "ipam.rangeStart=\"10.0.0.9\" is host-local's and needs \"subnet\"";
    assert!(shown.contains(error) && shown.contains("range_start"), "{shown}");
}

#[test]
fn brackets_without_end_are_refused() {
    for bracket in ["[", "{ ", "- ", "[{a: "] {
        let (shown, code) = text(&format!("---\n{}", bracket.repeat(100_000)));
        assert_eq!(code, 2);
        assert!(shown.contains("more than 64 levels"), "{shown}");
    }
}

#[test]
fn a_misspelled_ipam_type_is_an_error_that_names_the_plugin() {
    for (written, meant) in
        [("quorat", "quorate"), ("Quorate", "quorate"), ("hostlocal", "host-local")]
    {
        let (text, code) = text(&network(json!({"type": written, "subnet": "10.0.0.0/24"})));
        let error =
            format!("ipam.type {written:?}: no IPAM plugin has this name. Did you mean {meant:?}?");
        assert!(text.contains(&error) && code == 2, "{text}");
        assert!(text.contains("10.0.0.1 to 10.0.0.254"), "the rest is checked too: {text}");
    }
    let (text, _) = text(&network(json!({"type": "quorate-test", "range": "10.0.0.0/24"})));
    assert!(text.contains("uses the IPAM plugin \"quorate-test\""), "{text}");
}

#[test]
fn all_errors_of_a_network_are_shown_at_once() {
    let ipam = json!({"type": "quorate", "addTimeoutMs": 5, "log_file": 7, "range": "10.0.0.0/99",
        "endpoints": ["q"]});
    let file = json!({"cniVersion": "9.9.9", "name": "a b", "type": "macvlan", "ipam": ipam});
    let answer = judge(&file.to_string(), true, false);
    let document: Value = serde_json::from_str(&answer.stdout).unwrap();
    let errors = document["networks"][0]["errors"].as_array().unwrap();
    let fields: Vec<&str> = errors.iter().map(|error| error["field"].as_str().unwrap()).collect();
    let expected = [
        "cniVersion",
        "name",
        "ipam.addTimeoutMs",
        "ipam.endpoints",
        "ipam.log_file",
        "ipam.range",
    ];
    assert_eq!(fields, expected, "{document}");
    assert_eq!(answer.code, 2);
}
