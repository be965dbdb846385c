//! Applies Pools at once that are refused one by one, such as two subnets that exchange their nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ipnet::IpNet;
use quorate_ctl_core::error::Result;
use quorate_proto::v1;
use quorate_text::words::some_of;

use super::apply::{announce, bind, dry_run, send, waits_for, would_replace};
use super::object::{Declared, Object};
use super::status::{Key, Why};
use super::{Round, Verdict, about_one_object};

/// What two pools can compete for.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Contested {
    /// The addresses of a space in a network, which no other refused pool contains.
    Network(String, IpNet),
    /// The one subnet that a node can have in a parent.
    Node(Key, String, String),
}

/// Tries each set of refused Pools that stand in each other's way. A mistake blocks only the objects of its own set.
pub(super) async fn apply_refused(
    round: &Round<'_>,
    verdicts: &mut [(Arc<Object>, Verdict)],
) -> Result<()> {
    let is_refused = |(object, verdict): &&mut (Arc<Object>, Verdict)| {
        matches!(verdict, Verdict::Condition(Why::Refused, _))
            && !object.is_deleted
            && object.pool().is_some()
    };
    let refused = Vec::from_iter(verdicts.iter_mut().filter(is_refused));
    let numbers =
        sets(&contested(round, &Vec::from_iter(refused.iter().map(|(object, _)| object.as_ref()))));
    let mut by_number = BTreeMap::<_, Vec<_>>::new();
    for (number, one) in numbers.into_iter().zip(refused) {
        by_number.entry(number).or_default().push(one);
    }
    for set in by_number.into_values().filter(|set| set.len() > 1) {
        let mut objects = Vec::from_iter(set.iter().map(|(object, _)| Object::clone(object)));
        let verdict = apply(round, &mut objects).await.or_else(about_one_object)?;
        for (settled, object) in set.into_iter().zip(objects) {
            settled.0 = object.into();
            // Otherwise each object keeps the reason for which it was refused alone.
            if verdict != Verdict::Nothing {
                settled.1 = verdict.clone();
            }
        }
    }
    Ok(())
}

/// What each pool has in Quorate, and what its object asks for.
fn contested(round: &Round<'_>, objects: &[&Object]) -> Vec<Vec<Contested>> {
    let definitions = |object: &&Object| {
        let stored = object.key().and_then(|key| round.stored.pools.get(&key)?.spec.clone());
        Vec::from_iter(stored.into_iter().chain(object.pool().cloned()))
    };
    let network =
        |pool: &v1::PoolSpec| Some((pool.space.clone(), pool.cidr.parse::<IpNet>().ok()?));
    let networks =
        BTreeSet::from_iter(objects.iter().flat_map(definitions).filter_map(|it| network(&it)));
    let of_pool = |object: &Object, pool: v1::PoolSpec| {
        let widest = network(&pool).and_then(|(space, net)| {
            let around = std::iter::successors(Some(net), IpNet::supernet);
            Some(Contested::Network(
                space.clone(),
                around.filter(|it| networks.contains(&(space.clone(), *it))).last()?,
            ))
        });
        let node = pool.placement.and_then(|it| it.nodes.into_iter().next());
        let node = object
            .parent()
            .zip(node)
            .map(|(parent, node)| Contested::Node(parent, node.cluster, node.name));
        widest.into_iter().chain(node)
    };
    objects
        .iter()
        .map(|object| {
            definitions(object).into_iter().flat_map(|pool| of_pool(object, pool)).collect()
        })
        .collect()
}

/// Gives each list the number of its set. Lists with an item in common are in one set.
fn sets<T: Ord>(lists: &[Vec<T>]) -> Vec<usize> {
    let mut by_item = BTreeMap::<&T, Vec<usize>>::new();
    for (position, list) in lists.iter().enumerate() {
        list.iter().for_each(|item| by_item.entry(item).or_default().push(position));
    }
    let mut numbers = BTreeMap::new();
    for first in 0..lists.len() {
        let mut open = vec![first];
        while let Some(position) = open.pop() {
            numbers.entry(position).or_insert(first);
            open.extend(
                lists
                    .get(position)
                    .into_iter()
                    .flatten()
                    .filter_map(|item| by_item.remove(item))
                    .flatten(),
            );
        }
    }
    numbers.into_values().collect()
}

/// Applies all objects or none. The verdict is that of each.
async fn apply(round: &Round<'_>, objects: &mut [Object]) -> Result<Verdict> {
    let all: Vec<Declared> = objects.iter().filter_map(|it| it.declared.clone().ok()).collect();
    let pools = all.iter().flat_map(|declared| declared.request().pools).collect();
    let mut request = v1::ApplyPoolsRequest { pools, ..Default::default() };
    let Ok(diff) = dry_run(round, &Vec::from_iter(&*objects), &mut request).await else {
        return Ok(Verdict::Nothing);
    };
    if would_replace(round, &diff).is_some() {
        return Ok(Verdict::Nothing);
    }
    if let Some(message) = objects.iter().find_map(|object| waits_for(round, object)) {
        let names = some_of(objects.iter().map(|object| &object.name));
        return Ok(Verdict::Condition(
            Why::Waiting,
            format!("the objects {names} can only be applied together, and {message}"),
        ));
    }
    for (object, declared) in objects.iter_mut().zip(&all) {
        bind(round, object, declared).await?;
        object.confirm(&round.controller.kubernetes).await?;
    }
    let request = v1::ApplyPoolsRequest { if_diff: diff.diff, ..request };
    // The dry run has passed, so something has changed since. The next round finds out what.
    let Ok(done) = send(round, request).await else { return Ok(Verdict::Outdated) };
    for (object, declared) in objects.iter().zip(&all) {
        announce(round, object, declared, &done).await;
    }
    Ok(Verdict::Changed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chain_of_common_items_makes_one_set() {
        let lists =
            [vec!['a', 'b'], vec!['x'], vec!['c', 'd'], vec![], vec!['b', 'c'], vec!['x', 'y']];
        assert_eq!(sets(&lists), [0, 1, 0, 3, 0, 1]);
    }
}
