//! The same answer for a repeated ADD. The ledger keeps a result that could not be worked out again.
//!
//! A recovery gets addresses and routers back, but not the routes and DNS of their pools. And a claim is prepared again
//! after a reboot, when its profile may be that of another network.

use quorate_netconf::cni::Version;
use quorate_proto::v1;
use serde_json::Value;

use crate::ledger::Record;

/// A longer result is not kept, so that the record stays below its own limit. It would have hundreds of routes.
const MAX_BYTES: usize = 64 << 10;

/// The result of an earlier ADD, if a repeated one has to print it again.
pub(super) fn result<'a>(
    earlier: &'a Record,
    allocation: &v1::Allocation,
    (version, is_claim): (Version, bool),
) -> Option<&'a Value> {
    if !is_claim && has_settings_of_pools(allocation) {
        return None;
    }
    let held = earlier.addresses.iter().map(|held| (&held.space, &held.cidr));
    let is_same = held.eq(allocation.addresses.iter().map(|given| (&given.space, &given.cidr)));
    earlier.result.as_ref().filter(|result| is_same && result["cniVersion"] == version.as_str())
}

/// Whether the ledger should keep a new result.
pub(super) fn needs(result: &Value, allocation: &v1::Allocation, is_claim: bool) -> bool {
    (is_claim || has_settings_of_pools(allocation)) && result.to_string().len() <= MAX_BYTES
}

fn has_settings_of_pools(allocation: &v1::Allocation) -> bool {
    allocation.addresses.iter().any(|given| {
        !given.routes.is_empty() || given.dns.as_ref().is_some_and(|dns| *dns != v1::Dns::default())
    })
}
