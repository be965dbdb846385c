//! Runs scenarios one after another, and writes a line for each. A scenario has a cluster and machines of its
//! own, names the fault that it exercised, and ends with no address on two interfaces and none still allocated.

use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::process::geteuid;

use crate::runtime::cgroups;
use crate::runtime::images::Images;
use crate::scenarios::{self, Scenario};
use crate::stage::Stage;

/// The deadline of one scenario, which normally takes a fraction of that.
const DEADLINE: Duration = Duration::from_secs(120);

/// Which scenarios to run, and how.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Plan {
    /// Run only this one; may be repeated.
    #[arg(long = "scenario", value_name = "NAME")]
    names: Vec<String>,
    /// Run only the few that test every change.
    #[arg(long)]
    quick: bool,
    /// Keep the folders of clusters and machines, and print where they are.
    #[arg(long)]
    keep: bool,
}

/// Runs the scenarios of a plan, and returns whether all succeeded.
///
/// # Errors
/// None could be run: there is no such scenario, or a program is not installed.
pub(crate) async fn run(plan: &Plan, out: &mut impl Write) -> Result<bool> {
    let all = scenarios::all();
    for name in &plan.names {
        ensure!(
            all.iter().any(|scenario| scenario.name == name),
            "there is no scenario {name}; --list shows all"
        );
    }
    let chosen: Vec<&Scenario> = all
        .iter()
        .filter(|scenario| !plan.quick || scenario.quick)
        .filter(|scenario| {
            plan.names.is_empty() || plan.names.iter().any(|name| name == scenario.name)
        })
        .collect();
    ensure!(!chosen.is_empty(), "none of these scenarios is a quick one");
    let start = Instant::now();
    check_programs()?;
    cgroups::remove_stale();
    let folder = tempfile::Builder::new().prefix("quorate-images-").tempdir()?;
    let images = Images::make(folder.path()).context("making images")?;
    let mut failed = Vec::new();
    for scenario in &chosen {
        let begin = Instant::now();
        write!(out, "{:<16} ", scenario.name)?;
        out.flush()?;
        let outcome = run_one(scenario, &images, plan.keep).await;
        let seconds = begin.elapsed().as_secs_f64();
        match outcome {
            Ok(line) => writeln!(out, "ok   {seconds:>5.1} s  {line}")?,
            Err(error) => {
                writeln!(out, "FAIL {seconds:>5.1} s  {error:#}")?;
                failed.push(scenario.name);
            }
        }
    }
    let (count, seconds) = (chosen.len(), start.elapsed().as_secs_f64());
    if failed.is_empty() {
        writeln!(out, "{count} scenarios in {seconds:.0} s: 0 duplicates, 0 left")?;
    } else {
        writeln!(out, "{} of {count} scenarios failed: {}", failed.len(), failed.join(", "))?;
    }
    Ok(failed.is_empty())
}

/// Checks that the programs are installed that scenarios need.
fn check_programs() -> Result<()> {
    ensure!(geteuid().is_root(), "run it as root: the machines are made of namespaces");
    let path = std::env::var_os("PATH").unwrap_or_default();
    let has = |name: &str| std::env::split_paths(&path).any(|folder| folder.join(name).is_file());
    let programs = ["containerd", "ctr", "gcc", "ip", "nsenter", "podman", "runc", "unshare"];
    let mut missing: Vec<&str> = programs.into_iter().filter(|name| !has(name)).collect();
    let files = ["/bin/busybox", "/usr/lib/cni/bridge"];
    missing.extend(files.into_iter().filter(|file| !Path::new(file).is_file()));
    ensure!(missing.is_empty(), "missing: {}; run scripts/setup.sh e2e", missing.join(", "));
    Ok(())
}

async fn run_one(scenario: &Scenario, images: &Images, keep: bool) -> Result<String> {
    let mut stage = Stage::start(images.clone(), scenario.tls).await?;
    let mut kept = String::new();
    if keep {
        stage.cluster.keep();
        kept = format!(" ({})", stage.cluster.folder().display());
    }
    let scenario = async {
        (scenario.run)(&mut stage).await?;
        stage.nothing_left().await
    };
    let ended = match tokio::time::timeout(DEADLINE, scenario).await {
        Ok(ended) => ended,
        Err(_elapsed) => Err(anyhow::anyhow!("it did not end within {DEADLINE:?}")),
    };
    let tally = stage.tally();
    ended.with_context(|| format!("after {:?}{kept}\n{}", tally.exercised, stage.logs()))?;
    ensure!(!tally.exercised.is_empty(), "it did not record that its fault happened");
    ensure!(tally.addresses > 0, "it found no address on any interface");
    Ok(format!(
        "{} sandboxes, {} addresses in {} checks, 0 duplicates, 0 left: {}{kept}",
        tally.sandboxes,
        tally.addresses,
        tally.checks,
        tally.exercised.join("; ")
    ))
}
