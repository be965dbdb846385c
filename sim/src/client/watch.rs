//! How the agent tells the cluster who has addresses from whereabouts. The model of
//! `shim/agent/src/reconcile/imports/` and `shim/agent/src/publish.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use quorate_proto::identity::LAUNCHER_PREFIX;
use quorate_proto::v1;
use quorate_proto::v1::ipam_client::IpamClient;

use super::agent::{self, deadline};
use super::call;
use super::files::LedgerRecord;
use super::kubelet::Network;
use super::node::Node;
use super::plugin::{MOST_RAISES, address_of, from_wire, netns, note_kept, to_wire};
use crate::event::{Attachment, RunEvent, Stamp};
use crate::runtime::world;
use crate::whereabouts::with_prefix;

/// How often the agent looks for cached results that a DEL has removed.
const POLL: Duration = Duration::from_millis(50);

const FOUND: &str = "agent: recorded a container that no import named";
const CONFIRMED: &str = "agent: confirmed an import";
const DROPPED: &str = "agent: dropped an address of a returned range";
const RELEASED: &str = "agent: released an import after its DEL";

/// What agents do about whereabouts. A campaign must have seen all of it.
pub(crate) const STEPS: [&str; 4] = [FOUND, CONFIRMED, DROPPED, RELEASED];

/// The result of an ADD of whereabouts, as libcni caches it.
#[derive(Clone, Debug)]
pub(super) struct CachedResult {
    pub address: IpAddr,
    pub pod: v1::Pod,
}

/// The cached results of running containers.
type Running = BTreeMap<Attachment, CachedResult>;
/// Whether the cluster wants to know who has an address.
type Served = BTreeMap<IpAddr, v1::Service>;

/// The result of a pass in which every call was answered.
pub(super) struct Watched {
    /// Set if there are handovers and nothing is left to confirm: the state that the pass began with.
    pub checked: Option<v1::Header>,
}

/// Confirms what the node knows better than `listed`, and updates that and the ledger.
pub(super) async fn pass(
    node: &Node,
    ns: u64,
    listed: &mut v1::ListAttachmentsResponse,
) -> Option<Watched> {
    let running = running(node);
    let served = ask(node, listed, &running).await?;
    let sent = plan(node, &listed.allocations, &served, &running);
    let mut is_answered = true;
    if !sent.is_empty() {
        node.until_agent_runs().await;
        is_answered = confirm(node, ns, &sent).await;
        let again = agent::list(node).await?;
        // A real agent has pinned the incarnation, and another one refuses its calls.
        if incarnation_of(&again) != incarnation_of(listed) {
            return None;
        }
        listed.allocations = again.allocations;
    }
    update_ledger(node, listed, &sent, &running);
    let is_done = plan(node, &listed.allocations, &served, &running).is_empty();
    let checked = listed.header.clone().filter(|_| is_done && !listed.handovers.is_empty());
    is_answered.then_some(Watched { checked })
}

fn running(node: &Node) -> Running {
    let mut results = node.files().results.clone();
    results.retain(|attachment, _| node.has_netns(&attachment.container));
    results
}

/// Asks about the addresses that whereabouts has given here, and about the imported ones.
async fn ask(
    node: &Node,
    listed: &v1::ListAttachmentsResponse,
    running: &Running,
) -> Option<Served> {
    let imported = listed.allocations.iter().filter(|one| is_foreign(one)).flat_map(addresses_of);
    let all: BTreeSet<IpAddr> = running.values().map(|one| one.address).chain(imported).collect();
    // There is only one range.
    if all.is_empty() || !listed.handovers.is_empty() {
        return Some(all.into_iter().map(|address| (address, v1::Service::Served)).collect());
    }
    let wire = |one: &IpAddr| v1::ForeignAddress { space: String::new(), cidr: with_prefix(*one) };
    let request = v1::ListAttachmentsRequest {
        node: Some(node.identity()),
        page_size: 1,
        foreign: all.iter().map(wire).collect(),
        ..v1::ListAttachmentsRequest::default()
    };
    let answer = call::call(node, request, deadline(), IpamClient::list_attachments).await.ok()?;
    Some(all.into_iter().zip(answer.service()).collect())
}

/// One confirmation for each interface about which the node knows more than the cluster.
fn plan(
    node: &Node,
    allocations: &[v1::Allocation],
    served: &Served,
    running: &Running,
) -> Vec<v1::Confirmation> {
    let mut interfaces: BTreeMap<Attachment, Vec<&v1::Allocation>> =
        running.keys().map(|attachment| (attachment.clone(), Vec::new())).collect();
    for allocation in allocations.iter().filter(|one| is_foreign(one)) {
        let stored = attachment_of(allocation);
        // The names of the cached result win.
        let cached = running.keys().find(|one| one.container == stored.container).cloned();
        interfaces.entry(cached.unwrap_or(stored)).or_default().push(allocation);
    }
    let is = |address: &IpAddr, service| served.get(address) == Some(&service);
    let confirmation = |(attachment, replaced): (Attachment, Vec<&v1::Allocation>)| {
        let result = running.get(&attachment);
        let cached = result.map(|one| one.address).filter(|one| is(one, v1::Service::Served));
        let had: BTreeSet<IpAddr> = replaced.iter().copied().flat_map(addresses_of).collect();
        let stay = had.iter().copied().filter(|one| !is(one, v1::Service::Returned));
        let addresses: BTreeSet<IpAddr> = stay.chain(cached).collect();
        let is_complete = replaced
            .iter()
            .all(|one| one.origin() == v1::Origin::Confirmed && attachment_of(one) == attachment);
        if is_complete && had == addresses {
            return None;
        }
        let imported = replaced.iter().find_map(|one| one.pod.clone());
        let foreign = v1::ForeignAttachment {
            attachment: Some(to_wire(&attachment)),
            pod: result.map(|one| one.pod.clone()).or(imported),
            spaces: vec![String::new(); addresses.len()],
            addresses: addresses.into_iter().map(with_prefix).collect(),
            netns: node.has_netns(&attachment.container).then(|| netns(&attachment)),
            routers: result.map(|_| Network::Blue.routers()).unwrap_or_default(),
        };
        let replaces = replaced.into_iter().cloned().collect();
        Some(v1::Confirmation { replaces, attachment: Some(foreign) })
    };
    interfaces.into_iter().filter_map(confirmation).collect()
}

/// Sends confirmations. False if the cluster did not answer.
async fn confirm(node: &Node, ns: u64, confirmations: &[v1::Confirmation]) -> bool {
    for _ in 0..=MOST_RAISES {
        let stamp = node.stamp(ns);
        let request = v1::ConfirmImportsRequest {
            caller: None,
            node: Some(node.identity()),
            stamp: Some(stamp.into()),
            machine_id: node.machine_id(),
            boot_id: node.boot_id(),
            confirmations: confirmations.to_vec(),
        };
        let answer = call::call(node, request, deadline(), IpamClient::confirm_imports);
        let Err(failed) = answer.await else {
            for one in confirmations {
                node.record(RunEvent::Controller { name: node.name(), step: step_of(one) });
            }
            return true;
        };
        let Some(highest) = failed.stale_epoch() else { break };
        node.raise_epoch(highest);
    }
    false
}

fn step_of(confirmation: &v1::Confirmation) -> &'static str {
    match &confirmation.attachment {
        _ if confirmation.replaces.is_empty() => FOUND,
        Some(foreign) if !foreign.addresses.is_empty() => CONFIRMED,
        Some(foreign) if foreign.pod.is_some() => DROPPED,
        _ => RELEASED,
    }
}

/// Writes the records of confirmed containers that run, and removes those that no allocation stands for. Notes what
/// [`release_deleted`] has to watch.
fn update_ledger(
    node: &Node,
    listed: &v1::ListAttachmentsResponse,
    sent: &[v1::Confirmation],
    running: &Running,
) {
    let now: BTreeSet<Attachment> = listed.allocations.iter().map(attachment_of).collect();
    let replaced: Vec<_> = sent.iter().flat_map(|one| &one.replaces).map(attachment_of).collect();
    let incarnation = incarnation_of(listed);
    let mut files = node.files();
    files.ledger.retain(|attachment, record| {
        let is_needed = listed.recovering && may_have_migrated(&record.pod);
        let is_over =
            replaced.contains(attachment) || !(is_needed || running.contains_key(attachment));
        !record.imported || now.contains(attachment) || !is_over
    });
    let mut watched = std::mem::take(&mut files.watched);
    for allocation in listed.allocations.iter().filter(|one| one.origin() == v1::Origin::Confirmed)
    {
        let attachment = attachment_of(allocation);
        let seen = watched.remove(&attachment).filter(|old| old.revision == allocation.revision);
        if running.contains_key(&attachment) {
            let v1::Stamp { epoch, boot_ns: ns } = allocation.latest.unwrap_or_default();
            let (stamp, boot_id) = (Stamp { epoch, ns }, allocation.boot_id.clone());
            let (incarnation, routers) = (incarnation.clone(), Network::Blue.routers());
            let mut record = LedgerRecord::of(allocation, stamp, boot_id, incarnation, routers);
            if let Some(old) = files.ledger.get(&attachment) {
                add_earlier_kept(&mut record, old, listed.recovering);
            }
            let cluster_version = listed.header.as_ref().map_or(0, |it| it.cluster_version);
            if files.ledger.get(&attachment).is_none_or(|old| old.kept != record.kept) {
                note_kept(node, &attachment, &record);
            }
            files.ledger.insert(attachment.clone(), LedgerRecord { cluster_version, ..record });
        } else if seen.is_none() {
            continue;
        }
        files.watched.insert(attachment, allocation.clone());
    }
}

/// Adds the kept addresses that only the old record has, unless they are spares that the cluster took.
fn add_earlier_kept(new: &mut LedgerRecord, old: &LedgerRecord, is_recovering: bool) {
    let is_whole = !is_recovering && (&new.incarnation, new.stamp) == (&old.incarnation, old.stamp);
    for one in old.kept.iter().filter(|one| !(one.spare && is_whole)) {
        if !new.kept.iter().map(|it| &it.cidr).chain(&new.cidrs).any(|cidr| *cidr == one.cidr) {
            new.kept.push(one.clone());
        }
    }
}

/// Releases an imported address as soon as its DEL has removed the cached result. Runs as long as the node is up.
pub(super) async fn release_deleted(node: Node) {
    // The agent has this list only in its memory.
    node.files().watched.clear();
    loop {
        world::sleep(POLL).await;
        node.until_agent_runs().await;
        let (ns, mut due) = (node.boot_ns(), node.files().watched.clone());
        due.retain(|attachment, _| {
            let is_cached = node.files().results.contains_key(attachment);
            !is_cached && !node.has_netns(&attachment.container)
        });
        let is_needed = |one: &v1::Allocation| one.pod.as_ref().is_some_and(may_have_migrated);
        if due.values().any(is_needed) && agent::list(&node).await.is_none_or(|it| it.recovering) {
            due.retain(|_, one| !is_needed(one));
        }
        let ended = |one: &v1::Allocation| v1::Confirmation {
            attachment: Some(v1::ForeignAttachment {
                attachment: one.attachment.clone(),
                ..v1::ForeignAttachment::default()
            }),
            replaces: vec![one.clone()],
        };
        let ended: Vec<_> = due.values().map(ended).collect();
        if !ended.is_empty() && confirm(&node, ns, &ended).await {
            let mut files = node.files();
            files.watched.retain(|attachment, _| !due.contains_key(attachment));
            files.ledger.retain(|attachment, _| !due.contains_key(attachment));
        }
    }
}

/// The running containers with addresses from whereabouts, for the report of a recovery.
pub(super) fn foreign_claims(node: &Node) -> Vec<v1::Claim> {
    let claim = |(attachment, result): (Attachment, CachedResult)| {
        let stamp = node.stamp(node.boot_ns());
        v1::Claim {
            attachment: Some(to_wire(&attachment)),
            addresses: vec![with_prefix(result.address)],
            spaces: vec![String::new()],
            stamp: Some(stamp.into()),
            netns: Some(netns(&attachment)),
            boot_id: node.boot_id(),
            pod: Some(result.pod),
            imported: true,
            routers: Network::Blue.routers(),
            ..v1::Claim::default()
        }
    };
    running(node).into_iter().map(claim).collect()
}

/// Does a running container use an address of this allocation that it has from whereabouts, and that the cluster does
/// not hold for it? Then the allocation is all that protects the address.
pub(super) fn is_in_use(node: &Node, allocation: &v1::Allocation, all: &[v1::Allocation]) -> bool {
    let has_it = |(_, record): &(&Attachment, &LedgerRecord)| {
        record.imported && allocation.addresses.iter().any(|held| record.cidrs.contains(&held.cidr))
    };
    let users: Vec<_> =
        node.files().ledger.iter().filter(has_it).map(|(user, _)| user.clone()).collect();
    users.iter().any(|user| {
        node.has_netns(&user.container) && !all.iter().any(|one| attachment_of(one) == *user)
    })
}

/// Sends the agent's status. One that does not arrive is replaced by the next.
pub(super) async fn publish(node: &Node, checked: Option<v1::Header>) {
    let v1::Header { revision, incarnation, .. } = checked.unwrap_or_default();
    let status = v1::AgentStatus {
        handovers_checked: revision,
        checked_incarnation: incarnation,
        ..v1::AgentStatus::default()
    };
    let request = v1::PublishStatusRequest {
        node: Some(node.identity()),
        status: Some(status),
        ..Default::default()
    };
    drop(call::call(node, request, deadline(), IpamClient::publish_status).await);
}

fn incarnation_of(listed: &v1::ListAttachmentsResponse) -> String {
    listed.header.clone().unwrap_or_default().incarnation
}

/// Whether a recovery needs the record of an imported pod even if that is gone.
fn may_have_migrated(pod: &v1::Pod) -> bool {
    pod.name.starts_with(LAUNCHER_PREFIX)
}

fn is_foreign(allocation: &v1::Allocation) -> bool {
    allocation.origin() != v1::Origin::Unspecified
}

fn attachment_of(allocation: &v1::Allocation) -> Attachment {
    from_wire(&allocation.attachment.clone().unwrap_or_default())
}

fn addresses_of(allocation: &v1::Allocation) -> impl Iterator<Item = IpAddr> {
    allocation.addresses.iter().filter_map(address_of)
}
