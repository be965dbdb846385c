//! Whatever a configuration says about addresses takes effect, or an ADD is refused.
//!
//! Each key is tried in each spelling, in each place of each notation. That is few enough to try them all.

use std::net::IpAddr;

use quorate_proto::v1;
use serde_json::{Value, json};

use super::address::{parse_cidr, parse_ip};
use super::{Addressing, Error, Network};
use crate::cni::Verb;
use crate::cni::args::Args;

/// The address that each setting keeps from pods.
const KEPT: &str = "10.5.0.7";

/// The ways to write one range, each with the places that can take a key.
fn notations() -> [(Value, &'static [&'static str]); 5] {
    let (range, subnet) = (json!({"range": "10.5.0.0/24"}), json!({"subnet": "10.5.0.0/24"}));
    [
        (
            json!({"range": "10.5.0.0/24", "kubernetes": {}}),
            &["", "/ipam", "/ipam/kubernetes", "/args", "/args/cni", "/runtimeConfig"],
        ),
        (json!({"range": "10.5.0.1-10.5.0.200/24"}), &["", "/ipam"]),
        (subnet.clone(), &["", "/ipam"]),
        (json!({"ipRanges": [range]}), &["", "/ipam", "/ipam/ipRanges/0"]),
        (json!({"ranges": [[subnet]]}), &["", "/ipam", "/ipam/ranges/0/0"]),
    ]
}

/// Keys, each with a value that keeps [`KEPT`] from pods.
fn settings() -> Vec<(&'static str, Value)> {
    vec![
        ("exclude", json!([KEPT])),
        ("exclude", json!(["10.5.0.0/28"])),
        ("exclude", json!(["10.5.0.1-10.5.0.9"])),
        ("exclude", json!(["10.5.0.3,10.5.0.7"])),
        ("exclude", json!("10.5.0.0/28")),
        ("gateway", json!(KEPT)),
        ("range_start", json!("10.5.0.100")),
        ("range_end", json!("10.5.0.5")),
        ("rangeStart", json!("10.5.0.100")),
        ("rangeEnd", json!("10.5.0.5")),
        ("routes", json!([{"dst": "0.0.0.0/0", "gw": KEPT}])),
        ("routes", json!([{"dst": "0.0.0.0/0", "via": KEPT}])),
        ("addresses", json!([{"address": "10.5.0.7/24"}])),
        ("addresses", json!([{"address": "10.5.0.250/24", "gw": KEPT}])),
    ]
}

/// The key, and the key with each slip of the finger.
fn spellings(key: &str) -> Vec<String> {
    let mut all = vec![key.to_owned(), key.to_uppercase(), format!("{key}s"), format!(" {key}")];
    for at in 0..key.len() {
        let (before, rest) = key.split_at(at);
        let (letter, after) = rest.split_at(1);
        all.extend([format!("{before}{after}"), format!("{before}{letter}{rest}")]);
        all.extend(
            after.split_at_checked(1).map(|(next, end)| format!("{before}{next}{letter}{end}")),
        );
    }
    all
}

fn add(config: &Value) -> Result<Addressing, Error> {
    let mut network = Network::parse(Verb::Add, config.to_string().as_bytes())?;
    Addressing::parse_for_add(&mut network, &Args::default())
}

fn network(ipam: &Value) -> Value {
    json!({"cniVersion": "1.0.0", "name": "blue", "type": "macvlan", "ipam": ipam,
        "args": {"cni": {}}, "runtimeConfig": {}})
}

fn may_assign(addressing: &Addressing, address: IpAddr) -> bool {
    addressing.range_of(address).is_some_and(|v1::InlineRange { exclude, gateway, .. }| {
        let mut excluded = exclude.iter().filter_map(|net| parse_cidr(net));
        parse_ip(gateway) != Some(address) && !excluded.any(|net| net.contains(&address))
    })
}

#[test]
fn each_key_in_each_place_keeps_its_address_back_or_is_refused() {
    let (kept, mut refused, mut served) = (KEPT.parse().unwrap(), 0, 0);
    for (ipam, places) in notations() {
        assert!(may_assign(&add(&network(&ipam)).unwrap(), kept), "{ipam}");
        for (key, value) in settings() {
            for (place, key) in
                spellings(key).iter().flat_map(|key| places.iter().map(move |it| (it, key)))
            {
                let mut config = network(&ipam);
                config.pointer_mut(place).unwrap()[key] = value.clone();
                match add(&config) {
                    Ok(addressing) => {
                        assert!(!may_assign(&addressing, kept), "{config}");
                        served += 1;
                    }
                    Err(_) => refused += 1,
                }
            }
        }
    }
    assert!(served > 50 && refused > 50, "{served} served, {refused} refused");
}

#[test]
fn a_refusal_names_the_key_and_its_advice_works() {
    for (keys, start) in [
        (
            json!({"excludes": [KEPT]}),
            r#"ipam.excludes=["10.5.0.7"] is an unknown field: did you mean "exclude"?"#,
        ),
        (json!({"skip": [KEPT]}), r#"ipam.skip=["10.5.0.7"] is an unknown field"#),
        (json!({"netwrk_name": "lab"}), "ipam.netwrk_name="),
        (json!({"network_name": "a", "space": "b"}), "ipam.network_name=a has no effect"),
        (
            json!({"exclude": ["10.6.0.0/28"]}),
            "ipam.exclude=10.6.0.0/28 has no addresses in common",
        ),
        (json!({"gateway": "fd00::1"}), "ipam.gateway=fd00::1 is the gateway of no range"),
        (json!({"subnet": "10.5.0.0/24", "rangeStart": "10.5.0.9"}), "ipam.rangeStart="),
        (json!({"ranges": [[{"subnet": "10.5.0.0/24", "gateway": KEPT}]]}), "ipam.ranges[0]="),
        (json!({"routes": [{"dst": "0.0.0.0/0", "metric": 9}]}), "ipam.routes[0].metric=9"),
    ] {
        let mut config = network(&keys);
        config["ipam"]["range"] = json!("10.5.0.0/24");
        let text = add(&config).unwrap_err().to_string();
        assert!(text.starts_with(start) && text.contains(r#""lenient": true"#), "{text}");
        config["ipam"]["lenient"] = json!(true);
        add(&config).unwrap();
    }
}

#[test]
fn other_words_for_a_gateway_a_request_or_a_section_are_refused() {
    for (place, key, value) in [
        ("", "gw", json!(KEPT)),
        ("", "ips", json!([KEPT])),
        ("", "IPAM", json!({"exclude": [KEPT]})),
        ("/args", "ips", json!([KEPT])),
        ("/args/cni", "ip", json!(KEPT)),
        ("/args/cni", "pool", json!("blue")),
        ("/ipam", "configurationPath", json!("good.conf")),
        ("/ipam/ipRanges/0", "network_name", json!("lab")),
    ] {
        let mut config = network(&json!({"ipRanges": [{"range": "10.5.0.0/24"}]}));
        config.pointer_mut(place).unwrap()[key] = value;
        let text = add(&config).unwrap_err().to_string();
        assert!(text.contains(&format!("{key}=")), "{text}");
    }
}

#[test]
fn a_name_server_is_kept_back_however_it_is_written() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, format!("\u{feff}nameserver {KEPT}\r\n")).unwrap();
    let dns = |text: &str| json!({"nameservers": [text]});
    for (place, key, value) in [
        ("", "dns", dns(KEPT)),
        ("/ipam", "dns", dns("10.5.0.7:53")),
        ("/ipam", "dns", dns("10.5.0.6, 10.5.0.7")),
        ("/ipam", "resolvConf", json!(file.path())),
    ] {
        let mut config = network(&json!({"range": "10.5.0.0/24"}));
        config.pointer_mut(place).unwrap()[key] = value;
        let request = add(&config).unwrap().request(Args::default());
        assert!(request.name_servers.contains(&KEPT.to_owned()), "{config}");
    }
}

#[test]
fn a_misspelled_range_is_named_before_the_missing_one() {
    let text = add(&network(&json!({"rnage": "10.5.0.0/24"}))).unwrap_err().to_string();
    assert!(text.starts_with("ipam.rnage="), "{text}");
}

#[test]
fn keys_that_cannot_concern_addresses_do_not_fail_an_add() {
    let ipam = json!({"range": "10.5.0.0/24", "subnet": "10.5.0.0/24", "description": "the lab's network",
        "excludes": [], "routes": [{"dst": "0.0.0.0/0", "comment": "default"}]});
    let mut config = network(&ipam);
    config["ipMasqSource"] = json!("10.0.0.0/8");
    config["subnetFile"] = json!("/run/flannel/subnet.env");
    add(&config).unwrap();
}

#[test]
fn what_the_flat_file_sets_for_other_networks_does_not_fail_an_add() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, r#"{"gateway": "10.9.0.1", "exclude": ["10.9.0.0/28"]}"#).unwrap();
    add(&network(&json!({"range": "fd00::/64", "configuration_path": file.path()}))).unwrap();
}
