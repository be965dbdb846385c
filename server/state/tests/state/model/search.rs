//! Searches and maps, compared with a look at every address.

use std::net::IpAddr;

use quorate_state::command::PoolSpec;
use quorate_state::search::{Filter, Hit, Search, SortBy, Wanted};
use quorate_state::{Hold, State};

use super::{Model, addresses_of};

/// The results of all pages of two, found in the shortest steps.
fn search(state: &State, mut filter: Filter, order: SortBy) -> Vec<(IpAddr, Hit)> {
    let mut all = Vec::new();
    loop {
        let mut search = Search::new(&filter, order, 2);
        while !search.step(state, 1).expect("the pool exists") {}
        all.extend(search.hits().map(|(address, hit)| (address, hit.clone())));
        filter.after = search.next_page();
        if filter.after.is_none() {
            return all;
        }
    }
}

/// Checks one pool, and its space. They take turns, which keeps long sequences fast.
pub(super) fn check(state: &State, model: &Model) {
    let turn = usize::try_from(state.cluster().revision.index).unwrap_or_default();
    let Some((key, pool)) = model.pools.iter().nth(turn % model.pools.len().max(1)) else { return };
    let (space, spec) = (&key.space, &pool.spec);
    let offered = model.offered(spec);
    let is_free_in = |spec: &PoolSpec, address| {
        let outer = model.parent(spec).unwrap_or(spec);
        model.offered(spec).contains(&address)
            && !model.inner_ends(space, spec.cidr).contains(&address)
            && spec.placement.per_node.is_none()
            && (outer == spec || !spec.placement.nodes.is_empty())
            && !(spec.disabled || outer.disabled)
            && model.closer(space, address).is_none_or(|closer| closer == outer)
    };
    let all = addresses_of(spec.cidr);
    for wanted in [Wanted::InUse, Wanted::Given, Wanted::Outside, Wanted::Cooling, Wanted::Free] {
        let given = model.holdings.values().flat_map(|holding| &holding.given);
        let is_given =
            |address| given.clone().any(|one| one.pool == *key && one.address == address);
        let is_inside = |address| offered.contains(&address) && !model.is_gateway(space, address);
        let fits = |&address: &IpAddr| match (wanted, state.hold(space, address)) {
            (Wanted::InUse, Some(Hold::Owned(_))) => {
                offered.contains(&address) || is_given(address)
            }
            (Wanted::Cooling, Some(Hold::Cooling(_) | Hold::Waiting { .. })) => {
                offered.contains(&address)
            }
            (Wanted::Given, _) => is_given(address),
            (Wanted::Outside, _) => is_given(address) && !is_inside(address),
            (Wanted::Free, None) => {
                model.members(key).into_iter().chain([spec]).any(|it| is_free_in(it, address))
            }
            _ => false,
        };
        let filter =
            Filter { space: space.clone(), pool: key.name.clone(), wanted, ..Filter::default() };
        let mut found: Vec<_> =
            search(state, filter, SortBy::Address).into_iter().map(|hit| hit.0).collect();
        found.dedup();
        assert_eq!(
            found,
            all.iter().copied().filter(fits).collect::<Vec<_>>(),
            "{wanted:?} of {key}"
        );
    }
    for (block, usage) in state.map(key, spec.cidr, 1 << (turn % 4)).expect("the pool exists") {
        if !model.is_estimated(spec) {
            assert_eq!(usage, model.usage_in(spec, block), "{block} of {key}");
        }
    }
    names_and_orders(state, space, turn);
}

/// Searches by the names of one owner, and in each order.
pub(crate) fn names_and_orders(state: &State, space: &str, turn: usize) {
    let all: Vec<_> = state.owners_from(space, [0; 4].into()).collect();
    let Some((_, one)) = all.get(turn % all.len().max(1)) else { return };
    let any = Filter { space: space.to_owned(), ..Filter::default() };
    let owners = |filter, order| -> Vec<_> {
        let unpack = |(address, hit)| match hit {
            Hit::Owned(owner) => (address, owner.unpack()),
            other => panic!("{other:?}"),
        };
        search(state, filter, order).into_iter().map(unpack).collect()
    };
    let (mut of_node, mut of_pod) = (all.clone(), all.clone());
    of_node.retain(|(_, other)| other.attachment.node == one.attachment.node);
    assert_eq!(
        owners(Filter { node: one.attachment.node.clone(), ..any.clone() }, SortBy::Address),
        of_node
    );
    let (namespace, pod) = (one.pod.namespace.clone(), one.pod.name.clone());
    of_pod.retain(|(_, other)| namespace.is_empty() || other.pod.namespace == namespace);
    of_pod.retain(|(_, other)| pod.is_empty() || other.pod.name == pod);
    assert_eq!(owners(Filter { namespace, pod, ..any.clone() }, SortBy::Address), of_pod);
    for order in [SortBy::Pod, SortBy::Node, SortBy::Oldest, SortBy::Newest] {
        let mut first = all.clone();
        first.sort_by(|(_, a), (_, b)| match order {
            SortBy::Pod => (&a.pod.namespace, &a.pod.name).cmp(&(&b.pod.namespace, &b.pod.name)),
            SortBy::Node => a.attachment.node.cmp(&b.attachment.node),
            SortBy::Oldest => a.made_wall_ms.cmp(&b.made_wall_ms),
            _ => b.made_wall_ms.cmp(&a.made_wall_ms),
        });
        first.truncate(2);
        assert_eq!(owners(any.clone(), order), first, "{order:?}");
    }
}
