//! Which pods a pool is for.

use std::collections::BTreeMap;

use quorate_proto::v1;
use serde::Serialize;

use super::findings::OUTDATED_MS;
use super::parts::some;

/// The keys of a pool that `quoratectl apply` reads. Empty ones are left out.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Placement {
    /// Its group, or the parent of a subnet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    nodes: Vec<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    node_labels: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    node_selector: Option<Selector>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    namespaces: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    namespace_selector: Option<Selector>,
    #[serde(skip_serializing_if = "Option::is_none")]
    priority: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    former_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    per_node: Option<PerNode>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Selector {
    match_expressions: Vec<Expression>,
    /// As for `--node-selector`.
    #[serde(skip)]
    texts: Vec<String>,
}

#[derive(Clone, Debug, Serialize)]
struct Expression {
    key: String,
    operator: &'static str,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    values: Vec<String>,
}

impl From<Vec<v1::LabelValues>> for Selector {
    fn from(conditions: Vec<v1::LabelValues>) -> Selector {
        let texts = conditions.iter().map(ToString::to_string).collect();
        let expression = |v1::LabelValues { key, values }| Expression {
            key,
            operator: if values.is_empty() { "Exists" } else { "In" },
            values,
        };
        Selector { match_expressions: conditions.into_iter().map(expression).collect(), texts }
    }
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct PerNode {
    prefix: u32,
    gateway_index: Option<u32>,
    exclude: Vec<String>,
    assign: bool,
}

impl From<&v1::PoolSpec> for Placement {
    fn from(spec: &v1::PoolSpec) -> Placement {
        let v1::Placement { group, nodes, node_labels, namespaces, per_node } =
            spec.placement.clone().unwrap_or_default();
        let v1::Selection { node_selector, priority, former_name, namespace_selector } =
            spec.selection.clone().unwrap_or_default();
        let indexes = |v1::IndexRange { first, last }| match first == last {
            true => first.to_string(),
            false => format!("{first}-{last}"),
        };
        Placement {
            group: some(group),
            nodes: nodes.iter().map(node_name).collect(),
            node_labels: labels(node_labels),
            node_selector: (!node_selector.is_empty()).then(|| node_selector.into()),
            namespaces,
            namespace_selector: namespace_selector
                .filter(|it| !it.labels.is_empty())
                .map(|it| it.labels.into()),
            priority,
            former_name: some(former_name),
            per_node: per_node.map(|it| PerNode {
                prefix: it.prefix,
                gateway_index: it.gateway_index,
                exclude: it.exclude.into_iter().map(indexes).collect(),
                assign: !it.declared_only,
            }),
        }
    }
}

impl Placement {
    /// Each setting for people, not escaped; empty if it is not set.
    pub fn rows(&self) -> [(&'static str, String); 11] {
        let per_node =
            |text: fn(&PerNode) -> String| self.per_node.as_ref().map(text).unwrap_or_default();
        [
            ("Group", self.group.clone().unwrap_or_default()),
            ("Priority", self.priority.map(|it| it.to_string()).unwrap_or_default()),
            ("Old network of", self.former_name.clone().unwrap_or_default()),
            ("Only nodes", self.nodes.join(", ")),
            ("Only nodes with", self.labels_text()),
            ("Only namespaces", self.namespaces.join(", ")),
            ("Only namespaces with", self.namespace_labels_text()),
            ("Subnet of each node", per_node(|it| format!("/{}", it.prefix))),
            (
                "Gateway index",
                per_node(|it| it.gateway_index.map(|at| at.to_string()).unwrap_or_default()),
            ),
            ("Excluded indexes", per_node(|it| it.exclude.join(", "))),
            ("Assigns subnets", per_node(|it| it.assign.to_string())),
        ]
    }

    /// All that it asks of a node's labels.
    fn labels_text(&self) -> String {
        let exact = some(labels_text(&self.node_labels));
        let others = self.node_selector.iter().flat_map(|it| it.texts.clone());
        Vec::from_iter(exact.into_iter().chain(others)).join(",")
    }

    fn namespace_labels_text(&self) -> String {
        self.namespace_selector.as_ref().map(|it| it.texts.join(",")).unwrap_or_default()
    }

    /// Its limits in a few words, not escaped; empty if it has none.
    pub fn limits(&self) -> String {
        let named = |noun: &str, names: &[String]| match names {
            [] => String::new(),
            [one] => format!("{noun} {one}"),
            _ => format!("{noun}s {}", names.join(",")),
        };
        let selected = some(self.namespace_labels_text()).map(|it| format!("namespaces with {it}"));
        let all = [
            named("node", &self.nodes),
            self.labels_text(),
            named("namespace", &self.namespaces),
            selected.unwrap_or_default(),
        ];
        all.into_iter().filter(|text| !text.is_empty()).collect::<Vec<_>>().join("; ")
    }
}

/// `CLUSTER/NODE`, or `NODE` if it stands for that name in every cluster.
pub fn node_name(node: &v1::Node) -> String {
    if node.cluster.is_empty() {
        node.name.clone()
    } else {
        format!("{}/{}", node.cluster, node.name)
    }
}

/// The nodes that may be gone, as `CLUSTER/NODE`, each with the reason in a word or three.
pub fn absences(agents: &[v1::AgentInfo]) -> BTreeMap<String, &'static str> {
    agents
        .iter()
        .filter_map(|agent| Some((node_name(agent.node.as_ref()?), absence(agent)?)))
        .collect()
}

/// Why a node may be gone, if it may.
pub(crate) fn absence(agent: &v1::AgentInfo) -> Option<&'static str> {
    match agent.deleted.as_ref().map(v1::DeletedNode::reason) {
        _ if agent.unreported => Some("skipped"),
        Some(v1::DeletionReason::Unspecified) => Some("deleted"),
        Some(v1::DeletionReason::OutOfService) => Some("out of service"),
        _ => (!agent.is_heard && agent.age_ms >= OUTDATED_MS).then_some("silent"),
    }
}

/// Labels by their keys.
pub fn labels(all: Vec<v1::Label>) -> BTreeMap<String, String> {
    all.into_iter().map(|label| (label.key, label.value)).collect()
}

/// Labels as `kubectl` shows them, not escaped.
pub fn labels_text(labels: &BTreeMap<String, String>) -> String {
    labels.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(",")
}
