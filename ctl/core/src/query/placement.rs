//! The labels and the subnets of nodes.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::try_join_all;
use ipnet::IpNet;
use quorate_proto::v1;

use super::{pages, spaces};
use crate::error::{Error, Result};
use crate::session::Session;
use crate::view::placement::node_name;

/// Most nodes whose subnets are read with a call for each. The replica looks at all subnets in each call, so for more nodes
/// one list of all is faster.
const MAX_SINGLE_NODES: usize = 16;

/// The nodes whose labels have been set: all, or those that fit `node`.
pub async fn labels(session: &Session, node: Option<&v1::Node>) -> Result<Vec<v1::NodeLabels>> {
    pages::all(session.budget(), |page_token, left| async move {
        let request = v1::ListLabelsRequest {
            node: node.cloned(),
            consistency: session.consistency,
            page_size: pages::PAGE_SIZE,
            page_token,
        };
        let page = session.client.list_labels(request, left).await;
        let page = page.map_err(Error::call("labels were not listed"))?;
        Ok((page.nodes, page.next_page_token))
    })
    .await
}

/// The subnets that fit a request, by space, parent and address.
pub async fn subnets(
    session: &Session,
    request: v1::ListPoolsRequest,
) -> Result<Vec<v1::PoolStatus>> {
    let request = v1::ListPoolsRequest { subnets: true, ..request };
    let mut all = spaces::pools_by(session, request, session.budget()).await?;
    all.sort_by_cached_key(|pool| {
        let spec = pool.spec.as_ref()?;
        Some((spec.space.clone(), group_of(pool).to_owned(), spec.cidr.parse::<IpNet>().ok()))
    });
    Ok(all)
}

/// The subnets of these nodes, by node.
pub async fn subnets_of_nodes(
    session: &Session,
    nodes: &[&v1::Node],
) -> Result<Vec<v1::PoolStatus>> {
    let of = |node| subnets(session, v1::ListPoolsRequest { node, ..Default::default() });
    let mut found = if nodes.len() <= MAX_SINGLE_NODES {
        try_join_all(nodes.iter().map(|&node| of(Some(node.clone())))).await?.concat()
    } else {
        of(None).await?
    };
    let wanted = BTreeSet::from_iter(nodes.iter().copied().map(node_name));
    let owner = |subnet: &v1::PoolStatus| placement_of(subnet)?.nodes.first().map(node_name);
    found.retain(|subnet| owner(subnet).is_some_and(|node| wanted.contains(&node)));
    found.sort_by_cached_key(owner);
    Ok(found)
}

/// The subnets with a name, in the parents among `pools`.
pub(super) async fn subnets_named(
    session: &Session,
    pools: &[v1::PoolStatus],
    name: &str,
) -> Result<Vec<v1::PoolStatus>> {
    let parents =
        pools.iter().filter(|it| placement_of(it).is_some_and(|it| it.per_node.is_some()));
    let mut found = Vec::new();
    for space in spaces::names(parents) {
        let request =
            v1::GetPoolRequest { space, name: name.to_owned(), consistency: session.consistency };
        match session.client.get_pool(request, session.budget()).await {
            Err(error) if error.code == tonic::Code::NotFound => {}
            answer => found.extend(answer.map_err(Error::call("the subnet was not read"))?.pool),
        }
    }
    found.retain(|pool| pool.is_subnet);
    Ok(found)
}

/// The labels of a node, if they have been set, and its subnets.
pub async fn of_node(
    session: &Session,
    node: &v1::Node,
) -> Result<(Option<Vec<v1::Label>>, Vec<v1::PoolStatus>)> {
    let labels = labels(session, Some(node)).await?.pop().map(|it| it.labels);
    let request = v1::ListPoolsRequest { node: Some(node.clone()), ..Default::default() };
    Ok((labels, subnets(session, request).await?))
}

/// The group of a pool, or the parent of a subnet; empty if it has none.
pub fn group_of(pool: &v1::PoolStatus) -> &str {
    placement_of(pool).map_or("", |placement| &placement.group)
}

/// A subnet with fewer addresses, such as that of a rail, is meant to be full.
pub const SMALLEST_SHARED: u64 = 10;

/// The group and the limits of a pool, if it has any.
pub fn placement_of(pool: &v1::PoolStatus) -> Option<&v1::Placement> {
    pool.spec.as_ref()?.placement.as_ref()
}

/// The name of the pool whose old network this one has; empty if there is none.
pub fn former_name(pool: &v1::PoolStatus) -> &str {
    let selection = pool.spec.as_ref().and_then(|it| it.selection.as_ref());
    selection.map_or("", |it| &it.former_name)
}

/// All that a pool asks of a node's labels.
pub fn label_conditions(pool: &v1::PoolSpec) -> impl Iterator<Item = v1::LabelValues> {
    let exact = pool.placement.iter().flat_map(|it| &it.node_labels).cloned();
    let exact = exact.map(|v1::Label { key, value }| v1::LabelValues { key, values: vec![value] });
    exact.chain(pool.selection.iter().flat_map(|it| &it.node_selector).cloned())
}

/// The groups that keep the old order, each as `SPACE:GROUP` with one of its pools.
pub fn groups_in_old_order(pools: &[v1::PoolStatus]) -> impl Iterator<Item = String> {
    let old = pools.iter().filter(|pool| pool.keeps_old_order);
    let by_group = BTreeMap::from_iter(old.filter_map(|pool| {
        let spec = pool.spec.as_ref()?;
        Some(((&spec.space, group_of(pool)), &spec.name))
    }));
    by_group
        .into_iter()
        .map(|((space, group), pool)| format!("{space}:{group}, with the pool {pool}"))
}
