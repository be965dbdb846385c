//! The first screen: is the cluster well?

use maud::{Markup, html};
use quorate_client::Endpoint;
use quorate_ctl_core::doctor::diagnose;
use quorate_ctl_core::doctor::diagnosis::{Diagnosis, Finding, Severity};
use quorate_ctl_core::doctor::survey::Survey;
use quorate_ctl_core::query::replicas::Answer;
use quorate_ctl_core::replicas::progress;
use quorate_ctl_core::session::Session;
use quorate_ctl_core::view::cluster::ClusterError;

use crate::link::{self, Query};
use crate::page::Page;
use crate::parts::{Text, ago, command, count};
use crate::pools;

/// Most subjects of a finding.
const MAX_SUBJECTS: usize = 4;

pub(crate) async fn page(session: &Session, query: &Query) -> Page {
    let survey = Survey::read(session).await;
    let diagnosis = diagnose(&survey);
    let pools = pools::draw(session, &survey, query).await;
    let body = html! {
        (verdict(&survey, &diagnosis))
        (recovery(&survey))
        div.columns.aside-first {
            (pools)
            aside { (findings(&diagnosis)) (replicas(&survey)) }
        }
    };
    let is_stale = survey.pools.is_some() && survey.session(session).is_stale();
    Page { is_stale, ..Page::new("Overview", body) }.every(5)
}

fn verdict(survey: &Survey, diagnosis: &Diagnosis) -> Markup {
    let findings = diagnosis.findings();
    let urgent = findings.iter().filter(|finding| finding.severity >= Severity::Warning).count();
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
                div { dt { "Replicas" } dd { (survey.statuses().count()) " of " (survey.replicas.len()) } }
            }
        }
    }
}

/// The progress of a recovery, from the loss of the disks on. Nothing at other times.
fn recovery(survey: &Survey) -> Markup {
    let verdict = survey.cluster().verdict().err();
    let loss = verdict.as_ref().and_then(|error| match error.of_part()? {
        ClusterError::Unborn => {
            Some("No replica has data. If Quorate was in use here, its disks are lost.")
        }
        ClusterError::DisksLost { .. } => Some("A majority of the replicas has lost its disks."),
        _ => None,
    });
    html! {
        @if loss.is_some() || survey.reports.is_some() {
            section.card.recovery {
                h2 { "Recovery" }
                @if let Some(loss) = loss { p { b { (loss) } } }
                @if let Some(reports) = &survey.reports {
                    p { b { (Text(&progress(reports))) } }
                    progress value=(reports.done.len()) max=(reports.all().len().max(1)) aria-label="Nodes that have reported" {}
                }
                p { "Running pods keep their addresses. New pods get none until the recovery ends." }
                (command("Unless the controller is at work, run", &["recover"]))
            }
        }
    }
}

fn findings(diagnosis: &Diagnosis) -> Markup {
    html! {
        section.card {
            h2 { "Checks" }
            @for one in diagnosis.findings() { (finding(one)) }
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

fn finding(finding: &Finding) -> Markup {
    html! {
        div class={ "finding " (finding.severity.word()) } {
            b { @if finding.severity == Severity::Note { "Note: " } (sentence(finding.problem)) }
            ul {
                @for subject in finding.subjects.iter().take(MAX_SUBJECTS) { li { (sentence(subject)) } }
                @if finding.subjects.len() > MAX_SUBJECTS { li { "and " (finding.subjects.len() - MAX_SUBJECTS) " more" } }
            }
            a href=(link::manual(finding.page)) { "What to do" }
        }
    }
}

/// A text with our commands in backticks. Other backticks are part of a name.
fn sentence(text: &str) -> Markup {
    let mut pieces = text.split("`quorate");
    html! {
        (Text(pieces.next().unwrap_or_default()))
        @for piece in pieces {
            @match piece.split_once('`').filter(|(call, _)| call.contains(' ')) {
                Some((call, rest)) => { code { "quorate" (Text(call)) } (Text(rest)) }
                None => { "`quorate" (Text(piece)) }
            }
        }
    }
}

fn replicas(survey: &Survey) -> Markup {
    let leader =
        survey.statuses().filter(|status| status.role == "leader").max_by_key(|status| status.term);
    html! {
        section.card {
            h2 { "Replicas" }
            ul.replicas { @for (endpoint, answer) in &survey.replicas { li { (replica(endpoint, answer)) } } }
            @if let Some(leader) = leader {
                p.muted {
                    "Last change of leader: " (ago(leader.leads_since_wall_ms)) ". Cluster version " (leader.cluster_version) "."
                }
            }
        }
    }
}

fn replica(endpoint: &Endpoint, answer: &Answer) -> Markup {
    html! {
        @match answer {
            Ok(status) => {
                @let is_well = ["leader", "follower", "learner"].contains(&status.role.as_str());
                i.dot.ok[is_well].warning[!is_well] {}
                b { (Text(&status.name)) }
                span.tag.accent[status.role == "leader"] { (Text(&status.role)) }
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
