//! The screen of all nodes: silent agents, waiting spools, and what agents keep.

use std::collections::BTreeSet;

use maud::{Html, html};
use quorate_ctl_core::error::Result;
use quorate_ctl_core::query;
use quorate_ctl_core::session::Session;
use quorate_ctl_core::view::findings::{OUTDATED_MS, because, deletion_of, findings_of};
use quorate_proto::v1::{AgentInfo, Node};
use quorate_text::duration::roughly;

use crate::link::{self, Query};
use crate::page::Page;
use crate::parts::{self, Text, command, table};

/// Most nodes and most kept attachments on the screen.
const MOST: usize = 200;

pub(crate) async fn page(session: &Session, query: &Query) -> Result<Page> {
    if session.is_stale() {
        return Ok(Page::new(
            "Nodes",
            html! { h1 { "Nodes" } p { "Only a leader has the reports of the agents." } },
        ));
    }
    let mut agents = query::agents(session, None).await?;
    let clusters = clusters(&agents, query);
    agents.retain(|agent| query::is_in(&agent.node, query.get("cluster")));
    agents.sort_by_key(|agent| trouble(agent).is_none());
    let troubled = agents.iter().filter_map(trouble).count();
    let rows = agents.iter().take(MOST).map(|agent| {
        [
            parts::node(agent.node.as_ref()),
            state(agent),
            reported(agent),
            spool(agent),
            version(agent),
        ]
    });
    let body = html! {
        div.heading {
            h1 { "Nodes" }
            dl.figures { div { dt { "All" } dd { (agents.len()) } } div { dt { "To look at" } dd.warning[troubled > 0] { (troubled) } } }
        }
        (clusters)
        (kept(&agents))
        section.card {
            h2 { "Agents" }
            p.muted { "A spool has the releases of a node that the cluster has not confirmed yet." }
            (table(["Node", "State", "Reported", "Spool", "Version"], rows, "No node has called yet."))
            @if agents.len() > MOST { p.muted { "These are the first " (MOST) ". The search finds the others." } }
        }
    };
    Ok(Page::new("Nodes", body))
}

/// Links to the nodes of each Kubernetes cluster, if there are several.
fn clusters(agents: &[AgentInfo], query: &Query) -> Html {
    let names: BTreeSet<&str> =
        agents.iter().filter_map(|agent| Some(&*agent.node.as_ref()?.cluster)).collect();
    html! {
        @if names.len() > 1 {
            p {
                "Kubernetes cluster:"
                @for name in std::iter::once("").chain(names).take(MOST) {
                    @let label = Text(if name.is_empty() { "all" } else { name });
                    @if name.is_empty() { " " } @else { " · " }
                    @if name == query.get("cluster") { strong { (label) } } @else { a href=(query.with("cluster", name)) { (label) } }
                }
            }
        }
    }
}

/// The agents of one node or of all. Only a leader has their statuses, so a stale session gets none.
pub(crate) async fn agents(session: &Session, node: Option<&Node>) -> Result<Vec<AgentInfo>> {
    if session.is_stale() { Ok(Vec::new()) } else { query::agents(session, node).await }
}

/// Whether its machine runs again, although it is retired.
pub(crate) fn is_retired(agent: &AgentInfo) -> bool {
    !agent.retired_machine.is_empty() && !is_silent(agent)
}

/// Whether it has had the time to report, and has not.
pub(crate) fn may_be_dead(agent: &AgentInfo) -> bool {
    agent.age_ms >= OUTDATED_MS || deletion_of(agent).is_some() && !agent.is_heard
}

fn is_silent(agent: &AgentInfo) -> bool {
    agent.status.is_none() || agent.age_ms >= OUTDATED_MS
}

/// What is wrong with a node, if anything.
fn trouble(agent: &AgentInfo) -> Option<&'static str> {
    let status = match &agent.status {
        _ if deletion_of(agent).is_some() => return Some("gone from Kubernetes"),
        _ if is_retired(agent) => return Some("retired"),
        _ if agent.age_ms >= OUTDATED_MS => return agent.has_addresses.then_some("silent"),
        None => return agent.has_addresses.then_some("no report yet"),
        Some(status) => status,
    };
    let findings = status.findings.as_ref();
    let troubles = [
        (status.incarnation_mismatch, "other incarnation"),
        (status.ledger_differences > 0, "ledger differs"),
        (!status.ready, "not ready"),
        (status.enrolled && !status.certificate_problem.is_empty(), "certificate not renewed"),
        (!status.dra_problem.is_empty(), "DRA problem"),
        (status.spool.is_none_or(|spool| spool.entries > 0 || spool.set_aside > 0), "spool waits"),
        (findings.is_some_and(|found| found.runtime_missing), "no runtime"),
        (findings.is_some_and(|found| !found.attachments.is_empty()), "keeps addresses"),
    ];
    troubles.into_iter().find_map(|(has, name)| has.then_some(name))
}

fn state(agent: &AgentInfo) -> Html {
    html! {
        @match trouble(agent) {
            Some(trouble) => span.tag.warning { (trouble) },
            None if agent.status.is_none() && !may_be_dead(agent) => span.tag { "unknown" },
            None if is_silent(agent) => span.tag { "silent, holds nothing" },
            None => span.tag.ok { "ok" },
        }
    }
}

fn reported(agent: &AgentInfo) -> Html {
    html! { @if agent.status.is_some() { (roughly(agent.age_ms)) " ago" } @else { "not in the last " (roughly(agent.age_ms.min(3_600_000))) } }
}

fn version(agent: &AgentInfo) -> Html {
    html! { @if let Some(status) = &agent.status { (Text(&status.version)) } }
}

fn spool(agent: &AgentInfo) -> Html {
    html! {
        @match agent.status.as_ref().map(|status| status.spool) {
            None => {},
            Some(None) => "cannot be read",
            Some(Some(spool)) => {
                @if spool.entries == 0 { "empty" } @else { (spool.entries) " waiting, for up to " (roughly(spool.oldest_age_s.saturating_mul(1_000))) }
                @if spool.set_aside > 0 { ", " (spool.set_aside) " set aside" }
            }
        }
    }
}

/// The agent of one node.
pub(crate) fn agent(agent: &AgentInfo) -> Html {
    html! {
        section.card {
            h2 { "Agent" }
            dl.facts {
                dt { "State" } dd { (state(agent)) }
                @if let Some(deletion) = deletion_of(agent) { dt { "In Kubernetes" } dd { (Text(&deletion)) } }
                dt { "Reported" } dd { (reported(agent)) }
                @if agent.status.is_some() { dt { "Spool" } dd { (spool(agent)) } dt { "Version" } dd { (version(agent)) } }
            }
            @if trouble(agent).is_some() { p { a href=(link::manual("alerts-nodes.md")) { "What to do" } } }
        }
    }
}

/// The addresses whose containers may be gone, if there are any.
pub(crate) fn kept(agents: &[AgentInfo]) -> Html {
    let all =
        || agents.iter().filter_map(findings_of).flat_map(|(findings, _)| &findings.attachments);
    let rows = all().take(MOST).map(|one| {
        // A finding does not name its space; the search does.
        let addresses = html! { @for address in &one.addresses { a.mono href=(link::to("search", [("q", address.as_str())])) { (Text(address)) } " " } };
        let why = html! { @if one.release { "will be released: " } (because(&one.reason)) };
        [addresses, parts::holder(&one.pod, &one.attachment, &one.netns), parts::node_of(&one.attachment), why]
    });
    html! {
        @if all().next().is_some() {
            section.card {
                h2 { "Kept without a running pod: " (all().count()) }
                div.scroll { (table(["Address", "Pod", "Node", "Why"], rows, "")) }
                p { a href=(link::manual("monitoring.md#why-the-agent-keeps-an-address")) { "What each reason means" } }
                (command("List all of them", &["leaks"]))
            }
        }
    }
}
