//! Checks of subnets, and of the labels that pools depend on.

use super::diagnosis::Check;
use super::diagnosis::Severity::{Note, Warning};
use super::survey::{Survey, name};
use crate::query::placement::placement_of;
use crate::view::placement::node_name;

const PAGE: &str = "docs/operate/topology.md#when-no-pool-fits";
/// A smaller subnet, such as that of a rail, is meant to be full.
const SMALLEST_SHARED: u64 = 10;

fn is_nearly_all(part: u64, all: u64) -> bool {
    u128::from(part) * 10 > u128::from(all) * 9
}

/// Adds the findings to the check of the pools.
pub(super) fn add_to(check: Check, survey: &Survey) -> Check {
    let enabled =
        survey.pools.iter().flatten().filter(|pool| !pool.spec.iter().any(|spec| spec.disabled()));
    let parents = enabled
        .filter_map(|pool| Some((pool, pool.subnets?, placement_of(pool)?.per_node.as_ref()?)));
    let running_out = parents
        .clone()
        .filter(|(_, counts, per_node)| {
            !per_node.declared_only && is_nearly_all(counts.assigned, counts.capacity)
        })
        .map(|(pool, counts, _)| {
            format!("{}: {} of {} assigned", name(pool), counts.assigned, counts.capacity)
        });
    let full = parents
        .clone()
        .filter(|(_, counts, _)| {
            counts.addresses >= SMALLEST_SHARED && is_nearly_all(counts.fullest, counts.addresses)
        })
        .map(|(pool, counts, _)| {
            format!("{}: {} of {} addresses in use", name(pool), counts.fullest, counts.addresses)
        });
    let unclaimed = parents.filter(|(_, counts, _)| counts.unclaimed > 0);
    check
        .find(
            Warning,
            "Pools have few subnets left for new nodes.",
            "docs/operate/alerts.md#quoratefewsubnetsleft",
            running_out,
        )
        .find(
            Warning,
            "The subnet of a node is full or nearly full. `quoratectl pool subnets` shows which.",
            "docs/operate/alerts.md#quoratesubnetnearlyfull",
            full,
        )
        .find(
            Note,
            "Subnets belong to no node, but still have addresses in use. `quoratectl pool subnets` shows which.",
            "docs/operate/restore-subnets.md#a-subnet-without-a-node",
            unclaimed.map(|(pool, counts, _)| format!("{}: {}", name(pool), counts.unclaimed)),
        )
        .find(
            Note,
            "Pools depend on labels, and those of these nodes have not been set. Their pods get no address from such a \
             pool or its group: run `quoratectl node label`.",
            PAGE,
            without_labels(survey),
        )
}

fn without_labels(survey: &Survey) -> impl Iterator<Item = String> {
    // The controller has removed the labels of deleted nodes.
    let agents = survey.agents.iter().flatten().filter(|agent| agent.deleted.is_none());
    let nodes = agents.filter_map(|agent| agent.node.as_ref()).map(node_name);
    nodes.filter(|node| survey.labelled.as_ref().is_some_and(|labelled| !labelled.contains(node)))
}
