//! Pods with claims: a kubelet that prepares, retries, forgets and reboots, and DRANET, which calls the agent for it.
//!
//! An interface counts as up from the answer to its preparation on: DRANET gives the addresses to each later sandbox
//! without asking again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_proto::v1;
use quorate_shim::reclaim::claims::{PodAt, PodListing, PodSandbox, name_of};
use quorate_state::planted;

use super::kubelet::{self, Pod, chance, pause, wait_until};
use super::node::Node;
use super::{NETWORK, agent, plugin, provider};
use crate::event::{Attachment, RunEvent};
use crate::faults::FaultKind;
use crate::plan::Disaster;
use crate::runtime::world;

/// How the uids of claims begin.
const CLAIM: &str = "claim-";
/// The name of each device.
const DEVICE: &str = "0000-8a-00-0";
/// Percentage of releases that do not reach the agent.
const RELEASE_LOST: u32 = 35;
/// Percentage of answers that come after DRANET has left.
const CALLER_LEAVES: u32 = 10;
/// Shortest and longest time in milliseconds of what outlasts the agent's minimum age.
const LONG: (u64, u64) = (2_700, 3_600);

const PREPARED_AGAIN: &str = "claim: prepared again after a restart of the kubelet";
const PREPARED_AFTER_REBOOT: &str = "claim: prepared again after a reboot";
const PASSED_ON: &str = "claim: used by the next pod";
const DELETED_BY_FORCE: &str = "claim: its pod runs beside its successor";
const ABANDONED: &str = "claim: a release is dropped because DRANET has left";
const UNANSWERED: &str = "claim: its pod is deleted after two lost answers";
const RECORD_LOST: &str = "claim: recovered after a lost record and an abandoned repeat";
/// What a campaign must have seen of claims.
pub(crate) const STEPS: [&str; 7] = [
    PREPARED_AGAIN,
    PREPARED_AFTER_REBOOT,
    PASSED_ON,
    DELETED_BY_FORCE,
    ABANDONED,
    UNANSWERED,
    RECORD_LOST,
];

/// What Kubernetes, the runtime and the agent know of a node's pods with claims.
#[derive(Default)]
pub(super) struct ClaimPods {
    /// The pod of each place that the API server has. These outlast a reboot.
    bound: BTreeMap<usize, ClaimPod>,
    /// By the uid of their pod.
    sandboxes: BTreeMap<String, PodSandbox>,
    /// Restarts of the kubelet after which it has not reached the API server yet.
    forgetting: usize,
    /// A claim is to be prepared again as soon as old volumes answer.
    awaits_old_volumes: bool,
    /// What the agent has noted of its calls.
    pub requested: Vec<PodAt>,
    /// New claims for which DRANET has no answer. Only aborts may release them, as with a DRANET that names no pods.
    pub unanswered: BTreeSet<Attachment>,
}

#[derive(Clone)]
struct ClaimPod {
    names: v1::Pod,
    attachment: Attachment,
}

/// Whether an attachment is that of a claim.
pub(crate) fn is_claim(attachment: &Attachment) -> bool {
    attachment.container.starts_with(CLAIM)
}

/// What the runtime and the kubelet list now. DRANET's own pod always runs.
pub(super) fn listing(node: &Node) -> PodListing {
    let all = node.claim_pods();
    let own = v1::Pod { name: "dranet".to_owned(), ..v1::Pod::default() };
    let known = all.bound.values().map(|pod| &pod.names).chain([&own]);
    let of_kubelet = Some(known.filter(|_| all.forgetting == 0).map(name_of).collect());
    let own = PodSandbox { pod: own, is_running: true, created_ns: 0 };
    let listing = PodListing {
        sandboxes: all.sandboxes.values().cloned().chain([own]).collect(),
        of_kubelet,
    };
    planted!(JudgesClaimsBySandbox => return of_runtime_alone(listing));
    planted!(TrustsRestartedKubelet if all.forgetting > 0 => return of_runtime_alone(listing));
    listing
}

#[cfg(feature = "planted-bugs")]
fn of_runtime_alone(listing: PodListing) -> PodListing {
    PodListing {
        of_kubelet: Some(listing.sandboxes.iter().map(|one| name_of(&one.pod)).collect()),
        ..listing
    }
}

/// Starts the places of a node that has just booted.
pub(super) fn start(node: &Node, places: usize) {
    let bound = std::mem::take(&mut node.claim_pods().bound);
    *node.claim_pods() = ClaimPods { bound, ..ClaimPods::default() };
    (0..places).for_each(|place| node.add_place(run(node.clone(), place)));
    let plan = node.cluster().plan();
    if plan.splits_claims() {
        node.add_place(meet_skipped_node(node.clone(), places));
    }
    if let Some(disaster) = plan.disaster
        && plan.claims.is_some_and(|claims| claims.loses_records)
    {
        node.add_place(lose_record(node.clone(), places + 1, disaster));
    }
}

/// A claim that the saved state lacks loses its record. Only a repeated ADD that DRANET leaves brings it back for the recovery.
async fn lose_record(node: Node, place: usize, disaster: Disaster) {
    if let Disaster::Restored { backup_ms: ms } | Disaster::OldVolumes { copy_ms: ms } = disaster {
        let saved = world::after(Duration::from_millis(ms));
        wait_until(&node, || world::now() > saved).await;
    }
    let (cluster, pod) = (node.cluster(), next_pod(&node, None));
    let (claim, named) = (&pod.attachment, as_named(&node, &pod));
    node.claim_pods().bound.insert(place, pod.clone());
    if let Some(addresses) = provider::prepare(&node, claim, &named, 0).await {
        node.files().ledger.remove(claim);
        // No guarantee covers it in between: a disaster would leave no trace of it.
        if provider::repeat_and_leave(&node, claim, &named).await {
            node.up(claim, addresses);
            wait_until(&node, || cluster.is_recovering()).await;
            wait_until(&node, || !cluster.is_recovering()).await;
            if !node.is_winding_down() {
                note(&node, RECORD_LOST);
            }
            wait_until(&node, || false).await;
        }
    }
    end(&node, &pod).await;
    node.claim_pods().bound.remove(&place);
    node.pod_ended();
}

/// A claim may get an address that the backup has for a dead node. It is prepared again after the recovery.
async fn meet_skipped_node(node: Node, place: usize) {
    let cluster = node.cluster();
    wait_until(&node, || cluster.nodes().iter().any(Node::is_dead)).await;
    pause(50, 200).await;
    let pod = next_pod(&node, None);
    node.claim_pods().bound.insert(place, pod.clone());
    if prepare(&node, &pod).await {
        wait_until(&node, || cluster.is_recovering()).await;
        wait_until(&node, || !cluster.is_recovering()).await;
        node.take_down(&pod.attachment);
        prepare(&node, &pod).await;
    }
    end(&node, &pod).await;
    node.claim_pods().bound.remove(&place);
    node.pod_ended();
}

/// Runs pods in one place of a node, one after the other, until the node winds down.
async fn run(node: Node, place: usize) {
    let mut last = node.claim_pods().bound.get(&place).cloned();
    // The others were deleted while the node was down, and DRANET has lost its records of them.
    let mut survivor = last.clone().filter(|_| chance(70));
    if survivor.is_some() {
        pause(1, 800).await;
    }
    if let Some(Disaster::OldVolumes { copy_ms }) = node.cluster().plan().disaster
        && repeats_calls(&node)
        && place == 0
        && last.is_none()
    {
        Box::pin(meet_old_volumes(&node, place, copy_ms)).await;
    }
    while !node.is_winding_down() {
        let step = survivor.as_ref().map(|_| PREPARED_AFTER_REBOOT);
        let pod = survivor.take().unwrap_or_else(|| next_pod(&node, last.as_ref()));
        let is_passed_on = last.is_some_and(|last| last.attachment == pod.attachment);
        node.claim_pods().bound.insert(place, pod.clone());
        last = Some(pod.clone());
        if prepare(&node, &pod).await {
            step.or(is_passed_on.then_some(PASSED_ON))
                .into_iter()
                .for_each(|step| note(&node, step));
            live(&node, &pod).await;
        }
        if node.claim_pods().sandboxes.contains_key(&pod.names.uid) && chance(15) {
            note(&node, DELETED_BY_FORCE);
            node.add_place(linger(node.clone(), pod.clone()));
            // Its claim is still in use.
            last = Some(ClaimPod { attachment: new_claim(&node), ..pod });
        } else {
            end(&node, &pod).await;
        }
        node.claim_pods().bound.remove(&place);
        pause(1, 200).await;
    }
    node.claim_pods().bound.remove(&place);
    node.pod_ended();
}

/// A claim is in use when the volumes are copied, and then passes from pod to pod until it has other addresses. Its last pod
/// has no sandbox yet when the copies are put back, and is prepared again.
async fn meet_old_volumes(node: &Node, place: usize, copy_ms: u64) {
    let copied = world::after(Duration::from_millis(copy_ms));
    let addresses = async |pod: &ClaimPod| {
        node.claim_pods().bound.insert(place, pod.clone());
        let is_prepared = prepare(node, pod).await;
        node.files().ledger.get(&pod.attachment).filter(|_| is_prepared).map(|it| it.cidrs.clone())
    };
    let mut pod = next_pod(node, None);
    let first = addresses(&pod).await;
    wait_until(node, || world::now() > copied).await;
    let mut last = first.clone();
    while (last.is_none() || last == first) && !node.is_winding_down() {
        end(node, &pod).await;
        pause(1, 400).await;
        pod = ClaimPod { attachment: pod.attachment, ..next_pod(node, None) };
        last = addresses(&pod).await;
    }
    if last.is_some() {
        node.claim_pods().awaits_old_volumes = true;
        wait_until(node, || node.cluster().holds_adds()).await;
        let is_in_old_volumes = is_in_old_volumes(node, &pod.attachment).await;
        node.take_down(&pod.attachment);
        let is_prepared = is_in_old_volumes && try_prepare(node, &pod, true).await;
        node.claim_pods().awaits_old_volumes = false;
        if is_prepared || prepare(node, &pod).await {
            live(node, &pod).await;
        }
    }
    end(node, &pod).await;
}

/// Delays an agent's round until such claims have been prepared again. Its report would mostly start a recovery before that.
pub(super) async fn let_claims_go_first(node: &Node) {
    let waits = |one: &Node| !one.is_dead() && one.claim_pods().awaits_old_volumes;
    wait_until(node, || !node.cluster().holds_adds() || !node.cluster().nodes().iter().any(waits))
        .await;
}

/// Waits until old volumes answer. True if they have addresses for this claim that nothing is about to release.
async fn is_in_old_volumes(node: &Node, claim: &Attachment) -> bool {
    let is_spooled = node.files().spool.iter().any(|entry| entry.attachment == *claim);
    while !is_spooled && node.cluster().holds_adds() {
        if let Some(listed) = agent::list(node).await {
            let claim = Some(plugin::to_wire(claim));
            return listed.allocations.iter().any(|one| one.attachment == claim);
        }
        pause(1, 20).await;
    }
    false
}

pub(super) fn interrupts_calls(node: &Node) -> bool {
    node.cluster().plan().claims.is_some_and(|claims| claims.interrupts_calls)
}

/// Whether no abort is lost or undone, and no refused ADD takes effect as a copy.
fn aborts_are_enough(node: &Node) -> bool {
    use FaultKind::{LinkDuplicating, NodeFiles, NodeInThePast};
    let plan = node.cluster().plan();
    let mut kinds = plan.faults.iter().map(|fault| fault.kind);
    interrupts_calls(node)
        && plan.disaster.is_none()
        && !kinds.any(|kind| matches!(kind, LinkDuplicating | NodeFiles | NodeInThePast))
}

pub(super) fn repeats_calls(node: &Node) -> bool {
    node.cluster().plan().claims.is_some_and(|claims| claims.repeats_calls)
}

/// A new pod. It may have the name of the last one, or its claim.
fn next_pod(node: &Node, last: Option<&ClaimPod>) -> ClaimPod {
    let uid = format!("uid-{}-{}", node.name(), node.new_container());
    let name = last
        .filter(|_| chance(50))
        .map_or_else(|| format!("job-{uid}"), |last| last.names.name.clone());
    let attachment =
        last.filter(|_| chance(30)).map_or_else(|| new_claim(node), |last| last.attachment.clone());
    ClaimPod {
        names: v1::Pod { namespace: "ml".to_owned(), name, uid, identity: None },
        attachment,
    }
}

fn new_claim(node: &Node) -> Attachment {
    let container = format!("{CLAIM}{}", node.new_container());
    let claim = Attachment {
        node: node.name(),
        network: NETWORK.to_owned(),
        container,
        ifname: DEVICE.to_owned(),
    };
    if aborts_are_enough(node) {
        node.claim_pods().unanswered.insert(claim.clone());
    }
    claim
}

/// Tries until the claim has its addresses. False if the pod is deleted first.
async fn prepare(node: &Node, pod: &ClaimPod) -> bool {
    if node.claim_pods().unanswered.contains(&pod.attachment) && chance(10) {
        for _ in 0..2 {
            provider::prepare(node, &pod.attachment, &as_named(node, pod), 100).await;
            pause(20, 100).await;
        }
        note(node, UNANSWERED);
        return false;
    }
    while !try_prepare(node, pod, false).await {
        if node.is_winding_down() || chance(10) {
            return false;
        }
        pause(20, 300).await;
    }
    true
}

/// The pod as DRANET's request has it.
fn as_named(node: &Node, pod: &ClaimPod) -> Pod {
    let names_pods = node.cluster().plan().claims.is_some_and(|claims| claims.names_pods);
    Pod { names: if names_pods { pod.names.clone() } else { v1::Pod::default() }, ..Pod::default() }
}

async fn try_prepare(node: &Node, pod: &ClaimPod, is_in_old_volumes: bool) -> bool {
    let asking = Pod { is_in_old_volumes, ..as_named(node, pod) };
    let answer = provider::prepare(node, &pod.attachment, &asking, CALLER_LEAVES).await;
    let Some(addresses) = answer else { return false };
    node.claim_pods().unanswered.remove(&pod.attachment);
    node.up(&pod.attachment, addresses);
    true
}

/// From the preparation to the deletion of a pod.
async fn live(node: &Node, pod: &ClaimPod) {
    if chance(35) {
        // One sandbox after another fails, and the runtime lists none of them.
        pause(LONG.0, LONG.1).await;
    }
    if chance(30) {
        node.claim_pods().forgetting += 1;
        pause(200, 900).await;
        node.claim_pods().forgetting -= 1;
        // Only a pod that needs a new sandbox is prepared again, and it gets none before.
        node.take_down(&pod.attachment);
        if !prepare(node, pod).await {
            return;
        }
        note(node, PREPARED_AGAIN);
    }
    let sandbox =
        PodSandbox { pod: pod.names.clone(), is_running: true, created_ns: node.boot_ns() };
    node.claim_pods().sandboxes.insert(pod.names.uid.clone(), sandbox);
    kubelet::live(node, chance(20)).await;
}

/// Runs a pod that the API server no longer has.
async fn linger(node: Node, pod: ClaimPod) {
    let plan = node.cluster().plan();
    if plan.claims.is_some_and(|claims| claims.releases_early) {
        // After a disaster, the cluster would not know the pod either.
        if plan.disaster.is_none() && chance(40) {
            node.files().ledger.remove(&pod.attachment);
        }
        node.add_place(provider::release_when_stopped(node.clone(), pod.attachment.clone()));
    }
    pause(LONG.0, LONG.1).await;
    end(&node, &pod).await;
    node.pod_ended();
}

/// Stops the sandbox, and releases the claim once. DRANET does not repeat a release that fails.
async fn end(node: &Node, pod: &ClaimPod) {
    node.take_down(&pod.attachment);
    node.claim_pods()
        .sandboxes
        .entry(pod.names.uid.clone())
        .and_modify(|sandbox| sandbox.is_running = false);
    if node.claim_pods().unanswered.contains(&pod.attachment) {
        // DRANET has recorded nothing that it could release.
    } else if !chance(RELEASE_LOST) {
        provider::release(node, &pod.attachment).await;
    } else if chance(50) {
        note(node, ABANDONED);
        planted!(RunsAbandonedRelease => node.add_place(provider::release_late(node.clone(), pod.attachment.clone(), None)));
    }
    node.claim_pods().sandboxes.remove(&pod.names.uid);
    node.unlist(&pod.attachment.container);
}

pub(super) fn note(node: &Node, step: &'static str) {
    node.record(RunEvent::Controller { name: node.name(), step });
}
