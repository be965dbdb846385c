//! `test`: a single run.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use quorate_testbed::program::{Output, interrupted, print};
use serde::{Deserialize, Serialize};

use super::options::random_seed;
use crate::plan::Plan;
use crate::report::results::Results;
use crate::run::Interrupt;
use crate::{nemesis, run, workload};

#[derive(Args, Clone, Debug)]
pub(super) struct Test {
    /// What clients do; see --list.
    #[arg(long, value_name = "NAME", default_value = "allocate")]
    pub(super) workload: String,
    /// Faults or groups of faults to choose from, `all` or `none`; see --list.
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', default_value = "none")]
    pub(super) nemesis: Vec<String>,
    /// Duration of the workload in seconds. Start-up and final reads take additional time.
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub(super) time: u64,
    /// Seed of the random schedules. Without it, a random one is chosen and printed.
    #[arg(long)]
    pub(super) seed: Option<u64>,
    /// Calls per second of all clients together. The default depends on the workload.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub(super) rate: Option<u32>,
    /// Number of replicas.
    #[arg(long, default_value = "3", value_parser = PossibleValuesParser::new(["3", "5"]).try_map(|text| text.parse::<usize>()))]
    pub(super) replicas: usize,
    /// Maximum number of faults at the same time.
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..=8))]
    pub(super) overlap: u8,
    /// Use binaries with this deliberate bug.
    #[arg(long, value_name = "BUG")]
    pub(super) planted: Option<String>,
    /// Option of the workload. Can be repeated.
    #[arg(long = "option", value_name = "NAME=N", value_parser = option)]
    pub(super) options: Vec<(String, u64)>,
    /// Folder in which the run creates a folder of its own.
    #[arg(long, value_name = "FOLDER", default_value = "store")]
    pub(super) store: PathBuf,
    /// List workloads and faults with their descriptions.
    #[arg(long)]
    pub(super) list: bool,
}

/// Result of a run, as JSON output.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct RunResult {
    /// Folder of the run.
    pub(super) folder: PathBuf,
    #[serde(flatten)]
    pub(super) results: Results,
}

impl Test {
    /// Creates the plan of the run. Fails if the workload or a fault does not exist.
    pub(super) fn plan(&self) -> Result<Plan> {
        let workload = workload::named(&self.workload)?;
        let nemesis: Vec<String> =
            self.nemesis.iter().filter(|name| *name != "none").cloned().collect();
        workload.faults(&nemesis)?;
        Ok(Plan {
            workload: self.workload.clone(),
            nemesis,
            seed: self.seed.unwrap_or_else(random_seed),
            seconds: self.time,
            rate: self.rate.unwrap_or(workload.rate),
            replicas: self.replicas,
            overlap: usize::from(self.overlap),
            planted: self.planted.clone(),
            options: self.options.iter().cloned().collect::<BTreeMap<_, _>>(),
        })
    }
}

/// Makes the run and prints its result.
pub(super) async fn run(test: &Test, output: Output) -> Result<ExitCode> {
    if test.list {
        return list().map(|()| ExitCode::SUCCESS);
    }
    let plan = test.plan()?;
    let store = run::folder(&test.store, &plan)?;
    writeln!(std::io::stderr(), "seed {}: {}", plan.seed, store.folder().display())?;
    let interrupt = Interrupt::default();
    let notified = interrupt.clone();
    let listener = tokio::spawn(async move {
        let signal = interrupted().await;
        notified.notify_one();
        signal
    });
    let results = run::run(&plan, &store, &interrupt).await?;
    listener.abort();
    let result = RunResult { folder: store.folder().to_owned(), results };
    let text = format!(
        "{}  report: {}\n",
        result.results.text(),
        result.folder.join("report.html").display()
    );
    print(output, &result, &text)?;
    Ok(ExitCode::from(result.results.exit_code()))
}

fn list() -> Result<()> {
    let mut stdout = std::io::stdout().lock();
    writeln!(stdout, "workloads")?;
    for workload in workload::all() {
        writeln!(stdout, "  {:<20} {}", workload.name, workload.about)?;
    }
    writeln!(stdout, "faults, with their groups")?;
    for kind in nemesis::all() {
        writeln!(stdout, "  {:<20} {} [{}]", kind.name, kind.about, kind.groups.join(", "))?;
    }
    Ok(())
}

fn option(text: &str) -> Result<(String, u64)> {
    let (name, value) = text.split_once('=').context("expected NAME=N")?;
    let value = value.parse().with_context(|| format!("{value:?} is not a number"))?;
    Ok((name.to_owned(), value))
}
