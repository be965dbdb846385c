//! Groups, limits and subnets in scenarios.
//!
//! - A pool takes `group=G nodes=C/N,N labels=K:V,K:V namespaces=C/NS,NS selector=K,K:V|V priority=`. `per-node=PREFIX` makes it a
//!   parent, after which come `gateway-index=I`, `exclude-indexes=FIRST-LAST` and `declared-only`. In a
//!   declaration, `old-client` leaves all of them unset, and `no-selection` the selector and the priority.
//! - `label NODE [set=K:V,K:V] [remove=K] [replace] [forget]`.
//! - `subnets`: which node has which subnet. `explain …`: like `allocate`, but prints what each pool offers.

use std::collections::BTreeSet;

use quorate_state::command::{Command, LabelChange};
use quorate_state::placement::{Labels, PerNode, Placement};
use quorate_state::types::NodeKey;
use quorate_state::{State, explain::Trial};

use super::Runner;
use super::command::node;
use super::show::{join, lines};
use super::words::{Words, parse};

pub(super) const WORDS: [&str; 13] = [
    "selector",
    "namespace-selector",
    "priority",
    "no-selection",
    "group",
    "nodes",
    "labels",
    "namespaces",
    "per-node",
    "gateway-index",
    "exclude-indexes",
    "declared-only",
    "old-client",
];

fn items(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').filter(|item| !item.is_empty())
}

fn labels(text: &str) -> Labels {
    items(text)
        .filter_map(|one| one.split_once(':'))
        .map(|(key, value)| (key.into(), value.into()))
        .collect()
}

fn label_with_values(text: &str) -> (String, BTreeSet<String>) {
    let (key, values) = text.split_once(':').unwrap_or((text, ""));
    (key.into(), values.split_terminator('|').map(Into::into).collect())
}

pub(super) fn set(placement: &mut Placement, name: &str, value: &str) -> Result<(), String> {
    let node = |text: &str| {
        let (cluster, name) = text.split_once('/').unwrap_or(("", text));
        NodeKey { cluster: cluster.into(), name: name.into() }
    };
    match (name, &mut placement.per_node) {
        ("group", _) => placement.group = value.into(),
        ("nodes", _) => placement.nodes = items(value).map(node).collect(),
        ("labels", _) => placement.node_labels = labels(value),
        ("selector", _) => placement.node_selector = items(value).map(label_with_values).collect(),
        ("namespace-selector", _) => {
            placement.namespace_selector = items(value).map(label_with_values).collect()
        }
        ("priority", _) => {
            placement.priority = (value != "none").then(|| parse(value)).transpose()?
        }
        ("namespaces", _) => placement.namespaces = items(value).map(Into::into).collect(),
        ("per-node", per_node) if value == "none" => *per_node = None,
        ("per-node", per_node) => {
            let prefix = parse(value)?;
            *per_node =
                Some(PerNode { prefix, gateway_index: None, exclude: Vec::new(), assign: true });
        }
        ("gateway-index", Some(per_node)) => per_node.gateway_index = Some(parse(value)?),
        ("exclude-indexes", Some(per_node)) => {
            let (first, last) = value.split_once('-').ok_or("FIRST-LAST")?;
            per_node.exclude = vec![(parse(first)?, parse(last)?)];
        }
        ("declared-only", Some(per_node)) => per_node.assign = false,
        _ => {}
    }
    Ok(())
}

/// Also `namespace NAME [set=K:V,K:-]`.
pub(super) fn label(words: &Words<'_>) -> Result<Command, String> {
    words.only(&["set", "remove", "replace", "forget", "copy"])?;
    let change = LabelChange {
        set: labels(words.text("set").unwrap_or_default()),
        remove: words.list("remove")?,
        replaces: words.has("replace"),
        is_copy: words.has("copy"),
    };
    if words.verb == "namespace" {
        return Ok(Command::SetNamespaces(vec![(format!("c1/{}", words.plain(0)?), change.set)]));
    }
    Ok(Command::LabelNode {
        node: node(words.plain(0)?),
        change: (!words.has("forget")).then_some(change),
    })
}

pub(super) fn subnets(state: &State) -> String {
    let mut all = Vec::new();
    for parent in state.pools_without_subnets(None, None).map(|pool| &pool.spec.key) {
        let Some(counts) = state.subnet_counts(parent) else { continue };
        all.push(format!("{}: {} of {} subnets", parent.name, counts.assigned, counts.capacity));
        all.extend(state.members(parent, None).map(|subnet| {
            let (spec, how) = (&subnet.spec, if subnet.inline { "" } else { ", declared" });
            let gateway = spec.gateway.map(|it| format!(" gw {it}")).unwrap_or_default();
            let nodes = if spec.placement.nodes.is_empty() {
                "no node".into()
            } else {
                join(&spec.placement.nodes)
            };
            format!("  {}{gateway} of {nodes}{how}", spec.cidr)
        }));
    }
    lines(all, "no parents")
}

impl Runner {
    pub(super) fn explain(&self, words: &Words<'_>) -> Result<String, String> {
        let Command::Allocate(request) = self.allocate(words)? else { return Err("an ADD".into()) };
        let one = |trial: Trial| {
            let verdict = match (trial.misfit, trial.problem) {
                (Some(why), _) => why.to_string(),
                (_, Some(problem)) => problem.to_string(),
                _ if trial.is_new_subnet => "would be the node's subnet".to_owned(),
                _ => if trial.available { "has an address" } else { "has no address" }.to_owned(),
            };
            let group =
                if trial.group.is_empty() { String::new() } else { format!(" of {}", trial.group) };
            format!("{}{group}: {verdict}", trial.pool.name)
        };
        Ok(lines(
            self.state.trials(&request, self.state.clock()).into_iter().map(one).collect(),
            "no pools",
        ))
    }
}
