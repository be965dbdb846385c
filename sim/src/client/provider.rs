//! The agent's side of DRANET's calls: it runs the plugin, aborts an ADD whose answer is lost, and may be killed meanwhile.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use quorate_proto::reason::Effect;
use quorate_proto::v1;
use quorate_proto::v1::ipam_client::IpamClient;
use quorate_shim::reclaim::claims::Holder;
use quorate_state::planted;

use super::dranet::{interrupts_calls, listing, note, repeats_calls};
use super::files::SpooledCall;
use super::kubelet::{Pod, chance, killable, pause};
use super::node::Node;
use super::plugin::{self, PluginProcess};
use super::{agent, call};
use crate::event::Attachment;
use crate::runtime::world;

const RELEASED_AGAIN: &str = "claim: a killed DEL runs once more";
const ABORTED: &str = "claim: the agent aborts an ADD whose answer is lost";
const NOT_SENT: &str = "claim: an ADD fails because its spool is not delivered";
const ADD_ENDED: &str = "claim: an ADD ends with its agent";
const POSTPONED: &str = "claim: a release waits until its pod has stopped";
const ASKED: &str = "claim: a release without a record asks the cluster for its pod";
const LATE_DEL: &str = "claim: a DEL outlives its agent, and runs after the next ADD";
/// What a campaign must have seen of these calls.
pub(crate) const STEPS: [&str; 7] =
    [POSTPONED, ASKED, RELEASED_AGAIN, ABORTED, NOT_SENT, ADD_ENDED, LATE_DEL];

/// `GetProfileConfig`. `leaves` is the percentage of first answers that come after DRANET has left.
pub(super) async fn prepare(
    node: &Node,
    claim: &Attachment,
    pod: &Pod,
    leaves: u32,
) -> Option<BTreeSet<IpAddr>> {
    node.until_agent_runs().await;
    let request = (pod.names.clone(), node.boot_ns());
    node.claim_pods().requested.push(request);
    if interrupts_calls(node) && !Box::pin(deliver_first(node, claim)).await {
        note(node, NOT_SENT);
        return None;
    }
    let (ns, process) = (node.boot_ns(), PluginProcess::new(node));
    let is_new = repeats_calls(node) && !node.files().ledger.contains_key(claim);
    let printed = killable(&process, plugin::add(&process, claim, pod)).await;
    if printed.is_none() && interrupts_calls(node) && chance(30) {
        note(node, ADD_ENDED);
        node.claim_pods().requested.clear();
        node.claim_pods().unanswered.remove(claim);
        return None;
    }
    if !(is_new && printed.as_ref().is_none_or(|result| result.is_some() && chance(leaves))) {
        return printed.flatten();
    }
    abort(node, claim, ns);
    None
}

/// A `GetProfileConfig` that DRANET leaves. True if the cluster has answered it with the addresses of an earlier ADD.
pub(super) async fn repeat_and_leave(node: &Node, claim: &Attachment, pod: &Pod) -> bool {
    let ns = node.boot_ns();
    if plugin::add(&PluginProcess::new(node), claim, pod).await.is_none() {
        return false;
    }
    let is_repeated = !is_first(node, claim);
    abort(node, claim, ns);
    is_repeated
}

fn is_first(node: &Node, claim: &Attachment) -> bool {
    node.files().ledger.get(claim).is_none_or(|it| it.is_fresh)
}

/// Aborts the ADD that began at `ns`, unless an earlier one may have been answered.
fn abort(node: &Node, claim: &Attachment, ns: u64) {
    let may_abort = !interrupts_calls(node) || is_first(node, claim);
    planted!(AbortsRepeatedAdd => let may_abort = true);
    if may_abort {
        note(node, ABORTED);
        plugin::forget(node, claim, ns);
        plugin::spool(node, SpooledCall::Abort, claim, node.stamp(ns));
    }
}

/// Whether the cluster has answered the claim's entries in the spool.
async fn deliver_first(node: &Node, claim: &Attachment) -> bool {
    planted!(OvertakesAbort => return true);
    let delivery = agent::deliver(node, Some(claim), &mut false).await;
    delivery.err().is_none_or(|failed| failed.effect == Effect::Refused)
}

/// `ReleaseProfileConfig`.
pub(super) async fn release(node: &Node, claim: &Attachment) {
    if interrupts_calls(node) && chance(15) {
        node.claim_pods().requested.clear();
        planted!(StampsLateRelease => return node.add_place(release_late(node.clone(), claim.clone(), None)));
        return node.add_place(release_late(node.clone(), claim.clone(), Some(node.boot_ns())));
    }
    let del = async || {
        let process = PluginProcess::new(node);
        killable(&process, plugin::del(&process, claim)).await
    };
    if del().await.is_none() && repeats_calls(node) {
        note(node, RELEASED_AGAIN);
        del().await;
    }
}

/// A `ReleaseProfileConfig` for a pod that may still run.
pub(super) async fn release_when_stopped(node: Node, claim: Attachment) {
    let ns = node.boot_ns();
    let mut holder = holder_of(&node, &claim).await;
    planted!(ReleasesUnderRunningPod => holder = Holder::Nobody);
    if holder.may_run(&listing(&node).sandboxes) {
        note(&node, POSTPONED);
    }
    while holder.may_run(&listing(&node).sandboxes) {
        pause(50, 200).await;
        if holder == Holder::Unknown {
            holder = holder_of(&node, &claim).await;
        }
    }
    plugin::del_at(&PluginProcess::new(&node), &claim, ns).await;
    node.pod_ended();
}

async fn holder_of(node: &Node, claim: &Attachment) -> Holder {
    if let Some(record) = node.files().ledger.get(claim) {
        return Holder::Pod(record.pod.uid.clone());
    }
    note(node, ASKED);
    let request =
        v1::GetAttachmentRequest { caller: None, attachment: Some(plugin::to_wire(claim)) };
    let deadline = world::after(Duration::from_millis(250));
    match call::call(node, request, deadline, IpamClient::get_attachment).await {
        Ok(answer) => answer
            .allocation
            .and_then(|it| it.pod)
            .map_or(Holder::Nobody, |pod| Holder::Pod(pod.uid)),
        Err(_) => Holder::Unknown,
    }
}

/// A DEL that begins long after DRANET's call has failed. `ns` is the time that the agent has passed for its stamp.
pub(super) async fn release_late(node: Node, claim: Attachment, ns: Option<u64>) {
    pause(200, 400).await;
    let ns = ns.unwrap_or_else(|| node.boot_ns());
    if node.files().ledger.get(&claim).is_some_and(|record| record.stamp.ns > ns) {
        note(&node, LATE_DEL);
    }
    plugin::del_at(&PluginProcess::new(&node), &claim, ns).await;
    node.pod_ended();
}
