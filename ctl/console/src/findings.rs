//! The findings of `doctor`, for the first screen.

use maud::{Html, html};
use quorate_ctl_core::doctor::diagnosis::{Finding, Severity};
use quorate_ctl_core::doctor::problems::{DUPLICATES, IN_BACKUP, RECOVERING};
use quorate_ctl_core::doctor::survey::Survey;
use quorate_ctl_core::view::duplicate::{Duplicates, doubt_about, to_delete};

use crate::link;
use crate::parts::{self, Text, command_line, count, table};

/// Most subjects of a finding.
const MAX_SUBJECTS: usize = 8;

/// One finding: what is wrong, with whom, and what to do.
pub(crate) fn draw(finding: &Finding, survey: &Survey) -> Html {
    let duplicates =
        survey.duplicates.as_ref().filter(|_| finding.is(&DUPLICATES) || finding.is(&IN_BACKUP));
    // A full bar would be wrong: the recovery then waits for nodes that the cluster does not know, or for a person.
    let reports =
        survey.reports.as_ref().filter(|it| finding.is(&RECOVERING) && !it.silent.is_empty());
    html! {
        div class={ "finding " (finding.severity.word()) } {
            b { @if finding.severity == Severity::Note { "Note: " } (sentence(finding.problem)) }
            @if let Some(duplicates) = duplicates {
                (duplicates_table(duplicates, finding.is(&DUPLICATES), survey))
            } @else {
                ul {
                    @for subject in finding.subjects.iter().take(MAX_SUBJECTS) { li { (sentence(subject)) } }
                    @if finding.subjects.len() > MAX_SUBJECTS { li { "and " (finding.subjects.len() - MAX_SUBJECTS) " more" } }
                }
            }
            @if let Some(reports) = reports {
                progress value=(reports.done.len()) max=(reports.all().len().max(1)) aria-label="Nodes that have reported" {}
            }
            @if let Some(arguments) = finding.command.as_ref().and_then(|line| line.strip_prefix("quoratectl ")) {
                (command_line("Run", &html! { " " span { (Text(arguments)) } }))
            }
            p { a href=(link::manual(finding.page)) { @if finding.command.is_some() { "More in the manual" } @else { "What to do" } } }
        }
    }
}

/// One row for each pod of the addresses that several running pods have, or else of the other duplicates.
fn duplicates_table(duplicates: &Duplicates, running: bool, survey: &Survey) -> Html {
    let reporting = &survey.reporting_nodes();
    let listed = duplicates.listed.iter().filter(|one| to_delete(&one.users).is_some() == running);
    let rows = listed.flat_map(|one| {
        let unwanted = to_delete(&one.users);
        one.users.iter().map(move |user| {
            [
                html! { (parts::address(&user.space, &user.address)) (parts::space(&user.space)) },
                html! {
                    (parts::pod(&user.pod, &user.attachment))
                    @if Some(user) == unwanted { " " span.tag.critical { "delete this pod" } }
                },
                parts::node_of(&user.attachment),
                html! { @if let Some(doubt) = doubt_about(user, reporting) { span.muted { (doubt) } } },
            ]
        })
    });
    html! {
        div.scroll.duplicates { (table(["Address", "Pod", "Node", "Remark"], rows, "")) }
        @if running && duplicates.omitted() > 0 { p.muted { (count(duplicates.omitted())) " more addresses are not listed." } }
    }
}

/// A text with our commands in backticks. Other backticks are part of a name.
fn sentence(text: &str) -> Html {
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
