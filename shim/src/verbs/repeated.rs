//! The same answer for a repeated ADD. The ledger keeps a result that could not be worked out again.
//!
//! A recovery gets addresses and routers back, but not the routes and DNS of their pools. And a claim is prepared again
//! after a reboot, when its profile may be that of another network.

use quorate_netconf::cni::Version;
use quorate_proto::v1;
use serde_json::Value;

use crate::attachment::Attachment;
use crate::ledger::{self, Record};
use crate::statedir::StateDir;

/// A longer result is not kept, so that the record stays below its own limit. It would have hundreds of routes.
const MAX_BYTES: usize = 64 << 10;

/// The record whose result a repeated ADD prints, if there is one.
pub(super) fn earlier(
    dir: &StateDir,
    attachment: &Attachment,
    allocation: &v1::Allocation,
    (version, is_claim): (Version, bool),
) -> Option<Record> {
    if !is_claim && has_settings_of_pools(allocation) {
        return None;
    }
    let record = ledger::read(&dir.ledger().join(attachment.file_name())).ok()??;
    let held = record.addresses.iter().map(|held| (&held.space, &held.cidr));
    let is_same = held.eq(allocation.addresses.iter().map(|given| (&given.space, &given.cidr)));
    (is_same && record.result.as_ref()?["cniVersion"] == version.as_str()).then_some(record)
}

/// Whether the ledger [supersedes](Record::supersedes) the cluster's answer. The record must stay then, since the agent's
/// next report starts a recovery with it.
pub(super) fn is_outdated(
    dir: &StateDir,
    attachment: &Attachment,
    boot_id: &str,
    allocation: &v1::Allocation,
) -> bool {
    let record = ledger::read(&dir.ledger().join(attachment.file_name()));
    matches!(record, Ok(Some(record)) if record.supersedes(allocation, boot_id))
}

/// Whether the attachment has lost some of its addresses, as in a conflict of a recovery. The record must stay then, since
/// it shows the duplicate. The number of `slots` alone proves nothing: the configuration may have gained one.
pub(super) fn is_incomplete(
    dir: &StateDir,
    attachment: &Attachment,
    allocation: &v1::Allocation,
    slots: usize,
) -> bool {
    let given = allocation.addresses.len();
    let record = || ledger::read(&dir.ledger().join(attachment.file_name())).ok().flatten();
    (1..slots).contains(&given) && record().is_some_and(|record| given < record.addresses.len())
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
