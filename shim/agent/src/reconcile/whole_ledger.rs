//! Keeps the ledger whole, so that a report has every pod that runs on this machine.
//!
//! Records come from earlier names of the node, and from networks that reach this cluster by other endpoints. Lost or damaged ones are written again
//! from the cluster's list, or in a recovery from the results that libcni caches.

use std::collections::BTreeSet;
use std::io;

use quorate_proto::{resource_claim, v1};
use quorate_shim::attachment::Stamp;
use quorate_shim::ledger::{self, Record};
use quorate_shim::machine::{Machine, MadeIn};
use quorate_shim::session::Session;
use quorate_shim::{clusters, spool};

use super::rules::pod_of_claim;
use super::runtimes::Running;
use super::{Reconciler, nanoseconds, records};
use crate::dra::LAST_MOMENT;

impl Reconciler {
    /// Before the ledger is read for a report, whose first answer this is. Returns false if running pods may still lack a record.
    pub(crate) async fn complete_ledger(
        &mut self,
        session: &mut Session,
        answer: &v1::ReportResponse,
    ) -> bool {
        let header = answer.header.clone().unwrap_or_default();
        let mut done = take_from_other_endpoints(session, &header.incarnation);
        done = done.and(take_from_earlier_names(session, &self.running, answer.awaited));
        if answer.awaited {
            let cached = self.cached_records(session).await;
            done = done.and(cached.and_then(|all| write_lost(session, all)).map(drop));
        }
        done.inspect_err(|error| tracing::warn!(%error, "the ledger may lack running pods")).is_ok()
    }
}

/// Whether this is a claim without a pod that DRANET has not released. No sandbox can show that such a claim is in use.
///
/// `spooled` must be read after the ledger and before the cluster's list, since a release is spooled before its record goes.
pub(super) fn is_prepared_claim(record: &Record, spooled: &[String], now_ns: u64) -> bool {
    let netns = record.network_namespace();
    // Until then, the ADD itself may still write the record, or be aborted.
    let has_add_ended = now_ns.saturating_sub(record.stamp.boot_ns) > nanoseconds(LAST_MOMENT);
    resource_claim::name(&netns).is_some()
        && pod_of_claim(&netns, Some(&record.pod())).is_none()
        && has_add_ended
        && spool::first(spooled.to_vec(), &record.attachment).0.is_empty()
}

/// Writes the records that the ledger has lost, from the cluster's lists for all names of the node, and adds them to `ledger`.
pub(super) fn restore_lost(
    session: &Session,
    listed: &[&v1::Allocation],
    ledger: &mut Vec<Record>,
    is_in_use: impl Fn(&Record) -> bool,
) {
    let known: BTreeSet<String> = ledger.iter().map(|it| it.attachment.file_name()).collect();
    let is_of_this_boot = |it: &&v1::Allocation| {
        it.origin() == v1::Origin::Unspecified
            && session.machine().origin_of(Machine { id: &it.machine_id, boot_id: &it.boot_id })
                == MadeIn::ThisBoot
    };
    let record = |allocation: &v1::Allocation| {
        let v1::Stamp { epoch, boot_ns } = allocation.latest.unwrap_or_default();
        let (stamp, incarnation) = (Stamp { epoch, boot_ns }, session.node.incarnation.clone());
        Record { is_restored: true, ..Record::of(allocation.clone(), stamp, incarnation) }
    };
    let lost = listed.iter().copied().filter(is_of_this_boot).map(record);
    let lost = lost.filter(|it| !known.contains(&it.attachment.file_name()) && is_in_use(it));
    match write_lost(session, lost) {
        Ok(written) => ledger.extend(written),
        Err(error) => tracing::warn!(%error, "cannot write a lost ledger record again"),
    }
}

/// Returns the records that it has written.
fn write_lost(
    session: &Session,
    records: impl IntoIterator<Item = Record>,
) -> io::Result<Vec<Record>> {
    let mut written = Vec::new();
    for record in records {
        // A DEL removes the record when it spools the release.
        let has_ended =
            || spool::pending(&session.dir).map(|all| spool::has_release(all, &record.attachment));
        let found = ledger::read(&session.dir.ledger().join(record.attachment.file_name()));
        if ledger::is_lost(&found) && !has_ended()? && ledger::write_if_lost(&session.dir, &record)?
        {
            tracing::warn!(attachment = ?record.attachment, "the ledger had lost the record of a running pod, and has it again");
            written.push(record);
        }
    }
    Ok(written)
}

/// Moves the records of this boot to the node's present name, if the cluster will record them there. Their DELs then use it too.
fn take_from_earlier_names(
    session: &Session,
    running: &Running,
    is_awaited: bool,
) -> io::Result<()> {
    let node = session.node.identity();
    for record in records::read(&session.dir)?.records {
        let is_of_this_boot = session.machine().origin_of(record.maker()) == MadeIn::ThisBoot;
        if !record.attachment.is_of(&node)
            && is_of_this_boot
            && (is_awaited || running.has(&record, &session.boot_id))
        {
            ledger::rename(&session.dir, &record, node.clone())?;
        }
    }
    Ok(())
}

/// Moves the records whose incarnation shows that their endpoints lead to the node's own cluster.
fn take_from_other_endpoints(session: &Session, answered: &str) -> io::Result<()> {
    let is_own = |it: &str| !it.is_empty() && (it == answered || it == session.node.incarnation);
    for dir in clusters::folders(&session.dir).iter().skip(1) {
        for record in records::read(dir)?.records.iter().filter(|it| is_own(&it.incarnation)) {
            ledger::move_to_node(dir, record)?;
        }
    }
    Ok(())
}
