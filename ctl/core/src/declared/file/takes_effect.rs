//! Whatever a file or a spreadsheet says about addresses reaches the replicas, or the file is refused.
//!
//! Each key is tried with each form of a value, in each place. That is few enough to try them all.

use quorate_proto::v1;
use serde_json::{Value, json};

use super::document::Declared;
use super::documents;
use super::table::Table;

/// The address that each setting is about.
const KEPT: &str = "10.5.0.7";

/// Our keys about addresses, those of other plugins, and those that `pool show` prints.
const KEYS: &str = "cidr movedFrom first last exclude gateway routes gw dns nameservers address reservations \
    range ranges rangeStart range_end subnet subnets addresses via \
    inline capacity capacityText allocated cooling resting reserved reservedText free freeText usedPercent outside";

const PLACES: [&str; 7] = [
    "",
    "/pools/0",
    "/pools/0/routes/0",
    "/pools/0/dns",
    "/pools/0/perNode",
    "/pools/0/nodeSelector",
    "/reservations/0",
];

/// The key as it is, and with some slips.
fn spellings(key: &str) -> [String; 4] {
    [key.to_owned(), key.to_uppercase(), format!("{key}s"), key[..key.len() - 1].to_owned()]
}

fn values() -> [Value; 7] {
    [
        json!(KEPT),
        json!([KEPT]),
        json!([format!("{KEPT}-10.5.0.9")]),
        json!({"nameservers": [KEPT]}),
        json!([{"dst": "0.0.0.0/0", "gw": KEPT}]),
        json!([{"first": KEPT, "last": "10.5.0.9"}]),
        json!([[{"subnet": "10.5.0.0/24", "rangeStart": KEPT}]]),
    ]
}

fn is_sent(declared: Declared) -> bool {
    format!("{:?}", v1::ApplyPoolsRequest::from(declared)).contains(KEPT)
}

#[test]
fn each_key_in_each_place_of_a_file_is_sent_or_refused() {
    let pool = json!({"cidr": "10.5.0.0/24", "routes": [{"dst": "0.0.0.0/0"}], "dns": {},
        "perNode": {"prefix": 28}, "nodeSelector": {"matchLabels": {"rack": "a"}}});
    let plain = json!({"version": 1, "pools": [pool], "reservations": [{"first": "10.5.0.2"}]});
    assert!(!is_sent(documents(&plain.to_string()).unwrap()));
    let mut sent = 0;
    for key in KEYS.split_whitespace().flat_map(spellings) {
        for (place, value) in PLACES.iter().flat_map(|place| values().map(|it| (place, it))) {
            let mut file = plain.clone();
            file.pointer_mut(place).unwrap()[&key] = value;
            if let Ok(declared) = documents(&file.to_string()) {
                assert!(is_sent(declared), "{file}");
                sent += 1;
            }
        }
    }
    assert!(sent >= 10, "only {sent} files were accepted");
}

fn spreadsheet(title: &str, cell: &str) -> Option<Declared> {
    let text = format!("Start address,{title}\n10.5.0.2,{cell}\n");
    Table::find(&text).ok()?.unwrap().reservations().ok()
}

#[test]
fn an_address_in_each_column_that_may_mean_one_is_sent_or_refused() {
    let titles = "last,End IP,end address,To,until,IP 2,IPv6,IPv4 address,Secondary IP,VIP,Address (old),DHCP range,iLO,Management";
    let read = titles
        .split(',')
        .flat_map(spellings)
        .filter_map(|title| Some((spreadsheet(&title, KEPT)?, title)));
    let ignored = read.filter_map(|(declared, title)| (!is_sent(declared)).then_some(title));
    assert_eq!(Vec::from_iter(ignored), [""; 0]);
    assert!(spreadsheet("", KEPT).is_none() && spreadsheet("Count", "8").is_none());
    assert!(is_sent(spreadsheet("End IP", KEPT).unwrap()));
}

#[test]
fn columns_that_describe_a_device_do_not_refuse_a_spreadsheet() {
    for (title, cell) in [
        ("Subnet mask", "255.255.255.0"),
        ("Gateway", "10.5.0.1"),
        ("NAT (inside)", "192.168.0.2"),
        ("MAC address", "02:00:00:00:00:01"),
        ("IP status", "active"),
    ] {
        assert!(spreadsheet(title, cell).is_some(), "{title}");
    }
}
