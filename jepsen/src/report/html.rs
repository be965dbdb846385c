//! The report of a run: a single page without external resources that starts with the verdict.

use maud::{DOCTYPE, Html, html};

use super::over_time;
use super::results::{Results, nemesis_label, outcome_text};
use super::run::{Run, seconds};
use super::timeline::{Timeline, describe};
use crate::checker::{Finding, Verdict};

/// Maximum number of findings shown per checker. All are in `results.json`.
const FINDINGS: usize = 50;
/// Maximum number of calls shown per finding.
const CALLS: usize = 12;

/// Renders the page.
pub fn page(run: &Run, results: &Results, timeline: &Timeline<'_>) -> String {
    let title = format!("{}: {}", results.verdict_text(), results.plan.workload);
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) }
                style { (Html::from_already_escaped_const(STYLE)) }
            }
            body {
                header class=(format!("verdict code-{}", results.exit_code())) {
                    h1 { (results.verdict_text()) }
                    p { (explanation(results)) }
                    @if let Some(failed) = &results.failed { p { "The test itself failed: " (failed) } }
                }
                (what_was_run(results))
                (findings(run, results, timeline))
                (checkers(&results.verdicts))
                (faults(results))
                h2 { "Calls over time" }
                (over_time::table(run))
                (calls(results))
                h2 { "Files" }
                p {
                    a href="timeline.html" { "timeline" } " · "
                    a href="results.json" { "results.json" } " · "
                    a href="history.jsonl" { "history.jsonl" } " · "
                    a href="plan.json" { "plan.json" } " · "
                    a href="logs" { "logs of the replicas" }
                }
            }
        }
    };
    page.into_string()
}

/// Explains the verdict in a sentence.
fn explanation(results: &Results) -> String {
    let broken = results.broken();
    match results.exit_code() {
        0 => "All checked guarantees hold.".to_owned(),
        1 => format!("Broken guarantees: {}.", broken.join(", ")),
        2 => "This run proves nothing.".to_owned(),
        _ => "The test itself failed. This says nothing about the service.".to_owned(),
    }
}

fn what_was_run(results: &Results) -> Html {
    let plan = &results.plan;
    let total = results.total();
    html! {
        h2 { "What was run" }
        p {
            "Workload " b { (plan.workload) } " on " (plan.replicas) " replicas for " (plan.seconds)
            " s at " (plan.rate) " calls per second, with faults " b { (nemesis_label(plan)) }
            " (at most " (plan.overlap) " at a time), seed " (plan.seed) ". "
            (total.ok) " calls succeeded, " (total.fail) " were refused, " (total.info)
            " have an unknown outcome. " (results.faults.len()) " faults, "
            (results.in_force()) " of them certainly in force."
        }
        @if let Some(bug) = &plan.planted { p { "The binaries contain the deliberate bug " b { (bug) } "." } }
        pre { (results.repeat) }
    }
}

fn checkers(verdicts: &[Verdict]) -> Html {
    html! {
        h2 { "Checkers" }
        div.scroll { table {
            thead { tr { th { "checker" } th { "outcome" } th { "checked" } th { "note" } } }
            tbody {
                @for verdict in verdicts {
                    tr {
                        td { (verdict.checker) }
                        td { (outcome_text(verdict.outcome)) }
                        td {
                            (verdict.counts.iter().map(|(what, n)| format!("{n} {what}")).collect::<Vec<_>>().join(", "))
                        }
                        td { div.note { (verdict.note) } }
                    }
                }
            }
        } }
    }
}

fn findings(run: &Run, results: &Results, timeline: &Timeline<'_>) -> Html {
    let any = results.verdicts.iter().any(|verdict| !verdict.findings.is_empty());
    html! {
        @if any { h2 { "Findings" } }
        @for verdict in &results.verdicts {
            @for finding in verdict.findings.iter().take(FINDINGS) {
                (one_finding(run, verdict, finding, timeline))
            }
            @if verdict.findings.len() > FINDINGS {
                p { "And " (verdict.findings.len() - FINDINGS) " more of " (verdict.checker) ", in " a href="results.json" { "results.json" } "." }
            }
        }
    }
}

fn one_finding(run: &Run, verdict: &Verdict, finding: &Finding, timeline: &Timeline<'_>) -> Html {
    let shown = finding.operations.iter().take(CALLS);
    let operation = |index: &u64| {
        let at = run.operations.binary_search_by_key(index, |operation| operation.index).ok()?;
        run.operations.get(at)
    };
    html! {
        section.finding {
            h3 { (finding.guarantee) " by " (verdict.checker) }
            p { (finding.what) }
            p.small { (format!("{:.3} s to {:.3} s", seconds(finding.window.0), seconds(finding.window.1))) }
            @for index in shown {
                @let text = operation(index).map_or_else(|| index.to_string(), |o| describe(run, o));
                @if timeline.shows(*index) {
                    a href=(format!("timeline.html#op-{index}")) { "operation " (index) }
                } @else {
                    span { "operation " (index) }
                }
                pre { (text) }
            }
            @if finding.operations.len() > CALLS {
                p { "And " (finding.operations.len() - CALLS) " more operations." }
            }
        }
    }
}

fn faults(results: &Results) -> Html {
    html! {
        h2 { "Faults" }
        @if results.faults.is_empty() { p { "None." } }
        @else {
            div.scroll { table {
                thead { tr { th { "fault" } th { "affected" } th { "time" } th { "in force" } th { "evidence" } } }
                tbody {
                    @for fault in &results.faults {
                        tr {
                            td { (fault.name) }
                            td { (fault.targets.join(", ")) }
                            td.when { (format!("{:.1} to {:.1} s", fault.began_s, fault.ended_s)) }
                            td { @if fault.in_force { "yes" } @else { b { "no" } } }
                            td { (fault.evidence) }
                        }
                    }
                }
            } }
        }
    }
}

fn calls(results: &Results) -> Html {
    html! {
        h2 { "Calls" }
        div.scroll { table {
            thead { tr { th { "call" } th { "ok" } th { "fail" } th { "info" } } }
            tbody {
                @for (name, tally) in &results.calls {
                    tr { td { (name) } td { (tally.ok) } td { (tally.fail) } td { (tally.info) } }
                }
            }
        } }
    }
}

const STYLE: &str = "
:root { color-scheme: light dark; }
body { font: 16px/1.55 system-ui, sans-serif; margin: 0 auto; max-width: 62rem; padding: 1rem 1.5rem 4rem; }
h2 { font-size: 1.2rem; margin: 2.2rem 0 .5rem; } h3 { font-size: 1rem; margin: 0; }
.verdict { border-left: .5rem solid #8888; padding: .2rem 1rem; margin-top: 1rem; }
.verdict h1 { font-size: 2rem; margin: 0; } .verdict p { margin: .3rem 0; }
.code-0 { border-color: #2f8f5b; } .code-1 { border-color: #c83e4d; } .code-2, .code-3 { border-color: #d98a1f; }
pre { background: #8882; padding: .5rem .8rem; overflow-x: auto; font-size: .85rem; white-space: pre-wrap; overflow-wrap: anywhere; margin: .4rem 0; }
.scroll { overflow-x: auto; }
table { border-collapse: collapse; font-size: .9rem; } th, td { text-align: left; padding: .25rem .9rem .25rem 0; border-bottom: 1px solid #8884; vertical-align: top; }
td.when { white-space: nowrap; } .note { white-space: pre-line; max-height: 12rem; overflow-y: auto; }
.small { font-size: .85rem; opacity: .8; }
.finding { border-left: .25rem solid #c83e4d; padding-left: 1rem; margin: 1rem 0; }
";
