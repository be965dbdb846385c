//! `quorate-e2e`: pods made by containerd and podman, while replicas, runtimes, agents and chained plugins fail.
//! `make e2e` runs it.
//!
//! In reading order:
//! - [`scenarios`]: the scenarios, a file for each subject.
//! - [`suite`]: runs them one after another.
//! - [`stage`], [`node`]: the cluster and the nodes of one scenario.
//! - [`addresses`]: checks the addresses that the kernel shows on interfaces.
//! - [`runtime`]: containerd and podman, each on a machine made of namespaces.

use std::io::Write;
use std::process::ExitCode;

use anyhow::Result;
use clap::Parser;
use quorate_testbed::program::until_interrupted;

mod addresses;
mod node;
mod runtime;
mod scenarios;
mod stage;
mod suite;

/// Pods made by containerd and podman, with faults, on machines made of namespaces. Needs root.
///
/// Exits with 1 unless every scenario exercised its fault, no address was on two interfaces, and none is left.
#[derive(Parser)]
#[command(version)]
struct Arguments {
    #[command(flatten)]
    plan: suite::Plan,
    /// List the scenarios.
    #[arg(long)]
    list: bool,
}

#[tokio::main]
async fn main() -> Result<ExitCode> {
    let Arguments { plan, list } = Arguments::parse();
    let mut stdout = std::io::stdout();
    if list {
        for scenario in scenarios::all() {
            writeln!(stdout, "{:<18} {}", scenario.name, scenario.about)?;
        }
        return Ok(ExitCode::SUCCESS);
    }
    until_interrupted(async {
        let succeeded = suite::run(&plan, &mut stdout).await?;
        Ok(if succeeded { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    })
    .await
}
