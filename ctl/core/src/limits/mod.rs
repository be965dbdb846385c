//! Finds the limits of pools that were probably not meant as they are written. Pods get another pool of the group then, and
//! nothing fails.

mod groups;

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::v1;

use crate::parse;
use crate::query::placement::label_conditions;
use crate::view::placement::{labels, node_name};
pub use groups::surprises_in_groups;

/// Most unknown names for which the nearest known one is searched. Each search reads all known names.
const MAX_SEARCHES: usize = 100;
/// Most edits by which a mistyped name differs.
const MAX_SLIPS: usize = 2;

/// A limit that no known node fits.
#[derive(Debug, PartialEq)]
pub struct Unfit<'a> {
    /// Its pool.
    pub pool: &'a v1::PoolSpec,
    /// What is wrong, for people.
    pub problem: String,
    /// Kubernetes cannot have it, or a known name is very similar and no pool asks for that. Otherwise the nodes may only be yet to come.
    pub is_mistyped: bool,
}

/// The nodes that limits are compared with.
#[derive(Debug, Default)]
pub struct KnownNodes {
    /// Each node as `CLUSTER/NODE` and as `NODE`.
    names: BTreeSet<String>,
    clusters: BTreeSet<String>,
    /// The labels of each node that has some.
    labels: Vec<BTreeMap<String, String>>,
    /// Positions in `labels`, by each label as `KEY=VALUE` and as `KEY`.
    by_label: BTreeMap<String, Vec<usize>>,
    /// Other clusters may have nodes too.
    is_one_cluster: bool,
}

impl KnownNodes {
    /// The nodes of all clusters that have called, and those that have labels.
    pub fn new<'a>(
        called: impl IntoIterator<Item = &'a v1::Node>,
        labelled: &[v1::NodeLabels],
    ) -> KnownNodes {
        let mut known = KnownNodes::default();
        called.into_iter().for_each(|node| known.add(node, BTreeMap::new()));
        for one in labelled {
            known.add(&one.node.clone().unwrap_or_default(), labels(one.labels.clone()));
        }
        known
    }

    /// All nodes of one cluster, by their names and labels. Limits that name another cluster are not judged.
    pub fn of_cluster(
        cluster: &str,
        nodes: impl IntoIterator<Item = (String, BTreeMap<String, String>)>,
    ) -> KnownNodes {
        let mut known = KnownNodes { is_one_cluster: true, ..KnownNodes::default() };
        for (name, labels) in nodes {
            known.add(&v1::Node { cluster: cluster.to_owned(), name }, labels);
        }
        known
    }

    fn add(&mut self, node: &v1::Node, labels: BTreeMap<String, String>) {
        self.names.extend([node_name(node), node.name.clone()]);
        self.clusters.insert(node.cluster.clone());
        for text in labels.iter().flat_map(|(key, value)| [key.clone(), format!("{key}={value}")]) {
            self.by_label.entry(text).or_default().push(self.labels.len());
        }
        self.labels.push(labels);
    }

    /// The limits of these pools that no node fits. While no node is known, or none has labels, there is nothing to compare with.
    pub fn unfit<'a>(&self, pools: &[&'a v1::PoolSpec]) -> Vec<Unfit<'a>> {
        let asked = BTreeSet::from_iter(pools.iter().flat_map(|pool| {
            let nodes = nodes_of(pool).flat_map(|node| [node_name(node), node.name.clone()]);
            nodes.chain(label_conditions(pool).flat_map(|it| texts_of(&it)))
        }));
        let (mut found, mut searches) = (Vec::new(), 0..MAX_SEARCHES);
        for pool in pools.iter().copied().filter(|_| !self.names.is_empty()) {
            let mut unknown =
                |problem: &str,
                 written: &str,
                 is_possible: bool,
                 known: &mut dyn Iterator<Item = &String>| {
                    // Another value can be that of a rack without nodes. Another key is a mistake.
                    let is_taken =
                        |it: &String| asked.contains(it) && key_of(it) == key_of(written);
                    let alike =
                        known.filter(|it| key_of(it).is_some() == key_of(written).is_some());
                    let nearest = searches.next().and_then(|_| nearest(written, alike, is_taken));
                    let hint = nearest
                        .map(|(name, _)| format!("; the nearest is {name}"))
                        .unwrap_or_default();
                    let is_mistyped = !is_possible || nearest.is_some_and(|(_, is_meant)| is_meant);
                    found.push(Unfit {
                        pool,
                        problem: format!("{problem} {written}{hint}"),
                        is_mistyped,
                    });
                };
            for name in nodes_of(pool).filter(|node| self.lacks(node)).map(node_name) {
                let is_possible = parse::node_of_pool(&name).is_ok();
                unknown("no known node has the name", &name, is_possible, &mut self.names.iter());
            }
            for cluster in clusters_of_namespaces(pool)
                .filter(|it| !self.is_one_cluster && !self.clusters.contains(*it))
            {
                unknown(
                    "no known node is in the cluster",
                    cluster,
                    true,
                    &mut self.clusters.iter(),
                );
            }
            let conditions =
                Vec::from_iter(label_conditions(pool).filter(|_| !self.by_label.is_empty()));
            let missing = Vec::from_iter(
                conditions.iter().flat_map(texts_of).filter(|it| !self.by_label.contains_key(it)),
            );
            for label in &missing {
                let (key, value) = label.split_once('=').unwrap_or((label, ""));
                let is_possible = parse::label_of(key, value).is_ok();
                unknown(
                    "no known node has the label",
                    label,
                    is_possible,
                    &mut self.by_label.keys(),
                );
            }
            if missing.is_empty() && !self.has_all(&conditions) {
                let problem = format!(
                    "no known node has {} together",
                    Vec::from_iter(conditions.iter().map(|it| texts_of(it).join(" or ")))
                        .join(" and ")
                );
                found.push(Unfit { pool, problem, is_mistyped: false });
            }
        }
        found
    }

    fn lacks(&self, node: &v1::Node) -> bool {
        let is_judged = !self.is_one_cluster
            || node.cluster.is_empty()
            || self.clusters.contains(&node.cluster);
        is_judged && !self.names.contains(&node_name(node))
    }

    /// Whether one node meets all conditions. Reads only the nodes that meet the rarest.
    fn has_all(&self, conditions: &[v1::LabelValues]) -> bool {
        let nodes_with = |it: &v1::LabelValues| {
            Vec::from_iter(texts_of(it).iter().filter_map(|text| self.by_label.get(text)))
        };
        let rarest = conditions
            .iter()
            .map(nodes_with)
            .min_by_key(|all| all.iter().map(|it| it.len()).sum::<usize>());
        let meets = |labels: &BTreeMap<String, String>| {
            conditions.iter().all(|it| {
                labels
                    .get(&it.key)
                    .is_some_and(|own| it.values.is_empty() || it.values.contains(own))
            })
        };
        rarest.is_none_or(|all| {
            all.into_iter().flatten().filter_map(|at| self.labels.get(*at)).any(meets)
        })
    }
}

fn nodes_of(pool: &v1::PoolSpec) -> impl Iterator<Item = &v1::Node> {
    pool.placement.iter().flat_map(|it| &it.nodes)
}

fn clusters_of_namespaces(pool: &v1::PoolSpec) -> impl Iterator<Item = &str> {
    pool.placement.iter().flat_map(|it| &it.namespaces).filter_map(|it| Some(it.split_once('/')?.0))
}

fn key_of(label: &str) -> Option<&str> {
    Some(label.split_once('=')?.0)
}

/// `KEY=VALUE` for each value, or else `KEY`.
pub fn texts_of(v1::LabelValues { key, values }: &v1::LabelValues) -> Vec<String> {
    let any = values.is_empty().then(|| key.clone());
    values.iter().map(|value| format!("{key}={value}")).chain(any).collect()
}

/// The known name that is most like a written one, if any is similar, and whether that was probably meant. A name that
/// `is_taken` was meant only if it differs in nothing but its case: `r12` is not a mistake for `r13` if both have a pool.
pub fn nearest<'a>(
    written: &str,
    known: impl Iterator<Item = &'a String>,
    is_taken: impl Fn(&String) -> bool,
) -> Option<(&'a String, bool)> {
    let written = written.to_lowercase();
    let scored = known.filter_map(|name| {
        let (other, is_open) = (name.to_lowercase(), !is_taken(name));
        let edits = strsim::osa_distance(&written, &other);
        let slips = if are_forms_of_one_name(&written, &other) { edits.min(1) } else { edits };
        let is_meant = slips == 0 || is_open && slips <= MAX_SLIPS;
        (slips <= written.len() / 3 || is_meant).then_some((slips, !is_meant, edits, name))
    });
    scored.min().map(|(_, is_unlikely, _, name)| (name, !is_unlikely))
}

/// Whether two names are the same but for a cluster or a domain, such as `east/gpu1` and `gpu1.example.com`.
fn are_forms_of_one_name(one: &str, other: &str) -> bool {
    let [one, other] = [one, other].map(|it| it.rsplit('/').next().unwrap_or(it));
    let extends =
        |long: &str, short| long.strip_prefix(short).is_some_and(|rest| rest.starts_with('.'));
    one == other || extends(one, other) || extends(other, one)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::declared::PoolEntry;

    /// Each is the keys of a pool in the group `g`.
    pub(super) fn pools(all: &[&str]) -> Vec<v1::PoolSpec> {
        let read = |(number, keys)| {
            let text = format!("{{name: p{number}, cidr: 10.0.0.0/24, group: g, {keys}}}");
            quorate_text::yaml::documents::<PoolEntry, Vec<PoolEntry>>(&text)
                .unwrap()
                .remove(0)
                .into()
        };
        all.iter().enumerate().map(read).collect()
    }

    fn fleet() -> KnownNodes {
        let node = |(name, rack, zone): (&str, &str, &str)| {
            (
                name.to_owned(),
                [("rack", rack), ("zone", zone)]
                    .map(|(key, value)| (key.into(), value.into()))
                    .into(),
            )
        };
        KnownNodes::of_cluster(
            "k",
            [("gpu01", "r12", "a"), ("cpu7.example.com", "r20", "b")].map(node),
        )
    }

    fn unfit(known: &KnownNodes, all: &[&str]) -> Vec<(String, bool)> {
        known
            .unfit(&Vec::from_iter(&pools(all)))
            .into_iter()
            .map(|it| (it.problem, it.is_mistyped))
            .collect()
    }

    #[test]
    fn a_limit_that_fits_no_node_is_named_with_the_nearest_name() {
        for (keys, problem, is_mistyped) in [
            ("nodes: [GPU01]", "no known node has the name GPU01; the nearest is gpu01", true),
            ("nodes: [k/gpu1]", "no known node has the name k/gpu1; the nearest is k/gpu01", true),
            (
                "nodes: [cpu7]",
                "no known node has the name cpu7; the nearest is cpu7.example.com",
                true,
            ),
            (
                "nodes: [gpu01.example.com]",
                "no known node has the name gpu01.example.com; the nearest is gpu01",
                true,
            ),
            ("nodes: [storage-3]", "no known node has the name storage-3", false),
            (
                "nodeLabels: {Rack: r12}",
                "no known node has the label Rack=r12; the nearest is rack=r12",
                true,
            ),
            (
                "nodeLabels: {rack: r12, zone: b}",
                "no known node has rack=r12 and zone=b together",
                false,
            ),
            (
                "nodeSelector: {matchExpressions: [{key: zon, operator: Exists}]}",
                "no known node has the label zon; the nearest is zone",
                true,
            ),
        ] {
            assert_eq!(unfit(&fleet(), &[keys]), [(problem.to_owned(), is_mistyped)], "{keys}");
        }
    }

    #[test]
    fn a_rack_without_nodes_is_not_taken_for_a_mistake() {
        let found = unfit(
            &fleet(),
            &["nodeLabels: {rack: r12}", "nodeLabels: {rack: r20}", "nodeLabels: {rack: r13}"],
        );
        assert_eq!(
            found,
            [("no known node has the label rack=r13; the nearest is rack=r12".to_owned(), false)]
        );
    }

    #[test]
    fn what_fits_or_cannot_be_judged_is_not_named() {
        let several = "nodeSelector: {matchExpressions: [{key: rack, operator: In, values: [r12, r20]}]}, nodeLabels: {zone: b}";
        assert_eq!(
            unfit(&fleet(), &[several, "nodes: [k/gpu01, west/gpu9]", "namespaces: [west/shop]"]),
            []
        );
        assert_eq!(unfit(&KnownNodes::default(), &["nodes: [gpu01]"]), []);
        let unlabelled =
            KnownNodes::new([&v1::Node { cluster: "east".into(), name: "a".into() }], &[]);
        let found = unfit(&unlabelled, &["nodeLabels: {rack: r12}", "namespaces: [East/shop]"]);
        assert_eq!(
            found,
            [("no known node is in the cluster East; the nearest is east".to_owned(), true)]
        );
    }

    #[test]
    fn a_wrong_key_and_an_impossible_name_are_always_mistakes() {
        let found = unfit(&fleet(), &["nodeLabels: {rack: r12}", "nodeLabels: {rak: r12}"]);
        assert_eq!(
            found,
            [("no known node has the label rak=r12; the nearest is rack=r12".to_owned(), true)]
        );
        // Old data can have such names.
        let mut old = pools(&["nodes: [a]"]).remove(0);
        old.placement.as_mut().unwrap().nodes[0].name = "storage[01-08]".to_owned();
        assert!(fleet().unfit(&[&old])[0].is_mistyped);
    }
}
