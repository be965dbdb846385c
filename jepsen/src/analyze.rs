//! Checks a history: at the end of its run, or again later.

use std::path::Path;

use anyhow::{Result, ensure};

use crate::checker::{Checker, Outcome, Subject, Verdict, evidence, listings};
use crate::ending::Ending;
use crate::history::event::Event;
use crate::history::operation::pair;
use crate::history::store::Store;
use crate::plan::Plan;
use crate::report::results::Results;
use crate::report::run::Run;
use crate::{report, workload};

/// The file with the plan of a run, beside the history.
pub const PLAN: &str = "plan.json";
/// The file with the [`Ending`] of a run.
pub const ENDING: &str = "ending.json";

/// Checks a stored history again, and rewrites its results and reports.
///
/// # Errors
/// The folder is not that of a run, or its workload is unknown.
pub fn analyze(folder: &Path) -> Result<Results> {
    let store = Store::open(folder)?;
    let plan: Plan = store.read_json(PLAN)?;
    let ending = store.read_json(ENDING)?;
    let events = store.read_history()?;
    let checkers = workload::named(&plan.workload)?.checkers;
    check(&store, &plan, &events, &ending, checkers)
}

/// Checks a history, and writes results and reports.
///
/// # Errors
/// The history is incomplete, or the results cannot be written.
pub fn check(
    store: &Store,
    plan: &Plan,
    events: &[Event],
    ending: &Ending,
    checkers: &[Checker],
) -> Result<Results> {
    check_complete(events, ending)?;
    let (operations, windows) = pair(events)?;
    let subject = Subject { plan, operations: &operations, windows: &windows };
    let mut verdicts = run_all(subject, checkers);
    verdicts.push(listings::check(subject));
    verdicts.push(evidence::check(subject));
    verdicts.extend(ending.verdict(events.last().map_or(0, |event| event.time)));
    let run = Run::new(plan, events, operations, windows);
    let results = Results::new(&run, verdicts, ending.failed.clone());
    report::write(store, &run, &results)?;
    Ok(results)
}

/// Checks that all recorded events are there, in their order. Checkers would not notice missing ones.
fn check_complete(events: &[Event], ending: &Ending) -> Result<()> {
    let (count, recorded) = (events.len() as u64, ending.events);
    ensure!(count == recorded, "the history has {count} events, and {recorded} were recorded");
    let mut before = 0;
    for (index, event) in (0u64..).zip(events) {
        ensure!(event.index == index, "event {index} of the history is numbered {}", event.index);
        ensure!(event.time >= before, "event {index} is earlier than the one before it");
        before = event.time;
    }
    Ok(())
}

/// Runs all checkers at the same time, and returns their verdicts in order.
fn run_all(subject: Subject<'_>, checkers: &[Checker]) -> Vec<Verdict> {
    std::thread::scope(|scope| {
        let running: Vec<_> =
            checkers.iter().map(|checker| scope.spawn(move || checker(subject))).collect();
        running
            .into_iter()
            .map(|checker| checker.join().unwrap_or_else(|_panic| panicked()))
            .collect()
    })
}

/// The verdict of a checker that panicked, which proves nothing.
fn panicked() -> Verdict {
    Verdict {
        checker: "a checker".to_owned(),
        outcome: Outcome::Unknown,
        findings: Vec::new(),
        note: "it panicked; the output of the run says why".to_owned(),
        counts: std::collections::BTreeMap::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::call::{Call, Read};
    use crate::history::event::{Process, What};

    fn history() -> (Vec<Event>, Ending) {
        let call = |pool: &str| Call::List { pool: pool.to_owned(), read: Read::default() };
        let event = |index: u64| Event {
            index,
            time: 10 * index,
            process: Process::Client(u32::try_from(index).unwrap()),
            what: What::Invoke(call("p")),
        };
        ((0..5).map(event).collect(), Ending { events: 5, ..Ending::default() })
    }

    #[test]
    fn an_incomplete_history_is_refused() {
        let (events, ending) = history();
        check_complete(&events, &ending).unwrap();
        for kept in 0..events.len() {
            check_complete(&events[..kept], &ending).unwrap_err();
            let mut gap = events.clone();
            gap.remove(kept);
            check_complete(&gap, &ending).unwrap_err();
            check_complete(&gap, &Ending { events: 4, ..Ending::default() })
                .map_or_else(drop, |()| assert_eq!(kept, 4, "only the last leaves no gap"));
        }
        let mut swapped = events.clone();
        swapped.swap(1, 2);
        check_complete(&swapped, &ending).unwrap_err();
        let mut back = events;
        back[3].time = 1;
        check_complete(&back, &ending).unwrap_err();
    }
}
