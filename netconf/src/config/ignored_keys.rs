//! Keys without effect: those of other plugins that are not needed here, each with the reason, and unknown ones.

use serde_json::Value;

use super::address::parse_cidr_or_ip;
use super::error::{Unknown, cut};
use super::fields::{Fields, is_empty};
use super::remark::Remark;
use super::spelling;

const STORE: &str = "is not needed: the cluster in the node file stores the addresses";
const ELECTION: &str = "is not needed: nodes do not elect a leader";

/// Keys of other plugins in `ipam`, and why they are not needed.
const OF_OTHER_PLUGINS: [(&str, &str); 15] = [
    ("datastore", STORE),
    ("kubernetes", STORE),
    ("etcd_host", STORE),
    ("etcd_username", STORE),
    ("etcd_password", STORE),
    ("etcd_key_file", STORE),
    ("etcd_cert_file", STORE),
    ("etcd_ca_cert_file", STORE),
    ("dataDir", STORE),
    ("leader_lease_duration", ELECTION),
    ("leader_renew_deadline", ELECTION),
    ("leader_retry_period", ELECTION),
    ("sleep_for_race", ELECTION),
    ("reconciler_cron_expression", "is not needed: the agent on each node reconciles every minute"),
    (
        "node_slice_size",
        "is not needed: nodes share the whole range, and large ranges are not slower. range_start, range_end and \
         exclude still apply",
    ),
];

/// Keys of host-local that are only read together with its `subnet`.
const HOST_LOCAL_BOUNDS: [&str; 2] = ["rangeStart", "rangeEnd"];
const NEEDS_SUBNET: &str =
    "is host-local's and needs \"subnet\": with \"range\" use range_start and range_end";

/// Removes keys of other plugins, and reports them.
pub fn take(ipam: &mut Fields, remarks: &mut Vec<Remark>) {
    for (key, why) in OF_OTHER_PLUGINS {
        let field = ipam.name(key);
        if let Some(value) = ipam.take(key) {
            Fields::of(&field, value).iter().for_each(|inner| misplaced(inner, remarks));
            // The value is not shown, because it may be a password.
            remarks.push(Remark::note(field, why));
        }
    }
    drop(ipam.take("name"));
}

/// Keys of `ipam` that choose addresses, gateways or routes.
const OF_ADDRESSES: [&str; 16] = [
    "range",
    "range_start",
    "range_end",
    "ipRanges",
    "subnet",
    "ranges",
    "rangeStart",
    "rangeEnd",
    "pools",
    "exclude",
    "gateway",
    "routes",
    "addresses",
    "space",
    "network_name",
    "configuration_path",
];
/// Keys of a route that decide where packets go.
const OF_ROUTE: [&str; 5] = ["dst", "gw", "priority", "table", "scope"];
/// Other keys that only exist in the `ipam` section.
const OF_SECTION: [&str; 3] = ["identity", "liveMigration", "probe"];

/// Whether an unknown key seems to be about addresses, gateways or routes: by the key that it is or resembles, or by its value.
pub(super) fn concerns_addresses(key: &str, meant: Option<&str>, value: &Value) -> bool {
    meant.into_iter().chain([key]).any(|key| OF_ADDRESSES.contains(&key) || OF_ROUTE.contains(&key))
        || has_address(value)
}

/// Whether one of the texts in a value is an address or a network, or begins a list or a range with one.
fn has_address(value: &Value) -> bool {
    match value {
        Value::String(text) => {
            text.split([',', '-']).next().map(str::trim).and_then(parse_cidr_or_ip).is_some()
        }
        Value::Array(list) => list.iter().any(has_address),
        Value::Object(map) => map.values().any(has_address),
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}

/// Reports keys of the `ipam` section that are in another object. Other plugins have keys of their own there, so a similar key
/// counts only if it has an address.
pub fn misplaced(other: &Fields, remarks: &mut Vec<Remark>) {
    let text = "has no effect in this place: move it into ipam";
    for (key, value) in other.entries().filter(|(_, value)| !is_empty(value)) {
        let is_among = |keys: &[&str]| keys.iter().any(|it| it.eq_ignore_ascii_case(key));
        let ineffective = |text: &str| Remark::ineffective(other.name(&cut(key)), text).of(value);
        if is_among(&OF_SECTION) {
            remarks.push(Remark::warning(other.name(key), text).of(value));
        } else if is_among(&OF_ADDRESSES) {
            remarks.push(ineffective(text));
        } else if is_among(&["ipam"]) && has_address(value) {
            remarks.push(ineffective(
                "has no effect: move its keys into the plugin's one ipam section",
            ));
        } else if is_among(&["ip", "ips"]) && has_address(value) {
            remarks
                .push(ineffective("has no effect: ask for addresses with the list args.cni.ips"));
        } else if spelling::meant(key, ["among"]).is_some() && has_address(value) {
            remarks.push(ineffective("has no effect: write it as args.cni.among"));
        } else if spelling::meant(key, ["identity"]).is_some() {
            remarks.push(
                Remark::warning(other.name(&cut(key)), "is ignored: did you mean \"identity\"?")
                    .of(value),
            );
        } else if let Some(meant) = spelling::meant(key, OF_ADDRESSES)
            && has_address(value)
        {
            remarks.push(ineffective(&format!("{text} as {meant:?}")));
        }
    }
}

/// The remark about an unknown key, with the key that may have been meant.
pub fn ignored(unknown: Unknown) -> Remark {
    let Unknown { field, value, meant, concerns_addresses } = unknown;
    let key = field.rsplit('.').next().unwrap_or_default();
    let is_bound = HOST_LOCAL_BOUNDS.iter().any(|bound| key.eq_ignore_ascii_case(bound));
    let what =
        if concerns_addresses { "is an unknown field" } else { "is an unknown field, and ignored" };
    let why = match meant {
        _ if is_bound => NEEDS_SUBNET.to_owned(),
        Some(meant) => format!("{what}: did you mean {meant:?}?"),
        None => what.to_owned(),
    };
    let remark = if concerns_addresses { Remark::ineffective } else { Remark::warning };
    remark(field, why).of(value)
}
