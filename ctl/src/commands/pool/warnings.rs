//! Warnings about settings that a pool may have, but that would not do what they say.

use std::collections::BTreeSet;

use ipnet::IpNet;
use quorate_ctl_core::limits::{KnownNodes, surprises_in_groups};
use quorate_ctl_core::output::print_note;
use quorate_ctl_core::parse;
use quorate_ctl_core::query::placement::{label_conditions, labels};
use quorate_ctl_core::query::{self, spaces};
use quorate_ctl_core::session::Session;
use quorate_netconf::routes;
use quorate_proto::v1;

/// A file can have thousands of pools with the same mistake.
const MAX_SHOWN: usize = 10;

/// Warns of the routes, exclusions and limits of pools, as the cluster has returned them. This cannot fail the command.
pub(crate) async fn warn_about(session: &Session, pools: &[&v1::PoolSpec]) {
    let of_routes = pools
        .iter()
        .flat_map(|pool| routes::warnings_of_pool(pool).into_iter().map(|text| (*pool, text)));
    show("routes", of_routes);
    show("exclusions", pools.iter().filter_map(|pool| Some((*pool, useless_exclusion(pool)?))));
    if !pools.iter().any(|pool| pool.placement.is_some()) {
        return;
    }
    let changed = BTreeSet::from_iter(pools.iter().map(|pool| key(pool)));
    let stored = spaces::pools(session, "", session.budget()).await.unwrap_or_default();
    let others =
        stored.iter().flat_map(|pool| &pool.spec).filter(|pool| !changed.contains(&key(pool)));
    let all = Vec::from_iter(pools.iter().copied().chain(others));
    let nodes = query::node_infos(session).await.unwrap_or_default();
    let depends_on_labels = pools.iter().any(|pool| label_conditions(pool).next().is_some());
    let labelled = labels(session, None).await.unwrap_or_default();
    let known =
        KnownNodes::new(nodes.iter().filter(|it| !it.retired).flat_map(|it| &it.node), &labelled);
    let unfit = known
        .unfit(&all)
        .into_iter()
        .filter(|it| !it.pool.disabled())
        .map(|it| (it.pool, it.problem));
    let unfit = Vec::from_iter(unfit.filter(|(pool, _)| changed.contains(&key(pool))));
    let has_unfit = !unfit.is_empty();
    show(
        "limits",
        unfit.into_iter().chain(
            surprises_in_groups(&all).into_iter().filter(|(pool, _)| changed.contains(&key(pool))),
        ),
    );
    let in_old_order =
        stored.iter().filter(|pool| pool.keeps_old_order).flat_map(|pool| &pool.spec);
    let advice = "the group keeps an old order. To switch the whole group to the new one, give a pool a priority";
    show(
        "order",
        in_old_order
            .filter(|pool| changed.contains(&key(pool)))
            .map(|pool| (pool, advice.to_owned()))
            .take(1),
    );
    if has_unfit && depends_on_labels {
        print_note(
            "note: the controller copies a label only once a pool asks for it. If it runs, check again with `quoratectl doctor`",
        );
    }
}

/// An exclusion outside the network is probably mistyped, and then the addresses that were meant are assigned.
fn useless_exclusion(pool: &v1::PoolSpec) -> Option<String> {
    let network: IpNet = pool.cidr.parse().ok()?;
    let is_outside =
        |text: &&String| parse::host(text).is_ok_and(|first| !network.contains(&first));
    let outside = pool.exclude.iter().find(is_outside)?;
    Some(format!("the exclusion {outside} is outside {network}, so it has no effect"))
}

fn key(pool: &v1::PoolSpec) -> (&str, &str) {
    (&pool.space, &pool.name)
}

fn show<'a>(subject: &str, mut all: impl Iterator<Item = (&'a v1::PoolSpec, String)>) {
    for (pool, text) in all.by_ref().take(MAX_SHOWN) {
        print_note(&format!("warning: in pool {}, {text}", pool.name));
    }
    if let more @ 1.. = all.count() {
        print_note(&format!("warning: {more} more about {subject} are not shown"));
    }
}
