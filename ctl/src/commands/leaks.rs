//! `quoratectl leaks`

use std::collections::BTreeMap;

use clap::Args;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{Cell, Column, List, Row, print_note};
use quorate_ctl_core::view::findings::{OUTDATED_MS, because, findings_of, holder_name, node_of};
use quorate_ctl_core::view::parts::{Attachment, Pod, ResourceClaim};
use quorate_ctl_core::{parse, query, time};
use quorate_ctl_kube::connect;
use quorate_proto::v1;
use serde::Serialize;

use crate::filter::ClusterFilter;
use crate::verb::Verb;

/// List addresses whose containers may be gone
///
/// Each agent checks its node every minute, and releases what it can prove to be unused. This lists the rest: what it
/// is about to release, and what it keeps and why. Attachments that are new, or whose sandbox the container runtime
/// lists, are left out. Notes on stderr name the nodes that were not checked.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl leaks")]
pub(crate) struct Leaks {
    /// Only what the agent of this node has found
    #[arg(long, value_name = "[CLUSTER/]NODE", value_parser = parse::any_node, conflicts_with = "cluster")]
    node: Option<v1::Node>,
    #[command(flatten)]
    only: ClusterFilter,
}

impl Verb for Leaks {
    const IS_LIST: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        self.only.check(session).await;
        let mut agents = query::agents(session, self.node.as_ref()).await?;
        agents.retain(|agent| query::is_in(&agent.node, self.only.name()));
        if let (Some(node), []) = (self.node, agents.as_slice()) {
            return Err(Error::UnknownNode(node.name));
        }
        let (leaks, gaps) = (Leak::all(&agents), Gaps::of(&agents));
        let mut list = List::new(session.output);
        list.write(&leaks)?;
        list.finish_with(&gaps)?;
        let legend = legend(&leaks).filter(|_| session.output.is_table());
        legend.chain(gaps.notes()).for_each(|note| print_note(&note));
        Ok(())
    }
}

/// Most nodes that a note names.
const NAMED: usize = 5;

/// One line for each reason in a list.
fn legend(leaks: &[Leak]) -> impl Iterator<Item = String> {
    let reasons: BTreeMap<_, _> = leaks.iter().map(|leak| (&leak.reason, leak.because)).collect();
    reasons.into_iter().map(|(reason, because)| format!("{reason}: {because}"))
}

/// An address whose container may be gone.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Leak {
    address: String,
    #[serde(flatten)]
    attachment: Attachment,
    pod: Pod,
    #[serde(skip_serializing_if = "Option::is_none")]
    claim: Option<ResourceClaim>,
    since: Option<String>,
    #[serde(skip)]
    since_ms: u64,
    /// `keep` or `release`.
    verdict: &'static str,
    reason: String,
    because: &'static str,
    /// The node of the agent. It differs from `node` after a rename.
    checked_by: String,
    checked_ago_ms: u64,
}

impl Leak {
    pub(crate) fn all(agents: &[v1::AgentInfo]) -> Vec<Leak> {
        let mut leaks = Vec::new();
        for agent in agents {
            let Some((findings, checked_ago_ms)) = findings_of(agent) else { continue };
            for finding in &findings.attachments {
                leaks.extend(finding.addresses.iter().map(|address| Leak {
                    address: address.clone(),
                    attachment: finding.attachment.clone().unwrap_or_default().into(),
                    pod: finding.pod.clone().unwrap_or_default().into(),
                    claim: ResourceClaim::of(finding.netns.as_ref(), finding.attachment.as_ref()),
                    since: time::rfc3339(finding.made_wall_ms),
                    since_ms: finding.made_wall_ms,
                    verdict: if finding.release { "release" } else { "keep" },
                    reason: finding.reason.clone(),
                    because: because(&finding.reason),
                    checked_by: node_of(agent),
                    checked_ago_ms,
                }));
            }
        }
        leaks.sort_by_cached_key(|leak| leak.address.parse::<std::net::IpAddr>().ok());
        leaks
    }
}

impl Row for Leak {
    const KEY: &'static str = "leaks";
    const EMPTY: &'static str = "no leaks reported";
    const COLUMNS: &'static [Column<Self>] = &[
        Column::new("ADDRESS", |leak| Cell::whole(&leak.address)),
        Column::narrow("HOLDER", |leak| {
            ResourceClaim::mark(leak.claim.as_ref(), holder_name(&leak.pod, &leak.attachment))
        }),
        Column::wide("HOLDER", |leak| Cell::Name(holder_name(&leak.pod, &leak.attachment))),
        Column::wide("CLUSTER", |leak| Cell::whole(&leak.attachment.node.cluster)),
        Column::narrow("CLUSTER", |leak: &Self| Cell::Name(leak.attachment.node.cluster.clone()))
            .if_varied(),
        Column::narrow("NODE", |leak| Cell::Node(leak.attachment.node.name.clone())),
        Column::wide("NODE", |leak| Cell::whole(&leak.attachment.node.name)),
        Column::new("AGE", |leak| Cell::age(leak.since_ms)),
        Column::new("VERDICT", |leak| Cell::whole(leak.verdict)),
        Column::new("REASON", |leak| Cell::whole(&leak.reason)),
        Column::wide("NETWORK", |leak| Cell::whole(&leak.attachment.network)),
        Column::wide("IFNAME", |leak| Cell::whole(&leak.attachment.ifname)),
        Column::wide("CONTAINER", |leak| Cell::whole(&leak.attachment.container_id)),
        Column::wide("CHECKED", |leak| Cell::Duration(leak.checked_ago_ms)),
        Column::wide("CLAIM", |leak| ResourceClaim::cell(leak.claim.as_ref())),
    ];

    fn name(&self) -> String {
        self.address.clone()
    }
}

/// Nodes for which the list may be incomplete.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Gaps {
    /// They hold addresses, and have no recent findings.
    unchecked_nodes: Vec<String>,
    /// They have more findings than the leader keeps.
    truncated_nodes: Vec<String>,
}

impl Gaps {
    pub(crate) fn of(agents: &[v1::AgentInfo]) -> Gaps {
        let mut gaps = Gaps::default();
        for agent in agents {
            match findings_of(agent).filter(|(_, age_ms)| *age_ms < OUTDATED_MS) {
                None if agent.has_addresses => gaps.unchecked_nodes.push(node_of(agent)),
                Some((findings, _)) if findings.runtime_missing => {
                    gaps.unchecked_nodes.push(node_of(agent))
                }
                Some((findings, _)) if findings.omitted > 0 => {
                    gaps.truncated_nodes.push(node_of(agent))
                }
                _ => {}
            }
        }
        gaps
    }

    pub(crate) fn notes(&self) -> impl Iterator<Item = String> {
        let gaps = [
            (
                &self.unchecked_nodes,
                "not checked lately",
                "The agent is silent, has just started, cannot reach its runtime, or runs with --no-reconcile",
            ),
            (
                &self.truncated_nodes,
                "more findings than are listed",
                "Run `quorate-agent reconcile --dry-run` there",
            ),
        ];
        gaps.into_iter().filter(|(nodes, ..)| !nodes.is_empty()).map(|(nodes, what, advice)| {
            let (named, others) = nodes.split_at(nodes.len().min(NAMED));
            let more = if others.is_empty() {
                String::new()
            } else {
                format!(" and {} more", others.len())
            };
            format!("note: {what}: {}{more}. {advice}", named.join(", "))
        })
    }
}
