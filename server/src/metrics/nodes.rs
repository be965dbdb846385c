//! The metrics of nodes, from the statuses of their agents. Only the leader has series of them.

use std::fmt;

use prometheus_client::encoding::DescriptorEncoder;
use quorate_proto::limits::MAX_NODES;
use quorate_proto::v1::{AgentInfo, AgentStatus, ListAgentsRequest};

use super::gauges;
use crate::api::Edge;
use crate::raft::phase::Phase;

/// Most duplicates that have a series of their own.
const MAX_NAMED: usize = 20;

/// Name, help text and value of a gauge.
type Row<From, Value> = (&'static str, &'static str, fn(&From) -> Value);

const OF_NODE: [Row<AgentInfo, u64>; 3] = [
    (
        "node_report_age_seconds",
        "Time since the agent's last status, or else since the election",
        |node| node.age_ms / 1000,
    ),
    ("node_reported", "1 if there is a status of the agent", |node| node.status.is_some().into()),
    ("node_has_addresses", "1 if the node holds addresses", |node| node.has_addresses.into()),
];

const OF_STATUS: [Row<AgentStatus, Option<u64>>; 14] = [
    ("node_ready", "1 if the agent is ready", |s| Some(s.ready.into())),
    ("node_plugin_installed", "1 if the plugin is installed", |s| Some(s.plugin_installed.into())),
    ("node_spool_entries", "Spool entries that wait", |s| Some(s.spool?.entries)),
    ("node_spool_oldest_age_seconds", "Age of the oldest spool entry", |s| {
        Some(s.spool?.oldest_age_s)
    }),
    ("node_spool_set_aside", "Undeliverable spool entries", |s| Some(s.spool?.set_aside)),
    ("node_ledger_differences", "Ledger records that do not match the cluster", |s| {
        Some(s.ledger_differences)
    }),
    ("node_incarnation_mismatch", "1 if the node has pinned another incarnation", |s| {
        Some(s.incarnation_mismatch.into())
    }),
    ("node_replicas_known", "Replicas in the node file", |s| Some(s.replicas_known)),
    ("node_replicas_expected", "The agent's --replicas", |s| Some(s.replicas_expected)),
    ("node_earlier_name_attachments", "Attachments under earlier names of the node", |s| {
        Some(s.earlier_name_attachments)
    }),
    ("node_certificate_expires_timestamp_seconds", "When the node's certificate expires", |s| {
        Some(s.certificate_expires_s).filter(|time| *time > 0)
    }),
    ("node_enrolled", "1 if the node uses a certificate from enrolment", |s| {
        Some(s.enrolled.into())
    }),
    ("node_enrolment_failing", "1 if the agent cannot enrol, or renew its certificate", |s| {
        Some((!s.certificate_problem.is_empty()).into())
    }),
    ("node_last_contact_seconds", "Time since the cluster last answered the agent", |s| {
        Some(s.last_contact_s)
    }),
];

pub(super) fn encode(edge: &Edge, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let nodes = if edge.replica.phase() == Phase::Leader { list(edge) } else { Vec::new() };
    encode_duplicates(edge, encoder)?;
    for (name, help, value) in OF_NODE {
        gauges(encoder, name, help, nodes.iter().map(|node| (labels(node, &[]), value(node))))?;
    }
    let deleted = nodes.iter().filter(|node| node.deleted.is_some() && node.has_addresses);
    let help = "Nodes that hold addresses although Kubernetes no longer has them; always 1";
    gauges(encoder, "node_deleted", help, deleted.map(|node| (labels(node, &[]), 1)))?;
    let statuses = || nodes.iter().filter_map(|node| Some((node, node.status.as_ref()?)));
    for (name, help, value) in OF_STATUS {
        let series =
            statuses().filter_map(|(node, status)| Some((labels(node, &[]), value(status)?)));
        gauges(encoder, name, help, series)?;
    }
    let versions = statuses().map(|(node, AgentStatus { version, plugin_version, .. })| {
        (labels(node, &[("version", version), ("plugin_version", plugin_version)]), 1)
    });
    gauges(encoder, "node_agent_info", "Versions of agent and plugin; always 1", versions)?;
    let kept = statuses().flat_map(|(node, status)| {
        status.kept.iter().map(|kept| (labels(node, &[("reason", &kept.reason)]), kept.count))
    });
    gauges(encoder, "node_kept", "Attachments that the last reconciliation kept", kept)
}

/// Only the leader has the statuses that tell which owners still run.
fn encode_duplicates(edge: &Edge, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let found =
        (edge.replica.phase() == Phase::Leader).then(|| edge.agents.duplicates(&edge.replica));
    let count = found.iter().map(|(_, count)| (Vec::<(&str, String)>::new(), *count));
    gauges(encoder, "duplicate_addresses", "Addresses that several running pods have", count)?;
    let named =
        found.iter().flat_map(|(listed, _)| listed.iter().take(MAX_NAMED)).filter_map(|one| {
            // Anybody can read the metrics, so they name no pod.
            let first = one.users.first()?;
            let labels = vec![("space", first.space.clone()), ("address", first.address.clone())];
            Some((labels, one.users.len() as u64))
        });
    gauges(
        encoder,
        "duplicate_address_pods",
        "Running pods that have one address, for the first 20 addresses",
        named,
    )
}

/// Reads in pages, so that allocations go on in between.
fn list(edge: &Edge) -> Vec<AgentInfo> {
    let (mut nodes, mut request) = (Vec::new(), ListAgentsRequest::default());
    while let Ok((_, page)) = edge.agents.page(&edge.replica, &edge.deleted, &request) {
        nodes.extend(page.agents);
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() || nodes.len() >= MAX_NODES {
            break;
        }
    }
    nodes
}

fn labels(agent: &AgentInfo, more: &[(&'static str, &String)]) -> Vec<(&'static str, String)> {
    let own = agent.node.iter().flat_map(|node| [("cluster", &node.cluster), ("node", &node.name)]);
    own.chain(more.iter().copied()).map(|(key, value)| (key, value.to_owned())).collect()
}
