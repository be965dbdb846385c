//! The screen of a pool: its map, now or in the past, with its numbers and settings.

use ipnet::IpNet;
use maud::{Html, html};
use quorate_client::{CallError, Reason};
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::session::Session;
use quorate_ctl_core::time;
use quorate_ctl_core::view::placement::Placement;
use quorate_proto::v1;
use quorate_text::duration::duration_ms;

use crate::chart::{self, Shares};
use crate::link::{self, Query};
use crate::map;
use crate::page::Page;
use crate::parts::{self, Text, ago, command, count};

/// Positions of the slider.
const STEPS: u64 = 200;

pub(crate) async fn page(session: &Session, query: &Query) -> Result<Page> {
    let (client, budget, consistency) = (&session.client, session.budget(), session.consistency);
    let (space, name) = (query.space(), query.get("name"));
    let moment = query.moment();
    let asked_ms = moment.as_ref().ok().copied().flatten();
    let drawn = v1::MapPoolRequest {
        space: space.into(),
        name: name.into(),
        cidr: query.get("cidr").into(),
        blocks: map::CELLS,
        consistency,
        at_wall_ms: asked_ms.unwrap_or(0),
        samples: true,
    };
    let (pool, trend) = tokio::join!(
        client.get_pool(
            v1::GetPoolRequest { space: space.into(), name: name.into(), consistency },
            budget
        ),
        client.get_pool_trend(
            v1::GetPoolTrendRequest {
                space: space.into(),
                name: name.into(),
                since_wall_ms: 0,
                consistency
            },
            budget
        ),
    );
    let pool = pool.map_err(Error::call("the pool was not read"))?.pool.unwrap_or_default();
    let (drawn, at_ms) =
        first_known_map(session, drawn, trend.as_ref().map_or(&[], |it| &it.lost)).await;
    let spec = pool.spec.clone().unwrap_or_default();
    let network: IpNet = spec.cidr.parse().or(Err(Error::Incomplete("network")))?;
    let body = html! {
        div.heading {
            h1 {
                small { "Pool" } (Text(name)) (parts::space(space))
                @if spec.disabled() { " " span.tag.warning { "disabled" } }
            }
            a href=(link::to("live", [("space", space), ("pool", name)])) { "Watch it live" }
        }
        div.columns {
            section.card {
                @if let Err(error) = moment { p.banner { "This is the pool now, not at " (Text(query.get("at"))) ": " (error) } }
                @if let Some(asked_ms) = asked_ms.filter(|_| at_ms != asked_ms) {
                    p.banner { "The log of changes does not have " (time::local(asked_ms)) ". This is the first map after that." }
                }
                @match drawn {
                    Ok(drawn) => (map::draw(query, (network, pool.subnets.is_some()), &drawn, at_ms, &slider(query, drawn.log_begins_wall_ms, at_ms))),
                    Err(error) => {
                        pre.error { (Error::call("the map was not drawn")(error).report()) }
                        a href=(link::pool(space, name)) { "Show the whole pool, now" }
                    }
                }
            }
            aside {
                (numbers(&pool, trend.ok()))
                (settings(&pool, &spec))
                (commands(&pool, &spec, network))
            }
        }
    };
    Ok(Page::new(format!("Pool {name}"), body).every(3))
}

/// The map of the requested time, or of the first one after it whose changes are known. Returns that time too, unless it is now.
async fn first_known_map(
    session: &Session,
    request: v1::MapPoolRequest,
    lost: &[v1::LostTime],
) -> (Result<v1::MapPoolResponse, CallError>, Option<u64>) {
    let at = async |at_wall_ms| {
        let map = session
            .client
            .map_pool(v1::MapPoolRequest { at_wall_ms, ..request.clone() }, session.budget())
            .await;
        (map, (at_wall_ms > 0).then_some(at_wall_ms))
    };
    let asked = at(request.at_wall_ms).await;
    if !asked.0.as_ref().is_err_and(|error| error.reason == Some(Reason::LogTrimmed)) {
        return asked;
    }
    let present = at(0).await;
    let begins_ms =
        present.0.as_ref().map_or(0, |it| it.log_begins_wall_ms).max(request.at_wall_ms);
    let after = |ms, it: &v1::LostTime| {
        if (it.from_wall_ms..=it.until_wall_ms).contains(&ms) { it.until_wall_ms + 1 } else { ms }
    };
    Some(at(lost.iter().fold(begins_ms, after)).await)
        .filter(|(map, _)| map.is_ok())
        .unwrap_or(present)
}

fn slider(query: &Query, begins_ms: u64, at_ms: Option<u64>) -> Html {
    let now_ms = time::now_ms();
    let step = (now_ms.saturating_sub(begins_ms) / STEPS).max(1);
    let kept = &["space", "name", "cidr", "colour"];
    html! {
        @if begins_ms > 0 {
            div.when {
                form {
                    (parts::hidden(query, kept))
                    span.muted { (ago(begins_ms)) }
                    input #slider type="range" name="at" aria-label="Time" min=(now_ms.saturating_sub(STEPS * step)) max=(now_ms)
                        step=(step) value=(at_ms.unwrap_or(now_ms)) data-offset=(time::zone().1);
                    a #now href=(query.with("at", "")) { "now" }
                }
                (parts::moment(query, kept, at_ms))
            }
        }
    }
}

fn numbers(pool: &v1::PoolStatus, trend: Option<v1::GetPoolTrendResponse>) -> Html {
    let shares = Shares::of(pool);
    html! {
        section.card {
            h2 { "Now: " (shares.percent_taken()) " taken" }
            (shares.bar())
            @if let Some(trend) = trend.filter(|_| !pool.is_subnet) { (chart::trend(&trend)) (parts::lost(&trend.lost)) }
        }
        @if !pool.ranges.is_empty() {
            section.card { h2 { "Ranges that pods ask for" } (chart::ranges(pool, usize::MAX)) }
        }
    }
}

fn settings(pool: &v1::PoolStatus, spec: &v1::PoolSpec) -> Html {
    let excluded = spec.exclude.join(", ");
    // That of a subnet is its parent's.
    let rest = spec.cool_down_ms.filter(|_| !pool.is_subnet).map(duration_ms).unwrap_or_default();
    let placement = Placement::from(spec);
    let facts = [
        ("Network", &spec.cidr),
        ("First", &spec.first),
        ("Last", &spec.last),
        ("Gateway", &spec.gateway),
        ("Excluded", &excluded),
        ("Cool-down", &rest),
    ];
    html! {
        section.card {
            h2 { "Settings" }
            dl.facts {
                @for (name, value) in facts { @if !value.is_empty() { dt { (name) } dd.mono { (Text(value)) } } }
                @if let Some(group) = &placement.group {
                    @let (kind, target) = if pool.is_subnet { ("Subnet of", link::pool(&spec.space, group)) } else { ("Group", link::group(&spec.space, group)) };
                    dt { (kind) } dd { a href=(target) { (Text(group)) } }
                }
                @for (name, value) in &placement.rows()[1..] { @if !value.is_empty() { dt { (name) } dd.mono { (Text(value)) } } }
                @if let Some(counts) = pool.subnets {
                    dt { "Subnets" } dd { a href=(link::group(&spec.space, &spec.name)) { (count(counts.assigned)) " of " (count(counts.capacity)) } }
                }
                @if !pool.changed_by.is_empty() { dt { "Changed" } dd { (ago(pool.changed_wall_ms)) " by " (Text(&pool.changed_by)) } }
            }
        }
    }
}

fn commands(pool: &v1::PoolStatus, spec: &v1::PoolSpec, network: IpNet) -> Html {
    let shares = Shares::of(pool);
    let (name, space) = (spec.name.as_str(), &parts::in_space(&spec.space));
    html! {
        section.card {
            h2 { "Commands" }
            (command("Export its addresses", &["address", "list", "--pool", name, space, "-o", "csv"]))
            @if let Some(wider) = network.supernet().filter(|_| spec.name != spec.cidr && !pool.is_subnet && shares.free < shares.capacity / 2) {
                (command("Double it, if those addresses are yours", &["pool", "update", name, space, "--cidr", &wider.to_string()]))
            }
            @if spec.disabled() { (command("Use it again", &["pool", "enable", name, space])) }
            (command(if spec.disabled() { "List the pods to restart" } else { "Stop using it" }, &["pool", "drain", name, space]))
        }
    }
}
