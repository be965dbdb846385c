//! Which reports a recovery still needs.

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::v1::{CertificateKind, Node, NodeCondition, NodeInfo, NodeList, ReportStanding};

/// The nodes that count for a recovery, each in one list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reports {
    /// They have reported, or were retired in this recovery.
    pub done: Vec<Node>,
    /// The recovery goes on without them.
    pub skipped: Vec<Node>,
    /// The recovery waits for them.
    pub silent: Vec<Node>,
}

impl Reports {
    /// Sorts the nodes that the cluster knows, and the `listed` ones. A list that has a node of a Kubernetes cluster is complete for
    /// that cluster, so another node of it is gone unless it may have addresses.
    pub fn of(known: &[NodeInfo], listed: &[Node]) -> Reports {
        let clusters = BTreeSet::from_iter(listed.iter().map(|node| &node.cluster));
        let mut unknown = BTreeMap::from_iter(listed.iter().map(|node| (key(node), node)));
        let mut reports = Reports::default();
        for (info, node) in known.iter().filter_map(|info| Some((info, info.node.as_ref()?))) {
            let (is_listed, node) = (unknown.remove(&key(node)).is_some(), node.clone());
            let may_exist =
                info.attachments > 0 || info.had_addresses || !clusters.contains(&node.cluster);
            match info.standing() {
                ReportStanding::Reported | ReportStanding::Unspecified if info.unreported => {
                    reports.skipped.push(node)
                }
                ReportStanding::Reported | ReportStanding::Unspecified => reports.done.push(node),
                ReportStanding::Waits => reports.silent.push(node),
                ReportStanding::Silent if is_listed || may_exist => reports.silent.push(node),
                ReportStanding::Over if is_listed => reports.silent.push(node),
                ReportStanding::Silent | ReportStanding::Over => {}
            }
        }
        reports.silent.extend(unknown.into_values().cloned());
        // The final list needs a node of each cluster, even if all its nodes are retired.
        let mut named = BTreeSet::from_iter(reports.all().into_iter().map(|node| node.cluster));
        let all_known = known.iter().filter_map(|info| info.node.as_ref());
        reports.silent.extend(all_known.filter(|node| named.insert(node.cluster.clone())).cloned());
        reports
    }

    /// The list with which the recovery is finished.
    pub fn all(&self) -> Vec<Node> {
        [&self.done[..], &self.skipped, &self.silent].concat()
    }
}

pub(crate) fn key(node: &Node) -> (&str, &str) {
    (&node.cluster, &node.name)
}

pub(crate) fn by_name(known: &[NodeInfo]) -> BTreeMap<(&str, &str), &NodeInfo> {
    known.iter().filter_map(|info| Some((key(info.node.as_ref()?), info))).collect()
}

/// The nodes of these lists from which a report can be expected. A revoked node cannot call. A retired one is dead, unless Kubernetes
/// says otherwise: a new machine may have its name.
pub fn expected_nodes(known: &[NodeInfo], lists: &[NodeList]) -> Vec<Node> {
    let known = by_name(known);
    let mut expected = Vec::new();
    for (list, node) in
        lists.iter().flat_map(|list| list.nodes.iter().map(move |node| (list, node)))
    {
        let is_down = matches!(
            node.condition(),
            NodeCondition::AddressesKnown | NodeCondition::AddressesUnknown
        );
        let is_out = known.get(&(list.cluster.as_str(), node.name.as_str())).is_some_and(|info| {
            info.certificate() == CertificateKind::Revoked
                || is_down && info.standing() == ReportStanding::Over
        });
        if !is_out {
            expected.push(Node { cluster: list.cluster.clone(), name: node.name.clone() });
        }
    }
    expected
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(name: &str) -> Node {
        Node { cluster: "east".into(), name: name.into() }
    }

    #[test]
    fn only_a_list_shows_that_a_node_without_addresses_is_gone() {
        let info = |name, standing: ReportStanding| NodeInfo {
            node: Some(node(name)),
            standing: standing.into(),
            ..Default::default()
        };
        let known = [
            info("done", ReportStanding::Reported),
            NodeInfo { unreported: true, ..info("skipped", ReportStanding::Reported) },
            NodeInfo { had_addresses: true, ..info("had", ReportStanding::Silent) },
            NodeInfo { attachments: 1, ..info("has", ReportStanding::Silent) },
            info("idle", ReportStanding::Silent),
            info("retired", ReportStanding::Over),
        ];
        let silent = |listed: &[&str]| {
            let reports = Reports::of(&known, &Vec::from_iter(listed.iter().map(|it| node(it))));
            assert_eq!(
                (&reports.done[..], &reports.skipped[..]),
                (&[node("done")][..], &[node("skipped")][..])
            );
            Vec::from_iter(reports.silent.into_iter().map(|it| it.name))
        };
        assert_eq!(silent(&[]), ["had", "has", "idle"]);
        assert_eq!(silent(&["done"]), ["had", "has"]);
        assert_eq!(silent(&["new", "retired", "idle"]), ["had", "has", "idle", "retired", "new"]);
        assert_eq!(
            Reports::of(&known[5..], &[]).silent,
            [node("retired")],
            "its cluster has no other node"
        );
    }
}
