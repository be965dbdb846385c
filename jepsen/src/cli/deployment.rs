//! `deployment`: measures how pods are created and deleted without faults, and prints a table.

use std::io::Write;
use std::process::ExitCode;

use anyhow::Result;
use clap::Args;
use quorate_testbed::program::{Output, print, until_interrupted};

use super::child;
use super::child::Run;
use super::options::RunOptions;
use crate::history::operation::pair;
use crate::history::store::Store;
use crate::suite::Item;
use crate::workload::deployment::result::result;
use crate::workload::deployment::table::table;

/// Time limit of a run. It ends earlier, with its last pod.
const SECONDS: u64 = 600;

/// Options of the runs: with more than enough addresses, and with as many addresses as pods.
const SIZES: [&[(&str, u64)]; 4] = [
    &[("pods", 500)],
    &[("pods", 1_000)],
    &[("pods", 500), ("tight", 1)],
    &[("pods", 1_000), ("tight", 1)],
];

#[derive(Args, Debug)]
pub(super) struct Deployment {
    #[command(flatten)]
    runs: RunOptions,
}

pub(super) async fn run(arguments: &Deployment, output: Output) -> Result<ExitCode> {
    until_interrupted(play(arguments, output)).await
}

async fn play(arguments: &Deployment, output: Output) -> Result<ExitCode> {
    let seed = arguments.runs.seed();
    let mut worst = 0;
    let mut figures = Vec::new();
    for options in SIZES {
        let item = Item {
            workload: "deployment",
            nemesis: &["none"],
            seconds: SECONDS,
            replicas: 3,
            options,
        };
        let run =
            child::run(Run { item, seed, planted: None, store: &arguments.runs.store }).await?;
        let mut stderr = std::io::stderr();
        writeln!(stderr, "{}: {}", run.folder.display(), run.results.verdict_text())?;
        if run.results.exit_code() != 0 {
            writeln!(stderr, "{}", run.results.text())?;
        }
        worst = super::suite::worse(worst, run.results.exit_code());
        let (operations, _) = pair(&Store::open(&run.folder)?.read_history()?)?;
        figures.push(result(&run.results.plan, &operations));
    }
    print(output, &figures, &table(&figures))?;
    Ok(ExitCode::from(worst))
}
