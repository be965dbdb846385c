//! Finds addresses, networks, pools, nodes, namespaces, pods and claims by one text.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::try_join_all;
use ipnet::IpNet;
use maud::{Html, html};
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::parse;
use quorate_ctl_core::query::{self, spaces};
use quorate_ctl_core::session::Session;
use quorate_ctl_core::view::parts::ResourceClaim;
use quorate_proto::v1;

use crate::link::Query;
use crate::page::Page;
use crate::parts::{self, Text, pod_name, table};
use crate::{address, link, nodes, typos};

/// Number of results on a page.
const MOST: usize = 40;
/// Most addresses that are looked up because they may have been meant.
const MAX_GUESSES: usize = 12;
/// Number of addresses in use, and of changes, among whose pods a part of a name is searched.
const SKIMMED: (usize, usize) = (5_000, 1_000);
/// A namespace and a pod name together are shorter.
const LONGEST: usize = 400;

pub(crate) enum Found {
    /// The link to the only exact match.
    One(String),
    Several(Page),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fit {
    Exact,
    Part,
    Similar,
}

struct Match {
    fit: Fit,
    kind: &'static str,
    name: String,
    link: String,
    detail: Html,
}

pub(crate) async fn find(session: &Session, query: &Query) -> Result<Found> {
    let text = ResourceClaim::without_mark(query.get("q").trim().trim_matches(['"', '\'', '`']));
    if text.is_empty() || text.len() > LONGEST {
        return Err(Error::Usage("search for 1 to 400 characters"));
    }
    let pools = spaces::pools(session, "", session.budget()).await?;
    let pools: Vec<_> = pools.into_iter().filter_map(|pool| pool.spec).collect();
    let mut all = networks(&pools, text);
    all.extend(by_address(session, &pools, text).await?);
    if all.iter().all(|one| one.fit != Fit::Exact) {
        all.extend(by_name(session, &pools, text).await?);
    }
    all.sort_by_key(|one| one.fit);
    let exact = all.iter().filter(|one| one.fit == Fit::Exact).count();
    // A plain word can be meant as a part of other names.
    let is_whole = text.contains('/') || all.iter().all(|one| one.fit != Fit::Part);
    if exact == 1 && is_whole {
        return Ok(Found::One(all.remove(0).link));
    }
    let first = query.get("from").parse().ok().filter(|it| *it < all.len()).unwrap_or(0);
    let end = all.len().min(first + MOST);
    let rows = all[first..end].iter().map(|one| {
        [
            html! { a href=(one.link) { (Text(&one.name)) } },
            html! { span.tag { (one.kind) } },
            one.detail.clone(),
        ]
    });
    let body = html! {
        h1 { small { "Search" } (Text(text)) }
        section.card {
            @if let Some(address) = parse::host(text).ok().filter(|_| exact == 0 && network(text).is_none()) {
                p { "No pool has this address now. " a href=(link::address("", &address.to_string())) { "Its history" } }
            }
            @if exact == 0 && !all.is_empty() { h2 { "Did you mean" } }
            (table(["Name", "Kind", "More"], rows, "Nothing was found."))
            @if all.len() > MOST {
                p {
                    (first + 1) " to " (end) " of " (all.len()) ". "
                    @if first > 0 { a href=(query.with("from", &first.saturating_sub(MOST).to_string())) { "Back" } " " }
                    @if end < all.len() { a #more href=(query.with("from", &end.to_string())) { "More" } }
                }
            }
            p.muted { "NAMESPACE/NAME finds every pod. A claim, or a part of a name, is searched among the first " (SKIMMED.0) " addresses, and NAMESPACE/PART among those of the namespace." }
        }
    };
    Ok(Found::Several(Page { searched: text.to_owned(), ..Page::new("Search", body) }))
}

fn pools_around(pools: &[v1::PoolSpec], inner: IpNet) -> impl Iterator<Item = &v1::PoolSpec> {
    pools
        .iter()
        .filter(move |pool| pool.cidr.parse().is_ok_and(|network: IpNet| network.contains(&inner)))
}

/// The network that a text names, unless it is an address with its prefix length.
fn network(text: &str) -> Option<IpNet> {
    parse::cidr(text).ok().filter(|net| net.prefix_len() < net.max_prefix_len())
}

/// The maps of a network. `10.20.3` stands for `10.20.3.0/24`.
fn networks(pools: &[v1::PoolSpec], text: &str) -> Vec<Match> {
    let begun = || Some((network(&format!("{}.0/24", text.trim_end_matches('.')))?, Fit::Part));
    let Some((network, fit)) = network(text).map(|network| (network, Fit::Exact)).or_else(begun)
    else {
        return Vec::new();
    };
    let inside = pools.iter().filter(|pool| {
        pool.cidr.parse().is_ok_and(|own: IpNet| own != network && network.contains(&own))
    });
    let around = pools_around(pools, network).map(|pool| (pool, network.to_string()));
    let found = around.chain(inside.map(|pool| (pool, pool.cidr.clone()))).map(|(pool, name)| {
        let link = link::to(
            "pool",
            [("space", pool.space.as_str()), ("name", &pool.name), ("cidr", &name)],
        );
        Match {
            fit,
            kind: "network",
            name,
            link,
            detail: html! { "in pool " (Text(&pool.name)) (parts::space(&pool.space)) },
        }
    });
    found.collect()
}

/// The address in each space that has it, or else similar ones that are in a pool.
async fn by_address(session: &Session, pools: &[v1::PoolSpec], text: &str) -> Result<Vec<Match>> {
    let places = |address: std::net::IpAddr| -> BTreeSet<_> {
        pools_around(pools, address.into()).map(|pool| (&pool.space, address.to_string())).collect()
    };
    let exact =
        parse::host(text).ok().filter(|_| network(text).is_none()).map(places).unwrap_or_default();
    let (fit, wanted): (_, Vec<_>) = if exact.is_empty() {
        (
            Fit::Similar,
            typos::similar(text).into_iter().flat_map(places).take(MAX_GUESSES).collect(),
        )
    } else {
        (Fit::Exact, exact.into_iter().take(MOST).collect())
    };
    let found = wanted.into_iter().map(async |(space, name)| {
        let found = address::read(session, space, &name, 0).await?;
        let detail = html! {
            (address::state(&found))
            @if let Some(owner) = &found.allocation { " by " (parts::holder(&owner.pod, &owner.attachment, &owner.netns)) }
            (parts::space(space))
        };
        Ok(Match { fit, kind: "address", link: link::address(space, &name), name, detail })
    });
    try_join_all(found).await
}

async fn by_name(session: &Session, pools: &[v1::PoolSpec], text: &str) -> Result<Vec<Match>> {
    // By link, so that each is there once.
    let mut known: BTreeMap<String, (&'static str, String)> = BTreeMap::new();
    known.extend(pools.iter().map(|pool| {
        (link::pool(&pool.space, &pool.name), ("pool", format!("{}/{}", pool.space, pool.name)))
    }));
    known.extend(pools.iter().filter_map(|pool| {
        let group = Some(&pool.placement.as_ref()?.group).filter(|group| !group.is_empty())?;
        Some((link::group(&pool.space, group), ("group", format!("{}/{group}", pool.space))))
    }));
    let (agents, holders) = tokio::join!(nodes::agents(session, None), holders(session, text));
    let mut nodes: Vec<_> = agents.into_iter().flatten().filter_map(|agent| agent.node).collect();
    let text = text.to_lowercase();
    let (held, events) = holders?;
    let claims = BTreeMap::from_iter(
        held.iter().filter_map(|one| by_claim(one, &text)).map(|it| (it.link.clone(), it)),
    );
    let held =
        held.into_iter().filter_map(|one| one.allocation).map(|one| (one.pod, one.attachment));
    for (pod, attachment) in
        held.chain(events.into_iter().map(|event| (event.pod, event.attachment)))
    {
        nodes.extend(attachment.and_then(|attachment| attachment.node));
        let Some((name, pod)) = pod_name(pod.as_ref()).zip(pod) else { continue };
        known.insert(link::pod(&pod.namespace, &pod.name), ("pod", name));
        known.insert(link::pod(&pod.namespace, ""), ("namespace", pod.namespace));
    }
    known.extend(
        nodes
            .iter()
            .map(|node| (link::node(node), ("node", format!("{}/{}", node.cluster, node.name)))),
    );
    let found = known.into_iter().filter_map(|(link, (kind, name))| {
        Some(Match { fit: fit(&name.to_lowercase(), &text)?, kind, name, link, detail: html! {} })
    });
    let mut found: Vec<Match> = found.collect();
    found.sort_by_key(|one| one.kind == "pod");
    found.extend(claims.into_values());
    Ok(found)
}

/// The address, if the text fits the name or the uid of the claim that holds it.
fn by_claim(held: &v1::AddressInfo, text: &str) -> Option<Match> {
    let v1::Allocation { pod, attachment, netns, .. } = held.allocation.as_ref()?;
    let claim = ResourceClaim::of(netns.as_ref(), attachment.as_ref())?;
    let full = |name: &str| match pod.as_ref().filter(|pod| !pod.namespace.is_empty()) {
        Some(pod) => format!("{}/{name}", pod.namespace),
        None => name.to_owned(),
    };
    let name = full(claim.label());
    let names = [&name, &full(&attachment.as_ref()?.container_id)];
    Some(Match {
        fit: names.into_iter().filter_map(|name| fit(&name.to_lowercase(), text)).min()?,
        kind: "claim",
        name,
        link: link::address(&held.space, &held.address),
        detail: html! { (Text(&held.address)) (parts::space(&held.space)) " on " (parts::node_of(attachment)) },
    })
}

/// How well a text fits `GROUP/NAME`, or `NAME` alone.
fn fit(full: &str, text: &str) -> Option<Fit> {
    let names = [full, full.split_once('/').map_or(full, |(_, name)| name)];
    let is_similar = |name: &&str| {
        text.len() > 3
            && name.len().abs_diff(text.len()) <= 1
            && strsim::osa_distance(name, text) <= 1
    };
    if names.contains(&text) {
        Some(Fit::Exact)
    } else if text.split('/').all(|part| full.contains(part)) {
        Some(Fit::Part)
    } else {
        names.iter().any(is_similar).then_some(Fit::Similar)
    }
}

/// Addresses and changes of the pods that have exactly this name, namespace or node. And some others, unless the
/// text is a whole `NAMESPACE/NAME`.
async fn holders(session: &Session, text: &str) -> Result<(Vec<v1::AddressInfo>, Vec<v1::Event>)> {
    let (group, name) = text.split_once('/').unwrap_or(("", text));
    let pods = |namespace: &str, name: &str| v1::ListAddressesRequest {
        pod_namespace: namespace.into(),
        pod_name: name.into(),
        ..Default::default()
    };
    let node = Some(v1::Node { cluster: group.into(), name: name.into() });
    let (named, of_namespace, of_pod, of_node) = tokio::join!(
        query::addresses(session, pods(group, name), MOST),
        query::addresses(session, pods(text, ""), 1),
        query::newest_events(
            session,
            v1::EventFilter { pod: format!("{group}/{name}"), ..Default::default() },
            0,
            1
        ),
        query::newest_events(session, v1::EventFilter { node, ..Default::default() }, 0, 1),
    );
    // The cluster refuses a text that cannot be such a name. Any other error comes again below.
    let mut held: Vec<_> = [named, of_namespace].into_iter().flatten().flatten().collect();
    let mut events: Vec<_> =
        [of_pod, of_node].into_iter().flatten().flat_map(|log| log.events).collect();
    if group.is_empty() || held.is_empty() && events.is_empty() {
        let (first, latest) = tokio::try_join!(
            query::addresses(session, pods(group, ""), SKIMMED.0),
            query::newest_events(session, v1::EventFilter::default(), 0, SKIMMED.1)
        )?;
        held.extend(first);
        events.extend(latest.events);
    }
    Ok((held, events))
}
