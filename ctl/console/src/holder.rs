//! The screens of a pod, a namespace and a node: what they hold, and what they held.

use maud::{Html, html};
use quorate_ctl_core::error::Result;
use quorate_ctl_core::query;
use quorate_ctl_core::session::Session;
use quorate_proto::v1;

use crate::link::{self, Query};
use crate::page::Page;
use crate::parts::{self, Text, ago, command, table};
use crate::timeline::{self, Holding};
use crate::{address, nodes, pools};

/// Most addresses and events that a screen reads.
const MOST: usize = 250;

pub(crate) async fn pod(session: &Session, query: &Query) -> Result<Page> {
    let (namespace, name) = (query.get("namespace"), query.get("name"));
    if namespace.is_empty() {
        return Ok(Page::not_found());
    }
    let request = v1::ListAddressesRequest {
        pod_namespace: namespace.into(),
        pod_name: name.into(),
        ..Default::default()
    };
    let held = query::addresses(session, request, MOST).await?;
    if name.is_empty() {
        let commands = command(
            "List all its addresses",
            &["address", "list", &format!("--namespace={namespace}")],
        );
        return Ok(page("Namespace", namespace, &in_use(&held), &html! {}, &commands));
    }
    let full = &format!("{namespace}/{name}");
    let log = query::newest_events(
        session,
        v1::EventFilter { pod: full.clone(), ..Default::default() },
        0,
        MOST,
    )
    .await?;
    let duplicates = address::duplicates(session).await;
    let refusal = log.events.first().and_then(|last| Some((last.wall_ms, last.refused.as_ref()?)));
    let main = html! {
        @if let Some((wall_ms, refused)) = refusal {
            p.banner { b { "Its last ADD was refused " (ago(wall_ms)) ": " } (Text(&refused.message)) }
        }
        @for one in &held { (address::duplicate(duplicates.as_ref(), &one.space, &one.address)) }
        (in_use(&held))
        (timeline::draw(present(&held), (&log.events, &log.lost), |one| html! {
            (parts::address(&one.space, &one.address)) small { (parts::node_of(&one.attachment)) }
        }))
    };
    let option = &format!("--pod={full}");
    let commands = html! {
        (command("What it holds, and what it was refused", &["explain", option]))
        (command("Its whole history", &["history", option, "--limit", "0"]))
    };
    let aside = html! { section.card { h2 { "Namespace" } a href=(link::pod(namespace, "")) { (Text(namespace)) } } };
    Ok(page("Pod", full, &main, &aside, &commands))
}

pub(crate) async fn node(session: &Session, query: &Query) -> Result<Page> {
    let node = v1::Node { cluster: query.get("cluster").into(), name: query.get("name").into() };
    let full = &format!("{}/{}", node.cluster, node.name);
    let (held, log, agents, (labels, subnets)) = tokio::try_join!(
        query::addresses(
            session,
            v1::ListAddressesRequest { node: Some(node.clone()), ..Default::default() },
            MOST
        ),
        query::newest_events(
            session,
            v1::EventFilter { node: Some(node.clone()), ..Default::default() },
            0,
            MOST
        ),
        nodes::agents(session, Some(&node)),
        query::placement::of_node(session, &node),
    )?;
    let main = html! {
        (nodes::kept(&agents))
        @if !subnets.is_empty() { section.card { h2 { "Subnets" } (pools::subnets(&subnets, "")) } }
        (in_use(&held))
        (timeline::draw(present(&held), (&log.events, &log.lost), |one| html! {
            (parts::address(&one.space, &one.address)) small { (parts::pod(&one.pod, &one.attachment)) }
        }))
    };
    let commands = html! {
        (command("List all its addresses", &["address", "list", "--node", full]))
        (command("Its whole history", &["history", "--node", full, "--limit", "0"]))
        @for agent in &agents {
            @if nodes::is_retired(agent) {
                (command("Give its pods addresses again, unless another machine has its name", &["node", "accept", full, "--machine-id", &agent.retired_machine]))
            } @else if nodes::may_be_dead(agent) {
                (command("Release everything, if it is dead", &["node", "retire", full]))
            }
        }
    };
    let aside = html! {
        @for agent in &agents { (nodes::agent(agent)) }
        @if agents.is_empty() {
            section.card {
                h2 { "Agent" }
                dl.facts { dt { "State" } dd { span.tag { "unknown" } } }
                p.muted { @if session.is_stale() { "Only a leader has the reports of the agents." } @else { "No node of this name has called, or it is retired." } }
            }
        }
        @if let Some(labels) = labels {
            section.card {
                h2 { "Labels" }
                dl.facts { @for label in &labels { dt { (Text(&label.key)) } dd.mono { (Text(&label.value)) } } }
                @if labels.is_empty() { p.muted { "It has none." } }
            }
        }
    };
    Ok(page("Node", full, &main, &aside, &commands))
}

fn page(kind: &str, name: &str, main: &Html, aside: &Html, commands: &Html) -> Page {
    let body = html! {
        h1 { small { (kind) } (Text(name)) }
        div.columns { div { (main) } aside { (aside) section.card { h2 { "Commands" } (commands) } } }
    };
    Page::new(format!("{kind} {name}"), body)
}

fn present(held: &[v1::AddressInfo]) -> Vec<Holding> {
    held.iter()
        .filter_map(|one| {
            Some(Holding::present(&one.space, &one.address, one.allocation.as_ref()?))
        })
        .collect()
}

fn in_use(held: &[v1::AddressInfo]) -> Html {
    let rows = held.iter().filter_map(|one| {
        let v1::Allocation { attachment, pod, netns, made_wall_ms, .. } =
            one.allocation.as_ref()?;
        let address =
            html! { (parts::address(&one.space, &one.address)) (parts::space(&one.space)) };
        Some([
            address,
            parts::holder(pod, attachment, netns),
            parts::node_of(attachment),
            ago(*made_wall_ms),
        ])
    });
    html! {
        section.card {
            h2 { "Addresses in use: " @if held.len() == MOST { "the first " } (held.len()) }
            div.scroll { (table(["Address", "Pod", "Node", "Since"], rows, "It has none now.")) }
        }
    }
}
