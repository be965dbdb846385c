//! Checks of subnets, limits, groups and moves.

use std::collections::{BTreeMap, BTreeSet};

use ipnet::IpNet;
use quorate_proto::v1;
use quorate_text::words::counted;

use super::diagnosis::Check;
use super::problems;
use super::survey::{Survey, name};
use crate::limits::{KnownNodes, Unfit};
use crate::query::placement::{
    SMALLEST_SHARED, former_name, group_of, groups_in_old_order, placement_of,
};
use crate::view::placement::{absences, node_name};

fn is_nearly_all(part: u64, all: u64) -> bool {
    u128::from(part) * 10 > u128::from(all) * 9
}

/// Adds the findings to the check of the pools.
pub(super) fn add_to(check: Check, survey: &Survey) -> Check {
    let pools = survey.pools.as_deref().unwrap_or_default();
    let remainders = pools.iter().filter(|pool| !former_name(pool).is_empty());
    let moving = remainders
        .map(|pool| format!("{}: {} in use", name(pool), counted(pool.allocated, "address")));
    limits(subnets(check, survey), survey)
        .find(&problems::OLD_ORDER, groups_in_old_order(pools))
        .find(&problems::MOVING, moving)
        .find(&problems::OUTSIDE_POOL, outside_their_pools(pools))
        .find(&problems::LOST_POOLS, lost_pools(pools))
}

/// The pools that have only a stand-in.
fn lost_pools(pools: &[v1::PoolStatus]) -> impl Iterator<Item = String> {
    let with_specs = || pools.iter().filter_map(|pool| Some((pool, pool.spec.as_ref()?)));
    let names = BTreeSet::from_iter(with_specs().flat_map(|(pool, spec)| {
        [spec.name.as_str(), group_of(pool)].map(|name| (&spec.space, name))
    }));
    let stand_ins = with_specs().filter(|(pool, _)| !pool.stands_for.is_empty());
    stand_ins
        .filter(move |(pool, spec)| !names.contains(&(&spec.space, pool.stands_for.as_str())))
        .map(|(pool, spec)| format!("{}:{}, with {}", spec.space, pool.stands_for, spec.cidr))
}

/// The networks that nodes have reported for a pool that exists, and has another one.
fn outside_their_pools(pools: &[v1::PoolStatus]) -> impl Iterator<Item = String> {
    let network = |spec: &v1::PoolSpec| spec.cidr.parse::<IpNet>().ok();
    let specs = pools.iter().flat_map(|pool| &pool.spec);
    let by_name = BTreeMap::from_iter(specs.map(|spec| ((&spec.space, &spec.name), spec)));
    pools.iter().filter(|pool| pool.allocated > 0).filter_map(move |pool| {
        let reported = pool.spec.as_ref()?;
        let named = by_name.get(&(&reported.space, &pool.stands_for))?;
        (!network(named)?.contains(&network(reported)?)).then(|| {
            let used = counted(pool.allocated, "address");
            format!(
                "{}:{} has {}: {used} in use in {}",
                named.space, named.name, named.cidr, reported.cidr
            )
        })
    })
}

/// Whether two parents of one group are for the same pods, so that a new node can use either.
fn are_alternatives(one: &v1::PoolStatus, other: &v1::PoolStatus) -> bool {
    let limits = |pool: &v1::PoolStatus| {
        let spec = pool.spec.clone()?;
        let placement = v1::Placement { per_node: None, ..spec.placement? };
        Some((
            spec.space,
            spec.cidr.contains(':'),
            placement,
            spec.selection.map(|it| (it.node_selector, it.namespace_selector)).unwrap_or_default(),
        ))
    };
    !group_of(one).is_empty() && group_of(one) == group_of(other) && limits(one) == limits(other)
}

fn subnets(check: Check, survey: &Survey) -> Check {
    let enabled =
        survey.pools.iter().flatten().filter(|pool| !pool.spec.iter().any(|spec| spec.disabled()));
    let parents = enabled
        .filter_map(|pool| Some((pool, pool.subnets?, placement_of(pool)?.per_node.as_ref()?)));
    let (nearly_full, with_room): (Vec<_>, Vec<_>) = parents
        .clone()
        .filter(|(_, _, per_node)| !per_node.declared_only)
        .partition(|(_, counts, _)| is_nearly_all(counts.assigned, counts.capacity));
    let running_out = nearly_full
        .iter()
        .filter(|(pool, ..)| !with_room.iter().any(|(other, ..)| are_alternatives(pool, other)))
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
    let unclaimed = unclaimed.map(|(pool, counts, _)| {
        format!("{}: {}", name(pool), counted(counts.unclaimed, "subnet"))
    });
    check
        .find(&problems::FEW_SUBNETS, running_out)
        .find(&problems::SUBNET_FULL, full)
        .find(&problems::SUBNETS_WITHOUT_NODE, unclaimed)
        .find(&problems::SUBNETS_OF_ABSENT, subnets_of_absent_nodes(survey))
}

fn subnets_of_absent_nodes(survey: &Survey) -> impl Iterator<Item = String> {
    let absent = absences(survey.agents.as_deref().unwrap_or_default());
    survey.subnets_of_absent.iter().filter(|subnet| subnet.inline).filter_map(move |subnet| {
        let node = node_name(placement_of(subnet)?.nodes.first()?);
        let (why, used) = (absent.get(&node)?, counted(subnet.allocated, "address"));
        Some(format!(
            "{node}: {why}; {} of {}, {used} in use",
            subnet.spec.as_ref()?.cidr,
            group_of(subnet)
        ))
    })
}

fn limits(check: Check, survey: &Survey) -> Check {
    let called = survey
        .agents
        .iter()
        .flatten()
        .filter(|agent| agent.deleted.is_none())
        .flat_map(|agent| &agent.node);
    let known = KnownNodes::new(called, survey.labelled.as_deref().unwrap_or_default());
    let declared =
        survey.pools.iter().flatten().filter(|pool| !pool.inline).chain(&survey.declared_subnets);
    // Without a leader, the nodes that have called are not known.
    let specs = Vec::from_iter(
        declared
            .flat_map(|pool| &pool.spec)
            .filter(|spec| !spec.disabled() && survey.agents.is_some()),
    );
    let (mistyped, others): (Vec<_>, Vec<_>) =
        known.unfit(&specs).into_iter().partition(|it| it.is_mistyped);
    let text = |Unfit { pool, problem, .. }| format!("{}:{}: {problem}", pool.space, pool.name);
    check
        .find(&problems::MISTYPED_LIMITS, mistyped.into_iter().map(text))
        .find(&problems::UNFIT_LIMITS, others.into_iter().map(text))
        .find(&problems::NO_LABELS, without_labels(survey))
}

fn without_labels(survey: &Survey) -> impl Iterator<Item = String> {
    // The controller has removed the labels of deleted nodes.
    let agents = survey.agents.iter().flatten().filter(|agent| agent.deleted.is_none());
    let nodes = agents.filter_map(|agent| agent.node.as_ref()).map(node_name);
    let labelled = survey
        .labelled
        .as_ref()
        .map(|all| BTreeSet::from_iter(all.iter().flat_map(|it| &it.node).map(node_name)));
    nodes.filter(move |node| labelled.as_ref().is_some_and(|labelled| !labelled.contains(node)))
}
