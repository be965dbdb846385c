//! Table of outcomes and waiting times over the time of a run.

use std::collections::BTreeSet;

use maud::{Html, html};
use quorate_testbed::latency::summary;

use super::run::{End, Run, seconds};
use crate::history::event::Nanos;
use crate::history::operation::Operation;

/// Maximum number of rows.
const PARTS: u64 = 20;
const SECOND: Nanos = 1_000_000_000;

/// One row: the calls that were answered or given up in a part of the run.
#[derive(Debug, PartialEq)]
struct Part {
    from: Nanos,
    to: Nanos,
    /// Number of calls by outcome, in the order of [`End::ALL`].
    ends: [usize; 3],
    p50_ms: f64,
    max_ms: f64,
    /// Faults during this part.
    faults: BTreeSet<String>,
}

/// Renders the table.
pub(super) fn table(run: &Run) -> Html {
    html! {
        div.scroll { table {
            thead { tr {
                th { "seconds" }
                @for end in End::ALL { th { (end.name()) } }
                th { "median wait" } th { "longest wait" } th { "faults" }
            } }
            tbody {
                @for part in parts(run) {
                    tr {
                        td.when { (format!("{:.0} to {:.0}", seconds(part.from), seconds(part.to))) }
                        @for count in part.ends { td { (count) } }
                        td { (format!("{:.1} ms", part.p50_ms)) }
                        td { (format!("{:.1} ms", part.max_ms)) }
                        td { (part.faults.into_iter().collect::<Vec<_>>().join(", ")) }
                    }
                }
            }
        } }
    }
}

/// Divides the run into equal parts of whole seconds.
fn parts(run: &Run) -> Vec<Part> {
    let length = run.ended.div_ceil(SECOND).div_ceil(PARTS).max(1) * SECOND;
    let starts = (0..=run.ended / length).map(|number| number * length);
    starts.map(|from| part(run, from, from + length)).collect()
}

fn part(run: &Run, from: Nanos, to: Nanos) -> Part {
    let within = |o: &&Operation| (from..to).contains(&run.client_end(o));
    let operations: Vec<&Operation> = run.operations.iter().filter(within).collect();
    let count = |end| operations.iter().filter(|o| End::of(&o.outcome) == end).count();
    let waited =
        |o: &&Operation| std::time::Duration::from_nanos(run.client_end(o).saturating_sub(o.began));
    let waits = summary(operations.iter().map(waited));
    let in_force = run.windows.iter().filter(|w| w.began < to && w.ended >= from);
    Part {
        from,
        to,
        ends: End::ALL.map(count),
        p50_ms: waits.p50_ms,
        max_ms: waits.max_ms,
        faults: in_force.map(|window| window.fault.fault.clone()).collect(),
    }
}
