//! The first screen: is the cluster well?

use maud::{Html, html};
use quorate_client::Endpoint;
use quorate_ctl_core::doctor::diagnose;
use quorate_ctl_core::doctor::diagnosis::{Diagnosis, Finding, Severity};
use quorate_ctl_core::doctor::survey::{Survey, takes_part};
use quorate_ctl_core::query::replicas::Answer;
use quorate_ctl_core::session::Session;

use crate::link::Query;
use crate::page::Page;
use crate::parts::{Text, ago, command, count};
use crate::{findings, pools};

pub(crate) async fn page(session: &Session, query: &Query) -> Page {
    let survey = Survey::read(session).await;
    let diagnosis = diagnose(&survey);
    let pools = pools::draw(session, &survey, query).await;
    let (urgent, notes): (Vec<_>, Vec<_>) =
        diagnosis.findings().into_iter().partition(|finding| finding.severity >= Severity::Warning);
    let body = html! {
        (verdict(&survey, &diagnosis, urgent.len()))
        div.columns.aside-first[urgent.is_empty()] {
            div {
                @if !urgent.is_empty() {
                    section.card #wrong { h2 { "What is wrong" } @for one in urgent { (findings::draw(one, &survey)) } }
                }
                (pools)
            }
            aside { (checks(&diagnosis, &notes, &survey)) (replicas(&survey)) }
        }
    };
    let is_stale = survey.pools.is_some() && survey.session(session).is_stale();
    Page { is_stale, ..Page::new("Overview", body) }
}

fn verdict(survey: &Survey, diagnosis: &Diagnosis, urgent: usize) -> Html {
    let worst =
        diagnosis.checks.iter().map(|check| check.status).max().unwrap_or(Severity::Unknown);
    let is_complete = diagnosis.checks.iter().all(|check| check.status != Severity::Unknown);
    let allocations = survey
        .statuses()
        .max_by_key(|status| status.applied_index)
        .map(|status| status.allocations);
    html! {
        div.heading {
            h1 {
                i class={ "dot " (worst.word()) } {}
                @match urgent {
                    0 if !is_complete => "Nothing found, but not everything could be checked",
                    0 if worst == Severity::Note => "Nothing is urgent",
                    0 => "All is well",
                    1 => "One thing needs you",
                    _ => { (urgent) " things need you" }
                }
            }
            dl.figures {
                @if let Some(allocations) = allocations { div { dt { "Allocations" } dd { (count(allocations)) } } }
                @if let Some(agents) = &survey.agents { div { dt { "Nodes" } dd { (count(agents.len() as u64)) } } }
                div { dt { "Replicas" } dd { (survey.taking_part()) " of " (survey.replicas.len()) } }
            }
        }
    }
}

fn checks(diagnosis: &Diagnosis, notes: &[&Finding], survey: &Survey) -> Html {
    html! {
        section.card {
            h2 { "Checks" }
            @for one in notes { (findings::draw(one, survey)) }
            ul.checks {
                @for check in &diagnosis.checks {
                    li class={ "tag " (check.status.word()) } title=(check.summary) {
                        @match check.status { Severity::Ok => "✓ ", Severity::Note => "• ", Severity::Unknown => "? ", _ => "! " }
                        (check.check)
                    }
                }
            }
            (command("The same in a terminal", &["doctor"]))
        }
    }
}

fn replicas(survey: &Survey) -> Html {
    html! {
        section.card {
            h2 { "Replicas" }
            ul.replicas { @for (endpoint, answer) in &survey.replicas { li { (replica(endpoint, answer)) } } }
            @if let Some(leader) = survey.leader() {
                p.muted {
                    "Last change of leader: " (ago(leader.leads_since_wall_ms)) ". Cluster version " (leader.cluster_version) "."
                }
            }
        }
    }
}

fn replica(endpoint: &Endpoint, answer: &Answer) -> Html {
    html! {
        @match answer {
            Ok(status) => {
                @let is_well = takes_part(status);
                i.dot.ok[is_well].warning[!is_well] {}
                b { (Text(&status.name)) }
                span.tag.accent[status.role == "leader"] { (Text(if status.role == "unborn" { "no data" } else { &status.role })) }
                span.muted { (Text(&status.version)) }
            }
            Err(error) => {
                i.dot.critical {}
                b { (Text(if endpoint.name.is_empty() { &endpoint.address } else { &endpoint.name })) }
                span.tag.critical title=(Text(&error.message)) { "no answer" }
            }
        }
    }
}
