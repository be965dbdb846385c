//! Reports this node's ledger to the cluster.
//!
//! The cluster records each running container that it lacks. A difference that remains is logged
//! as an error, and keeps the node from pinning a new incarnation of the cluster (`docs/develop/agent.md`).

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use quorate_client::CallError;
use quorate_proto::limits::{MAX_CLAIMS, MAX_LIST};
use quorate_proto::v1;
use quorate_shim::attachment::Attachment;
use quorate_shim::clock::sleep;
use quorate_shim::kernel::{self, NetnsState};
use quorate_shim::ledger::{Kept, Record};
use quorate_shim::session::Session;

use crate::reconcile::findings::MAX_FINDINGS;
use crate::reconcile::rules::{self, Candidate};
use crate::reconcile::{Reconciler, Visibility, records};
use crate::{host, retired_others, retirement};

/// Why the comparison failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The cluster refused the report or did not answer.
    #[error(transparent)]
    Call(#[from] CallError),
    /// The ledger cannot be read.
    #[error("cannot read the ledger: {0}")]
    Ledger(#[source] io::Error),
}

/// Result of the comparison.
#[derive(Clone, Debug, Default)]
pub struct LedgerReport {
    /// Incarnation of the cluster that answered. Empty if it changed during the report, or if the
    /// two comparisons differ for running containers.
    pub incarnation: String,
    /// Number of reported ledger records.
    pub records: usize,
    /// Addresses that the cluster does not hold for the attachment in the ledger.
    pub differences: Vec<Difference>,
    /// File names of ledger records that cannot be read.
    pub damaged: Vec<String>,
    /// Number of containers that may be running and were created under an earlier name of this
    /// node, and still have that name. The cluster accepts no report of them.
    pub under_earlier_name: usize,
}

/// An address whose holder in the ledger is not its holder in the cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct Difference {
    /// Holder according to the ledger.
    pub attachment: Attachment,
    /// The address, without prefix length.
    pub address: String,
    /// Its address space.
    pub space: String,
    /// Holder according to the cluster. `None` if the address is free there.
    pub holder: Option<Attachment>,
    /// True if the address is reserved, so the cluster will not assign it to another container.
    pub kept_back: bool,
    /// True if the container may be running. False if its network namespace is certainly gone, a
    /// newer sandbox of the same pod on this node has inherited the address, or its DEL has come. For an
    /// import without a known namespace, the runtime decides.
    pub alive: bool,
    /// The pod according to the ledger.
    pub pod: v1::Pod,
}

impl LedgerReport {
    /// True if the node may pin [`LedgerReport::incarnation`]: the cluster knows or reserves every
    /// address that may be in use here.
    pub fn may_pin(&self) -> bool {
        !self.incarnation.is_empty()
            && self.damaged.is_empty()
            && self.under_earlier_name == 0
            && !self.differences.iter().any(Difference::is_unprotected)
    }

    /// The containers that may be running with an address that they do not own.
    pub fn unrecorded(&self) -> Vec<v1::AddressUser> {
        let user = |one: &Difference| v1::AddressUser {
            space: one.space.clone(),
            address: one.address.clone(),
            attachment: Some(one.attachment.to_wire()),
            pod: Some(one.pod.clone()),
            imported: false,
            only_in_backup: false,
        };
        self.differences.iter().filter(|one| one.alive).take(MAX_FINDINGS).map(user).collect()
    }

    /// Logs the differences. Those of containers that may be running are logged each time, others
    /// only if they are not in `logged`, the differences of the last report.
    pub fn log(&self, logged: &[Difference]) {
        for difference in self.differences.iter().filter(|one| one.alive || !logged.contains(one)) {
            difference.log();
        }
    }
}

/// Pause before the second comparison. Longer than a DEL normally needs between releasing an
/// address and removing its record.
pub const CONFIRM_AFTER: Duration = Duration::from_secs(6);

/// Reports the ledger of the session's node. `visibility` decides which missing namespaces count as
/// gone. For a recovery, `reconciler` adds the containers that have addresses from whereabouts.
///
/// If a container that may be running differs, compares again after the pause `apart`: a DEL that is
/// still running looks the same for a moment.
///
/// # Errors
/// If the ledger cannot be read, or the cluster refuses or does not answer.
pub async fn report_twice(
    session: &mut Session,
    reconciler: &mut Reconciler,
    visibility: &Visibility,
    apart: Duration,
) -> Result<LedgerReport, Error> {
    let (mut report, waits) = once(session, reconciler, visibility).await?;
    // A recovery began meanwhile, perhaps because of this report, and waits for a whole one. Or the
    // report has brought a pool back, in which the cluster now wants the foreign addresses too.
    if report.incarnation.is_empty() || waits {
        (report, _) = once(session, reconciler, visibility).await?;
    }
    if report.differences.iter().any(|difference| difference.alive) {
        sleep(apart).await;
        // Otherwise this report would bring back a pod that has ended in the pause, even if an operator has released it.
        reconciler.find_running().await;
        let before = std::mem::replace(&mut report, once(session, reconciler, visibility).await?.0);
        let all = report.differences.len();
        report.differences.retain(|now| {
            !now.alive || before.differences.iter().any(|then| then.is_same_use(now))
        });
        // The comparisons differ, so this report is no reason for an alarm, nor for pinning.
        if before.incarnation != report.incarnation || report.differences.len() < all {
            report.incarnation.clear();
        }
    }
    Ok(report)
}

/// Also returns whether a recovery waits for another report of foreign addresses.
async fn once(
    session: &mut Session,
    reconciler: &mut Reconciler,
    visibility: &Visibility,
) -> Result<(LedgerReport, bool), Error> {
    let (node, boot_id) = (session.node.identity(), session.boot_id.clone());
    let (answer, may_not_count) = open(session, reconciler).await?;
    let retirements = retired_others::on_answer(&session.dir, &answer);
    let v1::Header { incarnation: begun, revision, .. } = answer.header.unwrap_or_default();
    let (foreign, has_all) = if answer.wants_foreign {
        reconciler.foreign_records(session).await
    } else {
        (Vec::new(), true)
    };
    let ledger = records::read(&session.dir).map_err(Error::Ledger)?;
    let (records, under_earlier_name): (Vec<Record>, Vec<Record>) =
        ledger.records.into_iter().partition(|record| record.attachment.is_of(&node));
    let mut report = LedgerReport {
        records: records.len(),
        damaged: ledger.damaged.into_iter().map(|(name, _why)| name).collect(),
        under_earlier_name: under_earlier_name
            .iter()
            .filter(|record| may_be_alive(record, &boot_id, visibility))
            .count(),
        ..LedgerReport::default()
    };
    let by_name: BTreeMap<String, &Record> =
        records.iter().map(|record| (record.attachment.file_name(), record)).collect();
    let stopped = records.iter().filter(|record| reconciler.running.lacks_import(record));
    let stopped = BTreeSet::from_iter(stopped.map(|record| &record.attachment));
    let alive = |attachment: &Attachment, holder: Option<&Attachment>| {
        let Some(record) = by_name.get(&attachment.file_name()) else { return true };
        let holder = holder.and_then(|holder| by_name.get(&holder.file_name()));
        may_be_alive(record, &boot_id, visibility)
            && !stopped.contains(attachment)
            && !holder.is_some_and(|new| is_newer(new, record))
    };
    let mut changed = false;
    // Report an empty ledger too: a recovery waits for the last part.
    let parts = records.len().max(foreign.len()).div_ceil(records_per_part()).max(1);
    // Some addresses cannot be reported. During a recovery the cluster then waits for an operator
    // before it assigns new addresses.
    let unclear =
        !report.damaged.is_empty() || report.under_earlier_name > 0 || !has_all || may_not_count;
    let mut waits = false;
    for part in 0..parts {
        let to_wire = |record| as_seen(record, reconciler, &boot_id, visibility);
        let request = v1::ReportRequest {
            claims: page(&records, part).iter().map(to_wire).collect(),
            foreign: page(&foreign, part).to_vec(),
            began: revision,
            opened: revision.filter(|_| !foreign.is_empty()),
            more: part + 1 < parts,
            waits,
            incarnation: begun.clone(),
            unclear,
            retirements: retirements.clone().filter(|_| part + 1 == parts),
            ..empty_part(session)
        };
        let sent = send_if_new(session, reconciler, request, &answer.fingerprint).await?;
        let Some(answer) = sent else { continue };
        waits |= answer.waits;
        changed |= answer.header.unwrap_or_default().incarnation != begun;
        for difference in answer.differences {
            let ended_ns = difference.ended_boot_ns;
            let mut difference = Difference::of(difference, &alive, &by_name);
            if let Some(record) = by_name.get(&difference.attachment.file_name()) {
                difference.alive = difference.alive && !forget_ended(session, record, ended_ns);
            }
            report.differences.push(difference);
        }
    }
    if !changed {
        report.incarnation = begun;
    }
    Ok((report, waits && !foreign.is_empty()))
}

/// Learns the incarnation before the ledger is read. Otherwise a delayed call could bring a new incarnation a ledger that lacks
/// the last addresses of the old one. Also returns whether the report must not count for the node.
async fn open(
    session: &mut Session,
    reconciler: &mut Reconciler,
) -> Result<(v1::ReportResponse, bool), Error> {
    let first =
        v1::ReportRequest { has_running_pods: reconciler.has_running_pods, ..empty_part(session) };
    let answer = send(session, &first).await?;
    let may_lack_pods = !reconciler.complete_ledger(session, &answer).await;
    let was_retired = retirement::on_answer(session, &answer);
    Ok((answer, was_retired || may_lack_pods))
}

fn empty_part(session: &Session) -> v1::ReportRequest {
    v1::ReportRequest {
        node: Some(session.node.identity()),
        machine_id: session.node.machine_id.clone(),
        boot_id: session.boot_id.clone(),
        more: true,
        ..v1::ReportRequest::default()
    }
}

/// Removes a record whose attachment this node has ended at `ended_ns`, and returns whether it is
/// one. A DEL leaves such a record if it meets its ADD or is killed, and without a container runtime
/// nothing else proves that the container is gone.
///
/// A machine that was restored from a snapshot may run the container again. So the record stays if
/// its namespace exists, or if the end lies in the future.
fn forget_ended(session: &Session, record: &Record, ended_ns: u64) -> bool {
    let has_ended = (1..=kernel::boot_ns()).contains(&ended_ns)
        && record.boot_id == session.boot_id
        && !record.imported
        && kernel::netns_state(&record.network_namespace()) != NetnsState::Alive;
    if has_ended {
        session.forget(&record.end());
    }
    has_ended
}

/// True if `new` is from a newer sandbox of the same pod interface, which inherits the addresses
/// of the older one (`docs/develop/semantics.md`).
fn is_newer(new: &Record, old: &Record) -> bool {
    let (a, b) = (&new.attachment, &old.attachment);
    (&a.cluster, &a.node, &a.network, &a.ifname) == (&b.cluster, &b.node, &b.network, &b.ifname)
        && a.container_id != b.container_id
        && !new.pod_uid.is_empty()
        && new.pod_uid == old.pod_uid
        && new.boot_id == old.boot_id
        && new.stamp.boot_ns > old.stamp.boot_ns
}

fn records_per_part() -> usize {
    host::simulated().map_or(MAX_CLAIMS, |host| host.records_per_part())
}

fn page<T>(all: &[T], part: usize) -> &[T] {
    all.chunks(records_per_part()).nth(part).unwrap_or_default()
}

/// Sends a part of a report, unless the cluster has agreed with its records, and still has the same
/// fingerprint. It has none during a recovery.
async fn send_if_new(
    session: &mut Session,
    reconciler: &mut Reconciler,
    request: v1::ReportRequest,
    fingerprint: &[u8],
) -> Result<Option<v1::ReportResponse>, Error> {
    if reconciler
        .agreed
        .as_ref()
        .is_some_and(|(records, then)| then == fingerprint && *records == request.claims)
    {
        return Ok(None);
    }
    let answer = send(session, &request).await?;
    reconciler.agreed =
        (!answer.fingerprint.is_empty()).then(|| (request.claims, answer.fingerprint.clone()));
    Ok(Some(answer))
}

async fn send(
    session: &mut Session,
    request: &v1::ReportRequest,
) -> Result<v1::ReportResponse, Error> {
    let deadline = session.deadline;
    let answer = session
        .call(deadline, async |client, left| client.report(request.clone(), left).await)
        .await
        .inspect_err(|error| retirement::on_refusal(&session.dir, error))?;
    Ok(answer)
}

/// A ledger record as a report has it. `gone` if its container is certainly gone.
pub fn to_wire(record: &Record, gone: bool) -> v1::Claim {
    v1::Claim {
        attachment: Some(record.attachment.to_wire()),
        addresses: record.addresses.iter().map(|held| held.cidr.clone()).collect(),
        spaces: record.addresses.iter().map(|held| held.space.clone()).collect(),
        gateways: record.addresses.iter().map(|held| held.gateway.clone()).collect(),
        pools: record.addresses.iter().map(|held| held.pool.clone()).collect(),
        stamp: Some(record.stamp.to_wire()),
        netns: Some(record.network_namespace()),
        boot_id: record.boot_id.clone(),
        pod: Some(record.pod()),
        gone,
        running: false,
        incarnation: record.incarnation.clone(),
        imported: record.imported,
        kept: record
            .kept
            .iter()
            .cloned()
            .map(|Kept { cidr, space, spare, unowned }| v1::KeptAddress {
                cidr,
                space,
                spare,
                unowned,
            })
            .collect(),
        routers: record.routers.iter().take(MAX_LIST).cloned().collect(),
    }
}

/// The same, with what the container runtime and the network namespace say about its container.
fn as_seen(
    record: &Record,
    reconciler: &Reconciler,
    boot_id: &str,
    visibility: &Visibility,
) -> v1::Claim {
    let runs = reconciler.running.has(record, boot_id);
    let gone = !runs && !may_be_alive(record, boot_id, visibility);
    // A record of 0.1.0 may be from another cluster, which only a recovery risks.
    v1::Claim { running: runs && record.is_of_ledger, ..to_wire(record, gone) }
}

fn may_be_alive(record: &Record, boot_id: &str, visibility: &Visibility) -> bool {
    rules::may_be_alive(&Candidate::of_record(record), boot_id, visibility)
}

impl Difference {
    fn of(
        difference: v1::Difference,
        alive: &impl Fn(&Attachment, Option<&Attachment>) -> bool,
        records: &BTreeMap<String, &Record>,
    ) -> Difference {
        let attachment = Attachment::from(difference.attachment.unwrap_or_default());
        let holder = difference.holder.map(Attachment::from);
        Difference {
            alive: alive(&attachment, holder.as_ref()),
            pod: records
                .get(&attachment.file_name())
                .map(|record| record.pod())
                .unwrap_or_default(),
            attachment,
            address: difference.address,
            space: difference.space,
            holder,
            kept_back: difference.kept_back,
        }
    }

    /// True if the container may be running and the cluster may assign its address to another one.
    pub fn is_unprotected(&self) -> bool {
        self.alive && !self.kept_back
    }

    /// True if both are about the same use of an address, even if the holder in the cluster has changed.
    fn is_same_use(&self, other: &Difference) -> bool {
        (&self.attachment, &self.address, &self.space)
            == (&other.attachment, &other.address, &other.space)
    }

    fn log(&self) {
        let Difference { attachment, address, space, holder, alive, kept_back, pod: _ } = self;
        match (alive, holder) {
            (true, Some(holder)) => tracing::error!(
                address,
                space,
                ?attachment,
                // The cluster does not name the pods of other nodes.
                holder = (!holder.node.is_empty()).then_some(tracing::field::debug(holder)),
                "DUPLICATE ADDRESS: a container on this node uses an address that the cluster has assigned to another \
                 one. Stop one of the two; `quoratectl doctor` names both"
            ),
            (true, None) if *kept_back => tracing::warn!(
                address,
                space,
                ?attachment,
                "a container on this node uses an address that is only reserved in the cluster. Restart its pod, then \
                 delete the reservation"
            ),
            (true, None) => tracing::error!(
                address,
                space,
                ?attachment,
                "a container on this node uses an address that is free in the cluster and could be assigned again. \
                 Restart its pod, or reserve the address"
            ),
            (false, holder) => tracing::info!(
                address,
                space,
                ?attachment,
                ?holder,
                "the ledger record of a gone container does not match the cluster"
            ),
        }
    }
}
