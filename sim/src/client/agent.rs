//! The agent: delivers the spool, and releases the addresses of containers that ended without a DEL.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_proto::reason::Reason;
use quorate_proto::v1;
use quorate_proto::v1::ipam_client::IpamClient;

use super::call::{self, CallError};
use super::files::{LedgerRecord, SpoolEntry, SpooledCall};
use super::node::Node;
use super::plugin::{
    MOST_RAISES, answer_of, forget, from_wire, given_rows, netns, released, revision, to_wire,
};
use super::{ADD_BUDGET, claims, dranet, rewind, watch};
use crate::event::{Action, Answer, Attachment, Moment, Revision, RunEvent};
use crate::runtime::world;

/// Pause between two rounds.
const ROUND_EVERY: Duration = Duration::from_millis(250);
/// It reports the ledger once in this many rounds, and in each one while the cluster is recovering.
const ROUNDS_PER_REPORT: u32 = 4;
/// Deadline of a call.
const PATIENCE: Duration = Duration::from_secs(1);
/// A younger sandbox may still be set up, and not be listed by the runtime yet.
pub(super) const SET_UP: Duration = Duration::from_millis(2_500);
/// Time between the two listings of sandboxes in a round.
const BETWEEN: Duration = Duration::from_millis(20);
const _: () = assert!(SET_UP.as_millis() > ADD_BUDGET.as_millis() + 500);

const LIST_KEPT: &str = "agent: an unchanged list is not sent";
const PART_LEFT_OUT: &str = "agent: unchanged claims are not sent";
const PART_REPEATED: &str = "agent: unchanged claims are sent to a cluster that recovers";
/// What a campaign must have seen of fingerprints.
pub(crate) const STEPS: [&str; 3] = [LIST_KEPT, PART_LEFT_OUT, PART_REPEATED];

/// Answers that hold for as long as the cluster has the same fingerprint.
#[derive(Default)]
pub(super) struct Remembered {
    listed: v1::ListAttachmentsResponse,
    /// For each part of a report, the claims that the cluster has agreed with, and its fingerprint then.
    agreed: BTreeMap<usize, (Vec<v1::Claim>, Vec<u8>)>,
    /// The [`STEPS`] that are recorded. They happen in most rounds, and once is enough.
    recorded: BTreeSet<&'static str>,
}

pub(super) fn record_once(node: &Node, step: &'static str) {
    if node.remembered().recorded.insert(step) {
        node.record(RunEvent::Controller { name: node.name(), step });
    }
}

/// Runs as long as the node is up.
pub(super) async fn run(node: Node) {
    // Whether the cluster has accepted a stamp of this boot.
    let mut known = false;
    for round in 0_u32.. {
        world::sleep(ROUND_EVERY).await;
        node.until_agent_runs().await;
        dranet::let_claims_go_first(&node).await;
        // While pods still call, one may get an address after the listing of this round.
        let (quiet, began) = (node.is_quiet(), world::now());
        drop(deliver(&node, None, &mut known).await);
        // Agents report at other times too, and the cluster must not confuse that with a report of its recovery.
        let is_due = round.is_multiple_of(ROUNDS_PER_REPORT);
        let is_reported = !(node.cluster().is_recovering() || is_due) || report(&node).await;
        if node.cluster().is_recovering() && node.cluster().plan().swaps_gateways() {
            continue;
        }
        let mut checked = None;
        let watches = node.cluster().plan().whereabouts.is_some();
        // Only the report can tell the cluster that it has lost an imported address, so it comes first.
        let clean = (is_reported || !watches) && reconcile(&node, &mut known, &mut checked).await;
        if watches && (is_due || checked.is_some()) {
            node.until_agent_runs().await;
            watch::publish(&node, checked).await;
        }
        let clean = quiet && clean && node.files().spool.is_empty();
        node.set_clean(clean.then_some(began));
    }
}

/// Delivers the spool, or `only` the entries of one attachment, in their order until a call fails.
pub(super) async fn deliver(
    node: &Node,
    only: Option<&Attachment>,
    known: &mut bool,
) -> Result<(), CallError> {
    let mut entries = node.files().spool.clone();
    entries.retain(|entry| only.is_none_or(|only| entry.attachment == *only));
    for entry in entries {
        let first = entry.boot_id == node.boot_id() && !*known;
        match send(node, &entry, !first).await {
            Ok(()) => *known |= first,
            Err(failed) => match (failed.reason, failed.stale_epoch()) {
                (Some(Reason::Fenced | Reason::Superseded), _) => {}
                (_, Some(highest)) if first => {
                    let epoch = node.raise_epoch(highest);
                    let mut files = node.files();
                    for waiting in files.spool.iter_mut().filter(|waiting| **waiting == entry) {
                        waiting.stamp.epoch = epoch;
                    }
                    continue;
                }
                _ => return Err(failed),
            },
        }
        node.files().spool.retain(|waiting| *waiting != entry);
    }
    Ok(())
}

async fn send(node: &Node, entry: &SpoolEntry, spooled: bool) -> Result<(), CallError> {
    let (attachment, stamp) = (entry.attachment.clone(), entry.stamp);
    let action = match entry.call {
        SpooledCall::Release => Action::Del { attachment, stamp, spooled: true },
        SpooledCall::Abort => Action::Abort { attachment, stamp, spooled: true },
    };
    let call = node.begin_as(&entry.boot_id, action, PATIENCE * 2);
    let attachment = Some(to_wire(&entry.attachment));
    let stamp = Some(v1::Stamp::from(stamp));
    let boot_id = entry.boot_id.clone();
    let answer = match entry.call {
        SpooledCall::Release => {
            let request = v1::ReleaseRequest {
                attachment,
                stamp,
                spooled,
                boot_id,
                ..v1::ReleaseRequest::default()
            };
            call::call(node, request, deadline(), IpamClient::release).await.map(
                |answer: v1::ReleaseResponse| released(&answer.released, answer.header.as_ref()),
            )
        }
        SpooledCall::Abort => {
            let request = v1::AbortRequest { attachment, stamp, spooled, boot_id, caller: None };
            call::call(node, request, deadline(), IpamClient::abort)
                .await
                .map(|answer: v1::AbortResponse| released(&answer.released, answer.header.as_ref()))
        }
    };
    node.end(call, answer.as_ref().map_or_else(answer_of, Answer::clone));
    answer.map(drop)
}

/// Reports the ledger, each record in a part of its own, so that any part may be lost. False if one was.
async fn report(node: &Node) -> bool {
    let began = world::now();
    let opening = v1::ReportRequest {
        node: Some(node.identity()),
        machine_id: node.machine_id(),
        boot_id: node.boot_id(),
        more: true,
        ..v1::ReportRequest::default()
    };
    let Ok(answer) = send_part(node, opening.clone()).await else { return false };
    let v1::Header { incarnation, revision, .. } = answer.header.unwrap_or_default();
    let found = if answer.wants_foreign { watch::foreign_claims(node) } else { Vec::new() };
    let ledger: Vec<(Attachment, LedgerRecord)> = node.files().ledger.clone().into_iter().collect();
    let parts = ledger.len().max(found.len()).max(1);
    let mut waits = false;
    for part in 0..parts {
        let request = v1::ReportRequest {
            claims: ledger
                .get(part)
                .map(|(of, record)| claim(node, of, record))
                .into_iter()
                .collect(),
            foreign: found.get(part).cloned().into_iter().collect(),
            opened: revision.filter(|_| !found.is_empty()),
            more: part + 1 < parts,
            waits,
            incarnation: incarnation.clone(),
            ..opening.clone()
        };
        let now = (request.claims.clone(), answer.fingerprint.clone());
        let agreed = node.remembered().agreed.get(&part).cloned();
        if agreed.as_ref() == Some(&now) {
            record_once(node, PART_LEFT_OUT);
            continue;
        }
        if now.1.is_empty() && agreed.is_some_and(|(claims, _)| claims == now.0) {
            record_once(node, PART_REPEATED);
        }
        let Ok(answer) = send_part(node, request).await else { return false };
        if !answer.fingerprint.is_empty() {
            node.remembered().agreed.insert(part, (now.0, answer.fingerprint.clone()));
        }
        waits |= answer.waits;
        if let Some((attachment, record)) = ledger
            .get(part)
            .filter(|(of, record)| dranet::is_claim(of) && has_ended(node, record, &answer))
        {
            claims::forget(node, attachment, record);
        }
        if let Some((attachment, record)) = ledger.get(part)
            && is_ignored(record, &answer)
        {
            node.cluster().record_leader();
            node.record(RunEvent::ClaimIgnored { attachment: attachment.clone(), began });
        }
    }
    node.set_reported(began);
    true
}

fn claim(node: &Node, attachment: &Attachment, record: &LedgerRecord) -> v1::Claim {
    // The agent sends a whole ledger right after it has read it, but here each record waits for those before it.
    let may_be_alive = match dranet::is_claim(attachment) {
        true => node.files().ledger.get(attachment).is_some_and(|now| now.cidrs == record.cidrs),
        false => node.has_netns(&attachment.container),
    };
    v1::Claim {
        attachment: Some(to_wire(attachment)),
        addresses: record.cidrs.clone(),
        gateways: record.gateways.clone(),
        spaces: vec![String::new(); record.cidrs.len()],
        stamp: Some(record.stamp.into()),
        netns: Some(netns(attachment)),
        boot_id: record.boot_id.clone(),
        pod: Some(record.pod.clone()),
        gone: record.boot_id != node.boot_id() || !may_be_alive,
        incarnation: record.incarnation.clone(),
        imported: record.imported,
        cluster_version: record.cluster_version,
        kept: record.kept.clone(),
        routers: record.routers.clone(),
    }
}

/// Does the cluster say that this node has ended the attachment of a record?
fn has_ended(node: &Node, record: &LedgerRecord, answer: &v1::ReportResponse) -> bool {
    record.boot_id == node.boot_id()
        && answer.differences.iter().any(|one| (1..=node.boot_ns()).contains(&one.ended_boot_ns))
}

/// Does the incarnation that confirmed an imported address go on without an owner for it?
fn is_ignored(record: &LedgerRecord, answer: &v1::ReportResponse) -> bool {
    record.imported
        && answer.header.as_ref().is_some_and(|header| header.incarnation == record.incarnation)
        && answer.differences.iter().any(|difference| difference.holder.is_none())
}

async fn send_part(node: &Node, part: v1::ReportRequest) -> Result<v1::ReportResponse, CallError> {
    call::call(node, part, deadline(), IpamClient::report).await
}

/// Releases the addresses of containers that are gone. True if the node has no allocations. Sets `checked` if
/// it has checked the handovers.
async fn reconcile(node: &Node, known: &mut bool, checked: &mut Option<v1::Header>) -> bool {
    let (ns, began) = (node.boot_ns(), world::now());
    let watches = node.cluster().plan().whereabouts.is_some();
    if watches {
        node.cluster().record_leader();
    }
    let (before, first_pods, claim_records) =
        (node.listed(), dranet::listing(node), claims::records(node));
    let Some(mut listed) = list(node).await else { return false };
    world::sleep(BETWEEN).await;
    let after = node.listed();
    let gone_claims = claims::gone(
        node,
        ns,
        &claim_records,
        &listed.allocations,
        [first_pods, dranet::listing(node)],
    );
    if watches && let Some(watched) = Box::pin(watch::pass(node, ns, &mut listed)).await {
        node.record(RunEvent::RoundEnded { node: node.name(), began });
        *checked = watched.checked;
    }
    let held = listed.allocations;
    // Newer than the boot clock: that went back, so a release would be older than these allocations.
    let is_ahead = |allocation: &v1::Allocation| {
        let latest = allocation.latest.as_ref().map_or(0, |stamp| stamp.boot_ns);
        allocation.boot_id == node.boot_id() && latest > node.boot_ns()
    };
    let victims: Vec<&v1::Allocation> = held
        .iter()
        .filter(|allocation| {
            let attachment = from_wire(&allocation.attachment.clone().unwrap_or_default());
            if dranet::is_claim(&attachment) {
                return gone_claims.contains(&attachment);
            }
            let container = attachment.container;
            if allocation.machine_id != node.machine_id()
                || watch::is_in_use(node, allocation, &held)
            {
                return false;
            }
            if allocation.boot_id != node.boot_id() {
                return !allocation.boot_id.is_empty();
            }
            let made = allocation.latest.as_ref().map_or(0, |stamp| stamp.boot_ns);
            let age = Duration::from_nanos(ns.saturating_sub(made));
            let unknown = !before.contains(&container) && !after.contains(&container);
            (age > SET_UP || is_ahead(allocation)) && unknown && !node.has_netns(&container)
        })
        .collect();
    if victims.iter().any(|victim| is_ahead(victim))
        && rewind::start_over(node, deadline()).await.is_err()
    {
        return false;
    }
    let victims: Vec<(Attachment, Revision)> = victims
        .into_iter()
        .filter_map(|victim| {
            Some((from_wire(victim.attachment.as_ref()?), revision(victim.revision)))
        })
        .collect();
    if !victims.is_empty() {
        for _ in 0..=MOST_RAISES {
            if !collect(node, ns, victims.clone(), known).await {
                break;
            }
        }
    }
    held.is_empty()
}

/// All allocations of this node.
pub(super) async fn list(node: &Node) -> Option<v1::ListAttachmentsResponse> {
    let call = node.begin(Action::List { node: Some(node.name()) }, PATIENCE * 2);
    let last = node.remembered().listed.clone();
    let request = v1::ListAttachmentsRequest {
        known: last.fingerprint,
        node: Some(node.identity()),
        ..v1::ListAttachmentsRequest::default()
    };
    let answer = call::call(node, request, deadline(), IpamClient::list_attachments).await;
    match answer {
        Ok(mut answer) => {
            if answer.unchanged {
                answer.allocations = last.allocations;
                record_once(node, LIST_KEPT);
            }
            node.remembered().listed = answer.clone();
            let rows = answer.allocations.iter().flat_map(given_rows);
            let header = answer.header.as_ref().and_then(|header| header.revision);
            let listed = Answer::Listed { rows: rows.collect(), revision: revision(header) };
            node.end(call, listed);
            Some(answer)
        }
        Err(failed) => {
            node.end(call, answer_of(&failed));
            None
        }
    }
}

/// Releases attachments. True if the node's epoch was too low: it is raised now, and the call can be repeated.
async fn collect(
    node: &Node,
    ns: u64,
    victims: Vec<(Attachment, Revision)>,
    known: &mut bool,
) -> bool {
    let action = Action::Collect { node: node.name(), victims: victims.clone() };
    let call = node.begin(action, PATIENCE * 2);
    let stamp = node.stamp(ns);
    let request = v1::CollectRequest {
        caller: None,
        node: Some(node.identity()),
        stamp: Some(stamp.into()),
        machine_id: node.machine_id(),
        boot_id: node.boot_id(),
        victims: victims
            .into_iter()
            .map(|(attachment, revision)| v1::Victim {
                network: attachment.network,
                container_id: attachment.container,
                ifname: attachment.ifname,
                revision: Some(v1::Revision { index: revision.index, position: revision.position }),
            })
            .collect(),
    };
    let answer = call::call(node, request, deadline(), IpamClient::collect).await;
    match answer {
        Ok(answer) => {
            *known = true;
            for attachment in answer.released.iter().map(from_wire).filter(dranet::is_claim) {
                forget(node, &attachment, ns);
            }
            node.end(call, released(&[], answer.header.as_ref()));
            false
        }
        Err(failed) => {
            let highest = failed.stale_epoch();
            if let Some(highest) = highest {
                node.raise_epoch(highest);
            }
            node.end(call, answer_of(&failed));
            highest.is_some()
        }
    }
}

pub(super) fn deadline() -> Moment {
    world::after(PATIENCE)
}
