//! The nodes that may be switched off, and the pods that wait for their addresses (docs/develop/semantics.md#nodes-that-are-off).
//!
//! **Invariant:** what this forgets can only delay a release, or make a pod wait again. So it is in the leader's memory alone.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_bugs::planted;
use quorate_proto::limits::{MAX_CLUSTERS, MAX_NAME_BYTES, MAX_NODES};
use quorate_state::types::{NodeKey, Revision};

use crate::raft::upkeep::leadership::Tenure;

/// With default settings, every running agent calls within this time.
pub const SILENCE: Duration = Duration::from_secs(20);
/// A pod waits at most so many times as long, since no address may depend on the controller.
const LONGEST_WAIT: u32 = 6;
/// A wait is remembered so many times as long, so that the pod's later ADDs do not begin it again.
const REMEMBERED: u32 = 60;
/// Most waits for the addresses of one node. Further pods do not wait.
const MAX_WAITS: usize = 1_024;

/// The nodes of each Kubernetes cluster that has a controller. Clones share them.
#[derive(Clone, Debug)]
pub struct SilentNodes {
    silence: Duration,
    /// The cluster whose controller must run. It may have died with the node, and not have called this leader yet.
    expected: Option<String>,
    clusters: Arc<Mutex<BTreeMap<String, Watch>>>,
}

/// All times count from the election of `term`.
#[derive(Debug, Default)]
struct Watch {
    term: u64,
    /// When a controller has asked last.
    asked: Option<Duration>,
    nodes: BTreeMap<String, Node>,
}

#[derive(Debug, Default)]
struct Node {
    /// `None` if it has called since a controller has asked.
    silent_since: Option<Duration>,
    /// By the revision of the allocation that a successor waits for.
    waits: BTreeMap<Revision, Wait>,
}

#[derive(Debug)]
struct Wait {
    since: Duration,
    /// The node was heard since, or was found in service.
    is_over: bool,
}

/// The names of the nodes that a controller should look at.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Questions {
    pub(crate) silent: Vec<String>,
    pub(crate) awaited: Vec<String>,
}

impl SilentNodes {
    /// No node loses its addresses before it has been silent for this long.
    pub fn new(silence: Duration, expected: Option<String>) -> SilentNodes {
        SilentNodes { silence, expected, clusters: Arc::default() }
    }

    /// Records a call of a node.
    pub(crate) fn hear(&self, cluster: &str, name: &str) {
        planted!(ReleasesHeardNode => return);
        if let Some(node) = self.clusters.lock().get_mut(cluster).and_then(|it| it.node(name)) {
            node.silent_since = None;
            node.end_waits();
        }
    }

    /// Records the call of a controller, which has found these nodes in service. The caller has made sure that this replica has
    /// a majority. `known` gives the names of all nodes.
    pub(crate) fn ask(
        &self,
        cluster: &str,
        in_service: &[String],
        now: Tenure,
        known: impl FnOnce() -> Vec<String>,
    ) -> Questions {
        let is_unbroken =
            self.clusters.lock().get(cluster).is_some_and(|it| self.is_recent(it, now));
        // Not under the lock, which every call of a node needs.
        let known = (!is_unbroken).then(known).unwrap_or_default();
        let mut clusters = self.clusters.lock();
        let Some(watch) = watch_of(&mut clusters, cluster, now) else {
            return Questions::default();
        };
        for name in &known {
            watch.node(name);
        }
        for name in in_service {
            watch.nodes.get_mut(name).map(Node::end_waits);
        }
        watch.asked = Some(now.elapsed);
        let mut questions = Questions::default();
        for (name, node) in &mut watch.nodes {
            node.silent_since = node.silent_since.filter(|_| is_unbroken).or(Some(now.elapsed));
            node.waits.retain(|_, it| now.elapsed < it.since + REMEMBERED * self.silence);
            questions.silent.extend(self.has_been_silent(node, now).then(|| name.clone()));
            let is_awaited = node.waits.values().any(|wait| self.lasts(wait, now));
            questions.awaited.extend(is_awaited.then(|| name.clone()));
        }
        questions
    }

    /// Whether a node has been silent for long enough to lose its addresses.
    pub(crate) fn is_silent(&self, node: &NodeKey, now: Tenure) -> bool {
        let clusters = self.clusters.lock();
        let watch = clusters.get(&node.cluster).filter(|it| self.is_recent(it, now));
        watch
            .and_then(|it| it.nodes.get(&node.name))
            .is_some_and(|it| self.has_been_silent(it, now))
    }

    /// Forgets a node that has no addresses, until it calls again.
    pub(crate) fn forget(&self, node: &NodeKey) {
        self.clusters.lock().get_mut(&node.cluster).map(|it| it.nodes.remove(&node.name));
    }

    /// Whether a pod of this cluster could have to wait.
    pub(crate) fn has_controller(&self, cluster: &str) -> bool {
        self.expected.as_deref() == Some(cluster) || self.clusters.lock().contains_key(cluster)
    }

    /// Whether a pod has to wait for its predecessor's allocation on this node. The first call begins the wait.
    pub(crate) fn waits(&self, node: &NodeKey, allocation: Revision, now: Tenure) -> bool {
        planted!(PassesPredecessor => return false);
        let mut clusters = self.clusters.lock();
        let node = watch_of(&mut clusters, &node.cluster, now).and_then(|it| it.node(&node.name));
        node.is_some_and(|Node { waits, .. }| {
            if waits.len() < MAX_WAITS {
                waits.entry(allocation).or_insert(Wait { since: now.elapsed, is_over: false });
            }
            waits.get(&allocation).is_some_and(|wait| self.lasts(wait, now))
        })
    }

    /// Each call of a controller proves that nodes could reach the leader. A long pause proves nothing.
    fn is_recent(&self, watch: &Watch, now: Tenure) -> bool {
        watch.term == now.term && watch.asked.is_some_and(|at| now.elapsed <= at + self.silence / 2)
    }

    fn has_been_silent(&self, node: &Node, now: Tenure) -> bool {
        node.silent_since.is_some_and(|since| now.elapsed >= since + self.silence)
    }

    fn lasts(&self, wait: &Wait, now: Tenure) -> bool {
        !wait.is_over && now.elapsed < wait.since + LONGEST_WAIT * self.silence
    }
}

/// The watch of a cluster in this term; `None` if there are too many.
fn watch_of<'a>(
    clusters: &'a mut BTreeMap<String, Watch>,
    cluster: &str,
    now: Tenure,
) -> Option<&'a mut Watch> {
    clusters.retain(|_, watch| watch.term == now.term);
    if clusters.len() < MAX_CLUSTERS {
        clusters.entry(cluster.to_owned()).or_insert(Watch { term: now.term, ..Watch::default() });
    }
    clusters.get_mut(cluster)
}

impl Watch {
    /// `None` if there are too many.
    fn node(&mut self, name: &str) -> Option<&mut Node> {
        // The name may come from a request that is not checked yet.
        let has_room = self.nodes.len() < MAX_NODES && name.len() <= MAX_NAME_BYTES;
        if has_room && !self.nodes.contains_key(name) {
            self.nodes.insert(name.to_owned(), Node::default());
        }
        self.nodes.get_mut(name)
    }
}

impl Node {
    fn end_waits(&mut self) {
        self.waits.values_mut().for_each(|wait| wait.is_over = true);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A leader that knows the node `a`.
    struct Leader {
        nodes: SilentNodes,
        now: Tenure,
    }

    fn a() -> NodeKey {
        NodeKey { cluster: "k".into(), name: "a".into() }
    }

    impl Leader {
        fn new() -> Leader {
            let now = Tenure { term: 1, elapsed: Duration::from_secs(500) };
            Leader { nodes: SilentNodes::new(SILENCE, None), now }
        }

        /// A controller asks two seconds later.
        fn ask(&mut self, in_service: &[String]) -> Questions {
            self.now.elapsed += Duration::from_secs(2);
            self.nodes.ask("k", in_service, self.now, || vec!["a".into()])
        }

        fn rounds_until_silent(&mut self) -> Option<u32> {
            (1..100).find(|_| self.ask(&[]).silent == ["a"])
        }

        fn waits(&self, index: u64) -> bool {
            self.nodes.waits(&a(), Revision { index, position: 0 }, self.now)
        }
    }

    #[test]
    fn every_doubt_begins_the_silence_again() {
        let doubts: [fn(&mut Leader); 3] = [
            |leader| leader.nodes.hear("k", "a"),
            |leader| leader.now.term += 1,
            |leader| leader.now.elapsed += Duration::from_secs(11),
        ];
        for doubt in doubts {
            let mut leader = Leader::new();
            assert_eq!(leader.rounds_until_silent(), Some(11));
            assert!(leader.nodes.is_silent(&a(), leader.now));
            doubt(&mut leader);
            assert!(!leader.nodes.is_silent(&a(), leader.now));
            assert_eq!(leader.rounds_until_silent(), Some(11));
        }
    }

    #[test]
    fn a_pod_waits_until_the_node_is_heard_or_in_service_and_two_minutes_at_most() {
        let ends: [fn(&mut Leader); 3] = [
            |leader| leader.nodes.hear("k", "a"),
            |leader| drop(leader.ask(&["a".into()])),
            |leader| leader.now.elapsed += Duration::from_secs(118),
        ];
        for end in ends {
            let mut leader = Leader::new();
            assert!(leader.waits(1));
            assert_eq!(leader.ask(&["b".into()]).awaited, ["a"]);
            assert!(leader.waits(1));
            end(&mut leader);
            assert!(leader.ask(&[]).awaited.is_empty() && !leader.waits(1));
            assert!(leader.waits(2), "the node may have been tainted since");
        }
    }
}
