//! The last lines of a run's output: what failed, why that is wrong, and how to see it again.

use std::fmt::Write;

use anyhow::Result;

use crate::judge::coverage::Coverage;
use crate::judge::{Finding, promise};
use crate::plan::Plan;
use crate::run::{RunReport, RunVerdict};
use crate::timeline::clock;

/// Findings of one guarantee that are shown here; the timeline has all of them.
const SHOWN: usize = 5;

/// The summary of a run.
///
/// # Errors
/// The plan cannot be written as JSON.
pub fn of(report: &RunReport) -> Result<String> {
    let mut coverage = Coverage::default();
    coverage.add(&report.events);
    let mut out = coverage.to_string();
    if report.verdict() == RunVerdict::Valid {
        writeln!(out, "PASSED: no guarantee was broken")?;
    }
    for missing in crate::saved::missing(report) {
        writeln!(out, "NOT REACHED with this seed: {missing}")?;
    }
    let mut guarantees: Vec<&str> = Vec::new();
    for finding in &report.findings {
        if !guarantees.contains(&finding.guarantee) {
            guarantees.push(finding.guarantee);
        }
    }
    for guarantee in guarantees {
        let found = report.findings.iter().filter(|finding| finding.guarantee == guarantee);
        broken(&mut out, guarantee, &found.collect::<Vec<_>>())?;
    }
    if let Some(why) = &report.aborted {
        writeln!(out, "FAILED: the run was aborted: {why}")?;
    }
    if report.verdict() != RunVerdict::Valid {
        see_again(&mut out, &report.plan)?;
    }
    let (events, polls) = (report.events.len(), report.polls);
    writeln!(out, "hash {:016x}, {events} events, {polls} polls", report.hash)?;
    Ok(out)
}

fn broken(out: &mut String, guarantee: &str, found: &[&Finding]) -> Result<()> {
    writeln!(out, "FAILED: {guarantee} is broken. This must hold: {}", promise(guarantee))?;
    for finding in found.iter().take(SHOWN) {
        writeln!(out, "  at {} s: {}", clock(finding.at).trim_start(), finding.message)?;
    }
    if found.len() > SHOWN {
        writeln!(out, "  and {} more", found.len() - SHOWN)?;
    }
    Ok(())
}

fn see_again(out: &mut String, plan: &Plan) -> Result<()> {
    let seed = plan.seed;
    if *plan == Plan::draw(seed) {
        writeln!(out, "To see it again:         make sim SEED={seed}")?;
        writeln!(out, "To see every event:      make sim SEED={seed} ARGS=--all")?;
        writeln!(out, "To find a smaller run:   make sim SEED={seed} ARGS=--shrink")?;
    } else {
        writeln!(out, "To see it again, save the next line as plan.json and run")?;
        writeln!(out, "make sim ARGS=\"--plan plan.json\"")?;
        writeln!(out, "{}", serde_json::to_string(plan)?)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(plan: Plan) -> RunReport {
        let finding = |at| Finding {
            guarantee: "G1",
            at,
            calls: Vec::new(),
            message: "a and b use 10.7.0.1 at the same time".to_owned(),
        };
        let findings = (1..=7).map(|at| finding(at * 1_000_000_000)).collect();
        RunReport { plan, hash: 1, events: Vec::new(), findings, polls: 2, aborted: None }
    }

    #[test]
    fn a_failed_run_says_what_failed_why_it_is_wrong_and_how_to_see_it_again() {
        let text = of(&report(Plan::draw(7))).unwrap();
        assert_eq!(
            text.lines().collect::<Vec<_>>(),
            [
                "FAILED: G1 is broken. This must hold: an address has at most one owner at a time",
                "  at 1.000000 s: a and b use 10.7.0.1 at the same time",
                "  at 2.000000 s: a and b use 10.7.0.1 at the same time",
                "  at 3.000000 s: a and b use 10.7.0.1 at the same time",
                "  at 4.000000 s: a and b use 10.7.0.1 at the same time",
                "  at 5.000000 s: a and b use 10.7.0.1 at the same time",
                "  and 2 more",
                "To see it again:         make sim SEED=7",
                "To see every event:      make sim SEED=7 ARGS=--all",
                "To find a smaller run:   make sim SEED=7 ARGS=--shrink",
                "hash 0000000000000001, 0 events, 2 polls",
            ]
        );
    }

    #[test]
    fn a_plan_that_no_seed_gives_is_printed() {
        let plan = Plan { load_ms: 1, ..Plan::draw(7) };
        let text = of(&report(plan.clone())).unwrap();
        let json = serde_json::to_string(&plan).unwrap();
        assert!(text.contains("--plan plan.json") && text.contains(&json), "{text}");
    }
}
