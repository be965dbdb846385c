//! The pools of the first screen. A group or a parent is one row that opens.

use std::collections::BTreeMap;

use maud::{Html, html};
use quorate_ctl_core::doctor::survey::{self, Survey};
use quorate_ctl_core::query::placement::{group_of, placement_of};
use quorate_ctl_core::session::Session;
use quorate_ctl_core::view::placement::Placement;
use quorate_proto::v1;
use quorate_text::words::{counted, excerpt};

use crate::chart::{self, Shares};
use crate::link::{self, Query};
use crate::parts::{self, Text, command, count, table};

/// Most rows on the screen, and in a row that is open.
const MOST: usize = 100;

/// A pool without a group, or the pools of a group.
struct Row<'a> {
    space: &'a str,
    group: &'a str,
    /// The fullest first.
    pools: Vec<&'a v1::PoolStatus>,
}

/// The row that the link has opened, by space and name.
struct Open<'a> {
    query: &'a Query,
    /// The first subnets of a parent. They are read only if its row is open.
    subnets: Vec<v1::PoolStatus>,
}

impl Open<'_> {
    fn is(&self, space: &str, name: &str) -> bool {
        self.query.space() == space && self.query.get("open") == name
    }

    fn toggle(&self, space: &str, name: &str, text: &str) -> Html {
        let is_open = self.is(space, name);
        let target = if is_open { "./".to_owned() } else { link::group(space, name) };
        html! { a.toggle href=(target) aria-expanded=(is_open) { (if is_open { "▾ " } else { "▸ " }) (text) } }
    }
}

pub(crate) async fn draw(session: &Session, survey: &Survey, query: &Query) -> Html {
    let open = Open { query, subnets: first_subnets(&survey.session(session), query).await };
    let mut rows = rows(survey);
    // An open row is shown even if it is not among the fullest.
    let is_open = |row: &Row<'_>| open.is(row.space, row.group) && !row.group.is_empty();
    if let Some(at) = rows.iter().position(is_open).filter(|at| *at >= MOST) {
        rows.swap(0, at);
    }
    html! {
        section.card {
            h2 { "Pools" }
            @for row in rows.iter().take(MOST) {
                @if row.group.is_empty() { (pool(survey, &open, row.pools[0])) } @else { (group(survey, &open, row)) }
            }
            @if survey.pools.is_none() {
                p.muted { "They cannot be read now." }
            } @else if rows.is_empty() {
                p.muted { "There is no pool yet. The first pod of a network with a range creates one." }
                (command("Or create one", &["pool", "create", "prod", "--cidr", "10.20.0.0/16"]))
            } @else if rows.len() > MOST {
                p.muted { "These are the " (MOST) " fullest of " (rows.len()) ". The search finds the others." }
            }
        }
    }
}

/// The fullest first. A group is as full as its fullest pool.
fn rows(survey: &Survey) -> Vec<Row<'_>> {
    let mut all: Vec<_> = survey.pools.iter().flatten().collect();
    all.sort_by(|one, other| survey::share_taken(other).total_cmp(&survey::share_taken(one)));
    let (mut rows, mut places) = (Vec::new(), BTreeMap::new());
    for pool in all {
        let (space, group) = (pool.spec.as_ref().map_or("", |spec| &spec.space), group_of(pool));
        let at = if group.is_empty() {
            rows.len()
        } else {
            *places.entry((space, group)).or_insert(rows.len())
        };
        if at == rows.len() {
            rows.push(Row { space, group, pools: Vec::new() });
        }
        rows[at].pools.push(pool);
    }
    rows
}

async fn first_subnets(session: &Session, query: &Query) -> Vec<v1::PoolStatus> {
    if query.get("open").is_empty() {
        return Vec::new();
    }
    let request = v1::ListPoolsRequest {
        space: query.space().into(),
        group: query.get("open").into(),
        subnets: true,
        consistency: session.consistency,
        page_size: MOST.try_into().unwrap_or(0),
        ..Default::default()
    };
    session
        .client
        .list_pools(request, session.budget())
        .await
        .map(|page| page.pools)
        .unwrap_or_default()
}

fn group(survey: &Survey, open: &Open<'_>, Row { space, group, pools }: &Row<'_>) -> Html {
    let shares = pools.iter().map(|pool| Shares::of(pool)).fold(Shares::default(), Shares::plus);
    let names =
        || pools.iter().filter_map(|pool| pool.spec.as_ref()).map(|spec| spec.name.as_str());
    let is_open = names().chain([*group]).any(|name| open.is(space, name));
    html! {
        article.pool.group {
            div {
                h3 {
                    (Text(group)) span.tag { "group" } (parts::space(space))
                    (open.toggle(space, group, &counted(pools.len(), "pool")))
                    span.share { (shares.percent_taken()) }
                }
                (shares.bar())
            }
            div.muted { "Fullest: " (Text(names().next().unwrap_or_default())) ", " (Shares::of(pools[0]).percent_taken()) }
        }
        @if is_open {
            div.members {
                @for one in pools.iter().take(MOST) { (pool(survey, open, one)) }
                @if pools.len() > MOST { (command("List all its pools", &["pool", "list", "--group", group, &parts::in_space(space)])) }
            }
        }
    }
}

fn pool(survey: &Survey, open: &Open<'_>, pool: &v1::PoolStatus) -> Html {
    let (spec, shares) = (pool.spec.clone().unwrap_or_default(), Shares::of(pool));
    let limits = Placement::from(&spec).limits();
    html! {
        article.pool {
            div {
                h3 {
                    a href=(link::pool(&spec.space, &spec.name)) { (Text(&spec.name)) }
                    @if spec.name != spec.cidr { span.mono.muted { (Text(&spec.cidr)) } }
                    (parts::space(&spec.space))
                    @if spec.disabled() { span.tag.warning { "disabled" } }
                    @if !limits.is_empty() { span.mono.muted { "for " (Text(&excerpt(&limits, 60))) } }
                    @if let Some(counts) = pool.subnets {
                        (open.toggle(&spec.space, &spec.name, &format!("{} of {} subnets", count(counts.assigned), count(counts.capacity))))
                    }
                    span.share { (shares.percent_taken()) }
                }
                (shares.bar())
                (chart::ranges(pool, 1))
            }
            div { @if let Some(trend) = survey.trends.get(&survey::name(pool)) { (chart::trend(trend)) } }
        }
        @if let Some(counts) = pool.subnets.filter(|_| open.is(&spec.space, &spec.name)) {
            div.members {
                (subnets(&open.subnets, "No node has a subnet yet."))
                @if counts.assigned > open.subnets.len() as u64 {
                    (command("List all its subnets", &["pool", "subnets", &spec.name, &parts::in_space(&spec.space)]))
                }
            }
        }
    }
}

/// A table of subnets.
pub(crate) fn subnets(all: &[v1::PoolStatus], if_empty: &str) -> Html {
    let rows = all.iter().filter_map(|subnet| {
        let (spec, node) = (subnet.spec.as_ref()?, placement_of(subnet)?.nodes.first());
        Some([
            html! {
                a.mono href=(link::pool(&spec.space, &spec.name)) { (Text(&spec.cidr)) }
                @if !subnet.inline { " " span.tag { "declared" } }
            },
            html! { a href=(link::pool(&spec.space, group_of(subnet))) { (Text(group_of(subnet))) } },
            html! { @if let Some(node) = node { a href=(link::node(node)) { (Text(&node.name)) } } @else { span.tag.warning { "no node" } } },
            html! { span.mono { (Text(&spec.gateway)) } },
            html! { (count(subnet.allocated)) " of " (count(subnet.capacity)) },
        ])
    });
    html! { div.scroll { (table(["Subnet", "Pool", "Node", "Gateway", "In use"], rows, if_empty)) } }
}
