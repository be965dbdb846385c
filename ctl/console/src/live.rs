//! The screen of the latest changes. The browser fetches it every second, so a burst costs no more than a quiet time.

use maud::{Html, html};
use quorate_ctl_core::error::Result;
use quorate_ctl_core::session::Session;
use quorate_ctl_core::view::event::{Kind, kind_name};
use quorate_ctl_core::{query, time};
use quorate_proto::v1::{self, EventKind};

use crate::link::{self, Query};
use crate::page::Page;
use crate::parts::{self, Text, command, table};

const SHOWN: usize = 50;
const KINDS: [(&str, Option<Kind>); 5] = [
    ("all", None),
    ("allocated", Some(Kind::Allocated)),
    ("released", Some(Kind::Released)),
    ("refused", Some(Kind::Refused)),
    ("operation", Some(Kind::Operation)),
];

pub(crate) async fn page(session: &Session, query: &Query) -> Result<Page> {
    let (chosen, kind) =
        KINDS.into_iter().find(|(name, _)| *name == query.get("kind")).unwrap_or(KINDS[0]);
    let (space, pool) = (query.get("space"), query.get("pool"));
    let kinds = kind.into_iter().flat_map(Kind::events).map(|kind| (*kind).into()).collect();
    let filter =
        v1::EventFilter { space: space.into(), pool: pool.into(), kinds, ..Default::default() };
    let log = query::newest_events(session, filter, 0, SHOWN).await?;
    let options = [("space", space), ("pool", pool), ("kind", kind.map_or("", |_| chosen))];
    let [space_option, pool_option, kind_option] =
        options.map(
            |(name, value)| {
                if value.is_empty() { String::new() } else { format!("--{name}={value}") }
            },
        );
    let body = html! {
        div.heading {
            h1 { "Live" @if !pool.is_empty() { ": " a href=(link::pool(space, pool)) { (Text(pool)) } } }
            nav.choice aria-label="Kind of change" {
                @for (name, _) in KINDS { a href=(query.with("kind", name)) aria-current=[(name == chosen).then_some("true")] { (name) } }
            }
        }
        section.card.live {
            (table(["Time", "Event", "What", "For", "By"], log.events.iter().map(row), "Nothing yet."))
            (command("Every change, in a terminal", &["watch", &space_option, &pool_option, &kind_option]))
        }
    };
    Ok(Page::new("Live", body).every(1))
}

fn row(event: &v1::Event) -> [Html; 5] {
    let (kind, mut subject) = (event.kind(), parts::pod(&event.pod, &event.attachment));
    let what = match (&event.refused, &event.operation) {
        (Some(refused), _) => {
            html! { span title=(Text(&refused.message)) { (Text(&refused.reason)) } }
        }
        (_, Some(call)) => {
            subject = html! { (Text(&call.arguments)) };
            html! { (Text(&call.method)) " " b.critical { (Text(&call.reason)) } }
        }
        _ => parts::address(&event.space, &event.address),
    };
    let now = time::local(time::now_ms());
    let today = now.split(' ').next().unwrap_or_default();
    let by = event.actor.as_ref().map(
        |actor| html! { (Text(if actor.name.is_empty() { &actor.address } else { &actor.name })) },
    );
    [
        html! { time.muted { (time::local(event.wall_ms).trim_start_matches(today)) } },
        html! { span.tag.accent[kind == EventKind::Allocated].critical[kind == EventKind::Refused] { (kind_name(kind)) } },
        what,
        subject,
        by.unwrap_or_else(|| parts::node_of(&event.attachment)),
    ]
}
