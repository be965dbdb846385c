//! DRANET: calls the agent for a claim, and does not always wait for the answer. The agent may be killed meanwhile.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use quorate_agent::dra::Caller;
use quorate_shim::failure::LOST_DATA;
use serde_json::json;

use crate::node::containers::ClaimPod;
use crate::node::{Node, SPEED};
use crate::runtime::world::{self, chance, pause};
use crate::wire::without_prefix;

/// How long DRANET usually waits for an answer.
pub(super) const PATIENT: Duration = Duration::from_millis(10_000 / SPEED as u64);
/// It leaves as soon as the agent has begun.
pub(super) const IMPATIENT: Duration = Duration::from_micros(10);

const ABORTED: &str = "claim: the agent aborts an ADD whose answer is lost";
const OUTDATED: &str = "claim: the plugin refuses an earlier address from old volumes";
const IN_USE: &str = "claim: its next pod is refused while the last one runs";
const POSTPONED: &str = "claim: a release waits until its pod has stopped";
const ABANDONED: &str = "claim: a release is dropped because DRANET has left";
/// What a campaign must have seen of these calls.
pub(crate) const STEPS: [&str; 5] = [ABORTED, OUTDATED, IN_USE, POSTPONED, ABANDONED];

/// `GetProfileConfig`. Returns the addresses if they come within `patience`.
pub(super) async fn prepare(
    node: &Node,
    pod: &ClaimPod,
    patience: Duration,
) -> Option<BTreeSet<IpAddr>> {
    if kills_agent(node, 2) {
        restart_agent_soon(node);
    }
    world::timeout(patience, answer(node, pod, patience)).await.ok()?
}

/// The agent's answer to `GetProfileConfig`, even if DRANET has left by then.
pub(super) async fn answer(
    node: &Node,
    pod: &ClaimPod,
    patience: Duration,
) -> Option<BTreeSet<IpAddr>> {
    // Kubernetes takes a new name for a new node, which does not have the claims of the old one.
    if pod.attachment.node != node.name() {
        return None;
    }
    let (body, leaves) = (body(node, pod), world::after(patience));
    let (own, claim) = (node.clone(), pod.attachment.clone());
    let call = node.call_provider(async move |provider| {
        let answer = provider.prepare(&body, &Caller::new(move || world::now() >= leaves)).await;
        match &answer {
            Ok(_) if own.files().has_spooled(&claim) => own.note(ABORTED),
            Err(failure) if failure.message.contains(LOST_DATA) => own.note(OUTDATED),
            Err(failure) if failure.message.contains("an earlier pod") => own.note(IN_USE),
            _ => {}
        }
        answer
    });
    let config = call.await.ok()?.ok()?;
    let addresses = config["interface"]["addresses"].as_array()?.iter();
    addresses.map(|address| without_prefix(address.as_str()?)).collect()
}

/// `ReleaseProfileConfig`. DRANET does not repeat one that fails.
pub(super) async fn release(node: &Node, pod: &ClaimPod) {
    if kills_agent(node, 25) {
        node.claim_pods().has_slow_del = true;
        restart_agent_soon(node);
    }
    let body = body(node, pod);
    let call = node
        .call_provider(async move |provider| provider.release(&body, &Caller::new(|| false)).await);
    if matches!(call.await, Ok(Ok(_))) && node.files().record(&pod.attachment).is_some() {
        node.note(POSTPONED);
    }
}

/// A release that the agent reads long after DRANET has left.
pub(super) fn abandon_release(node: &Node, pod: &ClaimPod) {
    let (body, own) = (body(node, pod), node.clone());
    drop(node.call_provider(async move |provider| {
        pause(200, 400).await;
        if provider.release(&body, &Caller::new(|| true)).await.is_err() {
            own.note(ABANDONED);
        }
    }));
}

/// Whether DRANET sends the whole claim. Its release 1.4.0 sends only the uid.
pub(super) fn names_pods(node: &Node) -> bool {
    node.cluster().plan().claims.is_some_and(|claims| claims.names_pods)
}

fn body(node: &Node, ClaimPod { names, attachment }: &ClaimPod) -> Vec<u8> {
    let claim = (names_pods(node) && !names.uid.is_empty()).then(|| {
        json!({
            "metadata": {"uid": attachment.container, "namespace": names.namespace},
            "status": {"reservedFor": [{"name": names.name, "uid": names.uid}]},
        })
    });
    let body = json!({
        "device": {"name": attachment.ifname},
        "config": {"profile": attachment.network},
        "claim_uid": attachment.container,
        "claim": claim,
    });
    body.to_string().into_bytes()
}

fn kills_agent(node: &Node, percentage: u32) -> bool {
    node.cluster().plan().claims.is_some_and(|claims| claims.kills_agents) && chance(percentage)
}

fn restart_agent_soon(node: &Node) {
    let own = node.clone();
    node.add_place(async move {
        pause(0, 10).await;
        own.restart_agent().await;
    });
}
