//! What agent and plugin decide about claims. They use the real rules, those of `shim/src/reclaim/` and the ledger.

use std::collections::BTreeSet;

use quorate_proto::v1;
use quorate_shim::attachment::Stamp;
use quorate_shim::kernel::NetnsState;
use quorate_shim::ledger::Record;
use quorate_shim::reclaim::claims::PodListing;
use quorate_shim::reclaim::{
    self, Candidate, Evidence, Keep, Listings, Netns, Pods, Release, Source, ThisNode, Verdict,
    Visibility,
};
use quorate_state::planted;

use super::agent::{SET_UP, record_once};
use super::dranet::is_claim;
use super::files::LedgerRecord;
use super::node::Node;
use super::plugin::{from_wire, netns, to_wire};
use crate::event::Attachment;
use crate::runtime::world;

const POD_GONE: &str = "agent: releases a claim whose pod is gone";
const POD_LISTED: &str = "agent: keeps a claim whose pod has no sandbox";
const PODS_UNKNOWN: &str = "agent: keeps a claim while the kubelet has forgotten its pods";
const NO_POD: &str = "agent: keeps a claim without a pod";
const OUTDATED: &str = "claim: the plugin refuses an earlier address from old volumes";
const INCOMPLETE: &str = "claim: the plugin refuses to print only some addresses";
/// What a campaign must have seen of these rules.
pub(crate) const STEPS: [&str; 6] =
    [POD_GONE, POD_LISTED, PODS_UNKNOWN, NO_POD, OUTDATED, INCOMPLETE];

/// The ledger records of claims.
pub(super) type ClaimRecords = Vec<(Attachment, LedgerRecord)>;

/// Reads them. As in the agent, that comes before the cluster's list.
pub(super) fn records(node: &Node) -> ClaimRecords {
    node.files()
        .ledger
        .iter()
        .filter(|(of, _)| is_claim(of))
        .map(|(of, record)| (of.clone(), record.clone()))
        .collect()
}

/// The claims whose allocations a round releases. Also removes the records of all gone claims.
/// `now_ns` is the boot clock at the beginning of the round.
pub(super) fn gone(
    node: &Node,
    now_ns: u64,
    ledger: &ClaimRecords,
    held: &[v1::Allocation],
    listings: [PodListing; 2],
) -> BTreeSet<Attachment> {
    let owner = |one: &v1::Allocation| from_wire(&one.attachment.clone().unwrap_or_default());
    let claims: Vec<&v1::Allocation> = held.iter().filter(|one| is_claim(&owner(one))).collect();
    let here = ThisNode {
        node: node.identity(),
        earlier: Vec::new(),
        machine_id: node.machine_id(),
        boot_id: node.boot_id(),
        now_ns,
    };
    let of_this_boot = ledger.iter().filter(|(_, record)| record.boot_id == here.boot_id);
    let added = of_this_boot.map(|(_, record)| (record.pod.clone(), record.stamp.ns)).collect();
    let requested = node.claim_pods().requested.clone();
    let evidence = Evidence {
        here,
        listed_ns: node.boot_ns(),
        ledger: ledger
            .iter()
            .map(|(of, record)| candidate(&allocation_of(node, of, record)))
            .collect(),
        allocations: claims.iter().copied().map(candidate).collect(),
        min_age_ns: world::nanos(SET_UP),
        listings: Listings::Two(BTreeSet::new(), BTreeSet::new()),
        ready: BTreeSet::new(),
        visibility: Visibility::default(),
        pods: Pods { listings, added, requested },
    };
    for ((of, record), candidate) in ledger.iter().zip(&evidence.ledger) {
        if !claims.iter().any(|one| owner(one) == *of)
            && releases(node, reclaim::judge_record(candidate, &evidence))
        {
            forget(node, of, record);
        }
    }
    let judged = claims.iter().zip(&evidence.allocations);
    let gone: BTreeSet<Attachment> = judged
        .filter(|(_, candidate)| releases(node, reclaim::judge(candidate, &evidence)))
        .map(|(one, _)| owner(one))
        .filter(|claim| !node.claim_pods().unanswered.contains(claim))
        .collect();
    for (of, record) in ledger.iter().filter(|(of, _)| gone.contains(of)) {
        forget(node, of, record);
    }
    gone
}

/// Removes a record, unless a newer ADD has replaced it.
pub(super) fn forget(node: &Node, attachment: &Attachment, read: &LedgerRecord) {
    let is_it =
        |record: &LedgerRecord| (record.stamp, &record.boot_id) == (read.stamp, &read.boot_id);
    node.files().ledger.retain(|of, record| of != attachment || !is_it(record));
}

/// Whether the plugin refuses the answer to a claim's ADD: it has addresses that were released since, or lacks some.
pub(super) fn is_refused(node: &Node, of: &Attachment, answer: &v1::AllocateResponse) -> bool {
    let record = node.files().ledger.get(of).filter(|_| is_claim(of)).cloned();
    let (Some(record), Some(allocation)) = (record, &answer.allocation) else { return false };
    let stamp = Stamp { epoch: record.stamp.epoch, boot_ns: record.stamp.ns };
    let record = Record::of(allocation_of(node, of, &record), stamp, record.incarnation);
    let step = if record.supersedes(allocation, &node.boot_id()) {
        planted!(PrintsOutdatedAddress => return false);
        OUTDATED
    } else if record.has_more_than(allocation, node.cluster().pools().len()) {
        planted!(PrintsSomeAddresses => return false);
        INCOMPLETE
    } else {
        return allocation.addresses.is_empty();
    };
    record_once(node, step);
    true
}

fn releases(node: &Node, verdict: Verdict) -> bool {
    let step = match verdict {
        Verdict::Release(Release::PodGone) => Some(POD_GONE),
        Verdict::Keep(Keep::PodListed) => Some(POD_LISTED),
        Verdict::Keep(Keep::PodsUnknown) => Some(PODS_UNKNOWN),
        Verdict::Keep(Keep::NoSandbox) => Some(NO_POD),
        _ => None,
    };
    step.into_iter().for_each(|step| record_once(node, step));
    // When all pods have ended, an operator names those that are left with `--gone`.
    matches!(verdict, Verdict::Release(_))
        || verdict == Verdict::Keep(Keep::NoSandbox) && node.is_quiet()
}

fn allocation_of(node: &Node, attachment: &Attachment, record: &LedgerRecord) -> v1::Allocation {
    v1::Allocation {
        attachment: Some(to_wire(attachment)),
        addresses: record
            .cidrs
            .iter()
            .map(|cidr| v1::Address { cidr: cidr.clone(), ..v1::Address::default() })
            .collect(),
        machine_id: node.machine_id(),
        boot_id: record.boot_id.clone(),
        latest: Some(record.stamp.into()),
        netns: Some(netns(attachment)),
        pod: Some(record.pod.clone()),
        ..v1::Allocation::default()
    }
}

/// As [`Candidate::of`], without a look at this machine's files. All addresses are in one space.
fn candidate(allocation: &v1::Allocation) -> Candidate {
    let without_space =
        |address: &v1::Address| (&v1::Address { space: String::new(), ..address.clone() }).into();
    Candidate {
        attachment: allocation.attachment.clone().unwrap_or_default().into(),
        addresses: allocation.addresses.iter().map(without_space).collect(),
        machine_id: allocation.machine_id.clone(),
        boot_id: allocation.boot_id.clone(),
        latest_ns: allocation.latest.unwrap_or_default().boot_ns,
        netns: Netns { state: NetnsState::Placeholder, location: None },
        source: Source::Quorate,
        pod_of_claim: allocation
            .netns
            .as_ref()
            .and_then(|netns| reclaim::pod_of_claim(netns, allocation.pod.as_ref())),
    }
}
