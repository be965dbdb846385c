//! The last status of each node's agent. Only the leader has them, in memory, and no decision depends on them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_proto::limits::MAX_NODES;
use quorate_proto::v1;
use quorate_state::types::NodeKey;
use tonic::Status;

use super::{Edge, pages, status};
use crate::codec::{parse, view};
use crate::raft::upkeep::leadership::Tenure;
use crate::runtime::Runtime;

/// How long a status is kept.
const MAX_AGE: Duration = Duration::from_secs(3600);
/// Most reasons for kept attachments in a status: twice as many as there are.
const MAX_REASONS: usize = 32;
/// Longest version or reason.
const MAX_WORD: usize = 40;

#[derive(Debug)]
struct Received {
    status: v1::AgentStatus,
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
pub struct Agents(Arc<Mutex<BTreeMap<NodeKey, Received>>>);

impl Agents {
    /// Keeps a status. If there are too many, the oldest makes room.
    fn keep(&self, node: NodeKey, status: v1::AgentStatus, at: Tenure) {
        let status = bounded(status);
        let mut all = self.0.lock();
        all.insert(node, Received { status, at });
        if all.len() > MAX_NODES
            && let Some((oldest, _)) =
                all.iter().min_by_key(|(_, one)| (one.at.term, one.at.elapsed))
        {
            let oldest = oldest.clone();
            all.remove(&oldest);
        }
    }

    pub(super) fn forget(&self, node: &NodeKey) {
        self.0.lock().remove(node);
    }

    /// The first valid statuses after a node, with their ages.
    fn after(
        &self,
        node: Option<&NodeKey>,
        most: usize,
        now: Tenure,
    ) -> BTreeMap<NodeKey, (v1::AgentStatus, Duration)> {
        let all = self.0.lock();
        let rest = all.range((node.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded));
        let valid = rest.filter_map(|(key, one)| {
            one.age(now).map(|age| (key.clone(), (one.status.clone(), age)))
        });
        valid.take(most).collect()
    }
}

/// Cuts a status to its limits instead of refusing it, so that one of a later release is still of use. Its texts become
/// labels, where a repeated reason would be a repeated series.
fn bounded(status: v1::AgentStatus) -> v1::AgentStatus {
    let word = |text: &str| -> String {
        let is_plain = |c: &char| c.is_ascii_alphanumeric() || ".+-_".contains(*c);
        text.chars().take(MAX_WORD).filter(is_plain).collect()
    };
    let kept = status.kept.iter().take(MAX_REASONS);
    let kept: BTreeMap<_, _> = kept.map(|kept| (word(&kept.reason), kept.count)).collect();
    v1::AgentStatus {
        version: word(&status.version),
        plugin_version: word(&status.plugin_version),
        kept: kept
            .into_iter()
            .map(|(reason, count)| v1::KeptAttachments { reason, count })
            .collect(),
        ..status
    }
}

impl<RT: Runtime> Edge<RT> {
    pub(super) fn keep_status(
        &self,
        request: v1::PublishStatusRequest,
    ) -> Result<v1::PublishStatusResponse, Status> {
        let node = parse::node("node", &request.node).map_err(|e| status::malformed(&e))?;
        self.agents.keep(node, request.status.unwrap_or_default(), self.replica.tenure());
        let (header, ()) = self.read(|_state| ());
        Ok(v1::PublishStatusResponse { header })
    }

    /// One page of the nodes that have a status or should have one. The state knows the latter, so a new leader misses
    /// a silent agent too.
    pub fn view_agents(
        &self,
        request: &v1::ListAgentsRequest,
    ) -> Result<v1::ListAgentsResponse, Status> {
        let (after, size) = (pages::node(&request.page_token)?, pages::size(request.page_size));
        let now = self.replica.tenure();
        // One more than a page shows whether another follows.
        let mut statuses = self.agents.after(after.as_ref(), size + 1, now);
        let (header, (page, next_page_token)) = self.read(|state| {
            let expected = state.active_nodes(after.as_ref()).take(size + 1);
            let nodes: BTreeSet<NodeKey> = expected.chain(statuses.keys().cloned()).collect();
            let nodes = nodes.into_iter().map(|node| (state.holds_any(&node), node));
            pages::cut(nodes, size, |(_, node)| pages::join(&[&node.cluster, &node.name]))
        });
        let agents = page.into_iter().map(|(has_addresses, node)| {
            let (status, age) = statuses.remove(&node).unzip();
            let age_ms = age.unwrap_or(now.elapsed).as_millis().try_into().unwrap_or(u64::MAX);
            v1::AgentInfo { node: Some(view::node(&node)), status, age_ms, has_addresses }
        });
        Ok(v1::ListAgentsResponse { header, agents: agents.collect(), next_page_token })
    }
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
            kept: kept.collect(),
            ..v1::AgentStatus::default()
        });
        assert_eq!(status.version, "1.0");
        assert_eq!((status.plugin_version.len(), status.kept.len()), (MAX_WORD, MAX_REASONS / 2));
    }
}
