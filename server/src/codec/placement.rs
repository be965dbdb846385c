//! Groups, limits, subnets and labels, from messages and back.

use std::fmt::Display;

use ipnet::IpNet;
use quorate_proto::limits::{
    MAX_COMBINATIONS, MAX_LABEL_KEY_BYTES, MAX_LABELS, MAX_LIST, MAX_NAMESPACES_AT_ONCE,
};
use quorate_proto::v1;
use quorate_state::command::{Command, LabelChange};
use quorate_state::placement::{Labels, PerNode, Placement, Selector};
use quorate_state::types::NodeKey;

use super::parse::{self, Malformed, optional_name};
use super::view;

/// The placement of a pool. It has no group and no limits if the messages are missing.
pub(super) fn parse(spec: &v1::PoolSpec) -> Result<Placement, Malformed> {
    let (none, no_selection) = Default::default();
    let v1::Placement { group, nodes, node_labels, namespaces, per_node } =
        spec.placement.as_ref().unwrap_or(&none);
    let v1::Selection { node_selector, priority, former_name, .. } =
        spec.selection.as_ref().unwrap_or(&no_selection);
    if group.parse::<IpNet>().is_ok() {
        return Err(Malformed::new("spec.group", group, "is a CIDR; choose another name"));
    }
    let node = |field: &dyn Display, node: &v1::Node| {
        Ok(NodeKey {
            cluster: optional_name(format_args!("{field}.cluster"), &node.cluster)?,
            name: parse::name(format_args!("{field}.name"), &node.name)?,
        })
    };
    let mut combinations = namespaces.len().max(1);
    Ok(Placement {
        group: optional_name("spec.group", group)?,
        nodes: parse::each("spec.nodes", nodes, MAX_LIST, node)?,
        node_labels: labels("spec.node_labels", node_labels)?,
        namespaces: parse::each("spec.namespaces", namespaces, MAX_LIST, |field, it| {
            namespace(field, it)
        })?,
        per_node: per_node.as_ref().map(self::per_node).transpose()?,
        node_selector: selector("spec.node_selector", node_selector, &mut combinations)?,
        namespace_selector: selector(
            "spec.namespace_selector",
            spec.namespace_labels(),
            &mut combinations,
        )?,
        priority: *priority,
        former_name: optional_name("spec.former_name", former_name)?,
    })
}

/// A selector, whose values multiply the `combinations` of its pool.
fn selector(
    field: &str,
    all: &[v1::LabelValues],
    combinations: &mut usize,
) -> Result<Selector, Malformed> {
    parse::bounded(field, all, MAX_LABELS)?;
    let mut selector = Selector::new();
    for v1::LabelValues { key, values } in all {
        let values = parse::each(field, values, MAX_LIST, |field, it| optional_name(field, it))?;
        *combinations = combinations.saturating_mul(values.len().max(1));
        if *combinations > MAX_COMBINATIONS {
            let problem = format!(
                "makes more than {MAX_COMBINATIONS} combinations of values and namespaces; give these nodes or namespaces one label"
            );
            return Err(Malformed::new(field, key, problem));
        }
        if selector.insert(label_key(field, key)?, values.into_iter().collect()).is_some() {
            return Err(Malformed::new(
                field,
                key,
                "is given twice; write all its values in one list",
            ));
        }
    }
    Ok(selector)
}

fn namespace(field: &dyn Display, text: &str) -> Result<String, Malformed> {
    if text.split('/').any(str::is_empty) || text.matches('/').count() > 1 {
        return Err(Malformed::new(field, text, "must be NAMESPACE or CLUSTER/NAMESPACE"));
    }
    parse::name(field, text)
}

fn per_node(message: &v1::PerNode) -> Result<PerNode, Malformed> {
    let v1::PerNode { prefix, gateway_index, exclude, declared_only } = message;
    let prefix = u8::try_from(*prefix).map_err(|_too_long| {
        Malformed::new("spec.per_node.prefix", &prefix.to_string(), "is not a prefix length")
    })?;
    let exclude =
        parse::each("spec.per_node.exclude", exclude, MAX_LIST, |_, it| Ok((it.first, it.last)))?;
    Ok(PerNode { prefix, gateway_index: *gateway_index, exclude, assign: !declared_only })
}

/// Labels, of which no two may have the same key.
pub(super) fn labels(field: &str, all: &[v1::Label]) -> Result<Labels, Malformed> {
    parse::bounded(field, all, MAX_LABELS)?;
    let mut labels = Labels::new();
    for v1::Label { key, value } in all {
        if labels.insert(label_key(field, key)?, optional_name(field, value)?).is_some() {
            return Err(Malformed::new(field, key, "is given twice; a label has one value"));
        }
    }
    Ok(labels)
}

fn label_key(field: impl Display, key: &str) -> Result<String, Malformed> {
    if key.is_empty() || key.contains('=') {
        return Err(Malformed::new(
            field,
            key,
            "is not the key of a label; write one such as example.com/rack",
        ));
    }
    parse::printable(field, key, MAX_LABEL_KEY_BYTES)
}

/// A change of a node's labels.
pub(super) fn label_node(request: &v1::LabelNodeRequest) -> Result<Command, Malformed> {
    let change = LabelChange {
        set: labels("set", &request.set)?,
        remove: parse::each("remove", &request.remove, MAX_LABELS, |field, key| {
            label_key(field, key)
        })?,
        replaces: request.replace,
        is_copy: request.copy,
    };
    if let Some(key) = change.remove.iter().find(|key| change.set.contains_key(*key)) {
        return Err(Malformed::new("remove", key, "is also set; do one of the two"));
    }
    if request.forget && change != LabelChange::default() {
        return Err(Malformed::new("forget", "true", "cannot be combined with a change of labels"));
    }
    let node = parse::node("node", &request.node)?;
    Ok(Command::LabelNode { node, change: (!request.forget).then_some(change) })
}

/// New labels of namespaces.
pub(super) fn set_namespaces(request: &v1::SetNamespacesRequest) -> Result<Command, Malformed> {
    let cluster = parse::name("cluster", &request.cluster)?;
    let all =
        parse::each("namespaces", &request.namespaces, MAX_NAMESPACES_AT_ONCE, |field, it| {
            Ok((
                format!("{cluster}/{}", parse::name(field, &it.name)?),
                labels("labels", &it.labels)?,
            ))
        });
    all.map(Command::SetNamespaces)
}

/// `None` for a pool without a group and limits.
pub(super) fn message(placement: &Placement) -> Option<v1::Placement> {
    let Placement { group, nodes, node_labels, namespaces, per_node, .. } = placement;
    (*placement != Placement::default()).then(|| v1::Placement {
        group: group.clone(),
        nodes: nodes.iter().map(view::node).collect(),
        node_labels: label_messages(node_labels),
        namespaces: namespaces.clone(),
        per_node: per_node.as_ref().map(|it| v1::PerNode {
            prefix: it.prefix.into(),
            gateway_index: it.gateway_index,
            exclude: it
                .exclude
                .iter()
                .map(|&(first, last)| v1::IndexRange { first, last })
                .collect(),
            declared_only: !it.assign,
        }),
    })
}

/// `None` for a pool without any of these settings.
pub(super) fn selection(
    Placement { node_selector, namespace_selector, priority, former_name, .. }: &Placement,
) -> Option<v1::Selection> {
    let conditions = |selector: &Selector| {
        Vec::from_iter(selector.iter().map(|(key, values)| v1::LabelValues {
            key: key.clone(),
            values: values.iter().cloned().collect(),
        }))
    };
    Some(v1::Selection {
        node_selector: conditions(node_selector),
        namespace_selector: (!namespace_selector.is_empty())
            .then(|| v1::NamespaceSelector { labels: conditions(namespace_selector) }),
        priority: *priority,
        former_name: former_name.clone(),
    })
    .filter(|it| *it != v1::Selection::default())
}

/// Labels, by their keys.
pub fn label_messages(labels: &Labels) -> Vec<v1::Label> {
    labels.iter().map(|(key, value)| v1::Label { key: key.clone(), value: value.clone() }).collect()
}

/// A node with its labels.
pub fn node_labels(node: &NodeKey, labels: &Labels) -> v1::NodeLabels {
    v1::NodeLabels {
        node: Some(view::node(node)),
        labels: label_messages(labels),
        ..Default::default()
    }
}

/// The labels that a controller has copied.
pub fn copied_labels(labels: &Labels) -> v1::CopiedLabels {
    v1::CopiedLabels { labels: label_messages(labels) }
}
