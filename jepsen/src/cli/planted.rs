//! `planted`: tests that the checkers find deliberate bugs, and report nothing without them.

use std::io::Write;
use std::process::ExitCode;

use anyhow::{Result, ensure};
use clap::Args;
use quorate_testbed::program::until_interrupted;

use super::child;
use super::child::Run;
use super::options::RunOptions;
use crate::suite;
use crate::suite::{PLANTED, PLANTED_SLOW};

/// Maximum number of runs for each bug. A bug shows only if a fault occurs at the right moment. The first run that
/// finds it is the last, so a high limit costs time only if the checkers are blind.
const MAX_RUNS: u64 = 8;
/// Maximum duration of a run with `--quick`.
const QUICK_SECONDS: u64 = 12;

#[derive(Args, Debug)]
pub(super) struct Planted {
    /// Test only this bug. Can be repeated.
    #[arg(long = "bug", value_name = "NAME")]
    bugs: Vec<String>,
    /// Make shorter runs, and none without the bugs. Leave out the bugs that need long runs.
    #[arg(long)]
    quick: bool,
    #[command(flatten)]
    runs: RunOptions,
}

impl Planted {
    /// The bugs that can be tested with these arguments.
    fn all(&self) -> impl Iterator<Item = &'static suite::Planted> {
        PLANTED.iter().chain(PLANTED_SLOW.iter().filter(|_| !self.quick))
    }
}

pub(super) async fn run(arguments: &Planted) -> Result<ExitCode> {
    let names: Vec<&str> = arguments.all().map(|planted| planted.bug).collect();
    for bug in &arguments.bugs {
        ensure!(
            names.contains(&bug.as_str()),
            "there is no bug {bug}; choose one of {}",
            names.join(", ")
        );
    }
    until_interrupted(play(arguments)).await
}

async fn play(arguments: &Planted) -> Result<ExitCode> {
    let seed = arguments.runs.seed();
    let mut out = std::io::stdout();
    writeln!(out, "seed {seed}")?;
    let wanted = |bug: &str| arguments.bugs.is_empty() || arguments.bugs.iter().any(|b| b == bug);
    let (mut missed, mut false_alarms) = (Vec::new(), Vec::new());
    for planted in arguments.all().filter(|planted| wanted(planted.bug)) {
        write!(out, "{:<28} ", planted.bug)?;
        out.flush()?;
        let seed = match find_bug(arguments, planted, seed).await {
            Ok((line, seed)) => {
                writeln!(out, "found   {line}")?;
                seed
            }
            Err(error) => {
                writeln!(out, "MISSED  {error:#}")?;
                missed.push(planted.bug);
                continue;
            }
        };
        if !arguments.quick {
            let run = Run { item: planted.item, seed, planted: None, store: &arguments.runs.store };
            let result = child::run(run).await?;
            let verdict = result.results.verdict_text();
            writeln!(out, "{:<28} {verdict:<7} {}", "  without the bug", result.folder.display())?;
            if result.results.exit_code() != 0 {
                false_alarms.push(planted.bug);
            }
        }
    }
    for (what, bugs) in [("missed", &missed), ("invalid or failed without the bug", &false_alarms)]
    {
        if !bugs.is_empty() {
            writeln!(out, "{what}: {}", bugs.join(", "))?;
        }
    }
    let passed = missed.is_empty() && false_alarms.is_empty();
    Ok(if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Runs a bug until a checker finds it. Returns a description of the finding and the seed of that run.
async fn find_bug(
    arguments: &Planted,
    planted: &suite::Planted,
    seed: u64,
) -> Result<(String, u64)> {
    let mut item = planted.item;
    if arguments.quick {
        item.seconds = item.seconds.min(QUICK_SECONDS);
    }
    let mut outcomes = Vec::new();
    for seed in seed..seed + MAX_RUNS {
        let run = Run { item, seed, planted: Some(planted.bug), store: &arguments.runs.store };
        // After a failed run, the next one may still find the bug.
        let result = match child::run(run).await {
            Ok(result) => result,
            Err(error) => {
                outcomes.push(format!("{error:#}"));
                continue;
            }
        };
        let broken = result.results.broken();
        if let Some(guarantee) = broken.iter().find(|g| planted.breaks.contains(&g.as_str())) {
            let line = format!(
                "{guarantee} by {} with {}, seed {seed} ({})",
                item.workload,
                item.nemesis.join(","),
                result.folder.display()
            );
            return Ok((line, seed));
        }
        outcomes.push(format!(
            "{} {}{}",
            result.folder.display(),
            result.results.verdict_text(),
            result.results.failed.map(|why| format!(" ({why})")).unwrap_or_default()
        ));
    }
    anyhow::bail!("no checker reported {}: {}", planted.breaks.join(" or "), outcomes.join("; "))
}
