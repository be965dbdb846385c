//! The plugin: one invocation of ADD or DEL, from its stamp to its output.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_proto::reason::Effect;
use quorate_proto::v1::ipam_client::IpamClient;
use quorate_proto::v1::pool_choice::Choice;
use quorate_proto::{resource_claim, v1};
use quorate_state::planted;
use tonic::Status;

use super::call::{self, CallError};
use super::files::{LedgerRecord, SpoolEntry, SpooledCall};
use super::kubelet::{Network, Pod};
use super::node::Node;
use super::rewind::{self, clock_went_back};
use super::{
    ADD_BREAKER, ADD_BUDGET, BREAKER, CLUSTER, DEL_BREAKER, DEL_BUDGET, claims, dranet, racks,
};
use crate::event::{Action, Answer, Attachment, CallId, Moment, Revision, RunEvent, Stamp};
use crate::faults::FaultKind;
use crate::runtime::world;
use crate::whereabouts;

#[cfg(feature = "planted-bugs")]
mod planted;

/// How often one invocation raises a stale epoch.
pub(super) const MOST_RAISES: usize = 3;
/// How many older sandboxes one ADD names.
const MOST_TAKEOVERS: usize = 3;
/// How much longer than its budget an invocation may take: the delay of the last answer.
const SLACK: Duration = Duration::from_millis(20);

/// A process of the plugin. It may be killed.
pub(super) struct PluginProcess {
    node: Node,
    /// Calls that it has begun and not ended.
    calls: Mutex<BTreeSet<CallId>>,
}

impl PluginProcess {
    pub(super) fn new(node: &Node) -> PluginProcess {
        PluginProcess { node: node.clone(), calls: Mutex::default() }
    }

    fn begin(&self, action: Action, within: Duration) -> CallId {
        let call = self.node.begin(action, within);
        self.calls.lock().insert(call);
        call
    }

    fn end(&self, call: CallId, answer: Answer) {
        self.calls.lock().remove(&call);
        self.node.end(call, answer);
    }

    /// It is killed before it learns how its calls ended.
    pub(super) fn killed(&self) {
        for call in std::mem::take(&mut *self.calls.lock()) {
            self.node.end(call, Answer::CallerDied);
        }
    }
}

/// ADD. Returns the addresses that the plugin prints, or `None` if it prints an error.
pub(super) async fn add(
    process: &PluginProcess,
    attachment: &Attachment,
    pod: &Pod,
) -> Option<BTreeSet<IpAddr>> {
    let node = &process.node;
    if node.is_copy() {
        return None;
    }
    let ns = node.boot_ns();
    let budget = budget(node, ADD_BUDGET, ADD_BREAKER);
    let deadline = world::after(budget);
    let pools = pools(node, attachment, pod);
    let mut unknown = false;
    for _ in 0..=MOST_RAISES {
        let stamp = node.stamp(ns);
        let action = Action::Add {
            attachment: attachment.clone(),
            pod_uid: pod.names.uid.clone(),
            namespace: pod.names.namespace.clone(),
            identity: pod.identity.clone(),
            live_migration: !node.cluster().plan().no_live_migration,
            stamp,
            slots: pools.iter().map(|pool| vec![(*pool).to_owned()]).collect(),
        };
        let call = process.begin(action, budget + SLACK);
        let request = allocate(node, attachment, pod, stamp);
        let answer = Box::pin(send_add(node, pod, request, deadline)).await;
        let failed = match answer {
            Ok(answer) => {
                node.files().breaker = None;
                let addresses = addresses(&answer);
                // The ledger is written before the result is printed.
                let record = record(node, pod, stamp, &answer);
                let is_usable = !claims::is_refused(node, attachment, &answer);
                if is_usable {
                    note_kept(node, attachment, &record);
                    node.files().ledger.insert(attachment.clone(), record);
                }
                let revision = revision(answer.allocation.as_ref().and_then(|a| a.revision));
                let fresh = answer.fresh;
                process
                    .end(call, Answer::Allocated { addresses: addresses.clone(), revision, fresh });
                return is_usable.then(|| addresses.into_iter().collect());
            }
            Err(failed) => failed,
        };
        unknown |= failed.effect == Effect::Unknown;
        update_breaker(node, &failed, budget == ADD_BUDGET);
        planted!(AddressOnTimeout if failed.effect != Effect::Refused => return planted::guess(process, call, attachment));
        if let Some(highest) = failed.stale_epoch() {
            process.end(call, answer_of(&failed));
            node.raise_epoch(highest);
            continue;
        }
        let new_epoch = match clock_went_back(node, &failed, (attachment, stamp), deadline).await {
            Ok(true) if node.stamp(ns).epoch > stamp.epoch => Some(Ok(())),
            Ok(true) => Some(rewind::start_over(node, deadline).await),
            Ok(false) => None,
            Err(unanswered) => Some(Err(unanswered)),
        };
        // If the clock went back, the invocation continues in a new epoch or fails with another error. Either way the
        // refusal is not its result, so the judge must not see it.
        let result = CallError { reason: failed.reason.filter(|_| new_epoch.is_none()), ..failed };
        if let Some(Ok(())) = new_epoch {
            process.end(call, answer_of(&result));
            continue;
        }
        if unknown {
            spool(node, SpooledCall::Abort, attachment, stamp);
        }
        process.end(call, answer_of(&result));
        return None;
    }
    None
}

/// Sends an ADD, and again with the id of the pod's older sandbox if the cluster asks for that.
async fn send_add(
    node: &Node,
    pod: &Pod,
    request: v1::AllocateRequest,
    deadline: Moment,
) -> Result<v1::AllocateResponse, CallError> {
    let send = |older: String| {
        let request = v1::AllocateRequest { replaces: Some(older), ..request.clone() };
        call::call(node, request, deadline, async move |client, request| {
            if node.cluster().holds_adds() && !pod.is_in_old_volumes {
                return Err(Status::unavailable("ADDs are held back"));
            }
            client.allocate(request).await
        })
    };
    let mut answer = send(String::new()).await;
    for _ in 0..MOST_TAKEOVERS {
        let Err(refused) = &answer else { break };
        let Some(older) = refused.metadata.get("replaces").cloned() else { break };
        let is_unknown = refused.effect == Effect::Unknown;
        answer = send(older).await;
        if let (true, Err(failed)) = (is_unknown, &mut answer) {
            failed.effect = Effect::Unknown;
        }
    }
    answer
}

fn record(node: &Node, pod: &Pod, stamp: Stamp, answer: &v1::AllocateResponse) -> LedgerRecord {
    let allocation = v1::Allocation {
        pod: Some(pod.names.clone()),
        ..answer.allocation.clone().unwrap_or_default()
    };
    let incarnation = answer.header.clone().unwrap_or_default().incarnation;
    let mut routers = pod.network.routers();
    if racks::is_bridged(node, pod) {
        let networks =
            allocation.addresses.iter().filter_map(|it| it.cidr.parse::<ipnet::IpNet>().ok());
        routers.extend(networks.filter_map(|network| Some(network.hosts().next()?.to_string())));
    }
    LedgerRecord::of(&allocation, stamp, node.boot_id(), incarnation, routers)
}

pub(super) fn note_kept(node: &Node, attachment: &Attachment, record: &LedgerRecord) {
    let addresses: BTreeSet<_> =
        record.kept.iter().filter_map(|kept| without_prefix(&kept.cidr)).collect();
    if !addresses.is_empty() {
        node.record(RunEvent::LauncherKeeps { attachment: attachment.clone(), addresses });
    }
}

/// DEL. It always succeeds.
pub(super) async fn del(process: &PluginProcess, attachment: &Attachment) {
    del_at(process, attachment, process.node.boot_ns()).await;
}

/// A DEL with this time in its stamp.
pub(super) async fn del_at(process: &PluginProcess, attachment: &Attachment, ns: u64) {
    let node = &process.node;
    if node.is_copy() {
        return;
    }
    let budget = budget(node, DEL_BUDGET, DEL_BREAKER);
    let deadline = world::after(budget);
    let early = node.stamp(ns);
    if dranet::is_claim(attachment) && node.files().ledger.contains_key(attachment) {
        spool(node, SpooledCall::Release, attachment, early);
        forget(node, attachment, ns);
    }
    for raises in 0..=MOST_RAISES {
        let stamp = node.stamp(ns);
        let action = Action::Del { attachment: attachment.clone(), stamp, spooled: false };
        let call = process.begin(action, budget + SLACK);
        let request = v1::ReleaseRequest {
            attachment: Some(to_wire(attachment)),
            stamp: Some(stamp.into()),
            boot_id: node.boot_id(),
            ..v1::ReleaseRequest::default()
        };
        let answer = call::call(node, request, deadline, IpamClient::release).await;
        let failed = match answer {
            Ok(answer) => {
                node.files().breaker = None;
                forget(node, attachment, ns);
                node.files().spool.retain(|entry| {
                    (entry.call, &entry.attachment, entry.stamp)
                        != (SpooledCall::Release, attachment, early)
                });
                process.end(call, released(&answer.released, answer.header.as_ref()));
                // An ADD that started a new epoch meanwhile is not ended by this DEL: repeat it in that epoch.
                if node.stamp(ns).epoch > stamp.epoch {
                    continue;
                }
                return;
            }
            Err(failed) => failed,
        };
        update_breaker(node, &failed, budget == DEL_BUDGET);
        match failed.stale_epoch() {
            Some(highest) if raises < MOST_RAISES => {
                process.end(call, answer_of(&failed));
                node.raise_epoch(highest);
            }
            _ => {
                spool(node, SpooledCall::Release, attachment, stamp);
                forget(node, attachment, ns);
                process.end(call, Answer::Spooled);
                return;
            }
        }
    }
}

/// Removes the record of an attachment that has ended at `ns`, unless it is of a later ADD.
pub(super) fn forget(node: &Node, attachment: &Attachment, ns: u64) {
    let boot_id = node.boot_id();
    let is_newer = |record: &LedgerRecord| record.boot_id == boot_id && record.stamp.ns > ns;
    node.files().ledger.retain(|of, record| of != attachment || is_newer(record));
}

/// The pools from which a pod asks for an address.
fn pools<'a>(node: &Node, attachment: &Attachment, pod: &'a Pod) -> Vec<&'a str> {
    match pod.network {
        Network::Storage
            if node.cluster().plan().splits_claims() && !dranet::is_claim(attachment) =>
        {
            node.cluster().pools()[..1].to_vec()
        }
        Network::Storage => node.cluster().pools().to_vec(),
        Network::Blue => vec![whereabouts::CIDR],
        Network::Racks => pod.slots.iter().map(String::as_str).collect(),
    }
}

/// The range of whereabouts. It has the router in it, unless the run begins at a cluster version that ignores routers.
fn blue_range(node: &Node) -> v1::InlineRange {
    let is_older =
        node.cluster().plan().faults.iter().any(|fault| fault.kind == FaultKind::Upgrade);
    let last = node.cluster().objects().addresses.last().map(ToString::to_string);
    v1::InlineRange {
        cidr: whereabouts::CIDR.to_owned(),
        last: last.unwrap_or_default(),
        exclude: is_older.then(|| whereabouts::ROUTER.to_string()).into_iter().collect(),
        ..v1::InlineRange::default()
    }
}

/// Reads `NETWORK`, or `FIRST-LAST/PREFIX`.
fn range(text: &str) -> v1::InlineRange {
    match text.split_once('-').map(|(first, rest)| (first, rest.parse::<ipnet::IpNet>())) {
        Some((first, Ok(last))) => v1::InlineRange {
            cidr: last.trunc().to_string(),
            first: first.to_owned(),
            last: last.addr().to_string(),
            ..v1::InlineRange::default()
        },
        _ => v1::InlineRange { cidr: text.to_owned(), ..v1::InlineRange::default() },
    }
}

fn allocate(node: &Node, attachment: &Attachment, pod: &Pod, stamp: Stamp) -> v1::AllocateRequest {
    let is_bridged = racks::is_bridged(node, pod);
    let slot = |pool: &&str| {
        let choice = match pod.network {
            Network::Blue => Choice::Range(blue_range(node)),
            _ if pool.contains('/') => Choice::Range(range(pool)),
            _ => Choice::Pool((*pool).to_owned()),
        };
        let missing = is_bridged.then(|| Choice::Pool("deleted".to_owned()));
        let choices = missing
            .into_iter()
            .chain([choice])
            .map(|it| v1::PoolChoice { choice: Some(it) })
            .collect();
        v1::Slot { choices, ..v1::Slot::default() }
    };
    v1::AllocateRequest {
        attachment: Some(to_wire(attachment)),
        stamp: Some(stamp.into()),
        slots: pools(node, attachment, pod).iter().map(slot).collect(),
        pod: Some(pod.names.clone()),
        live_migration: !node.cluster().plan().no_live_migration,
        routers: pod.network.routers(),
        bridge_is_gateway: is_bridged,
        netns: Some(netns(attachment)),
        boot_id: node.boot_id(),
        machine_id: node.machine_id(),
        ..v1::AllocateRequest::default()
    }
}

/// The network namespace of a container.
pub(super) fn netns(attachment: &Attachment) -> v1::Netns {
    if dranet::is_claim(attachment) {
        return v1::Netns { path: resource_claim::mark(""), ..v1::Netns::default() };
    }
    v1::Netns { path: format!("/run/netns/{}", attachment.container), device: 4, inode: 1 }
}

impl From<Stamp> for v1::Stamp {
    fn from(stamp: Stamp) -> v1::Stamp {
        v1::Stamp { epoch: stamp.epoch, boot_ns: stamp.ns }
    }
}

/// The name of a node as a message.
pub(crate) fn node_to_wire(name: &str) -> v1::Node {
    v1::Node { cluster: CLUSTER.to_owned(), name: name.to_owned() }
}

/// An attachment as a message.
pub(crate) fn to_wire(attachment: &Attachment) -> v1::Attachment {
    v1::Attachment {
        node: Some(node_to_wire(&attachment.node)),
        network: attachment.network.clone(),
        container_id: attachment.container.clone(),
        ifname: attachment.ifname.clone(),
    }
}

/// An attachment from a message.
pub(crate) fn from_wire(key: &v1::Attachment) -> Attachment {
    Attachment {
        node: key.node.as_ref().map(|node| node.name.clone()).unwrap_or_default(),
        network: key.network.clone(),
        container: key.container_id.clone(),
        ifname: key.ifname.clone(),
    }
}

/// How a failed call is recorded.
pub(super) fn answer_of(failed: &CallError) -> Answer {
    let why = failed.message.clone();
    match (failed.effect, failed.reason) {
        (Effect::Refused, Some(reason)) => Answer::Refused { reason: reason.as_str().to_owned() },
        (Effect::Refused | Effect::NotProposed, _) => Answer::NotDone { why },
        (Effect::Unknown, _) => Answer::Unknown { why },
    }
}

/// How a release is recorded.
pub(super) fn released(addresses: &[String], header: Option<&v1::Header>) -> Answer {
    let addresses = addresses.iter().filter_map(|text| text.parse().ok()).collect();
    Answer::Released { addresses, revision: revision(header.and_then(|header| header.revision)) }
}

/// A revision from a message.
pub(crate) fn revision(revision: Option<v1::Revision>) -> Revision {
    let revision = revision.unwrap_or_default();
    Revision { index: revision.index, position: revision.position }
}

fn addresses(answer: &v1::AllocateResponse) -> Vec<IpAddr> {
    let held = answer.allocation.iter().flat_map(|allocation| &allocation.addresses);
    held.filter_map(address_of).collect()
}

/// An address without its prefix length.
pub(super) fn address_of(held: &v1::Address) -> Option<IpAddr> {
    without_prefix(&held.cidr)
}

fn without_prefix(cidr: &str) -> Option<IpAddr> {
    cidr.split('/').next()?.parse().ok()
}

/// The addresses that Quorate has given to the interface of an allocation, each with that interface.
pub(crate) fn given_rows(
    allocation: &v1::Allocation,
) -> impl Iterator<Item = (IpAddr, Attachment)> {
    let owner = from_wire(&allocation.attachment.clone().unwrap_or_default());
    let given =
        allocation.addresses.iter().filter(|_| allocation.origin() == v1::Origin::Unspecified);
    given.filter_map(address_of).map(move |address| (address, owner.clone()))
}

pub(super) fn spool(node: &Node, call: SpooledCall, attachment: &Attachment, stamp: Stamp) {
    let entry = SpoolEntry { call, attachment: attachment.clone(), stamp, boot_id: node.boot_id() };
    node.files().spool.push(entry);
}

/// The budget of an invocation: short while the breaker is open.
fn budget(node: &Node, usual: Duration, short: Duration) -> Duration {
    let open = node.files().breaker.is_some_and(|until| world::now() < until);
    if open { short } else { usual }
}

/// Opens the breaker if a call had its whole budget and no majority answered; closes it if one did.
fn update_breaker(node: &Node, failed: &CallError, whole: bool) {
    if failed.is_decided() {
        node.files().breaker = None;
    } else if whole {
        node.files().breaker = Some(world::after(BREAKER));
    }
}
