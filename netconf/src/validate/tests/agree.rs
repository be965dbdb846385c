//! An ADD and `quorate validate` accept the same configurations.

use serde_json::{Value, json};

use super::judge;
use crate::cni::args::Args;
use crate::cni::{Failure, Verb};
use crate::config::{Addressing, Error, Network};

/// What an ADD makes of it before it asks anybody: the request, or its error.
fn add(config: &str) -> Result<Addressing, Error> {
    let mut network = Network::parse(Verb::Add, config.as_bytes())?;
    Addressing::parse_for_add(&mut network, &Args::default())
}

#[test]
fn one_table_for_both() {
    let hop = json!([{"dst": "0.0.0.0/0", "gw": "10.0.0.1"}]);
    for (ipam, expected) in [
        (json!({"range": "10.0.0.0/24"}), Ok("")),
        (json!({"range": "10.0.0.0/24", "routes": hop}), Ok("10.0.0.1/32")),
        (json!({"range": "10.0.0.0/24", "routes": hop, "gateway": "10.0.0.1"}), Ok("")),
        (json!({"range": "10.0.0.0/24", "range_start": "10.0.0.2", "routes": hop}), Ok("")),
        (
            json!({"range": "10.0.0.0/24", "exclude": ["10.0.0.0/30"], "routes": hop}),
            Ok("10.0.0.0/30"),
        ),
        (json!({"subnet": "10.0.0.0/24", "exclude": ["10.0.0.0/28"]}), Ok("10.0.0.0/28")),
        (json!({"subnet": "10.0.0.0/24", "exclude": ["x"]}), Err("could not parse exclude")),
        (json!({"range": "10.0.0.0/24", "subnet": "10.0.0.0/24"}), Ok("")),
        (
            json!({"ranges": [[{"subnet": "10.0.0.0/24"}]], "gateway": "10.0.0.9"}),
            Ok("10.0.0.1/32"),
        ),
        (json!({"ranges": [[{"subnet": "fd00::/64", "gateway": "fe80::1"}]]}), Ok("fd00::1/128")),
        (
            json!({"range": "10.0.0.0/24", "routes": [{"dst": "0.0.0.0/0", "via": "x"}]}),
            Err("\"gw\"?"),
        ),
        (json!({"range": "10.0.0.0/24", "dns": {"nameserver": []}, "strict": true}), Ok("")),
        (json!({"range": "10.0.0.0/24", "exlude": [], "strict": true}), Err("did you mean")),
        (json!({"range": "10.0.0.0/24", "exclude": ["x"]}), Err("could not parse exclude")),
        (json!({"range": "10.0.0.0/24", "range_start": "10.0.0.255"}), Err("leaves no address")),
        (json!({"range": "10.0.0.0"}), Err("not a CIDR")),
        (json!({"pools": ["a b"]}), Err("not a valid pool name")),
        (json!({"pools": ["a"]}), Ok("")),
        (json!({"subnet": "10.0.0.0/24", "gateway": "10.9.9.9"}), Err("not in 10.0.0.0/24")),
        (json!({"subnet": "10.0.0.1/24"}), Err("has host bits set")),
        (json!({"gateway": "10.0.0.1"}), Err("no IP ranges specified")),
        (
            json!({"range": "10.0.0.0/24", "routes": [{"gw": "10.0.0.1"}]}),
            Err("routes[0].dst is missing"),
        ),
        (json!(7), Err("ipam must be an object")),
    ] {
        let config = json!({"cniVersion": "1.0.0", "name": "n", "ipam": ipam}).to_string();
        // As it is, and as an editor of Windows saves it.
        for file in [config.clone(), format!("\u{feff}{config}\r\n")] {
            let answer = judge(&file, true, false);
            let document: Value = serde_json::from_str(&answer.stdout).unwrap();
            let network = &document["networks"][0];
            match (add(&config), expected) {
                (Ok(addressing), Ok(exclude)) => {
                    assert_eq!(answer.code, 0, "{config}: {document}");
                    let slots = network["plan"]["addresses"].as_array().unwrap();
                    assert_eq!(slots.len(), addressing.slots.len(), "{config}");
                    let out = &slots[0]["choices"][0]["exclude"];
                    let out = out.as_array().into_iter().flatten().filter_map(Value::as_str);
                    assert_eq!(out.collect::<Vec<_>>().join(" "), exclude, "{config}");
                }
                (Err(error), Err(part)) => {
                    let failure = Failure::from(error);
                    assert!(failure.msg.contains(part), "{config}: {failure}");
                    assert_eq!(network["errors"][0]["text"], failure.msg, "{config}");
                    assert_eq!(answer.code, 2);
                }
                (got, _) => panic!("{config}: {got:?}"),
            }
        }
    }
}

#[test]
fn a_misspelled_key_reaches_whoever_looks_at_either_output() {
    let config = json!({"name": "n", "ipam": {"range": "10.0.0.0/24", "prboe": true}});
    let part = "ipam.prboe=true is an unknown field, and ignored: did you mean \"probe\"?";
    let for_people = judge(&config.to_string(), false, false);
    assert!(for_people.stdout.contains(part) && for_people.code == 0, "{for_people:?}");
    let for_programs = judge(&config.to_string(), true, false);
    assert!(for_programs.stderr.contains(part), "{for_programs:?}");
    assert_eq!(judge(&config.to_string(), true, true).code, 1);
    let beside = json!({"name": "n", "probe": true, "ipam": {"range": "10.0.0.0/24"}});
    let answer = judge(&beside.to_string(), false, false);
    assert!(answer.stdout.contains("probe=true has no effect in this place"), "{answer:?}");
}

#[test]
fn what_would_fail_on_a_node_is_an_error() {
    let ipam = json!({"range": "10.0.0.0/24", "endpoints": ["q0=localhost:7600"]});
    let answer = judge(&json!({"name": "n", "ipam": ipam}).to_string(), false, false);
    assert!(answer.code == 2 && answer.stdout.contains("does not use DNS"), "{answer:?}");

    let config = json!({"name": "n", "ipam": {"range": "10.0.0.0/24"}}).to_string();
    let object = json!({"apiVersion": "k8s.cni.cncf.io/v1", "kind": "NetworkAttachmentDefinition",
        "metadata": {"name": "n"}, "spec": {"Config": config}});
    let answer = judge(&object.to_string(), false, false);
    assert!(answer.code == 2 && answer.stdout.contains("spec.Config"), "{answer:?}");
}
