//! A drawing of calls and faults, with a row for each client. It does not show the whole run, which would be too much
//! to read, but the beginning and the time around each finding.

use std::collections::{BTreeMap, BTreeSet};

use maud::{DOCTYPE, Html, html};

use super::results::Results;
use super::run::{End, Run, seconds};
use crate::client::STRIDE;
use crate::history::event::{Nanos, Process};
use crate::history::operation::{Operation, Outcome};

/// Maximum number of calls in a part. Calls of a finding are always shown.
const CALLS: usize = 800;
/// Maximum number of findings that are shown.
const PARTS: usize = 20;
/// Time shown before and after a finding.
const MARGIN: Nanos = 500_000_000;
/// Of a longer part, only the beginning and the end are shown.
const MAX_LENGTH: Nanos = 20_000_000_000;

/// Height of a row.
const LANE: f64 = 22.0;
/// Width of the clients' names.
const LEFT: f64 = 70.0;
/// Height of the faults' names.
const TOP: f64 = 34.0;
/// Average width per call.
const CALL_WIDTH: f64 = 26.0;

/// The parts of a run that are shown.
#[derive(Debug)]
pub struct Timeline<'a> {
    run: &'a Run,
    /// Calls that appear in findings.
    named: BTreeSet<u64>,
    parts: Vec<Part<'a>>,
}

#[derive(Debug)]
struct Part<'a> {
    title: String,
    from: Nanos,
    to: Nanos,
    operations: Vec<&'a Operation>,
    left_out: usize,
}

impl<'a> Timeline<'a> {
    /// Selects the parts of a run.
    pub fn new(run: &'a Run, results: &Results) -> Timeline<'a> {
        let findings = results.verdicts.iter().flat_map(|verdict| &verdict.findings).take(PARTS);
        let mut named = BTreeSet::new();
        let mut windows: Vec<(Nanos, Nanos, BTreeSet<String>)> = Vec::new();
        for finding in findings {
            named.extend(finding.operations.iter().copied());
            let from = finding.window.0.saturating_sub(MARGIN);
            let to = finding.window.1.saturating_add(MARGIN).min(run.ended).max(from);
            windows.push((from, to, BTreeSet::from([finding.guarantee.clone()])));
        }
        let mut parts = Vec::new();
        for (from, to, guarantees) in merged(windows) {
            let what = guarantees.into_iter().collect::<Vec<_>>().join(", ");
            let title = format!("Findings of {what}");
            if to - from > MAX_LENGTH {
                let half = MAX_LENGTH / 2;
                let (first, last) = (format!("{title}, beginning"), format!("{title}, end"));
                parts.push(Part::new(run, &named, first, from, from + half));
                parts.push(Part::new(run, &named, last, to - half, to));
            } else {
                parts.push(Part::new(run, &named, title, from, to));
            }
        }
        let first = run.operations.get(CALLS - 1).or(run.operations.last());
        let to = first.map_or(0, |operation| run.client_end(operation));
        parts.push(Part::new(run, &named, "The beginning of the run".to_owned(), 0, to));
        Timeline { run, named, parts }
    }

    /// Whether a call is shown, so that a link to it works.
    pub fn shows(&self, index: u64) -> bool {
        self.parts.iter().any(|part| part.operations.iter().any(|o| o.index == index))
    }

    /// Renders the page.
    pub fn page(&self) -> String {
        let mut linked = BTreeSet::new();
        let page = html! {
            (DOCTYPE)
            html lang="en" {
                head {
                    meta charset="utf-8";
                    title { "Timeline" }
                    style { (Html::from_already_escaped_const(STYLE)) }
                }
                body {
                    h1 { "Timeline" }
                    p {
                        "Each row is a client. Each box is a call, from its start until the client got the answer or gave up. "
                        span.ok { "ok" } " " span.fail { "fail" } " " span.info { "info" }
                        ". Calls with a frame appear in a finding. Shaded areas are faults. Point at a box to see its details."
                    }
                    p { a href="report.html" { "The report" } }
                    @for part in &self.parts { (self.part(part, &mut linked)) }
                }
            }
        };
        page.into_string()
    }

    fn part(&self, part: &Part<'a>, linked: &mut BTreeSet<u64>) -> Html {
        let lanes: BTreeMap<u32, f64> = part
            .operations
            .iter()
            .map(|o| lane(o))
            .collect::<BTreeSet<_>>()
            .into_iter()
            .zip(rows())
            .collect();
        let span = seconds(part.to.saturating_sub(part.from)).max(0.001);
        let calls_per_lane = part.operations.len().div_ceil(lanes.len().max(1));
        let calls_per_lane = f64::from(u32::try_from(calls_per_lane).unwrap_or(u32::MAX));
        let width = (calls_per_lane * CALL_WIDTH).clamp(900.0, 30_000.0);
        let x = |time: Nanos| {
            let time = time.clamp(part.from, part.to) - part.from;
            LEFT + seconds(time) / span * width
        };
        let height = lanes.values().fold(TOP, |most, y| most.max(*y)) + LANE;
        html! {
            h2 { (part.title) ": " (format!("{:.2} s to {:.2} s", seconds(part.from), seconds(part.to))) }
            @if part.left_out > 0 { p { (part.left_out) " further calls of this part are not shown." } }
            div.scroll {
                svg width=(px(LEFT + width + 10.0)) height=(px(height)) {
                    @for window in self.run.windows.iter().filter(|w| w.began <= part.to && w.ended >= part.from) {
                        g {
                            title {
                                (window.fault.fault) ": " (window.fault.targets.join(", ")) ". " (window.fault.evidence)
                            }
                            rect.fault x=(px(x(window.began))) y="0" height=(px(height))
                                width=(px((x(window.ended) - x(window.began)).max(1.0))) {}
                            // Names alternate between two heights, so that those of overlapping faults stay readable.
                            text.name x=(px(x(window.began) + 3.0)) y=(12 + 13 * (window.fault.number % 2)) { (window.fault.fault) }
                        }
                    }
                    @for (name, y) in &lanes {
                        text.name x="2" y=(px(y + 14.0)) { "client " (name) }
                    }
                    @for operation in &part.operations {
                        (self.call(operation, lanes[&lane(operation)], x, linked))
                    }
                }
            }
        }
    }

    fn call(
        &self,
        operation: &Operation,
        y: f64,
        x: impl Fn(Nanos) -> f64,
        linked: &mut BTreeSet<u64>,
    ) -> Html {
        let (from, to) = (x(operation.began), x(self.run.client_end(operation)));
        // Several parts may show the same call, but only one can have the id for links.
        let id = linked.insert(operation.index).then(|| format!("op-{}", operation.index));
        let named = if self.named.contains(&operation.index) { " named" } else { "" };
        let class = format!("{}{named}", End::of(&operation.outcome).name());
        html! {
            g id=[id] class=(class) {
                title { (describe(self.run, operation)) }
                rect x=(px(from)) y=(px(y)) width=(px((to - from).max(3.0))) height=(px(LANE - 4.0)) rx="2" {}
            }
        }
    }
}

impl<'a> Part<'a> {
    fn new(run: &'a Run, named: &BTreeSet<u64>, title: String, from: Nanos, to: Nanos) -> Part<'a> {
        let within: Vec<&Operation> = run
            .operations
            .iter()
            .filter(|operation| operation.began <= to && run.client_end(operation) >= from)
            .collect();
        let all = within.len();
        let mut left = CALLS;
        let keep = |operation: &&&Operation| {
            if left > 0 {
                left -= 1;
                return true;
            }
            named.contains(&operation.index)
        };
        let operations: Vec<&Operation> = within.iter().filter(keep).copied().collect();
        Part { title, from, to, left_out: all - operations.len(), operations }
    }
}

/// Merges overlapping windows.
fn merged(
    mut windows: Vec<(Nanos, Nanos, BTreeSet<String>)>,
) -> Vec<(Nanos, Nanos, BTreeSet<String>)> {
    windows.sort();
    let mut all: Vec<(Nanos, Nanos, BTreeSet<String>)> = Vec::new();
    for (from, to, guarantees) in windows {
        match all.last_mut() {
            Some((_, end, others)) if from <= *end => {
                *end = (*end).max(to);
                others.extend(guarantees);
            }
            _ => all.push((from, to, guarantees)),
        }
    }
    all
}

/// Row of a client. It stays the same when the client continues under another process number.
fn lane(operation: &Operation) -> u32 {
    match operation.process {
        Process::Client(number) => number % STRIDE,
        Process::Nemesis(_) => STRIDE,
    }
}

fn rows() -> impl Iterator<Item = f64> {
    std::iter::successors(Some(TOP), |y| Some(y + LANE))
}

fn px(value: f64) -> String {
    format!("{value:.1}")
}

/// Describes a call with its answer.
pub fn describe(run: &Run, operation: &Operation) -> String {
    let json = |value: &serde_json::Result<String>| match value {
        Ok(text) => text.clone(),
        Err(error) => error.to_string(),
    };
    let end = match &operation.outcome {
        Outcome::Ok(answer) => format!("ok {}", json(&serde_json::to_string(answer))),
        Outcome::Fail(refused) => format!("fail {} {}", refused.reason, refused.message),
        Outcome::Unknown(why) => format!("info {why}"),
    };
    format!(
        "{} at {:.3} s for {:.1} ms\n{}\n{end}",
        operation.index,
        seconds(operation.began),
        seconds(run.client_end(operation).saturating_sub(operation.began)) * 1e3,
        json(&serde_json::to_string(&operation.call)),
    )
}

const STYLE: &str = "
:root { color-scheme: light dark; --ok: #2f8f5b; --fail: #d98a1f; --info: #c83e4d; }
body { font: 15px/1.5 system-ui, sans-serif; margin: 2rem; }
h1 { font-size: 1.4rem; } h2 { font-size: 1.05rem; margin-top: 2rem; }
.scroll { overflow-x: auto; border: 1px solid #8886; }
.name { font-size: 11px; fill: currentColor; }
.fault { fill: currentColor; opacity: .1; }
g.ok rect { fill: var(--ok); } g.fail rect { fill: var(--fail); } g.info rect { fill: var(--info); }
g.named rect { stroke: currentColor; stroke-width: 2; }
g:target rect { stroke: currentColor; stroke-width: 4; }
g:hover rect { opacity: .75; }
span.ok { color: var(--ok); } span.fail { color: var(--fail); } span.info { color: var(--info); }
";
