//! The same plan gives the same run, in this process and in others.

use std::process::Command;

use anyhow::Result;
use quorate_sim::plan::{Claims, Plan};
use quorate_sim::run::{self, RunVerdict};

/// The plan of a seed, shortened.
fn short(seed: u64) -> Plan {
    Plan { load_ms: 1_000, ..Plan::draw(seed) }
}

/// Runs a plan in another process. Returns the last line of its output, which has the hash.
fn in_another_process(plan: &Plan) -> Result<String> {
    let folder = tempfile::tempdir()?;
    let path = folder.path().join("plan.json");
    std::fs::write(&path, serde_json::to_string(plan)?)?;
    let mut program = Command::new(env!("CARGO_BIN_EXE_quorate-sim"));
    let output = String::from_utf8(program.arg("--plan").arg(path).output()?.stdout)?;
    Ok(output.lines().last().unwrap_or_default().to_owned())
}

#[test]
fn a_plan_gives_the_same_run_in_every_process() {
    // Between them, they have all that the agent does. Enrolment makes keys that no seed determines.
    let claims = Some(Claims { pods: 1, names_pods: true, kills_agents: true });
    let with_claims =
        Plan { claims, whereabouts: None, enrols_workers: true, faults: Vec::new(), ..short(11) };
    let with_imports = (0..).map(short).find(|plan| plan.whereabouts.is_some()).unwrap();
    for plan in [with_claims, with_imports] {
        let report = run::run(&plan);
        assert_eq!(
            report.verdict(),
            RunVerdict::Valid,
            "{:?} {:?}",
            report.findings,
            report.aborted
        );
        let (events, polls) = (report.events.len(), report.polls);
        let here = format!("hash {:016x}, {events} events, {polls} polls", report.hash);
        assert_eq!(here, in_another_process(&plan).unwrap());
    }
}

#[test]
fn another_seed_gives_another_run() {
    let one = short(11);
    let other = Plan { seed: 12, ..one.clone() };
    assert_ne!(run::run(&one).hash, run::run(&other).hash);
}
