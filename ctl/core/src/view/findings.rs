//! What agents have found on their nodes.

use quorate_proto::v1;
use quorate_shim::reclaim::{Keep, Release};

use super::parts::{Attachment, Pod};

/// Agents check and report every minute. What is older than this may no longer be true.
pub const OUTDATED_MS: u64 = 5 * 60_000;

/// `CLUSTER/NODE` of an agent.
pub fn node_of(agent: &v1::AgentInfo) -> String {
    agent.node.as_ref().map(|node| format!("{}/{}", node.cluster, node.name)).unwrap_or_default()
}

/// The findings of an agent, with their age in milliseconds.
pub fn findings_of(agent: &v1::AgentInfo) -> Option<(&v1::Findings, u64)> {
    let findings = agent.status.as_ref()?.findings.as_ref()?;
    Some((findings, findings.age_s.saturating_mul(1_000).saturating_add(agent.age_ms)))
}

/// An agent's reason in words.
pub fn because(reason: &str) -> &'static str {
    let keep = Keep::all().find(|keep| keep.name() == reason).map(Keep::text);
    let release = Release::all().find(|why| why.name() == reason).map(Release::text);
    keep.or(release).unwrap_or("this quoratectl is too old to know the reason")
}

/// The name by which an operator confirms a holder: that of its pod, or else the start of its container id.
pub fn holder_name(pod: &Pod, attachment: &Attachment) -> String {
    if pod.name.is_some() {
        pod.full_name()
    } else {
        attachment.container_id.chars().take(12).collect()
    }
}

/// What Kubernetes says about a node that it no longer has, if that holds addresses. Not escaped.
pub fn deletion_of(agent: &v1::AgentInfo) -> Option<String> {
    let deleted = agent.deleted.as_ref().filter(|_| agent.has_addresses)?;
    let has_reported = agent.status.is_some() && agent.age_ms < OUTDATED_MS;
    let (what, has_reported) = match deleted.reason() {
        v1::DeletionReason::Unspecified => ("deleted".to_owned(), has_reported),
        v1::DeletionReason::OutOfService => ("out of service".to_owned(), has_reported),
        // The report may be that of its successor.
        v1::DeletionReason::Replaced => {
            (format!("machine {} was replaced", deleted.machine_id), false)
        }
    };
    let is_heard = agent.is_heard || has_reported;
    Some(if is_heard { format!("{what}, but heard in the last five minutes") } else { what })
}
