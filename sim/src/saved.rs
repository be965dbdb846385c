//! Saved plans: those in `sim/regressions/` once failed, and those in `sim/known-faults/` still do.
//!
//! Almost any change of the code changes the timing of a run. So a plan says what it must reach, and is run with one seed after
//! another until it does.

use std::io::Read;
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};

use crate::judge::coverage::Coverage;
use crate::plan::Plan;
use crate::run::{self, RunReport};

/// Seeds that are tried for one plan.
pub const MOST_SEEDS: u64 = 100;

/// Reads a plan from a file, or from standard input for `-`.
///
/// # Errors
/// If it cannot be read, or is invalid.
pub fn read(path: &Path) -> Result<Plan> {
    let (name, bytes) = match path.to_str() {
        Some("-") => ("standard input".into(), std::io::stdin().lock().bytes().collect()),
        _ => (path.display().to_string(), std::fs::read(path)),
    };
    let bytes = bytes.with_context(|| format!("cannot read the plan from {name}"))?;
    let invalid =
        || format!("{name} has no valid plan (`quorate-sim --seed 1 --print-plan` prints one)");
    let text = quorate_text::encoding::text(&bytes).with_context(invalid)?;
    let plan: Plan = serde_json::from_str(&text).with_context(invalid)?;
    plan.check().with_context(invalid)?;
    if let Some(unknown) = plan.reaches.iter().find(|it| !Coverage::knows(it)) {
        bail!("{name}: no run reaches {unknown:?}. Use the words that a run lists at its end");
    }
    ensure!(
        plan.fails_with.as_deref() != Some(""),
        "{name}: failsWith is empty. Write a part of the finding"
    );
    Ok(plan)
}

/// Runs a plan until it reaches all that it names, and returns that seed.
///
/// # Errors
/// If a run fails that should pass, or none of `most_seeds` reaches it.
pub fn replay(plan: &Plan, most_seeds: u64) -> Result<u64> {
    ensure!(!plan.reaches.is_empty(), "it does not say what it must reach: add \"reaches\"");
    let mut closest: Option<Vec<String>> = None;
    for seed in (0..most_seeds).map(|more| plan.seed.wrapping_add(more)) {
        let report = run::run(&Plan { seed, ..plan.clone() });
        if let (Some((kind, message)), None) = (report.failure(), &plan.fails_with) {
            bail!("with seed {seed}, {kind}: {message}. See it with --plan FILE --seed {seed}");
        }
        let missing = missing(&report);
        if missing.is_empty() {
            return Ok(seed);
        }
        closest = closest.into_iter().chain([missing]).min_by_key(Vec::len);
    }
    let closest = closest.unwrap_or_default();
    let advice = match closest == plan.fails_with.as_slice() {
        true => "If the bug is fixed, remove \"failsWith\" and move the plan to sim/regressions",
        false => "See a run with --plan, and change the plan so that it gets there again",
    };
    bail!("the best of {most_seeds} seeds did not reach {closest:?}. {advice}")
}

/// What the plan of a run names, and the run lacks.
pub(crate) fn missing(report: &RunReport) -> Vec<String> {
    let mut coverage = Coverage::default();
    coverage.add(&report.events);
    let findings = report.findings.iter().map(|it| format!("{}: {}", it.guarantee, it.message));
    let failures = Vec::from_iter(findings.chain(report.aborted.clone()));
    let failure =
        report.plan.fails_with.iter().filter(|part| !failures.iter().any(|it| it.contains(*part)));
    let reaches = &report.plan.reaches;
    // What a plan names twice must happen twice.
    let times = |name: &String| reaches.iter().filter(|other| *other == name).count() as u64;
    let unreached = reaches.iter().filter(|name| coverage.count(name) < times(name));
    unreached.chain(failure).cloned().collect()
}
