//! `suite`: a series of runs, with a line for each and a table at the end.

use std::collections::BTreeSet;
use std::io::Write;
use std::process::ExitCode;
use std::time::Instant;

use anyhow::Result;
use clap::Args;
use quorate_testbed::program::until_interrupted;

use super::child;
use super::child::Run;
use super::options::{FAILED, RunOptions};
use super::test::RunResult;
use crate::nemesis;
use crate::report::results::nemesis_label;
use crate::suite::{FULL, Item, QUICK};

#[derive(Args, Debug)]
pub(super) struct Suite {
    /// Make only a few short runs: 3 minutes instead of 25.
    #[arg(long)]
    quick: bool,
    #[command(flatten)]
    runs: RunOptions,
}

pub(super) async fn run(suite: &Suite) -> Result<ExitCode> {
    until_interrupted(play(suite)).await
}

async fn play(suite: &Suite) -> Result<ExitCode> {
    let seed = suite.runs.seed();
    let items: &[Item] = if suite.quick { &QUICK } else { &FULL };
    let mut out = std::io::stdout();
    let start = Instant::now();
    writeln!(out, "{} runs, seed {seed}", items.len())?;
    let mut ended: Vec<RunResult> = Vec::new();
    let mut worst = 0;
    for (number, item) in (0..).zip(items) {
        write!(out, "{:<11} {:<44} ", item.workload, item.nemesis.join(","))?;
        out.flush()?;
        let begin = Instant::now();
        // Each run has a seed of its own, so that it can be repeated alone.
        let run = Run { item: *item, seed: seed + number, planted: None, store: &suite.runs.store };
        let result = child::run(run).await;
        let took = begin.elapsed().as_secs_f64();
        match result {
            Ok(result) => {
                worst = worse(worst, result.results.exit_code());
                writeln!(out, "{:<8}{took:>5.0} s", result.results.verdict_text())?;
                if result.results.exit_code() != 0 {
                    writeln!(
                        out,
                        "{}  report: {}",
                        result.results.text(),
                        result.folder.display()
                    )?;
                }
                ended.push(result);
            }
            Err(error) => {
                worst = worse(worst, FAILED);
                writeln!(out, "FAILED  {took:>5.0} s  {error:#}")?;
            }
        }
    }
    write!(out, "\n{}", table(&ended))?;
    let missing = missing(&ended);
    if !suite.quick && !missing.is_empty() {
        writeln!(out, "these faults were never in force: {}", missing.join(", "))?;
        worst = worse(worst, 2);
    }
    writeln!(out, "{} runs in {:.0} s", items.len(), start.elapsed().as_secs_f64())?;
    Ok(ExitCode::from(worst))
}

/// Combines two exit codes: a broken guarantee is worse than a failed run, and that is worse than an unknown outcome.
pub(super) fn worse(one: u8, other: u8) -> u8 {
    let badness = |code: u8| [0, 3, 1, 2].get(usize::from(code)).copied().unwrap_or(2);
    if badness(other) > badness(one) { other } else { one }
}

/// Table with one line per run.
fn table(ended: &[RunResult]) -> String {
    let mut text = format!(
        "{:<11} {:<44} {:<8}{:>8}{:>7}{:>7}{:>8}{:>10}  run\n",
        "workload", "nemesis", "verdict", "ok", "fail", "info", "faults", "in force"
    );
    for result in ended {
        let results = &result.results;
        let total = results.total();
        text += &format!(
            "{:<11} {:<44} {:<8}{:>8}{:>7}{:>7}{:>8}{:>10}  {}\n",
            results.plan.workload,
            nemesis_label(&results.plan),
            results.verdict_text(),
            total.ok,
            total.fail,
            total.info,
            results.faults.len(),
            results.in_force(),
            result.folder.file_name().unwrap_or_default().to_string_lossy()
        );
    }
    text
}

/// Faults that were not in force in any run.
fn missing(ended: &[RunResult]) -> Vec<&'static str> {
    let seen: BTreeSet<&str> = ended
        .iter()
        .flat_map(|result| &result.results.faults)
        .filter(|fault| fault.in_force)
        .map(|fault| fault.name.as_str())
        .collect();
    nemesis::all().iter().map(|kind| kind.name).filter(|name| !seen.contains(name)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_worst_exit_code_wins() {
        for (codes, worst) in
            [([0, 0, 0], 0), ([0, 2, 0], 2), ([2, 3, 0], 3), ([3, 1, 2], 1), ([1, 3, 3], 1)]
        {
            assert_eq!(codes.into_iter().fold(0, worse), worst, "{codes:?}");
        }
    }
}
