//! Which agents have checked their containers, so that a doubt can end (docs/develop/semantics.md#doubt).
//!
//! Each agent pings the leader every few seconds. The answer asks for a check if one is needed, and the next ping confirms it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use quorate_proto::limits::MAX_NODES;
use quorate_state::types::{NodeKey, Revision};

/// Default of the setting `--wait-for-agents-s`.
pub const WAIT_FOR_AGENTS_S: u64 = 60;
/// Each agent lengthens the pause between two pings by this much, so that the leader gets about 100 pings a second.
const PAUSE_FOR_EACH: Duration = Duration::from_millis(10);

/// The tally of the present leader. Clones share it.
#[derive(Clone, Debug)]
pub struct Checks {
    patience: Duration,
    tally: Arc<Mutex<Tally>>,
}

/// What a doubt waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Awaited {
    /// Agents that the leader does not know may still call.
    Connections,
    /// The check of this node, and perhaps of others.
    Node(NodeKey),
}

/// The checks in one term. All times count from its beginning.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    term: Option<u64>,
    /// See `Check.leader`.
    pub(crate) id: u64,
    /// How long one agent can hold up a doubt.
    patience: Duration,
    /// The highest revision for which a doubt has waited.
    pub(crate) wanted: Option<Revision>,
    agents: BTreeMap<NodeKey, Agent>,
    /// The agents that are not known to be silent, those with the oldest check first.
    by_check: BTreeSet<(Option<Revision>, NodeKey)>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Agent {
    checked: Option<Revision>,
    heard: Duration,
    /// When it was asked for the check that it still owes.
    asked: Option<Duration>,
}

impl Checks {
    /// One agent holds up a doubt for at most this long.
    pub fn new(patience: Duration) -> Checks {
        Checks { patience, tally: Arc::default() }
    }

    /// The tally of a term. A new one gets its id from `begin`, with the nodes that the state knows to have an agent. These
    /// count as heard at the election.
    pub(crate) fn of(
        &self,
        term: u64,
        begin: impl FnOnce() -> (u64, Vec<NodeKey>),
    ) -> MutexGuard<'_, Tally> {
        let mut tally = self.tally.lock();
        if tally.term != Some(term) {
            let (id, known) = begin();
            *tally = Tally { term: Some(term), id, patience: self.patience, ..Tally::default() };
            known.into_iter().for_each(|node| tally.put(node, Agent::default()));
        }
        tally
    }

    /// No doubt waits for a node that is retired or skipped.
    pub(crate) fn forget(&self, node: &NodeKey) {
        self.tally.lock().take(node);
    }
}

impl Tally {
    /// Records the ping of an agent, with its last check in this term. Returns whether it has to check again.
    pub(crate) fn hear(&mut self, node: NodeKey, checked: Option<Revision>, now: Duration) -> bool {
        let mut agent = Agent { heard: now, ..self.take(&node).unwrap_or_default() };
        // An agent that cannot check, as with a broken runtime, must not stop the pods of all nodes for good.
        let has_failed = agent.asked.is_some_and(|asked| now >= asked + self.patience);
        let checked = if has_failed { checked.max(self.wanted) } else { checked };
        if checked > agent.checked {
            (agent.checked, agent.asked) = (checked, None);
        }
        let is_behind = agent.checked < self.wanted;
        agent.asked = agent.asked.or(is_behind.then_some(now));
        self.put(node, agent);
        is_behind
    }

    /// Asks all agents for a check that covers a revision. Returns what is missing for that.
    pub(crate) fn awaited(&mut self, revision: Revision, now: Duration) -> Option<Awaited> {
        self.wanted = self.wanted.max(Some(revision));
        while let Some((_, node)) = self.by_check.first().filter(|(at, _)| *at < Some(revision)) {
            let since = self.agents.get(node).map(|it| it.asked.unwrap_or(it.heard));
            if since.is_some_and(|since| now < since + self.patience) {
                return Some(Awaited::Node(node.clone()));
            }
            tracing::warn!(%node, "the agent of this node has not checked its containers in time; going on without it");
            self.by_check.pop_first();
        }
        // By default, an agent has three seconds beyond its pause to connect.
        (now < self.pause() + self.patience / 20).then_some(Awaited::Connections)
    }

    /// The longest pause between two pings of an agent: from 2 to 15 s by default.
    pub(crate) fn pause(&self) -> Duration {
        let agents = u32::try_from(self.agents.len()).unwrap_or(u32::MAX);
        PAUSE_FOR_EACH.saturating_mul(agents).clamp(self.patience / 30, self.patience / 4)
    }

    fn put(&mut self, node: NodeKey, agent: Agent) {
        if self.agents.len() < MAX_NODES {
            self.by_check.insert((agent.checked, node.clone()));
            self.agents.insert(node, agent);
        }
    }

    fn take(&mut self, node: &NodeKey) -> Option<Agent> {
        let (node, agent) = self.agents.remove_entry(node)?;
        self.by_check.remove(&(agent.checked, node));
        Some(agent)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(name: &str) -> NodeKey {
        NodeKey { cluster: "k".into(), name: name.into() }
    }

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn revision(index: u64) -> Revision {
        Revision { index, position: 0 }
    }

    fn checks_with(known: &[&str]) -> Checks {
        let checks = Checks::new(at(WAIT_FOR_AGENTS_S));
        drop(checks.of(1, || (7, known.iter().copied().map(node).collect())));
        checks
    }

    #[test]
    fn a_doubt_ends_when_agents_had_time_to_connect_and_each_has_checked() {
        let checks = checks_with(&["known"]);
        let mut tally = checks.of(1, Default::default);
        assert_eq!(tally.awaited(revision(5), at(0)), Some(Awaited::Node(node("known"))));
        assert!(tally.hear(node("known"), None, at(1)));
        assert!(!tally.hear(node("known"), Some(revision(5)), at(2)));
        assert_eq!(tally.awaited(revision(5), at(4)), Some(Awaited::Connections));
        assert!(tally.hear(node("new"), Some(revision(4)), at(4)));
        assert_eq!(tally.awaited(revision(5), at(9)), Some(Awaited::Node(node("new"))));
        assert_eq!(tally.awaited(revision(4), at(9)), None);
        assert!(!tally.hear(node("new"), Some(revision(6)), at(10)));
        assert_eq!(tally.awaited(revision(5), at(10)), None);
    }

    #[test]
    fn a_silent_agent_and_one_that_cannot_check_hold_it_up_for_a_minute() {
        let checks = checks_with(&["silent"]);
        let mut tally = checks.of(1, Default::default);
        assert_eq!(tally.awaited(revision(5), at(59)), Some(Awaited::Node(node("silent"))));
        assert_eq!(tally.awaited(revision(5), at(60)), None);
        assert!(
            tally.hear(node("stuck"), None, at(100)) && tally.hear(node("stuck"), None, at(159))
        );
        assert_eq!(tally.awaited(revision(5), at(159)), Some(Awaited::Node(node("stuck"))));
        assert_eq!(tally.awaited(revision(5), at(160)), None);
        assert!(!tally.hear(node("stuck"), None, at(161)));
        assert_eq!(tally.awaited(revision(6), at(162)), Some(Awaited::Node(node("stuck"))));
    }

    #[test]
    fn it_waits_for_no_node_that_is_forgotten_and_trusts_no_check_of_an_earlier_term() {
        let checks = checks_with(&["retired"]);
        checks.forget(&node("retired"));
        checks.of(1, Default::default).hear(node("a"), Some(revision(5)), at(1));
        assert_eq!(checks.of(1, Default::default).awaited(revision(5), at(5)), None);
        let awaited = checks.of(2, || (8, vec![node("a")])).awaited(revision(5), at(5));
        assert_eq!(awaited, Some(Awaited::Node(node("a"))));
    }

    #[test]
    fn many_agents_ping_less_often() {
        for (agents, pause) in [(3, 2), (500, 5), (5_000, 15)] {
            let known = || (7, Vec::from_iter((0..agents).map(|it| node(&it.to_string()))));
            assert_eq!(Checks::new(at(WAIT_FOR_AGENTS_S)).of(1, known).pause(), at(pause));
        }
    }
}
