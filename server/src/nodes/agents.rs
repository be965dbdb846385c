//! The last status of each node's agent. Only the leader has them, in memory, and no decision depends on them. What a
//! handover waits for goes into the log.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_proto::limits::MAX_NODES;
use quorate_proto::v1;
use quorate_state::State;
use quorate_state::record::Cluster;
use quorate_state::types::{NodeKey, Revision};

use super::deleted::DeletedNodes;
use super::duplicates::{self, Sightings};
use crate::codec::{Malformed, change, pages, parse, view};
use crate::raft::replica::Replica;
use crate::raft::upkeep::leadership::Tenure;
use crate::runtime::Runtime;

/// How long a status is kept.
const MAX_AGE: Duration = Duration::from_secs(3600);
/// Most reasons for kept attachments in a status: twice as many as there are.
const MAX_REASONS: usize = 32;
/// Longest version or reason.
const MAX_WORD: usize = 40;
/// Longest text of a problem, in bytes.
const MAX_PROBLEM: usize = 400;
/// Most findings of a status, and of a page.
const MAX_FINDINGS: usize = 500;
/// Findings that the nodes share equally, if there are many nodes.
const SHARED_FINDINGS: usize = 50_000;

#[derive(Debug)]
struct Received {
    status: v1::AgentStatus,
    /// Apart from the status, since most readers do not need them.
    findings: Option<v1::Findings>,
    sightings: Sightings,
    at: Tenure,
}

impl Received {
    /// `None` if it is too old, or of an earlier term: another leader may have received a newer one since.
    fn age(&self, now: Tenure) -> Option<Duration> {
        let age = now.elapsed.saturating_sub(self.at.elapsed);
        (self.at.term == now.term && age < MAX_AGE).then_some(age)
    }
}

/// The statuses by node. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Agents(Arc<Mutex<BTreeMap<NodeKey, Arc<Received>>>>);

impl Agents {
    /// Keeps a status. If there are too many, the oldest makes room.
    pub(crate) fn keep(&self, node: NodeKey, mut status: v1::AgentStatus, at: Tenure) {
        let share = (SHARED_FINDINGS / self.0.lock().len().max(1)).min(MAX_FINDINGS);
        let sightings = Sightings::take(&node, &mut status, share);
        let findings = status.findings.take().map(|findings| bounded_findings(findings, share));
        let status = bounded(status);
        let mut all = self.0.lock();
        all.insert(node, Arc::new(Received { status, findings, sightings, at }));
        if all.len() > MAX_NODES
            && let Some((oldest, _)) =
                all.iter().min_by_key(|(_, one)| (one.at.term, one.at.elapsed))
        {
            let oldest = oldest.clone();
            all.remove(&oldest);
        }
    }

    /// Drops the status of a node.
    pub(crate) fn forget(&self, node: &NodeKey) {
        self.0.lock().remove(node);
    }

    /// The first addresses that several running pods have, and the number of all.
    pub fn duplicates<RT: Runtime>(&self, replica: &Replica<RT>) -> (Vec<v1::Duplicate>, u64) {
        let statuses = self.after(None, MAX_NODES, replica.tenure());
        let sightings = statuses.iter().map(|(node, (one, _))| (node, &one.sightings)).collect();
        replica.machine.read(|state| duplicates::find(state, &sightings))
    }

    /// One page of the nodes that have a status or should have one. The state knows the latter, so a new leader misses
    /// a silent agent too. The response has no header, but comes with the cluster record for one.
    pub fn page<RT: Runtime>(
        &self,
        replica: &Replica<RT>,
        deleted: &DeletedNodes,
        request: &v1::ListAgentsRequest,
    ) -> Result<(Cluster, v1::ListAgentsResponse), Malformed> {
        let (after, mut size) = (pages::node(&request.page_token)?, pages::size(request.page_size));
        let now = replica.tenure();
        let is_wanted = |key: &NodeKey| {
            request.node.as_ref().is_none_or(|node| {
                node.name == key.name && ["", &key.cluster].contains(&node.cluster.as_str())
            })
        };
        // One more than a page shows whether another follows.
        let most = if request.node.is_some() { MAX_NODES } else { size + 1 };
        let mut statuses = self.after(after.as_ref(), most, now);
        statuses.retain(|key, _| is_wanted(key));
        if request.findings {
            let mut sum = 0;
            let too_many = statuses.values().position(|(one, _)| {
                sum += one.findings.as_ref().map_or(0, |findings| findings.attachments.len());
                sum > MAX_FINDINGS
            });
            size = size.min(too_many.unwrap_or(size));
        }
        let (cluster, (page, next_page_token)) = replica.machine.read(|state| {
            let expected = state.active_nodes(after.as_ref()).take(most).filter(is_wanted);
            let nodes: BTreeSet<NodeKey> = expected.chain(statuses.keys().cloned()).collect();
            let nodes = nodes.into_iter().map(|node| {
                let skip = (state.is_unreported(&node), state.is_risk_accepted(&node));
                (state.holds_any(&node), skip, state.checked(&node), node)
            });
            let page =
                pages::cut(nodes, size, |(.., node)| pages::join(&[&node.cluster, &node.name]));
            (state.cluster().clone(), page)
        });
        let agents = page.into_iter().map(|(has_addresses, skip, checked, node)| {
            let (unreported, is_risk_accepted) = skip;
            let (received, age) = statuses.remove(&node).unzip();
            let status = received.map(|one| {
                let findings = one.findings.as_ref().filter(|_| request.findings);
                let findings =
                    findings.map(|bare| replica.machine.read(|state| completed(state, bare)));
                v1::AgentStatus { findings, ..one.status.clone() }
            });
            let age_ms = age.unwrap_or(now.elapsed).as_millis().try_into().unwrap_or(u64::MAX);
            let (node, handovers_checked) = (view::node(&node), checked.map(view::revision));
            let (deleted, is_heard) = deleted.of(&node, now).unzip();
            v1::AgentInfo {
                deleted,
                is_heard: is_heard.unwrap_or_default(),
                node: Some(node),
                status,
                age_ms,
                has_addresses,
                unreported,
                is_risk_accepted,
                handovers_checked,
                ..v1::AgentInfo::default()
            }
        });
        let agents = agents.collect();
        let (duplicates, duplicate_count) =
            if request.duplicates { self.duplicates(replica) } else { Default::default() };
        let header = None;
        Ok((
            cluster,
            v1::ListAgentsResponse { header, agents, next_page_token, duplicates, duplicate_count },
        ))
    }

    /// The first valid statuses after a node, with their ages.
    fn after(
        &self,
        node: Option<&NodeKey>,
        most: usize,
        now: Tenure,
    ) -> BTreeMap<NodeKey, (Arc<Received>, Duration)> {
        let all = self.0.lock();
        let rest = all.range((node.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded));
        let valid = rest
            .filter_map(|(key, one)| one.age(now).map(|age| (key.clone(), (Arc::clone(one), age))));
        valid.take(most).collect()
    }
}

/// Cuts a status to its limits instead of refusing it, so that one of a later release is still of use. Its texts become
/// labels, where a repeated reason would be a repeated series.
fn bounded(status: v1::AgentStatus) -> v1::AgentStatus {
    let kept = status.kept.iter().take(MAX_REASONS);
    let kept: BTreeMap<_, _> = kept.map(|kept| (word(&kept.reason), kept.count)).collect();
    v1::AgentStatus {
        version: word(&status.version),
        plugin_version: word(&status.plugin_version),
        certificate_problem: change::cut_to(status.certificate_problem.clone(), MAX_PROBLEM),
        dra_problem: change::cut_to(status.dra_problem.clone(), MAX_PROBLEM),
        proxied_network: change::cut_to(status.proxied_network.clone(), MAX_PROBLEM),
        checked_incarnation: word(&status.checked_incarnation),
        kept: kept
            .into_iter()
            .map(|(reason, count)| v1::KeptAttachments { reason, count })
            .collect(),
        ..status
    }
}

fn word(text: &str) -> String {
    let is_plain = |c: &char| c.is_ascii_alphanumeric() || ".+-_".contains(*c);
    text.chars().take(MAX_WORD).filter(is_plain).collect()
}

/// The first valid findings, without the fields that the state knows better.
fn bounded_findings(findings: v1::Findings, most: usize) -> v1::Findings {
    let valid = findings
        .attachments
        .iter()
        .filter(|one| parse::attachment("attachment", &one.attachment).is_ok());
    let bare = |one: &v1::Finding| v1::Finding {
        attachment: one.attachment.clone(),
        release: one.release,
        reason: word(&one.reason),
        ..v1::Finding::default()
    };
    let attachments: Vec<_> = valid.take(most).map(bare).collect();
    let omitted =
        findings.omitted.saturating_add((findings.attachments.len() - attachments.len()) as u64);
    v1::Findings { attachments, omitted, ..findings }
}

/// The findings whose attachments still have addresses, with these addresses and their pods.
fn completed(state: &State, findings: &v1::Findings) -> v1::Findings {
    let attachments = findings.attachments.iter().filter_map(|one| {
        let allocation =
            state.allocation(&parse::attachment("attachment", &one.attachment).ok()?)?;
        Some(v1::Finding {
            pod: Some(view::pod(&allocation.pod)),
            addresses: allocation.own().map(|one| one.address.addr().to_string()).collect(),
            made_wall_ms: allocation.made_wall_ms,
            netns: Some(view::netns(&allocation.netns)),
            ..one.clone()
        })
    });
    v1::Findings { attachments: attachments.collect(), ..findings.clone() }
}

/// The revision that an agent has checked, unless it is one of a state that was lost since.
pub(crate) fn valid_check(state: &State, status: &v1::AgentStatus) -> Option<Revision> {
    let cluster = state.cluster();
    let is_ours = status.checked_incarnation == cluster.incarnation;
    parse::revision(&status.handovers_checked)
        .filter(|checked| is_ours && *checked <= cluster.revision)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statuses_are_bounded_in_number_and_age() {
        let node = |i: u64| NodeKey { cluster: "c".into(), name: i.to_string() };
        let at = |term, ms| Tenure { term, elapsed: Duration::from_millis(ms) };
        let (agents, last) = (Agents::default(), MAX_NODES as u64);
        for i in 0..=last {
            agents.keep(node(i), v1::AgentStatus::default(), at(1, last - i));
        }
        let valid = |now| agents.after(None, usize::MAX, now);
        assert_eq!(valid(at(1, last)).len(), MAX_NODES);
        assert!(!valid(at(1, last)).contains_key(&node(last)));
        assert_eq!(valid(at(1, 3_600_000 + last - 5)).len(), 5);
        assert!(valid(at(2, last)).is_empty());
    }

    #[test]
    fn a_status_is_cut_to_plain_and_distinct_words() {
        let kept =
            (0..500).map(|i| v1::KeptAttachments { reason: format!("r{}", i / 2), count: 1 });
        let status = bounded(v1::AgentStatus {
            version: "1.0\"}\n".into(),
            plugin_version: "9".repeat(500),
            certificate_problem: "ä".repeat(MAX_PROBLEM),
            kept: kept.collect(),
            ..v1::AgentStatus::default()
        });
        assert_eq!(status.version, "1.0");
        assert_eq!(status.certificate_problem, "ä".repeat(MAX_PROBLEM / 2 - 2) + "...");
        assert_eq!((status.plugin_version.len(), status.kept.len()), (MAX_WORD, MAX_REASONS / 2));
    }
}
