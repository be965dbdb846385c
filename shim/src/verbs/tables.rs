//! A routing table for each device of a pod.
//!
//! A table keeps one route to a destination. If two devices with the same profile shared it, the packets of both would
//! leave through the first. The ledger has the results of the pod's other devices, and so their tables.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::time::Duration;

use quorate_netconf::cni::result::Route;
use quorate_netconf::routes::BUILT_IN_TABLES;

use crate::attachment::Attachment;
use crate::lock;
use crate::reclaim::records;
use crate::statedir::StateDir;

/// The next device gets table 10,100 for table 100. That is beyond usual numbers, and beyond DRANET's own for VRFs.
const STEP: u32 = 10_000;
const LOCK_WAIT: Duration = Duration::from_secs(1);

/// Moves routes to unused tables if another device of the pod has the same destination in theirs. The caller must keep the
/// returned lock until the ledger has the result.
pub(super) fn separate(
    dir: &StateDir,
    own: &Attachment,
    pod_uid: &str,
    routes: &mut [Route],
) -> io::Result<Option<File>> {
    let tables = routes.iter().filter_map(|route| route.table);
    let mut used = BTreeSet::from_iter(tables.filter(|table| !BUILT_IN_TABLES.contains(table)));
    if used.is_empty() {
        return Ok(None);
    }
    let lock =
        lock::take(&dir.path().join("tables.lock"), LOCK_WAIT)?.ok_or(io::ErrorKind::TimedOut)?;
    let (wanted, taken) = (used.clone(), of_other_devices(dir, own, pod_uid)?);
    used.extend(taken.iter().map(|(table, _)| *table).chain(BUILT_IN_TABLES));
    for table in wanted {
        let routes = Vec::from_iter(routes.iter_mut().filter(|route| route.table == Some(table)));
        if routes.iter().any(|route| taken.contains(&(table, route.dst.to_string()))) {
            let mut free = table;
            while !used.insert(free) {
                free = free.wrapping_add(STEP);
            }
            routes.into_iter().for_each(|route| route.table = Some(free));
        }
    }
    Ok(Some(lock))
}

/// Table and destination of each route that the other devices of the claim or its pod have.
fn of_other_devices(
    dir: &StateDir,
    own: &Attachment,
    pod_uid: &str,
) -> io::Result<BTreeSet<(u32, String)>> {
    let ledger = records::read(dir)?.records;
    let others = ledger.iter().filter(|record| {
        let is_of_pod = record.attachment.container_id == own.container_id
            || !pod_uid.is_empty() && record.pod_uid == pod_uid;
        is_of_pod && record.attachment.file_name() != own.file_name()
    });
    let routes = others.filter_map(|record| record.result.as_ref()?["routes"].as_array()).flatten();
    let taken = routes.filter_map(|route| {
        Some((route["table"].as_u64()?.try_into().ok()?, route["dst"].as_str()?.to_owned()))
    });
    Ok(taken.collect())
}
