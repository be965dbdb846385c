//! Finds the pools whose group, or whose place in it, is probably not what the operator expects.

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::v1;

use crate::query::placement::label_conditions;

/// A pool, and what is odd about it.
type Surprise<'a> = (&'a v1::PoolSpec, String);

/// A pool that has a group.
#[derive(Clone, Copy)]
struct Member<'a> {
    pool: &'a v1::PoolSpec,
    placement: &'a v1::Placement,
}

impl<'a> Member<'a> {
    fn of(pool: &'a v1::PoolSpec) -> Option<Member<'a>> {
        let placement = pool.placement.as_ref().filter(|it| !it.group.is_empty())?;
        Some(Member { pool, placement })
    }

    fn group(self) -> (&'a str, &'a str) {
        (&self.pool.space, &self.placement.group)
    }

    fn is_for_some_namespaces(self) -> bool {
        !self.placement.namespaces.is_empty() || !self.pool.namespace_labels().is_empty()
    }

    fn is_for_some_nodes(self) -> bool {
        !self.placement.nodes.is_empty() || label_conditions(self.pool).next().is_some()
    }
}

fn priority(pool: &v1::PoolSpec) -> Option<i32> {
    pool.selection.as_ref()?.priority
}

/// Each of these pools that may surprise, with an explanation. If several are odd in the same way, the first is named.
pub fn surprises_in_groups<'a>(pools: &[&'a v1::PoolSpec]) -> Vec<Surprise<'a>> {
    let pools = pools.iter().copied().filter(|pool| !pool.disabled());
    let members = Vec::from_iter(pools.clone().filter_map(Member::of));
    let useless = pools.filter(|pool| priority(pool).is_some() && Member::of(pool).is_none());
    let useless =
        useless.map(|pool| (pool, "its priority has no effect without a group".to_owned()));
    useless
        .chain(similar_groups(&members))
        .chain(tenants_behind(&members))
        .chain(behind_all_pods(&members))
        .chain(ties(&members))
        .collect()
}

/// Groups whose names differ only in case or punctuation.
fn similar_groups<'a>(members: &[Member<'a>]) -> Vec<Surprise<'a>> {
    let letters = |it: Member<'a>| {
        let letters = it.placement.group.chars().filter(|c| c.is_alphanumeric());
        (&it.pool.space, String::from_iter(letters).to_lowercase())
    };
    let pairs = rivals(members.iter().map(|it| (letters(*it), &it.placement.group, *it)));
    let explain = |(one, other): (Member<'a>, Member<'a>)| {
        let (own, similar) = (&one.placement.group, &other.placement.group);
        (
            one.pool,
            format!("the group is {own}, but pool {} has the group {similar}", other.pool.name),
        )
    };
    pairs.into_iter().map(explain).collect()
}

/// Pools for namespaces that come after a pool for all pods of some nodes.
fn tenants_behind<'a>(members: &[Member<'a>]) -> Vec<Surprise<'a>> {
    let open = members.iter().filter(|it| {
        !it.is_for_some_namespaces()
            && it.is_for_some_nodes()
            && priority(it.pool).unwrap_or(0) >= 0
    });
    let open = BTreeMap::from_iter(open.map(|it| (it.group(), &it.pool.name)));
    let tenants = members.iter().filter(|it| {
        it.is_for_some_namespaces() && !it.is_for_some_nodes() && priority(it.pool).is_none()
    });
    let explain = |it: &Member<'a>| {
        let (first, name) = (open.get(&it.group())?, &it.pool.name);
        let text = format!(
            "pool {first} is tried before it on that pool's nodes. To put {name} first, give it the highest priority"
        );
        Some((it.pool, text))
    };
    tenants.filter_map(explain).collect()
}

/// Pools with limits that have a lower priority than a pool for all pods.
fn behind_all_pods<'a>(members: &[Member<'a>]) -> Vec<Surprise<'a>> {
    let rank = |it: &Member<'a>| priority(it.pool).unwrap_or(0);
    let (limited, mut open): (Vec<Member<'a>>, Vec<Member<'a>>) =
        members.iter().partition(|it| it.is_for_some_nodes() || it.is_for_some_namespaces());
    open.sort_by_key(rank);
    let highest = BTreeMap::from_iter(open.into_iter().map(|it| (it.group(), it)));
    let explain = |it: Member<'a>| {
        let first = &highest.get(&it.group()).filter(|open| rank(open) > rank(&it))?.pool.name;
        Some((
            it.pool,
            format!(
                "pods get addresses only when pool {first} is full, which is for all pods and has a higher priority"
            ),
        ))
    };
    limited.into_iter().filter_map(explain).collect()
}

/// Pools for equally many labels with different keys, such as a rack and its region. Quorate cannot know which is narrower.
fn ties<'a>(members: &[Member<'a>]) -> Vec<Surprise<'a>> {
    let by_labels = members.iter().filter(|it| it.placement.nodes.is_empty()).map(|it| {
        let keys = BTreeSet::from_iter(label_conditions(it.pool).map(|label| label.key));
        let namespaces = (
            &it.placement.namespaces,
            Vec::from_iter(it.pool.namespace_labels().iter().map(ToString::to_string)),
        );
        let rank = (it.group(), priority(it.pool).unwrap_or(0), namespaces, keys.len());
        (rank, keys, *it)
    });
    let explain = |(one, other): (Member<'a>, Member<'a>)| {
        let other = &other.pool.name;
        (
            one.pool,
            format!(
                "a node can also fit pool {other}, which is just as specific. Give a higher priority to the one that is to come first"
            ),
        )
    };
    rivals(by_labels).into_iter().map(explain).collect()
}

/// Takes members with a class and a kind. For each class with several kinds, pairs the first member of each kind with one of
/// another kind.
fn rivals<'a, Class: Ord, Kind: Ord>(
    all: impl Iterator<Item = (Class, Kind, Member<'a>)>,
) -> Vec<(Member<'a>, Member<'a>)> {
    let mut classes = BTreeMap::<Class, BTreeMap<Kind, Member<'a>>>::new();
    for (class, kind, member) in all {
        classes.entry(class).or_default().entry(kind).or_insert(member);
    }
    let mixed = classes.values().filter(|kinds| kinds.len() > 1);
    mixed
        .flat_map(|kinds| kinds.values().copied().zip(kinds.values().copied().cycle().skip(1)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::tests::pools;

    fn named(all: &[v1::PoolSpec]) -> Vec<String> {
        let found = surprises_in_groups(&Vec::from_iter(all));
        found.iter().map(|(pool, _)| pool.name.clone()).collect()
    }

    #[test]
    fn a_tenant_behind_the_pools_of_racks_is_named_until_it_has_a_priority() {
        let all = pools(&[
            "nodeLabels: {rack: r12}",
            "namespaces: [shop]",
            "namespaces: [bank], priority: 0",
        ]);
        assert_eq!(named(&all), ["p1"]);
    }

    #[test]
    fn a_region_beside_racks_is_named_until_it_has_another_priority() {
        let with = |region| pools(&["nodeLabels: {rack: r12}", "nodeLabels: {rack: r13}", region]);
        assert_eq!(named(&with("nodeLabels: {region: east}")), ["p0", "p2"]);
        assert!(named(&with("nodeLabels: {region: east}, priority: -1")).is_empty());
    }

    #[test]
    fn a_pool_behind_the_one_for_all_pods_is_named() {
        let with = |rest| pools(&["nodeLabels: {region: east}, priority: -1", rest]);
        assert_eq!(named(&with("priority: 0")), ["p0"]);
        assert!(named(&with("priority: -1")).is_empty());
    }

    #[test]
    fn groups_with_nearly_the_same_name_are_named() {
        let mut all = pools(&["nodes: [a]", "nodes: [b]", "nodes: [c]"]);
        all[1].placement.as_mut().unwrap().group = "G".to_owned();
        all[2].placement.as_mut().unwrap().group = "g6".to_owned();
        assert_eq!(named(&all), ["p1", "p0"]);
    }
}
