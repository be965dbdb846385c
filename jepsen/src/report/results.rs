//! The verdict of a run and the reasons for it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::run::{End, Run, seconds};
use crate::checker::{Outcome, Verdict};
use crate::plan::Plan;

/// Contents of `results.json`, most important first.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Results {
    /// The worst outcome of all checkers.
    pub verdict: Outcome,
    /// Why the test itself failed, if it did.
    pub failed: Option<String>,
    /// Verdict of each checker.
    pub verdicts: Vec<Verdict>,
    /// Number of calls by name and outcome.
    pub calls: BTreeMap<String, Tally>,
    /// Faults, ordered by start.
    pub faults: Vec<Fault>,
    /// Seed of the random schedules.
    pub seed: u64,
    /// Command that repeats the run with the same schedules.
    pub repeat: String,
    /// Plan of the run.
    pub plan: Plan,
}

/// Number of calls by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// Successful calls.
    pub ok: u64,
    /// Calls that certainly had no effect.
    pub fail: u64,
    /// Calls with unknown outcome.
    pub info: u64,
}

/// A fault that was injected.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Fault {
    /// Name of the fault.
    pub name: String,
    /// Replicas, hosts or links that it affected.
    pub targets: Vec<String>,
    /// Start, in seconds since the start of the run.
    pub began_s: f64,
    /// End, in seconds since the start of the run.
    pub ended_s: f64,
    /// Whether there is evidence that it was in force.
    pub in_force: bool,
    /// The evidence.
    pub evidence: String,
}

impl Results {
    /// Combines the verdicts of a run. `failed` is the error if the test itself failed.
    pub fn new(run: &Run, verdicts: Vec<Verdict>, failed: Option<String>) -> Results {
        let worst =
            verdicts.iter().map(|verdict| verdict.outcome).max().unwrap_or(Outcome::Unknown);
        let verdict = if failed.is_some() { worst.max(Outcome::Unknown) } else { worst };
        let mut calls: BTreeMap<String, Tally> = BTreeMap::new();
        for operation in &run.operations {
            let tally = calls.entry(operation.call.name().to_owned()).or_default();
            tally.add(End::of(&operation.outcome));
        }
        let faults = run.windows.iter().map(|window| Fault {
            name: window.fault.fault.clone(),
            targets: window.fault.targets.clone(),
            began_s: seconds(window.began),
            ended_s: seconds(window.ended),
            in_force: window.fault.in_force,
            evidence: window.fault.evidence.clone(),
        });
        Results {
            verdict,
            failed,
            verdicts,
            calls,
            faults: faults.collect(),
            seed: run.plan.seed,
            repeat: repeat(&run.plan),
            plan: run.plan.clone(),
        }
    }

    /// The exit code: 0 valid, 1 invalid, 2 unknown, 3 the test itself failed. A finding counts even if the test
    /// failed later.
    pub fn exit_code(&self) -> u8 {
        match (self.verdict, &self.failed) {
            (Outcome::Invalid, _) => 1,
            (_, Some(_)) => 3,
            (Outcome::Valid, None) => 0,
            (Outcome::Unknown, None) => 2,
        }
    }

    /// The verdict as one word.
    pub fn verdict_text(&self) -> &'static str {
        match self.exit_code() {
            0 => "valid",
            1 => "INVALID",
            2 => "unknown",
            _ => "FAILED",
        }
    }

    /// Number of all calls by outcome.
    pub fn total(&self) -> Tally {
        let mut total = Tally::default();
        for tally in self.calls.values() {
            total.ok += tally.ok;
            total.fail += tally.fail;
            total.info += tally.info;
        }
        total
    }

    /// Number of faults that were in force.
    pub fn in_force(&self) -> usize {
        self.faults.iter().filter(|fault| fault.in_force).count()
    }

    /// The broken guarantees, sorted and without duplicates.
    pub fn broken(&self) -> Vec<String> {
        let findings = self.verdicts.iter().flat_map(|verdict| &verdict.findings);
        let all: std::collections::BTreeSet<String> =
            findings.map(|finding| finding.guarantee.clone()).collect();
        all.into_iter().collect()
    }

    /// Formats the results for a terminal.
    pub fn text(&self) -> String {
        let total = self.total();
        let mut text = format!(
            "{}: {} with {} for {} s, seed {}\n  {} ok, {} fail, {} info; {} faults, {} in force\n",
            self.verdict_text(),
            self.plan.workload,
            nemesis_label(&self.plan),
            self.plan.seconds,
            self.seed,
            total.ok,
            total.fail,
            total.info,
            self.faults.len(),
            self.in_force()
        );
        if let Some(failed) = &self.failed {
            text += &format!("  the test itself failed: {failed}\n");
        }
        for verdict in &self.verdicts {
            let counts: Vec<String> =
                verdict.counts.iter().map(|(what, count)| format!("{count} {what}")).collect();
            let outcome = outcome_text(verdict.outcome);
            text += &format!("  {:<12} {outcome:<8} {}\n", verdict.checker, counts.join(", "));
            let mut notes = verdict.note.lines();
            for line in notes.by_ref().take(NOTES) {
                text += &format!("               {line}\n");
            }
            let more = notes.count();
            if more > 0 {
                text += &format!("               and {more} more lines\n");
            }
            for finding in verdict.findings.iter().take(FINDINGS) {
                text += &format!("    {} {}\n", finding.guarantee, finding.what);
            }
            if verdict.findings.len() > FINDINGS {
                text += &format!("    and {} more\n", verdict.findings.len() - FINDINGS);
            }
        }
        text + &format!("  repeat with: {}\n", self.repeat)
    }
}

/// Maximum number of findings per checker in a terminal.
const FINDINGS: usize = 5;
/// Maximum number of note lines per checker in a terminal.
const NOTES: usize = 3;

impl Tally {
    fn add(&mut self, end: End) {
        match end {
            End::Ok => self.ok += 1,
            End::Fail => self.fail += 1,
            End::Info => self.info += 1,
        }
    }
}

/// An outcome as one word.
pub fn outcome_text(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Valid => "valid",
        Outcome::Unknown => "unknown",
        Outcome::Invalid => "INVALID",
    }
}

/// The faults of a plan, for the name of a folder.
pub fn nemesis_label(plan: &Plan) -> String {
    if plan.nemesis.is_empty() { "none".to_owned() } else { plan.nemesis.join("+") }
}

/// The command that repeats a plan.
pub fn repeat(plan: &Plan) -> String {
    let nemesis = if plan.nemesis.is_empty() { "none".to_owned() } else { plan.nemesis.join(",") };
    let mut command = format!(
        "quorate-jepsen test --workload {} --nemesis {nemesis} --time {} --seed {} --rate {} \
         --replicas {} --overlap {}",
        plan.workload, plan.seconds, plan.seed, plan.rate, plan.replicas, plan.overlap
    );
    if let Some(bug) = &plan.planted {
        command += &format!(" --planted {bug}");
    }
    for (name, value) in &plan.options {
        command += &format!(" --option {name}={value}");
    }
    command
}
