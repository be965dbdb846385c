//! The lists of nodes that controllers publish during a recovery.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_proto::limits::MAX_CLUSTERS;
use quorate_proto::v1::NodeList;

/// A controller publishes its list every few seconds. The list of one that has stopped must not count for ever.
const LIFETIME: Duration = Duration::from_secs(60);

/// The last list of each Kubernetes cluster, with the time at which it came. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct NodeLists(Arc<Mutex<BTreeMap<String, (Duration, NodeList)>>>);

impl NodeLists {
    /// Replaces the list of its cluster.
    pub fn publish(&self, list: NodeList, now: Duration) {
        let mut all = self.0.lock();
        if all.len() < MAX_CLUSTERS || all.contains_key(&list.cluster) {
            all.insert(list.cluster.clone(), (now, list));
        }
    }

    /// The current list for that incarnation of the first cluster whose name comes after this one.
    pub fn next(&self, after: &str, incarnation: &str, now: Duration) -> Option<NodeList> {
        let mut all = self.0.lock();
        all.retain(|_, (came, list)| now < *came + LIFETIME && list.incarnation == incarnation);
        all.values().map(|(_, list)| list).find(|list| list.cluster.as_str() > after).cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_current_lists_of_this_recovery_are_returned() {
        let lists = NodeLists::default();
        for (cluster, incarnation, at) in [("a", "2", 0), ("b", "1", 30), ("c", "2", 30)] {
            let list = NodeList {
                cluster: cluster.into(),
                incarnation: incarnation.into(),
                nodes: Vec::new(),
            };
            lists.publish(list, Duration::from_secs(at));
        }
        let next =
            |after, at| lists.next(after, "2", Duration::from_secs(at)).unwrap_or_default().cluster;
        assert_eq!([next("", 59), next("a", 59), next("c", 59), next("", 60)], ["a", "c", "", "c"]);
    }
}
