//! The nodes that Kubernetes no longer has, as each cluster's controller names them, and when one may be retired
//! (docs/develop/semantics.md#deleted-nodes).
//!
//! **Invariant:** what this forgets can only delay a retirement. So it is in the leader's memory alone.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_bugs::planted;
use quorate_proto::v1;
use quorate_state::types::NodeKey;

use crate::raft::upkeep::leadership::Tenure;

/// Default of the setting `--min-silence-s`: five rounds of an agent.
pub const MIN_SILENCE_S: u64 = 300;
/// How long a list is shown. The nodes may have come back while the controller was down.
const SHOWN_FOR: Duration = Duration::from_secs(300);

/// The lists, by Kubernetes cluster. Clones share them.
#[derive(Clone, Debug)]
pub struct DeletedNodes {
    min_silence: Duration,
    lists: Arc<Mutex<BTreeMap<String, List>>>,
}

/// Times count from the election of the term in `received`.
#[derive(Debug)]
struct List {
    received: Tenure,
    /// When a node was last retired. An earlier leader may have retired one just before the election.
    retired: Duration,
    /// By name, then by machine id, which is empty for the whole node.
    nodes: BTreeMap<String, BTreeMap<String, Wait>>,
}

#[derive(Clone, Copy, Debug)]
struct Wait {
    reason: v1::DeletionReason,
    /// Since when the node has been in every list and silent. `None` if it has called since the last list.
    since: Option<Duration>,
    /// The same, but calls under a later name of the node do not count.
    name_unused_since: Option<Duration>,
    /// The time of the last list before its last call. Only for people.
    heard: Option<Duration>,
}

/// A retirement that a controller asks for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Retirement<'a> {
    pub(crate) node: &'a NodeKey,
    /// Empty for the whole node.
    pub(crate) machine_id: &'a str,
    pub(crate) rule: v1::RetirementRule,
    /// The rate limits the harm of a mistake, so it counts only if the node has addresses or may have some.
    pub(crate) frees_addresses: bool,
}

/// Why a node cannot be retired now, or keeps its subnets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotDue {
    /// No recent list has it.
    #[error("it is not in a recent list of deleted nodes")]
    Unlisted,
    /// It was listed or heard too recently.
    #[error("it has not been deleted and silent for long enough")]
    TooEarly,
    /// The limit on the rate of retirements.
    #[error("the last retirement or election is too recent")]
    TooMany,
}

impl DeletedNodes {
    /// No node is due before it has been silent for `min_silence`, whatever a controller asks for.
    pub fn new(min_silence: Duration) -> DeletedNodes {
        DeletedNodes { min_silence, lists: Arc::default() }
    }

    /// Replaces the list of a cluster. The caller has made sure that this replica has a majority.
    pub(crate) fn replace(&self, cluster: &str, nodes: &[v1::DeletedNode], now: Tenure) {
        let mut lists = self.lists.lock();
        let old = lists.remove(cluster).filter(|old| old.received.term == now.term);
        if old.is_none() && nodes.is_empty() {
            return;
        }
        let retired = old.as_ref().map_or(Duration::ZERO, |old| old.retired);
        let old = old.filter(|old| self.is_recent(old, now));
        let mut list = List { received: now, retired, nodes: BTreeMap::new() };
        for node in nodes {
            let before = old.as_ref().and_then(|old| old.wait(&node.name, &node.machine_id));
            let wait = Wait {
                reason: node.reason(),
                since: before.and_then(|it| it.since).or(Some(now.elapsed)),
                name_unused_since: before.and_then(|it| it.name_unused_since).or(Some(now.elapsed)),
                heard: before.and_then(|it| it.heard),
            };
            list.nodes.entry(node.name.clone()).or_default().insert(node.machine_id.clone(), wait);
        }
        lists.insert(cluster.to_owned(), list);
    }

    /// Records a call of a node. It counts for the whole node, and for the machine if the call names one.
    pub(crate) fn hear(&self, cluster: &str, name: &str, machine_id: &str) {
        self.restart(cluster, name, |id| id.is_empty() || id == machine_id);
    }

    /// Records a call that may be from any machine of that name.
    pub(crate) fn hear_every_machine(&self, cluster: &str, name: &str) {
        self.restart(cluster, name, |_| true);
    }

    /// Records a call of a node that had this name before. Its pods may still run under it, but it starts no new ones there.
    pub(crate) fn hear_earlier_name(&self, cluster: &str, name: &str) {
        self.change(cluster, name, |_, wait, received| {
            (wait.since, wait.heard) = (None, Some(received))
        });
    }

    /// Begins all waits of a cluster again.
    pub(crate) fn restart_all(&self, cluster: &str) {
        let mut lists = self.lists.lock();
        let nodes = lists.get_mut(cluster).into_iter().flat_map(|list| list.nodes.values_mut());
        nodes
            .flat_map(BTreeMap::values_mut)
            .for_each(|wait| (wait.since, wait.name_unused_since) = (None, None));
    }

    fn restart(&self, cluster: &str, name: &str, is_meant: impl Fn(&str) -> bool) {
        self.change(cluster, name, |machine_id, wait, received| {
            if is_meant(machine_id) {
                (wait.since, wait.name_unused_since, wait.heard) = (None, None, Some(received));
            }
        });
    }

    /// Changes each wait of a name. `change` gets its machine id and the time of the list too.
    fn change(&self, cluster: &str, name: &str, change: impl Fn(&str, &mut Wait, Duration)) {
        planted!(RetiresHeardNode => return);
        let mut lists = self.lists.lock();
        let Some(List { nodes, received, .. }) = lists.get_mut(cluster) else { return };
        for (machine_id, wait) in nodes.get_mut(name).into_iter().flatten() {
            change(machine_id, wait, received.elapsed);
        }
    }

    /// Checks that a node, or one of its machines, could be retired now.
    pub(crate) fn check_due(&self, what: Retirement<'_>, now: Tenure) -> Result<(), NotDue> {
        self.check(self.lists.lock().get(&what.node.cluster).ok_or(NotDue::Unlisted)?, what, now)
    }

    /// Counts a node as retired if it is due. That is one step, so that two controllers keep one rate.
    pub(crate) fn take(&self, what: Retirement<'_>, now: Tenure) -> Result<(), NotDue> {
        let mut lists = self.lists.lock();
        let list = lists.get_mut(&what.node.cluster).ok_or(NotDue::Unlisted)?;
        self.check(list, what, now)?;
        if what.frees_addresses {
            list.retired = now.elapsed;
        }
        list.nodes.get_mut(&what.node.name).and_then(|waits| waits.remove(what.machine_id));
        Ok(())
    }

    /// Checks that Kubernetes has had no Node of this name for long enough, so that its empty subnets may come back. A node that
    /// is only out of service keeps them.
    pub(crate) fn check_subnets_due(
        &self,
        node: &NodeKey,
        after_ms: u64,
        now: Tenure,
    ) -> Result<(), NotDue> {
        let lists = self.lists.lock();
        let list = lists.get(&node.cluster).filter(|list| self.is_recent(list, now));
        let wait = list.and_then(|list| list.wait(&node.name, ""));
        let wait = wait
            .filter(|it| it.reason == v1::DeletionReason::Unspecified)
            .ok_or(NotDue::Unlisted)?;
        self.check_wait(wait.name_unused_since, after_ms, now)
    }

    /// What Kubernetes says about a node, or about the first of its old machines, and whether that has called lately.
    pub(crate) fn of(&self, node: &v1::Node, now: Tenure) -> Option<(v1::DeletedNode, bool)> {
        let lists = self.lists.lock();
        let list = lists.get(&node.cluster)?;
        list.age(now).filter(|age| *age < SHOWN_FOR)?;
        let (machine_id, wait) = list.nodes.get(&node.name)?.first_key_value()?;
        let (name, machine_id) = (node.name.clone(), machine_id.clone());
        let is_heard = wait.heard.is_some_and(|at| now.elapsed.saturating_sub(at) < SHOWN_FOR);
        Some((v1::DeletedNode { name, reason: wait.reason.into(), machine_id }, is_heard))
    }

    fn check(&self, list: &List, what: Retirement<'_>, now: Tenure) -> Result<(), NotDue> {
        let wait =
            list.wait(&what.node.name, what.machine_id).filter(|_| self.is_recent(list, now));
        self.check_wait(wait.ok_or(NotDue::Unlisted)?.since, what.rule.after_ms, now)?;
        let apart = Duration::from_millis(what.rule.apart_ms);
        if what.frees_addresses && now.elapsed.saturating_sub(list.retired) < apart {
            return Err(NotDue::TooMany);
        }
        Ok(())
    }

    fn check_wait(
        &self,
        since: Option<Duration>,
        after_ms: u64,
        now: Tenure,
    ) -> Result<(), NotDue> {
        let after = Duration::from_millis(after_ms).max(self.min_silence);
        since
            .filter(|since| now.elapsed.saturating_sub(*since) >= after)
            .map(drop)
            .ok_or(NotDue::TooEarly)
    }

    /// A list proves that the leader had a majority, so that nodes could reach it. A long pause proves nothing: the
    /// replicas may have been down, and an agent needs a while to call again.
    fn is_recent(&self, list: &List, now: Tenure) -> bool {
        list.age(now).is_some_and(|age| age <= self.min_silence / 3)
    }
}

impl List {
    /// `None` if it is of an earlier term: another leader may have heard from the nodes since.
    fn age(&self, now: Tenure) -> Option<Duration> {
        (self.received.term == now.term).then(|| now.elapsed.saturating_sub(self.received.elapsed))
    }

    fn wait(&self, name: &str, machine_id: &str) -> Option<Wait> {
        self.nodes.get(name)?.get(machine_id).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RULE: v1::RetirementRule = v1::RetirementRule { after_ms: 900_000, apart_ms: 600_000 };

    /// A leader with a controller that sends its list every minute.
    struct Leader {
        deleted: DeletedNodes,
        now: Tenure,
        listed: Vec<v1::DeletedNode>,
    }

    impl Leader {
        /// Each node is `NAME` or `NAME:MACHINE`.
        fn new(nodes: &[&str]) -> Leader {
            let node = |text: &&str| {
                let (name, machine_id) = text.split_once(':').unwrap_or((text, ""));
                let (name, machine_id) = (name.to_owned(), machine_id.to_owned());
                v1::DeletedNode { name, machine_id, ..Default::default() }
            };
            Leader {
                deleted: DeletedNodes::new(Duration::from_secs(MIN_SILENCE_S)),
                now: Tenure { term: 1, elapsed: Duration::from_secs(7_200) },
                listed: nodes.iter().map(node).collect(),
            }
        }

        fn send(&mut self, lists: u32) {
            for _ in 0..lists {
                self.now.elapsed += Duration::from_secs(60);
                self.deleted.replace("k", &self.listed, self.now);
            }
        }

        fn due_by(&self, rule: v1::RetirementRule) -> Vec<String> {
            let is_due = |it: &&v1::DeletedNode| {
                let what = Retirement {
                    node: &key(&it.name),
                    machine_id: &it.machine_id,
                    rule,
                    frees_addresses: true,
                };
                self.deleted.check_due(what, self.now).is_ok()
            };
            self.listed
                .iter()
                .filter(is_due)
                .map(|node| node.name.clone() + &node.machine_id)
                .collect()
        }

        /// Nodes whose names begin with `empty` have no addresses.
        fn take(&self, name: &str) -> Result<(), NotDue> {
            let frees_addresses = !name.starts_with("empty");
            self.deleted.take(
                Retirement { node: &key(name), machine_id: "", rule: RULE, frees_addresses },
                self.now,
            )
        }

        fn subnets_due(&self, name: &str) -> Result<(), NotDue> {
            self.deleted.check_subnets_due(&key(name), RULE.after_ms, self.now)
        }
    }

    fn key(name: &str) -> NodeKey {
        NodeKey { cluster: "k".into(), name: name.into() }
    }

    #[test]
    fn a_node_is_due_after_the_wait_of_the_rule_or_of_the_replicas() {
        let (mut leader, at_once) = (Leader::new(&["a"]), v1::RetirementRule::default());
        leader.send(5);
        assert!(leader.due_by(at_once).is_empty());
        leader.send(1);
        assert_eq!(leader.due_by(at_once), ["a"]);
        leader.send(9);
        assert_eq!(leader.take("a"), Err(NotDue::TooEarly));
        leader.send(1);
        assert_eq!([leader.take("b"), leader.take("a")], [Err(NotDue::Unlisted), Ok(())]);
    }

    #[test]
    fn every_doubt_begins_the_wait_again() {
        let doubts: [fn(&mut Leader); 5] = [
            |leader| leader.deleted.hear("k", "a", "any"),
            |leader| leader.deleted.restart_all("k"),
            |leader| leader.deleted.replace("k", &[], leader.now),
            |leader| leader.now.term += 2,
            |leader| leader.now.elapsed += Duration::from_secs(101),
        ];
        for (number, doubt) in doubts.into_iter().enumerate() {
            let mut leader = Leader::new(&["a"]);
            leader.send(20);
            doubt(&mut leader);
            assert!(leader.subnets_due("a").is_err() && leader.take("a").is_err(), "{number}");
            leader.send(15);
            assert_eq!(
                [leader.subnets_due("a"), leader.take("a")],
                [Err(NotDue::TooEarly); 2],
                "{number}"
            );
            leader.send(1);
            assert_eq!([leader.subnets_due("a"), leader.take("a")], [Ok(()); 2], "{number}");
        }
    }

    #[test]
    fn subnets_come_back_from_an_earlier_name_but_not_from_a_node_that_kubernetes_has() {
        let mut leader = Leader::new(&["renamed", "off", "replaced:old"]);
        leader.listed[1].set_reason(v1::DeletionReason::OutOfService);
        leader.send(16);
        leader.deleted.hear_earlier_name("k", "renamed");
        assert_eq!(
            [leader.subnets_due("renamed"), leader.take("renamed")],
            [Ok(()), Err(NotDue::TooEarly)]
        );
        assert_eq!(
            ["off", "replaced"].map(|name| leader.subnets_due(name)),
            [Err(NotDue::Unlisted); 2]
        );
    }

    #[test]
    fn the_rate_is_only_for_nodes_with_addresses() {
        let mut leader = Leader::new(&["a", "b", "empty-1", "empty-2"]);
        leader.send(16);
        let taken = ["empty-1", "a", "empty-2", "b"].map(|name| leader.take(name));
        assert_eq!(taken, [Ok(()), Ok(()), Ok(()), Err(NotDue::TooMany)]);
    }

    #[test]
    fn a_call_counts_for_its_own_machine_and_cluster() {
        let mut leader = Leader::new(&["a:1", "a:2", "b:1"]);
        leader.send(16);
        leader.deleted.hear("k", "a", "");
        leader.deleted.hear("k", "a", "2");
        leader.deleted.hear_every_machine("other", "b");
        assert_eq!(leader.due_by(RULE), ["a1", "b1"]);
        leader.deleted.hear_every_machine("k", "b");
        assert_eq!(leader.due_by(RULE), ["a1"]);
    }

    #[test]
    fn retirements_are_apart_also_after_an_election() {
        let mut leader = Leader::new(&["a", "b"]);
        leader.send(16);
        assert_eq!([leader.take("a"), leader.take("b")], [Ok(()), Err(NotDue::TooMany)]);
        leader.send(10);
        assert_eq!(leader.take("b"), Ok(()));

        let hourly = v1::RetirementRule { apart_ms: 3_600_000, ..RULE };
        leader.now = Tenure { term: 2, elapsed: Duration::ZERO };
        leader.send(59);
        assert!(leader.due_by(hourly).is_empty());
        leader.send(1);
        assert_eq!(leader.due_by(hourly), ["a", "b"]);
    }

    #[test]
    fn an_old_machine_is_shown_as_heard_for_five_minutes() {
        let mut leader = Leader::new(&["a:old"]);
        let node = v1::Node { cluster: "k".into(), name: "a".into() };
        leader.send(1);
        for (machine, lists, is_heard) in [("new", 0, false), ("old", 4, true), ("new", 1, false)] {
            leader.deleted.hear("k", "a", machine);
            leader.send(lists);
            assert_eq!(leader.deleted.of(&node, leader.now).unwrap().1, is_heard);
        }
    }

    #[test]
    fn an_old_list_is_not_shown() {
        let mut leader = Leader::new(&["a"]);
        leader.send(1);
        let node = v1::Node { cluster: "k".into(), name: "a".into() };
        let Tenure { term, elapsed } = leader.now;
        let is_shown = |term, elapsed| leader.deleted.of(&node, Tenure { term, elapsed }).is_some();
        assert!(is_shown(term, elapsed + SHOWN_FOR / 2));
        assert!(!is_shown(term, elapsed + SHOWN_FOR) && !is_shown(term + 1, elapsed));
    }
}
