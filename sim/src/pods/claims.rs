//! Pods with claims: a kubelet that prepares, retries, forgets and reboots.
//!
//! An interface counts as up from the answer to its preparation on: DRANET gives the addresses to each later sandbox
//! without asking again.

use std::time::Duration;

use quorate_proto::v1;

use super::NETWORK;
use super::dranet::{self, IMPATIENT, PATIENT};
use super::kubelet::{self, wait_until};
use crate::event::Attachment;
use crate::faults::FaultKind;
use crate::node::Node;
use crate::node::containers::{CLAIM_NAMESPACE, ClaimPod, ClaimPods};
use crate::plan::Disaster;
use crate::runtime::world::{self, chance, pause};
use crate::wire::to_wire;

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
const UNANSWERED: &str = "claim: its pod is deleted after two lost answers";
const RECORD_LOST: &str = "claim: recovered after a lost record and an abandoned repeat";
/// What a campaign must have seen of claims.
pub(crate) const STEPS: [&str; 6] =
    [PREPARED_AGAIN, PREPARED_AFTER_REBOOT, PASSED_ON, DELETED_BY_FORCE, UNANSWERED, RECORD_LOST];

/// Starts the places of a node that has just booted.
pub(super) fn start(node: &Node, places: usize) {
    let bound = std::mem::take(&mut node.claim_pods().bound);
    *node.claim_pods() = ClaimPods { bound, ..ClaimPods::default() };
    (0..places).for_each(|place| node.add_place(run(node.clone(), place)));
    let plan = node.cluster().plan();
    if aborts_are_enough(node) {
        node.add_place(leave_twice(node.clone()));
    }
    if plan.disputes_claims() {
        node.add_place(meet_skipped_node(node.clone(), places));
    }
    if let Some(disaster) = plan.disaster {
        node.add_place(lose_record(node.clone(), places + 1, disaster));
    }
}

/// DRANET leaves two calls for a new claim, and then its pod is deleted. DRANET has recorded nothing that it could release,
/// and has not named the pod. So only the aborts release the addresses.
async fn leave_twice(node: Node) {
    let plan = node.cluster().plan();
    let kills_agents = plan.interrupts_relays || plan.claims.is_some_and(|it| it.kills_agents);
    while !node.is_winding_down() {
        let pod = ClaimPod { names: v1::Pod::default(), attachment: new_claim(&node) };
        let mut has_ended = true;
        for _ in 0..2 {
            // Nothing aborts the ADD of a killed agent.
            has_ended &= dranet::answer(&node, &pod, IMPATIENT).await.is_some() || !kills_agents;
        }
        if has_ended {
            node.claim_pods().unanswered.insert(pod.attachment);
            node.note(UNANSWERED);
        }
        pause(500, 1_500).await;
    }
}

/// A claim that the saved state lacks loses its record. Only a repeated ADD that DRANET leaves brings it back for the recovery.
async fn lose_record(node: Node, place: usize, disaster: Disaster) {
    if let Disaster::Restored { backup_ms: ms } | Disaster::OldVolumes { copy_ms: ms } = disaster {
        let saved = world::after(Duration::from_millis(ms));
        wait_until(&node, || world::now() > saved).await;
    }
    let (cluster, pod) = (node.cluster(), next_pod(&node, None));
    let claim = &pod.attachment;
    node.claim_pods().bound.insert(place, pod.clone());
    if let Some(addresses) = dranet::prepare(&node, &pod, PATIENT).await {
        node.files().lose_record(claim);
        // No guarantee covers it in between: a disaster would leave no trace of it.
        if dranet::answer(&node, &pod, IMPATIENT).await.is_some() && !cluster.has_lost_disks() {
            node.up(claim, addresses);
            wait_until(&node, || cluster.is_recovering()).await;
            wait_until(&node, || !cluster.is_recovering()).await;
            if !node.is_winding_down() {
                node.note(RECORD_LOST);
            }
            wait_until(&node, || false).await;
        }
    }
    end(&node, &pod).await;
    node.claim_pods().bound.remove(&place);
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
            step.or(is_passed_on.then_some(PASSED_ON)).into_iter().for_each(|step| node.note(step));
            live(&node, &pod).await;
        }
        if node.has_netns(&pod.names.uid) && chance(15) {
            node.note(DELETED_BY_FORCE);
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
}

/// A claim is in use when the volumes are copied, and then passes from pod to pod until it has other addresses. Its last pod
/// has no sandbox yet when the copies are put back, and is prepared again.
async fn meet_old_volumes(node: &Node, place: usize, copy_ms: u64) {
    let copied = world::after(Duration::from_millis(copy_ms));
    let addresses = async |pod: &ClaimPod| {
        node.claim_pods().bound.insert(place, pod.clone());
        let is_prepared = prepare(node, pod).await;
        node.files().record(&pod.attachment).filter(|_| is_prepared).map(|it| it.addresses)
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
        wait_until(node, || node.cluster().is_on_old_volumes()).await;
        // Without its record, nothing on the node shows that the addresses of the old volumes are outdated.
        let is_in_old_volumes = is_in_old_volumes(node, &pod.attachment).await
            && (node.cluster().plan().meets_limits
                || node.files().record(&pod.attachment).is_some());
        node.take_down(&pod.attachment);
        let is_prepared = is_in_old_volumes && try_prepare(node, &pod).await;
        node.claim_pods().awaits_old_volumes = false;
        if is_prepared || prepare(node, &pod).await {
            live(node, &pod).await;
        }
    }
    end(node, &pod).await;
}

/// Waits until old volumes answer. True if they have addresses for this claim that nothing is about to release.
async fn is_in_old_volumes(node: &Node, claim: &Attachment) -> bool {
    let cluster = node.cluster();
    while !node.files().has_spooled(claim) && cluster.is_on_old_volumes() {
        if let Some(listed) = cluster.addresses("").await {
            let claim = Some(to_wire(claim));
            return listed
                .into_iter()
                .filter_map(|one| one.allocation)
                .any(|one| one.attachment == claim);
        }
        pause(1, 20).await;
    }
    false
}

/// Whether no abort is lost or undone, and no refused ADD takes effect as a copy.
fn aborts_are_enough(node: &Node) -> bool {
    use FaultKind::{LinkDuplicating, NodeFiles, NodeInThePast, NodeStateLost};
    let plan = node.cluster().plan();
    plan.disaster.is_none()
        && ![LinkDuplicating, NodeFiles, NodeInThePast, NodeStateLost]
            .into_iter()
            .any(|kind| plan.has(kind))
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
        names: v1::Pod { namespace: CLAIM_NAMESPACE.to_owned(), name, uid, identity: None },
        attachment,
    }
}

fn new_claim(node: &Node) -> Attachment {
    let container = format!("{}{}", Attachment::CLAIM, node.new_container());
    Attachment {
        node: node.name(),
        network: NETWORK.to_owned(),
        container,
        ifname: DEVICE.to_owned(),
    }
}

/// Tries until the claim has its addresses. False if the pod is deleted first.
async fn prepare(node: &Node, pod: &ClaimPod) -> bool {
    while !try_prepare(node, pod).await {
        if node.is_winding_down() || chance(10) {
            return false;
        }
        pause(20, 300).await;
    }
    true
}

async fn try_prepare(node: &Node, pod: &ClaimPod) -> bool {
    let patience = if chance(CALLER_LEAVES) { IMPATIENT } else { PATIENT };
    let answer = dranet::prepare(node, pod, patience).await;
    let Some(addresses) = answer else { return false };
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
        node.note(PREPARED_AGAIN);
    }
    node.start_sandbox(&pod.names.uid, &pod.names);
    kubelet::live(node, chance(20)).await;
}

/// Runs a pod that the API server no longer has. The kubelet releases its claim at once, and may ask for it for the next pod.
async fn linger(node: Node, pod: ClaimPod) {
    // Without the name of the pod, the agent cannot protect it.
    if dranet::names_pods(&node) {
        // After a disaster, the cluster would not know the pod either.
        if node.cluster().plan().disaster.is_none() && chance(40) {
            node.files().lose_record(&pod.attachment);
        }
        dranet::release(&node, &pod).await;
        if node.files().record(&pod.attachment).is_some() {
            try_prepare(
                &node,
                &ClaimPod { attachment: pod.attachment.clone(), ..next_pod(&node, None) },
            )
            .await;
        }
    }
    pause(LONG.0, LONG.1).await;
    end(&node, &pod).await;
}

/// Stops the sandbox, and releases the claim once.
async fn end(node: &Node, pod: &ClaimPod) {
    node.take_down(&pod.attachment);
    node.stop_sandbox(&pod.names.uid);
    if !chance(RELEASE_LOST) {
        dranet::release(node, pod).await;
    } else if chance(50) {
        dranet::abandon_release(node, pod);
    }
    node.unlist(&pod.names.uid);
}
