//! Keys without effect: those of other plugins that are not needed here, each with the reason, and unknown ones.

use super::error::Unknown;
use super::fields::Fields;
use super::remark::Remark;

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
const NEEDS_SUBNET: &str = "is host-local's and needs \"subnet\", so it is ignored: with \"range\" use range_start \
                            and range_end";

/// Removes keys of other plugins, and reports them.
pub fn take(ipam: &mut Fields, remarks: &mut Vec<Remark>) {
    for (key, why) in OF_OTHER_PLUGINS {
        let field = ipam.name(key);
        if ipam.take(key).is_some() {
            // The value is not shown, because it may be a password.
            remarks.push(Remark::note(field, why));
        }
    }
    drop(ipam.take("name"));
}

/// Keys that only exist in the `ipam` section.
const OF_SECTION: [&str; 11] = [
    "identity",
    "liveMigration",
    "probe",
    "range",
    "range_start",
    "range_end",
    "ipRanges",
    "exclude",
    "ranges",
    "rangeStart",
    "rangeEnd",
];

/// Warns of keys that are beside the `ipam` section instead of in it.
pub fn misplaced(top: &Fields, remarks: &mut Vec<Remark>) {
    for key in OF_SECTION {
        if let Some(value) = top.get(key) {
            let text = "is beside ipam, where it has no effect: move it into ipam";
            remarks.push(Remark::warning(key, text).of(value));
        }
    }
}

/// The warning about an unknown key, with the key that may have been meant.
pub fn ignored(unknown: Unknown) -> Remark {
    let Unknown { field, value, meant } = unknown;
    let key = field.rsplit('.').next().unwrap_or_default();
    let is_bound = HOST_LOCAL_BOUNDS.iter().any(|bound| key.eq_ignore_ascii_case(bound));
    let why = match meant {
        _ if is_bound => NEEDS_SUBNET.to_owned(),
        Some(meant) => format!("is an unknown field, and ignored: did you mean {meant:?}?"),
        None => "is an unknown field, and ignored".to_owned(),
    };
    Remark::warning(field, why).of(value)
}
